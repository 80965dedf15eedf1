"""The parts of tools/measure in which other systems do Holdfast's job: increments with keys and events, and a bill."""

import contextlib
import json
import re
import time
import urllib.parse
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from processes import costs_of, output_of
from report import Run
from systems import HERE, KEYS, Holdfast, Postgres, Redis, Sample

CONNECTIONS = 64
WRITERS = 16


class KeyedPostgres(Postgres):
    """With counters that are at 1, and with memory enough for them."""

    SETTINGS = ("shared_buffers=512MB", "max_wal_size=4GB")

    def __init__(self, run: Run, counters: int) -> None:
        super().__init__(run)
        self.counters = counters

    def start(self) -> None:
        super().start()
        self.psql("-v", f"keys={self.counters}", "-f", HERE / "postgres/keyed-schema.sql")

    def psql(self, *arguments: object) -> str:
        return str(output_of(self.bin / "psql", self.address, "-XAtq", "-v", "ON_ERROR_STOP=1", *arguments))

    def total(self) -> int:
        return int(self.psql("-f", HERE / "postgres/sum.sql"))

    def scan(self, name: str) -> Sample:
        """In counters a second."""
        script = HERE / f"postgres/{name}.sql"
        text = output_of(self.bin / "pgbench", "-n", "-f", script, "-T", self.run.seconds, self.address)
        count, rate = (float(re.findall(pattern, text)[0]) for pattern in (r"processed: (\d+)", r"tps = ([\d.]+)"))
        return Sample(int(count) * self.counters, rate * self.counters)


@contextlib.contextmanager
def _nodes(run: Run) -> Iterator[dict[str, Holdfast]]:
    """A node of this build, and one of the --other build, by what their figures' names end with."""
    programs = {"": "holdfast"}
    if other := run.options.other:
        programs[f", Holdfast {output_of(other, '--version').strip()}"] = other
    with contextlib.ExitStack() as stack:
        nodes = {
            build: stack.enter_context(Holdfast(run, 1, program=program, has_http=True))
            for build, program in programs.items()}
        yield nodes
        for build, node in nodes.items():
            run.figure(f"the node's peak memory{build}, MiB", [node.mebibytes("VmHWM")])


def _beside_redis(run: Run) -> None:
    with _nodes(run) as nodes, Redis(run) as store:
        script = output_of("redis-cli", "-p", store.port, "SCRIPT", "LOAD", (HERE / "keyed-increment.lua").read_text())
        call = ("EVALSHA", script.strip(), 0, "__rand_int__", "__rand_int____rand_int__")
        ours, theirs, bare = "HTTP with keys, beside Redis", f"{store.name}, a script", f"{store.name}, INCR"
        cases = {
            theirs: partial(store.measure, callers=CONNECTIONS, command=call, keys=2_000_000_000),
            bare: partial(store.measure, callers=CONNECTIONS)}
        for build, node in nodes.items():
            cases[ours + build] = partial(node.measure_http, connections=CONNECTIONS, has_keys=True)
            node.post(CONNECTIONS, 1, has_keys=True)
        for name in run.alternating(*cases):
            cases[name](name)
        for build, node in nodes.items():
            node.check_counters()
            run.figure(f"1 node, HTTP with keys, 64 connections{build}: increments/s", run.values(ours + build))
            run.ratio(f"the same against a script in {store.name} that keeps key and event", ours + build, theirs)
            run.ratio("the same against a bare INCR", ours + build, bare)


def _beside_postgres(run: Run, counters: int, connections: int) -> None:
    label = f"{counters:,} counter{'s' * (counters > 1)}"
    choices = (16, CONNECTIONS) if connections > 1 else (1,)
    with _nodes(run) as nodes, KeyedPostgres(run, counters) as postgres:
        ours = {f"HTTP with keys, {label}, {connections} connections{build}": node for build, node in nodes.items()}
        theirs = {f"{postgres.name}, {label}, {count} connections": count for count in choices}
        for node in nodes.values():
            node.post(CONNECTIONS, 1, has_keys=True, keys=counters)
        answered = 0
        for name in run.alternating(*ours, *theirs):
            if name in ours:
                ours[name].measure_http(name, connections=connections, has_keys=True, keys=counters)
            else:
                answered += postgres.measure(name, theirs[name], script="keyed-increment", keys=counters).operations
        if (found := postgres.total() - counters) != answered:
            raise RuntimeError(f"PostgreSQL has {found:,} increments after {answered:,} answers")
        best = max(theirs, key=lambda name: sum(run.values(name)))
        for name, node in ours.items():
            node.check_counters()
            run.ratio(f"1 node, {name}, against {best}, its best", name, best)


def same_job(run: Run) -> None:
    """Increments with a key and a kept event on one node, beside Redis and PostgreSQL, which do the same."""
    _beside_redis(run)
    for counters, connections in [(KEYS, CONNECTIONS), (1, CONNECTIONS), (KEYS, 1)]:
        _beside_postgres(run, counters, connections)


def _repeated(seconds: int, count: int, scan: Callable[[], None]) -> Sample:
    """Scans of `count` counters, for at least so long."""
    began, scans = time.monotonic(), 0
    while time.monotonic() - began < seconds:
        scan()
        scans += 1
    return Sample(scans * count, scans * count / (time.monotonic() - began))


def sums(run: Run) -> None:
    """The sum, the top ten and a bill of a million counters, beside plain SQL on the same file, and PostgreSQL."""
    count = run.size(1_000_000)
    states = "FROM entities WHERE entity LIKE 'bench-%'"
    customer = "substr({0}, 1, instr({0}, '-') + 3)"
    bill = urllib.parse.urlencode({"sum": "balance", "where": "id GLOB '*-*'", "group-by": customer.format("id")})
    questions = {
        "sum": ("/v1/aggregates/counter?sum=balance", "SELECT sum(state->>'balance') FROM entities"),
        "sum with a condition": (
            "/v1/aggregates/counter?sum=balance&where=balance+%3E+0",
            "SELECT sum(state->>'balance') FROM entities WHERE state->>'balance' > 0"),
        "bill": (
            f"/v1/aggregates/counter?{bill}",
            f"SELECT {customer.format('entity')}, sum(state->>'balance') FROM entities WHERE entity GLOB '*-*'"
            " GROUP BY 1"),
        "top ten": (
            "/v1/entities/counter?order-by=balance+desc&limit=10",
            "SELECT entity, state FROM entities ORDER BY state->>'balance' DESC, entity LIMIT 10"),
        "1,000 groups": (
            "/v1/aggregates/counter?sum=balance&group-by=substr(id,-3)",
            "SELECT substr(entity, -3), sum(state->>'balance') FROM entities GROUP BY 1")}

    compared = {"sum": "sum", "bill": "bill", "top ten": "top-ten"}
    written = f"sum during increments by {WRITERS} callers"

    def scans(node: Holdfast, path: str, is_written: bool = False) -> Sample:
        def ask() -> None:
            answer = json.loads(node.get(path))
            total = answer.get("sum", 0)
            if not (total >= count if is_written else total == count) and len(answer.get("entities", [])) != 10:
                raise RuntimeError(f"{path} gives {answer}")

        return _repeated(run.seconds, count, ask)

    with _nodes(run) as nodes, KeyedPostgres(run, count) as postgres, ThreadPoolExecutor() as pool:
        for node in nodes.values():
            node.touch(count, callers=1024)
            # A stop writes all states into the file.
            node.stop()
            node.start_node()
            if node.query(f"SELECT count(*) {states}")[0][0] != count or postgres.total() != count:
                raise RuntimeError("counters are missing")
        ratios: dict[str, list[float]] = {name + build: [] for name in questions for build in nodes}
        for _ in run.rounds:
            for name, (path, sql) in questions.items():
                plain = costs_of("sqlite3", "-readonly", nodes[""].data / "journal.db", sql)["processor s"]
                for build, node in nodes.items():
                    ours = run.measure(name + build, node, partial(scans, node, path))
                    ratios[name + build].append(ours.cpu * count / plain)
                if name in compared:
                    run.measure(f"{postgres.name}, {name}", postgres, partial(postgres.scan, compared[name]))
        # A sum merges the states that have changed since the last checkpoint, so the increments get a head start.
        for build in run.alternating(*nodes):
            load = pool.submit(nodes[build].load, WRITERS, 2 * run.seconds + 1, keys=count)
            time.sleep(run.seconds)
            run.measure(written + build, nodes[build], partial(scans, nodes[build], questions["sum"][0], True))
            load.result()
        for build in nodes:
            for name in [*questions, written]:
                seconds = [count / rate for rate in run.values(name + build)]
                run.figure(f"{count:,} counters{build}: {name}, s", seconds)
                if name in questions:
                    run.figure("the same: processor time against plain SQL on the same file", ratios[name + build])
                if name in compared:
                    run.ratio(f"the same against {postgres.name}: rate", name + build, f"{postgres.name}, {name}")
