"""A server with three routes. `routes.py PORT BUG COUNTER` plants a bug in the command on one counter.

POST /ROUTE/CALL counts a call. After an error, its caller repeats it.
"""

import os
import sys
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from holdfast import Client, HoldfastError, NotCommitted, OutcomeUnknown

PORT, BUG, PLANTED_IN = sys.argv[1:]
COUNTERS = {"view": ["views"], "like": ["likes"], "order": ["orders", "revenue"]}
CLIENT = Client(os.environ["HOLDFAST_URLS"])


def add(name: str, key: str | None) -> None:
    CLIENT.counter(name).add(1, key=key)


def add_eventually(name: str, key: str) -> None:
    while True:
        with suppress(NotCommitted, OutcomeUnknown):
            return add(name, key)


def count(name: str, call: str) -> None:
    match BUG if name == PLANTED_IN else "none":
        case "none":
            add(name, call)
        case "no-key":
            add(name, None)
        case "time-in-key":
            add(name, f"{call}-{int(time.time())}")
        case "responds-first":
            threading.Thread(target=add_eventually, args=[name, call]).start()
        case "ignores-error":
            with suppress(HoldfastError):
                add(name, call)
        case _:
            raise ValueError(BUG)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        _, route, call = self.path.split("/")
        try:
            for name in COUNTERS[route]:
                count(name, call)
            self.send_response_only(200)
        except HoldfastError:
            self.send_response_only(503)
        self.end_headers()
        self.wfile.write(b"{}")


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(PORT)), Handler).serve_forever()
