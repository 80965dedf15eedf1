"""Backups and exports, and going on with a cluster that is made of one."""

import dataclasses
import json
import os
import re
import signal
import time
from collections.abc import Mapping
from pathlib import Path

from .. import books
from ..audit import audit, audit_followers, await_copies
from ..cluster import Node, exists, query
from ..life import Backup, Life, Moment
from ..model import Cut, Entity
from ..processes import Result, shell
from .members import begin_again, grow_to

_PATIENT = ("--timeout", "60")


def _terms(life: Life) -> list[object]:
    return [(shard.get("term"), shard["voters"]) for shard in life.cluster.status()["shards"]]


def _check_copy(life: Life, database: str, cut: Cut, trimmed: Mapping[str, int]) -> None:
    """Runs when the customers have their answers, so that the model knows which commands the copy must have."""
    columns = ("shard", "index", "id", "revision", "type", "data")
    rows = query(database, 'SELECT shard, "index", entity, revision, type, data FROM events')
    events = [dict(zip(columns, (*row[:-1], json.loads(row[-1])), strict=True)) for row in rows]
    recorded = [each for kind in ("account", "order") for each in life.model.recorded(kind)]
    for command, receipt in recorded:
        if (command.answered < cut.began and not cut.has(receipt)) or (command.sent > cut.ended and cut.has(receipt)):
            life.judge.expect(
                "backup-complete", False, f"{database} ends at {cut.entries}, which does not fit {command}"
            )
    problem = books.missing([each for each in recorded if cut.has(each[1])], events, trimmed)
    life.judge.expect("backup-complete", not problem, f"{database} is called verified, and {problem}")


def _take_backup(life: Life, path: str) -> tuple[Result, float]:
    """Returns what the command said, and when it began."""
    limit = time.monotonic() + life.judge.patience
    while True:
        terms, began = _terms(life), time.monotonic()
        result = life.cluster.attempt("cluster backup", "--to", path, *life.cluster.connection(), *_PATIENT)
        # One that is killed leaves a whole backup, or nothing.
        if result.code == 0 or (result.code == -signal.SIGKILL and os.path.exists(path)):
            return result, began
        if time.monotonic() > limit:
            life.judge.fail("backup-succeeds", str(result))
        if not life.is_troubled:
            time.sleep(1)
            life.judge.expect("backup-succeeds", terms != _terms(life), f"no owner has changed, and {result}")


def back_up(life: Life) -> None:
    path, moments = f"backup{life.customers.number()}", list(life.moments)
    time.sleep(life.dice.uniform(0, 1))
    result, began = _take_backup(life, path)
    manifest = json.loads(Path(path, "manifest.json").read_text())
    cut = Cut({shard["shard"]: shard["index"] for shard in manifest["shards"]}, began, time.monotonic())
    life.crowd.end()
    database = f"{path}/shards.db"
    # The nodes went on trimming while they were copied.
    _check_copy(life, database, cut, life.cluster.trimmable(life.cluster.log_ends()))
    if said := re.search(r"with ([\d,]+) entr", result.output):
        [(held,)] = query(database, "SELECT sum(last_index - first_index + 1) FROM shard_status WHERE group_id > 0")
        is_true = int(said[1].replace(",", "")) == held
        life.judge.expect("backup-complete", is_true, f"{path} has {held} entries, and {result}")
    if life.dice.random() < 0.3:
        verified = life.cluster.run("journal verify", "--from", path)
        life.judge.expect("verified", verified.code == 0, str(verified))
    life.backups.append(Backup(path, cut, moments, life.is_paused))


def _rest(life: Life) -> Moment:
    """Before the cluster is given up, it must have kept its promises."""
    interruption = life.cluster.interruption
    moment = audit(life)
    audit_followers(life)
    life.cluster.interruption = interruption
    return moment


def _erased_between(life: Life, cut: Cut, later: Cut | None) -> list[Entity]:
    return [
        entity
        for entity, erasures in life.model.erasures.items()
        if any(not cut.has(each.receipt) and (later is None or later.has(each.receipt)) for each in erasures)
    ]


def _go_on_with(life: Life, node: Node, cut: Cut, erased: list[Entity], *, was_paused: bool, said: Result) -> None:
    """Stops the cluster, and starts the one that was made in the folder of `node`."""
    cluster, count = life.cluster, len(life.cluster.nodes)
    for worker in life.workers:
        worker.stop()
    for old in cluster.nodes:
        old.end()
    shell(life.judge, f"rm -r {' '.join(old.folder for old in cluster.nodes)}")
    life.model.rewind(cut, erased, time.monotonic())
    life.receiver.forget_ids()
    life.backups, life.moments, life.pins, life.forbidden_receipts = [], [], {}, set()
    cluster.nodes = [node]
    cluster.start(node)
    cluster.await_ready(node)
    text = said.output + said.errors
    life.is_paused = was_paused
    if "paus" in text or said.code:
        life.is_paused = cluster.get("/v1/effects")["handlers"][0]["paused"]
    life.are_receipts_held = life.is_paused
    if "--name" in text:
        life.unnamed.add(node)
    cluster.operate("timers release")
    # An effect that was parked at that time is parked again.
    if life.model.receipts_waived:
        cluster.operate("outbox retry", "--handler", "receipt")
    begin_again(life)
    grow_to(life, life.dice.choice([1, min(count, 3)]))


def restore(life: Life) -> None:
    """From any backup of this cluster, to any of its moments, with or without the later erasures."""
    if not life.backups or life.dice.random() < 0.3:
        back_up(life)
    _rest(life)
    backup, node = life.dice.choice(life.backups), life.cluster.new_node()
    words = ["--from", backup.path, "--data", node.folder]
    cut, was_paused, erased = backup.cut, backup.is_paused, list[Entity]()
    moment = life.dice.choice(backup.moments[-3:]) if life.dice.random() < 0.4 else None
    if moment and _reaches(life, backup, moment, words):
        words += ["--until", moment.time]
        # Erasures that met the backup may have wiped entries from before the moment.
        cut = dataclasses.replace(moment.cut, ended=backup.cut.ended)
        erased = _erased_between(life, cut, backup.cut)
    if life.dice.random() < 0.6:
        life.cluster.operate("cluster erasures", "--to", "erasures.json")
        words += ["--erasures", "erasures.json"]
        erased = _erased_between(life, cut, None)
    said = life.cluster.operate_on_files("journal restore", *words, is_done=exists(node.journal))
    _go_on_with(life, node, cut, erased, was_paused=was_paused, said=said)


def _reaches(life: Life, backup: Backup, moment: Moment, words: list[str]) -> bool:
    """A moment is too early only if a shard was trimmed."""
    result = life.cluster.run("journal restore", *words, "--until", moment.time, "--dry-run", "--json")
    [(trimmed,)] = query(
        f"{backup.path}/shards.db", "SELECT count(*) FROM shard_status WHERE first_index > 1 AND group_id > 0"
    )
    is_right = result.code == 0 or (result.error_code == "too-early" and trimmed)
    life.judge.expect("backup-complete", is_right, str(result))
    return result.code == 0


def _whole_node(life: Life) -> Node | None:
    """One that has all shards, up to their last entries."""
    await_copies(life)
    shards = set(life.cluster.log_ends())
    whole = [
        node for node in life.cluster.nodes if len(query(node.journal, "SELECT 1 FROM shard_status")) == len(shards)
    ]
    return life.dice.choice(whole) if whole else None


def restore_a_journal(life: Life) -> None:
    """From the copy of one node."""
    moment = _rest(life)
    if source := _whole_node(life):
        path, node = f"journal{life.customers.number()}.db", life.cluster.new_node()
        life.cluster.operate_on_files("journal backup", "--data", source.folder, "--to", path, is_done=exists(path))
        _check_copy(life, path, moment.cut, life.cluster.trimmable(life.cluster.log_ends()))
        said = life.cluster.operate_on_files("journal restore", "--from", path, "--data", node.folder)
        _go_on_with(life, node, moment.cut, [], was_paused=life.is_paused, said=said)


def export_and_import(life: Life) -> None:
    """From a node, or from a backup that is taken under load."""
    is_of_backup = life.dice.random() < 0.5
    if is_of_backup:
        back_up(life)
    cut = _rest(life).cut
    if not is_of_backup and (source := _whole_node(life)):
        words = ["--data", source.folder]
    else:
        if not is_of_backup:
            back_up(life)
        words, cut = ["--from", life.backups[-1].path], life.backups[-1].cut
    path, node = f"export{life.customers.number()}.jsonl", life.cluster.new_node()
    life.cluster.operate_on_files("journal export", *words, "--to", path, is_done=exists(path))
    said = life.cluster.operate_on_files("journal import", "--from", path, "--data", node.folder)
    # An export has the shards, and nothing of the directory.
    _go_on_with(life, node, cut, [], was_paused=False, said=said)
