"""Judges claims, keeps the transcript, and ends a life.

A life is a process group of its own. The first broken claim writes the verdict and kills the group, so nothing needs to
be unwound, and the files stay as they were at that moment.
"""

import dataclasses
import json
import os
import signal
import threading
import time
from collections.abc import Callable, Collection
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn, Self

from harness.waiting import slowing_attempts

CLAIMS = {
    "any-node-answers": "In a settled cluster, every node answers for every shard.",
    "settled": "Settled means that all members answer, and that no move is planned or under way.",
    "two-clusters": "Two clusters that meet both report it, until one of them is stopped.",
    "commands-answered": "A command that is retried with its key is answered in the end, and always in the same way.",
    "replays": "An answer to a repeated key says so, and an undisturbed first answer does not.",
    "batches": "A batch answers each request as if it came alone, and keeps the order of one entity's.",
    "atomic": "No read, journal or copy shows a part of an atomic request, and one without tags is rejected.",
    "counters": "A counter changes by its commands and its expiry alone, keeps its limits, and never expires early.",
    "ledgers": "No credit is lost or made, no reservation passes a limit, a hold is charged once, and none stays open.",
    "bills": "A sale and a refund count once, and each month's bill has exactly the calls that were not refunded.",
    "loads": "Each line of a file counts once, however often it is loaded, and the loader's figures say so.",
    "erasing-many": "An erasure by prefix and condition takes those that it has counted, and only with --yes.",
    "questions": "Sums, counts, sorted lists and states at a time agree with the states that were checked.",
    "balances": "Each answered command and each of its messages takes effect once.",
    "nothing-happened": "What was refused, or answered with “nothing happened”, never happens.",
    "orders": "A timer fires once and never early, unless it is cancelled.",
    "feed": "A feed has each retained event once, at the place of its receipt.",
    "entity-events": "In each journal, the view entity_events has an entity's retained events, and those of events.",
    "current-values": "In each journal, the views counters and ledgers have the balances that the cluster serves.",
    "views-of-nodes": "A majority's views have each answer, also after a kill, and journal_status says what they lack.",
    "views-of-copies": "The views of a backup, a restore and a fetch have their moment's balances, and no erased id.",
    "placeholders": "A node that has a kind's code again replaces its placeholders, although nobody asks for them.",
    "consumers": "A consumer gets every event.",
    "receipts": "An effect runs at least once and always under one id, and not while its handler is paused.",
    "read-models": "A read model has what the events make.",
    "erasures-once": "An erasure that is retried with its key gets its first receipt.",
    "nothing-is-left": "After an erasure no file has the id.",
    "backup-succeeds": "A healthy cluster can be backed up.",
    "backup-complete": "A verified backup has one moment, all retained history, and as many entries as it says.",
    "archive-complete": "An archive gets every answered event once, also those that are trimmed, and no erased one.",
    "archive-restores": "A restore from an archive has one moment: all that was answered before it, and nothing later.",
    "archive-behind": "An archive that is behind is reported as a problem and a metric, until it has caught up.",
    "verified": "A folder that is called sound has what was answered, and a healthy one is called sound.",
    "operator-choices": "What an operator has set or named stays so, unless a command says otherwise.",
    "descriptions-agree": "Two commands never describe one thing differently.",
    "sizes": "Disk and memory stay within what the sizing page predicts.",
    "operations-succeed": "An operator's command succeeds in the end, also after an interruption.",
    "processes-live": "A process ends only by a signal or a removal, or refuses damaged files with a reason.",
    "test-works": "The test itself runs without an error.",
}


@dataclass(frozen=True)
class Breach:
    claim: str
    message: str
    # Counted from 1; 0 is the founding of the cluster.
    step: int


@dataclass(frozen=True)
class Verdict:
    failure: Breach | None
    ignored: list[Breach]

    @classmethod
    def read(cls, folder: Path) -> Self:
        try:
            fields = json.loads((folder / "verdict.json").read_text())
        except FileNotFoundError:
            return cls(Breach("test-works", "the life ended without a verdict", 0), [])
        return cls(fields["failure"] and Breach(**fields["failure"]), [Breach(**each) for each in fields["ignored"]])


class Judge:
    def __init__(self, folder: Path, patience: float, ignoring: Collection[str]) -> None:
        self.patience = patience
        self.step = 0
        self._folder = folder
        self._ignoring = ignoring
        self._ignored: dict[str, Breach] = {}
        self._transcript = (folder / "transcript.sh").open("w", buffering=1)
        self._lock = threading.Lock()
        self._began = time.monotonic()

    def note(self, line: str) -> None:
        """Adds a line that a person could type."""
        with self._lock:
            self._transcript.write(f"{line}   # {time.monotonic() - self._began:.2f} s\n")

    def expect(self, claim: str, holds: object, message: str) -> None:
        if holds:
            return
        if claim not in self._ignoring:
            self.fail(claim, message)
        self._ignored.setdefault(claim, Breach(claim, message, self.step))

    def eventually(self, claim: str, problem: Callable[[], str | None], seconds: float | None = None) -> None:
        """Waits until `problem` finds none. The limit only decides how soon a failure is reported."""
        seconds = seconds or self.patience
        if claim in self._ignoring:
            seconds = 0 if claim in self._ignored else seconds / 4
        for _ in slowing_attempts(seconds, pause=0.05, pause_max=1):
            if not (found := problem()):
                break
        self.expect(claim, not found, found or "")

    def fail(self, claim: str, message: str) -> NoReturn:
        """For a breach after which the life cannot go on."""
        self.end(Breach(claim, message, self.step))

    def end(self, failure: Breach | None = None) -> NoReturn:
        with self._lock:
            verdict = Verdict(failure, list(self._ignored.values()))
            (self._folder / "verdict.json").write_text(json.dumps(dataclasses.asdict(verdict)))
            os.killpg(0, signal.SIGKILL)
        raise AssertionError("the process has survived SIGKILL")
