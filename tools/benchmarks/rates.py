"""The part of tools/measure that compares many counters with few."""

from report import Run
from systems import Holdfast


def counters(run: Run) -> None:
    """Increments of a million counters at random, against those of a hundred, on one node."""
    count = run.size(1_000_000)
    ours, theirs = f"{count:,} counters", "100 counters"
    with Holdfast(run, 1) as few, Holdfast(run, 1) as many:
        few.load(256, 1, keys=100)
        many.touch(count)
        # Long enough for every shard to write checkpoints.
        seconds = 4 * run.seconds
        for name in run.alternating(ours, theirs):
            node, keys = (many, count) if name == ours else (few, 100)
            node.measure(name, seconds=seconds, keys=keys)
        run.ratio(f"{ours} against 100: rate", ours, theirs)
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
