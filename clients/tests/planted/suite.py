"""`suite.py PORT` runs three tests in a row, one for each route of routes.py. `suite.py check` judges the counters."""

import json
import os
import sys

from customers import ask
from holdfast import Client

CALLS = 15


def test(port: str) -> None:
    for route in ("view", "like", "order"):
        for call in range(CALLS):
            ask("POST", f"http://127.0.0.1:{port}/{route}/call-{call}")


def check() -> None:
    client = Client(os.environ["HOLDFAST_URLS"])
    balances = {name: client.counter(name).balance() for name in ("views", "likes", "orders", "revenue")}
    wrong = {name: balance for name, balance in balances.items() if balance != CALLS}
    print(json.dumps(wrong))
    sys.exit(bool(wrong))


if __name__ == "__main__":
    if sys.argv[1] == "check":
        check()
    else:
        test(sys.argv[1])
