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
CALLS_EACH = 40
ENDS = Path("ends.json")

client = Client(os.environ["HOLDFAST_URLS"], timeout=300)


def read(port: int, call: str, count: int) -> list[tuple[str, str]]:
    """Hangs up after so many lines, and asks again if it breaks off before that. Returns how each request has ended."""
    ends: list[tuple[str, str]] = []
    while True:
        time.sleep(0.1)
        request = f"{call}-{len(ends)}"
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=300)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("POST", f"/chat/acme?call={request}&prompt={'+'.join('a' * WORDS)}")
            with connection.getresponse() as response:
                assert response.status != 402, request
                lines = [response.readline() for _ in range(count)]
                if response.status == 200 and all(lines):
                    return [*ends, (request, "finished" if b"[DONE]\n" in lines else "left")]
        ends.append((request, "broken"))


def read_all(port: int, seed: str) -> None:
    client.ledger("credit:@acme").add({"by": CREDIT}, key="top-up")

    def reader(name: int) -> list[tuple[str, str]]:
        dice = random.Random(f"{seed}-{name}")
        calls = [f"{name}-{number}" for number in range(CALLS_EACH)]
        return [end for call in calls for end in read(port, call, dice.choice([dice.randint(0, WORDS), WORDS + 1]))]

    with ThreadPoolExecutor(READERS) as threads:
        ENDS.write_text(json.dumps(dict(itertools.chain(*threads.map(reader, range(READERS))))))


def check() -> None:
    ledger = client.ledger("credit:@acme")
    deadline = time.monotonic() + 120
    while ledger.balance()["held"]:
        assert time.monotonic() < deadline, "a hold stays"
        time.sleep(0.2)
    ends = json.loads(ENDS.read_text())
    events = list(ledger.events())
    charges = [event for event in events if event["type"] == "settled"]
    costs = {event["data"]["note"]: -event["data"]["by"] for event in charges}
    assert len(costs) == len(charges), "a call was charged twice"
    assert all(call in ends and 0 <= cost <= WORDS for call, cost in costs.items())
    assert {costs.get(call) for call, end in ends.items() if end == "finished"} == {WORDS}
    assert ledger.balance()["balance"] == CREDIT - sum(costs.values())
    print(f"calls {dict(Counter(ends.values()))}; events {dict(Counter(event['type'] for event in events))}")


if __name__ == "__main__":
    if sys.argv[1] == "read":
        read_all(int(sys.argv[2]), sys.argv[3])
    else:
        check()
