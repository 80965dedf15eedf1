"""Durable entities over HTTP, for Python 3.11 and newer; nothing to install.

A command is sent under one Idempotency-Key, repeated until a node answers or the time is up, and takes effect once. It ends in one of four ways:
with a receipt, or with Refused (the entity refused), NotCommitted (nothing happened), or OutcomeUnknown (it may have happened: send it again under the error's key).
"""

from __future__ import annotations

import contextlib
import http.client
import json
import ssl
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Generic, Literal, NotRequired, TypedDict, TypeVar, Unpack
from urllib.parse import quote, urlencode, urlsplit

_Result = TypeVar("_Result")
_Reply = TypeVar("_Reply")
_State = TypeVar("_State")
_Type = TypeVar("_Type")
_Data = TypeVar("_Data")
_Entity = TypeVar("_Entity")
_Event = TypeVar("_Event")


class HoldfastError(Exception):
    """Any error. `status` is the HTTP status, or 0 if no node answered; `details` is the answer's `error`."""

    def __init__(self, status: int, details: dict[str, Any]) -> None:
        super().__init__(details.get("message") or f"HTTP status {status}")
        self.status = status
        self.details = details
        self.code: str = details.get("code", "unavailable")


class Refused(HoldfastError):
    """The entity refused the command, for the reason in `refusal`. Nothing happened."""

    @property
    def refusal(self) -> Any:
        return self.details.get("refusal")


class NotCommitted(HoldfastError):
    """Nothing happened, and nothing will: no node could execute the command in time."""


class OutcomeUnknown(HoldfastError):
    """The command may have taken effect, or may do so later. Send it again under `key` to find out."""

    def __init__(self, status: int, details: dict[str, Any], key: str) -> None:
        super().__init__(status, details)
        self.key = key


@dataclass(frozen=True)
class Receipt(Generic[_Reply]):
    """Proof that a command took effect: it is on the disks of a majority."""

    reply: _Reply
    shard: str
    index: int
    term: int
    revision: int


@dataclass(frozen=True)
class Snapshot(Generic[_State]):
    """An entity's state after `revision` events."""

    state: _State
    revision: int


class Listed(TypedDict, Generic[_State]):
    """An entity in a list. The state is None if the node's program cannot read it."""

    id: str
    revision: int
    state: _State | None
    quarantined: NotRequired[bool]


class Change(TypedDict, Generic[_Type, _Data]):
    """An event in a kind's feed. The last one of each batch has a position: store it when everything up to there is processed, and continue `after` it."""

    id: str
    revision: int
    type: _Type
    data: _Data
    shard: str
    index: int
    recordedAt: str
    requestID: NotRequired[str]
    position: NotRequired[str]


class Cluster:
    """A cluster's nodes, which are tried in turn: each can answer for any entity."""

    # A node answers within ten seconds. A stream without events sends a heartbeat every fifteen.
    _ANSWER_SECONDS = 12.0
    _SILENCE_SECONDS = 45.0

    def __init__(self, urls: str | Sequence[str], *, token: str | None = None, timeout: float = 30.0, context: ssl.SSLContext | None = None) -> None:
        """`timeout`: seconds for a call with all its attempts. `context`: TLS settings; by default the system's CAs are trusted."""
        self._urls = [urlsplit(url) for url in ([urls] if isinstance(urls, str) else urls)]
        if not self._urls or any(url.scheme not in ("http", "https") or not url.hostname for url in self._urls):
            raise ValueError(f"name nodes by their URLs, as http://127.0.0.1:7480, not {urls!r}")
        self._fields = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
        self._timeout = timeout
        self._context = context
        self._turn = 0

    def _call(
        self, method: str, path: str, body: Any, fields: dict[str, str], read: Callable[[http.client.HTTPConnection, http.client.HTTPResponse], _Result]
    ) -> _Result:
        """Tries the nodes in turn until one answers. A command that was sent may have taken effect until an answer to its key says otherwise."""
        content = None if body is None else json.dumps(body, allow_nan=False).encode()
        key = fields.get("Idempotency-Key")
        deadline = time.monotonic() + self._timeout
        may_have_happened = False
        attempts = 0
        while True:
            url = self._urls[self._turn % len(self._urls)]
            connection = self._connection(url, max(0.1, min(self._ANSWER_SECONDS, deadline - time.monotonic())))
            is_sent = False
            retry_after = None
            code = None  # Only errors from a node have a code. An answer from a proxy does not say what happened.
            try:
                connection.connect()
                is_sent = True
                connection.request(method, url.path.rstrip("/") + path, content, self._fields | fields)
                response = connection.getresponse()
                if response.status == 200:
                    return read(connection, response)
                status, details, retry_after = response.status, _error(response), response.getheader("Retry-After")
                code = details.get("code")
            except (OSError, http.client.HTTPException) as error:
                status, details = 0, {"message": f"{url.geturl()}: {error or type(error).__name__}"}
            connection.close()
            if code == "refused":
                raise Refused(status, details)
            may_have_happened = may_have_happened or (is_sent and code in (None, "outcome-unknown"))
            if status not in (0, 502, 503, 504):
                # Only a wrong revision is an answer to the key. Other errors say nothing about earlier attempts.
                if key and may_have_happened and code != "revision-mismatch":
                    raise OutcomeUnknown(status, details, key)
                raise HoldfastError(status, details)
            attempts += 1
            self._turn += 1
            rounds, rest = divmod(attempts, len(self._urls))
            pause = 0.0 if rest else float(retry_after) if retry_after and retry_after.isdecimal() else min(1.0, 0.05 * 2 ** min(rounds, 5))
            if time.monotonic() + pause >= deadline:
                if key and may_have_happened:
                    raise OutcomeUnknown(status, details, key)
                raise NotCommitted(status, details)
            time.sleep(pause)

    def _connection(self, url: Any, timeout: float) -> http.client.HTTPConnection:
        if url.scheme == "https":
            return http.client.HTTPSConnection(url.hostname, url.port, timeout=timeout, context=self._context)
        return http.client.HTTPConnection(url.hostname, url.port, timeout=timeout)


def _error(response: http.client.HTTPResponse) -> dict[str, Any]:
    """A node's error, which has a `code`; only a message if a proxy answered."""
    text = response.read()
    try:
        details = dict(json.loads(text)["error"])
        if isinstance(details["code"], str) and isinstance(details["requestID"], str):
            return details
    except (ValueError, TypeError, LookupError):
        pass
    return {"message": f"HTTP status {response.status}, not from a node: {text[:200].decode(errors='replace')}"}


def _document(member: str) -> Callable[[http.client.HTTPConnection, http.client.HTTPResponse], Any]:
    """Reads an answer, which must have this member to be from a node."""

    def read(connection: http.client.HTTPConnection, response: http.client.HTTPResponse) -> Any:
        text = response.read()
        connection.close()
        try:
            document = json.loads(text)
            document[member]
            return document
        except (ValueError, TypeError, LookupError) as error:
            raise http.client.HTTPException(f"HTTP status 200, not from a node: {text[:200].decode(errors='replace')}") from error

    return read


class Entity(Generic[_State]):
    """An entity, for commands and queries."""

    def __init__(self, cluster: Cluster, kind: str, id: str) -> None:
        self._cluster = cluster
        self._path = f"/v1/entities/{kind}/{quote(id, safe='')}"

    def state(self, *, revision: int | None = None, is_local: bool = False) -> Snapshot[_State]:
        """Its current state, or an earlier one. `is_local`: ask one replica, which may be a moment behind."""
        choices = ({} if revision is None else {"revision": revision}) | ({"consistency": "local"} if is_local else {})
        return Snapshot(**self._cluster._call("GET", f"{self._path}?{urlencode(choices)}", None, {}, _document("state")))

    def _send(self, name: str, body: Any, key: str | None, if_revision: int | None) -> Receipt[Any]:
        fields = {"Idempotency-Key": key or str(uuid.uuid4())} | ({} if if_revision is None else {"If-Match": f'"{if_revision}"'})
        answer = self._cluster._call("POST", f"{self._path}/{name}", {} if body is None else body, fields, _document("receipt"))
        return Receipt(reply=answer["reply"], **answer["receipt"])

    def _ask(self, name: str, body: Any, is_local: bool) -> Any:
        path = f"{self._path}/{name}" + ("?consistency=local" if is_local else "")
        return self._cluster._call("POST", path, {} if body is None else body, {}, _document("reply"))["reply"]


class Kind(Generic[_Entity, _State, _Event]):
    """All entities of a kind. Call it with an id to get one of them."""

    def __init__(self, cluster: Cluster, name: str, entity: Callable[[Cluster, str, str], _Entity]) -> None:
        self._cluster = cluster
        self._name = name
        self._entity = entity
        self._feed = f"/v1/events/{name}"

    def __call__(self, id: str) -> _Entity:
        return self._entity(self._cluster, self._name, id)

    def entities(self, **filters: Unpack[_Filters]) -> Iterator[Listed[_State]]:
        """Lists all entities with events. `where` is an SQLite expression over id, revision and state: state->>'balance' < 10"""
        if unknown := filters.keys() - _Filters.__annotations__.keys():
            raise TypeError(f"entities() has no filter named {min(unknown)}")
        choices = {name: value for name, value in filters.items() if value}
        while True:
            page = self._cluster._call("GET", f"/v1/entities/{self._name}?{urlencode(choices)}", None, {}, _document("entities"))
            yield from page["entities"]
            if page["next"] is None:
                return
            choices["after"] = page["next"]

    def events(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """All events up to now, after a position or from the oldest one on."""
        while True:
            page = self._cluster._call("POST", self._feed, _wish(after, types), {}, _document("position"))
            after = page["position"]
            yield from _batch(page["events"], after)
            if not page["more"]:
                return

    def follow(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """All events and then new ones as they happen, without end. Reconnects if necessary. `after="now"` skips the existing events."""
        has_begun = False
        while True:
            try:
                connection, response = self._cluster._call("POST", self._feed, _wish(after, types), {"Accept": "text/event-stream"}, _stream)
            except NotCommitted:
                if has_begun:
                    continue
                raise
            has_begun = True
            batch: list[Any] = []
            position = None
            with contextlib.closing(connection), contextlib.closing(response), contextlib.suppress(OSError, http.client.HTTPException, ValueError):
                while line := response.readline():
                    name, _, value = line.decode().rstrip("\n").partition(": ")
                    if name == "data":
                        batch.append(json.loads(value))
                    elif name == "id":
                        position = value
                    elif not name and position:
                        # A batch is complete when its position has arrived. An incomplete one is sent again.
                        after = position
                        yield from _batch(batch, after)
                        batch, position = [], None
            time.sleep(1)


def _wish(after: str | None, types: Sequence[str]) -> dict[str, Any]:
    return {"after": after, "type": list(types), "limit": 1024}


def _batch(events: list[Any], position: str) -> list[Any]:
    if events:
        events[-1]["position"] = position
    return events


def _stream(connection: http.client.HTTPConnection, response: http.client.HTTPResponse) -> tuple[http.client.HTTPConnection, http.client.HTTPResponse]:
    if response.getheader("Content-Type", "").partition(";")[0] != "text/event-stream":
        raise http.client.HTTPException("HTTP status 200, not from a node: no event stream")
    if connection.sock:
        connection.sock.settimeout(Cluster._SILENCE_SECONDS)
    return connection, response
