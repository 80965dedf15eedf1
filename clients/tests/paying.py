"""The load and the check for service.py: `paying.py call PORT` and `paying.py check`.

The load is killed with the service, so it notes each answer in a file, and then repeats only the calls without one.
"""

import collections
import contextlib
import http.client
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from holdfast import Client, Refused

CALLS = int(os.environ["CALLS"])
# Each 900 calls have three new organisations. The first runs out of credits, the second of its own quota, and the
# third's two users of theirs.
KINDS = [("poor", 1_500, 20), ("large", 100_000, 20), ("small", 100_000, 2)]
CREDITS = {f"{name}{part}": credits for part in range((CALLS + 899) // 900) for name, credits, _ in KINDS}
ANSWERS = Path("answers.txt")

client = Client(os.environ["HOLDFAST_URLS"], timeout=120)


def parts(number: int) -> tuple[str, str, str]:
    """A call's organisation, user and prompt. The model fails on an empty prompt."""
    name, _, users = KINDS[number % 3]
    return f"{name}{number // 900}", f"user{number // 3 % users}", "x" * (number * 7 % 44)


def answers() -> dict[int, int]:
    lines = ANSWERS.read_text().splitlines() if ANSWERS.exists() else []
    return {int(number): int(status) for number, status in map(str.split, lines)}


def call(number: int, port: int) -> None:
    org, user, prompt = parts(number)
    status = 0
    while status not in (200, 402, 502):
        time.sleep(0.1)
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("POST", f"/chat/{org}/{user}?call=call-{number}&day=2026-12-31&prompt={prompt}")
            status = connection.getresponse().status
    if number % 10 == 0:
        with contextlib.suppress(Refused):
            client.ledger(f"credit:@{org}").add(
                {"by": -5, "min": 0, "also": [{"id": "credit:fund", "by": 5}]}, key=f"gift-{number}"
            )
    with ANSWERS.open("a") as file:
        file.write(f"{number} {status}\n")


def call_all(port: int) -> None:
    for org, amount in CREDITS.items():
        client.ledger(f"credit:@{org}").add({"by": amount}, key="top-up")
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda number: call(number, port), sorted(set(range(CALLS)) - set(answers()))))


def check_limits(id: str, events: list[Any]) -> None:
    """Replays the holds, as the service's limits are not in the events."""
    holds: dict[str, int] = {}
    limit = 0 if id.startswith("credit:") else 500 if ":user" in id else 5_000
    for event in events:
        data = event["data"]
        if event["type"] == "reserved":
            holds[data["hold"]] = data["estimate"]
            by_call = {name.split("~")[1]: estimate for name, estimate in holds.items()}
            assert (data["balance"] + sum(by_call.values()) - limit) * data["estimate"] <= 0, (id, event, holds)
        elif event["type"] in ("settled", "released", "expired"):
            holds.pop(data["hold"], None)
    assert not holds, (id, holds)
    assert sum(event["data"]["by"] for event in events) == client.ledger(id).balance()["balance"], id


def check() -> None:
    deadline = time.monotonic() + 40
    while client.ledger.aggregate(sum="held")["sum"]:
        assert time.monotonic() < deadline, "a hold stays"
        time.sleep(0.2)
    histories: dict[str, list[Any]] = collections.defaultdict(list)
    for event in client.ledger.events():
        histories[event["id"]].append(event)
    for id, events in histories.items():
        check_limits(id, events)
    types = collections.Counter(event["type"] for events in histories.values() for event in events)
    assert not types["undelivered"]

    statuses = answers()
    assert len(statuses) == CALLS and set(statuses.values()) == {200, 402, 502}
    total = 0
    for org in CREDITS:
        charges = [event for event in histories[f"credit:@{org}"] if event["type"] == "settled"]
        costs = {int(event["requestID"].removeprefix("settle:call-")): -event["data"]["by"] for event in charges}
        assert len(costs) == len(charges), f"a call of {org} was charged twice"
        assert all(cost == len(parts(number)[2]) > 0 for number, cost in costs.items())
        served = {number for number, status in statuses.items() if status == 200 and parts(number)[0] == org}
        assert served == set(costs), served ^ set(costs)
        spent = sum(costs.values())
        assert client.counter.aggregate(sum="balance", prefix=f"usage:{org}:")["sum"] == spent
        assert client.ledger.aggregate(sum="balance", prefix=f"quota:@{org}:user")["sum"] == spent
        assert client.ledger.aggregate(sum="balance", prefix=f"quota:@{org}:2")["sum"] == spent
        total += spent
    assert client.ledger.aggregate(sum="balance", prefix="credit:")["sum"] == sum(CREDITS.values()) - total
    print(f"{total} credits spent; answers {dict(collections.Counter(statuses.values()))}; events {dict(types)}")


if __name__ == "__main__":
    if sys.argv[1] == "call":
        call_all(int(sys.argv[2]))
    else:
        check()
