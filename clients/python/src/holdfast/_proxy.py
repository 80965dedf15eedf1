"""Stands between a test's client and its nodes, and fails the commands that the test chooses."""

from __future__ import annotations

import contextlib
import http.client
import http.server
import json
import re
import threading
import uuid
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, get_args
from urllib.parse import unquote

# Longer than a node keeps a request or an event stream waiting.
_SILENCE_SECONDS = 120
_FIELDS_OF_A_CONNECTION = ("connection", "expect", "transfer-encoding")
_COMMITTED = (200, 202)

_Fault = Literal[
    "unavailable", "unknown-before-commit", "unknown-after-commit", "broken-before-commit", "broken-after-commit"
]


class _Command(NamedTuple):
    kind: str
    id: str
    name: str
    key: str | None


@dataclass(frozen=True)
class _Choice:
    fault: _Fault
    command: str | None = None
    id: str | None = None
    retries: bool = False
    then: Callable[[], object] | None = None

    @property
    def follows_commit(self) -> bool:
        return self.fault.endswith("after-commit")

    @property
    def status(self) -> int | None:
        """None breaks the connection."""
        return None if self.fault.startswith("broken") else 503 if self.fault == "unavailable" else 504

    def matches(self, command: _Command) -> bool:
        return self.command in (None, command.name) and self.id in (None, command.id)

    def __str__(self) -> str:
        return self.fault + (f" for {self.command!r}" if self.command else "") + (f" on {self.id!r}" if self.id else "")


class _Strike(NamedTuple):
    choice: _Choice
    # Of the commands that fail, in their request.
    positions: list[int]


class LocalProxy:
    """Passes the requests for its `urls` to the nodes, and fails commands as `crash-test --faults manual` does."""

    def __init__(self, node_urls: Sequence[str]) -> None:
        self._lock = threading.Lock()
        self._armed: list[_Choice] = []
        self._lasting: dict[_Command, _Choice] = {}
        # What the test has asked for in vain.
        self._problems: list[str] = []
        self._routes: dict[str, Any] = {}
        self._servers = [_Server(self, url) for url in node_urls]
        self.urls = [f"http://127.0.0.1:{server.server_port}" for server in self._servers]
        # How many requests it has failed.
        self.failures = 0
        for server in self._servers:
            threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()

    def fail_next_command(
        self,
        fault: _Fault,
        *,
        command: str | None = None,
        id: str | int | uuid.UUID | None = None,
        retries: bool = False,
        then: Callable[[], object] | None = None,
    ) -> None:
        """Fails the next command that has this name and ID. The test fails at its end if there was none.

        `retries`: repetitions under the same key fail too, until `heal`. Otherwise a client's retry hides the fault.
        `then`: runs in another thread before the sender learns of the failure, as in `then=node.kill`.
        """
        if fault not in get_args(_Fault):
            raise ValueError(f"the fault must be one of {', '.join(get_args(_Fault))}, not {fault!r}")
        if then is not None and not callable(then):
            raise TypeError(f"then must be a function, such as node.kill, not {then!r}")
        with self._lock:
            self._armed.append(_Choice(fault, command, None if id is None else str(id), retries, then))

    def heal(self) -> None:
        """Ends the faults of commands."""
        with self._lock:
            for choice in self._armed:
                self._problems.append(f"{choice} met no command{' that committed' if choice.follows_commit else ''}")
            self._armed.clear()
            self._lasting.clear()

    def _close(self) -> list[str]:
        """Returns what the test has asked for in vain."""
        for server in self._servers:
            server.shutdown()
            server.server_close()
        self.heal()
        return self._problems

    def _strike(self, commands: dict[int, _Command], have_committed: bool) -> _Strike | None:
        """Is asked before a request goes to the node. If nothing fails, it is asked again with what has committed."""
        with self._lock:
            positions = [position for position, command in commands.items() if command in self._lasting]
            choices = [self._lasting[commands[position]] for position in positions]
            choices += [choice for choice in self._armed if any(map(choice.matches, commands.values()))]
            if not choices or (choice := choices[0]).follows_commit != have_committed:
                return None
            self.failures += 1
            if positions:
                return _Strike(choice, positions)
            self._armed.remove(choice)
            struck = {position: command for position, command in commands.items() if choice.matches(command)}
            if choice.retries:
                self._lasting |= {command: choice for command in struck.values() if command.key is not None}
        try:
            if choice.then:
                choice.then()
        except Exception as error:
            self._problems.append(f"what was to follow {choice} has raised {error!r}")
        return _Strike(choice, list(struck))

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
            if commands := self._commands(body, node):
                self._pass_or_fail(body, commands, node)
                return
            answer = self._forward(body, node)
            self._send_head(answer.status, answer.getheaders())
            while chunk := answer.read1(1 << 16):
                self.wfile.write(chunk)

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

    @property
    def _is_batch(self) -> bool:
        return self.path.partition("?")[0] == "/v1/batch"

    def _commands(self, body: bytes, node: http.client.HTTPConnection) -> dict[int, _Command]:
        """By their positions in the request."""
        key = self.headers.get("Idempotency-Key")
        if self._is_batch or self.path.partition("?")[0] == "/v1/atomic":
            with contextlib.suppress(ValueError, LookupError, TypeError):
                request = json.loads(body)
                # The commands of an atomic request share its kind and key.
                shared = {"key": None} if self._is_batch else {"kind": request["kind"], "key": key}
                items = [shared | item for item in request["requests" if self._is_batch else "commands"]]
                return {
                    position: _Command(item["kind"], item["id"], item["command"], item["key"])
                    for position, item in enumerate(items)
                    if "command" in item
                }
        route = re.match(r"/v1/entities/([^/?]+)/([^/?]+)/?([^?]*)", self.path)
        if not route or self.command == "GET" or self.server.proxy._is_query(route[1], route[3], node):
            return {}
        return {0: _Command(route[1], unquote(route[2]), "erase" if self.command == "DELETE" else route[3], key)}

    def _pass_or_fail(self, body: bytes, commands: dict[int, _Command], node: http.client.HTTPConnection) -> None:
        """In a batch, a status fails only the commands that the fault has struck."""
        if strike := self.server.proxy._strike(commands, have_committed=False):
            if not (self._is_batch and strike.choice.status):
                self._fail(strike.choice.status)
                return
            others = [item for at, item in enumerate(json.loads(body)["requests"]) if at not in strike.positions]
            body = json.dumps({"requests": others}).encode()
        answer = self._forward(body, node)
        content = answer.read()
        results = json.loads(content)["results"] if self._is_batch and answer.status == 200 else None
        if not strike:
            statuses = {at: results[at]["status"] if results else answer.status for at in commands}
            committed = {at: command for at, command in commands.items() if statuses[at] in _COMMITTED}
            strike = self.server.proxy._strike(committed, have_committed=True)
        if not strike:
            self._respond(answer.status, answer.getheaders(), content)
        elif results is None or not (status := strike.choice.status):
            self._fail(strike.choice.status)
        else:
            for at in strike.positions:
                results[at : at + strike.choice.follows_commit] = [{"status": status, "body": _error(status)}]
            self._respond(200, answer.getheaders(), json.dumps({"results": results}).encode())

    def _forward(self, body: bytes, node: http.client.HTTPConnection) -> http.client.HTTPResponse:
        left_out = (*_FIELDS_OF_A_CONNECTION, "content-length")
        fields = {name: value for name, value in self.headers.items() if name.lower() not in left_out}
        node.request(self.command, self.path, body or None, fields)
        return node.getresponse()

    def _fail(self, status: int | None) -> None:
        """Without a status, the connection ends without a response."""
        if status:
            fields = [("Content-Type", "application/json"), *([("Retry-After", "1")] if status == 503 else [])]
            self._respond(status, fields, json.dumps(_error(status)).encode())

    def _respond(self, status: int, fields: Sequence[tuple[str, str]], body: bytes) -> None:
        kept = [(name, value) for name, value in fields if name.lower() != "content-length"]
        self._send_head(status, [*kept, ("Content-Length", str(len(body)))])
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
