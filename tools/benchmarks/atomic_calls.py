"""The parts of tools/measure for atomic requests."""

import json
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from harness.waiting import wait_until
from processes import output_of
from report import Run
from same_job import CONNECTIONS, KeyedPostgres
from systems import HERE, Holdfast, Sample


@dataclass(frozen=True)
class Job:
    name: str
    kind: str
    # What one call adds to a customer's entities, by the prefix of their ids.
    changes: dict[str, int]
    # The SQL query that counts the calls that PostgreSQL has finished.
    count: str

    def label(self, customers: int) -> str:
        return f"{self.name} calls, {customers:,} customer{'s' * (customers > 1)}"


METERED = Job("metered", "counter", {"rate": 1, "quota": 1, "usage": 1}, "SELECT sum(balance) / 3 FROM keyed_counters")
PAID = Job("paid", "ledger", {"credit": -37, "org": 37, "user": 37}, "SELECT count(cost) FROM calls")
# Each job with its number of customers.
CASES = ((METERED, 1_000), (PAID, 1_000), (PAID, 1))


class TaggedNode(Holdfast):
    def __init__(self, run: Run, job: Job, customers: int, program: str = "holdfast") -> None:
        super().__init__(run, 1, program=program, has_http=True)
        self.job, self.customers = job, customers
        self.calls = self.in_flight = 0

    def node_options(self) -> list[str]:
        return ["--kinds", "counter,ledger", "--tagged-kinds", self.job.kind]

    def call(self, seconds: int) -> Sample:
        sample = Sample.of(json.loads(output_of(
            "wrk", "--threads", 1, "--connections", CONNECTIONS, "--duration", seconds, "--timeout", 30, "--script",
            HERE / "atomic-calls.lua", f"http://127.0.0.1:{self.ports[0][1]}", "--", self.job.name, self.customers,
            uuid.uuid4().hex[:12],
        ).splitlines()[-1]))
        self.calls += sample.operations
        self.in_flight += CONNECTIONS
        return sample

    def check_calls(self) -> None:
        def counts() -> set[float]:
            words = ["entity", "aggregate", self.job.kind, "--sum", "balance", "--prefix"]
            return {int(self.command(*words, prefix)) / change for prefix, change in self.job.changes.items()}

        # The requests that were in flight when wrk ended may commit between two sums.
        wait_until("the same number of calls on all three entities", lambda: len(counts()) == 1)
        found = max(counts())
        if not 0 < self.calls <= found <= self.calls + self.in_flight:
            raise RuntimeError(f"after {self.calls:,} acknowledged calls, the entities show {found:,}")


def _beside_postgres(run: Run, job: Job, customers: int) -> None:
    label = job.label(customers)
    script, seconds = f"{job.name}-call", 2 * run.seconds
    with TaggedNode(run, job, customers) as node, KeyedPostgres(run, 0) as postgres:
        postgres.psql("-v", f"keys={customers}", "-f", HERE / f"postgres/{script}-schema.sql")
        ours = f"{node.name}, {label}"
        # A small pool of connections suits PostgreSQL better, most of all on one row.
        theirs = {f"{postgres.name}, {label}, {count} connections": count for count in (4, 16, CONNECTIONS)}
        node.call(1)
        acknowledged = 0
        for name in run.alternating(ours, *theirs):
            if name == ours:
                run.measure(name, node, partial(node.call, seconds))
            else:
                acknowledged += postgres.measure(name, theirs[name], seconds, script=script, keys=customers).operations
        node.check_calls()
        if (found := float(postgres.psql("-c", job.count))) != acknowledged:
            raise RuntimeError(f"after {acknowledged:,} acknowledged calls, PostgreSQL shows {found:,}")
    best = max(theirs, key=lambda name: sum(run.values(name)))
    run.figure(f"atomic {label}: calls/s", run.values(ours))
    run.ratio(f"the same against {best}, its best", ours, best)


def atomic_calls(run: Run) -> None:
    """Metered calls on three counters and paid calls on three ledgers, as atomic requests, beside PostgreSQL."""
    for job, customers in CASES:
        _beside_postgres(run, job, customers)


def against_atomic(run: Run) -> None:
    """Like `against`, for the calls of `atomic-calls`. Stores nothing."""
    def measure(name: str, node: TaggedNode) -> None:
        run.measure(name, node, partial(node.call, 2 * run.seconds))

    for job, customers in CASES:
        label = job.label(customers)
        names = (f"{label}, this build", f"{label}, the other")
        nodes = (TaggedNode(run, job, customers), TaggedNode(run, job, customers, run.options.other))
        with nodes[0], nodes[1], ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: node.call(1), nodes))
            for _ in run.rounds:
                list(pool.map(measure, names, nodes))
            for name, node in zip(names, nodes, strict=True):
                node.check_calls()
                run.figure(f"{name}: µs of CPU time", [1e6 * seconds for seconds in run.values(name, "cpu")])
        run.ratio(f"{label}, this build against the other: CPU time", *names, field="cpu")
    # Their profiles mix both load generators.
    run.samples.clear()
