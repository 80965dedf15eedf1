"""The parts of tools/measure for what a real installation adds: TLS, a balancer, a disk, and `sqlite3`."""

import contextlib
import os
import sqlite3
import time
from pathlib import Path

from harness.nodes import read_only
from processes import costs_of, output_of
from report import Run
from systems import Holdfast

CONNECTIONS = 64
BALANCES = "SELECT sum(balance) FROM counters"


class Secured(Holdfast):
    """With TLS on both ports, and tokens."""

    def start(self) -> None:
        def run(*words: str) -> str:
            return str(output_of(self.program, *words, cwd=self.folder))

        run("certificates", "ca")
        run("certificates", "node", "node", "--host", "127.0.0.1")
        self.token = run("token", "create", "bench", "--role", "write").strip()
        files = self.folder / "certificates"
        self.environment |= {
            "HOLDFAST_TLS_CA": str(files / "ca.pem"), "HOLDFAST_TLS_CERTIFICATE": str(files / "node.pem"),
            "HOLDFAST_TLS_KEY": str(files / "node.key"), "HOLDFAST_HTTP_TOKENS": str(self.folder / "tokens.json")}
        super().start()


def tls(run: Run) -> None:
    """Three nodes, HTTP with keys: with TLS and tokens against without."""
    secured, plain = (system(run, 3, has_http=True) for system in (Secured, Holdfast))
    with secured, plain:
        clusters = {"with TLS and tokens": secured, "without": plain}
        for cluster in clusters.values():
            cluster.post(CONNECTIONS, 3, has_keys=True)
        for name in run.alternating(*clusters):
            # Long, as wrk connects again for each measurement, and its handshakes take half a second.
            clusters[name].measure_http(name, 4 * run.seconds, connections=CONNECTIONS, has_keys=True)
        for cluster in clusters.values():
            cluster.check_counters()
    run.ratio("3 nodes, HTTP with keys: with TLS and tokens against without", *clusters)
    run.ratio("the same: processor time", *clusters, field="cpu")


def balancer(run: Run) -> None:
    """Three nodes, HTTP with keys: requests at all nodes, as from a load balancer, against all at one."""
    cases = {"at all nodes": (0, 1, 2), "at one node": (0, 0, 0)}
    with Holdfast(run, 3, has_http=True) as cluster:
        cluster.post(CONNECTIONS, 1, has_keys=True, nodes=(0, 1, 2))
        for name in run.alternating(*cases):
            cluster.measure_http(name, connections=CONNECTIONS - 1, has_keys=True, nodes=cases[name])
        cluster.check_counters()
    run.ratio("3 nodes, requests at all nodes against at one: processor time", *cases, field="cpu")


def writes(run: Run) -> None:
    """What the device writes for an increment with a key on one node: at 100 a second, and at full load."""
    cases = {"about 100 a second": {"connections": 1, "pause": 9}, "full load": {"connections": CONNECTIONS}}
    with Holdfast(run, 1, has_http=True) as node:
        for name in run.alternating(*cases):
            os.sync()
            node.measure_http(name, 2 * run.seconds, has_keys=True, **cases[name])
    for name in cases:
        written = [sample.used["written"] / sample.operations for sample in run.samples[name]]
        run.figure(f"bytes that the device writes for an increment, {name}", written)


def _increment(cluster: Holdfast, entity: str, times: int) -> float:
    """Returns when the last one was answered."""
    headers = {"Content-Type": "application/json"}
    with cluster.connection() as connection:
        for _ in range(times):
            connection.request("POST", f"/v1/entities/counter/{entity}/increment", '{"by": 1}', headers)
            response = connection.getresponse()
            body = response.read()
            if response.status != 200:
                raise RuntimeError(f"an increment was answered with {response.status}: {body!r}")
        return time.monotonic()


def _lags(journals: list[sqlite3.Connection], entity: str, revision: int, answered: float) -> list[float]:
    """Milliseconds until each journal shows the revision, in ascending order."""
    waiting, lags = list(journals), []
    while waiting:
        for journal in list(waiting):
            if journal.execute("SELECT revision FROM counters WHERE entity = ?", [entity]).fetchall() == [(revision,)]:
                lags.append(1000 * (time.monotonic() - answered))
                waiting.remove(journal)
        if time.monotonic() - answered > 5:
            raise RuntimeError(f"a journal lacks {entity} after 5 s")
        time.sleep(0.001)
    return lags


def views(run: Run) -> None:
    """Three quiet nodes: from an answer until the view `counters` has it, after one command or a burst."""
    with Holdfast(run, 3, has_http=True) as cluster, contextlib.ExitStack() as stack:
        journals = [stack.enter_context(read_only(cluster.folder / f"{node}/journal.db")) for node in range(3)]
        lags = []
        for number in range(20 * run.seconds):
            entity, times = f"view-{number}", 20 if number % 2 else 1
            lags.append(_lags(journals, entity, times, _increment(cluster, entity, times)))
            # Begins at another phase of the ticks and heartbeats each time.
            time.sleep(0.1 + number % 10 * 0.017)
    run.figure("from an answer until the first journal's views have it, ms", [lag[0] for lag in lags])
    run.figure("until those of all three have it, ms", [lag[-1] for lag in lags])


def _query_ratios(run: Run, ours: tuple[Path, str], theirs: tuple[Path, str]) -> list[float]:
    """For each round, the CPU time that `sqlite3` takes for a query on a file, divided by that for another."""
    def seconds(file: Path, query: str) -> float:
        return costs_of("sqlite3", "-readonly", file, query)["processor s"]

    return [seconds(*ours) / seconds(*theirs) for _ in run.rounds]


def balances(run: Run) -> None:
    """A sum over the view `counters` against one over the stored states, for a million counters."""
    with Holdfast(run, 1) as node:
        node.touch(run.size(1_000_000), callers=1024)
        node.stop()
        journal = node.data / "journal.db"
        states = "SELECT sum(state->>'balance') FROM entity_states WHERE kind = 'counter'"
        run.figure(
            "a sum over `counters` against one over `entity_states`, CPU time",
            _query_ratios(run, (journal, BALANCES), (journal, states)))


def backup_balances(run: Run) -> None:
    """A sum over the view `counters` in a backup of 20,000 counters, with ten events each against one each."""
    backups = {events: run.folder / f"backup-{events}" for events in (1, 10)}
    with Holdfast(run, 1) as node:
        for events in range(1, 11):
            node.touch(run.size(20_000), callers=1024)
            if events in backups:
                # A stop writes the checkpoints, as a minute of waiting would.
                node.stop()
                node.start_node()
                node.command("cluster", "backup", "--to", backups[events], "--timeout", 60)
    run.figure(
        "a sum over `counters` in a backup with ten times the history, CPU time",
        _query_ratios(run, (backups[10] / "shards.db", BALANCES), (backups[1] / "shards.db", BALANCES)))
