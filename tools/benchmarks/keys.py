"""The part of tools/measure that shows what remembered idempotency keys cost."""

import json

from processes import output_of, timed
from report import Run
from systems import Holdfast, Sample


def keys(run: Run) -> None:
    """A node that remembers 50 million idempotency keys, against one with none: memory, disk, start and rate."""
    count = run.size(50_000_000)

    def bench(node: Holdfast, verb: str, number: int) -> str:
        return output_of(run.programs / "BenchKeys", verb, f"127.0.0.1:{node.ports[0][0]}", number)

    def send(node: Holdfast, name: str) -> None:
        # Long enough for every shard to write checkpoints.
        run.measure(name, node, lambda: Sample(*json.loads(bench(node, "load", 5 * run.seconds))))

    def start() -> None:
        many.start_node()
        bench(many, "recall", count)

    def bytes_each(mebibytes: float) -> list[float]:
        return [mebibytes * 2**20 / count]

    with Holdfast(run, 1) as few, Holdfast(run, 1) as many:
        many.stop()
        output_of(run.programs / "BenchKeys", "fill", many.data, count, timeout=3_600)
        run.figure(f"{count:,} keys: bytes of disk for each", [many.disk_bytes() / count])
        starts = []
        for _ in run.rounds:
            many.stop()
            starts.append(timed(start))
        run.figure("from the start to the answers to 100 old keys, s", starts)
        run.figure("the node's whole memory after a start, bytes for each key", bytes_each(many.mebibytes()))
        run.figure("its peak", bytes_each(many.mebibytes("VmHWM")))
        names = {many: f"keyed commands, after {count:,} keys", few: "keyed commands, after none"}
        for node in run.alternating(many, few):
            send(node, names[node])
        run.ratio("keyed commands against a node that began without keys", names[many], names[few])
        run.figure(
            "memory beyond that node's after these commands, bytes for each key",
            bytes_each(many.mebibytes() - few.mebibytes()))
