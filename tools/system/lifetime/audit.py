"""Brings a life to rest, and checks the claims."""

import functools
import signal
import time
from datetime import UTC, datetime

from . import archive, books, claims, counters, ledgers, questions, views
from .cluster import Node, query
from .descriptions import DESCRIPTIONS, difference
from .life import Life, Moment
from .model import Entity
from .workers import Worker

# What a journal may have beyond its entries, states and keys: tables, indexes, and rows that are deleted in bulk.
DISK_ALLOWANCE_BYTES = 24 << 20


def audit(life: Life) -> Moment:
    """Follows each step. It ends the step's traffic and trouble."""
    life.crowd.end()
    life.cluster.interruption = None
    for node in life.cluster.nodes:
        life.cluster.await_ready(node)
    replicas = claims.settle(life)
    claims.every_node_answers(life)
    life.judge.eventually("balances", lambda: books.balances(life))
    if life.cluster.is_upgraded:
        life.judge.eventually("ledgers", lambda: ledgers.wrong_balance(life))
    cut = life.model.note_rest(time.monotonic())
    quiet_since = datetime.now(UTC)
    life.judge.eventually("orders", lambda: books.orders(life, awaits_timers=False))
    for kind in ("account", "order", *(["counter"] if life.cluster.is_upgraded else [])):
        life.judge.eventually("feed", functools.partial(books.feeds, life, kind), life.judge.patience / 6)
    balances: dict[Entity, int] = {}
    if life.cluster.is_upgraded:
        counters.check(life)
        life.judge.eventually("current-values", lambda: books.current_values(life))
        balances = questions.check(life)
    claims.choices_are_kept(life)
    # The shards' clocks may differ a little from ours, so the moment needs a margin on both sides.
    time.sleep(max(0, 0.4 - (datetime.now(UTC) - quiet_since).total_seconds()))
    middle = quiet_since + (datetime.now(UTC) - quiet_since) / 2
    claims.nothing_has_moved(life, replicas)
    life.moments.append(Moment(middle.isoformat(timespec="milliseconds").replace("+00:00", "Z"), cut, balances))
    return life.moments[-1]


def audit_followers(life: Life) -> None:
    """Follows some audits: it waits for everything that happens in the background."""
    for worker in life.workers:
        worker.start()
    life.judge.eventually("orders", lambda: books.timers(life), life.judge.patience / 6)
    life.judge.eventually("feed", lambda: books.renamed_events(life), life.judge.patience / 6)
    accounts = life.model.entities("account")
    for account in life.dice.sample(accounts, min(len(accounts), 5)):
        life.judge.eventually("entity-events", functools.partial(books.entity_events, life, account))
    for description in life.dice.sample(DESCRIPTIONS, 2):
        life.judge.eventually("descriptions-agree", functools.partial(difference, life, description))
    for worker in life.workers:
        _await_worker(life, worker)
    life.judge.eventually("receipts", lambda: books.receipts(life))
    life.judge.eventually("read-models", lambda: books.read_models(life))
    claims.erased_ids_are_gone(life)
    claims.memory_is_bounded(life)
    for node in life.cluster.nodes:
        life.judge.eventually("sizes", functools.partial(_disk_excess, life, node))


def _await_worker(life: Life, worker: Worker) -> None:
    """One that is slow gets all the time it needs; one that is stuck does not."""
    seen, since = 0, time.monotonic()
    while (problem := books.worker(life, worker)) and time.monotonic() < since + life.judge.patience:
        time.sleep(0.2)
        if (now_seen := len(worker.seen())) > seen:
            seen, since = now_seen, time.monotonic()
    life.judge.expect("consumers", not problem, problem or "")


def _disk_excess(life: Life, node: Node) -> str | None:
    """By the sizing page: 135 bytes and its JSON for each retained entry, and the states and keys."""
    settings = life.settings
    held = {row[0]: row[1:] for row in query(node.journal, "SELECT shard, first_index, last_index FROM shard_status")}
    predicted = 135 * sum(last - first + 1 for first, last in held.values())
    for command in life.model.all_commands():
        first, _ = held.get(command.receipt.shard, (0, 0)) if command.receipt else (0, 0)
        size = len(command.entity.id) + len(str(command.body))
        predicted += 2 * settings.key_bytes + 100 + (size + 50 if command.name == "place" else 0)
        predicted += size if command.receipt is None or command.receipt.entry >= first else 0
    predicted += sum(200 * load.lines for load in life.model.loads)
    [(used,)] = query(
        node.journal, "SELECT (page_count - freelist_count) * 4096 FROM pragma_page_count, pragma_freelist_count"
    )
    # Pages are not full.
    if used > 1.5 * predicted + DISK_ALLOWANCE_BYTES:
        return f"{node.journal} uses {used:,} bytes, and {predicted:,} are predicted"
    # A backup that is killed holds trimming back for a minute.
    if settings.retain is not None and settings.checkpoint_entries and not life.cluster.commands_killed:
        most = settings.retain + 2 * settings.checkpoint_entries
        for shard, (first, last) in held.items():
            if shard.startswith(settings.trimmed_kinds) and last - first > most:
                return f"{node.name} keeps entries {first} to {last} of {shard}, which every consumer has read"
    return None


def await_copies(life: Life) -> None:
    """Until each journal has committed all that any has."""

    def problem() -> str | None:
        ends = life.cluster.log_ends()
        for node in life.cluster.nodes:
            for shard, committed in query(node.journal, "SELECT shard, commit_index FROM shard_status"):
                if committed < ends.get(shard, 0):
                    return f"{node.name} has {shard} up to entry {committed}, and another node up to {ends[shard]}"
        return None

    life.judge.eventually("settled", problem)


def last_audit(life: Life) -> None:
    """Also stops everything, and looks at the files."""
    life.judge.eventually("orders", lambda: books.orders(life, awaits_timers=True))
    if life.cluster.is_upgraded:
        life.judge.eventually("counters", lambda: counters.unexpired(life))
        life.judge.eventually("ledgers", lambda: ledgers.open_hold(life))
    if life.cluster.archive and life.cluster.archive.began:
        archive.check(life, life.cluster.archive)
    audit_followers(life)
    life.cluster.look("journal verify")
    archive.stop_archiver(life, signal.SIGTERM)
    for worker in life.workers:
        worker.stop()
    first_stop_at = time.time()
    for node in life.cluster.nodes:
        life.cluster.stop(node)
    if life.cluster.is_upgraded:
        views.check_stopped(life, first_stop_at)
    claims.erased_ids_are_gone(life, *(["models"] if life.has_read_models else []))
    verified = life.cluster.run("journal verify", "--data", life.dice.choice(life.cluster.nodes).folder)
    life.judge.expect("verified", verified.code == 0, str(verified))
