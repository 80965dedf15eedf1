"""Holds what the cluster serves against the model: states, feeds, timers, workers, receipts and read models.

Each function returns the first problem that it finds. No customer is sending meanwhile.
"""

import itertools
import json
import re
import sqlite3
import time
import urllib.parse
from collections import defaultdict
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from typing import Any

from .cluster import query
from .life import Life
from .model import Command, Entity, Model, Outcome, Receipt
from .workers import Worker

# What an event adds to a balance, for each cent that it names.
GAINS = {"deposited": 1, "returned": 1, "withdrawn": -1, "paidOut": -1, "sent": -1}
EVENTS = {
    "deposit": {"deposited"},
    "withdraw": {"withdrawn", "paidOut"},
    "transfer": {"sent"},
    "close": {"closed"},
    "place": {"placed"},
    "pay": {"paid"},
    "increment": {"incremented"},
    "add": {"incremented", "added"},
    "reserve": {"reserved"},
    "settle": {"settled"},
    "release": {"released"},
    "set": {"incremented"},
}


def states(life: Life, kind: str) -> dict[Entity, Any]:
    return {entity: row["state"] for entity, row in listed(life, kind).items()}


def listed(life: Life, kind: str) -> dict[Entity, Any]:
    found: dict[Entity, Any] = {}
    after = ""
    while True:
        page = life.cluster.get(f"/v1/entities/{kind}?limit=1000{after}")
        found |= {Entity(kind, entity["id"]): entity for entity in page["entities"]}
        if page["next"] is None:
            return found
        after = f"&after={urllib.parse.quote(page['next'], safe='')}"


def feed(life: Life, kind: str, wish: str = "") -> list[Any]:
    events: list[Any] = []
    after = ""
    while True:
        page = life.cluster.get(f"/v1/events/{kind}?limit=1000{wish}{after}", unless="position-gone")
        if page is None:
            events, after = [], ""
            continue
        events += page["events"]
        if not page["more"]:
            return events
        after = f"&after={page['position']}"


def balances(life: Life) -> str | None:
    if messages := [item for item in life.cluster.get("/v1/outbox?kind=account")["items"] if item["type"] == "message"]:
        return f"{len(messages)} messages do not arrive, such as {messages[0]}"
    served = states(life, "account")
    for account in sorted({*served, *life.model.entities("account")}):
        state, expected = served.get(account, {"balance": 0, "inFlight": 0}), life.model.balance(account)
        if state is None or state["inFlight"] or state["balance"] not in expected:
            return f"{account} must have {expected} and nothing in flight, and is {state}"
    return None


def current_values(life: Life) -> str | None:
    """Of one node that has all shards. Counters may expire between the two looks."""
    shards = {shard["shard"] for shard in life.cluster.status()["shards"]}
    for node in life.cluster.nodes:
        if shards <= {shard for (shard,) in query(node.journal, "SELECT shard FROM shard_status")}:
            for kind in ("counter", "ledger"):
                served = {
                    (each.id, row["state"]["balance"], row["revision"]) for each, row in listed(life, kind).items()
                }
                if different := served ^ set(query(node.journal, f"SELECT entity, balance, revision FROM {kind}s")):
                    return f"the view {kind}s of {node.journal} and the list differ in {sorted(different, key=str)[:4]}"
            ledgers = {(each.id, state["held"], state["available"]) for each, state in states(life, "ledger").items()}
            if different := ledgers ^ set(query(node.journal, "SELECT entity, held, available FROM ledger_balances")):
                return f"the view ledger_balances of {node.journal} and the list differ in {list(different)[:4]}"
            break
    return None


def orders(life: Life, *, awaits_timers: bool) -> str | None:
    now, served = time.monotonic(), states(life, "order")
    for order in sorted({*served, *life.model.entities("order")}):
        status, expected = (served.get(order) or {}).get("status"), life.model.statuses(order)
        if expected == {"expired"} and not awaits_timers:
            placed = life.model.history(order)[0]
            expected |= (
                {"placed"} if now < placed.answered + placed.body["expiresAfterMilliseconds"] / 1000 + 1 else set()
            )
        if status not in expected:
            return f"{order} must be {' or '.join(map(str, expected))}, and is {status}"
    return None


def timers_of(life: Life, order: Entity) -> list[Any]:
    return list(life.cluster.get("/v1/entity/timers", body={"kind": order.kind, "id": order.id})["timers"])


def timers(life: Life) -> str | None:
    """Of some orders that have long to pay."""
    waiting = [order for order in life.model.entities("order") if life.model.statuses(order) == {"placed"}]
    for order in life.dice.sample(waiting, min(len(waiting), 20)):
        listed = timers_of(life, order)
        if len(listed) not in (counts := life.model.timer_counts(order)):
            return f"{order} must have {' or '.join(map(str, counts))} timers, and has {listed}"
    return None


def missing(
    recorded: Iterable[tuple[Command, Receipt]], events: Iterable[Any], trimmed: Mapping[str, int]
) -> str | None:
    """Looks for each command among events in the form of a feed."""
    by_place = {(event["shard"], event["index"]): event for event in events}
    wanted = [(command, receipt) for command, receipt in recorded if receipt.entry > trimmed.get(receipt.shard, 0)]
    absent = [command for command, receipt in wanted if (receipt.shard, receipt.entry) not in by_place]
    if absent:
        return f"{len(absent)} of {len(wanted)} retained commands are missing, such as {absent[0]}"
    for command, receipt in wanted:
        event = by_place[receipt.shard, receipt.entry]
        is_same = (event["id"], event["revision"]) == (command.entity.id, receipt.revision)
        if not is_same or event["type"] not in EVENTS[command.name] or event["data"].get("cents", 0) != command.cents:
            return f"in the place of {command} is {str(event)[:300]}"
    return None


def _unwanted(model: Model, events: Iterable[Any]) -> tuple[str, str] | None:
    """The claim and the problem, for an event that must not exist."""
    by_key = {(command.key, command.entity.id): command for command in model.all_commands()}
    places: dict[tuple[str, str], int] = {}
    for event in events:
        # The commands of an atomic request share their key.
        key = (event.get("requestID", ""), event["id"])
        if not re.match(r"(auto~\d+-)?k", key[0]):
            continue
        command, text = by_key.get(key), str(event)[:200]
        if command is None or model.is_erased(command):
            return "feed", f"the command of {text} was erased, or undone by a restore or recovery"
        if command.outcome in (Outcome.REFUSED, Outcome.NOTHING):
            return "nothing-happened", f"{command} has made {text}"
        if places.setdefault(key, event["index"]) != event["index"]:
            return "feed", f"{command} is in entries {places[key]} and {event['index']}"
    return None


def _history(model: Model, entity: Entity, events: list[Any], is_whole: bool) -> str | None:
    revisions = [event["revision"] for event in events]
    # An upcast may make two events of one.
    if any(later - earlier not in (0, 1) for earlier, later in itertools.pairwise(revisions)):
        return f"the revisions of {entity} are {revisions[:100]}"
    if not is_whole or any(command.outcome is Outcome.UNKNOWN for command in model.history(entity)):
        return None
    if entity.kind == "counter":
        sums = itertools.accumulate(event["data"]["by"] for event in events)
        sum_at = dict(zip(revisions, sums, strict=True))
        for command in model.history(entity):
            if command.receipt and (found := sum_at.get(command.receipt.revision)) != command.balances[1]:
                return f"{command} has left {command.balances[1]}, and the events make {found}"
        return None
    if entity.kind == "order":
        types = [event["type"] for event in events]
        if types not in (["placed"], ["placed", "paid"], ["placed", "expired"]):
            return f"the events of {entity} are {types}"
        placed, ended = (datetime.fromisoformat(events[index]["recordedAt"]) for index in (0, -1))
        allowed = timedelta(milliseconds=model.history(entity)[0].body["expiresAfterMilliseconds"])
        return f"{entity} expired after {ended - placed}" if "expired" in types and ended - placed < allowed else None
    gains = [GAINS.get(event["type"], 0) * event["data"].get("cents", 0) for event in events]
    balance_at = dict(zip(revisions, itertools.accumulate(gains), strict=True))
    if min(balance_at.values()) < 0 or sum(gains) not in model.balance(entity):
        return f"the events of {entity} make {sum(gains)}, and at the least {min(balance_at.values())}"
    for command in model.history(entity):
        if command.receipt and command.name != "close" and command.reply != balance_at.get(command.receipt.revision):
            return f"{command} replied {command.reply}, and the events make {balance_at.get(command.receipt.revision)}"
    return None


def feeds(life: Life, kind: str) -> str | None:
    events = feed(life, kind)
    trimmed = life.cluster.trimmable(life.cluster.log_ends())
    return wrong_events(life, kind, events, trimmed, is_whole=life.settings.retain is None)


def entity_events(life: Life, entity: Entity) -> str | None:
    """What `sqlite3` shows of one entity, in every journal that this release has opened."""
    trimmed = life.cluster.trimmable(life.cluster.log_ends())
    names = ("shard", "index", "id", "revision", "type", "requestID", "data")
    columns = """shard, "index", entity, revision, type, coalesce(request_id, ''), data"""
    # One statement, so that both views show the same moment.
    both = " UNION ALL ".join(
        f"SELECT '{view}', {columns} FROM {prefix}{view} WHERE kind = ?1 AND entity = ?2"
        for prefix, view in (("local_", "entity_events"), ("", "events"))
    )
    for node in life.cluster.nodes:
        if not query(node.journal, "SELECT 1 FROM sqlite_schema WHERE name = 'local_entity_events'"):
            continue
        rows = query(node.journal, both, entity.kind, entity.id)
        found, scanned = (sorted(row[1:] for row in rows if row[0] == view) for view in ("entity_events", "events"))
        if found != scanned:
            return f"on {node.name}, entity_events has {len(found)} events of {entity}, and events {len(scanned)}"
        events = [dict(zip(names, (*row[:-1], json.loads(row[-1])), strict=True)) for row in found]
        held = {shard for (shard,) in query(node.journal, "SELECT shard FROM shard_status")}
        recorded = [
            (each, each.receipt) for each in life.model.history(entity) if each.receipt and each.receipt.shard in held
        ]
        unwanted = _unwanted(life.model, events)
        if problem := unwanted[1] if unwanted else missing(recorded, events, trimmed):
            return f"in entity_events on {node.name}, {problem}"
    return None


def wrong_events(life: Life, kind: str, events: list[Any], trimmed: Mapping[str, int], *, is_whole: bool) -> str | None:
    if unwanted := _unwanted(life.model, events):
        life.judge.expect("nothing-happened", unwanted[0] != "nothing-happened", unwanted[1])
        return unwanted[1]
    if problem := missing(life.model.recorded(kind), events, trimmed):
        return f"among the events of {kind}, {problem}"
    histories = defaultdict(list)
    for event in events:
        histories[Entity(kind, event["id"])].append(event)
    return next(filter(None, (_history(life.model, *each, is_whole) for each in histories.items())), None)


def renamed_events(life: Life) -> str | None:
    """A filter by an event's present name also finds those that were written under the former one."""
    if life.cluster.bank_version == 1:
        return None
    events = feed(life, "account", "&type=paidOut")
    withdrawals = [each for each in life.model.recorded("account") if each[0].name == "withdraw"]
    return missing(withdrawals, events, life.cluster.trimmable(life.cluster.log_ends()))


def worker(life: Life, worker: Worker) -> str | None:
    """Between two commands of an entity lie the events of its messages, and those may have several."""
    revisions = defaultdict[str, list[int]](list)
    for command, receipt in life.model.recorded(worker.kind):
        if receipt.entry > worker.begins_after.get(receipt.shard, 0):
            revisions[command.entity.id].append(receipt.revision)
    expected = {(name, each) for name, known in revisions.items() for each in range(min(known), max(known) + 1)}
    missed = sorted(expected - worker.seen())
    return f"the worker “{worker.name}” has missed {len(missed)} events, such as {missed[0]}" if missed else None


def receipts(life: Life) -> str | None:
    ids = dict(life.receiver.ids)
    if forbidden := life.forbidden_receipts & set(ids):
        return f"receipts were dropped or paused, and have come for the payments of {sorted(forbidden)} cents"
    if unpaid := set(ids) - life.model.payments_ever():
        return f"receipts have come for {sorted(unpaid)} cents, which nobody has paid"
    if several := {cents: names for cents, names in ids.items() if len(names) > 1}:
        return f"receipts have come under several ids: {several}"
    if shared := {name: amounts for name, amounts in dict(life.receiver.payments).items() if len(amounts) > 1}:
        return f"receipts for different payments have come under one id: {shared}"
    due = [] if life.is_paused else [payment for payment in life.model.receipts_due() if payment.cents not in ids]
    return f"{len(due)} receipts do not come, such as that of {due[0]}" if due else None


def read_models(life: Life) -> str | None:
    if not life.has_read_models:
        return None
    try:
        rows = dict(query("models/balances.db", "SELECT id, cents FROM balances"))
        [(counted,)] = query("models/revenue.db", "SELECT total(orders) FROM revenue")
    except sqlite3.OperationalError as error:
        return f"the read models cannot be read: {error}"
    served = {account.id: state["balance"] for account, state in states(life, "account").items()}
    if differing := sorted(name for name in {*rows, *served} if rows.get(name) != served.get(name)):
        account = Entity("account", differing[0])
        return f"{account} has {served.get(account.id)}, and in the read model {rows.get(account.id)}"
    # The revenue has no handler for erasures, so it has the erased orders that it saw in time.
    least = sum(life.model.statuses(order) == {"paid"} for order in life.model.entities("order"))
    most = len({each.cents for each in life.model.all_commands() if each.name == "pay"} & life.model.payments_ever())
    return None if least <= counted <= most else f"{least} to {most} orders were paid, and the read model has {counted}"
