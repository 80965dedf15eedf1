"""The nodes, and the command line with which an operator handles them."""

import itertools
import json
import os
import random
import shlex
import signal
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.nodes import read_only, says_ready
from harness.ports import PortBlock
from harness.waiting import attempts

from .gateway import Gateway
from .plan import Settings
from .processes import Interruption, Result, Service, execute, in_background
from .verdict import Judge

NODES_MAX = 7
KINDS = ("account", "order", "counter", "ledger")
TAGGED = ("counter", "ledger")
# Exit codes.
USAGE, REFUSED, UNAVAILABLE, DAMAGED, IN_DOUBT, REMOVED, PENDING = 64, 65, 69, 74, 75, 76, 79
# An impatient operator starts these twice. The model needs no receipt of the second one.
REPEATABLE = {
    "archive stop",
    "cluster finalize",
    "cluster move",
    "cluster remove",
    "effects pause",
    "effects resume",
    "entity rebuild",
    "kinds activate",
    "outbox retry",
    "timers release",
}


def query(database: str, statement: str, *arguments: object) -> list[Any]:
    with read_only(database, timeout=30) as connection:
        return connection.execute(statement, arguments).fetchall()


class Node(Service):
    def __init__(self, judge: Judge, name: str, port: int, http_port: int, zone: str | None, program: str) -> None:
        super().__init__(judge, name)
        self.folder = f"data/{name}"
        self.journal = f"{self.folder}/journal.db"
        self.port = port
        self.gateway = Gateway(http_port, judge.patience)
        self.zone = zone
        # Whether the cluster is to know it by its name.
        self.is_named = True
        self.program = program
        self.kinds: Sequence[str] = KINDS

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    @property
    def is_current_release(self) -> bool:
        return not self.program.startswith("earlier/")

    @property
    def is_ready(self) -> bool:
        return self.is_running and says_ready(Path(f"{self.name}.out").read_text())


@dataclass
class Archive:
    # Archivers reach the folder through this link, which is broken while the store is away.
    mount: str
    is_by_nodes: bool
    # The time at which its first copy was known to be complete.
    began: str | None = None
    # The last entry of each shard that may have been trimmed before.
    lacks: dict[str, int] = field(default_factory=dict)
    # Those that `archive run` was pointed at.
    ports: set[int] = field(default_factory=set)
    # The size of its log at its last start.
    log_bytes: int = 0

    @property
    def folder(self) -> str:
        return f"{self.mount}-store"


class Cluster:
    def __init__(self, judge: Judge, settings: Settings, ports: PortBlock) -> None:
        self.judge = judge
        self.settings = settings
        # The members, as the operator sees them. The list is replaced, never changed, as other threads read it.
        self.nodes: list[Node] = []
        self.bank_version = settings.bank_version
        self.is_upgraded = not settings.begins_with_earlier_release
        # Whether the counters and ledgers have tags.
        self.has_tags = settings.begins_with_tags
        # The last entry of each shard that a node may lack, although retention would leave it.
        self.omitted_by_earlier: dict[str, int] = {}
        # It strikes the operator's next command.
        self.interruption: Interruption | None = None
        self.commands_killed = 0
        self.archive: Archive | None = None
        self.archiver = Service(judge, "archiver")
        self._ports = ports
        self._numbers = itertools.count(1)

    def program(self, *, is_upgraded: bool | None = None, bank_version: int | None = None) -> str:
        folder = "bin" if (self.is_upgraded if is_upgraded is None else is_upgraded) else "earlier"
        return f"{folder}/{'Bank' if (bank_version or self.bank_version) == 2 else 'BankBefore'}"

    @property
    def addresses(self) -> str:
        return ",".join(node.address for node in self.nodes)

    def any_gateway(self) -> Gateway:
        return random.choice(self.nodes).gateway

    # Nodes

    def new_node(self) -> Node:
        """In the zone that has the fewest."""
        zone = min(self.settings.zones, key=[node.zone for node in self.nodes].count, default=None)
        name = f"n{next(self._numbers)}"
        return Node(self.judge, name, self.free_port(), self.free_port(), zone, self.program())

    def free_port(self) -> int:
        return self._ports.take([port for node in self.nodes for port in (node.port, node.gateway.port)])

    def options(self, node: Node, seeds: Sequence[Node] | None = None) -> list[str]:
        words = ["--data", node.folder, "--listen", node.address, *(["--name", node.name] if node.is_named else [])]
        words += ["--http", f"127.0.0.1:{node.gateway.port}", *self.settings.options()]
        words += self.settings.retention_options(is_current_release=node.is_current_release)
        words += ["--zone", node.zone] if node.zone else []
        words += ["--kinds", ",".join(node.kinds)] if node.is_current_release else []
        words += ["--tagged-kinds", ",".join(kind for kind in TAGGED if kind in node.kinds)] if self.has_tags else []
        if self.archive and self.archive.is_by_nodes and node.is_current_release:
            words += ["--archive", self.archive.mount, *self.settings.archive_options("--archive-")]
        seeds = [other for other in self.nodes if other is not node] if seeds is None else seeds
        return words + [word for seed in seeds for word in ("--seed", seed.address)]

    def launch(self, node: Node, *more: str, seeds: Sequence[Node] | None = None) -> None:
        node.launch(self.line("node", *self.options(node, seeds), *more, program=node.program))

    def start(self, node: Node, *more: str, seeds: Sequence[Node] | None = None) -> None:
        self.launch(node, *more, seeds=seeds)
        node.must_run = True

    def await_ready(self, node: Node) -> None:
        self.judge.eventually("processes-live", lambda: None if node.is_ready else f"{node.name} does not get ready")

    def stop(self, node: Node) -> None:
        node.end(signal.SIGTERM)
        self.judge.expect("processes-live", node.exit_code == 0, f"after SIGTERM, {node.last_words}")

    def join(self, count: int) -> None:
        """Starts nodes on empty folders, all at once."""
        seeds = self.nodes
        for _ in range(count):
            node = self.new_node()
            with node.lock:
                self.start(node, seeds=seeds)
                self.nodes = [*self.nodes, node]
        for node in self.nodes[len(seeds) :]:
            self.await_ready(node)

    def forget(self, node: Node) -> None:
        self.nodes = [other for other in self.nodes if other is not node]

    # Commands

    def line(self, command: str, *words: object, program: str | None = None) -> list[str]:
        usual = "bin/holdfast" if command.startswith(("counter ", "ledger ")) else self.program(is_upgraded=True)
        return [program or usual, *command.split(), *map(str, words)]

    def _execute(self, words: Sequence[str], interruption: Interruption | None = None) -> Result:
        return execute(words, 2 * self.judge.patience, interruption)

    def connection(self) -> list[str]:
        return ["--connect", self.addresses]

    def run(self, command: str, *words: object, interruption: Interruption | None = None) -> Result:
        """One attempt."""
        line = self.line(command, *words)
        self.judge.note(interruption.applied_to(shlex.join(line)) if interruption else shlex.join(line))
        return self._execute(line, interruption)

    def look(self, command: str, *words: object, program: str | None = None) -> Result:
        """Asks the cluster something, until it answers."""

        def line() -> list[str]:
            """Nodes may move to other addresses between two attempts."""
            return self.line(command, *words, *self.connection(), "--json", program=program)

        self.judge.note(shlex.join(line()))
        return self._repeat(lambda: self._execute(line()))

    def attempt(self, command: str, *words: object) -> Result:
        """One attempt, which may be killed or paused half-way."""
        interruption, self.interruption = self.interruption, None
        result = self.run(command, *words, interruption=interruption)
        self.commands_killed += result.code == -signal.SIGKILL
        return result

    def operate(self, command: str, *words: object, is_done: Callable[[], object] = lambda: False) -> Result:
        """Repeats a command to the cluster until it succeeds, or `is_done` finds that an earlier attempt has."""
        is_doubled = self.settings.is_impatient and command in REPEATABLE
        twins = [in_background(lambda: self.run(command, *words, *self.connection()))] if is_doubled else []
        result = self._repeat(lambda: self.attempt(command, *words, *self.connection(), "--json"), is_done, is_doubled)
        for twin in twins:
            twin.join()
        return result

    def operate_on_files(self, command: str, *words: object, is_done: Callable[[], object] = lambda: False) -> Result:
        return self._repeat(lambda: self.attempt(command, *words), is_done)

    def _repeat(
        self, attempt: Callable[[], Result], is_done: Callable[[], object] = lambda: False, has_twin: bool = False
    ) -> Result:
        may_have_happened = has_twin
        for _ in attempts(self.judge.patience, pause=0.2):
            result = attempt()
            is_temporary = result.code in (UNAVAILABLE, IN_DOUBT, PENDING, -signal.SIGKILL)
            may_have_happened |= is_temporary
            # The steps that need an erasure to be finished wait for it themselves.
            is_committed = result.code == PENDING and "erase" in result.words
            if result.code == 0 or is_committed or (may_have_happened and is_done()):
                return result
            if not is_temporary:
                break
        return self.judge.fail("operations-succeed", str(result))

    def get(self, path: str, *, body: object = None, unless: str | None = None) -> Any:
        """The first answer from any node to a question; None for an error with the code `unless`."""
        for _ in attempts(self.judge.patience, pause=0.1):
            gateway = self.any_gateway()
            answer = gateway.get(path) if body is None else gateway.call("POST", path, json.dumps(body), {})
            if answer.status == 200 or (unless and answer.code == unless):
                return None if answer.code else answer.body
            if not (answer.says_nothing_happened or answer.is_in_doubt):
                break
        return self.judge.fail("any-node-answers", f"{gateway.url}{path} answers {answer}")

    # What the cluster says about itself

    def status(self) -> Any:
        found: list[Any] = []

        def problem() -> str | None:
            found[:] = [self.get("/v1/cluster")]
            return None if found[0]["coordinator"] else "no coordinator answers"

        self.judge.eventually("any-node-answers", problem)
        return found[0]

    def terms(self) -> dict[str, int | None]:
        """As one node knows them; none if it does not answer."""
        answer = self.any_gateway().get("/v1/cluster")
        return {shard["shard"]: shard.get("term") for shard in answer.body["shards"]} if answer.status == 200 else {}

    def members(self) -> list[Any]:
        return [member for member in self.status()["members"] if member["status"] != "removed"]

    def is_member(self, number: int | None) -> bool:
        return any(member["node"] == number for member in self.members())

    def number(self, node: Node) -> int | None:
        """Of the newest member at its address."""
        return max((int(each["node"]) for each in self.members() if each["address"] == node.address), default=None)

    def log_ends(self) -> dict[str, int]:
        """The last entry of each shard in any journal. All nodes must be running."""
        ends: dict[str, int] = {}
        for node in self.nodes:
            for shard, last in query(node.journal, "SELECT shard, last_index FROM shard_status"):
                ends[shard] = max(ends.get(shard, 0), last)
        return ends

    def trimmable(self, ends: Mapping[str, int]) -> dict[str, int]:
        """The last entry of each shard that retention may have taken."""
        retain = self.settings.retain
        if retain is None:
            return dict.fromkeys(ends, 0)
        return {shard: max(last - retain, self.omitted_by_earlier.get(shard, 0)) for shard, last in ends.items()}

    def note_beginnings(self, nodes: list[Node]) -> None:
        """These nodes' logs may be shorter than retention would leave them."""
        for node in nodes:
            for shard, first in query(node.journal, "SELECT shard, first_index FROM shard_status"):
                self.omitted_by_earlier[shard] = max(self.omitted_by_earlier.get(shard, 0), first - 1)


def exists(path: str) -> Callable[[], bool]:
    return lambda: os.path.exists(path)
