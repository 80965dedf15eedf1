"""The parts of tools/measure that each hold one rate against another, in turns, and measure nothing else.

wrk and redis-benchmark each run one thread of C with prepared requests, so neither side pays more for its load.
"""

from collections.abc import Callable
from functools import partial

from report import Run
from systems import Etcd, Holdfast, Redis

Measurement = Callable[[str], object]


def _compare(run: Run, work: str, cases: dict[str, Measurement]) -> None:
    """The first case against the second. Each is called with its name, once in each round."""
    for name in run.alternating(*cases):
        cases[name](name)
    run.ratio(work, *cases)


def redis(run: Run) -> None:
    """One node beside Redis with `appendfsync always`: over 64 connections, and with 256 commands in flight."""
    with Holdfast(run, 1, has_http=True) as node, Redis(run) as store:
        node.post(64, 1)
        _compare(run, f"1 node, HTTP, 64 connections, against {store.name} with 64 connections", {
            "HTTP, 64 connections": partial(node.measure_http, connections=64),
            f"{store.name}, 64 connections": partial(store.measure, callers=64)})
        native = "native, 256 callers"
        _compare(run, f"1 node, 256 commands in flight, against {store.name} with 4 pipelines of 64", {
            native: node.measure, f"{store.name}, 4 pipelines of 64": partial(store.measure, pipeline=64)})
        run.figure("1 node, 256 commands in flight: p99, ms", run.values(native, "p99"))
        run.figure("1 node, 256 commands in flight: p99.9, ms", run.values(native, "p999"))
        node.check_counters()


def etcd(run: Run) -> None:
    """Three nodes beside three of etcd: HTTP with keys at one node over 64 connections, and 256 native callers."""
    with Holdfast(run, 3, has_http=True) as cluster, Etcd(run, 3) as store:
        cluster.post(64, 1, has_keys=True)
        store.load(64, 1)
        _compare(run, f"3 nodes, HTTP with keys, 64 connections, against puts of {store.name}", {
            "HTTP with keys, 64 connections": partial(cluster.measure_http, connections=64, has_keys=True),
            f"{store.name}, 64 callers": partial(store.measure, callers=64)})
        _compare(run, f"3 nodes, native, 256 callers, against puts of {store.name}", {
            "native, 256 callers": cluster.measure, f"{store.name}, 256 callers": store.measure})
        cluster.check_counters()


def counters(run: Run) -> None:
    """Increments of a million counters at random, against those of a hundred, on one node."""
    count = run.size(1_000_000)
    ours, theirs = f"{count:,} counters", "100 counters"
    with Holdfast(run, 1) as few, Holdfast(run, 1) as many:
        few.load(256, 1, keys=100)
        many.touch(count)
        # Long enough for every shard to write checkpoints.
        seconds = 4 * run.seconds
        _compare(run, f"{ours} against 100: rate", {
            ours: partial(many.measure, seconds=seconds, keys=count),
            theirs: partial(few.measure, seconds=seconds, keys=100)})
        run.ratio(f"{ours} against 100: processor time", ours, theirs, field="cpu")
        run.ratio(f"{ours} against 100: p99", ours, theirs, field="p99")
        run.ratio(f"{ours} against 100: p99.9", ours, theirs, field="p999")
        for name, node in [(theirs, few), (ours, many)]:
            run.figure(f"peak memory with {name}, MiB", [node.mebibytes("VmHWM")])
            node.check_counters()
        run.figure("memory of a counter, bytes", [_memory_of_counter(many, count)])


def _memory_of_counter(node: Holdfast, count: int) -> float:
    """What reading all counters adds to a node that has just started, with the caches of its journal."""
    node.stop()
    node.start_node()
    node.load(256, 1, reads=100, keys=100)
    before = node.mebibytes("RssAnon")
    node.load(256, 0, reads=100, keys=count, once=True)
    return float((node.mebibytes("RssAnon") - before) * 2**20 / count)
