#!/usr/bin/env python3
"""The customers of the drill in drill.sh: its load, and the model that judges what is restored.

customers pay                       sends deposits and transfers until SIGTERM, and writes them to payments.json
customers check-cluster --to TIME   the cluster has what was answered by TIME, and its balances are the model's
                      [--exactly]   and it has nothing that was sent after TIME
customers check-events --to TIME    the same for the rows of the view `events`, as JSON on standard input
"""

import argparse
import http.client
import itertools
import json
import random
import signal
import sys
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

ACCOUNTS = [f"account-{number}" for number in range(20)]
PORTS = [7481, 7482, 7483]
PAYMENTS = Path("payments.json")
CUSTOMERS = 4
PAUSE_SECONDS = 0.25
# So much that no transfer is refused.
OPENING_CENTS = 10**9
# A transfer's deposit and receipt follow its answer.
DELIVERY_SECONDS = 5


@dataclass
class Payment:
    """A deposit, or with `to` a transfer. No two have the same amount, so an event's amount names its payment."""

    account: str
    cents: int
    to: str | None
    sent_at: float
    answered_at: float | None = None
    reply: int | None = None

    def send(self, port: int) -> tuple[int, bool, Any]:
        command, body = ("transfer", {"to": self.to}) if self.to else ("deposit", {})
        return request(port, f"{self.account}/{command}", {"cents": self.cents, **body}, key=f"pay-{self.cents}")

    def was_answered_by(self, moment: float) -> bool:
        return self.answered_at is not None and self.answered_at <= moment

    @property
    def events(self) -> list[tuple[str, str, int]]:
        """Account, type and amount; the command's own event first."""
        if not self.to:
            return [(self.account, "deposited", self.cents)]
        steps = [(self.account, "sent"), (self.to, "deposited"), (self.account, "arrived")]
        return [(account, name, self.cents) for account, name in steps]


def request(port: int, path: str, body: object = None, key: str = "") -> tuple[int, bool, Any]:
    """The status, 0 without an answer; whether the answer is a repetition; and its JSON."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=20)
    try:
        if body is None:
            connection.request("GET", f"/v1/entities/account/{path}")
        else:
            headers = {"Content-Type": "application/json", "Idempotency-Key": key}
            connection.request("POST", f"/v1/entities/account/{path}", json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, response.getheader("Idempotent-Replayed") == "true", json.load(response)
    except (OSError, http.client.HTTPException):
        return 0, False, None
    finally:
        connection.close()


def require(condition: object, complaint: str) -> None:
    if not condition:
        sys.exit(f"customers: {complaint}")


def pay() -> None:
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    payments: list[Payment] = []
    amounts = itertools.count(1)

    def make(account: str, cents: int, to: str | None) -> None:
        payments.append(payment := Payment(account, cents, to, sent_at=time.time()))
        while not stop.is_set():
            status, _, answer = payment.send(random.choice(PORTS))
            if status == 200:
                payment.answered_at, payment.reply = time.time(), answer["reply"]
                return
            require(status in (0, 503, 504), f"{payment} got {status} {answer}")
            stop.wait(0.1)

    def customer() -> None:
        while not stop.wait(PAUSE_SECONDS):
            account, other = random.sample(ACCOUNTS, 2)
            make(account, next(amounts), other if random.random() < 0.8 else None)

    for number, account in enumerate(ACCOUNTS):
        make(account, OPENING_CENTS + number, None)
    with ThreadPoolExecutor(CUSTOMERS) as pool:
        for run in [pool.submit(customer) for _ in range(CUSTOMERS)]:
            run.result()
    PAYMENTS.write_text(json.dumps([asdict(payment) for payment in payments]))


def settled_states() -> dict[str, Any]:
    """The accounts, once the transfers that were under way have arrived."""
    end = time.monotonic() + 30
    previous = None
    while True:
        answers = {account: request(PORTS[0], account)[2] for account in ACCOUNTS}
        states = {account: (answer or {}).get("state") for account, answer in answers.items()}
        if states == previous and all(state and state["inFlight"] == 0 for state in states.values()):
            return states
        require(time.monotonic() < end, f"the accounts do not come to rest: {answers}")
        previous = states
        time.sleep(0.2)


def check_cluster(payments: list[Payment], moment: float, is_exact: bool) -> None:
    """Sends every payment again: the cluster repeats its answer to those that it has. So it changes the cluster."""
    states = settled_states()
    with ThreadPoolExecutor(16) as pool:
        answers = list(pool.map(lambda payment: payment.send(PORTS[0]), payments))
    present = []
    for payment, (status, is_repeated, answer) in zip(payments, answers, strict=True):
        require(status == 200, f"{payment} got {status} {answer}")
        if is_repeated:
            present.append(payment)
            require(payment.reply in (None, answer["reply"]), f"{payment} now has the reply {answer['reply']}")
            # Journals count whole milliseconds.
            require(not is_exact or payment.sent_at < moment + 0.001, f"{payment} is there, but is after {moment}")
        else:
            require(not payment.was_answered_by(moment), f"{payment} is lost, but was answered by {moment}")

    money = sum(state["balance"] for state in states.values())
    deposits = sum(payment.cents for payment in present if not payment.to)
    require(money == deposits, f"the accounts have {money} cents, and {deposits} were deposited")
    for account, state in states.items():
        model = [p.cents for p in present if account == (p.to or p.account)]
        model += [-p.cents for p in present if p.to and account == p.account]
        require((state["balance"], state["movements"]) == (sum(model), len(model)), f"{account} is not the model's")
    print(f"== the cluster has {len(present)} of {len(payments)} payments, and its accounts are the model's")


def check_events(payments: list[Payment], moment: float) -> None:
    rows = json.load(sys.stdin)
    revisions: defaultdict[str, list[int]] = defaultdict(list)
    for row in rows:
        revisions[row["entity"]].append(row["revision"])
    for account, numbers in revisions.items():
        require(sorted(numbers) == list(range(1, len(numbers) + 1)), f"{account} has the revisions {sorted(numbers)}")
    found = Counter((row["entity"], row["type"], json.loads(row["data"])["cents"]) for row in rows)
    extra = found - Counter(event for payment in payments for event in payment.events)
    require(not extra, f"these events are there twice, or never happened: {list(extra)}")
    for payment in payments:
        due = payment.events if payment.was_answered_by(moment - DELIVERY_SECONDS) else payment.events[:1]
        if payment.was_answered_by(moment):
            require(all(event in found for event in due), f"an event of {payment} is missing")
    print(f"== the file has {len(rows)} events, each once, from every account's first")


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("task", choices=["pay", "check-cluster", "check-events"])
    parser.add_argument("--to", type=datetime.fromisoformat)
    parser.add_argument("--exactly", action="store_true")
    arguments = parser.parse_args()
    if arguments.task == "pay":
        return pay()
    payments = [Payment(**fields) for fields in json.loads(PAYMENTS.read_text())]
    moment = arguments.to.timestamp()
    recent = [p for p in payments if p.was_answered_by(moment) and not p.was_answered_by(moment - 10)]
    require(recent, f"nothing was answered in the 10 s before {arguments.to}, so the check would prove nothing")
    if arguments.task == "check-events":
        return check_events(payments, moment)
    return check_cluster(payments, moment, arguments.exactly)


if __name__ == "__main__":
    main()
