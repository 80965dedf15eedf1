"""The parts of tools/measure for memory and disk space."""

import shutil

from processes import output_of
from report import Run
from systems import Holdfast

EVENTS_PER_ENTITY = 10
# Of a journal with its states and its index, rounded up.
BYTES_PER_EVENT = 200
SPARE_BYTES = 2 << 30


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


def age_build(run: Run) -> None:
    """The size of a journal with --events events, ten for each counter, including its states and its index."""
    events = run.size(run.options.events)
    needed, free = events * BYTES_PER_EVENT + SPARE_BYTES, shutil.disk_usage(run.folder).free
    if free < needed:
        raise RuntimeError(f"{events:,} events need {needed / 1e9:.0f} GB in {run.folder}, which has {free / 1e9:.0f}")
    with Holdfast(run, 1) as node:
        node.stop()
        output_of(run.programs / "BenchKeys", "age", node.data, events, events // EVENTS_PER_ENTITY, timeout=None)
        run.figure(f"bytes of disk for an event, {events:,} events", [node.disk_bytes() / events])
