"""The part of tools/measure in which other systems do Holdfast's job: increments with keys and events."""

import contextlib
from collections.abc import Iterator
from functools import partial

from processes import output_of
from report import Run
from systems import HERE, KEYS, Holdfast, Postgres, Redis

CONNECTIONS = 64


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


@contextlib.contextmanager
def builds(run: Run) -> Iterator[dict[str, Holdfast]]:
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
    with builds(run) as nodes, Redis(run) as store:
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
    with builds(run) as nodes, KeyedPostgres(run, counters) as postgres:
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
