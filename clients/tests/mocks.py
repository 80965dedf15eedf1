"""Stand-ins for nodes and proxies, which give the answers that a case lists and record what they get."""

from __future__ import annotations

import contextlib
import http.server
import json
import socket
import ssl
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from email.message import Message
from pathlib import Path
from typing import Any

RECEIPT = {"reply": 1, "receipt": {"shard": "counter/0", "index": 1, "term": 1, "revision": 1}}
# Longer than any time-out, so that a call ends after one round and no case waits for the clock.
LATER = {"Retry-After": "3600"}
# No mock waits longer, whatever its client does.
WAIT_SECONDS = 60


@dataclass
class Seen:
    """A request, apart from checks of readiness."""

    node: int
    path: str
    headers: Message
    text: bytes
    client_port: int
    method: str

    @property
    def body(self) -> Any:
        return json.loads(self.text)

    @property
    def key(self) -> str | None:
        return self.headers["Idempotency-Key"]

    @property
    def ids(self) -> list[str]:
        return [request["id"] for request in self.body["requests"]]

    @property
    def summary(self) -> str:
        """The command and its entities, as "release a b"."""
        if self.path == "/v1/batch":
            return " ".join([self.body["requests"][0].get("command", "look up"), *self.ids])
        if self.path.startswith("/v1/atomic"):
            return " ".join([self.body["commands"][0]["command"], *(each["id"] for each in self.body["commands"])])
        *_, id, command = self.path.partition("?")[0].split("/")
        return f"{command} {id}"


class Exchange(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: MockNode
    seen: Seen

    def handle(self) -> None:
        # Clients hang up when they give an attempt up.
        with contextlib.suppress(OSError):
            super().handle()

    def do_GET(self) -> None:
        node, script = self.server, self.server.script
        text = self.rfile.read(int(self.headers["Content-Length"] or 0))
        if self.path == "/readyz":
            with script.changed:
                node.checks += 1
                script.changed.notify_all()
            return node.readiness(self)
        self.seen = Seen(node.number, self.path, self.headers, text, self.client_address[1], self.command)
        return script.answer_for(node, self.seen)(self)

    do_POST = do_DELETE = do_GET

    def send(self, status: int, document: Any, headers: dict[str, str] | None = None) -> None:
        text = document if isinstance(document, bytes) else json.dumps(document).encode()
        self.send_response(status)
        for name, value in {"Content-Length": str(len(text)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    def wait_for(self, condition: Callable[[], bool]) -> None:
        script = self.server.script
        with script.changed:
            script.changed.wait_for(lambda: script.is_over or condition(), WAIT_SECONDS)

    def log_message(self, format: str, *arguments: Any) -> None:
        pass


Answer = Callable[[Exchange], None]


class Script:
    """The nth request gets the nth answer, whichever node it goes to. The last answer repeats."""

    def __init__(self, answers: Sequence[Answer]) -> None:
        self._answers = list(answers)
        self.seen: list[Seen] = []
        self.changed = threading.Condition()
        self.is_over = False

    def wait_for(self, count: int) -> None:
        """Waits until so many requests have arrived."""
        with self.changed:
            assert self.changed.wait_for(lambda: len(self.seen) >= count, WAIT_SECONDS)

    def answer_for(self, node: MockNode, seen: Seen) -> Answer:
        with self.changed:
            self.seen.append(seen)
            self.changed.notify_all()
            return node.fault or (self._answers.pop(0) if len(self._answers) > 1 else self._answers[0])


class MockNode(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, script: Script, number: int) -> None:
        super().__init__(("127.0.0.1", 0), Exchange)
        self.script = script
        self.number = number
        self.checks = 0
        self.readiness: Answer = status(200)
        # If set, the answer to all further requests.
        self.fault: Answer | None = None


@contextlib.contextmanager
def running(kinds: Sequence[str], script: Script, tls: Path | ssl.SSLContext | None = None) -> Iterator[list[str]]:
    """Gives a URL for each of `kinds`. `tls` is the certificate of the `untrusted` ones, or their whole context.

    A `mock` follows the script, and so does an `untrusted` one, behind an unknown CA. A `killed` node refuses
    connections, a `paused` one takes them and reads nothing, and an `unreachable` one does not even take them.
    """
    with contextlib.ExitStack() as stack:
        urls = []
        for number, kind in enumerate(kinds):
            if kind in ("mock", "untrusted"):
                node = stack.enter_context(MockNode(script, number))
                if kind == "untrusted":
                    context = tls if isinstance(tls, ssl.SSLContext) else ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                    if isinstance(tls, Path):
                        context.load_cert_chain(tls)
                    node.socket = context.wrap_socket(node.socket, server_side=True, do_handshake_on_connect=False)
                threading.Thread(target=node.serve_forever, args=(0.05,), daemon=True).start()
                stack.callback(node.shutdown)
                port = node.socket
            else:
                port = stack.enter_context(socket.socket())
                port.bind(("127.0.0.1", 0))
                if kind != "killed":
                    port.listen(0 if kind == "unreachable" else 128)
                if kind == "unreachable":
                    # With the queue full, Linux drops further attempts to connect.
                    stack.enter_context(socket.create_connection(port.getsockname()))
            urls.append(f"{'https' if kind == 'untrusted' else 'http'}://127.0.0.1:{port.getsockname()[1]}")
        try:
            yield urls
        finally:
            with script.changed:
                script.is_over = True
                script.changed.notify_all()


# Answers


def ok(exchange: Exchange) -> None:
    """What a node says if all is well. The members serve every kind of call."""
    if exchange.path == "/v1/batch":
        return exchange.send(200, {"results": [{"status": 200, "body": RECEIPT} for _ in exchange.seen.ids]})
    if exchange.path.startswith("/v1/atomic"):
        return exchange.send(200, {"results": [RECEIPT for _ in exchange.seen.body["commands"]]})
    reads = {"state": {"balance": 1}, "revision": 1, "count": 1, "entities": [], "next": None}
    return exchange.send(200, reads if exchange.command == "GET" else RECEIPT)


def pending_erasure(exchange: Exchange) -> None:
    receipt = {"shard": "counter/0", "index": 3, "term": 1, "revision": 2}
    pending = [{"node": 3, "reason": "it cannot be reached"}]
    exchange.send(202, {"receipt": receipt, "clean": [1, 2], "pending": pending, "advice": "wait"})


def error_of(code: str) -> dict[str, Any]:
    return {"error": {"code": code, "message": "no", "requestID": "a", "refusal": {"balance": 7}}}


def error(status: int, code: str, headers: dict[str, str] | None = None) -> Answer:
    """A node's error."""
    return lambda exchange: exchange.send(status, error_of(code), headers)


def status(status: int, headers: dict[str, str] | None = None) -> Answer:
    """A proxy's page."""
    return lambda exchange: exchange.send(status, b"<html>a proxy</html>", headers)


def results(*codes: str) -> Answer:
    """A node's answer to a batch."""
    statuses = {"ok": 200, "refused": 422, "overloaded": 503, "outcome-unknown": 504, "malformed": 400}
    each = [{"status": statuses[code], "body": RECEIPT if code == "ok" else error_of(code)} for code in codes]
    return lambda exchange: exchange.send(200, {"results": each})


def limited_to(size: int) -> Answer:
    """A proxy that refuses longer bodies."""
    return lambda exchange: (status(413) if len(exchange.seen.text) > size else ok)(exchange)


def hang_up(exchange: Exchange) -> None:
    exchange.close_connection = True


def cut_short(exchange: Exchange) -> None:
    exchange.send(200, b'{"reply":', {"Content-Length": "100"})
    hang_up(exchange)


def never(exchange: Exchange) -> None:
    """The connection is dead, but the node is well."""
    exchange.wait_for(lambda: False)
    hang_up(exchange)


def fall_silent(exchange: Exchange) -> None:
    exchange.server.fault = exchange.server.readiness = never
    never(exchange)


def fall_silent_in_answer(exchange: Exchange) -> None:
    exchange.send(200, b'{"reply":', {"Content-Length": "100"})
    fall_silent(exchange)


def cut_off(exchange: Exchange) -> None:
    """The node has lost the others: it keeps its requests, and says that it is not ready."""
    exchange.server.fault = never
    exchange.server.readiness = status(503)
    never(exchange)


def cut_off_briefly(exchange: Exchange) -> None:
    """As `cut_off`, until a request has gone to another node."""
    node, count = exchange.server, len(exchange.server.script.seen)
    node.readiness = lambda check: status(503 if len(node.script.seen) == count else 200)(check)
    never(exchange)


def slowly(exchange: Exchange) -> None:
    """Answers after five checks. That is longer than a client waits for a silent node or a dead connection."""
    exchange.wait_for(lambda: exchange.server.checks >= 5)
    ok(exchange)


def hang_up_when_idle(exchange: Exchange) -> None:
    """A check shows that the client has read everything so far."""
    exchange.wait_for(lambda: exchange.server.checks >= 1)
    hang_up(exchange)


def stream(text: str, then: Answer) -> Answer:
    def answer(exchange: Exchange) -> None:
        # Without this parameter, a node that is cut off would keep the client's stream.
        if exchange.headers["Accept"] != "text/event-stream; failover=true":
            exchange.send(406, error_of("malformed"))
            return
        exchange.send_response(200)
        exchange.send_header("Content-Type", "text/event-stream")
        exchange.send_header("Transfer-Encoding", "chunked")
        exchange.end_headers()
        exchange.wfile.write(f"{len(text):x}\r\n{text}\r\n".encode())
        then(exchange)

    return answer
