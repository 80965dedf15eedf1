"""The parts of tools/measure that read a million counters: sums, bills, lists and backups."""

import json
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from processes import output_of
from report import Run
from same_job import KeyedPostgres, builds
from systems import HERE, Holdfast, Sample, System

WRITERS = 16
# For each question, its path, and its script for PostgreSQL if it has one.
QUESTIONS = {
    "sum": ("/v1/aggregates/counter?sum=balance", "sum"),
    "sum with a condition": ("/v1/aggregates/counter?sum=balance&where=balance+%3E+0", None),
    "bill": ("/v1/aggregates/counter?sum=balance&prefix=usage:&group-by=tag", "bill"),
    "top ten": ("/v1/entities/counter?order-by=balance+desc&limit=10", "top-ten"),
}
EVENTS = """INSERT INTO keyed_events SELECT id, 1, md5(id), '{"incremented":{"by":1}}', 1 FROM keyed_counters"""


def _fill(run: Run, nodes: Sequence[Holdfast], postgres: KeyedPostgres, count: int) -> None:
    """Gives each system the guides' daily counters, thirty for each customer, with one event and one key each."""
    file = run.folder / "counters.csv"
    rows = (f"usage:@c{number // 30}:2026-12-{number % 30 + 1:02},1\n" for number in range(count))
    file.write_text("id,by\n" + "".join(rows))
    for node in nodes:
        node.command("counter", "load", file)
        # A stop writes all states into the file.
        node.stop()
        node.start_node()
    postgres.psql(
        "-c", "ALTER TABLE keyed_counters ALTER revision SET DEFAULT 1",
        "-c", f"\\copy keyed_counters (id, balance) FROM '{file}' CSV HEADER",
        "-c", EVENTS, "-c", "VACUUM ANALYZE", "-c", "CHECKPOINT")
    if {postgres.total(), *(int(node.command("counter", "sum")) for node in nodes)} != {count}:
        raise RuntimeError("counters are missing")


def _repeated(seconds: int, count: int, scan: Callable[[], None]) -> Sample:
    """Scans of `count` counters, for at least so long."""
    began, scans = time.monotonic(), 0
    while time.monotonic() - began < seconds:
        scan()
        scans += 1
    return Sample(scans * count, scans * count / (time.monotonic() - began))


def _ask(run: Run, node: Holdfast, count: int, path: str, is_written: bool = False) -> Sample:
    responses: list[str] = []
    sample = _repeated(run.seconds, count, lambda: responses.append(node.get(path)))
    for response in map(json.loads, responses):
        total = response.get("sum", 0)
        if not (total >= count if is_written else total == count) and len(response.get("entities", [])) != 10:
            raise RuntimeError(f"{path} gives {str(response)[:200]}")
    return sample


def _ask_postgres(run: Run, postgres: KeyedPostgres, count: int, script: str) -> Sample:
    options = ["-n", "-f", HERE / f"postgres/{script}.sql", "-T", run.seconds]
    text = output_of(postgres.bin / "pgbench", *options, postgres.address)
    scans, rate = (float(re.findall(pattern, text)[0]) for pattern in (r"processed: (\d+)", r"tps = ([\d.]+)"))
    return Sample(int(scans) * count, rate * count)


def _cpu_seconds(run: Run, name: str, system: System, count: int, command: Sequence[object]) -> float:
    """Runs a command whose output goes to a file. Returns its CPU time together with the server's."""
    def work() -> Sample:
        began = time.monotonic()
        with open(run.folder / "output", "wb") as output:
            subprocess.run(list(map(str, command)), stdout=output, stderr=subprocess.DEVNULL, check=True)
        return Sample(count, count / (time.monotonic() - began))

    used = run.measure(name, system, work).used
    return sum(used[group, mode] for group in ("servers", "load") for mode in ("user", "kernel"))


def _copies(run: Run, node: Holdfast, postgres: KeyedPostgres, count: int) -> None:
    backup, connect = run.folder / "backup", f"--connect=127.0.0.1:{node.ports[0][0]}"
    jobs: dict[str, tuple[list[object], list[object]]] = {
        "list as CSV": (
            [node.program, "counter", "list", "--csv", connect],
            [postgres.bin / "psql", postgres.address, "-Xc", "\\copy keyed_counters TO STDOUT CSV HEADER"]),
        "backup": (
            [node.program, "cluster", "backup", "--to", backup, connect], [postgres.bin / "pg_dump", postgres.address]),
    }
    for job, (ours, theirs) in jobs.items():
        times = []
        for _ in run.rounds:
            shutil.rmtree(backup, ignore_errors=True)
            own = _cpu_seconds(run, job, node, count, ours)
            times.append((own, _cpu_seconds(run, f"{postgres.name}, {job}", postgres, count, theirs)))
        run.figure(f"{count:,} counters: {job}, CPU seconds of the command and the node", [own for own, _ in times])
        run.figure(f"the same, divided by those of {postgres.name}", [own / other for own, other in times])


def sums(run: Run) -> None:
    """The sum, a bill, the top ten, a list and a backup of a million counters, beside PostgreSQL."""
    count = run.size(1_000_000)
    written = f"sum during increments by {WRITERS} callers"
    with builds(run) as nodes, KeyedPostgres(run, 0) as postgres, ThreadPoolExecutor() as pool:
        _fill(run, list(nodes.values()), postgres, count)
        for _ in run.rounds:
            for name, (path, script) in QUESTIONS.items():
                for build, node in nodes.items():
                    run.measure(name + build, node, partial(_ask, run, node, count, path))
                if script:
                    work = partial(_ask_postgres, run, postgres, count, script)
                    run.measure(f"{postgres.name}, {name}", postgres, work)
        _copies(run, nodes[""], postgres, count)
        # A sum merges the states that have changed since the last checkpoint, so the increments get a head start.
        for build in run.alternating(*nodes):
            load = pool.submit(nodes[build].load, WRITERS, 2 * run.seconds + 1, keys=count)
            time.sleep(run.seconds)
            work = partial(_ask, run, nodes[build], count, QUESTIONS["sum"][0], is_written=True)
            run.measure(written + build, nodes[build], work)
            load.result()
        for build in nodes:
            for name in [*QUESTIONS, written]:
                run.figure(f"{count:,} counters{build}: {name}, s", [count / rate for rate in run.values(name + build)])
                if (theirs := f"{postgres.name}, {name}") in run.samples:
                    run.ratio(f"the same against {postgres.name}: rate", name + build, theirs)
