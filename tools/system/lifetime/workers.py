"""Programs that follow events: in Swift, through the command line and over HTTP, alone and sharing.

Each writes what it has worked on to the file NAME.notes, where NAME has the number of the reader.
"""

import json
import re
import shlex
import signal
import sys
from pathlib import Path

from .cluster import Cluster
from .processes import Service

# While this file exists, the command of `--exec` fails.
JAM = Path("jam")
_EVENT = re.compile(
    r'"id":(?P<quoted>"[^"]*"),"revision":(?P<number>\d+),|^(?P<id>\S+) (?P<revision>\d+)$', re.MULTILINE
)


def _notes(reader: Service) -> Path:
    return Path(f"{reader.name}.notes")


class Worker:
    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.name = name
        self.kind = "order" if name == "shared" else "account"
        self.is_consumer = name != "web"
        self.is_shared = name in ("crew", "shared")
        self.readers = [Service(cluster.judge, f"{name}{number}") for number in range(1, 3 if self.is_shared else 2)]
        # It need not see a shard's entries up to this one.
        self.begins_after: dict[str, int] = {}
        self._ports: set[int] = set()
        self._clear_notes()

    def _clear_notes(self) -> None:
        for reader in self.readers:
            _notes(reader).write_text("")

    def _words(self, reader: Service) -> list[str]:
        notes = str(_notes(reader))
        # Readers must know the new events before the nodes write them.
        program = self.cluster.program(bank_version=2)
        follow = self.cluster.line("events follow", self.kind, "--json", "--consumer", self.name, program=program)
        urls = ",".join(node.gateway.url for node in self.cluster.nodes)
        return {
            "alone": [program, "work", self.name, notes],
            "crew": [program, "work", self.name, notes, "shared"],
            "piped": ["bash", "-c", f"exec {shlex.join(follow)} > >(cat >>{notes})"],
            "shared": [*follow, "--shared", "--exec", f"test ! -e {JAM} && cat >>{notes}"],
            "web": [sys.executable, str(Path(__file__).with_name("follower.py")), notes, urls],
        }[self.name]

    def start(self) -> None:
        """Starts the readers that do not run, and those that were pointed only at nodes that are gone."""
        if self._ports.isdisjoint(self._ports_now()):
            self.stop()
        for reader in self.readers:
            with reader.lock:
                if not reader.is_running:
                    self.start_reader(reader)

    def start_reader(self, reader: Service) -> None:
        reader.launch(self._words(reader), {"HOLDFAST_CONNECT": self.cluster.addresses})
        reader.must_run = True
        self._ports = self._ports_now()

    def _ports_now(self) -> set[int]:
        return {node.port if self.is_consumer else node.gateway.port for node in self.cluster.nodes}

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        for reader in self.readers:
            with reader.lock:
                reader.end(number)

    def is_known(self) -> bool:
        return any(consumer["name"] == self.name for consumer in self.cluster.get("/v1/consumers")["consumers"])

    def begin(self) -> None:
        """As a new consumer, while no customer sends. Trimming waits for it only once it exists."""
        self._clear_notes()
        self.start()
        self.cluster.judge.eventually(
            "consumers", lambda: None if not self.is_consumer or self.is_known() else f"“{self.name}” is not listed"
        )
        self.begins_after = self.cluster.trimmable(self.cluster.log_ends())

    def begin_again(self, position: str) -> None:
        """After a restore or a recovery, while it is stopped."""
        self._clear_notes()
        if self.is_consumer:
            self.cluster.operate("consumer reset", self.name, "--to", position)
        ends = self.cluster.log_ends()
        self.begins_after = ends if position == "now" else self.cluster.trimmable(ends)

    def seen(self) -> set[tuple[str, int]]:
        """Ids and revisions. A reader that is killed may leave half a line."""
        return {
            (json.loads(found["quoted"]), int(found["number"]))
            if found["quoted"]
            else (found["id"], int(found["revision"]))
            for reader in self.readers
            for found in _EVENT.finditer(_notes(reader).read_text(errors="replace"))
        }
