"""The parts of tools/measure that hold a long history against one with a tenth of its events and entities.

What answers a caller should cost the same in both, and what reads the whole journal ten times as much.
"""

import json
import shutil
import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median

from harness.waiting import wait_until
from processes import costs_of, output_of, timed
from report import Run
from systems import KEYS, Holdfast

EVENTS_PER_ENTITY = 10
# Of a journal with its states and its index, rounded up.
BYTES_PER_EVENT = 200
SPARE_BYTES = 2 << 30
# As in Keys/AgedJournal.swift.
RARE_ENTITIES, RARE_EVENTS = 20, 100
PATIENCE_SECONDS = 6 * 3_600

# What something has cost, by the unit's name.
Costs = dict[str, float]


def _require_space(folder: Path, events: int, copies: int = 1) -> None:
    needed, free = copies * events * BYTES_PER_EVENT + SPARE_BYTES, shutil.disk_usage(folder).free
    if free < needed:
        raise RuntimeError(f"{events:,} events need {needed / 1e9:.0f} GB more in {folder}, which has {free / 1e9:.0f}")


class Aged(Holdfast):
    """A node on a journal that outlasts it."""

    def __init__(self, run: Run, journal: Path, events: int) -> None:
        super().__init__(run, 1, has_http=True)
        self.journal, self.events, self.entities = journal, events, events // EVENTS_PER_ENTITY
        self.name = f"{events:,} events"

    def start(self) -> None:
        (self.folder / "0").symlink_to(self.journal)
        super().start()

    def discard(self) -> None:
        self.stop()

    def address(self) -> list[object]:
        return ["--connect", f"127.0.0.1:{self.ports[0][0]}", "--timeout", PATIENCE_SECONDS]

    def costs(self, number: int = 0) -> Costs:
        """Of a node, since its start."""
        process = self.processes[number]
        return {"processor s": process.cpu_seconds(), "peak MiB": process.figure("status", "VmHWM") / 1024}


def _journals(run: Run) -> list[Aged]:
    """The older one and the younger one, not yet running. Builds those that are missing."""
    folder = Path(run.options.journals or run.folder)
    folder.mkdir(parents=True, exist_ok=True)
    events = run.size(run.options.events)
    nodes = [Aged(run, folder / f"{count}-events", count) for count in (events, events // 10)]
    for node in reversed(nodes):
        if node.journal.exists():
            continue
        draft = node.journal.with_suffix(".unfinished")
        shutil.rmtree(draft, ignore_errors=True)
        _require_space(folder, node.events)
        with Holdfast(run, 1) as founder:
            founder.stop()
            shutil.move(founder.data, draft)
        costs = costs_of(run.programs / "BenchKeys", "age", draft, node.events, node.entities)
        run.figure(f"building {node.name}: processor s", [costs["processor s"]])
        draft.rename(node.journal)
    return nodes


def _report(run: Run, work: str, found: dict[Aged, list[float]]) -> None:
    """Both journals' figures, and their ratios within each round."""
    for node, values in found.items():
        run.figure(f"{work}, {node.name}", values)
    ratios = [old / young for old, young in zip(*found.values(), strict=True)]
    run.figure(f"{work}: the older against the younger", ratios)


def _report_once(run: Run, measure: Callable[[Aged], Iterator[tuple[str, Costs]]]) -> None:
    """For what takes minutes. The younger journal comes first, so that an error shows early."""
    old, young = _journals(run)
    found = {node: dict(measure(node)) for node in (young, old)}
    for work, costs in found[old].items():
        for unit in costs:
            _report(run, f"{work}: {unit}", {node: [found[node][work][unit]] for node in (old, young)})


def age_build(run: Run) -> None:
    """Only builds the journals of the other parts named age, for --journals."""
    _report(run, "bytes of disk for an event", {
        node: [sum(file.stat().st_size for file in node.journal.iterdir()) / node.events] for node in _journals(run)})


def age(run: Run) -> None:
    """100 million events of 10 million entities against a tenth: rate, p99, memory, histories, and a start."""
    unread = {"sqlite3": 0, "HTTP": RARE_ENTITIES // 2}

    def rare(reader: str) -> str:
        """Another entity each time, as the last one's rows are in the caches."""
        unread[reader] += 1
        return f"rare-{unread[reader] // 2 % RARE_ENTITIES}"

    def require(count: int, wanted: int, entity: str) -> None:
        if count != wanted:
            raise RuntimeError(f"{entity} has {count} events instead of {wanted}")

    def by_sqlite(node: Aged) -> float:
        entity, began = rare("sqlite3"), time.monotonic()
        query = f"SELECT * FROM entity_events WHERE entity = '{entity}'"
        rows = output_of("sqlite3", "-readonly", node.journal / "journal.db", query)
        seconds = time.monotonic() - began
        require(len(rows.splitlines()), RARE_EVENTS, entity)
        return 1e3 * seconds

    def by_http(node: Aged, entities: list[str], wanted: int) -> float:
        times = []
        with node.connection() as connection:
            connection.connect()
            for entity in entities:
                began = time.monotonic()
                connection.request("GET", f"/v1/entities/counter/{entity}/events?limit={RARE_EVENTS}")
                body = connection.getresponse().read()
                times.append(time.monotonic() - began)
                require(len(json.loads(body)["events"]), wanted, entity)
        return 1e3 * median(times)

    def restart(node: Aged) -> float:
        node.load(256, 1, keys=node.entities)
        node.stop(signal.SIGKILL)
        return timed(node.start_node) + timed(lambda: node.command("counter", "get", "bench-1"))

    def compare(work: str, measure: Callable[[Aged], float]) -> None:
        found: dict[Aged, list[float]] = {old: [], young: []}
        for node in run.alternating(old, young):
            found[node].append(measure(node))
        _report(run, work, found)

    old, young = _journals(run)
    with old, young:
        _report(run, "memory after a start, MiB", {node: [node.mebibytes()] for node in (old, young)})
        for work, is_all in [(f"increments of {KEYS:,} counters", False), ("increments of all counters", True)]:
            for node in (old, young):
                node.load(256, 1, keys=node.entities if is_all else KEYS)
            for node in run.alternating(old, young):
                node.measure(f"{work}, {node.name}", seconds=2 * run.seconds, keys=node.entities if is_all else KEYS)
            for field in ["rate", "p99"]:
                found = {node: run.values(f"{work}, {node.name}", field) for node in (old, young)}
                _report(run, f"{work}: {field}", found)
        _report(run, "peak memory with these, MiB", {node: [node.mebibytes("VmHWM")] for node in (old, young)})
        compare("sqlite3: one entity's 100 events, ms", by_sqlite)
        compare("HTTP: one entity's 100 events, ms", lambda node: by_http(node, [rare("HTTP")], RARE_EVENTS))
        # The others read their pages from the disk, unless the machine has kept the whole journal in its cache.
        compare("HTTP: the same from the page cache, ms", lambda node: by_http(node, ["rare-0"] * 5, RARE_EVENTS))
        compare("HTTP: an unknown id's history, ms", lambda node: by_http(node, [f"none-{n}" for n in range(21)], 0))
        compare("first answer after `kill -9`, s", restart)


def age_replica(run: Run) -> None:
    """The same journals: a new node gets all shards. It is removed afterwards."""

    def measure(node: Aged) -> Iterator[tuple[str, Costs]]:
        def has_all() -> bool:
            node.processes[1].check()
            return bool(node.query(ends, 1)[0][0] >= wanted)

        _require_space(run.folder, node.events)
        ends = "SELECT coalesce(sum(commit_index), 0) FROM groups WHERE kind = 'counter'"
        with node:
            wanted, began = node.query(ends)[0][0], time.monotonic()
            node.start_node()
            wait_until("the copy", has_all, 0.5, PATIENCE_SECONDS)
            yield "a new replica", {"s": time.monotonic() - began} | node.costs(1)
            yield "its source", node.costs()
            newest = node.query("SELECT node FROM file", 1)[0][0]
            output_of(node.program, "cluster", "remove", newest, *node.address(), timeout=PATIENCE_SECONDS)

    _report_once(run, measure)


def _back_up(node: Aged, folder: Path) -> Iterator[tuple[str, Costs]]:
    with node:
        yield "`cluster backup`", costs_of(node.program, "cluster", "backup", "--to", folder, *node.address())
        yield "its node", node.costs()


def age_backup(run: Run) -> None:
    """The same journals: a cluster backup."""

    def measure(node: Aged) -> Iterator[tuple[str, Costs]]:
        _require_space(run.folder, node.events)
        yield from _back_up(node, run.folder / "backup")
        shutil.rmtree(run.folder / "backup")

    _report_once(run, measure)


def age_restore(run: Run) -> None:
    """The same journals: a cluster backup, its restore, and the first start. It needs room for two copies."""

    def measure(node: Aged) -> Iterator[tuple[str, Costs]]:
        backup, restored = run.folder / "backup", Aged(run, run.folder / "restored", node.events)
        _require_space(run.folder, node.events, copies=2)
        yield from _back_up(node, backup)
        yield "`journal restore`", costs_of(
            node.program, "journal", "restore", "--from", backup, "--data", restored.journal)
        shutil.rmtree(backup)
        began = time.monotonic()
        with restored:
            if (balance := int(restored.command("counter", "get", "rare-0"))) != RARE_EVENTS:
                raise RuntimeError(f"rare-0 is {balance} after the restore")
            yield "the first start", {"s": time.monotonic() - began} | restored.costs()
        shutil.rmtree(restored.journal)

    _report_once(run, measure)


def age_verify(run: Run) -> None:
    """The same journals: `journal verify`, which rebuilds every state."""

    def measure(node: Aged) -> Iterator[tuple[str, Costs]]:
        yield "`journal verify`", costs_of(node.program, "journal", "verify", "--data", node.journal)

    _report_once(run, measure)
