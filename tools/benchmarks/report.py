"""Rounds, medians and ratios, and the files in tools/benchmarks/results."""

import argparse
import collections
import datetime
import os
import pathlib
import platform
import re
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from statistics import median
from typing import TypeVar

from processes import THREADS, machine_ticks, output_of, usage
from systems import Sample, System

Case = TypeVar("Case")

FIGURES = "| work | measured | range of the rounds |\n| --- | --- | --- |\n"
GROUPS = ["servers", *dict.fromkeys(THREADS.values()), "load"]
PROFILE = [
    "run", "operations/s", "range", "p50 ms", "p99 ms", "p99.9 ms", *GROUPS, "idle %", "flushes per 1,000",
    "errors"]
LEGEND = """\
Processor time is in µs per operation, user + kernel, for all nodes together. `servers` includes the four kinds of
threads after it; `load` is the load generator. The idle share and the disk's flushes are those of the whole machine.
"""


def number(value: float) -> str:
    return f"{value:,.{0 if value >= 100 or value == 0 else 1 if value >= 10 else 2}f}"


def spread(values: Sequence[float]) -> str:
    return f"{number(min(values))} to {number(max(values))}" if len(values) > 1 else ""


def row(*cells: str) -> str:
    return "| " + " | ".join(cells) + " |\n"


class Run:
    """One part's options, and what it has measured."""

    def __init__(self, name: str, options: argparse.Namespace, programs: pathlib.Path, folder: pathlib.Path) -> None:
        self.name, self.options, self.programs, self.folder = name, options, programs, folder
        self.seconds: int = options.seconds
        self.rounds = range(options.rounds)
        self.began, self.ticks = time.monotonic(), machine_ticks()
        self.samples: dict[str, list[Sample]] = collections.defaultdict(list)
        self.rows: list[str] = []
        # A part's own text, which follows its figures.
        self.details = ""

    def size(self, count: int) -> int:
        return count // 500 if self.options.quick else count

    def alternating(self, *cases: Case) -> list[Case]:
        """A, B, C; B, C, A; and so on, so that a change of the machine's speed affects all cases."""
        return [cases[(turn + place) % len(cases)] for turn in self.rounds for place in range(len(cases))]

    def measure(self, name: str, system: System, work: Callable[[], Sample]) -> Sample:
        """Keeps the Sample that `work` returns, with what the system used meanwhile."""
        before = usage(system.processes, self.folder)
        sample = work()
        sample.used = usage(system.processes, self.folder) - before
        for process in system.processes:
            process.check()
        self.samples[name].append(sample)
        print(f"{self.name}, {time.monotonic() - self.began:.0f} s: {name}: {sample.rate:,.0f}/s", file=sys.stderr)
        return sample

    def values(self, name: str, field: str = "rate") -> list[float]:
        return [getattr(sample, field) for sample in self.samples[name]]

    def note(self, work: str, text: str) -> None:
        self.rows.append(row(work, text, ""))

    def figure(self, work: str, values: Sequence[float]) -> None:
        self.rows.append(row(work, number(median(values)), spread(values)))

    def ratio(self, work: str, ours: str, theirs: str, *, field: str = "rate") -> None:
        """The median of the ratios within each round."""
        if errors := sum(self.values(ours, "errors") + self.values(theirs, "errors")):
            work += f" ({errors:,} errors)"
        self.figure(work, [a / b for a, b in zip(self.values(ours, field), self.values(theirs, field), strict=False)])

    def profile(self, name: str) -> str:
        samples = self.samples[name]

        def each(key: str | tuple[str, str], factor: float = 1e6) -> float:
            return median(factor * sample.used[key] / max(1, sample.operations) for sample in samples)

        def known(values: Sequence[float]) -> str:
            return number(median(values)) if any(values) else ""

        times = [(each((group, "user")), each((group, "kernel"))) for group in GROUPS]
        return row(
            name, known(self.values(name)), spread(self.values(name)),
            *[known(self.values(name, field)) for field in ("p50", "p99", "p999")],
            *[f"{a:.1f} + {b:.1f}" if a + b else "" for a, b in times],
            known([100 * sample.used["idle"] / max(1, sample.used["ticks"]) for sample in samples]),
            known([each("flushes", 1e3)]), str(sum(self.values(name, "errors"))))

    def text(self) -> str:
        model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
        ticks = [now - then for now, then in zip(machine_ticks(), self.ticks, strict=True)]
        text = (
            f"`tools/measure {self.name} --rounds {len(self.rounds)} --seconds {self.seconds}` took "
            f"{time.monotonic() - self.began:.0f} s on {datetime.date.today()}, at commit "
            f"{output_of('git', '-C', pathlib.Path(__file__).parent, 'rev-parse', '--short', 'HEAD').strip()}.\n"
            f"{os.cpu_count()} × {model[1] if model else platform.machine()}, "
            f"{os.sysconf('SC_PAGE_SIZE') * os.sysconf('SC_PHYS_PAGES') / 2**30:.0f} GiB, Linux {platform.release()}, "
            f"{output_of('findmnt', '-no', 'FSTYPE', '-T', self.folder).strip()}; "
            f"steal time {ticks[-1] / max(1, sum(ticks)):.0%}.\n\n{FIGURES}{''.join(self.rows)}")
        if profiles := [self.profile(name) for name, samples in self.samples.items() if samples]:
            text += f"\n{LEGEND}\n{row(*PROFILE)}{row(*['---'] * len(PROFILE))}{''.join(profiles)}"
        return text + (self.details and f"\n{self.details}")


def summary(texts: Iterable[str]) -> str:
    """The figures of several parts in one table."""
    rows = [line + "\n" for text in texts for line in text.partition(FIGURES)[2].partition("\n\n")[0].splitlines()]
    return FIGURES + "".join(rows)


def store(name: str, text: str) -> None:
    folder = pathlib.Path(__file__).parent / "results"
    folder.mkdir(exist_ok=True)
    (folder / f"{name}.txt").write_text(text)
