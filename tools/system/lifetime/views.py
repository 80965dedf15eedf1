"""Holds the SQL views against the model, as the program `sqlite3` shows them: of killed nodes, and of copies."""

import json
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Collection, Sequence
from typing import Any

from . import claims
from .cluster import Node
from .life import Life
from .model import METERS, POOL_PREFIX, Command, Cut, Entity, Outcome, Receipt

_IN_JOURNAL = "FROM journal AS j JOIN groups AS g USING (replica)"
_SHARD = "g.kind || '/' || g.number"
_NEWEST_SECONDS = "coalesce((julianday(newest_entry_at) - julianday('1970-01-01')) * 86400, 0)"
_UNBALANCED_TRANSFERS = " UNION ALL ".join(
    f"""SELECT shard, request_id, min("index") AS first FROM {view} WHERE entity GLOB '{POOL_PREFIX}*'
    GROUP BY shard, request_id HAVING sum(json_extract(data, '$.by')) IS NOT 0"""
    for view in ("events", "unconfirmed_events")
)
_QUERIES = {
    "node": ("node", "FROM file"),
    "peers": ("node", "FROM peers"),
    "status": ("complete, unconfirmed_events, erasures_under_way, shards_missing", "FROM journal_status"),
    "activity": (f"messages_under_way, {_NEWEST_SECONDS}", "FROM journal_status"),
    "shards": ("shard, first_index, commit_index, checkpoint_index, checkpoint_configuration", "FROM shard_status"),
    "events": ('shard, "index", entity, revision, request_id', "FROM events WHERE kind != 'directory'"),
    "unconfirmed": ('shard, "index", entity, revision', "FROM unconfirmed_events"),
    "counter": ("entity, revision, balance", "FROM local_counters"),
    "ledger": ("entity, revision, balance, held, available", "FROM local_ledger_balances"),
    "holds": ("entity, hold, estimate, expires_at", "FROM local_ledger_holds"),
    "changes": ("entity, revision, amount", "FROM local_counter_history"),
    "ledger changes": ("entity, revision, amount", "FROM local_ledger_history"),
    "amounts": (
        "entity, revision, json_extract(data, '$.by'), kind",
        "FROM events WHERE kind IN ('counter', 'ledger')"
        " AND type IN ('incremented', 'added', 'settled', 'windowEnded')",
    ),
    "unbalanced": ("shard, request_id, first", f"FROM ({_UNBALANCED_TRANSFERS})"),
    "erased": (f"{_SHARD}, log_index", f"{_IN_JOURNAL} WHERE type = 2 AND typeof(events) = 'blob'"),
    "members": (f"{_SHARD}, log_index, CAST(events AS TEXT)", f"{_IN_JOURNAL} WHERE type = 1"),
}


class Views:
    """What one file shows in one transaction."""

    def __init__(self, path: str) -> None:
        selects = [f"SELECT json_group_array(json_array({columns})) {rest}" for columns, rest in _QUERIES.values()]
        words = ["sqlite3", "-readonly", "-cmd", ".timeout 30000", path, "; ".join(["BEGIN", *selects])]
        lines = subprocess.run(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=True).stdout.splitlines()
        self.rows: dict[str, list[Any]] = {
            name: [tuple(row) for row in json.loads(line)] for name, line in zip(_QUERIES, lines, strict=True)
        }
        self.path = path
        self.node: int = self.rows["node"][0][0]
        self.status: tuple[int | None, int, int, int | None] = self.rows["status"][0]
        self.messages: int = self.rows["activity"][0][0]
        self.newest_entry_at: float = self.rows["activity"][0][1]
        self.first: dict[str, int] = {row[0]: row[1] for row in self.rows["shards"]}
        self.committed: dict[str, int] = {row[0]: row[2] for row in self.rows["shards"]}
        self._events = {row[:4] for row in self.rows["events"]}
        self._unconfirmed = set(self.rows["unconfirmed"])
        self._erased = set(self.rows["erased"])

    def shows(self, command: Command, receipt: Receipt, *, or_unconfirmed: bool = False) -> bool:
        """Also true if the entry is erased or trimmed."""
        event = (receipt.shard, receipt.entry, command.entity.id, receipt.revision)
        is_gone = event[:2] in self._erased or receipt.entry < self.first[receipt.shard]
        return is_gone or event in self._events or (or_unconfirmed and event in self._unconfirmed)

    def voters(self, shard: str) -> list[list[int]]:
        """Those of the last committed change of members, and of later ones."""
        changes = [row[1:] for row in self.rows["members"] if row[0] == shard]
        changes += [row[3:] for row in self.rows["shards"] if row[0] == shard]
        last = max(index for index, _ in changes if index <= self.committed[shard])
        return [json.loads(members)["voters"] for index, members in changes if index >= last]


def _answered(life: Life) -> list[tuple[Command, Receipt]]:
    return [(each, each.receipt) for each in life.model.all_commands() if each.receipt and each.outcome is Outcome.DONE]


def _uncommitted_event(life: Life, views: Views) -> str | None:
    by_key = {(command.key, command.entity.id): command for command in life.model.all_commands() if command.key}
    for shard, index, entity, _, key in views.rows["events"]:
        if not (command := by_key.get((key, entity))):
            continue
        if command.outcome is Outcome.NOTHING or (command.receipt and command.receipt[:2] != (shard, index)):
            return f"{views.path} shows {command} at entry {index} of {shard}"
    return None


def _hidden_command(answered: list[tuple[Command, Receipt]], journals: list[Views]) -> str | None:
    """A voter whose journal is not among these, or no longer has the shard, may have any command."""
    for shard in {receipt.shard for _, receipt in answered}:
        replicas = {views.node: views for views in journals if shard in views.committed}
        if not replicas:
            continue
        possible = max(replicas.values(), key=lambda views: views.committed[shard]).voters(shard)
        is_alone = all(len(voters) == 1 for voters in possible)
        for command, receipt in (each for each in answered if each[1].shard == shard):
            without = {
                node
                for node, views in replicas.items()
                if not views.shows(command, receipt, or_unconfirmed=not is_alone)
            }
            if all(voters and len(set(voters) - without) <= len(voters) // 2 for voters in possible):
                return f"the voters are {possible}, and the views of {without} lack {command}"
    return None


def _wrong_balance(life: Life, views: Views, cut: Cut, entity: Entity) -> str | None:
    """By the reply to its last command. A timer or a message may have followed."""
    row = next((row[1:] for row in views.rows[entity.kind] if row[0] == entity.id), None)
    erased = max(
        (each.receipt.revision for each in life.model.erasures.get(entity, []) if cut.has(each.receipt)), default=0
    )
    commands = list(life.model.commands[entity])
    kept = {each.receipt.revision: each for each in commands if each.receipt and cut.has(each.receipt)}
    revision = max(kept, default=0)
    if revision <= erased:
        return (
            f"{views.path} shows {entity} as {row}, which was erased at {erased}" if row and row[0] <= erased else None
        )
    last = kept[revision]
    figures = (
        [last.balances[1]]
        if entity.kind == "counter"
        else [last.reply[name] for name in ("balance", "held", "available")]
    )
    if row and (row[0] > revision or row == (revision, *figures)):
        return None
    return f"{views.path} shows {entity} as {row}, and {last} has left {figures} at revision {revision}"


def _wrong_history(views: Views) -> str | None:
    for kind, name in (("counter", "changes"), ("ledger", "ledger changes")):
        if sorted(views.rows[name]) != sorted(row[:3] for row in views.rows["amounts"] if row[3] == kind):
            return f"in {views.path}, {kind}_history differs from the events"
    return None


def _fails(path: str, view: str) -> bool:
    command = ["sqlite3", "-readonly", path, f"SELECT count(*) FROM {view}"]
    result = subprocess.run(command, capture_output=True, text=True)
    return "lacks shards" in result.stderr


def _read_unless_gone(node: Node) -> list[Views]:
    """The operator may be removing or replacing its files."""
    try:
        return [Views(node.journal)] if node.must_run and node.is_ready else []
    except subprocess.CalledProcessError:
        return []


def check_atomic(life: Life, files: list[Views]) -> None:
    """Trimming may remove a part of a request's history, but never a part of its effect."""
    for views in files:
        totals = Counter[str]()
        for entity, _, balance in views.rows["counter"]:
            if entity.startswith(POOL_PREFIX):
                totals[entity.partition(":")[2]] += balance
        life.judge.expect("atomic", not any(totals.values()), f"in {views.path}, the teams' sums are {dict(totals)}")
        for shard, key, index in views.rows["unbalanced"]:
            # The log's first entry may be that of the request's witness.
            is_trimmed = views.first[shard] > 1 and index <= views.first[shard] + 1
            life.judge.expect("atomic", is_trimmed, f"{views.path} has a part of {key} at entry {index} of {shard}")


def check_running(life: Life, node: Node) -> None:
    check_atomic(life, _read_unless_gone(node))


def end_and_read(life: Life, nodes: Sequence[Node], number: signal.Signals = signal.SIGKILL) -> None:
    """Ends the nodes, and looks into the journals before any restart."""
    answered = _answered(life)
    readable = [node for node in nodes if node.is_ready and life.cluster.is_upgraded]
    for node in nodes:
        node.end(number)
    if not readable:
        return
    ended = [Views(node.journal) for node in readable]
    others = [views for node in life.cluster.nodes if node not in nodes for views in _read_unless_gone(node)]
    check_atomic(life, ended + others)
    problems = [_hidden_command(answered, ended + others)]
    for views in ended:
        cut = Cut(views.committed, time.monotonic(), time.monotonic())
        problems += [_uncommitted_event(life, views), _wrong_history(views)]
        problems += [_wrong_balance(life, views, cut, meter) for meter in METERS if meter in life.model.commands]
        lacks_shards = any(receipt.shard not in views.committed for _, receipt in answered)
        if views.status[0] and (views.rows["unconfirmed"] or lacks_shards):
            problems.append(f"{views.path} is called complete, with {views.rows['unconfirmed']} in {views.committed}")
    for problem in filter(None, problems):
        life.judge.expect("views-of-nodes", False, problem)


def check_stopped(life: Life, first_stop_at: float) -> None:
    """A quiet cluster was stopped in the order of its nodes, which must raise no alarm.

    Shards write records of their own, too. A node that stores one after another shard has lost its majority cannot know
    that this shard stands still, so it may count it as missing.
    """
    journals = [Views(node.journal) for node in life.cluster.nodes]
    check_atomic(life, journals)
    shards = {shard for views in journals for shard in views.committed}
    for place, views in enumerate(journals):
        missing, said = len(shards - set(views.committed)), views.status[3]
        stopped = {each.node for each in journals[:place]} if views.newest_entry_at > first_stop_at else set()
        voters = [views.voters(shard)[0] for shard in views.committed if shard != "directory"]
        doubtful = sum(2 * len(stopped.intersection(each)) >= len(each) for each in voters)
        is_right = said in range(missing, missing + doubtful + 1)
        # Only a node that has never had a peer is certain.
        complete: set[int | None] = {0} if said or views.messages else {None} if len(journals) > 1 else {None, 1}
        is_right &= views.status[0] in complete and views.status[1:3] == (0, 0)
        lacks_counters = any(shard.startswith("counter/") for shard in shards - set(views.committed))
        is_right &= _fails(views.path, "counters") == _fails(views.path, "counter_history") == lacks_counters
        life.judge.expect("views-of-nodes", is_right, f"{views.path} lacks {missing} shards, and says {views.status}")


def check_copy(life: Life, path: str, cut: Cut, erased_too: Collection[Entity] = ()) -> None:
    """A backup, a restored journal or a whole fetch. The customers have their answers."""
    views, model = Views(path), life.model
    check_atomic(life, [views])
    complete = 0 if views.messages else None if views.rows["peers"] else 1
    is_right = views.status == (complete, 0, 0, 0) and not _fails(path, "entity_history")
    problems = [None if is_right else f"{path} has {views.messages} messages under way, and says {views.status}"]
    problems.append(_wrong_history(views))
    for entity in model.entities("counter") + model.entities("ledger"):
        # An erasure may take effect before the entry in its receipt.
        is_doubtful = any(
            each.sent < cut.ended and not cut.has(each.receipt) for each in model.erasures.get(entity, [])
        )
        if not is_doubtful and entity not in erased_too:
            problems.append(_wrong_balance(life, views, cut, entity))
    gone = [
        entity
        for entity, erasures in model.erasures.items()
        if all(each.answered < cut.began for each in erasures) and not model.may_be_named(entity)
    ]
    problems += [f"an erased id is in {trace}" for trace in claims.traces(gone, [path])]
    for problem in filter(None, problems):
        life.judge.expect("views-of-copies", False, problem)


def check_restored(life: Life, backup: str, journal: str) -> None:
    """After a restore of everything. With more shards, events are in other ones."""
    before, after = Views(backup), Views(journal)
    for name in ("events", "counter", "ledger", "holds"):
        columns = slice(2, 4) if name == "events" else slice(None)
        different = {row[columns] for row in before.rows[name]} ^ {row[columns] for row in after.rows[name]}
        life.judge.expect("views-of-copies", not different, f"{backup} and {journal} differ in {list(different)[:4]}")


def check_fetched(life: Life, path: str, *, is_selection: bool) -> None:
    """Unless it is a selection, the life is at rest."""
    views = Views(path)
    lacks_events = is_selection or any(first > 1 for first in views.first.values())
    if lacks_events:
        life.judge.expect("views-of-copies", not views.status[0], f"{path} lacks events, and is called complete")
    else:
        check_copy(life, path, Cut(views.committed, time.monotonic(), time.monotonic()))
