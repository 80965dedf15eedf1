"""The parts of tools/measure that compare Holdfast with other systems, protocols and builds."""

import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import subprocess
import time
from functools import partial

from harness.waiting import wait_until
from processes import output_of, timed
from report import Run
from systems import DEPLOYED, HERE, KEYS, VALKEY, Etcd, Holdfast, Postgres, Redis, Sample, order, percentiles


def peers(run: Run) -> None:
    """Increments and reads beside etcd, Redis, Valkey, PostgreSQL and SQLite alone."""
    three, one, etcd = Holdfast(run, 3), Holdfast(run, 1), Etcd(run, 3)
    stores = [Redis(run, "redis-server")]
    if VALKEY.exists():
        stores.append(Redis(run, VALKEY))
    else:
        run.note("Valkey", "skipped: installing it needs micromamba and conda-forge")
    for system in run.alternating(Postgres(run), Etcd(run, 1), etcd, three, None, one, *stores):
        if system is None:
            for name, found in json.loads(output_of(run.programs / "BenchLimits", run.folder / "limits")):
                run.samples[name].append(Sample.of(found))
            continue
        with system:
            # Each run of PostgreSQL has its own warm-up.
            if not isinstance(system, Postgres):
                system.load(64, 1)
            for callers in [1, 64, 256]:
                system.measure(f"{system.name}, {callers} at a time", callers)
            system.measure(f"{system.name}, 256 reads at a time", reads=100)
            # Holdfast's callers share a connection, which saves system calls. This gives Redis the like.
            if system in stores:
                system.measure(f"{system.name}, 4 pipelines of 64", pipeline=64)
    for work in ["256 at a time", "256 reads at a time"]:
        run.ratio(f"3 nodes, {work}, against {etcd.name}", f"{three.name}, {work}", f"{etcd.name}, {work}")
    ours = f"{one.name}, 256 at a time"
    for store in stores:
        run.ratio(f"1 node against {store.name}, 4 pipelines of 64", ours, f"{store.name}, 4 pipelines of 64")
    run.ratio("1 node against bare inserts, batches of 128", ours, "bare inserts, batches of 128")
    run.figure("one caller, 3 nodes: p50, ms", run.values(f"{three.name}, 1 at a time", "p50"))


def transfers(run: Run) -> None:
    """Transfers between 1,000 accounts on one node, beside PostgreSQL."""
    node, postgres = Holdfast(run, 1, program="holdfast-examples"), Postgres(run)

    def transfer(seconds: int) -> Sample:
        """The time runs until the last one has arrived."""
        sample = node.load(256, seconds, send=("account", "transfer", '{"to":"{other}","cents":{number}}'))
        late = timed(lambda: wait_until("transfers", lambda: not node.command("outbox", "list", "--kind", "account")))
        sample.rate = sample.operations / (sample.operations / sample.rate + late)
        return sample

    for system in run.alternating(node, postgres):
        with system:
            if system is node:
                node.touch(KEYS, ("account", "deposit", '{"cents":1000000000}'))
                transfer(1)
                run.measure(node.name, node, lambda: transfer(run.seconds + 1))
            else:
                # A small pool of connections suits PostgreSQL better.
                postgres.measure(f"{postgres.name}, 16 callers", 16, 1, script="transfer")
                postgres.measure(f"{postgres.name}, 256 callers", 256, run.seconds + 1, script="transfer")
    for name in [f"{postgres.name}, 256 callers", f"{postgres.name}, 16 callers"]:
        run.ratio(f"transfers on one node against {name}", node.name, name)


def http(run: Run) -> None:
    """HTTP at one of three nodes beside the native client, and with callers paced for twice its capacity."""
    offered: list[float] = []
    probed_answers: list[int] = []

    def wrk(connections: int, seconds: int, rate: float | None = None) -> Sample:
        sample = cluster.post(connections, seconds, pause=round(1e3 * connections / rate) if rate else 0)
        if rate:
            offered.append(sample.rate * (1 + sample.errors / sample.operations))
        return sample

    def probe(seconds: int) -> list[float]:
        """One caller's times for accepted requests, without the first quarter, in which wrk connects."""
        times, start = [], time.monotonic()
        with cluster.connection() as connection:
            while (began := time.monotonic()) < start + seconds:
                connection.request(
                    "POST", "/v1/entities/counter/probe/increment", b'{"by": 1}', {"Content-Type": "application/json"})
                answer = connection.getresponse()
                answer.read()
                if answer.status == 200 and began > start + seconds / 4:
                    times.append(1e3 * (time.monotonic() - began))
                time.sleep(0.01)
        return times

    def probed(connections: int, seconds: int, rate: float | None = None) -> Sample:
        """wrk's own percentiles would include the quick refusals."""
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            probes = pool.map(probe, [seconds] * 8)
            sample = wrk(connections, seconds, rate)
            times = sum(probes, [])
        sample.p50, sample.p99, sample.p999 = *percentiles(times), 0
        if rate:
            probed_answers.append(len(times))
        return sample

    crowd = 400 if run.options.quick else 4_000
    few, many, overload = "64 connections", "256 connections", f"{crowd:,} paced connections"
    with Holdfast(run, 3, has_http=True) as cluster:
        cluster.load(64, 1)
        for _ in run.rounds:
            cluster.measure("native, 64 callers", 64)
            run.measure(few, cluster, lambda: wrk(64, run.seconds))
        run.ratio("HTTP, 64 connections, against the native client", few, "native, 64 callers")
        for _ in run.rounds:
            capacity = run.measure(many, cluster, lambda: probed(256, 2 * run.seconds)).rate
            run.measure(overload, cluster, partial(probed, crowd, 4 * run.seconds, 2 * capacity))
            # The backlog must not slow the next round.
            time.sleep(1)
        run.ratio("overload over HTTP against 256 connections: p99", overload, many, field="p99")
        run.ratio("overload over HTTP against 256 connections: accepted", overload, many)
        sent = [a / b for a, b in zip(offered, run.values(many), strict=True)]
        run.figure("overload over HTTP against 256 connections: sent", sent)
        run.figure("overload over HTTP: timed answers in a round", probed_answers)
        cluster.check_counters()


def instructions(run: Run) -> None:
    """The counts of tools/benchmarks/guard, which need no quiet machine."""
    guard = HERE / "guard"
    subprocess.run([HERE.parent / "lib/install", "valgrind"], check=False)
    if not shutil.which("valgrind"):
        run.note("instructions", "skipped: counting them needs valgrind")
        return
    for work, count in re.findall(r"^(\w+): (\d+)", output_of(guard, timeout=None), re.M):
        run.figure(f"instructions per {work}, 3 nodes", [int(count)])
    built_in, made = map(int, re.findall(r": (\d+)", output_of(guard, "--macros", timeout=None)))
    run.figure("a counter made with `@Entity` against the built-in one: instructions", [made / built_in])


def lateness(run: Run) -> None:
    """How late timers fire on three nodes, while callers set as many."""
    count, delay = run.size(50_000), 3_000
    with Holdfast(run, 3, program="holdfast-examples") as cluster:
        cluster.measure("placing orders", 72, keys=count, send=order(delay), once=True)
        time.sleep(delay / 1e3 + 1)
        orders = cluster.query("""
            SELECT min(julianday(recorded_at)) * 864e5, max(julianday(recorded_at)) * 864e5 FROM events
            WHERE kind = 'order' AND type IN ('placed', 'expired') GROUP BY entity HAVING count(*) = 2""")
    if len(orders) < count:
        raise RuntimeError(f"only {len(orders):,} of {count:,} timers had fired a second after the last was due")
    run.figure("timers due each second", run.values("placing orders"))
    delays = percentiles(round(fired - placed - delay) for placed, fired in orders)
    for name, late in zip(["p50", "p99"], delays, strict=True):
        run.figure(f"lateness of these timers: {name}, ms", [late])


def read_models(run: Run) -> None:
    """Building a read model in SQLite and in PostgreSQL."""
    with Postgres(run) as postgres:
        text = output_of(
            run.programs / "ReadModelBench", run.size(500_000), postgres.address,
            env=os.environ | {"TMPDIR": run.folder})
    for work, rate in re.findall(r"(\w[A-Za-z ]+) (\d+)/s", text):
        run.figure(f"events/s: {work}", [int(rate)])


def side_by_side(run: Run, clusters: dict[str, Holdfast], works: dict[str, int]) -> None:
    """Loads two clusters at once, so that other work on the machine slows both alike."""
    def measure(name: str, work: str) -> None:
        clusters[name].measure(f"{work}, {name}", seconds=4 * run.seconds, reads=works[work])

    this, other = clusters
    for _ in run.rounds:
        with clusters[this], clusters[other], concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda cluster: cluster.load(256, 1), clusters.values()))
            for work in works:
                list(pool.map(measure, clusters, [work] * 2))
    for work in works:
        for field, label in [("cpu", "processor time"), ("rate", "rate")]:
            run.ratio(f"{work}, {this} against {other}: {label}", f"{work}, {this}", f"{work}, {other}", field=field)
    # Their profiles mix both load generators.
    run.samples.clear()


def allocator(run: Run) -> None:
    """Increments over HTTP with keys on one node: mimalloc, as in deploy/, against glibc, plain and tuned."""
    environments = {
        "mimalloc": DEPLOYED,
        "glibc": {},
        "glibc with tcache_count": {"GLIBC_TUNABLES": "glibc.malloc.tcache_count=2000"},
    }
    with contextlib.ExitStack() as stack:
        nodes = {
            name: stack.enter_context(Holdfast(run, 1, has_http=True, environment=environment))
            for name, environment in environments.items()}
        for node in nodes.values():
            node.post(64, 1, has_keys=True)
        for name in run.alternating(*nodes):
            nodes[name].measure_http(name, connections=64, has_keys=True)
    for name in list(nodes)[1:]:
        run.ratio(f"HTTP with keys, mimalloc against {name}: processor time", "mimalloc", name, field="cpu")


def against(run: Run) -> None:
    """This build and the --other one at the same time, which needs no quiet machine. Stores nothing."""
    clusters = {"this build": Holdfast(run, 3), "the other": Holdfast(run, 3, program=run.options.other)}
    side_by_side(run, clusters, {"increments": 0, "reads": 100})
