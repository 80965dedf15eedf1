"""Runs commands, and measures what they and the servers use according to /proc."""

import collections
import contextlib
import os
import pathlib
import re
import resource
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from harness.processes import Process

TICKS = os.sysconf("SC_CLK_TCK")
# By the start of a thread's name; the first match counts.
THREADS = {"loop": "node loops", "journal-write": "journal writers", "journal-copy": "journal writers",
           "journal-": "readers", "NIO-ELT-": "HTTP"}
# Totals by name, or by (threads, mode).
Usage = collections.Counter[str | tuple[str | None, str]]


def captures(pattern: str, text: str) -> tuple[str, ...]:
    """The groups of the first match. `^` is the start of any line."""
    if found := re.search(pattern, text, re.M):
        return found.groups()
    raise RuntimeError(f"expected {pattern} in\n{text[:2000]}")


def timed(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def output_of(*arguments: object, timeout: float | None = 300, **options: Any) -> str:
    words = list(map(str, arguments))
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=timeout, **options)
    if done.returncode != 0:
        raise RuntimeError(
            f"{os.path.basename(words[0])} ended with {done.returncode}\n{done.stdout[-1000:]}{done.stderr[-2000:]}")
    return str(done.stdout)


def costs_of(*arguments: object) -> dict[str, float]:
    """Runs a command. Its processor time and memory mean something on a busy machine, too."""
    with tempfile.TemporaryFile("w+") as output:
        began = time.monotonic()
        words = list(map(str, arguments))
        with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=output, stderr=output) as child:
            try:
                _, status, used = os.wait4(child.pid, 0)
            except BaseException:
                child.terminate()
                raise
        if status:
            output.seek(0)
            raise RuntimeError(f"`{arguments[1]} {arguments[2]}` failed\n{output.read()[-2000:]}")
    return {
        "s": time.monotonic() - began, "processor s": used.ru_utime + used.ru_stime, "peak MiB": used.ru_maxrss / 1024}


def _stats(folder: str) -> Iterator[tuple[str, list[str]]]:
    """The name and the later fields of `stat`, for each process or thread in a folder of /proc."""
    for number in filter(str.isdigit, os.listdir(folder)):
        with contextlib.suppress(OSError):
            name, _, fields = pathlib.Path(folder, number, "stat").read_text().partition("(")[2].rpartition(")")
            yield name, fields.split()


def machine_ticks() -> list[int]:
    """The machine's processor time: user, nice, system, idle, iowait, irq, softirq and steal."""
    return list(map(int, pathlib.Path("/proc/stat").read_text().split()[1:9]))


def usage(processes: Sequence[Process], folder: pathlib.Path) -> Usage:
    """Totals so far: processor seconds by (threads, mode), the machine's ticks, and the disk's flushes and bytes."""
    used = Usage()

    def add(threads: str | None, user: str, kernel: str) -> None:
        used.update({(threads, "user"): int(user) / TICKS, (threads, "kernel"): int(kernel) / TICKS})

    pids = {str(process.pid) for process in processes}
    for _, fields in _stats("/proc"):
        # By parent or session: the servers and their children, with those that have ended.
        if fields[1] in pids or fields[3] in pids:
            add("servers", *fields[11:13])
            add("servers", *fields[13:15])
    for pid in pids:
        threads = list(_stats(f"/proc/{pid}/task"))
        # NIO only numbers its threads, and a node starts its loop before those for HTTP.
        loop = min((name for name, _ in threads if name.startswith("NIO-ELT-")), default=None)
        for name, fields in threads:
            name = "loop" if name == loop else name
            add(next((group for start, group in THREADS.items() if name.startswith(start)), None), *fields[11:13])
    load = resource.getrusage(resource.RUSAGE_CHILDREN)
    used.update({("load", "user"): load.ru_utime, ("load", "kernel"): load.ru_stime})
    ticks = machine_ticks()
    used["ticks"], used["idle"] = sum(ticks), ticks[3] + ticks[4]
    device = os.stat(folder).st_dev
    # Only whole disks count flushes.
    with contextlib.suppress(OSError, IndexError):
        disk = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        fields = disk.read_text().split()
        used["written"] = 512 * int(fields[6])
        used["flushes"] = int(fields[15])
    return used
