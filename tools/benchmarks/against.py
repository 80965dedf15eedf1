"""The part of tools/measure that compares two builds."""

from concurrent.futures import ThreadPoolExecutor

from report import Run
from systems import Holdfast

# Each workload, with its percentage of reads.
WORKS = {"increments": 0, "reads": 100}


def against(run: Run) -> None:
    """This build and the --other one at the same time, which needs no quiet machine. Stores nothing."""
    def measure(name: str, work: str) -> None:
        clusters[name].measure(f"{work}, {name}", seconds=4 * run.seconds, reads=WORKS[work])

    this, other = "this build", "the other"
    clusters = {this: Holdfast(run, 3), other: Holdfast(run, 3, program=run.options.other)}
    # Both clusters are loaded at once, so that other work on the machine slows both alike.
    for _ in run.rounds:
        with clusters[this], clusters[other], ThreadPoolExecutor() as pool:
            list(pool.map(lambda cluster: cluster.load(256, 1), clusters.values()))
            for work in WORKS:
                list(pool.map(measure, clusters, [work] * 2))
    for work in WORKS:
        for field, label in [("cpu", "processor time"), ("rate", "rate")]:
            run.ratio(f"{work}, {this} against {other}: {label}", f"{work}, {this}", f"{work}, {other}", field=field)
    # Their profiles mix both load generators.
    run.samples.clear()
