#!/usr/bin/env python3
"""Copies the events of a kind into a table of another database, each exactly once.

    feed-to-postgresql.py http://127.0.0.1:7480 counter dbname=shop        PostgreSQL, by psycopg 3
    feed-to-postgresql.py http://127.0.0.1:7480 counter shop.db            SQLite

Rows and position are one transaction, so kill it whenever you like, and start it again.
Put what you make of the events where the INSERT is.
"""
import http.client
import json
import os
import sys
import time
import urllib.error
import urllib.request
from typing import Any

url, kind, name = sys.argv[1:4]
database: Any
if name.endswith(".db"):
    import sqlite3
    database, mark = sqlite3.connect(name), "?"
else:
    import psycopg
    database, mark = psycopg.connect(name), "%s"


def run(statement: str, *values: object) -> Any:
    return database.execute(statement.replace("?", mark), values)


def page(after: str) -> Any:
    fields = {"Content-Type": "application/json"}
    if "HOLDFAST_TOKEN" in os.environ:
        fields["Authorization"] = "Bearer " + os.environ["HOLDFAST_TOKEN"]
    body = json.dumps({"after": after or None, "limit": 1000}).encode()
    with urllib.request.urlopen(urllib.request.Request(f"{url}/v1/events/{kind}", body, fields), timeout=30) as answer:
        return json.load(answer)


run("CREATE TABLE IF NOT EXISTS positions(kind TEXT PRIMARY KEY, position TEXT NOT NULL)")
run("""CREATE TABLE IF NOT EXISTS events(
    kind TEXT, id TEXT, revision BIGINT, type TEXT, data TEXT, PRIMARY KEY(kind, id, revision))""")
run("INSERT INTO positions VALUES (?, '') ON CONFLICT DO NOTHING", kind)
position = run("SELECT position FROM positions WHERE kind = ?", kind).fetchone()[0]
database.commit()
while True:
    try:
        news = page(position)
    except urllib.error.HTTPError as error:
        if error.code < 500:
            # What the position says is gone, or of another history: docs/guides/lists-and-feeds.md.
            sys.exit(error.read().decode())
        time.sleep(1)
        continue
    except (OSError, ValueError, http.client.HTTPException):
        time.sleep(1)  # The node is away, or went away in the middle of its answer.
        continue
    if news["events"]:
        update = "UPDATE positions SET position = ? WHERE kind = ? AND position = ?"
        if run(update, news["position"], kind, position).rowcount != 1:
            sys.exit("another process has moved the position: one is enough")
        for event in news["events"]:
            row = kind, event["id"], event["revision"], event.get("type"), json.dumps(event["data"])
            run("INSERT INTO events VALUES (?, ?, ?, ?, ?)", *row)
        database.commit()
        position = news["position"]
    if not news["more"]:
        time.sleep(0.2)
