"""The part of tools/measure for ledgers."""

import json
import uuid
from functools import partial

from harness.waiting import wait_until
from processes import output_of
from report import Run
from systems import HERE, Holdfast, Postgres, Sample

CONNECTIONS = 64
COST = 37
LEDGERS = ("credit", "org", "user")


class Ledgers(Holdfast):
    def __init__(self, run: Run) -> None:
        super().__init__(run, 1, has_http=True)
        self.calls = self.unanswered = 0

    def node_options(self) -> list[str]:
        return ["--kinds", "counter,ledger"]

    def pay(self, customers: int, seconds: int) -> Sample:
        sample = Sample.of(json.loads(output_of(
            "wrk", "--threads", 1, "--connections", CONNECTIONS, "--duration", seconds, "--timeout", 30, "--script",
            HERE / "paid-calls.lua", f"http://127.0.0.1:{self.ports[0][1]}", "--", customers, uuid.uuid4().hex[:12],
        ).splitlines()[-1]))
        self.calls += sample.operations
        self.unanswered += CONNECTIONS
        return sample

    def check_ledgers(self) -> None:
        wait_until("the last quotas", lambda: not json.loads(self.get("/v1/outbox?kind=ledger"))["items"])
        words = ["entity", "aggregate", "ledger", "--sum", "balance", "--prefix"]
        credit, org, user = (int(self.command(*words, name)) for name in LEDGERS)
        if not (-credit == org == user and COST * self.calls <= org <= COST * (self.calls + self.unanswered)):
            raise RuntimeError(f"after {self.calls:,} calls, the ledgers have {credit:,}, {org:,} and {user:,}")

    def used_bytes(self) -> int:
        names = ("page_count", "freelist_count", "page_size")
        pages, free, size = (self.query(f"PRAGMA {name}")[0][0] for name in names)
        return int((pages - free) * size)


def _beside_postgres(run: Run, customers: int) -> None:
    label = f"{customers:,} customer{'s' * (customers > 1)}"
    seconds = 2 * run.seconds
    with Ledgers(run) as node, Postgres(run) as postgres:
        output_of(
            postgres.bin / "psql", postgres.address, "-v", "ON_ERROR_STOP=1", "-v", f"keys={customers}", "-f",
            HERE / "postgres/paid-call-schema.sql")
        ours = f"{node.name}, {label}"
        # A small pool of connections suits PostgreSQL better, most of all on one row.
        theirs = {f"{postgres.name}, {label}, {count} connections": count for count in (4, 16, CONNECTIONS)}
        node.pay(customers, 1)
        for name in run.alternating(ours, *theirs):
            if name == ours:
                run.measure(name, node, partial(node.pay, customers, seconds))
            else:
                postgres.measure(name, theirs[name], seconds, script="paid-call", keys=customers)
        node.check_ledgers()
        best = max(theirs, key=lambda name: sum(run.values(name)))
        run.figure(f"paid calls a second, {label}", run.values(ours))
        run.ratio(f"the same against {best}, its best", ours, best)
        if customers > 1:
            run.figure("bytes of journal for a paid call", [node.used_bytes() / node.calls])


def paid_calls(run: Run) -> None:
    """Calls that reserve on three ledgers and settle, on one node beside PostgreSQL."""
    for customers in (1_000, 1):
        _beside_postgres(run, customers)
