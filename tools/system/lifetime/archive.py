"""The cluster's archive: who writes it, and what it must have."""

import contextlib
import json
import os
import signal
import time
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from . import books, views
from .cluster import UNAVAILABLE, Archive, query
from .life import Life
from .processes import shell

KINDS = ("account", "order", "counter")


def now(*, seconds_ago: float = 0) -> str:
    """As the archive writes times, so that they can be compared as texts."""
    return (
        (datetime.now(UTC) - timedelta(seconds=seconds_ago)).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    )


def prepare(life: Life, *, is_by_nodes: bool) -> Archive:
    """A new, empty store. Nodes write to it from their next start."""
    archive = Archive(f"archive{life.customers.number()}", is_by_nodes)
    shell(life.judge, f"mkdir {archive.folder}; ln -s {archive.folder} {archive.mount}")
    life.cluster.archive = archive
    return archive


def note_trimmed(life: Life, archive: Archive) -> None:
    """What is trimmed now may never reach the archive."""
    for node in life.cluster.nodes:
        for shard, first in query(node.journal, "SELECT shard, first_index FROM shard_status"):
            archive.lacks[shard] = max(archive.lacks.get(shard, 0), first - 1)


def begin(life: Life) -> None:
    """Returns when the first copy is complete. Nodes of the earlier release cannot be archived."""
    archive = life.cluster.archive
    if archive is None or not life.cluster.is_upgraded:
        return
    if not archive.is_by_nodes:
        start_archiver(life, archive)
    _await_first_copy(life, archive, may_be_trimmed=not archive.is_by_nodes)


def begin_again(life: Life, archive: Archive) -> None:
    """After `archive begin`. The nodes have trimmed what the lost archive had."""
    _await_first_copy(life, archive, may_be_trimmed=True)


def _await_first_copy(life: Life, archive: Archive, *, may_be_trimmed: bool) -> None:
    def problem() -> str | None:
        status = life.cluster.run("archive status", "--from", archive.folder, "--json")
        return None if status.code == 0 and status.json.get("through") else f"no archive begins: {status}"

    life.judge.eventually("archive-complete", problem)
    if may_be_trimmed:
        note_trimmed(life, archive)
    archive.began = now()


def archiver_line(life: Life, archive: Archive) -> list[str]:
    words = life.settings.archive_options("--")
    return life.cluster.line("archive run", "--to", archive.mount, *words, *life.cluster.connection())


def _log_bytes() -> int:
    log = Path("archiver.log")
    return log.stat().st_size if log.exists() else 0


def start_archiver(life: Life, archive: Archive) -> None:
    archiver = life.cluster.archiver
    with archiver.lock:
        archive.log_bytes = _log_bytes()
        archiver.launch(archiver_line(life, archive))
        archiver.must_run, archive.ports = True, {node.port for node in life.cluster.nodes}


def stop_archiver(life: Life, number: signal.Signals) -> None:
    with life.cluster.archiver.lock:
        life.cluster.archiver.end(number)


def _supervise(life: Life) -> None:
    """Starts `archive run` again if it has found no cluster, or was pointed only at nodes that are gone."""
    archiver = life.cluster.archiver
    with archiver.lock:
        if not (archiver.must_run and (archive := life.cluster.archive)):
            return
        life.judge.expect("processes-live", archiver.exit_code in (None, UNAVAILABLE), archiver.last_words)
        if not archiver.is_running or archive.ports.isdisjoint(node.port for node in life.cluster.nodes):
            archiver.end()
            start_archiver(life, archive)


def keep_supervising(life: Life) -> None:
    while True:
        time.sleep(0.3)
        _supervise(life)


def _starting(life: Life, archive: Archive) -> str | None:
    archiver = life.cluster.archiver
    is_starting = archiver.is_running and _log_bytes() == archive.log_bytes
    return "`archive run` says nothing" if is_starting else None


@contextlib.contextmanager
def away(life: Life, archive: Archive) -> Iterator[None]:
    """No archiver is started meanwhile, as one that finds no store at its start may take that for a mistake."""
    with life.cluster.archiver.lock:
        life.judge.eventually("processes-live", lambda: _starting(life, archive))
        shell(life.judge, f"ln -sfn nowhere {archive.mount}")
        yield
        shell(life.judge, f"ln -sfn {archive.folder} {archive.mount}")


def status(life: Life, archive: Archive) -> Any:
    found = life.cluster.run("archive status", "--from", archive.folder, "--json")
    life.judge.expect("verified", found.code == 0 and not found.json["problems"], str(found))
    return found.json


def catch_up(life: Life, archive: Archive) -> float:
    """Waits until the archive has all that is answered so far, and returns that time."""
    since, moment = time.monotonic(), now()
    # Events have the median of the members' clocks, which is behind by the time that their reports took.
    recently = now(seconds_ago=5)
    # A range from before the archive began may lack trimmed events, and is then refused.
    times = ["--since", recently] if archive.began and archive.began < recently else []
    account = next(iter(life.probes.values()))
    receipt = life.customers.send(account, "deposit", {"cents": 1}).receipt

    def problem() -> str | None:
        waited = life.cluster.run("archive wait", *life.cluster.connection())
        return None if waited.code == 0 else str(waited)

    life.judge.eventually("archive-complete", problem)
    through = status(life, archive)["through"]
    life.judge.expect("archive-complete", through >= moment, f"after a wait at {moment} the archive ends at {through}")
    events = fetch(life, archive, "--kind", account.kind, "--entity", account.id, *times)
    life.judge.expect("archive-complete", {each["id"] for each in events} <= {account.id}, f"fetched {events[:3]}")
    is_there = receipt is not None and any(each["index"] == receipt.entry for each in events)
    life.judge.expect("archive-complete", is_there, f"after a wait the archive has no entry {receipt}")
    return since


def fetch(life: Life, archive: Archive, *selection: str) -> list[Any]:
    """The events, in the form of a feed."""
    path = f"history{life.customers.number()}.db"
    life.cluster.operate_on_files(
        "archive fetch", "--from", archive.folder, "--to", path, *selection, is_done=lambda: os.path.exists(path)
    )
    columns = ("kind", "shard", "index", "id", "revision", "type", "requestID", "recordedAt", "data")
    rows = query(
        path,
        """SELECT kind, shard, "index", entity, revision, type, coalesce(request_id, ''), recorded_at, data
        FROM events WHERE kind IN ('account', 'order', 'counter') ORDER BY shard, "index", revision""",
    )
    views.check_fetched(life, path, is_selection=bool(selection))
    os.remove(path)
    return [dict(zip(columns, (*row[:-1], json.loads(row[-1])), strict=True)) for row in rows]


def _wrong_events(life: Life, events: list[Any], lacks: Mapping[str, int]) -> str | None:
    if len({(each["shard"], each["index"], each["revision"]) for each in events}) < len(events):
        return "some events are there twice"
    is_whole = not any(last for shard, last in lacks.items() if shard.startswith(KINDS))
    for kind in KINDS:
        of_kind = [each for each in events if each["kind"] == kind]
        if problem := books.wrong_events(life, kind, of_kind, lacks, is_whole=is_whole):
            return problem
    return None


def check(life: Life, archive: Archive) -> None:
    """The life is at rest. Trimmed events must be there too."""
    catch_up(life, archive)
    problem = _wrong_events(life, fetch(life, archive), archive.lacks)
    life.judge.expect("archive-complete", not problem, f"in the file fetched from {archive.folder}, {problem}")
    verified = life.cluster.run("journal verify", "--from", archive.folder)
    life.judge.expect("verified", verified.code == 0, str(verified))
