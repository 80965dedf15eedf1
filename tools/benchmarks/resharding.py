"""The part of tools/measure that multiplies a kind's shards, as docs/operate/add-shards.md does."""

import json
import shutil
from pathlib import Path

from harness.nodes import Node, says_ready
from harness.processes import Process
from harness.waiting import wait_until
from processes import output_of, timed
from report import Run
from systems import Holdfast

OLD_SHARDS, NEW_SHARDS = 10, 40
ARCHIVE_DELAY_SECONDS = 15
PATIENCE_SECONDS = 3_600


def _connection(node: Holdfast) -> list[object]:
    return ["--connect", f"127.0.0.1:{node.ports[0][0]}", "--timeout", PATIENCE_SECONDS]


def _total(node: Holdfast) -> int:
    """Asks every shard."""
    return int(output_of(node.program, "counter", "sum", *_connection(node), timeout=PATIENCE_SECONDS))


def _archive(node: Holdfast, folder: Path) -> None:
    """The first copy of an idle cluster has everything."""

    def is_complete() -> bool:
        archiver.check()
        try:
            status = output_of(node.program, "archive", "status", "--from", folder, "--json")
        except RuntimeError:
            # There is no archive yet.
            return False
        return bool(json.loads(status).get("through"))

    address = f"127.0.0.1:{node.ports[0][0]}"
    words = [node.program, "archive", "run", "--to", folder, "--connect", address]
    archiver = Process(words, node.folder / "archiver", start_new_session=True)
    try:
        wait_until("the archive", is_complete, 0.25, PATIENCE_SECONDS)
    finally:
        archiver.stop()


def _go_on(run: Run, node: Holdfast, name: str, source: Path, total: int) -> float:
    """Replaces the stopped node by one with more shards. Returns the seconds until all of them have answered."""

    def start() -> None:
        node.spawn(*Node([node.program], node.data, f"127.0.0.1:{node.ports[0][0]}").command)
        wait_until("its start", lambda: says_ready(node.processes[0].check()), 0.25, PATIENCE_SECONDS)
        if (found := _total(node)) != total:
            raise RuntimeError(f"the counters sum to {found:,} instead of {total:,}")

    shutil.rmtree(node.data)
    words = ["journal", "restore", "--from", source, "--data", node.data, "--shards", f"counter={NEW_SHARDS}"]
    restoring = timed(lambda: output_of(node.program, *words, timeout=PATIENCE_SECONDS))
    run.figure(f"{name}: the restore, s", [restoring])
    run.figure(f"{name}: the new journal, MiB", [node.disk_bytes() / 2**20])
    starting = timed(start)
    run.figure(f"{name}: from the start to an answer of every shard, s", [starting])
    node.discard()
    return restoring + starting


def more_shards(run: Run) -> None:
    """The stop in which ten million events get 40 shards instead of 10, from a backup and from an archive.

    It has one round, as that takes minutes. Both ways use the same journal, which a single node writes at full speed.
    """
    backup, archive = run.folder / "backup", run.folder / "archive"
    with Holdfast(run, 1, OLD_SHARDS) as node:
        events, total = node.fill(run.size(10_000_000)), _total(node)
        run.figure("the old journal, MiB", [node.disk_bytes() / 2**20])
        words = ["cluster", "backup", "--to", backup, *_connection(node)]
        backing_up = timed(lambda: output_of(node.program, *words, timeout=PATIENCE_SECONDS))
        run.figure("from a backup: taking it, s", [backing_up])
        _archive(node, archive)
        stopping = timed(node.stop)
        for name, source, before in [("a backup", backup, backing_up), ("an archive", archive, ARCHIVE_DELAY_SECONDS)]:
            seconds = before + stopping + _go_on(run, node, f"from {name}", source, total)
            run.figure(f"stop for {NEW_SHARDS} shards instead of {OLD_SHARDS}, {events:,} events, {name}, s", [seconds])
