"""Backups and exports, and going on with a cluster that is made of one."""

import dataclasses
import json
import os
import re
import signal
import time
from collections.abc import Mapping
from pathlib import Path

from .. import archive, books, sharding, views
from ..audit import audit, audit_followers, await_copies
from ..cluster import TAGGED, Node, exists, query
from ..life import Backup, Life, Moment
from ..model import Command, Cut, Entity, Receipt
from ..processes import Result, shell
from .members import begin_again, grow_to

NO_LIST = ["--erasures", "none"]


def _terms(life: Life) -> list[object]:
    return [(shard.get("term"), shard["voters"]) for shard in life.cluster.status()["shards"]]


def _recorded(life: Life) -> list[tuple[Command, Receipt]]:
    return [each for kind in ("account", "order", "counter", "ledger") for each in life.model.recorded(kind)]


def misfit(life: Life, cut: Cut) -> Command | None:
    """A command that the cut lacks although it was answered before, or has although it was sent afterwards."""
    for command, receipt in _recorded(life):
        if command.sent > cut.ended if cut.has(receipt) else command.answered < cut.began:
            return command
    return None


def _check_copy(life: Life, database: str, cut: Cut, trimmed: Mapping[str, int]) -> None:
    """Runs when the customers have their answers, so that the model knows which commands the copy must have."""
    columns = ("shard", "index", "id", "revision", "type", "data")
    rows = query(database, 'SELECT shard, "index", entity, revision, type, data FROM events')
    events = [dict(zip(columns, (*row[:-1], json.loads(row[-1])), strict=True)) for row in rows]
    command = misfit(life, cut)
    life.judge.expect("backup-complete", not command, f"{database} ends at {cut.entries}, which does not fit {command}")
    problem = books.missing([each for each in _recorded(life) if cut.has(each[1])], events, trimmed)
    life.judge.expect("backup-complete", not problem, f"{database} is called verified, and {problem}")
    views.check_copy(life, database, cut)


def take_backup(life: Life) -> None:
    path, moments, is_paused = f"backup{life.customers.number()}", list(life.moments), life.is_paused
    pins, limit = dict(life.pins), time.monotonic() + life.judge.patience
    while True:
        terms, began = _terms(life), time.monotonic()
        result = life.cluster.attempt("cluster backup", "--to", path, *life.cluster.connection(), "--timeout", 60)
        # One that is killed leaves a whole backup, or nothing.
        if result.code == 0 or (result.code == -signal.SIGKILL and os.path.exists(path)):
            break
        if time.monotonic() > limit:
            life.judge.fail("backup-succeeds", str(result))
        if not life.is_troubled:
            time.sleep(1)
            life.judge.expect("backup-succeeds", terms != _terms(life), f"no owner has changed, and {result}")
    shards = json.loads(Path(path, "manifest.json").read_text())["shards"]
    cut = Cut({shard["shard"]: shard["index"] for shard in shards}, began, time.monotonic())
    # Another operator may have changed pins meanwhile.
    has_pins = bool(pins) and pins == life.pins and not life.is_troubled
    life.backups.append(Backup(path, cut, moments, is_paused, has_pins, result))


def check_backups(life: Life) -> None:
    for backup in life.backups:
        if backup.is_checked:
            continue
        backup.is_checked, database = True, f"{backup.path}/shards.db"
        _check_copy(life, database, backup.cut, life.cluster.trimmable(backup.cut.entries))
        if said := re.search(r"with ([\d,]+) entr", backup.said.output):
            held = sum(last - first + 1 for first, last in _extents(database))
            is_true = int(said[1].replace(",", "")) == held
            life.judge.expect("backup-complete", is_true, f"{backup.path} has {held} entries, and {backup.said}")


def _extents(database: str) -> list[tuple[int, int]]:
    return query(database, "SELECT first_index, last_index FROM shard_status WHERE shard != 'directory'")


def back_up(life: Life) -> None:
    time.sleep(life.dice.uniform(0, 1))
    take_backup(life)
    if life.dice.random() < 0.3:
        verified = life.cluster.run("journal verify", "--from", life.backups[-1].path)
        life.judge.expect("verified", verified.code == 0, str(verified))


def rest(life: Life) -> Moment:
    """Before the cluster is given up, it must have kept its promises."""
    interruption = life.cluster.interruption
    moment = audit(life)
    check_backups(life)
    audit_followers(life)
    life.cluster.interruption = interruption
    return moment


def erased_between(life: Life, cut: Cut, later: Cut | None) -> list[Entity]:
    return [
        entity
        for entity, erasures in life.model.erasures.items()
        if any(not cut.has(each.receipt) and (later is None or later.has(each.receipt)) for each in erasures)
    ]


def make(life: Life, node: Node, command: str, words: list[str]) -> Result:
    """Creates the node's folder. An attempt that is killed has left a whole one, or none."""
    adds_tags = command == "journal restore" and life.cluster.is_upgraded and not life.cluster.has_tags
    tags = ["--tagged-kinds", ",".join(TAGGED)] if adds_tags else []
    lacks_list = command == "journal restore" and not {"--erasures", "--connect"} & set(words)
    more = [*sharding.options(life), *tags, *(NO_LIST if lacks_list else []), "--data", node.folder]
    result = life.cluster.operate_on_files(command, *words, *more, is_done=exists(node.journal))
    if result.code:
        # What it would have said is lost, and the operator needs to know.
        shell(life.judge, f"rm -r {node.folder}")
        return make(life, node, command, words)
    life.cluster.has_tags |= adds_tags
    return result


def go_on_with(life: Life, node: Node, cut: Cut, erased: list[Entity], *, was_paused: bool, said: Result) -> None:
    """Stops the cluster, and starts the one that was made in the folder of `node`."""
    cluster, count = life.cluster, len(life.cluster.nodes)
    for worker in life.workers:
        worker.stop()
    views.end_and_read(life, cluster.nodes)
    views.check_copy(life, node.journal, cut, erased)
    archive.stop_archiver(life, signal.SIGKILL)
    shell(life.judge, f"rm -r {' '.join(old.folder for old in cluster.nodes)}")
    text = said.output + said.errors
    # A restore names the entities that it leaves to the operator.
    left = [entity for entity in erased if f"{entity.kind}/{entity.id} is NOT erased" in text]
    life.model.rewind(cut, set(erased) - set(left), time.monotonic())
    sharding.note_restore(life)
    life.receiver.forget_ids()
    life.backups, life.moments, life.pins, life.forbidden_receipts = [], [], {}, set()
    cluster.nodes = [node]
    if cluster.archive:
        # It is another cluster, so it needs another store.
        archive.note_trimmed(life, archive.prepare(life, is_by_nodes=cluster.archive.is_by_nodes))
    cluster.start(node)
    cluster.await_ready(node)
    archive.begin(life)
    life.is_paused = life.are_receipts_held = was_paused
    cluster.operate("timers release")
    for entity in left:
        if entity.kind == "account" or not life.are_receipts_held:
            life.customers.erase(entity, insists=True)
    begin_again(life)
    grow_to(life, life.dice.choice([1, min(count, 3)]))


def save_erasures(life: Life) -> list[str]:
    """Begins a new file, as the old one would keep the erasures that a restore or a recovery has undone."""
    shell(life.judge, "rm -f erasures.json")
    life.cluster.operate("cluster erasures", "--to", "erasures.json")
    return ["--erasures", "erasures.json"]


def _fetching(life: Life) -> list[str]:
    """The restore asks the running cluster for its list."""
    return [*life.cluster.connection(), "--timeout", "60"]


def restore(life: Life) -> None:
    """From any backup of this cluster, to any of its moments, with or without the later erasures."""
    if not life.backups or life.dice.random() < 0.3:
        back_up(life)
    rest(life)
    backup, node = life.dice.choice(life.backups), life.cluster.new_node()
    words = ["--from", backup.path]
    cut, was_paused, erased = backup.cut, backup.is_paused, list[Entity]()
    moment = life.dice.choice(backup.moments[-3:]) if life.dice.random() < 0.4 else None
    if moment and _reaches(life, backup, moment):
        words += ["--until", moment.time]
        # Erasures that met the backup may have wiped entries from before the moment.
        cut = dataclasses.replace(moment.cut, ended=backup.cut.ended)
        erased = erased_between(life, cut, backup.cut)
    if life.dice.random() < 0.6:
        words += save_erasures(life) if life.dice.random() < 0.5 else _fetching(life)
        erased = erased_between(life, cut, None)
    said = make(life, node, "journal restore", words)
    if words == ["--from", backup.path]:
        views.check_restored(life, f"{backup.path}/shards.db", node.journal)
    if "--until" in words:
        # The backup has the entries that were retained at its end, not at that moment.
        life.cluster.note_beginnings([node])
    is_silent = backup.has_pins and "No longer pinned" not in said.output + said.errors
    life.judge.expect("operator-choices", not is_silent, f"the nodes that shards were pinned to are gone, and {said}")
    go_on_with(life, node, cut, erased, was_paused=was_paused, said=said)


def _reaches(life: Life, backup: Backup, moment: Moment) -> bool:
    """A moment is too early only if a shard was trimmed."""
    words = ["--from", backup.path, "--data", "nowhere", "--until", moment.time, *NO_LIST]
    result = life.cluster.run("journal restore", *words, "--dry-run", "--json")
    is_trimmed = any(first > 1 for first, _ in _extents(f"{backup.path}/shards.db"))
    is_right = result.code == 0 or (result.error_code == "too-early" and is_trimmed)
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


def _copy_any_node(life: Life) -> str:
    """Under load, and often while the node catches up, so that its shards are at different moments."""
    node, path = life.dice.choice(life.cluster.nodes), f"copy{life.customers.number()}"
    time.sleep(life.dice.uniform(0.3, 1))
    with node.lock:
        if life.dice.random() < 0.7:
            node.send(signal.SIGSTOP)
            time.sleep(life.dice.uniform(0.2, 1.5))
            node.send(signal.SIGCONT)
            time.sleep(life.dice.uniform(0, 0.1))
        if life.dice.random() < 0.4:
            words = ["--partial", "--data", node.folder, "--to", path]
            life.cluster.operate_on_files("journal backup", *words, is_done=exists(path))
            return path
        node.send(signal.SIGSTOP)
        shell(life.judge, f"cp -a {node.folder} {path}")
        node.send(signal.SIGCONT)
    return f"{path}/journal.db"


def _has_replaced_entries(life: Life, path: str) -> bool:
    """The model places commands by their receipts, so it cannot follow entries that the cluster has dropped."""
    rows = "SELECT group_id, log_index, j.term FROM journal AS j JOIN groups USING (replica) WHERE log_index"
    kept = {row for node in life.cluster.nodes for row in query(node.journal, f"{rows} <= commit_index")}
    return not kept.issuperset(query(path, f"{rows} > commit_index"))


def _restorable_cut(life: Life, path: str, before: Moment, ended: float) -> Cut | None:
    """What a restore of the copy keeps; None if it is refused, or if the model cannot follow it."""
    result = life.cluster.run("journal restore", "--from", path, "--data", "nowhere", *NO_LIST, "--dry-run", "--json")
    extents = query(path, "SELECT shard, first_index, last_index FROM shard_status WHERE shard != 'directory'")
    views.check_atomic(life, [views.Views(path)])
    lacks_shards = len(extents) < len(life.cluster.log_ends()) - 1
    may_refuse = lacks_shards or any(first > 1 for _, first, _ in extents)
    is_right = result.code == 0 or (result.error_code == "shards-missing" and may_refuse)
    life.judge.expect("backup-complete", is_right, str(result))
    if result.code or lacks_shards or not all(last for *_, last in extents) or _has_replaced_entries(life, path):
        return None
    ends = {shard: last for shard, _, last in extents} | result.json.get("cutBack", {})
    has_moment = all(ends.get(shard, 0) >= entry for shard, entry in before.cut.entries.items())
    return Cut(ends, before.cut.began, ended) if has_moment else None


def _go_on_with_copy(life: Life, path: str, cut: Cut) -> None:
    node, erased = life.cluster.new_node(), list[Entity]()
    if life.dice.random() < 0.3:
        export = f"export{life.customers.number()}.jsonl"
        life.cluster.operate_on_files("journal export", "--from", path, "--to", export, is_done=exists(export))
        said = make(life, node, "journal import", ["--from", export])
    else:
        words = ["--from", path]
        if life.dice.random() < 0.5:
            words += save_erasures(life)
            erased = erased_between(life, cut, None)
        said = make(life, node, "journal restore", words)
    # The copy has the entries that were retained at its own end.
    life.cluster.note_beginnings([node])
    go_on_with(life, node, cut, erased, was_paused=life.is_paused, said=said)


def restore_a_journal(life: Life) -> None:
    """From the copy of any node at any moment; if that cannot be used, of a whole node at rest."""
    before = life.moments[-1] if life.moments and life.cluster.is_upgraded else None
    early = _copy_any_node(life) if before else None
    ended = time.monotonic()
    moment = rest(life)
    if before and early and (cut := _restorable_cut(life, early, before, ended)):
        _go_on_with_copy(life, early, cut)
    elif source := _whole_node(life):
        path, node = f"journal{life.customers.number()}.db", life.cluster.new_node()
        life.cluster.operate_on_files("journal backup", "--data", source.folder, "--to", path, is_done=exists(path))
        _check_copy(life, path, moment.cut, life.cluster.trimmable(life.cluster.log_ends()))
        said = make(life, node, "journal restore", ["--from", path])
        views.check_restored(life, path, node.journal)
        go_on_with(life, node, moment.cut, [], was_paused=life.is_paused, said=said)


def export_and_import(life: Life) -> None:
    """From a node, or from a backup that is taken under load."""
    is_of_backup = life.dice.random() < 0.5
    if is_of_backup:
        back_up(life)
    cut, was_paused = rest(life).cut, life.is_paused
    if not is_of_backup and (source := _whole_node(life)):
        words = ["--data", source.folder]
    else:
        if not is_of_backup:
            take_backup(life)
        words, cut = ["--from", life.backups[-1].path], life.backups[-1].cut
    path, node = f"export{life.customers.number()}.jsonl", life.cluster.new_node()
    life.cluster.operate_on_files("journal export", *words, "--to", path, is_done=exists(path))
    said = make(life, node, "journal import", ["--from", path])
    go_on_with(life, node, cut, [], was_paused=was_paused, said=said)
