"""The test and the check for shops.py, the same for each shop. The test records what `check` then judges.

`test PORT SHOP…` visits the shops at once until each fault has come.
"""

import http.client
import itertools
import json
import os
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

from holdfast import Client

# Between the 35 seconds of `withhold` and the 60 of `away`.
WAIT_SECONDS_MAX = 55
RECORDS = Path("records.json")


def ask(method: str, url: str) -> Any:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while (left := deadline - time.monotonic()) > 0:
        request = urllib.request.Request(url, method=method)
        with (
            suppress(OSError, ValueError, http.client.HTTPException),
            urllib.request.urlopen(request, timeout=left) as answer,
        ):
            return json.load(answer)
        time.sleep(0.2)
    raise TimeoutError


def visit(url: str) -> tuple[int, list[str]]:
    """Returns how many likes were acknowledged, and the complaints."""
    likes = 0
    complaints = set()
    calls_left = 3
    for call in itertools.count():
        try:
            likes += ask("POST", f"{url}/like-{call}")
            time.sleep(0.4)
            if ask("GET", url) < likes:
                complaints.add("stale")
        except TimeoutError:
            complaints.add("wait")
            break
        # In place of a number of seconds, so that each fault comes once on any machine.
        calls_left -= " away " in Path("progress.log").read_text()
        if not calls_left:
            break
    return likes, sorted(complaints)


def test(port: str, *shops: str) -> None:
    with ThreadPoolExecutor(len(shops)) as threads:
        records = threads.map(visit, [f"http://127.0.0.1:{port}/{shop}" for shop in shops])
    RECORDS.write_text(json.dumps(dict(zip(shops, records, strict=True))))


def check() -> None:
    client = Client(os.environ["HOLDFAST_URLS"])
    failures = {}
    for shop, (likes, complaints) in json.loads(RECORDS.read_text()).items():
        sums = {client.counter(shop).balance()}
        if shop == "WithLedgers":
            sums |= {client.counter(name).balance() for name in ("day", "month")}
            sums |= {abs(client.ledger(name).balance()["balance"]) for name in ("credit:@shop", "quota:@shop")}
        # A like that was given up may have counted.
        if sums != {likes} and "wait" not in complaints:
            complaints.append("count")
        if complaints:
            failures[shop] = complaints
    print(json.dumps(failures))
    sys.exit(bool(failures))


if __name__ == "__main__":
    if sys.argv[1] == "test":
        test(*sys.argv[2:])
    else:
        check()
