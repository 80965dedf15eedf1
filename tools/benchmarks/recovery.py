"""The part of tools/measure that applies a trigger under steady load, removes it, and follows the rate of successes.

docs/internals/performance.md describes the method.
"""

import argparse
import collections
import contextlib
import json
import math
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from statistics import median

from faults import Cluster, EtcdCluster, HoldfastCluster
from report import Run, number, row
from systems import DEPOSIT, ETCD_LOAD

SYSTEMS = {"holdfast": "Holdfast", "application": "Holdfast, an application's kind", "etcd": "etcd"}
FAULTS = {
    "stop": "An orderly stop", "kill": "`kill -9`", "pause": "A pause", "disk": "A stalled disk",
    "join": "A node joins, with trimming"}
SHAPES = {"single": "single requests", "batch": "batches", "atomic": "atomic requests"}
SLOW_DISK, SLOW_FLUSH_SECONDS = "-slow-disk", 0.4
OVERLOADS = {
    shape + suffix: f"Overload with {requests}{remark}"
    for suffix, remark in [("", ""), (SLOW_DISK, ", on a slow disk")] for shape, requests in SHAPES.items()}
TRIGGERS = FAULTS | OVERLOADS
# For the other triggers, it does not matter whose code a kind has.
APPLICATION_TRIGGERS = ["stop", "kill"]

INCREMENT = ("counter", "increment", '{"by":1}')
FAULT_KEYS, OVERLOAD_KEYS = 100_000, 10_000
FAULT_CALLERS = 64
# The callers that measure the capacity, by the shape of their requests.
CAPACITY_CALLERS = {"single": 256, "batch": 8, "atomic": 256}
# As multiples of the capacity.
STEADY_LOAD, OVERLOAD = 0.3, 3
# The earlier rate is back when this share of it is reached.
BACK = 0.8
WARM_UP_SECONDS = 1
# A join may take this many times the length of the second phase.
JOIN_PATIENCE = 3


def add_options(parser: argparse.ArgumentParser) -> None:
    def share(text: str) -> float:
        if not 0.05 <= float(text) <= 1:
            raise argparse.ArgumentTypeError("must be from 0.05 to 1")
        return float(text)

    def seconds(text: str) -> int:
        if not 1 <= int(text) <= 600:
            raise argparse.ArgumentTypeError("must be from 1 to 600")
        return int(text)

    group = parser.add_argument_group("options of `recovery`")
    group.add_argument("--triggers", nargs="+", choices=TRIGGERS, default=list(TRIGGERS), metavar="TRIGGER",
                       help=f"some of {', '.join(TRIGGERS)} (all)")
    group.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS), metavar="SYSTEM",
                       help=f"some of {', '.join(SYSTEMS)} (all); the application gets only stop and kill")
    group.add_argument("--phases", nargs=3, type=seconds, metavar=("BEFORE", "DURING", "AFTER"),
                       help="their lengths in seconds (3 8 7; with --quick 1 2 2)")
    group.add_argument("--cpu-share", type=share, default=0.2, metavar="SHARE",
                       help="the share of the time in which overloaded nodes run (0.2)")


@dataclass
class Timeline:
    """The commands in each interval. Times are in seconds since 1970."""

    start: float = 0
    interval: float = 0
    offered: list[int] = field(default_factory=list)
    succeeded: list[int] = field(default_factory=list)

    def rate(self, start: float, end: float, counts: list[int] | None = None) -> float:
        first, last = [round((moment - self.start) / self.interval) for moment in (start, end)]
        return sum((self.succeeded if counts is None else counts)[first:last]) / ((last - first) * self.interval)

    def seconds_until(self, rate: float, start: float, end: float) -> float:
        """Until the rate is reached both in the following second, and on average up to `end`. Infinite if never."""
        for step in range(round((end - start - 1) / self.interval) + 1):
            moment = start + step * self.interval
            if min(self.rate(moment, moment + 1), self.rate(moment, end)) >= rate:
                return step * self.interval
        return math.inf


@dataclass
class Result:
    """Rates are in commands per second."""

    before: float
    during: float
    after: float
    seconds_until_back: float
    # The rate that `during` is compared with: `before` for a fault, and the capacity for an overload.
    reference: float
    offered: float
    # For a join; infinite if the node did not catch up.
    seconds_of_trigger: float


class Experiment:
    """One trigger on a cluster of its own."""

    def __init__(self, run: Run, system: str, trigger: str) -> None:
        self.run, self.trigger = run, trigger.removesuffix(SLOW_DISK)
        self.has_slow_disk = trigger.endswith(SLOW_DISK)
        self.before, self.during, self.after = _phases(run)
        self.keys = max(100, run.size(FAULT_KEYS if trigger in FAULTS else OVERLOAD_KEYS))
        options = {"join": ["--retain", "10000"], "atomic": ["--tagged-kinds", "counter"]}.get(self.trigger, [])
        self.cluster: Cluster
        if system == "etcd":
            self.cluster = EtcdCluster(run)
        elif system == "application":
            self.cluster = HoldfastCluster(run, "holdfast-examples", DEPOSIT, options)
        else:
            self.cluster = HoldfastCluster(run, "holdfast", INCREMENT, options)
        self.cluster.can_stall = trigger == "disk" or self.has_slow_disk
        self.has_caught_up = True

    def perform(self) -> Result:
        with self.cluster:
            result = self._fault() if self.trigger in FAULTS else self._overload()
            for process in self.cluster.processes:
                process.check()
        return result

    def _fault(self) -> Result:
        # etcd's puts cost the same whether or not their keys exist.
        if isinstance(self.cluster, HoldfastCluster):
            self.cluster.touch(self.keys, self.cluster.send, callers=1024)
        with self._load("-callers", FAULT_CALLERS, "-balance") as (set_rate, timeline):
            set_rate(0)
            times = self._phases(self._join if self.trigger == "join" else self._apply_fault)
        return self._result(timeline, times)

    def _apply_fault(self) -> None:
        cluster, node = self.cluster, self.cluster.victim()
        process = cluster.processes[node]
        faults: dict[str, tuple[Callable[[], None], Callable[[], None]]] = {
            "stop": (process.terminate, partial(cluster.restart, node)),
            "kill": (process.kill, partial(cluster.restart, node)),
            "pause": (partial(process.send_signal, signal.SIGSTOP), partial(process.send_signal, signal.SIGCONT)),
            "disk": (lambda: cluster.disks[node].is_working.clear(), lambda: cluster.disks[node].is_working.set()),
        }
        apply, remove = faults[self.trigger]
        apply()
        try:
            time.sleep(self.during)
        finally:
            remove()

    def _join(self) -> None:
        """Lasts until the node has caught up, and at least a second."""
        began = time.time()
        self.cluster.add_node()
        self.has_caught_up = False
        while not self.has_caught_up and time.time() - began < JOIN_PATIENCE * self.during:
            time.sleep(0.2)
            self.has_caught_up = self.cluster.has_caught_up()
        time.sleep(max(0, began + 1 - time.time()))

    def _overload(self) -> Result:
        with self.cluster.short_of_cpu(self.run.options.cpu_share):
            with self._load("-shape", self.trigger, "-callers", CAPACITY_CALLERS[self.trigger]) as (set_rate, timeline):
                set_rate(0)
                start = time.time() + WARM_UP_SECONDS
                time.sleep(WARM_UP_SECONDS + self.before)
            capacity = timeline.rate(start, start + self.before)
            if not capacity:
                raise RuntimeError("no command succeeded while the capacity was measured; raise --cpu-share")
            # Only now, because callers that wait for slow flushes would measure the disk's latency, not the capacity.
            for disk in self.cluster.disks:
                disk.flush_seconds = SLOW_FLUSH_SECONDS

            def overload() -> None:
                set_rate(OVERLOAD * capacity)
                time.sleep(self.during)
                set_rate(STEADY_LOAD * capacity)

            with self._load("-shape", self.trigger) as (set_rate, timeline):
                set_rate(STEADY_LOAD * capacity)
                times = self._phases(overload)
        return self._result(timeline, times, capacity)

    def _phases(self, trigger: Callable[[], None]) -> tuple[float, float]:
        """Returns when the trigger began and ended."""
        time.sleep(WARM_UP_SECONDS + self.before)
        began = time.time()
        trigger()
        ended = time.time()
        # The last interval must be complete.
        time.sleep(self.after + 0.1)
        return began, ended

    def _result(self, timeline: Timeline, times: tuple[float, float], capacity: float = 0) -> Result:
        began, ended = times
        before = timeline.rate(began - self.before, began)
        if not before:
            raise RuntimeError("no command succeeded before the trigger")
        return Result(
            before, timeline.rate(began, ended), timeline.rate(ended, ended + self.after),
            timeline.seconds_until(BACK * before, ended, ended + self.after), capacity or before,
            timeline.rate(began, ended, timeline.offered), ended - began if self.has_caught_up else math.inf)

    @contextlib.contextmanager
    def _load(self, *options: object) -> Iterator[tuple[Callable[[float], None], Timeline]]:
        """Runs the load generator. Yields a function that sets its rate, and the timeline, which the end fills."""
        arguments = [ETCD_LOAD, "-timeline", "-keys", self.keys, *self.cluster.load_options(), *options]
        timeline = Timeline()
        # The errors go to a file, as etcd's client logs each failed request.
        with (
            open(self.cluster.folder / "load.log", "w+") as log,
            subprocess.Popen(
                list(map(str, arguments)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True
            ) as generator,
        ):
            yield (lambda rate: print(rate, file=generator.stdin, flush=True)), timeline
            output, _ = generator.communicate()
            if generator.returncode:
                log.seek(0)
                raise RuntimeError(f"the load generator ended with {generator.returncode}\n{log.read()[-2000:]}")
        vars(timeline).update(json.loads(output))


def _phases(run: Run) -> list[int]:
    return list(run.options.phases or ([1, 2, 2] if run.options.quick else [3, 8, 7]))


def recovery(run: Run) -> None:
    """The rate of successful commands before, during and after a fault or an overload, beside etcd."""
    cases = [
        (trigger, system) for trigger in TRIGGERS for system in SYSTEMS
        if trigger in run.options.triggers and system in run.options.systems
        and (system != "application" or trigger in APPLICATION_TRIGGERS)]
    if not cases:
        raise RuntimeError(f"the application is measured only with the triggers {' and '.join(APPLICATION_TRIGGERS)}")
    results: dict[tuple[str, str], list[Result]] = collections.defaultdict(list)
    failures = []
    for _ in run.rounds:
        for trigger, system in cases:
            try:
                result = Experiment(run, system, trigger).perform()
            except (RuntimeError, OSError, subprocess.SubprocessError) as error:
                # The other cases take minutes, and are still worth reporting.
                failures.append(f"{trigger} with {system}: {error}")
                print(f"{run.name}: {failures[-1]}", file=sys.stderr)
                continue
            results[trigger, system].append(result)
            print(f"{run.name}, {time.monotonic() - run.began:.0f} s: {_row(run, trigger, system, [result])}",
                  end="", file=sys.stderr)
    _report(run, {case: results[case] for case in cases if results[case]})
    if failures:
        raise RuntimeError(failures[0])


def _time_back(run: Run, results: list[Result]) -> str:
    seconds = median(result.seconds_until_back for result in results)
    return f"{seconds:.1f} s" if math.isfinite(seconds) else f"not within {_phases(run)[2]} s"


def _row(run: Run, trigger: str, system: str, results: list[Result]) -> str:
    def middle(value: Callable[[Result], float]) -> float:
        return median(map(value, results))

    remark = ""
    if trigger in OVERLOADS:
        remark = (f"Capacity {number(middle(lambda result: result.reference))}/s; "
                  f"{middle(lambda result: result.offered / result.reference):.1f} times that was offered")
    elif trigger == "join":
        seconds = middle(lambda result: result.seconds_of_trigger)
        limit = JOIN_PATIENCE * _phases(run)[1]
        remark = f"Caught up in {seconds:.1f} s" if math.isfinite(seconds) else f"Not caught up within {limit} s"
    return row(
        TRIGGERS[trigger], SYSTEMS[system], number(middle(lambda result: result.before)),
        number(middle(lambda result: result.during)), number(middle(lambda result: result.after)),
        number(middle(lambda result: result.during / result.reference)), _time_back(run, results), remark)


def _report(run: Run, results: dict[tuple[str, str], list[Result]]) -> None:
    for system, name in SYSTEMS.items():
        rounds = zip(results.get(("kill", system), []), results.get(("stop", system), []), strict=False)
        if ratios := [killed.during / stopped.during for killed, stopped in rounds if stopped.during]:
            run.figure(f"{name}: rate after `kill -9`, against an orderly stop", ratios)
        if batches := results.get(("batch", system)):
            run.figure(f"{name}: successes at {OVERLOAD} times the capacity in batches, against the capacity",
                       [result.during / result.reference for result in batches])
            run.note(f"{name}: time until the earlier rate is back after that overload", _time_back(run, batches))
    before, during, after = _phases(run)
    columns = ["Trigger", "System", "Before", "During", "After", "Service left", "Back after", "Remark"]
    run.details = (
        f"Successful commands per second in phases of {before}, {during} and {after} s. Overloaded nodes ran for "
        f"{run.options.cpu_share:.0%} of the time.\n\n{row(*columns)}{row(*['---'] * len(columns))}"
        + "".join(_row(run, *case, rounds) for case, rounds in results.items()))
