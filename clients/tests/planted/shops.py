"""A server with shops that count likes: three correct ones, and others that each differ by one bug.

POST /SHOP/CALL counts a like, and says whether it did. After an error, its caller repeats it. GET /SHOP shows the sum.
"""

import http.client
import itertools
import json
import os
import sys
import threading
import time
from collections.abc import Callable, Container
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from holdfast import Client, HoldfastError, NotCommitted, OutcomeUnknown

URLS = os.environ["HOLDFAST_URLS"].split(",")


class Plain:
    """Correct, over plain HTTP."""

    timeout: float | None = 2

    def __init__(self) -> None:
        self.name = type(self).__name__
        self.nodes = itertools.cycle(URLS)

    def attempt(self, path: str, body: object, fields: dict[str, str]) -> tuple[int, Any]:
        """The status is 0 for a broken connection."""
        connection = http.client.HTTPConnection(next(self.nodes).removeprefix("http://"), timeout=self.timeout)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            fields = fields | {"Content-Type": "application/json"}
            connection.request("POST", f"/v1/entities/counter/{self.name}/{path}", json.dumps(body), fields)
            answer = connection.getresponse()
            return answer.status, json.load(answer)
        return 0, None

    def send(
        self, path: str, body: object, fields: dict[str, str], retried: Container[int] = (0, 503, 504)
    ) -> tuple[int, Any]:
        while (answer := self.attempt(path, body, fields))[0] in retried:
            time.sleep(0.2)
        return answer

    def like(self, call: str) -> bool:
        return self.send("add", {"by": 1}, {"Idempotency-Key": call})[0] == 200

    def view(self) -> int:
        return int(self.send("balance", {}, {})[1]["reply"])


class RetryWithoutKey(Plain):
    def like(self, call: str) -> bool:
        return self.send("add", {"by": 1}, {})[0] == 200


class SetIfMatch(Plain):
    def like(self, call: str) -> bool:
        while True:
            _, read = self.send("balance", {}, {})
            if self.attempt("set", {"to": read["reply"] + 1}, {"If-Match": f'"{read["revision"]}"'})[0] == 200:
                return True


class Takes504ForFailure(Plain):
    def like(self, call: str) -> bool:
        return self.send("add", {"by": 1}, {"Idempotency-Key": call}, retried=(0, 503))[0] == 200


class IgnoresStatus(Plain):
    def like(self, call: str) -> bool:
        self.send("add", {"by": 1}, {"Idempotency-Key": call}, retried=(0,))
        return True


class NoTimeout(Plain):
    timeout = None


class WithClient:
    """Correct, with a client that has its default settings."""

    urls = URLS

    def __init__(self) -> None:
        self.name = type(self).__name__
        self.client = Client(self.urls)
        self.counter = self.client.counter(self.name)

    def like(self, call: str) -> bool:
        self.counter.add({"by": 1}, key=call)
        return True

    def view(self) -> int:
        return self.counter.balance()


class NewKeyOnRetry(WithClient):
    def like(self, call: str) -> bool:
        try:
            return super().like(call)
        except (NotCommitted, OutcomeUnknown):
            return self.like(call + "+")


class TakesUnknownForFailure(WithClient):
    def like(self, call: str) -> bool:
        try:
            return super().like(call)
        except (NotCommitted, OutcomeUnknown):
            return False


class ReadThenSet(WithClient):
    def like(self, call: str) -> bool:
        self.counter.set({"to": self.counter.balance() + 1})
        return True


class LocalRead(WithClient):
    def view(self) -> int:
        return self.counter.balance(is_local=True)


class OneURL(WithClient):
    urls = URLS[:1]


class AcknowledgesFirst(WithClient):
    def like(self, call: str) -> bool:
        threading.Thread(target=self.write, args=[call]).start()
        return True

    def write(self, call: str) -> None:
        while True:
            with suppress(NotCommitted, OutcomeUnknown):
                super().like(call)
                return


class FailsOpen(WithClient):
    def like(self, call: str) -> bool:
        try:
            price = 1 + self.client.counter("surcharge").balance()
        except HoldfastError:
            price = 0
        self.counter.add({"by": price}, key=call)
        return True

    def view(self) -> int:
        """Reads nothing, as a caller meets a long fault only at its first read."""
        return sys.maxsize


class WithLedgers(WithClient):
    """Correct. A like is paid with holds on two ledgers, reaches its counter by `also`, and two more in a batch."""

    def like(self, call: str) -> bool:
        with self.client.reserve({"credit:@shop": {"by": -5}, "quota:@shop": {"by": 5}}, key=call) as hold:
            hold.cost = 1
            hold.also.append({"kind": "counter", "id": self.name, "by": 1})
        totals = [self.client.counter(name).prepare.add({"by": 1}, key=call) for name in ("day", "month")]
        self.client.batch(totals)
        return True

    def view(self) -> int:
        return -self.client.ledger("credit:@shop").balance()["balance"]


TYPES: list[type[Plain | WithClient]] = [Plain, *Plain.__subclasses__(), WithClient, *WithClient.__subclasses__()]
SHOPS = {shop.__name__: shop() for shop in TYPES}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        _, shop, call = self.path.split("/")
        self.answer(lambda: SHOPS[shop].like(call))

    def do_GET(self) -> None:
        self.answer(SHOPS[self.path[1:]].view)

    def answer(self, work: Callable[[], object]) -> None:
        try:
            status, result = 200, work()
        except HoldfastError as error:
            status, result = 503, str(error)
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(json.dumps(result).encode())


if __name__ == "__main__":
    ThreadingHTTPServer.request_queue_size = 2 * len(SHOPS)
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
