"""The parts of tools/measure for the Python and TypeScript clients. The callers are in clients/benchmarks."""

import collections
import contextlib
import os
import pathlib
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from statistics import median

from atomic_calls import METERED, PAID
from processes import output_of
from report import Run, number
from same_job import KeyedPostgres
from systems import HERE, KEYS, Holdfast, Redis, Sample

ROOT = HERE.parents[1]
PEERS = ROOT / ".build/bench/clients"
REQUIREMENTS = [
    "aiohappyeyeballs==2.7.1", "asyncpg==0.32.0", "limits==5.8.0", "psycopg[binary]==3.3.11", "redis==8.2.1"]
# Each job, with the calls of one measurement for each of --seconds.
JOBS = {"increment": 500, "read": 500, "metered": 250, "paid": 125}
CALLERS = {"blocking Python": 1, "asyncio": 16, "Node.js, one caller": 1, "Node.js": 16}
# Node.js needs some thousand calls until it has compiled their code.
WARM_UP_ROUNDS = {"blocking Python": 0.2, "asyncio": 0.2, "Node.js, one caller": 4, "Node.js": 4}
OURS = "Holdfast"


@dataclass
class Caller:
    runtime: str
    name: str
    system: str
    process: subprocess.Popen[str]

    def call(self, job: str, count: int) -> tuple[float, float]:
        """Returns the calls per second, and the µs of CPU time that each has taken in the caller's process."""
        assert self.process.stdout
        print(job, count, file=self.process.stdin, flush=True)
        if not (line := self.process.stdout.readline()):
            raise RuntimeError(f"the caller for {self.name} in {self.runtime} has failed")
        cpu, duration = map(float, line.split())
        print(f"{job} in {self.runtime}, {self.name}: {count / duration:,.0f}/s", file=sys.stderr)
        return count / duration, 1e6 * cpu / count


def _install_peers() -> None:
    mark = PEERS / "installed"
    if mark.exists() and mark.read_text().split() == REQUIREMENTS:
        return
    output_of(sys.executable, "-m", "venv", "--clear", PEERS)
    output_of(PEERS / "bin/pip", "install", "--quiet", *REQUIREMENTS)
    # Installing them would need Debian's Node.js, which conflicts with any other.
    output_of("apt-get", "download", "node-pg", "node-split2", "node-xtend", cwd=PEERS)
    for package in PEERS.glob("*.deb"):
        output_of("dpkg-deb", "--extract", package, PEERS)
    mark.write_text(" ".join(REQUIREMENTS))


def _packages(clients: pathlib.Path, built: pathlib.Path) -> dict[str, str]:
    """Builds the npm package. Returns the environment in which callers find it, the Python package and their peers."""
    output_of("tsc", "--project", clients / "typescript", "--module", "commonjs", "--outDir", built / "holdfast")
    modules = [built, *PEERS.glob("usr/*/nodejs"), *PEERS.glob("usr/lib/*/nodejs")]
    return os.environ | {"PYTHONPATH": str(clients / "python/src"), "NODE_PATH": os.pathsep.join(map(str, modules))}


@contextlib.contextmanager
def _callers(run: Run, addresses: dict[str, str]) -> Iterator[list[Caller]]:
    environment = _packages(ROOT / "clients", run.folder / "packages")
    python = [str(PEERS / "bin/python"), "-B", str(ROOT / "clients/benchmarks/caller.py")]
    node = ["node", str(ROOT / "clients/benchmarks/caller.cjs")]
    cases = [
        *[(runtime, name, [*python, mode], system)
          for runtime, mode, driver in [("blocking Python", "blocking", "psycopg"), ("asyncio", "asyncio", "asyncpg")]
          for name, system in [(OURS, "holdfast"), ("redis-py", "redis"), (driver, "postgres")]],
        *[(runtime, name, node, system) for runtime in ("Node.js, one caller", "Node.js")
          for name, system in [(OURS, "holdfast"), ("pg", "postgres")]]]
    with contextlib.ExitStack() as stack:
        callers = []
        for runtime, name, command, system in cases:
            process = stack.enter_context(subprocess.Popen(
                [*command, system, addresses[system], str(CALLERS[runtime])], stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, text=True, env=environment))
            stack.callback(process.kill)
            callers.append(Caller(runtime, name, system, process))
        yield callers


def _check_totals(node: Holdfast, postgres: KeyedPostgres, made: collections.Counter[tuple[str, str]]) -> None:
    def total(kind: str, prefix: str) -> int:
        return int(node.command("entity", "aggregate", kind, "--sum", "balance", "--prefix", prefix))

    found = {
        ("holdfast", "increment"): total("counter", "bench-"), ("holdfast", "metered"): total("counter", "usage"),
        ("holdfast", "paid"): total("ledger", "user") / PAID.changes["user"],
        ("postgres", "paid"): int(postgres.psql("-c", PAID.count))}
    for (system, job), count in found.items():
        if count != made[system, job]:
            raise RuntimeError(f"after {made[system, job]:,} calls of {job}, {system} shows {count:,}")


def _report(run: Run, job: str, runtime: str, results: dict[str, list[tuple[float, float]]]) -> None:
    rates = {name: [rate for rate, _ in rounds] for name, rounds in results.items()}
    for name, rounds in results.items():
        cpu = f"{number(median(cpu for _, cpu in rounds))} µs of the caller's CPU time"
        if name == OURS:
            run.figure(f"{job} in {runtime}, with {cpu}: calls/s", rates[OURS])
        else:
            ratios = [a / b for a, b in zip(rates[OURS], rates[name], strict=True)]
            run.figure(f"the same against {name}, which makes {number(median(rates[name]))} with {cpu}", ratios)


def client_calls(run: Run) -> None:
    """The rate and CPU time of the Python and TypeScript clients, beside redis-py, psycopg, asyncpg and pg."""
    _install_peers()
    made: collections.Counter[tuple[str, str]] = collections.Counter()
    with (Holdfast(run, 1, has_http=True) as node, Redis(run) as redis,
          KeyedPostgres(run, KEYS) as postgres):
        for schema in (METERED, PAID):
            postgres.psql("-v", f"keys={KEYS}", "-f", HERE / f"postgres/{schema.name}-call-schema.sql")
        script = output_of("redis-cli", "-p", redis.port, "SCRIPT", "LOAD", (HERE / "keyed-increment.lua").read_text())
        server = dict(setting.split("=") for setting in postgres.address.split())
        addresses = {
            "holdfast": f"http://127.0.0.1:{node.ports[0][1]}", "redis": f"redis://127.0.0.1:{redis.port} {script}",
            "postgres": "postgresql://{user}@{host}:{port}/{dbname}".format(**server)}
        with _callers(run, addresses) as callers:
            for job, runtime in [(job, runtime) for job in JOBS for runtime in CALLERS]:
                count = 20 if run.options.quick else JOBS[job] * run.seconds
                # The script for Redis does only an increment.
                peers = [each for each in callers if each.runtime == runtime
                         and (each.system != "redis" or job in ("increment", "read"))]
                warm_up = int(count * WARM_UP_ROUNDS[runtime])
                results: dict[str, list[tuple[float, float]]] = {each.name: [] for each in peers}
                for each in peers:
                    each.call(job, warm_up)
                    made[each.system, job] += warm_up + count * len(run.rounds)
                for each in run.alternating(*peers):
                    results[each.name].append(each.call(job, count))
                _report(run, job, runtime, results)
        _check_totals(node, postgres, made)


def _hits(workers: list[subprocess.Popen[str]], seconds: int, mode: str = "") -> Sample:
    for worker in workers:
        print(seconds, mode, file=worker.stdin, flush=True)
    hits = sum(int(worker.stdout.readline()) for worker in workers if worker.stdout)
    return Sample(hits, hits / seconds)


def limits(run: Run) -> None:
    """Hits of the library `limits` in our storage and in its Redis storage, by one process and by eight."""
    _install_peers()
    command = [str(PEERS / "bin/python"), "-B", str(ROOT / "clients/benchmarks/limit_hits.py")]
    environment = os.environ | {"PYTHONPATH": str(ROOT / "clients/python/src")}
    with Holdfast(run, 1, has_http=True) as node, Redis(run) as redis, contextlib.ExitStack() as stack:
        uris = {node: f"holdfast://127.0.0.1:{node.ports[0][1]}", redis: f"redis://127.0.0.1:{redis.port}"}
        workers = {
            system: [
                stack.enter_context(
                    subprocess.Popen(
                        [*command, uri], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment
                    )
                )
                for _ in range(8)
            ]
            for system, uri in uris.items()
        }
        hits = {system: _hits(workers[system], 2).operations for system in uris}
        for count, mode in [(1, ""), (1, " with headers"), (8, "")]:
            names = {system: f"{system.name}, {count} of the processes{mode}" for system in uris}
            for system in run.alternating(*uris):
                work = partial(_hits, workers[system][:count], run.seconds, mode)
                hits[system] += run.measure(names[system], system, work).operations
            run.figure(f"{names[node]}: hits/s", run.values(names[node]))
            run.ratio(f"the same against {redis.name}", names[node], names[redis])
        if (counted := int(node.command("counter", "sum"))) != hits[node]:
            raise RuntimeError(f"after {hits[node]:,} hits, the counters have {counted:,}")
