"""Clusters of Holdfast and etcd whose nodes can be restarted, stalled, slowed down and added, for `recovery`."""

import abc
import contextlib
import ctypes
import fcntl
import json
import os
import platform
import select
import signal
import struct
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness.ports import free_ports
from harness.waiting import wait_until
from report import Run
from systems import Etcd, Holdfast, System

NODES = 3


class Disk:
    """Lets a process's flushes pass, delays them or holds them. It uses seccomp (Linux 5.19), without privileges.

    A preloaded library would not do, because etcd makes its system calls without the C library.
    """

    # The numbers of seccomp, fsync and fdatasync.
    SYSTEM_CALLS = {"x86_64": (317, 74, 75), "aarch64": (277, 82, 83)}
    # From linux/prctl.h, linux/filter.h and linux/seccomp.h.
    NO_NEW_PRIVILEGES, SET_MODE_FILTER, NEW_LISTENER, CONTINUE = 38, 1, 8, 1
    # Without it, each SIGSTOP of `short_of_cpu` would restart a delayed flush, which would never end.
    WAIT_KILLABLE = 32
    LOAD, JUMP_IF_EQUAL, RETURN, ALLOW, NOTIFY = 0x20, 0x15, 0x06, 0x7FFF0000, 0x7FC00000
    RECEIVE, SEND, NOTIFICATION_BYTES = 0xC0502100, 0xC0182101, 80

    def __init__(self, start_process: Callable[[], None]) -> None:
        self.is_working = threading.Event()
        self.is_working.set()
        self.flush_seconds = 0.0
        # A filter applies to the thread that installs it, and to the processes that this thread starts.
        with ThreadPoolExecutor(1) as thread:
            listener = thread.submit(self._install_filter).result()
            thread.submit(start_process).result()
        threading.Thread(target=self._pass_flushes, args=[listener], daemon=True).start()

    def _install_filter(self) -> int:
        seccomp, fsync, fdatasync = self.SYSTEM_CALLS[platform.machine()]
        steps = [(self.LOAD, 0, 0, 0), (self.JUMP_IF_EQUAL, 2, 0, fsync), (self.JUMP_IF_EQUAL, 1, 0, fdatasync),
                 (self.RETURN, 0, 0, self.ALLOW), (self.RETURN, 0, 0, self.NOTIFY)]
        code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
        program = struct.pack("HP", len(steps), ctypes.addressof(code))
        libc = ctypes.CDLL(None, use_errno=True)
        libc.prctl(self.NO_NEW_PRIVILEGES, *map(ctypes.c_ulong, (1, 0, 0, 0)))
        listener: int = libc.syscall(seccomp, self.SET_MODE_FILTER, self.NEW_LISTENER | self.WAIT_KILLABLE, program)
        if listener < 0:
            raise RuntimeError(f"a disk cannot be stalled here, as seccomp failed: {os.strerror(ctypes.get_errno())}")
        return listener

    def _pass_flushes(self, listener: int) -> None:
        poll = select.poll()
        poll.register(listener, select.POLLIN)
        # Both system calls fail if a signal has interrupted the flush, or ended the process.
        with ThreadPoolExecutor() as threads:
            while poll.poll()[0][1] & select.POLLIN:
                with contextlib.suppress(FileNotFoundError):
                    notification = bytearray(self.NOTIFICATION_BYTES)
                    fcntl.ioctl(listener, self.RECEIVE, notification)
                    threads.submit(self._pass_flush, listener, bytes(notification[:8]))
        os.close(listener)

    def _pass_flush(self, listener: int, flush: bytes) -> None:
        time.sleep(self.flush_seconds)
        self.is_working.wait()
        with contextlib.suppress(FileNotFoundError):
            fcntl.ioctl(listener, self.SEND, flush + struct.pack("qiI", 0, 0, self.CONTINUE))


class Cluster(System):
    # Set it before the start. Each flush then waits for this program, which slows the nodes a little.
    can_stall = False

    @abc.abstractmethod
    def load_options(self) -> Sequence[object]:
        """Tells the load generator what to send, and where."""

    @abc.abstractmethod
    def victim(self) -> int:
        """The node that gets the fault."""

    @abc.abstractmethod
    def add_node(self) -> None:
        """Starts one more node."""

    @abc.abstractmethod
    def has_caught_up(self) -> bool:
        """Whether that node has all its data."""

    def __enter__(self) -> "Cluster":
        self.disks: list[Disk] = []
        return super().__enter__()

    def spawn(self, *arguments: object, **options: Any) -> None:
        spawn = super().spawn
        if self.can_stall:
            self.disks.append(Disk(lambda: spawn(*arguments, **options)))
        else:
            spawn(*arguments, **options)

    def restart(self, node: int) -> None:
        """Starts a node again that was told to end, without waiting until it is ready."""
        ended = self.processes[node]
        ended.wait(60)
        self.processes[node] = ended.started_again()

    @contextlib.contextmanager
    def short_of_cpu(self, share: float) -> Iterator[None]:
        """Runs the nodes only for a share of every 100 ms, as a container's CPU limit does."""
        is_over = threading.Event()

        def throttle() -> None:
            while share < 1 and not is_over.wait(0.1 * share):
                for process in self.processes:
                    process.send_signal(signal.SIGSTOP)
                time.sleep(0.1 * (1 - share))
                for process in self.processes:
                    process.send_signal(signal.SIGCONT)

        thread = threading.Thread(target=throttle)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()


class HoldfastCluster(Cluster, Holdfast):
    def __init__(self, run: Run, program: str, send: Sequence[str], options: Sequence[object]) -> None:
        """`send`: kind, command and payload."""
        Holdfast.__init__(self, run, NODES, program=program, has_http=True)
        self.send, self.options = send, options

    def node_options(self) -> Sequence[object]:
        return self.options

    def load_options(self) -> Sequence[object]:
        kind, command, payload = self.send
        endpoints = ",".join(f"127.0.0.1:{port}" for _, port in self.ports)
        return ["-endpoints", endpoints, "-kind", kind, "-command", command, "-payload", payload]

    def victim(self) -> int:
        """Every node leads a third of the shards."""
        return NODES - 1

    def add_node(self) -> None:
        self.start_node()

    def has_caught_up(self) -> bool:
        try:
            self.command("cluster", "wait", NODES + 1, "--settled", "--timeout", 1)
        except RuntimeError:
            return False
        return True


class EtcdCluster(Cluster, Etcd):
    def __init__(self, run: Run) -> None:
        Etcd.__init__(self, run, NODES)

    def load_options(self) -> Sequence[object]:
        return ["-endpoints", self.endpoints]

    def victim(self) -> int:
        """The leader, as the loss of a follower would change no leadership."""
        return next(node for node in range(NODES) if "\netcd_server_is_leader 1\n" in self._ask(node, "/metrics"))

    def add_node(self) -> None:
        client, peer = [f"http://127.0.0.1:{port}" for port in free_ports(2)]
        # etcd refuses until its members have been connected for five seconds.
        request = json.dumps({"peerURLs": [peer]}).encode()
        wait_until("etcd to add a member", lambda: self._ask(0, "/v3/cluster/member/add", request), pause=0.2)
        members = f"{self._option(0, '--initial-cluster')},n{NODES}={peer}"
        self.start_member(NODES, client, peer, members, "--initial-cluster-state", "existing")

    def has_caught_up(self) -> bool:
        """The health check reads a key, for which a member must have applied all committed entries."""
        return '"true"' in self._ask(NODES, "/health")

    def _option(self, node: int, name: str) -> str:
        arguments = self.processes[node].arguments
        return arguments[arguments.index(name) + 1]

    def _ask(self, node: int, path: str, body: bytes | None = None) -> str:
        """The response's body, or nothing if the request fails."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = self._option(node, "--listen-client-urls") + path
        with contextlib.suppress(OSError), opener.open(url, body, timeout=1) as response:
            return str(response.read().decode())
        return ""
