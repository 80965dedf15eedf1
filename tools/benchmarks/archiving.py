"""The part of tools/measure that measures the continuous archive."""

import concurrent.futures
import json
import signal
import time
from datetime import datetime
from statistics import mean

from harness.waiting import wait_until
from processes import output_of
from report import Run
from systems import Holdfast

# A measurement must span several of the archiver's rounds.
SECONDS_MIN = 20


class Archived(Holdfast):
    """Nodes that archive to a folder on the same disk. The first one begins."""

    def node_options(self) -> list[object]:
        return ["--archive", self.folder / "archive"]

    def through(self) -> float | None:
        """All commands that were answered before this time are archived."""
        status = json.loads(output_of(self.program, "archive", "status", "--from", self.folder / "archive", "--json"))
        return datetime.fromisoformat(status["through"]).timestamp() if status.get("through") else None

    def wait_for_round(self) -> None:
        before = self.through()
        wait_until("a round", lambda: self.through() != before, pause=0.1)

    def longest_delay(self, seconds: float) -> float:
        """The greatest age of a command that is answered and not archived. It sends some commands itself."""
        began, longest = time.time(), 0.0
        while time.time() < began + seconds:
            self.command("counter", "increment", "probe")
            through = self.through() or began
            longest = max(longest, time.time() - max(through, began))
            time.sleep(0.25)
        return longest


def archive(run: Run) -> None:
    """Increments on three nodes with and without an archive, and the time until a command is archived."""
    plain, archived = Holdfast(run, 3), Archived(run, 3)
    seconds = 6 if run.options.quick else max(SECONDS_MIN, run.seconds)
    loaded, killed, memory = list[float](), list[float](), list[float]()
    for system in run.alternating(plain, archived):
        with system:
            system.load(64, 1)
            if system is plain:
                plain.measure("without an archive", seconds=seconds)
                continue
            wait_until("the first copy", archived.through, pause=0.25)
            archived.measure("with an archive", seconds=seconds)
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                load = pool.submit(archived.load, 256, seconds)
                loaded.append(archived.longest_delay(seconds))
                load.result()
            archiver, *others = [process.figure("status", "VmHWM") / 1024 for process in archived.processes]
            memory.append(archiver - mean(others))
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                delay = pool.submit(archived.longest_delay, 8 + SECONDS_MIN)
                # The worst moment is just before a round.
                archived.wait_for_round()
                time.sleep(4)
                archived.processes[0].stop(signal.SIGKILL)
                killed.append(delay.result())
    run.ratio("3 nodes with an archive in a folder, against none", "with an archive", "without an archive")
    run.figure("peak memory of the archiving node beyond that of the others, MiB", memory)
    run.figure("longest time until a command is archived, at full load, s", loaded)
    run.figure("longest time until a command is archived, with the archiving node killed, s", killed)
