"""Nodes on this machine for tests, which can kill, pause and restart them, and fail the commands that they get."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import sysconfig
import time
import uuid
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from ._proxy import LocalProxy

__all__ = ["LocalCluster", "LocalNode", "LocalProxy"]

_START_SECONDS = 120


class _Port:
    """A free port of the loopback address. While its node is down, it is held, so that no other program gets it."""

    def __init__(self) -> None:
        self.number = 0
        self._socket: socket.socket | None = None
        self.hold()

    def hold(self) -> None:
        if not self._socket:
            self._socket = socket.socket()
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self._socket.bind(("127.0.0.1", self.number))
            self.number = self._socket.getsockname()[1]

    def release(self) -> None:
        if self._socket:
            self._socket.close()
            self._socket = None


class LocalNode:
    """A node of a `LocalCluster`. It keeps its data and addresses over restarts."""

    def __init__(self, cluster: LocalCluster, folder: Path) -> None:
        self._cluster = cluster
        self._port = _Port()
        self._http_port = _Port()
        self._process: subprocess.Popen[bytes] | None = None
        self._watcher: subprocess.Popen[bytes] | None = None
        self._is_paused = False
        self.folder = folder
        self.log = folder.with_suffix(".log")
        # For clients, and for `holdfast --connect`.
        self.url = f"http://127.0.0.1:{self._http_port.number}"
        self.address = f"127.0.0.1:{self._port.number}"

    @property
    def proxy(self) -> LocalProxy:
        """That of its cluster."""
        return self._cluster.proxy

    def kill(self) -> None:
        """Ends the process with SIGKILL. Its connections close, and new ones are refused."""
        if self._process:
            self._end()
            self._port.hold()
            self._http_port.hold()

    def pause(self) -> None:
        """Stops the process with SIGSTOP. Its connections stay open and silent, as those of a machine without power."""
        self._running().send_signal(signal.SIGSTOP)
        self._is_paused = True

    def resume(self) -> None:
        """Continues after `pause`."""
        self._running().send_signal(signal.SIGCONT)
        self._is_paused = False

    def restart(self) -> None:
        """Kills the node if it runs, and starts it. If each shard has a majority then, it waits until that serves."""
        self.kill()
        self._start()
        running = self._cluster._running_nodes()
        away = len(self._cluster.nodes) - len(running)
        # Also in a larger cluster, a shard has only three replicas.
        if away <= 1 and away < len(running):
            for node in running:
                node._wait_until_ready()

    def _running(self) -> subprocess.Popen[bytes]:
        if not self._process:
            raise RuntimeError(f"the node at {self.url} was killed: restart it first")
        return self._process

    def _cluster_options(self) -> list[str]:
        nodes = self._cluster.nodes
        if len(nodes) == 1:
            return []
        words = ["--found", *(word for node in nodes for word in ("--seed", node.address))]
        # A member keeps its name, so a node whose data a test has deleted must join under another one.
        if not self.log.exists() and "--heal" not in self._cluster._arguments:
            words += ["--name", f"node-{nodes.index(self) + 1}"]
        return words

    def _start(self) -> None:
        cluster = self._cluster
        words = ["node", "--data", str(self.folder), "--listen", self.address]
        words += ["--http", self.url.removeprefix("http://"), *self._cluster_options(), *cluster._arguments]
        self._port.release()
        self._http_port.release()
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                [cluster.program, *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=_environment()
            )
        # Its input ends when this process does, also by a signal that runs no clean-up.
        watch = f"trap '' INT TERM HUP; read -r _; kill -9 {self._process.pid}"
        self._watcher = subprocess.Popen(
            ["/bin/sh", "-c", watch], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def _end(self) -> None:
        if self._watcher:
            with self._watcher:
                self._watcher.kill()
        self._watcher = None
        if self._process:
            self._process.kill()
            self._process.wait()
        self._process = None
        self._is_paused = False

    def _wait_until_ready(self) -> None:
        deadline = time.monotonic() + _START_SECONDS
        while not self._is_ready():
            code = self._running().poll()
            if code is not None or time.monotonic() > deadline:
                problem = f"is not ready after {_START_SECONDS} s" if code is None else f"has ended with code {code}"
                last_lines = "\n".join(self.log.read_text(errors="replace").splitlines()[-5:])
                raise RuntimeError(f"the node at {self.url} {problem}. The end of {self.log}:\n{last_lines}")
            time.sleep(0.05)

    def _is_ready(self) -> bool:
        connection = http.client.HTTPConnection("127.0.0.1", self._http_port.number, timeout=5)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200
        return False


class LocalCluster:
    """Nodes on the loopback address, without TLS. They run during a `with` block, and keep their data in `folder`.

    `program`: `holdfast`, or your own program. `arguments`: further options of its command `node`.
    """

    def __init__(
        self, folder: str | Path, *, nodes: int = 3, program: str = "holdfast", arguments: Sequence[str] = ()
    ) -> None:
        # The server's wheel installs it beside Python, which is not in PATH unless the environment is activated.
        found = shutil.which(program) or shutil.which(program, path=sysconfig.get_path("scripts"))
        if not found:
            raise FileNotFoundError(f"there is no program {program!r}: put it into PATH, or give its path")
        if nodes < 1:
            raise ValueError(f"a cluster needs at least one node, not {nodes}")
        Path(folder).mkdir(parents=True, exist_ok=True)
        self.program = os.path.abspath(found)
        self._arguments = arguments
        self.nodes = [LocalNode(self, Path(folder).absolute() / f"node{number}") for number in range(1, nodes + 1)]
        self.urls = [node.url for node in self.nodes]
        self._proxy: LocalProxy | None = None

    @property
    def proxy(self) -> LocalProxy:
        """Can fail the commands of clients that use its `urls` in place of the cluster's."""
        self._proxy = self._proxy or LocalProxy(self.urls)
        return self._proxy

    def __enter__(self) -> Self:
        try:
            self.heal()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, error_type: object = None, *_: object) -> None:
        problems = self._proxy._close() if self._proxy else []
        self._proxy = None
        for node in self.nodes:
            node._end()
            node._port.release()
            node._http_port.release()
        if problems and not error_type:
            raise AssertionError(f"the test has not met its faults through proxy.urls: {'; '.join(problems)}")

    def _running_nodes(self) -> list[LocalNode]:
        return [node for node in self.nodes if node._process and not node._is_paused]

    def leader_of(self, kind: str, id: str | int | uuid.UUID) -> LocalNode:
        """The node that leads the entity's shard. If that was killed or paused, this waits for the election."""
        deadline = time.monotonic() + _START_SECONDS
        while 2 * len(self._running_nodes()) > len(self.nodes) and time.monotonic() < deadline:
            shard = json.loads(self.run("cluster", "shards", f"--of={kind}/{id}", "--json"))
            members = map(json.loads, self.run("cluster", "members", "--json").splitlines())
            addresses = [member["address"] for member in members if member["node"] == shard.get("owner")]
            for node in self._running_nodes():
                if node.address in addresses:
                    return node
            time.sleep(0.05)
        raise RuntimeError(f"too few nodes run to elect a leader for {kind} {id!r}: heal first")

    def kill(self) -> None:
        """Kills all nodes."""
        # Otherwise the last ones could go on while the first one dies.
        self.pause()
        for node in self.nodes:
            node.kill()

    def pause(self) -> None:
        """Pauses all nodes."""
        for node in self._running_nodes():
            node.pause()

    def heal(self) -> None:
        """Ends the proxy's faults, resumes or restarts all nodes, and waits until the cluster can spare one."""
        if self._proxy:
            self._proxy.heal()
        for node in self.nodes:
            if node._process:
                node.resume()
            else:
                node._start()
        for node in self.nodes:
            node._wait_until_ready()
        self.wait_until_settled()

    def wait_until_settled(self) -> None:
        """Waits until all nodes are up and all shards have their replicas, so that the cluster can spare a node."""
        self.run("cluster", "wait", str(len(self.nodes)), "--settled", "--timeout", str(_START_SECONDS))

    def run(self, *words: str) -> str:
        """Runs a command of the program against this cluster, and returns its output."""
        # A paused node would keep the command waiting.
        addresses = [node.address for node in self._running_nodes() or self.nodes]
        environment = _environment() | {"HOLDFAST_CONNECT": ",".join(addresses)}
        result = subprocess.run(
            [self.program, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True, env=environment
        )
        if result.returncode != 0:
            raise RuntimeError(f"`{' '.join(words)}` has ended with code {result.returncode}: {result.stderr.strip()}")
        return result.stdout


def _environment() -> dict[str, str]:
    """Without the user's settings, which could lead a test to a real cluster or archive."""
    return {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
