"""Tests the service of the guide to streams: `reading.py read PORT SEED`, then `reading.py check`."""

import contextlib
import http.client
import itertools
import json
import os
import random
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from holdfast import Client

WORDS = 5
CREDIT = 1_000_000
READERS = 4
ENDS = Path("ends.json")

client = Client(os.environ["HOLDFAST_URLS"], timeout=300)


def read(port: int, call: str, count: int) -> str:
    """Hangs up after so many lines. Repeats a call that breaks off before that."""
    while True:
        time.sleep(0.1)
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=300)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("POST", f"/chat/acme?call={call}&prompt={'+'.join('a' * WORDS)}")
            with connection.getresponse() as response:
                assert response.status != 402, call
                if response.status == 409:
                    return "paid"
                lines = [response.readline() for _ in range(count)]
                if response.status == 200 and all(lines):
                    return "finished" if b"[DONE]\n" in lines else "left"


def read_all(port: int, seed: str) -> None:
    client.ledger("credit:acme").add({"by": CREDIT}, key="top-up")

    def reader(name: int) -> list[tuple[str, str]]:
        dice = random.Random(f"{seed}-{name}")
        calls = [f"{name}-{number}" for number in range(int(os.environ["CALLS"]) // READERS)]
        return [(call, read(port, call, dice.choice([dice.randint(0, WORDS), WORDS + 1]))) for call in calls]

    with ThreadPoolExecutor(READERS) as threads:
        ENDS.write_text(json.dumps(dict(itertools.chain(*threads.map(reader, range(READERS))))))


def check() -> None:
    ledger = client.ledger("credit:acme")
    deadline = time.monotonic() + 120
    while ledger.balance()["held"]:
        assert time.monotonic() < deadline, "a hold stays"
        time.sleep(0.2)
    ends = json.loads(ENDS.read_text())
    events = list(ledger.events())
    charges = [event for event in events if event["type"] == "settled"]
    costs = {event["requestID"].removeprefix("settle:"): -event["data"]["by"] for event in charges}
    assert len(costs) == len(charges), "a call was charged twice"
    assert all(call in ends and 0 <= cost <= WORDS for call, cost in costs.items())
    assert {costs.get(call) for call, end in ends.items() if end == "finished"} == {WORDS}
    assert all(call in costs for call, end in ends.items() if end == "paid")
    assert ledger.balance()["balance"] == CREDIT - sum(costs.values())
    print(f"calls {dict(Counter(ends.values()))}; events {dict(Counter(event['type'] for event in events))}")


if __name__ == "__main__":
    if sys.argv[1] == "read":
        read_all(int(sys.argv[2]), sys.argv[3])
    else:
        check()
