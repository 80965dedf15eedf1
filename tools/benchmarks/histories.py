"""The part of tools/measure that scans the histories of counters and ledgers with `sqlite3`."""

from collections.abc import Callable
from functools import partial
from pathlib import Path

from processes import output_of, timed
from report import Run
from same_job import KeyedPostgres
from systems import Holdfast

EVENTS_EACH = 10
FILL = """
    INSERT INTO keyed_events SELECT 'bench-' || id, revision, revision, '{{"incremented":{{"by":1}}}}', revision
    FROM generate_series(1, {each}) AS revision, generate_series(1, {entities}) AS id"""
# For each question, the queries for a view and for PostgreSQL. Both must give the number of events.
QUESTIONS = {
    "sum": (
        "SELECT sum(amount) FROM {view}",
        "SELECT sum((event::json->'incremented'->>'by')::bigint) FROM keyed_events"),
    "filter by time": (
        "SELECT count(*) FROM {view} WHERE time >= '2020'",
        "SELECT count(*) FROM keyed_events WHERE recorded_at >= '2020-01-01'")}


def _fill(run: Run, kind: str, entities: int) -> Path:
    """Returns a backup of a cluster that has only these events."""
    backup = run.folder / f"{kind}-history"
    with Holdfast(run, 1) as node:
        for _ in range(EVENTS_EACH):
            node.touch(entities, send=(kind, "add", '{"by":1}'), callers=1024)
        node.command("cluster", "backup", "--to", backup, "--timeout", 120)
    return backup / "shards.db"


def histories(run: Run) -> None:
    """Scans of a million events in the views of a backup, against the same scans of a table in PostgreSQL."""
    entities = run.size(100_000)
    files = {f"{kind}_history": _fill(run, kind, entities) for kind in ("counter", "ledger")}

    def seconds(query: Callable[[], str]) -> float:
        results: list[str] = []
        duration = timed(lambda: results.append(query()))
        if int(results[0]) != entities * EVENTS_EACH:
            raise RuntimeError(f"a query gives {results[0]}")
        return duration

    with KeyedPostgres(run, 1) as postgres:
        postgres.psql("-c", FILL.format(each=EVENTS_EACH, entities=entities), "-c", "VACUUM ANALYZE keyed_events")
        for question, (ours, theirs) in QUESTIONS.items():
            for view, file in files.items():
                scan = partial(output_of, "sqlite3", "-readonly", file, ours.format(view=view))
                times = [(seconds(scan), seconds(partial(postgres.psql, "-c", theirs))) for _ in run.rounds]
                run.figure(f"{question} over `{view}`, s", [own for own, _ in times])
                run.figure(f"{question} over `{view}`, against PostgreSQL", [other / own for own, other in times])
