"""The SQL views of a backup."""

import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from functools import partial

from .calls import JSON, Call, Failed
from .node import Node

VIEWS = [
    *("events", "entity_events", "entity_states", "counters", "ledgers", "events_since_checkpoints", "shard_status"),
    *("open_work", "messages", "timers", "effects"),
]
STATEMENTS = [
    *(f"SELECT * FROM {view} LIMIT 0" for view in VIEWS),
    "SELECT shard, entity, revision, type, data FROM events WHERE kind = 'counter' ORDER BY position",
    "SELECT DISTINCT typeof(\"index\"), typeof(request_id), length(recorded_at) FROM events WHERE kind = 'counter'",
    "SELECT revision, type, data FROM entity_events WHERE entity = 'alice' ORDER BY revision",
    "SELECT sum(json_extract(data, '$.by')) FROM events WHERE entity = 42",
    # A stored state plus the later events, which does not depend on when checkpoints were written.
    "SELECT entity, ifnull(json_extract(state, '$.balance'), 0)"
    " + sum(json_extract(data, '$.by') * (e.revision > ifnull(s.revision, 0))) AS balance"
    " FROM events AS e LEFT JOIN entity_states AS s USING (kind, entity) WHERE kind = 'counter' GROUP BY 1 ORDER BY 1",
    "SELECT shard, last_index - commit_index FROM shard_status WHERE shard LIKE 'counter/%'",
    "SELECT * FROM counters ORDER BY entity",
    "SELECT * FROM ledgers",
    *(f"CREATE TABLE {name} (entity, amount)" for name in ("bill", "balances", "counters", "ledgers")),
]


def calls(node: Node) -> Iterator[Call]:
    for statement in STATEMENTS:
        yield Call(statement, partial(_execute, node, statement))


def _execute(node: Node, statement: str, own: str) -> JSON:
    copy = shutil.copyfile(node.folder / "backup/shards.db", node.folder / f"{own}.db")
    with closing(sqlite3.connect(copy)) as database:
        try:
            cursor = database.execute(statement)
            return [[column[0] for column in cursor.description or []], *cursor]
        except sqlite3.Error as error:
            raise Failed(error.sqlite_errorname, str(error)) from error
