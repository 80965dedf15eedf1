"""Measures how long each client's calls stall when one node of three fails. Run by `tools/system/clients --measure`.

It runs in an empty network namespace. The third node has another, with one link for its peers and one for HTTP.
"""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from drivers import COMMANDS, Driver, answered, client, kind, start_counting, stop_counting
from harness.nodes import Node
from harness.processes import Process

PROGRAM = sys.argv[1]
CALLERS = 8
SECONDS_BEFORE = 4
SECONDS_AFTER = 12
STALL_SECONDS_MAX = 3
RATE_MIN = 0.8
PEERS = ["10.1.0.1:7401", "10.1.0.1:7402", "10.1.0.3:7403"]
HTTP = ["10.2.0.1:7481", "10.2.0.1:7482", "10.2.0.3:7483"]


def run(command: str) -> None:
    subprocess.run(command.split(), check=True, stdout=subprocess.DEVNULL)


class Cluster:
    def __init__(self, stack: contextlib.ExitStack) -> None:
        self._stack = stack
        self._folder = stack.enter_context(tempfile.TemporaryDirectory())
        holder = self._spawn(["unshare", "--net", "sleep", "infinity"])
        while os.readlink(f"/proc/{holder.pid}/ns/net") == os.readlink("/proc/self/ns/net"):
            time.sleep(0.01)
        self._inside = f"nsenter --net --target {holder.pid}"
        run("ip link set lo up")
        for link, network in (("peers", "10.1.0"), ("http", "10.2.0")):
            run(f"ip link add {link} type veth peer name {link} netns {holder.pid}")
            for place, host in (("", 1), (self._inside, 3)):
                run(f"{place} ip address add {network}.{host}/24 dev {link}")
                run(f"{place} ip link set {link} up")
        self._start(0)
        self._start(1)
        self.third = self._start(2)

    def _spawn(self, words: list[str]) -> Process:
        process = self._stack.enter_context(Process(words, Path(os.devnull)))
        self._stack.callback(process.kill)
        return process

    def _start(self, number: int) -> Process:
        program = [*(self._inside.split() if number == 2 else []), PROGRAM]
        data, seeds = Path(self._folder, str(number)), PEERS[:1] if number else []
        return self._spawn(Node(program, data, PEERS[number], HTTP[number], seeds, ["--insecure"]).command)

    def set_links(self, state: str, *links: str) -> None:
        for link in links:
            run(f"{self._inside} ip link set {link} {state}")

    def repair(self) -> None:
        self.set_links("up", "peers", "http")
        self.third.send_signal(signal.SIGCONT)
        if self.third.poll() is not None:
            self.third = self._start(2)
        run(f"{PROGRAM} cluster wait 3 --settled --timeout 120 --connect {PEERS[0]}")


FAULTS: dict[str, Callable[[Cluster], None]] = {
    "killed": lambda cluster: cluster.third.kill(),
    "paused": lambda cluster: cluster.third.send_signal(signal.SIGSTOP),
    "cut off from its peers": lambda cluster: cluster.set_links("down", "peers"),
    "cut off from all": lambda cluster: cluster.set_links("down", "peers", "http"),
}


def measure(cluster: Cluster, driver: Driver, fault: str) -> bool:
    cluster.repair()
    id = f"{driver.name} {fault}"
    driver.call(client([f"http://{address}" for address in HTTP]))
    driver.call(start_counting(id, CALLERS))
    driver.call(answered(50))
    time.sleep(SECONDS_BEFORE)
    struck = time.time()
    FAULTS[fault](cluster)
    time.sleep(SECONDS_AFTER)
    calls = driver.call(stop_counting())

    def rate(start: float, seconds: float) -> float:
        return sum(struck + start <= end < struck + start + seconds for end, _, _ in calls) / seconds

    before = rate(-SECONDS_BEFORE, SECONDS_BEFORE)
    lowest = min(rate(start, 3) for start in range(STALL_SECONDS_MAX, SECONDS_AFTER, 3)) / before
    longest = max(seconds for _, seconds, _ in calls)
    is_exact = driver.call(kind("aggregate", sum="balance", prefix=id)) == len(calls)
    print(
        f"{driver.name}, node {fault}: longest call {longest:.2f} s; {before:.0f} calls/s before, and from second "
        f"{STALL_SECONDS_MAX} on at least {lowest:.2f} of that; the sum is {'exact' if is_exact else 'WRONG'}",
        flush=True,
    )
    return bool(is_exact and longest <= STALL_SECONDS_MAX and lowest >= RATE_MIN)


def main() -> None:
    with contextlib.ExitStack() as stack:
        cluster = Cluster(stack)
        drivers = [stack.enter_context(contextlib.closing(Driver(name, has_real_clock=True))) for name in COMMANDS]
        passed = [measure(cluster, driver, fault) for fault in FAULTS for driver in drivers]
    sys.exit(0 if all(passed) else f"a call took over {STALL_SECONDS_MAX} s, or the rate fell below {RATE_MIN}")


main()
