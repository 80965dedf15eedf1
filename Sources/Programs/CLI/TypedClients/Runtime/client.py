"""Durable entities over HTTP, for Python 3.11 and newer; nothing to install.

A command is sent under one Idempotency-Key, repeated until a node answers or the time is up, and takes effect once. It ends in one of four ways:
with a receipt, or with Refused (the entity refused), NotCommitted (nothing happened), or OutcomeUnknown (it may have happened: send it again under the error's key).
"""

from __future__ import annotations

import contextlib
import http.client
import itertools
import json
import os
import random
import ssl
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Generic, Literal, NotRequired, TypedDict, TypeVar, Unpack
from urllib.parse import quote, urlencode, urlsplit

_Result = TypeVar("_Result")
_Reply = TypeVar("_Reply")
_State = TypeVar("_State")
_Type = TypeVar("_Type")
_Data = TypeVar("_Data")
_Entity = TypeVar("_Entity")
_Event = TypeVar("_Event")
_Cluster = TypeVar("_Cluster", bound="Cluster")

# A node answers within ten seconds. A stream without events sends a heartbeat every fifteen.
_ANSWER_SECONDS = 12.0
_SILENCE_SECONDS = 45.0
# A node closes a connection that is idle for 120 seconds; a firewall may forget it sooner, and tell nobody.
_IDLE_SECONDS = 30.0
# What a node takes in one request.
_BATCH_COUNT_MAX = 1_000
_BATCH_BYTES_MAX = 1 << 20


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
    # True if the key was used before, perhaps by a retry within this call: this is the first answer, and nothing happened again.
    replayed: bool = field(default=False, compare=False)
    # After `wait`: why the command's messages and effects have not ended yet.
    unfinished: str | None = field(default=None, compare=False)


@dataclass(frozen=True)
class Prepared(Generic[_Result]):
    """A command or query for a batch. A command has its key already, so it takes effect once, however often it is sent."""

    key: str | None
    _text: bytes = field(repr=False)
    _result: Callable[[Any], _Result] = field(repr=False)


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


class Aggregated(TypedDict):
    """The number of entities, and the values that were asked for. Without entities, `min` and `max` are None."""

    count: int
    sum: NotRequired[int]
    min: NotRequired[Any]
    max: NotRequired[Any]


class Erased(TypedDict):
    """The entity is no longer served. `clean` has the nodes that have overwritten it, and `pending` the others, each with `node` and `reason`."""

    receipt: dict[str, Any]
    clean: list[int]
    pending: list[dict[str, Any]]


class Recorded(TypedDict, Generic[_Type, _Data]):
    """An event of one entity."""

    revision: int
    type: _Type
    data: _Data
    index: int
    recordedAt: str
    requestID: NotRequired[str]


class Change(Recorded[_Type, _Data]):
    """An event in a kind's feed. The last one of each batch has a position: store it when everything up to there is processed, and continue `after` it."""

    id: str
    shard: str
    position: NotRequired[str]


class _Failure(Exception):
    """How one attempt failed. Only errors from a node have a code; an answer from a proxy does not say what happened."""

    def __init__(self, status: int, details: dict[str, Any], *, is_sent: bool = True, retry_after: str = "") -> None:
        self.status = status
        self.details = details
        self.retry_after = float(retry_after) if retry_after.isdecimal() else None
        self.is_temporary = status in (0, 502, 503, 504)
        self.may_have_happened = is_sent and details.get("code") in (None, "outcome-unknown")

    def error(self, key: str | None, may_have_happened: bool) -> HoldfastError:
        """What the caller gets if this is the last attempt. `may_have_happened`: by this attempt or an earlier one."""
        code = self.details.get("code")
        if code == "refused":
            return Refused(self.status, self.details)
        # Only a refusal or a wrong revision is an answer to the key. Other errors say nothing about earlier attempts.
        if key and may_have_happened and code != "revision-mismatch":
            return OutcomeUnknown(self.status, self.details, key)
        return (NotCommitted if self.is_temporary else HoldfastError)(self.status, self.details)


class _Node:
    """A node and its idle connections. Threads share it without a lock, as they only append to its list and pop from it."""

    def __init__(self, url: str, context: ssl.SSLContext | None) -> None:
        self._idle: list[tuple[http.client.HTTPConnection, float, int]] = []
        self._context = context
        self.url = urlsplit(url)
        self.avoided_until = 0.0

    def connection(self, seconds: float) -> http.client.HTTPConnection:
        with contextlib.suppress(IndexError):
            while True:
                connection, since, process = self._idle.pop()
                # After a fork, the parent goes on using its connections.
                if process == os.getpid() and time.monotonic() < since + _IDLE_SECONDS and _is_open(connection):
                    connection.sock.settimeout(seconds)
                    return connection
                connection.close()
        host, port = self.url.hostname or "", self.url.port
        if self.url.scheme == "https":
            connection = http.client.HTTPSConnection(host, port, timeout=seconds, context=self._context)
        else:
            connection = http.client.HTTPConnection(host, port, timeout=seconds)
        try:
            connection.connect()
        except OSError:
            connection.close()
            raise
        return connection

    def keep(self, connection: http.client.HTTPConnection) -> None:
        if connection.sock:
            self._idle.append((connection, time.monotonic(), os.getpid()))

    def close(self) -> None:
        idle, self._idle = self._idle, []
        for connection, _, _ in idle:
            connection.close()

    __del__ = close

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy has no connections."""
        return _Node, (self.url.geturl(), self._context)


def _is_open(connection: http.client.HTTPConnection) -> bool:
    """A command on a connection that the node has closed would be in doubt for no reason."""
    try:
        connection.sock.setblocking(False)
        connection.sock.recv(1)
    except OSError as error:
        return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
    return False


class _Attempts:
    """The attempts of one call. Each goes to the next node, and a pause follows when all were tried."""

    def __init__(self, cluster: Cluster, wait: int = 0) -> None:
        self._cluster = cluster
        self._wait = wait
        self._deadline = time.monotonic() + cluster._timeout + wait
        self._nodes = cluster._nodes_in_turn()
        self._count = 0
        self._began = 0.0

    def make(self, method: str, path: str, content: bytes | None, fields: dict[str, str], member: str | None) -> Any:
        """Returns a document, which must have `member` to be from a node. Without one, returns the connection and response of an event stream."""
        node, connection = self._nodes[self._count % len(self._nodes)], None
        self._began = time.monotonic()
        try:
            connection = node.connection(max(0.1, min(_ANSWER_SECONDS + self._wait, self._deadline - self._began)))
            connection.request(method, node.url.path.rstrip("/") + path, content, self._cluster._fields | fields)
            response = connection.getresponse()
            if member is None and response.status == 200:
                return _stream(connection, response)
            text = response.read()
        except (OSError, http.client.HTTPException) as error:
            if connection:
                connection.close()
            raise _Failure(0, {"message": f"{node.url.geturl()}: {error or type(error).__name__}"}, is_sent=connection is not None) from None
        node.keep(connection)
        is_success = response.status in (200, 202)
        with contextlib.suppress(ValueError, TypeError, LookupError):
            document = json.loads(text)
            if is_success and isinstance(document, dict) and member in document:
                node.avoided_until = 0.0
                return document | ({"replayed": True} if response.getheader("Idempotent-Replayed") == "true" and "reply" in document else {})
            details = document["error"]
            if not is_success and isinstance(details["code"], str) and isinstance(details["requestID"], str):
                raise _Failure(response.status, details, retry_after=response.getheader("Retry-After", ""))
        details = {"message": f"HTTP status {response.status}, not from a node: {text[:200].decode(errors='replace')}"}
        raise _Failure(0 if is_success else response.status, details, retry_after=response.getheader("Retry-After", ""))

    def go_on(self, failure: _Failure) -> bool:
        """Gets ready for the next attempt, unless the time is up."""
        # The longer a node has kept this call waiting, the longer other calls try it last.
        now = time.monotonic()
        self._nodes[self._count % len(self._nodes)].avoided_until = now + 1 + 10 * min(now - self._began, _ANSWER_SECONDS)
        self._count += 1
        rounds, rest = divmod(self._count, len(self._nodes))
        pause = 0.0 if rest else min(1.0, 0.05 * 2 ** min(rounds, 5)) if failure.retry_after is None else failure.retry_after
        if now + pause >= self._deadline:
            return False
        time.sleep(pause)
        return True


class Cluster:
    """A cluster's nodes, which get calls in turn: each can answer for any entity. Threads may share it. Its connections stay open until a `with` block ends."""

    def __init__(self, urls: str | Sequence[str], *, token: str | None = None, timeout: float = 30.0, context: ssl.SSLContext | None = None) -> None:
        """`timeout`: seconds for a call with all its attempts. `context`: TLS settings; by default the system's CAs are trusted."""
        self._nodes = [_Node(url, context) for url in ([urls] if isinstance(urls, str) else urls)]
        if not self._nodes or any(node.url.scheme not in ("http", "https") or not node.url.hostname for node in self._nodes):
            raise ValueError(f"name nodes by their URLs, as http://127.0.0.1:7480, not {urls!r}")
        self._fields = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
        self._timeout = timeout
        # Programs that make a single call must not all choose the first node.
        self._turn = random.SystemRandom().randrange(len(self._nodes))

    def __enter__(self: _Cluster) -> _Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        for node in self._nodes:
            node.close()

    def _nodes_in_turn(self) -> list[_Node]:
        now = time.monotonic()
        well = [node for node in self._nodes if node.avoided_until <= now]
        self._turn += 1
        first = self._turn % max(1, len(well))
        return well[first:] + well[:first] + sorted((node for node in self._nodes if node not in well), key=lambda node: node.avoided_until)

    def _call(self, method: str, path: str, body: Any, fields: dict[str, str], member: str | None, wait: int = 0) -> Any:
        """Tries the nodes until one answers. A command that was sent may have taken effect until an answer to its key says otherwise."""
        content = None if body is None else _encoded(body)
        attempts, may_have_happened = _Attempts(self, wait), False
        while True:
            try:
                return attempts.make(method, path, content, fields, member)
            except _Failure as failure:
                may_have_happened |= failure.may_have_happened
                if not failure.is_temporary or not attempts.go_on(failure):
                    raise failure.error(fields.get("Idempotency-Key"), may_have_happened) from None

    def _batch(self, requests: Iterable[Prepared[_Result]]) -> list[_Result | HoldfastError]:
        """Sends any number of requests, a thousand at a time, and returns the result or error of each, in their order. A batch is not atomic."""
        results: list[_Result | HoldfastError] = []
        is_reachable = True
        for part in _parts(list(requests)):
            if is_reachable:
                results += self._settle(part)
                # Otherwise each further part would wait for the whole time-out, too.
                is_reachable = not all(isinstance(result, HoldfastError) and result.status == 0 for result in results[-len(part) :])
            else:
                results += [NotCommitted(0, {"message": "not sent, as no node answered earlier requests of the batch"}) for _ in part]
        return results

    def _settle(self, requests: list[Prepared[_Result]]) -> list[_Result | HoldfastError]:
        """Repeats only those requests that have no final answer yet."""
        results: dict[int, _Result | HoldfastError] = {}
        unsettled = list(range(len(requests)))
        in_doubt: set[int] = set()
        attempts = _Attempts(self)
        while True:
            failures: dict[int, _Failure] = {}
            try:
                answers = attempts.make("POST", "/v1/batch", _batch_body(requests[place] for place in unsettled), {}, "results")["results"]
                for place, answer in zip(unsettled, answers, strict=True):
                    if answer["status"] == 200:
                        results[place] = requests[place]._result(answer["body"] | {"replayed": answer.get("replayed", False)})
                    else:
                        failures[place] = _Failure(answer["status"], answer["body"]["error"])
            except _Failure as failure:
                failures = dict.fromkeys(unsettled, failure)
            in_doubt |= {place for place, each in failures.items() if each.may_have_happened}
            results |= {place: each.error(requests[place].key, place in in_doubt) for place, each in failures.items()}
            unsettled = [place for place, each in failures.items() if each.is_temporary]
            if not unsettled or not attempts.go_on(failures[unsettled[0]]):
                return [results[place] for place in range(len(requests))]


def _encoded(document: Any) -> bytes:
    return json.dumps(document, allow_nan=False).encode()


def _batch_body(requests: Iterable[Prepared[Any]]) -> bytes:
    return b'{"requests":[' + b",".join(request._text for request in requests) + b"]}"


def _parts(requests: list[Prepared[_Result]]) -> Iterator[list[Prepared[_Result]]]:
    part: list[Prepared[_Result]] = []
    size = empty = len(_batch_body([]))
    for request in requests:
        if part and (len(part) == _BATCH_COUNT_MAX or size + len(request._text) > _BATCH_BYTES_MAX):
            yield part
            part, size = [], empty
        part.append(request)
        size += len(request._text) + 1
    if part:
        yield part


def _search(choices: dict[str, Any]) -> str:
    given = {name: value for name, value in choices.items() if value not in (None, "")}
    return f"?{urlencode(given)}" if given else ""


def _receipt(answer: Any) -> Receipt[Any]:
    place = answer["receipt"]
    return Receipt(answer["reply"], place["shard"], place["index"], place["term"], place["revision"], answer.get("replayed", False), answer.get("unfinished"))


def _reply(answer: Any) -> Any:
    return answer["reply"]


class Entity(Generic[_State]):
    """An entity, for commands and queries. A command with `wait` waits up to so many seconds, at most 60, for the end of its messages and effects."""

    def __init__(self, cluster: Cluster, kind: str, id: str) -> None:
        self._cluster = cluster
        self._kind = kind
        self._id = id
        self._path = f"/v1/entities/{kind}/{quote(id, safe='')}"

    def state(self, *, revision: int | None = None, at: datetime | str | None = None, is_local: bool = False) -> Snapshot[_State]:
        """Its current state, or an earlier one. `at`: a time with its zone. `is_local`: ask one replica, which may be a moment behind."""
        if isinstance(at, datetime):
            if at.utcoffset() is None:
                raise ValueError(f"{at} has no time zone: give it one, as with tzinfo=datetime.UTC")
            at = at.isoformat(timespec="milliseconds")
        search = _search({"revision": revision, "at": at, "consistency": "local" if is_local else None})
        answer = self._cluster._call("GET", self._path + search, None, {}, "state")
        return Snapshot(answer["state"], answer["revision"])

    def _send(self, name: str, body: Any, key: str | None, if_revision: int | None, wait: int | None = None) -> Receipt[Any]:
        fields = {"Idempotency-Key": key or str(uuid.uuid4())} | ({} if if_revision is None else {"If-Match": f'"{if_revision}"'})
        path = f"{self._path}/{name}{_search({'wait': wait})}"
        return _receipt(self._cluster._call("POST", path, {} if body is None else body, fields, "receipt", wait or 0))

    def _ask(self, name: str, body: Any, is_local: bool) -> Any:
        path = f"{self._path}/{name}" + ("?consistency=local" if is_local else "")
        return _reply(self._cluster._call("POST", path, {} if body is None else body, {}, "reply"))

    def _events(self, after: int) -> Iterator[Any]:
        while True:
            page = self._cluster._call("GET", f"{self._path}/events?after={after}&limit=1024", None, {}, "events")
            yield from page["events"]
            if not page["more"]:
                return
            # A page is empty if the program's upcasts drop all of its events.
            after = page["events"][-1]["revision"] if page["events"] else after + 1

    def _erase(self, key: str | None) -> Erased:
        erased: Erased = self._cluster._call("DELETE", self._path, None, {"Idempotency-Key": key or str(uuid.uuid4())}, "receipt")
        return erased


class _Preparer:
    """Has the commands and queries of an entity, and returns them for a batch instead of sending them."""

    def __init__(self, entity: Entity[Any]) -> None:
        self._target = {"kind": entity._kind, "id": entity._id}

    def _send(self, name: str, body: Any, key: str | None, if_revision: int | None) -> Prepared[Receipt[Any]]:
        key = key or str(uuid.uuid4())
        request = {**self._target, "command": name, "payload": {} if body is None else body, "key": key}
        return Prepared(key, _encoded(request | ({} if if_revision is None else {"ifRevision": if_revision})), _receipt)

    def _ask(self, name: str, body: Any) -> Prepared[Any]:
        return Prepared(None, _encoded({**self._target, "query": name, "payload": {} if body is None else body}), _reply)


class Kind(Generic[_Entity, _State, _Event]):
    """All entities of a kind. Call it with an id to get one of them."""

    def __init__(self, cluster: Cluster, name: str, entity: Callable[[Cluster, str, str], _Entity]) -> None:
        self._cluster = cluster
        self._name = name
        self._entity = entity
        self._feed = f"/v1/events/{name}"

    def __call__(self, id: str) -> _Entity:
        return self._entity(self._cluster, self._name, id)

    def entities(self, *, order_by: str | None = None, limit: int | None = None, **filters: Unpack[_Filters]) -> Iterator[Listed[_State]]:
        """Lists the entities with events, or `limit` of them. `where` is an SQLite expression over id, revision and state: state->>'balance' < 10

        `order_by`, as "balance desc", needs a limit of at most 1,024.
        """
        return self._list({"order-by": order_by, **_known(filters, "entities")}, limit)

    def select(self, value: str, *, order_by: str | None = None, limit: int | None = None, **filters: Unpack[_Filters]) -> Iterator[Listed[Any]]:
        """As `entities`, with a value in place of each state: members, as "title,free", or an SQLite expression."""
        return self._list({"select": value, "order-by": order_by, **_known(filters, "select")}, limit)

    def aggregate(self, *, sum: str | None = None, min: str | None = None, max: str | None = None, **filters: Unpack[_Filters]) -> Aggregated:
        """Counts the entities with events. `sum`, `min` and `max` each name a member of the state, or are an SQLite expression."""
        search = _search({"sum": sum, "min": min, "max": max, **_known(filters, "aggregate")})
        aggregated: Aggregated = self._cluster._call("GET", f"/v1/aggregates/{self._name}{search}", None, {}, "count")
        return aggregated

    def _list(self, choices: dict[str, Any], limit: int | None) -> Iterator[Listed[Any]]:
        if choices["order-by"] and limit is None:
            raise ValueError("order_by needs a limit, of at most 1,024")
        choices["limit"] = limit if choices["order-by"] else min(limit or 1024, 1024)
        yield from itertools.islice(self._pages(choices), limit)

    def _pages(self, choices: dict[str, Any]) -> Iterator[Listed[Any]]:
        while True:
            page = self._cluster._call("GET", f"/v1/entities/{self._name}{_search(choices)}", None, {}, "entities")
            yield from page["entities"]
            if page["next"] is None:
                return
            choices["after"] = page["next"]

    def events(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """All events up to now, after a position or from the oldest one on."""
        while True:
            page = self._cluster._call("POST", self._feed, _wish(after, types), {}, "position")
            after = page["position"]
            yield from _with_position(page["events"], after)
            if not page["more"]:
                return

    def follow(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """All events and then new ones as they happen, without end. Reconnects if necessary. `after="now"` skips the existing events."""
        has_begun = False
        while True:
            try:
                connection, response = self._cluster._call("POST", self._feed, _wish(after, types), {"Accept": "text/event-stream"}, None)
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
                        yield from _with_position(batch, after)
                        batch, position = [], None
            time.sleep(1)


def _known(filters: _Filters, function: str) -> _Filters:
    if unknown := filters.keys() - _Filters.__annotations__.keys():
        raise TypeError(f"{function}() has no filter named {min(unknown)}")
    return filters


def _wish(after: str | None, types: Sequence[str]) -> dict[str, Any]:
    return {"after": after, "type": list(types), "limit": 1024}


def _with_position(events: list[Any], position: str) -> list[Any]:
    if events:
        events[-1]["position"] = position
    return events


def _stream(connection: http.client.HTTPConnection, response: http.client.HTTPResponse) -> tuple[http.client.HTTPConnection, http.client.HTTPResponse]:
    if response.getheader("Content-Type", "").partition(";")[0] != "text/event-stream":
        raise http.client.HTTPException("HTTP status 200, not from a node: no event stream")
    if connection.sock:
        connection.sock.settimeout(_SILENCE_SECONDS)
    return connection, response
