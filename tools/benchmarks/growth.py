"""The parts of tools/measure that show what Holdfast costs as it grows, rests, restarts and moves."""

import concurrent.futures
import json
import shutil
import time
from statistics import mean
from typing import Any

from harness.waiting import wait_until
from processes import captures, output_of, timed
from report import Run
from systems import DEPOSIT, Holdfast, Sample, order


def questions(run: Run) -> None:
    """Commands during sums of a million counters, and erasing a thousand counters."""
    count = run.size(1_000_000)
    with Holdfast(run, 1, has_http=True) as node:
        node.touch(count)

        def total() -> int:
            return int(json.loads(node.get("/v1/aggregates/counter?sum=balance"))["sum"])

        with concurrent.futures.ThreadPoolExecutor() as pool:
            for _ in run.rounds:
                node.measure("commands alone", keys=100)
                commands = pool.submit(node.measure, "commands during sums", keys=100)
                while not commands.done():
                    total()
                commands.result()
        for field in ["rate", "p99"]:
            work = f"commands during sums, against alone: {field}"
            run.ratio(work, "commands during sums", "commands alone", field=field)
        last = json.loads(node.get("/v1/entities/counter?order-by=id&limit=1000"))["entities"][-1]["id"]
        seconds = timed(lambda: node.command("entity", "erase", "counter", "--where", f"id <= '{last}'", "--yes"))
        run.figure(f"counting and erasing 1,000 of {count:,} counters, s", [seconds])


def shards(run: Run) -> None:
    """100 and 1,000 shards against 10 on three nodes, and 1,000 at rest.

    The clusters take long to settle, so all three stay up. What the largest uses at rest slows the others.
    """
    middle, count = (20, 30) if run.options.quick else (100, 1_000)
    with Holdfast(run, 3, count, has_http=True) as many:
        with Holdfast(run, 3, middle, has_http=True) as some, Holdfast(run, 3, 10, has_http=True) as few:
            for cluster in (many, some, few):
                cluster.touch(10 * count)
                cluster.load(256, 1)
            for cluster in run.alternating(many, few, some):
                cluster.measure(f"{cluster.shards:,} shards", seconds=run.seconds + 1)
        for number in (middle, count):
            run.ratio(f"{number:,} shards against 10: rate", f"{number:,} shards", "10 shards")
        rest(run, many)


def rest(run: Run, cluster: Holdfast) -> None:
    def totals() -> tuple[float, int]:
        metrics = [cluster.get("/metrics", node) for node in range(cluster.nodes)]
        return (sum(float(captures(r"^holdfast_network_sent_bytes_total (\S+)", text)[0]) for text in metrics),
                sum(process.figure("io", "write_bytes") for process in cluster.processes))

    # Shards write their checkpoints a minute after a change, one after the other. Later writes count.
    waited, seconds = (1, 1) if run.options.quick else (60, 10 * run.seconds)
    time.sleep(waited)
    last = None
    while waited < 130 and last != (last := totals()[1]):
        time.sleep(3)
        waited += 3
    run.figure("rest measured after the last command and its checkpoints, s", [waited])
    before = totals()
    sample = run.measure("a second at rest", cluster, lambda: Sample(round(timed(lambda: time.sleep(seconds))), 1))
    sent, written = [(now - then) / seconds for now, then in zip(totals(), before, strict=True)]
    work = f"{cluster.shards:,} shards at rest on 3 nodes"
    run.figure(f"{work}: % of a core", [100 * sample.cpu])
    run.figure(f"{work}: bytes written/s", [written])
    run.figure(f"{work}: bytes sent/s", [sent])


def rebuild(run: Run) -> None:
    """`check` and the rebuild of 100,000 states of 10 events each for a new version, under load."""
    count, events = run.size(100_000), 10
    checks: list[float] = []
    beside: list[float] = []
    shares: list[float] = []

    def rebuilding() -> Sample:
        """Until all new states are on disk; a slow rebuild counts those that it has stored in its time."""
        began, rates, left = time.monotonic(), [], count
        while left and time.monotonic() - began < 25 * run.seconds:
            rates.append(node.load(256, 1, send=DEPOSIT).rate)
            left = node.query("SELECT count(*) FROM entities WHERE version = 1 AND entity LIKE 'bench-%'")[0][0]
        beside.append(mean(rates))
        return Sample((count - left) * events, (count - left) * events / (time.monotonic() - began))

    def check() -> Sample:
        seconds = timed(lambda: output_of(node.program, "check", "--data", node.data))
        checks.append(node.disk_bytes() / seconds / 1e6)
        return Sample(count * events, count * events / seconds)

    with Holdfast(run, 1, program="BankBefore") as node:
        for _ in range(events):
            node.touch(count, DEPOSIT, 1024)
        node.stop()
        if node.query("SELECT count(*) FROM entities WHERE version = 1")[0][0] < count:
            raise RuntimeError("the stopped node has not stored all states of version 1")
        node.program = run.programs / "Bank"
        before = node.data.rename(run.folder / "before")
        for _ in run.rounds:
            shutil.copytree(before, node.data)
            output_of("sync", *node.data.iterdir())
            run.measure("events checked", node, check)
            node.start_node()
            sample = run.measure("events replayed; the times include the deposits", node, rebuilding)
            if sample.operations == count * events:
                shares.append(beside[-1] / node.measure("deposits afterwards", send=DEPOSIT).rate)
            node.discard()
            shutil.rmtree(node.data)
    run.figure("states rebuilt: events/s", run.values("events replayed; the times include the deposits"))
    run.figure("`check`: MB/s", checks)
    if shares:
        run.figure("deposits during a rebuild against afterwards", shares)
    else:
        run.note("deposits during a rebuild against afterwards", "no rebuild ended in its time; give it more --seconds")


def sizes(run: Run) -> None:
    """Memory and disk of shards, counters and events, which need no quiet machine."""
    def used(shards: int, times: int) -> tuple[float, dict[str, int]]:
        with Holdfast(run, 1, shards) as node:
            for _ in range(times):
                node.touch(count, callers=64)
            # Without the program's code, which depends on the build.
            memory = node.mebibytes("RssAnon") * 2**20
            node.stop()
            return memory, dict(node.query("SELECT name, sum(pgsize) FROM dbstat GROUP BY name"))

    count, more = run.size(100_000), 20 if run.options.quick else 990
    cases = [used(10, 0), used(10 + more, 0), used(10, 1), used(10, 2)]
    memory = [size for size, _ in cases]
    run.figure("memory of an empty node without its code, MiB", [memory[0] / 2**20])
    run.figure("memory of an empty shard, KiB", [(memory[1] - memory[0]) / more / 1024])
    run.figure("memory of a recently changed counter, bytes", [(memory[2] - memory[0]) / count])
    _, disk = cases[3]
    run.figure("disk of a counter's event, bytes", [(disk["journal"] + disk["segments"]) / (2 * count)])
    run.figure("disk of a counter's state, bytes", [disk["entities"] / count])


class Trimming(Holdfast):
    """Nodes that send a checkpoint to a new replica, as they no longer have the whole log."""

    def node_options(self) -> list[object]:
        return ["--retain", 1000, "--checkpoint-entries", 1000]


def copies(run: Run) -> None:
    """A cluster backup under load, and the copy of a shard to a new node: its rate, and its memory after trimming."""
    def backing_up() -> Sample:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            backup, samples = pool.submit(node.command, "cluster", "backup", "--to", run.folder / "backup"), []
            while not backup.done():
                samples.append(node.load(64, 1))
            backup.result()
        # The backup ended during the last one.
        return Sample(sum(each.operations for each in samples), mean(each.rate for each in samples[:-1] or samples))

    def copy_seconds() -> float:
        last = "SELECT coalesce(max(last_index), 0) FROM shard_status WHERE shard != 'directory'"
        wanted = node.query(last)
        node.start_node()
        return timed(lambda: wait_until("the copy", lambda: node.query(last, 1) >= wanted, 0.1))

    # A new node each round, as the load would make each backup longer than the last.
    for _ in run.rounds:
        with Holdfast(run, 1) as node:
            node.fill(run.size(250_000))
            node.measure("alone", 64)
            run.measure("beside a backup", node, backing_up)
        shutil.rmtree(run.folder / "backup")
    run.ratio("increments beside a cluster backup against alone", "beside a backup", "alone")
    with Holdfast(run, 1) as node:
        events = node.fill(run.size(1_000_000), keys=1)
        copied = run.measure("events copied", node, lambda: Sample(events, events / copy_seconds()))
        run.figure("copying a shard to a new node: events/s", [copied.rate])
    with Trimming(run, 1, shards=1, has_http=True) as node:
        node.command("kinds", "set", "counter", "--remember-keys", "35d")
        while node.acknowledged < run.size(1_000_000):
            node.post(4, run.seconds, has_keys=True, batch=100)
        copy_seconds()
        for role, process in zip(["the sender", "the new node"], node.processes, strict=True):
            each = process.figure("status", "VmHWM") * 1024 / node.acknowledged
            run.figure(f"copying a trimmed shard: peak memory of {role}, bytes for each key", [each])


def compare(run: Run, nodes: dict[str, Holdfast], **work: Any) -> None:
    """Measures two running nodes in turns."""
    for node in nodes.values():
        node.load(256, 1, **work)
    for name in run.alternating(*nodes):
        nodes[name].measure(name, **work)
    run.ratio(" against ".join(nodes) + ": rate", *nodes)


def timers(run: Run) -> None:
    """Deposits on one node with a million pending timers in 128 shards."""
    count = run.size(1_000_000)
    with Holdfast(run, 1, 128, "holdfast-examples") as full, Holdfast(run, 1, 128, "holdfast-examples") as empty:
        full.touch(count, order(86_400_000), 1024)
        # A stop writes the checkpoints of the new timers, which would otherwise fall into some of the rounds.
        for node in (full, empty):
            node.stop()
            node.start_node()
        compare(run, {f"{count:,} pending timers": full, "none": empty}, send=DEPOSIT)
        more = (full.mebibytes("RssAnon") - empty.mebibytes("RssAnon")) * 2**20
        run.figure("memory of a pending timer, bytes", [more / count])


def journal(run: Run) -> None:
    """Increments with ten million stored events, and a restart with them."""
    def restart() -> None:
        full.start_node()
        full.command("counter", "get", "bench-1")

    with Holdfast(run, 1) as full, Holdfast(run, 1) as empty:
        events, times = full.fill(run.size(10_000_000)), []
        compare(run, {f"{events:,} stored events": full, "a new journal": empty})
        for _ in run.rounds:
            full.load(256, 1)
            full.discard()
            times.append(timed(restart))
        run.figure(f"first answer after `kill -9` with {events:,} events, s", times)
