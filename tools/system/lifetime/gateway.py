"""Requests to one node's HTTP gateway."""

import contextlib
import http.client
import json
import queue
import select
import urllib.parse
from dataclasses import dataclass
from typing import Any

from .model import Entity


@dataclass(frozen=True)
class Answer:
    # 0 if the connection was refused, -1 if it broke after the request was sent.
    status: int
    body: Any
    is_replayed: bool = False

    @property
    def code(self) -> str | None:
        return str(self.body["error"]["code"]) if isinstance(self.body, dict) and "error" in self.body else None

    @property
    def says_nothing_happened(self) -> bool:
        return self.status in (0, 503)

    @property
    def is_in_doubt(self) -> bool:
        return self.status in (-1, 504)

    def __str__(self) -> str:
        return f"{self.status}{' replayed' * self.is_replayed} {json.dumps(self.body, ensure_ascii=False)[:500]}"


def path_of(entity: Entity) -> str:
    return f"/v1/entities/{entity.kind}/{urllib.parse.quote(entity.id, safe='')}"


class Gateway:
    def __init__(self, port: int, patience: float) -> None:
        self.port = port
        self.url = f"http://127.0.0.1:{port}"
        self._patience = patience
        self._idle: queue.SimpleQueue[http.client.HTTPConnection] = queue.SimpleQueue()

    def get(self, path: str) -> Answer:
        return self.call("GET", path, None, {})

    def call(self, method: str, path: str, body: str | None, headers: dict[str, str]) -> Answer:
        try:
            connection = self._connection()
        except OSError as error:
            return Answer(0, str(error))
        try:
            connection.request(method, path, body, {**headers, "Content-Type": "application/json"} if body else headers)
            response = connection.getresponse()
            text = response.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            return Answer(-1, repr(error))
        self._idle.put(connection)
        is_replayed = response.getheader("Idempotent-Replayed") == "true"
        return Answer(response.status, json.loads(text) if text.startswith(b"{") else text.decode(), is_replayed)

    def send_and_leave(self, path: str, body: str) -> None:
        """Disconnects without waiting for the response, so the node may carry out any part of the request."""
        with contextlib.suppress(OSError), contextlib.closing(self._connection()) as connection:
            connection.request("POST", path, body, {"Content-Type": "application/json"})

    def _connection(self) -> http.client.HTTPConnection:
        """One that the node has not closed, as a request on a closed one would be in doubt for no reason."""
        while True:
            try:
                connection = self._idle.get_nowait()
            except queue.Empty:
                connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=self._patience)
                connection.connect()
                return connection
            if connection.sock and not select.select([connection.sock], [], [], 0)[0]:
                return connection
            connection.close()
