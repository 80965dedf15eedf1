"""The part of tools/measure that loads files."""

import json
import time
from functools import partial

from report import Run
from systems import KEYS, Holdfast, Sample


def loading(run: Run) -> None:
    """`counter load` of a million lines, with the check of the file, beside `bench` on three nodes."""
    lines = run.size(1_000_000)
    forms = {
        "CSV": ("id,by\n", "{0},1\n"),
        "CSV with keys": ("id,by,key\n", "{0},1,request-{1}\n"),
        "JSON lines": ("", '{{"id":"{0}","by":1}}\n')}

    def load(cluster: Holdfast, header: str, line: str) -> Sample:
        path = run.folder / "lines"
        with path.open("w") as file:
            file.write(header)
            file.writelines(line.format(f"e{number % KEYS}", number) for number in range(lines))
        began = time.monotonic()
        report = json.loads(cluster.command("counter", "load", path, "--json"))
        seconds = time.monotonic() - began
        # A line that is sent again after an overload or an election counts as repeated.
        if (total := int(cluster.command("counter", "sum", "--prefix", "e"))) != lines:
            raise RuntimeError(f"the counters sum to {total:,} after {lines:,} lines: {report}")
        return Sample(lines, lines / seconds)

    for name in run.alternating(*forms):
        with Holdfast(run, 3) as cluster:
            cluster.load(64, 1)
            cluster.measure(f"bench before {name}", 256)
            run.measure(name, cluster, partial(load, cluster, *forms[name]))
    for name in forms:
        run.ratio(f"loading {name} against bench", name, f"bench before {name}")
