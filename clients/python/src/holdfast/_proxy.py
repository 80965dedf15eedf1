"""Stands between a test's client and its nodes, and fails the commands that the test chooses."""

from __future__ import annotations

import collections
import contextlib
import http.client
import http.server
import json
import re
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Literal
from urllib.parse import unquote

# Longer than a node keeps a request or an event stream waiting.
_SILENCE_SECONDS = 120
_FIELDS_OF_A_CONNECTION = ("connection", "expect", "transfer-encoding")

# The kind, id and key.
_Command = tuple[str, str, str | None]


@dataclass(frozen=True)
class _Fault:
    # None breaks the connection.
    status: int | None
    reaches_node: bool
    with_retries: bool


class LocalProxy:
    """Passes the requests for its `urls` to the nodes. Each fault takes the next command or batch with commands.

    `with_retries`: repetitions under the same key fail too, until `heal`. Otherwise a client's retry hides the fault.
    """

    def __init__(self, node_urls: Sequence[str]) -> None:
        self._lock = threading.Lock()
        self._waiting: collections.deque[_Fault] = collections.deque()
        self._lasting: dict[_Command, _Fault] = {}
        self._routes: dict[str, Any] = {}
        self._servers = [_Server(self, url) for url in node_urls]
        self.urls = [f"http://127.0.0.1:{server.server_port}" for server in self._servers]
        # How many requests it has failed.
        self.failures = 0
        for server in self._servers:
            threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()

    def drop_next_answer(self, *, reaches_node: bool = True, with_retries: bool = False) -> None:
        """The node executes the command, unless `reaches_node` is false. Then the connection breaks."""
        self._waiting.append(_Fault(None, reaches_node, with_retries))

    def answer_next_with(
        self, status: Literal[503, 504], *, reaches_node: bool | None = None, with_retries: bool = False
    ) -> None:
        """With 504, the node executes the command, unless `reaches_node` is false. With 503, it never does."""
        if status not in (503, 504):
            raise ValueError(f"the status must be 503 or 504, not {status!r}")
        if status == 503 and reaches_node:
            raise ValueError("503 says that nothing happened, so the command cannot reach the node: use 504")
        self._waiting.append(_Fault(status, status == 504 if reaches_node is None else reaches_node, with_retries))

    def heal(self) -> None:
        """Ends all faults, also those that have not struck yet."""
        with self._lock:
            self._waiting.clear()
            self._lasting.clear()

    def _close(self) -> None:
        for server in self._servers:
            server.shutdown()
            server.server_close()

    def _take_fault(self, commands: Sequence[_Command]) -> _Fault | None:
        with self._lock:
            fault = next((self._lasting[command] for command in commands if command in self._lasting), None)
            if not fault and commands and self._waiting:
                fault = self._waiting.popleft()
                if fault.with_retries:
                    self._lasting |= {(kind, id, key): fault for kind, id, key in commands if key is not None}
            self.failures += fault is not None
            return fault

    def _is_query(self, kind: str, name: str, node: http.client.HTTPConnection) -> bool:
        """A query by POST looks like a command, but only queries also take GET."""
        if not self._routes:
            node.request("GET", "/openapi.json")
            self._routes = json.load(node.getresponse()).get("paths", {})
        return "get" in self._routes.get(f"/v1/entities/{kind}/{{id}}/{name}", {})


class _Server(http.server.ThreadingHTTPServer):
    request_queue_size = 1_024

    def __init__(self, proxy: LocalProxy, node_url: str) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.proxy = proxy
        self.node_address = node_url.removeprefix("http://")


class _Handler(http.server.BaseHTTPRequestHandler):
    """Takes one request on each connection."""

    server: _Server

    def do_POST(self) -> None:
        node = http.client.HTTPConnection(self.server.node_address, timeout=_SILENCE_SECONDS)
        with contextlib.closing(node), contextlib.suppress(OSError, http.client.HTTPException):
            body = self._read_body()
            # A node that is down must not use up a fault.
            node.connect()
            items = self._items(body, node)
            fault = self.server.proxy._take_fault([item for item in items if item])
            if not fault:
                self._pass_on(self._forward(body, node))
                return
            if fault.reaches_node:
                self._forward(body, node).read()
            if fault.status:
                self._fail(fault.status, items)

    def do_GET(self) -> None:
        self.do_POST()

    def do_DELETE(self) -> None:
        self.do_POST()

    def _read_body(self) -> bytes:
        if "Transfer-Encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline().split(b";")[0], 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        http.client.parse_headers(self.rfile)
        return body

    def _items(self, body: bytes, node: http.client.HTTPConnection) -> list[_Command | None]:
        """The request's commands, with None for each read in a batch."""
        if self.path.partition("?")[0] == "/v1/batch":
            with contextlib.suppress(ValueError, LookupError, TypeError):
                items = json.loads(body)["requests"]
                return [(each["kind"], each["id"], each.get("key")) if "command" in each else None for each in items]
        if self.path.partition("?")[0] == "/v1/atomic":
            with contextlib.suppress(ValueError, LookupError, TypeError):
                request, key = json.loads(body), self.headers.get("Idempotency-Key")
                return [(request["kind"], each["id"], key) for each in request["commands"] if "command" in each]
        route = re.match(r"/v1/entities/([^/?]+)/([^/?]+)/?([^?]*)", self.path)
        if not route or self.command == "GET" or self.server.proxy._is_query(route[1], route[3], node):
            return []
        return [(route[1], unquote(route[2]), self.headers.get("Idempotency-Key"))]

    def _forward(self, body: bytes, node: http.client.HTTPConnection) -> http.client.HTTPResponse:
        fields = {name: value for name, value in self.headers.items() if name.lower() not in _FIELDS_OF_A_CONNECTION}
        node.request(self.command, self.path, body or None, fields)
        return node.getresponse()

    def _pass_on(self, answer: http.client.HTTPResponse) -> None:
        self._send_head(answer.status, answer.getheaders())
        while chunk := answer.read1(1 << 16):
            self.wfile.write(chunk)

    def _fail(self, status: int, items: Sequence[_Command | None]) -> None:
        document = _error(status)
        if self.path.partition("?")[0] == "/v1/batch":
            statuses = [status if item else 503 for item in items]
            status, document = 200, {"results": [{"status": each, "body": _error(each)} for each in statuses]}
        body = json.dumps(document).encode()
        fields = [("Content-Type", "application/json"), ("Content-Length", str(len(body)))]
        self._send_head(status, [*fields, ("Retry-After", "1")] if status == 503 else fields)
        self.wfile.write(body)

    def _send_head(self, status: int, fields: Sequence[tuple[str, str]]) -> None:
        self.send_response_only(status)
        for name, value in fields:
            if name.lower() not in _FIELDS_OF_A_CONNECTION:
                self.send_header(name, value)
        self.send_header("Connection", "close")
        self.end_headers()


def _error(status: int) -> dict[str, Any]:
    code = "unavailable" if status == 503 else "outcome-unknown"
    return {"error": {"code": code, "message": "the test's proxy has failed this attempt", "requestID": "test"}}
