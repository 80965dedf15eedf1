// swift-format-ignore-file
// Written by clients/print from the packages' modules: do not edit it.

let pythonClient: String = ###"""
"""Durable entities over HTTP, for Python 3.11 and newer; nothing to install."""

from __future__ import annotations

import base64
import builtins
import collections
import collections.abc
import contextlib
import decimal
import functools
import json
import logging
import math
import numbers
import operator
import os
import random
import re
import select
import socket
import ssl
import sys
import threading
import time
import typing
import uuid
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from typing import Any, Generic, Literal, NotRequired, TypeVar, TypedDict, Unpack, overload
from urllib.parse import quote, urlencode, urlsplit

# Computes what a limit still allows.


def _remaining(command: Any, figures: Any) -> int | None:
    """None unless the command has a limit that its amount moves towards. Holds that move towards it count too.

    `figures` is a counter's balance, or a ledger's reply or refusal.
    """
    if not isinstance(figures, dict):
        figures = {"balance": figures}
    try:
        balance, held = figures["balance"], figures.get("held", 0)
        net = figures.get("available", balance) - balance
        if command["by"] < 0:
            return max(0, int(balance + (net - held) // 2 - command["min"]))
        return max(0, int(command["max"] - balance - (net + held) // 2))
    except (TypeError, LookupError):
        return None


# How a call can fail.
#
# A command is sent under one Idempotency-Key, repeated until a node answers or the time is up, and takes effect once.
# It ends in one of four ways: with a receipt, or with Refused (the entity refused), NotCommitted (nothing happened), or
# OutcomeUnknown (it may have happened: send it again under the error's key).


class HoldfastError(Exception):
    """Any error. `status` is the HTTP status, or 0 if no node answered; `details` is the answer's `error`."""

    def __init__(self, status: int | str, details: dict[str, Any] | None = None) -> None:
        # Celery's JSON results restore an error from its message alone.
        if isinstance(status, str):
            details = {"message": status}
            status = 0
        details = {} if details is None else details
        super().__init__(details.get("message") or f"HTTP status {status}")
        self.status: int = status
        self.details: dict[str, Any] = details
        self.code: str = details.get("code", "unavailable")

    def __reduce__(self) -> tuple[Any, ...]:
        """Avoids `__init__`, whose arguments differ between subclasses."""
        return Exception.__new__, (type(self), *self.args), self.__dict__


class Refused(HoldfastError):
    """The entity refused the command, for the reason in `refusal`. Nothing happened."""

    # The seconds until the limit resets, if the response says so. A retry after that needs a new key.
    retry_after: float | None = None

    @property
    def refusal(self) -> Any:
        return self.details.get("refusal")

    @property
    def remaining(self) -> int | None:
        """What the limit of a counter or ledger still allows; None for any other refusal."""
        return _remaining(self.refusal, self.refusal)


class NotCommitted(HoldfastError):
    """Nothing happened, and nothing will: no node could execute the command in time.

    It says nothing about what another client or process has sent under the same key.
    """


class OutcomeUnknown(HoldfastError):
    """The command may have taken effect, or may do so later. Send it again under `key` to find out.

    After NO_KEY, `key` is empty: read the entity instead.
    """

    def __init__(self, status: int | str, details: dict[str, Any] | None = None, key: str = "") -> None:
        super().__init__(status, details)
        self.key = key


class Undelivered(HoldfastError):
    """The command took effect, and has its `receipt`. But a receiver has refused one of its transfers or messages.

    This is final: nothing is refunded. A retry under the same key raises it again, except that of a `reserve` block.
    """

    receipt: Any = None


class IncompleteBatch(HoldfastError):
    """Some requests of a batch have neither a result nor a refusal. `status` and `code` are those of the first.

    `results` has each request's result or error. To retry, pass the same prepared requests again.
    """

    results: list[Any]


# Checks and encodes the caller's arguments.
#
# A default applies only where the caller has left something out on purpose. A value that has gone missing is an error.

_log = logging.getLogger("holdfast")

# The default of a parameter for which None does not mean that it was left out.
_OMITTED: Any = ...

_Seconds = int | timedelta
_Period = Literal["minute", "hour", "day", "month"]
_TRANSFER_SECONDS = 10


def _is_node_url(text: str) -> bool:
    url = urlsplit(text)
    return url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0


def _plain_url(text: str) -> str:
    url = urlsplit(text)
    if "@" in url.netloc or url.query or url.fragment:
        raise ValueError("a node's URL has no user, password or parameters: pass a token as token=")
    return f"{url.scheme}://{url.netloc}{url.path.rstrip('/')}"


def _seconds(duration: Any) -> Any:
    if not isinstance(duration, timedelta):
        return duration
    seconds = duration.total_seconds()
    return int(seconds) if seconds.is_integer() else seconds


def _wait_seconds(wait: int | None, has_transfers: bool) -> int | None:
    """A transfer has not happened before its receiver has accepted it, so a call waits for that by default."""
    if wait is None:
        return _TRANSFER_SECONDS if has_transfers else None
    seconds: int = _seconds(wait)
    _require("wait", seconds, 0, math.inf)
    return seconds


def _has_transfers(kind: str, body: object) -> bool:
    return kind == "ledger" and isinstance(body, dict) and bool(body.get("also"))


def _require(name: str, value: float, least: float, most: float) -> None:
    if isinstance(value, (bool, str)):
        raise TypeError(f"{name} is a number, not {value!r}")
    if not least <= value <= most:
        raise ValueError(f"{name} must be from {least} to {most}, not {value}")


def _require_optional(name: str, value: int | None) -> None:
    """Checks a limit or a time. Only None leaves it out, unlike an empty string or False."""
    if value is not None:
        _require(name, value, 0, math.inf)


def _required(name: str, value: object) -> object:
    """Raises the error that a node gives for a missing field, so that a caller handles both in one way."""
    if value is None:
        raise HoldfastError(400, {"code": "malformed", "message": f"{name} is None; nothing was sent"})
    return value


def _optional_body(body: object) -> object:
    """The body of a message without required fields. Any other value is a misplaced option."""
    if body is None or isinstance(body, dict):
        return body
    raise HoldfastError(400, {"code": "malformed", "message": f"the body is a dict, not {body!r}; nothing was sent"})


def _token_field(token: str | None) -> dict[str, str]:
    # A token from a file has a line end.
    text = str(token or "").strip()
    if not (text.isascii() and text.isprintable()):
        raise ValueError("the token has a control character, or one that is not ASCII: pass one token, on one line")
    return {"Authorization": f"Bearer {text}"} if text else {}


def _id_text(id: str | int | uuid.UUID) -> str:
    if isinstance(id, str):
        return id
    if isinstance(id, (bytes, bytearray)):
        return id.decode()
    if isinstance(id, (numbers.Integral, uuid.UUID)) and not isinstance(id, bool):
        return str(id)
    raise TypeError(f"an id is a text, an integer or a UUID, not {id!r}")


def _whole_number(value: Any) -> int | None:
    """The value of a whole number of any type, as Decimal(5) or 5.0."""
    is_number = isinstance(value, numbers.Number) and not isinstance(value, (bool, complex))
    return int(value) if is_number and math.isfinite(value) and value == int(value) else None


def _amount_body(field: str, amount: object, body: object, **limits: object) -> dict[str, object]:
    """The body of `add` or `set`. The caller passes either the amount or the whole body, which may be by name.

    A missing amount is sent as null for the node to reject, so that in a batch it fails only its own command.
    """
    default = 1 if body is _OMITTED else None
    document = default if amount is _OMITTED else amount
    if body is not None and body is not _OMITTED:
        if document is not None:
            raise TypeError(f"pass either {field} or body; nothing was sent")
        document = body
    fields = dict(document) if isinstance(document, dict) else {field: document}
    for name, value in limits.items():
        if value is not None:
            if fields.get(name) not in (None, value):
                raise TypeError(f"{name} has one value in the body, and another as an argument; nothing was sent")
            fields[name] = value
    if "expiresIn" in fields:
        fields["expiresIn"] = _seconds(fields["expiresIn"])
    return fields


def _increment(kind: str, amount: object, body: object, **limits: object) -> tuple[str, object]:
    """The command and the body for `increment`. A token or a node of the previous release may tell it from `add`."""
    fields = _amount_body("by", amount, body, **limits)
    return "increment" if kind == "counter" and len(fields) == 1 else "add", fields


def _for_json(value: object) -> int:
    number = _whole_number(value)
    if number is None:
        raise TypeError(f"JSON has no form for this {type(value).__name__}; nothing was sent")
    return number


_ENCODER = json.JSONEncoder(allow_nan=False, default=_for_json)


def _encoded(document: Any) -> bytes:
    return _ENCODER.encode(document).encode()


def _as_stored(value: object) -> object:
    """A value that JSON lacks, as Holdfast stores the corresponding Swift type."""
    if isinstance(value, datetime) and value.utcoffset() is None:
        raise ValueError(f"the time {value} has no time zone; nothing was sent")
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, (decimal.Decimal, uuid.UUID)):
        return str(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    return sorted(value) if isinstance(value, (set, frozenset)) else _for_json(value)


def _parameter_json(value: object) -> str:
    # As a number with all its digits, a decimal can be compared with a field of any numeric type.
    if isinstance(value, decimal.Decimal) and value.is_finite():
        return str(value)
    return json.dumps(value, allow_nan=False, default=_as_stored)


def _params_json(params: dict[str, Any] | None) -> str | None:
    if not params:
        return None
    return "{" + ",".join(f"{json.dumps(name)}:{_parameter_json(value)}" for name, value in params.items()) + "}"


def _search(choices: dict[str, Any]) -> str:
    given = {}
    for name, value in choices.items():
        # An empty text stands for an absent option. A tag is always sent, as without it all customers are selected.
        if value is None or (value == "" and name != "tag"):
            continue
        given[name] = value
        # Their strings would be valid prefixes, which select nothing.
        is_nan = isinstance(value, float) and math.isnan(value)
        if is_nan or callable(value) or isinstance(value, (list, tuple, set, dict)):
            raise TypeError(f"{name} is a string or a number, not {value!r}; nothing was sent")
    return f"?{urlencode(given)}" if given else ""


def _known(filters: _Filters, function: str) -> dict[str, Any]:
    if unknown := filters.keys() - _Filters.__annotations__.keys():
        raise TypeError(f"{function}() has no filter named {min(unknown)}")
    return dict(filters)


# Bounds the requests that are under way to one node, and so its connections.

# Reservations that hold credit go first, as their holds run out. A call is slow once it has made room for others.
_Priority = Literal["urgent", "slow", "normal"]


class _Place:
    """A request's place in a queue."""

    def __init__(self, queue: _Queue, priority: _Priority) -> None:
        self.queue = queue
        self.priority: _Priority = priority

    @property
    def is_admitted(self) -> bool:
        return self in self.queue.admitted[self.priority]

    @property
    def is_wanted(self) -> bool:
        """Whether it should be given up if its answer is slow."""
        waiting = self.queue.waiting
        return self.priority != "slow" and self.is_admitted and bool(waiting["urgent"] or waiting["normal"])

    def enter_if_free(self) -> bool:
        """Spares most requests the preparations for a wait."""
        queue = self.queue
        with queue.lock:
            is_free = self.priority != "slow" and not any(queue.waiting.values()) and queue.has_room
            if is_free:
                queue.admitted[self.priority].add(self)
            return is_free

    def enter(self, on_admission: Callable[[], object]) -> None:
        """Can be repeated, and keeps its position."""
        with self.queue.lock:
            if self.is_admitted:
                on_admission()
                return
            self.queue.waiting[self.priority][self] = on_admission
            self.queue.admit()

    def leave(self) -> None:
        """Can be repeated, and also ends a wait."""
        with self.queue.lock:
            self.queue.waiting[self.priority].pop(self, None)
            self.queue.admitted[self.priority].discard(self)
            if any(self.queue.waiting.values()):
                self.queue.admit()


class _Queue:
    """Slow calls get at most half of the places, so that those to a failed shard leave room for others."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._shares: dict[_Priority, int] = {"urgent": size, "slow": max(1, size // 2), "normal": size}
        # A signal handler may make a call, too.
        self.lock = threading.RLock()
        self.admitted: dict[_Priority, set[_Place]] = {priority: set() for priority in self._shares}
        self.waiting: dict[_Priority, collections.OrderedDict[_Place, Callable[[], object]]] = {
            priority: collections.OrderedDict() for priority in self._shares
        }

    @property
    def has_room(self) -> bool:
        return sum(map(len, self.admitted.values())) < self._size

    def admit(self) -> None:
        for priority, share in self._shares.items():
            waiting, admitted = self.waiting[priority], self.admitted[priority]
            while waiting and len(admitted) < share and self.has_room:
                place, on_admission = waiting.popitem(last=False)
                admitted.add(place)
                on_admission()


class _Progress:
    """How a client's calls get their final answers. It tells a busy cluster from a failed shard."""

    def __init__(self) -> None:
        # An answer is not slow before this time: four times the moving average.
        self.slow_seconds = 0.0
        self._answered_at = -math.inf
        self._slow_answered_at = -math.inf

    def answered_at(self, is_slow: bool) -> float:
        """Answers to other calls do not bring a slow one's turn nearer."""
        return self._slow_answered_at if is_slow else self._answered_at

    def note_answer(self, is_slow: bool, began: float | None) -> None:
        """`began` is None for a request whose time says nothing about others."""
        self._answered_at = time.monotonic()
        if is_slow:
            self._slow_answered_at = self._answered_at
        if began is not None:
            self.slow_seconds += (4 * (self._answered_at - began) - self.slow_seconds) / 16


# Writes requests and reads their responses. An HTTP library would cost more than all the rest of a call.

_READ_BYTES = 1 << 16
_HEAD_BYTES_MAX = 1 << 16
_STATUS_LINE = re.compile(r"http/1\.([01]) ([1-9][0-9][0-9])[ \r]")
_CHUNK_LINE = re.compile(rb"([0-9a-fA-F]{1,15})[ \t]*(;.*)?")


@functools.lru_cache(maxsize=1_024)
def _prefix_and_host(url: str) -> tuple[str, str]:
    parts = urlsplit(url)
    host = parts.netloc.removesuffix(":443" if parts.scheme == "https" else ":80")
    return quote(parts.path, safe="/%:@!$&'()*+,;="), host if host.isascii() else host.encode("idna").decode()


def _message(url: str, method: str, path: str, fields: dict[str, str], content: bytes | None) -> bytes:
    prefix, host = _prefix_and_host(url)
    head = f"{method} {prefix}{path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: holdfast-python\r\n"
    for name, value in fields.items():
        if not value.isprintable():
            raise ValueError(f"the header {name} would have a control character; nothing was sent")
        head += f"{name}: {value}\r\n"
    length = "" if content is None else f"Content-Length: {len(content)}\r\n"
    return f"{head}{length}Accept-Encoding: identity\r\n\r\n".encode() + (content or b"")


class _Response:
    """Collects one response. It has no I/O of its own, so that both transports share it."""

    def __init__(self, wants_stream: bool = False) -> None:
        self.status = 0
        # The body. An event stream's reader takes out what has arrived.
        self.text = bytearray()
        self.is_complete = False
        # Whether the connection can carry another request.
        self.is_reusable = False
        # Whether it is the event stream that the request has asked for.
        self.is_stream = False
        self._wants_stream = wants_stream
        self._unread = bytearray()
        self._head = ""
        # The bytes that the body, or its current chunk, still lacks.
        self._lacking = 0
        self._ends_with: Literal["length", "last chunk", "trailer", "close"] = "length"

    def header(self, name: str) -> str | None:
        """The name and the result are in lower case."""
        _, found, rest = self._head.partition(f"\r\n{name}:")
        return rest[: rest.index("\r")].strip() if found else None

    def take(self, received: bytes | memoryview) -> _Response | None:
        """Returns the response once it is complete or a stream. No bytes mean that the connection was closed."""
        self._unread += received
        if not received:
            if self._ends_with != "close":
                raise builtins.ConnectionError("the connection was closed without a complete response")
            self.is_complete = True
        elif self._head or self._read_head():
            self._read_body()
        if len(self._unread) > _HEAD_BYTES_MAX:
            raise _not_http(self._unread)
        if self.is_complete and self._unread:
            self.is_reusable = False
        return self if self.is_complete or self.is_stream else None

    def pop_text(self) -> bytes:
        text, self.text = self.text, bytearray()
        return bytes(text)

    def _read_head(self) -> bool:
        unread = self._unread
        while self.status < 200:
            end = unread.find(b"\r\n\r\n")
            if end < 0 and b"HTTP/".startswith(unread[:5]):
                return False
            head = unread[: end + 4].lower().decode("latin-1")
            if not (line := _STATUS_LINE.match(head)):
                raise _not_http(unread)
            self.status, is_old = int(line[2]), line[1] == "0"
            del unread[: end + 4]
        self._head = head
        length = "0" if self.status in (204, 304) else self.header("content-length")
        if "\r\ntransfer-encoding:" in head:
            self._ends_with = "last chunk"
        elif length is None:
            self._ends_with, self._lacking = "close", sys.maxsize
        elif length.isdecimal() and len(length) < 19:
            self._lacking = int(length)
        else:
            raise _not_http(f"Content-Length: {length}".encode())
        self.is_reusable = not (is_old or self._ends_with == "close" or "close" in (self.header("connection") or ""))
        if self._wants_stream and self.status == 200:
            self.is_stream = (self.header("content-type") or "").startswith("text/event-stream")
        return True

    def _read_body(self) -> None:
        unread = self._unread
        while not self.is_complete:
            part = unread[: self._lacking]
            del unread[: self._lacking]
            self.text += part
            self._lacking -= len(part)
            if self._ends_with == "length":
                self.is_complete = not self._lacking
                return
            if (end := unread.find(b"\r\n")) < 0:
                return
            line = unread[:end]
            del unread[: end + 2]
            if self._ends_with == "trailer":
                self.is_complete = not line
            elif size := _CHUNK_LINE.fullmatch(line):
                self._lacking = int(size[1], 16)
                self._ends_with = "last chunk" if self._lacking else "trailer"
            elif line:
                raise _not_http(line)


def _not_http(data: bytes | bytearray) -> OSError:
    return builtins.ConnectionError(f"the response is not HTTP: {bytes(data[:40])!r}")


# One request to one node: when it is given up, and what its answer means.

# A node answers within ten seconds. A stream without events sends a heartbeat every fifteen.
_ANSWER_SECONDS = 12.0
_SILENCE_SECONDS = 45.0
# After so long without an answer, the node is asked whether it is ready. It has as long again to say so.
_PATIENCE_SECONDS = 0.5
_STREAM_PATIENCE_SECONDS = 2.0
# After so many ticks without an answer, a request makes room for those that wait for a connection.
_SLOW_TICKS = 10
_DECODER = json.JSONDecoder()


@dataclass(slots=True)
class _Request:
    method: str
    path: str
    # A document without this member is not from a node. None asks for an event stream.
    member: str | None
    content: bytes | None = None
    fields: dict[str, str] = field(default_factory=dict)
    # How long a node that is ready may take, apart from `wait`.
    answer_seconds: float = _ANSWER_SECONDS
    wait: float = 0
    # Whether it normally takes milliseconds.
    is_quick: bool = False
    is_local: bool = False
    # Whether its reservation may hold credit already.
    is_urgent: bool = False


@dataclass
class _Command:
    kind: str
    id: str
    key: str | None
    may_have_happened: bool = False
    # Whether the caller chose the key.
    has_own_key: bool = False
    # Whether its key may have been sent without this object's knowledge.
    is_handed_over: bool = False
    # When this object was first sent, in seconds since 1970.
    sent_at: float | None = None

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state, is_handed_over=True)

    @property
    def identity(self) -> tuple[str, str, str | None]:
        return self.kind, self.id, None if self.key is None else str(self.key).strip()


class _Failure(Exception):
    """How one attempt failed. An error without a code does not say what happened."""

    def __init__(self, status: int, details: dict[str, Any], *, is_sent: bool = True, retry_after: str = "") -> None:
        code = details.get("code")
        is_doubtful = status == 504 or code in (None, "session-expired", "already-acknowledged", "unreadable-reply")
        self.status = status
        self.details = details
        self.retry_after = float(retry_after) if retry_after.isdecimal() else None
        self.is_temporary = status in (0, 429, 502, 503, 504)
        self.may_have_happened = is_sent and is_doubtful
        # Other errors say nothing about earlier attempts.
        self.answers_key = code in ("refused", "revision-mismatch", "request-id-conflict", "erased")


class _Node:
    """What a client knows about a node. Threads share it without a lock: a lost update only misdirects one attempt."""

    def __init__(self, url: str) -> None:
        self.url = url
        # Of the requests that are under way, or wait for a connection.
        self.places: set[_Place] = set()
        # Where to connect, after another address of the URL's name was silent.
        self.address: str | None = None
        self.needs_address = False
        self.avoided_until = 0.0
        # What its last check said.
        self.is_ready = True
        # Since when it owes an answer to a check; infinite if it owes none.
        self.asked_since = math.inf
        # When its last check ended; in the future while one is under way.
        self.checked_at = -math.inf

    def __reduce__(self) -> tuple[Any, ...]:
        return _Node, (self.url,)

    def is_silent(self, seconds: float) -> bool:
        return time.monotonic() - self.asked_since > seconds

    def is_down(self, seconds: float) -> bool:
        return not self.is_ready or self.is_silent(seconds)

    @property
    def is_well(self) -> bool:
        return self.is_ready and self.asked_since == math.inf

    def note_answer(self) -> None:
        now = time.monotonic()
        self.asked_since = now if self.checked_at > now else math.inf


class _AttemptContext(typing.Protocol):
    """What an attempt needs from its client."""

    _nodes: list[_Node]
    _fields: dict[str, str]
    _patience: float
    _progress: _Progress

    def _check_soon(self, node: _Node, interval: float) -> None: ...


class _Attempt:
    """One request to one node. While the transport waits for it, it calls `watch` every `tick` seconds."""

    def __init__(
        self, caller: _AttemptContext, node: _Node, request: _Request, seconds: float, patience: float
    ) -> None:
        self.node = node
        fields = caller._fields | request.fields
        self.message = _message(node.url, request.method, request.path, fields, request.content)
        self.response = _Response(request.member is None)
        self.tick = max(0.01, caller._patience / 5)
        self.began = time.monotonic()
        # For a transport that cannot call `watch` while it connects.
        self.connect_seconds = min(seconds, 2 * patience, _ANSWER_SECONDS)
        self.address = node.address
        self.place: _Place | None = None
        # Whether it makes room by being sent again later. Otherwise it keeps its connection, beyond the bound.
        self.may_give_way = False
        self.has_given_way = False
        self.is_sent = False
        self.is_given_up = False
        self.is_untrusted = False
        self.has_connected_late = False
        self._caller = caller
        self._end = self.began + seconds
        self._patience = patience
        self._quiet_since = self.began
        self._ticks = 0
        self._was_lost = False

    def watch(self) -> None:
        """Raises if the time is up, or if the node is down while another is well. A slow answer alone is no reason."""
        self.check_time()
        self._make_room_if_slow()
        if time.monotonic() < self._quiet_since + self._patience:
            return
        nodes = self._caller._nodes
        is_lost = self.node.is_down(self._patience) and any(node.is_well for node in nodes)
        # If this process was stalled, an answer may be waiting. So it takes two ticks in a row.
        if is_lost and self._was_lost:
            raise self.give_up("it does not respond" if self.node.is_ready else "it is not ready")
        self._was_lost = is_lost
        for node in nodes if self.node.is_down(self._patience / 2) else [self.node]:
            self._caller._check_soon(node, self._patience)

    def _make_room_if_slow(self) -> None:
        # Time in which this process was stalled has no ticks.
        self._ticks += 1
        seconds = max(_SLOW_TICKS * self.tick, self._caller._progress.slow_seconds)
        is_slow = self._ticks >= _SLOW_TICKS and time.monotonic() >= self.began + seconds
        if not (is_slow and self.place and self.place.is_wanted):
            return
        if self.may_give_way:
            self.has_given_way = True
            raise self.give_up("its response was slow, and other calls needed the connection")
        self.place.leave()

    def check_time(self) -> None:
        if time.monotonic() >= self._end:
            raise self.give_up("timed out")

    def late_connection(self) -> _Failure | None:
        """A blocking lookup of a name can outlast the time. A request would then be in doubt for no reason."""
        self.has_connected_late = time.monotonic() >= self._end
        return self._failure("the time ran out while connecting") if self.has_connected_late else None

    def expect_events(self) -> None:
        """Starts the wait for the next bytes of an event stream."""
        self._quiet_since = time.monotonic()
        self._end = self._quiet_since + _SILENCE_SECONDS
        self._patience = max(self._patience, _STREAM_PATIENCE_SECONDS)
        self._was_lost = False

    def give_up(self, reason: str) -> _Failure:
        self.is_given_up = True
        return self._failure(reason)

    def failure(self, error: builtins.BaseException) -> _Failure:
        """What an error of the transport means for the call."""
        if isinstance(error, ssl.SSLError):
            self.is_untrusted = isinstance(error, ssl.SSLCertVerificationError)
            return self._failure(f"TLS failed: {error}{_tls_advice(error)}")
        if isinstance(error, builtins.TimeoutError):
            self.node.asked_since = min(self.node.asked_since, self.began)
            return self.give_up("timed out")
        return self._failure(str(error) or type(error).__name__)

    def _failure(self, reason: str) -> _Failure:
        return _Failure(0, {"message": f"{self.node.url}: {reason}"}, is_sent=self.is_sent)


def _tls_advice(error: ssl.SSLError) -> str:
    words = str(error).lower().replace("_", " ")
    if isinstance(error, ssl.SSLCertVerificationError):
        if re.search("expired|not yet valid", words):
            return ". Renew the server's certificate, or correct this machine's clock"
        return ". Check the host's name, and pass your CA's file as `ca`"
    if re.search("alert.*(certificate|unknown ca)", words):
        return ". The server requires a client certificate that it accepts: load a current one into `context`"
    if re.search("wrong version number|packet length too long|record layer failure", words):
        return ". Check that this port serves HTTPS"
    return ""


def _document(answer: _Response, member: str | None) -> Any:
    """A node's document. Raises `_Failure` for its error, and for anything from a proxy."""
    is_success = answer.status in (200, 202)
    document: Any
    try:
        document = _DECODER.decode(answer.text.decode())
    except ValueError:
        document = None
    if is_success and isinstance(document, dict) and member in document:
        is_replayed = answer.header("idempotent-replayed") == "true" and ("reply" in document or member == "results")
        return document | {"replayed": True} if is_replayed else document
    retry_after = answer.header("retry-after") or ""
    with contextlib.suppress(TypeError, LookupError):
        details = document["error"]
        if not is_success and isinstance(details["code"], str) and isinstance(details["requestID"], str):
            raise _Failure(answer.status, details, retry_after=retry_after)
    details = {"message": f"HTTP status {answer.status}, not from a node: {answer.text[:200].decode(errors='replace')}"}
    # A proxy gives these two instead of forwarding a request. Any other status may follow a commit.
    if code := {413: "too-large", 429: "overloaded"}.get(answer.status):
        details["code"] = code
    raise _Failure(0 if is_success else answer.status, details, retry_after=retry_after)


# Generates idempotency keys, in the form `auto~SECONDS-RANDOM`.

# A shard remembers a key that begins with this mark for only ten minutes.
_KEY_MARK = "auto~"
_KEY_SECONDS = 600
_GENERATED_KEY = re.compile(rf"{_KEY_MARK}(\d+)")
_KEY_EXPIRED = (
    "this generated key is more than ten minutes old, and the shard does not know it. The command was not sent again,"
    " because its first attempt may have taken effect. Look at the entity's history. For retries after that long,"
    " choose the key yourself"
)


def _new_key() -> str:
    return f"{_KEY_MARK}{int(time.time())}-{os.urandom(10).hex()}"


def _combined_key(keys: list[str]) -> str:
    """The same generated keys give the same result in any order. It is as old as the oldest of them."""
    parts = [key.removeprefix(_KEY_MARK).split("-") for key in keys]
    seconds = min((int(each) for each, _ in parts), default=0)
    return f"{_KEY_MARK}{seconds}-{sum(int(each, 16) for _, each in parts):x}"


def _may_be_forgotten(command: _Command) -> bool:
    """Whether the command may have been sent before, under a generated key that the shard no longer has to know."""
    has_begun = command.is_handed_over or command.may_have_happened
    generated = _GENERATED_KEY.match(command.identity[2] or "") if has_begun else None
    if generated is None:
        return False
    began = int(generated[1]) if command.is_handed_over or command.sent_at is None else command.sent_at
    return time.time() - began > _KEY_SECONDS


# What calls return.

_Second = TypeVar("_Second")
_Third = TypeVar("_Third")
_Result = TypeVar("_Result")
_Reply = TypeVar("_Reply")
_State = TypeVar("_State")
_Type = TypeVar("_Type")
_Data = TypeVar("_Data")


@dataclass(frozen=True)
class Receipt(Generic[_Reply]):
    """Proof that a command took effect: it is on the disks of a majority."""

    reply: _Reply
    shard: str
    index: int
    term: int
    revision: int
    # True if the key was used before, perhaps by a retry within this call: nothing happened again.
    replayed: bool = field(default=False, compare=False)
    # After `wait=0`: why the command's messages and effects have not ended yet.
    unfinished: str | None = field(default=None, compare=False)
    # What the command's limit still allows; None without one.
    remaining: int | None = field(default=None, compare=False)
    # The seconds until the entity's window ends, rounded up; None if none is running.
    expires_in: int | None = field(default=None, compare=False)

    def __eq__(self, other: object) -> bool:
        """Only warns of a comparison with a number, because a search in a batch's results may make one."""
        if isinstance(other, (int, float)):
            warnings.warn("a receipt never equals a number: compare its `reply`", stacklevel=2)
        if not isinstance(other, Receipt):
            return builtins.NotImplemented  # type: ignore[no-any-return] # mypy knows only the bare name.
        mine, theirs = ((each.reply, each.shard, each.index, each.term, each.revision) for each in (self, other))
        return mine == theirs


@dataclass(frozen=True)
class Prepared(Generic[_Result]):
    """A command or query for a batch. A command has its key already, so sending it again repeats nothing."""

    key: str | None
    _text: bytes = field(repr=False)
    _result: Callable[[Any], _Result] = field(repr=False)
    _command: _Command | None = field(default=None, repr=False, compare=False)
    _has_transfers: bool = field(default=False, repr=False)


@dataclass(frozen=True)
class Snapshot(Generic[_State]):
    """An entity's state after `revision` events."""

    state: _State
    revision: int


class Listed(TypedDict, Generic[_State]):
    """An entity in a list."""

    id: str
    revision: int
    state: _State


class AggregatedGroup(TypedDict):
    """The entities for which `group_by` has the value `key`."""

    key: Any
    count: int
    sum: NotRequired[int]
    min: NotRequired[Any]
    max: NotRequired[Any]


class Aggregated(TypedDict):
    """The number of entities, and the values that were asked for. Without entities, `min` and `max` are None."""

    count: int
    sum: NotRequired[int]
    min: NotRequired[Any]
    max: NotRequired[Any]
    groups: NotRequired[list[AggregatedGroup]]


class Erased(TypedDict):
    """The entity is no longer served.

    `clean` has the nodes that have overwritten it, and `pending` the others, each with `node` and `reason`. The data is
    gone from every node only if `pending` is empty. Otherwise do not erase again: `advice` says how to wait.
    """

    receipt: dict[str, Any]
    clean: list[int]
    pending: list[dict[str, Any]]
    advice: NotRequired[str]


class Recorded(TypedDict, Generic[_Type, _Data]):
    """An event of one entity. `caller` names who sent its command, if the node requires authentication.

    In the history of one counter, an event also has its `cause` (add, set or expire) and the `balance` after it.
    """

    revision: int
    type: _Type
    data: _Data
    index: int
    recordedAt: str
    requestID: NotRequired[str]
    caller: NotRequired[str]
    cause: NotRequired[str]
    balance: NotRequired[int]


class Change(Recorded[_Type, _Data]):
    """An event in a kind's feed.

    The last one of each batch has a position: store it when everything up to there is processed, and continue `after`.
    """

    id: str
    shard: str
    position: NotRequired[str]


# Keeps sending the settlements that have no response yet.

_UNSETTLED_MAX = 1_000
# The time for one settlement before the next has its turn, and the pause between two rounds.
_TURN_SECONDS = 1.0


class _Resender:
    """Belongs to one client in one process. Its thread does not keep the process alive."""

    def __init__(self) -> None:
        # By their descriptions. Each takes the time for its attempts, and removes itself once it has ended.
        self.steps: dict[str, Callable[[float], object]] = {}
        # A signal handler may settle, too.
        self._lock = threading.RLock()
        self._is_running = False

    def require_room(self) -> None:
        if len(self.steps) >= _UNSETTLED_MAX:
            message = f"{len(self.steps)} earlier settlements have no response yet, so the work was not started"
            raise NotCommitted(0, {"code": "unavailable", "message": message})

    def add(self, description: str, step: Callable[[float], object]) -> None:
        # A process that is ending can start no thread.
        with self._lock, contextlib.suppress(builtins.RuntimeError):
            self.steps[description] = step
            if not self._is_running:
                threading.Thread(target=self._run, name="holdfast-settlements", daemon=True).start()
                self._is_running = True

    def _run(self) -> None:
        while True:
            time.sleep(_TURN_SECONDS)
            self._send(math.inf)
            with self._lock:
                if not self.steps:
                    self._is_running = False
                    return

    def _send(self, deadline: float) -> None:
        for description, step in self.steps.copy().items():
            if description in self.steps and (left := deadline - time.monotonic()) > 0:
                step(min(_TURN_SECONDS, left))

    def finish(self, seconds: float) -> None:
        """Tries for so long, and then raises an error that names the rest."""
        deadline = time.monotonic() + seconds
        while self.steps and time.monotonic() < deadline:
            self._send(deadline)
            if self.steps:
                time.sleep(max(0, min(_TURN_SECONDS / 4, deadline - time.monotonic())))
        if rest := list(self.steps.copy()):
            message = f"these settlements have no response, and may be lost when the process ends: {'; '.join(rest)}"
            raise OutcomeUnknown(0, {"code": "outcome-unknown", "message": message})


# Chooses nodes and retries. It has no I/O of its own, and is written as coroutines, so that all clients share it.

# When a check of readiness is given up, so that the next can begin.
_CHECK_SECONDS = 2.0

# What a node takes in one request.
_BATCH_COUNT_MAX = 1_000
_BATCH_BYTES_MAX = 1 << 20
# By default. All nodes together get at most half of the usual limit of files.
_NODE_CONNECTIONS_MAX = 128
_CLIENT_CONNECTIONS_MAX = 512
# How many keys of unknown outcome a client remembers.
_DOUBTS_MAX = 100_000
# An application may seed the usual generator, with the same number in every process.
_RANDOM = random.SystemRandom()


def _default_connections(nodes: int) -> int:
    return max(2, min(_NODE_CONNECTIONS_MAX, _CLIENT_CONNECTIONS_MAX // nodes))


class _Attempts:
    """The attempts of one call. Each round tries the nodes once, the best first, and ends with a pause."""

    def __init__(self, caller: _Caller, wait: float = 0, deadline: float = math.inf) -> None:
        self._caller = caller
        self._deadline = min(deadline, time.monotonic() + caller._timeout + wait)
        self._local = caller._local
        self._last: _Attempt | None = None
        # When it began, if its time is typical. A request that waits for messages takes as long as their receiver.
        self._typical_since: float | None = None
        self._untried = caller._nodes
        self._untrusted: set[_Node] = set()
        self._has_answer = False
        self._rounds = 0
        self._given_up = 0
        self._is_slow = False
        self.is_exhausted = False

    async def make(self, request: _Request, commands: Sequence[_Command]) -> Any:
        """Returns a node's document, or its open event stream."""
        caller = self._caller
        is_urgent, is_repeatable = request.is_urgent, True
        for command in commands:
            # A command that may have happened may be a reservation.
            is_urgent |= command.may_have_happened
            is_repeatable &= command.key is not None
            command.sent_at = command.sent_at or time.time()
        priority: _Priority = "slow" if self._is_slow else "urgent" if is_urgent else "normal"
        self._last = None
        seconds_left = self._deadline - time.monotonic()
        while True:
            node = caller._choose(self._untried, request.is_local)
            place = _Place(caller._queue(node), priority)
            try:
                node.places.add(place)
                if place.enter_if_free():
                    return await self._send(node, place, request, commands, is_repeatable)
                was_down = node.is_down(caller._patience)
                await self._await_turn(place, seconds_left)
                if not place.is_admitted:
                    reason = f"{node.url}: all {caller._connections_max} connections were in use until the time-out"
                    advice = "Use a batch, or raise timeout or connections_max"
                    raise _Failure(0, {"message": f"{reason}. {advice}"}, is_sent=False)
                # The node may have failed during the wait.
                if was_down or not node.is_down(caller._patience):
                    return await self._send(node, place, request, commands, is_repeatable)
            finally:
                place.leave()
                node.places.discard(place)

    async def _await_turn(self, place: _Place, seconds_left: float) -> None:
        caller = self._caller
        while True:
            await caller._enter(place, max(0.0, self._deadline - time.monotonic()))
            renewed = caller._progress.answered_at(self._is_slow) + seconds_left
            if not caller._has_default_timeout or renewed <= self._deadline:
                return
            self._deadline = renewed
            if place.is_admitted or time.monotonic() >= renewed:
                return

    def note_final_answer(self) -> None:
        if self._last:
            self._caller._progress.note_answer(self._is_slow, self._typical_since)

    async def _send(
        self, node: _Node, place: _Place, request: _Request, commands: Sequence[_Command], is_repeatable: bool
    ) -> Any:
        """The attempt begins only now, so that the wait for a connection is not taken for the node's silence."""
        caller = self._caller
        if node.needs_address:
            await caller._find_address(node, self._deadline)
        is_long = request.answer_seconds == math.inf or (request.wait and not request.is_urgent)
        attempt = self._attempt(node, request, is_repeatable)
        attempt.place = place
        attempt.may_give_way = is_repeatable and not is_long
        self._last = attempt
        self._typical_since = attempt.began if attempt.may_give_way and not request.wait else None
        try:
            stream = await caller._exchange(attempt)
        except builtins.BaseException as error:
            if isinstance(error, _Failure):
                caller._note_no_answer(attempt)
            elif attempt.is_sent:
                # The call was cancelled or interrupted.
                for command in commands:
                    caller._note_doubt(command)
            raise
        node.note_answer()
        if node.address and attempt.response.status in (502, 503, 504):
            node.needs_address = True
        self._has_answer = True
        document = stream or _document(attempt.response, request.member)
        node.avoided_until = 0.0
        if request.is_local and caller._local is self._local:
            caller._local = node
        return document

    def _attempt(self, node: _Node, request: _Request, is_repeatable: bool) -> _Attempt:
        caller = self._caller
        # Limits grow, or a slow cluster would get new attempts faster than it can answer them.
        growth = 2 ** min(self._given_up, 4)
        seconds = request.answer_seconds * growth + request.wait
        # A connection can be dead although its node is ready.
        has_choice = len(self._untried) > 1 and any(other.is_well for other in self._untried if other is not node)
        if request.is_quick and is_repeatable and has_choice and not self._given_up:
            seconds = min(seconds, max(4 * caller._patience, caller._progress.slow_seconds))
        # A command without a key has no second chance.
        patience = caller._patience * growth * (1 if is_repeatable else 2) if len(caller._nodes) > 1 else math.inf
        return _Attempt(caller, node, request, max(0.1, min(seconds, self._deadline - time.monotonic())), patience)

    async def go_on(self, failure: _Failure) -> bool:
        """Gets ready for the next attempt, unless the time is up or no node's certificate is trusted."""
        if not self._last:
            self.is_exhausted = True
            return False
        caller, node, now = self._caller, self._last.node, time.monotonic()
        self._given_up += self._last.is_given_up
        if self._last.has_given_way:
            self._is_slow = True
            return True
        if self._last.has_connected_late:
            # The next attempt, or the next call, uses that connection.
            caller._turn -= 1
            self.is_exhausted = now >= self._deadline
            return not self.is_exhausted
        # A node that is down is used again once it passes a readiness check. Any other node is tried last for a
        # period that grows with the duration of the failed attempt, because a slow failure costs callers more.
        if not node.is_down(caller._patience):
            node.avoided_until = now + 1 + 10 * min(now - self._last.began, _ANSWER_SECONDS)
        if self._last.is_untrusted:
            self._untrusted.add(node)
        self._untried = [other for other in self._untried if other is not node]
        pause = 0.0
        # It is faster to ask a node that answers again than to wait for a silent one.
        if all(self._has_answer and other.is_silent(caller._patience) for other in self._untried):
            if not caller._repeats_rounds:
                self.is_exhausted = True
                return False
            self._untried = caller._nodes
            self._has_answer = False
            self._rounds += 1
            pause = max(min(1.0, 0.05 * 2 ** min(self._rounds, 5)), failure.retry_after or 0)
        if now + pause >= self._deadline or len(self._untrusted) == len(caller._nodes):
            self.is_exhausted = True
            return False
        # Calls that were refused together must not return together. The jitter leaves time for another attempt.
        await caller._sleep(pause + _RANDOM.random() * min(pause / 2, (self._deadline - now - pause) / 4))
        return True


class _Caller:
    """Chooses nodes, retries, and remembers what is in doubt. A subclass supplies the transport."""

    # If false, a call fails once it has tried each node.
    _repeats_rounds = True

    def __init__(
        self,
        urls: str | Sequence[str],
        *,
        token: str | None = None,
        timeout: float | timedelta | None = None,
        ca: str | os.PathLike[str] | None = None,
        context: ssl.SSLContext | None = None,
        batch_count_max: int = _BATCH_COUNT_MAX,
        batch_bytes_max: int = _BATCH_BYTES_MAX,
        connections_max: int | None = None,
    ) -> None:
        """`urls`: a list, or one text with commas between them.

        `timeout`: seconds for a call with all its attempts. By default 30, and its wait behind calls that get answers.
        `ca`: the file of the only CA to trust; by default the system's CAs are trusted.
        `context`: all TLS settings, in place of `ca`.
        `batch_count_max`, `batch_bytes_max`: the largest part of a batch that is sent in one request.
        `connections_max`: for each node; by default 128, and 512 for all. Further calls wait for their turn.
        """
        listed = re.split(r",\s*(?=https?://)", urls) if isinstance(urls, str) else list(urls)
        if not listed or not all(map(_is_node_url, listed)):
            raise ValueError("name nodes by their URLs, as http://127.0.0.1:7480")
        self._has_default_timeout = timeout is None
        # What is left until a deadline may be negative. A call then makes one attempt.
        seconds = 30.0 if timeout is None else max(_seconds(timeout), 0)
        _require("timeout", seconds, 0, math.inf)
        _require("batch_count_max", batch_count_max, 1, _BATCH_COUNT_MAX)
        _require("batch_bytes_max", batch_bytes_max, 1, _BATCH_BYTES_MAX)
        self._connections_max = _default_connections(len(listed)) if connections_max is None else connections_max
        _require("connections_max", self._connections_max, 1, math.inf)
        self._nodes = [_Node(_plain_url(url)) for url in listed]
        self._fields = {"Content-Type": "application/json"} | _token_field(token)
        self._timeout: float = seconds
        self._patience = min(_PATIENCE_SECONDS, seconds / 8)
        self._progress = _Progress()
        if ca is not None and context is not None:
            raise ValueError("pass either ca or context")
        self._ca = ca
        self._context = context
        # A file that cannot be read is an error now.
        self._tls_context()
        self._batch_count_max = batch_count_max
        self._batch_bytes_max = batch_bytes_max
        # Programs that make a single call must not all choose the first node.
        self._turn = _RANDOM.randrange(len(self._nodes))
        # Local reads stay with one node, as another replica may be behind it.
        self._local = self._nodes[0]
        self._doubts: collections.OrderedDict[tuple[str, str, str | None], None] = collections.OrderedDict()
        self._resenders: dict[int, _Resender] = {}
        # The connections of the blocking transport, and of the asynchronous one.
        self._by_process: dict[int, Any] = {}
        self._by_loop: dict[Any, Any] = {}

    def __getstate__(self) -> dict[str, Any]:
        """A copy has no connections, and resends nothing."""
        return vars(self) | {"_by_process": {}, "_by_loop": {}, "_resenders": {}}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        # Its times were those of another machine's clock.
        self._progress = _Progress()

    def _tls_context(self) -> ssl.SSLContext | None:
        """Each process makes its own from `ca`, because gevent cannot use one from before its patch."""
        return self._context if self._ca is None else ssl.create_default_context(cafile=self._ca)

    @property
    def _resender(self) -> _Resender:
        """After a fork, the parent goes on with its settlements."""
        return self._resenders.get(os.getpid()) or self._resenders.setdefault(os.getpid(), _Resender())

    def _queue(self, node: _Node) -> _Queue:
        raise builtins.NotImplementedError

    async def _enter(self, place: _Place, seconds: float) -> None:
        """Waits until the place is admitted, or the time is up."""
        raise builtins.NotImplementedError

    async def _resolve(self, host: str) -> list[str]:
        raise builtins.NotImplementedError

    async def _exchange(self, attempt: _Attempt) -> Any:
        """Completes the attempt's response, or raises `_Failure`. For an event stream, returns a generator of bytes."""
        raise builtins.NotImplementedError

    async def _sleep(self, seconds: float) -> None:
        raise builtins.NotImplementedError

    def _start_check(self, node: _Node) -> None:
        """Runs `_check` in the background."""
        raise builtins.NotImplementedError

    def _choose(self, nodes: list[_Node], is_local: bool) -> _Node:
        if len(self._nodes) == 1:
            return self._nodes[0]
        for node in self._nodes:
            if node.is_down(self._patience):
                self._check_soon(node, self._patience)
        if is_local:
            return min(nodes, key=lambda node: (node.is_silent(self._patience), node is not self._local))
        now = time.monotonic()
        well = [node for node in nodes if node.is_well and node.avoided_until <= now]
        if not well:
            return min(nodes, key=lambda node: (node.is_silent(self._patience), not node.is_well, node.avoided_until))
        self._turn += 1
        first = self._turn % len(well)
        return min(well[first:] + well[:first], key=lambda node: len(node.places))

    def _check_soon(self, node: _Node, interval: float) -> None:
        now = time.monotonic()
        if now >= node.checked_at + interval:
            node.checked_at = now + _CHECK_SECONDS
            node.asked_since = min(node.asked_since, now)
            self._start_check(node)

    async def _check(self, node: _Node) -> None:
        """Asks a node whether it is ready. One that is cut off from the others is not."""
        attempt = _Attempt(self, node, _Request("GET", "/readyz", "status"), _CHECK_SECONDS, math.inf)
        with contextlib.suppress(_Failure):
            await self._exchange(attempt)
            node.is_ready = attempt.response.status not in (502, 503, 504)
            node.asked_since = math.inf
        node.checked_at = time.monotonic()

    def _note_no_answer(self, attempt: _Attempt) -> None:
        """One name may stand for several nodes. A paused one takes connections, so the system would choose it again."""
        node = attempt.node
        if len(self._nodes) == 1 and attempt.address == node.address and not attempt.has_given_way:
            node.needs_address |= attempt.is_given_up or node.address is not None

    async def _find_address(self, node: _Node, deadline: float) -> None:
        addresses = list(dict.fromkeys(await self._resolve(urlsplit(node.url).hostname or "")))
        ready = None
        for address in addresses if len(addresses) > 1 else []:
            seconds = min(2 * self._patience, deadline - time.monotonic())
            if seconds <= 0:
                return
            attempt = _Attempt(self, node, _Request("GET", "/readyz", "status"), seconds, math.inf)
            attempt.address = address
            with contextlib.suppress(_Failure):
                await self._exchange(attempt)
                if attempt.response.status == 200:
                    ready = address
                    break
        node.address = ready
        node.needs_address = False

    def _note_doubt(self, command: _Command) -> None:
        command.may_have_happened = True
        if command.key is not None:
            self._doubts[command.identity] = None
            if len(self._doubts) > _DOUBTS_MAX:
                self._doubts.popitem(last=False)

    def _note_receipt(self, command: _Command | None) -> None:
        if command:
            command.may_have_happened = True
            if self._doubts:
                self._doubts.pop(command.identity, None)

    def _note_failure(self, command: _Command | None, failure: _Failure) -> tuple[HoldfastError, bool]:
        """Returns what the caller gets if this is the last attempt, and whether another may follow."""
        if command and failure.answers_key:
            self._doubts.pop(command.identity, None)
        elif command:
            if failure.may_have_happened:
                self._note_doubt(command)
            if command.may_have_happened or command.identity in self._doubts:
                command.may_have_happened = True
                unknown = OutcomeUnknown(failure.status, failure.details, command.key or "")
                return unknown, failure.is_temporary and command.key is not None and not _may_be_forgotten(command)
        if failure.details.get("code") == "refused":
            refused = Refused(failure.status, failure.details)
            refused.retry_after = failure.retry_after
            return refused, False
        error = (NotCommitted if failure.is_temporary else HoldfastError)(failure.status, failure.details)
        return error, failure.is_temporary and error.code != "keys-full"

    async def _perform(self, request: _Request, command: _Command | None = None, deadline: float = math.inf) -> Any:
        """Tries the nodes until one answers."""
        attempts = _Attempts(self, request.wait, deadline)
        while True:
            try:
                document = await attempts.make(request, [command] if command else [])
            except _Failure as failure:
                if not failure.is_temporary:
                    attempts.note_final_answer()
                error, may_repeat = self._note_failure(command, failure)
                if not may_repeat or not await attempts.go_on(failure):
                    raise error from None
            else:
                attempts.note_final_answer()
                self._note_receipt(command)
                return document

    async def _read(self, method: str, path: str, member: str, body: Any = None) -> Any:
        """Gets a page or an aggregate."""
        content = None if body is None else _encoded(body)
        # A list or an aggregate may have to visit every entity.
        seconds = math.inf if member in ("entities", "count") else _ANSWER_SECONDS
        return await self._perform(_Request(method, path, member, content, answer_seconds=seconds))


# Sends a batch in parts, and repeats the requests that have no final answer.
#
# An entity's requests take effect in their order. The node keeps that order within a part. The client sends no request
# while an earlier one for that entity is left without a final result.

_KEY_IS_KNOWN = ("accepted", "refused", "request-id-conflict", "erased")
_NOT_ITS_TURN = "not sent, because an earlier request of the batch for this entity has no final result"


class _Item:
    """A request of a batch, and its latest result."""

    def __init__(self, prepared: Prepared[Any]) -> None:
        command = prepared._command
        self.prepared = prepared
        # Without a key, it is a new command each time.
        self.command = replace(command, may_have_happened=False) if command and command.key is None else command
        self.result: Any = None

    @property
    def entity(self) -> tuple[str, str]:
        request = json.loads(self.prepared._text)
        return request["kind"], request["id"]

    @property
    def is_open(self) -> bool:
        """Whether it may still take effect, or is to be sent again. With status 202, it has taken effect."""
        return isinstance(self.result, (NotCommitted, OutcomeUnknown)) and self.result.status != 202


def _unfinished(caller: _Caller, command: _Command, answer: Any, receipt: Any) -> HoldfastError | None:
    """The error for a command whose wait has ended before its transfers, messages or effects took effect."""
    if not answer.get("unfinished"):
        return None
    id = answer.get("id", command.id)
    details = {"message": f"{command.kind} {id!r}: {answer['unfinished']}", "id": id}
    if not answer.get("undelivered"):
        caller._note_doubt(command)
        return OutcomeUnknown(202, details | {"code": "unfinished"}, command.key or "")
    error = Undelivered(202, details | {"code": "undelivered"})
    error.receipt = receipt
    return error


async def _complete_batch(
    caller: _Caller, requests: Iterable[Prepared[_Result]], wait: int | None
) -> list[_Result | Refused]:
    """Raises unless each result is a receipt, a reply or a refusal."""
    results: list[Any] = await _perform_batch(caller, requests, wait=wait)
    errors = [each for each in results if isinstance(each, HoldfastError) and not isinstance(each, Refused)]
    if not errors:
        return results
    message = f"{len(errors)} of the batch's {len(results)} requests have failed, the first with: {errors[0]}"
    error = IncompleteBatch(errors[0].status, {"code": errors[0].code, "message": message})
    error.results = results
    raise error


async def _perform_batch(
    caller: _Caller,
    requests: Iterable[Prepared[_Result]],
    deadline: float = math.inf,
    is_urgent: bool = False,
    wait: int | None = None,
) -> list[_Result | HoldfastError]:
    items = [_Item(request) for request in requests]
    wait = _wait_seconds(wait, any(item.prepared._has_transfers for item in items))
    head = _Request("POST", f"/v1/batch{_search({'wait': wait})}", "results", wait=wait or 0, is_urgent=is_urgent)
    blocked: set[tuple[str, str]] = set()
    waiting = collections.deque(items)
    bytes_max = caller._batch_bytes_max
    answered_at = time.monotonic()
    while waiting:
        part = _take_part(waiting, caller._batch_count_max, bytes_max)
        part = _in_turn(caller, part, await _without_forgotten(caller, part), blocked)
        if not part:
            continue
        attempts = _Attempts(caller, head.wait, deadline)
        too_large = await _perform_part(caller, attempts, part, head, blocked)
        if too_large:
            waiting.extendleft(reversed(too_large))
            bytes_max = len(_batch_body(too_large)) // 2
        elif not all(isinstance(item.result, HoldfastError) and item.result.status == 0 for item in part):
            answered_at = time.monotonic()
        elif attempts.is_exhausted or time.monotonic() >= answered_at + caller._timeout:
            # Each further part would wait for the whole time-out, too.
            break
    unsent = _Failure(0, {"message": "not sent, as no node responded to earlier requests of the batch"}, is_sent=False)
    for item in waiting:
        item.result, _ = caller._note_failure(item.command, unsent)
    return [item.result for item in items]


async def _look_up(caller: _Caller, keys: list[tuple[str, str, str | None]]) -> list[str | HoldfastError]:
    """What has happened under each key, which is given with its kind and its entity."""
    lookups = [{"kind": kind, "id": id, "outcomeOf": key} for kind, id, key in keys]
    requests: list[Prepared[str]] = [Prepared(None, _encoded(each), operator.itemgetter("outcome")) for each in lookups]
    return await _perform_batch(caller, requests, is_urgent=True)


def _forgotten(command: _Command, outcomes: list[str | HoldfastError]) -> OutcomeUnknown | None:
    """The error for a command with an old generated key, unless a lookup shows that its result will be replayed."""
    if any((each.code if isinstance(each, HoldfastError) else each) in _KEY_IS_KNOWN for each in outcomes):
        return None
    expired = HoldfastError(504, {"code": "key-expired", "message": _KEY_EXPIRED})
    error = next((each for each in outcomes if isinstance(each, HoldfastError)), expired)
    return OutcomeUnknown(error.status, error.details, command.key or "")


async def _require_remembered(caller: _Caller, command: _Command, ids: list[str]) -> None:
    """Raises if sending the command to these entities could apply it a second time."""
    if _may_be_forgotten(command):
        kind, _, key = command.identity
        if error := _forgotten(command, await _look_up(caller, [(kind, id, key) for id in ids])):
            raise error


async def _without_forgotten(caller: _Caller, items: list[_Item]) -> list[_Item]:
    """Does the same for a part of a batch, and returns the requests that can be sent."""
    old = {item: item.command for item in items if item.command and _may_be_forgotten(item.command)}
    if not old:
        return items
    outcomes = await _look_up(caller, [command.identity for command in old.values()])
    for (item, command), outcome in zip(old.items(), outcomes, strict=True):
        item.result = _forgotten(command, [outcome])
    return [item for item in items if item not in old or item.result is None]


def _in_turn(caller: _Caller, items: list[_Item], wanted: list[_Item], blocked: set[tuple[str, str]]) -> list[_Item]:
    """Those of the wanted items that overtake no other. An open item that is not wanted blocks its entity."""
    if not blocked and len(wanted) == len(items):
        return wanted
    is_wanted = set(wanted)
    sent = []
    for item in items:
        if item not in is_wanted:
            if item.is_open:
                blocked.add(item.entity)
        elif not blocked or item.entity not in blocked:
            sent.append(item)
        elif item.result is None:
            item.result, _ = caller._note_failure(item.command, _Failure(0, {"message": _NOT_ITS_TURN}, is_sent=False))
    return sent


async def _perform_part(
    caller: _Caller, attempts: _Attempts, items: list[_Item], head: _Request, blocked: set[tuple[str, str]]
) -> list[_Item]:
    """Repeats the requests that have no final answer yet. Returns those that must be sent in smaller parts."""
    while True:
        request = replace(head, content=_batch_body(items))
        try:
            document = await attempts.make(request, [item.command for item in items if item.command])
            outcomes = _outcomes(document["results"], len(items))
        except _Failure as failure:
            if failure.status == 413 and len(items) > 1:
                return items
            outcomes = [failure] * len(items)
        if not any(isinstance(outcome, _Failure) and outcome.is_temporary for outcome in outcomes):
            attempts.note_final_answer()
        unsettled: dict[_Item, _Failure] = {}
        for item, outcome in zip(items, outcomes, strict=True):
            if isinstance(outcome, _Failure):
                item.result, may_repeat = caller._note_failure(item.command, outcome)
                if may_repeat:
                    unsettled[item] = outcome
                continue
            caller._note_receipt(item.command)
            item.result = item.prepared._result(outcome)
            if head.wait and item.command:
                item.result = _unfinished(caller, item.command, outcome, item.result) or item.result
        # Only what precedes an item in this part can block it now.
        in_part: set[tuple[str, str]] = set()
        items = _in_turn(caller, items, list(unsettled), in_part)
        blocked |= in_part
        if not items or not await attempts.go_on(unsettled[items[0]]):
            blocked.update(item.entity for item in items)
            return []


def _outcomes(results: Any, count: int) -> list[Any]:
    """For each request of a batch, its document or its `_Failure`."""
    if not isinstance(results, list) or len(results) != count:
        raise _Failure(0, {"message": "HTTP status 200, not from a node: the results do not match the batch"})
    return [
        result["body"] | {"replayed": result.get("replayed", False)}
        if result["status"] in (200, 202)
        else _Failure(result["status"], result["body"]["error"], retry_after=str(result.get("retryAfter", "")))
        for result in results
    ]


def _batch_body(items: Iterable[_Item]) -> bytes:
    return b'{"requests":[' + b",".join(item.prepared._text for item in items) + b"]}"


def _take_part(waiting: collections.deque[_Item], count_max: int, bytes_max: int) -> list[_Item]:
    part = [waiting.popleft()]
    size = len(_batch_body(part))
    while waiting and len(part) < count_max:
        size += 1 + len(waiting[0].prepared._text)
        if size > bytes_max:
            break
        part.append(waiting.popleft())
    return part


# The requests for entities and lists, and their results.

# As a command's `key`: send none. Nodes then store no refusal, but a command whose answer is lost cannot be retried.
NO_KEY = "\0no key"


def _receipt(answer: Any, limits: Any = None) -> Receipt[Any]:
    reply, receipt = answer["reply"], answer["receipt"]
    place = receipt["shard"], receipt["index"], receipt["term"], receipt["revision"]
    window = (_remaining(limits, reply) if limits else None), answer.get("expiresIn")
    return Receipt(reply, *place, answer.get("replayed", False), answer.get("unfinished"), *window)


def _limits(kind: str, body: Any) -> dict[str, Any] | None:
    """A copy of the amount and the limits, if the command to a built-in kind has any."""
    if kind in ("counter", "ledger") and isinstance(body, dict) and ("max" in body or "min" in body):
        return {"by": body.get("by"), "min": body.get("min"), "max": body.get("max")}
    return None


def _new_command(kind: str, id: str, key: str | None) -> _Command:
    if key is None:
        return _Command(kind, id, _new_key())
    if isinstance(key, bool):
        raise TypeError(f"a key is a string, not {key}")
    if isinstance(key, (bytes, bytearray)):
        key = key.decode("latin-1")
    return _Command(kind, id, None if key == NO_KEY else key, has_own_key=True, is_handed_over=True)


def _reply(answer: Any) -> Any:
    return answer["reply"]


def _balance(answer: Any) -> Any:
    reply = answer["reply"]
    return reply["balance"] if isinstance(reply, dict) else reply


@dataclass(frozen=True)
class _Page:
    """How to get a page. `turn` takes its document, and returns its items and the next page."""

    method: str
    path: str
    member: str
    body: Any
    turn: Callable[[Any], tuple[list[Any], _Page | None]]


class _EntityRequests:
    def __init__(self, caller: _Caller, kind: str, id: str) -> None:
        self.kind = kind
        self.id = id
        self._caller = caller

    @property
    def _path(self) -> str:
        return f"/v1/entities/{self.kind}/{quote(self.id, safe='')}"

    def command(self, key: str | None) -> _Command:
        return _new_command(self.kind, self.id, key)

    async def state(self, revision: int | None, at: datetime | str | None, is_local: bool) -> Snapshot[Any]:
        if "" in (at, revision):
            raise ValueError("the time or revision is empty; leave it out to read the current state")
        if isinstance(at, datetime):
            if at.utcoffset() is None:
                raise ValueError(f"{at} has no time zone: give it one, as with tzinfo=datetime.UTC")
            at = at.isoformat(timespec="milliseconds")
        path = self._path + _search({"revision": revision, "at": at, "consistency": "local" if is_local else None})
        is_current = revision is None and not at
        answer = await self._caller._perform(_Request("GET", path, "state", is_quick=is_current, is_local=is_local))
        return Snapshot(answer["state"], answer["revision"])

    async def send(
        self, name: str, body: Any, command: _Command, if_revision: int | None, wait: int | None
    ) -> Receipt[Any]:
        wait = _wait_seconds(wait, _has_transfers(self.kind, body))
        fields = _key_field(command)
        if if_revision is not None:
            fields["If-Match"] = f'"{if_revision}"'
        path = f"{self._path}/{name}{_search({'wait': wait})}"
        content = _encoded({} if body is None else body)
        limits = _limits(self.kind, body)
        request = _Request("POST", path, "receipt", content, fields, wait=wait or 0, is_quick=not wait)
        await _require_remembered(self._caller, command, [self.id])
        answer = await self._caller._perform(request, command)
        receipt = _receipt(answer, limits)
        if wait and (error := _unfinished(self._caller, command, answer, receipt)):
            raise error
        return receipt

    async def ask(self, name: str, body: Any, is_local: bool) -> Any:
        return _reply(await self.answer(name, body, is_local))

    async def answer(self, name: str, body: Any, is_local: bool) -> Any:
        path = f"{self._path}/{name}" + ("?consistency=local" if is_local else "")
        content = _encoded({} if body is None else body)
        return await self._caller._perform(_Request("POST", path, "reply", content, is_quick=True, is_local=is_local))

    async def ttl(self, name: str) -> int | None:
        """The seconds until this timer is due. A node measures them, as the caller's clock may differ from its own."""
        path = f"/v1/timers/{self.kind}/{quote(self.id, safe='')}"
        for timer in (await self._caller._perform(_Request("GET", path, "timers", is_quick=True)))["timers"]:
            if timer.get("name") == name:
                return math.ceil(int(timer["dueInMilliseconds"]) / 1000)
        return None

    async def erase(self, command: _Command) -> Erased:
        request = _Request("DELETE", self._path, "receipt", fields=_key_field(command))
        await _require_remembered(self._caller, command, [self.id])
        erased: Erased = await self._caller._perform(request, command)
        return erased

    def events(self, after: int) -> _Page:
        def turn(page: Any) -> tuple[list[Any], _Page | None]:
            # A page is empty if the program's upcasts drop all of its events.
            last = page["events"][-1]["revision"] if page["events"] else (after or 0) + 1
            return page["events"], self.events(last) if page["more"] else None

        return _Page("GET", f"{self._path}/events{_search({'after': after, 'limit': 1024})}", "events", None, turn)


def _key_field(command: _Command) -> dict[str, str]:
    if command.key is None:
        return {}
    if not isinstance(command.key, (str, int)):
        raise TypeError(f"a key is a text, not {command.key!r}")
    # In HTTP, the white space around a value is no part of it.
    key = str(command.key).strip(" \t\r\n")
    if not key or not key.isprintable():
        raise ValueError(f"the key {key!r} is empty, or has a control character")
    return {"Idempotency-Key": key}


class _Preparer:
    """Has the commands and queries of an entity, and returns them for a batch instead of sending them."""

    def __init__(self, requests: _EntityRequests) -> None:
        self._requests = requests
        self._target = {"kind": requests.kind, "id": requests.id}

    def _send(self, name: str, body: Any, key: str | None, if_revision: int | None) -> Prepared[Receipt[Any]]:
        command = self._requests.command(key)
        request: dict[str, Any] = {**self._target, "command": name, "payload": {} if body is None else body}
        if command.key is not None:
            request["key"] = str(command.key) if isinstance(command.key, int) else command.key
        if if_revision is not None:
            request["ifRevision"] = if_revision
        limits = _limits(command.kind, body)
        result = functools.partial(_receipt, limits=limits) if limits else _receipt
        return Prepared(command.key, _encoded(request), result, command, _has_transfers(command.kind, body))

    def _ask(self, name: str, body: Any, result: Callable[[Any], Any] = _reply) -> Prepared[Any]:
        request = {**self._target, "query": name, "payload": {} if body is None else body}
        return Prepared(None, _encoded(request), result)

    def _get(self) -> Prepared[int]:
        return self._ask("balance", None, _balance)


def _list_page(kind: str, choices: dict[str, Any], limit: int | None) -> _Page | None:
    if choices["order-by"] and limit is None:
        raise ValueError("order_by needs a limit, of at most 1,024")
    _require_optional("limit", limit)
    if limit == 0:
        return None

    def turn(page: Any) -> tuple[list[Any], _Page | None]:
        entities = page["entities"][:limit]
        left = None if limit is None else limit - len(entities)
        return entities, None if page["next"] is None else _list_page(kind, choices | {"after": page["next"]}, left)

    size = limit if choices["order-by"] else min(limit or 1024, 1024)
    return _Page("GET", f"/v1/entities/{kind}{_search(choices | {'limit': size})}", "entities", None, turn)


# Sends prepared commands or queries as one atomic request, which is retried like a single command.

_ATOMIC_COUNT_MAX = 100


class _AtomicRequest(Generic[_Result]):
    def __init__(self, caller: _Caller, prepared: Iterable[Prepared[_Result]], key: str | None) -> None:
        self._caller = caller
        self._requests = requests = list(prepared)
        _require("the number of atomic requests", len(requests), 1, _ATOMIC_COUNT_MAX)
        if not all(isinstance(each, Prepared) for each in requests):
            raise TypeError("atomic() takes the results of `prepare`; a command without it is sent by itself")
        commands = [each._command for each in requests if each._command]
        if any(each.has_own_key for each in commands):
            raise ValueError("one key covers a whole atomic request: pass it to atomic(), and not to a command")
        parts = json.loads(b"[" + b",".join(each._text for each in requests) + b"]")
        kind, *others = sorted({part.pop("kind") for part in parts})
        if others:
            raise ValueError(f"an atomic request is for one kind, not for {' and '.join([kind, *others])}")
        for part in parts:
            part.pop("key", None)
        self._content = _encoded({"kind": kind, "commands": parts})
        self._changed = [part["id"] for part in parts if "command" in part]
        # The client remembers an unknown outcome under this id, which does not depend on the order of the commands.
        id = min(part["id"] for part in parts)
        # The same prepared commands get the same key in any order, so sending them again is a retry, as in a batch.
        sent_key = _combined_key([each.key for each in commands if each.key]) if key is None else key
        self.command = _new_command(kind, id, sent_key) if commands else None
        if self.command and key is None:
            # With a command that was never sent, the request is a new one.
            self.command.is_handed_over = all(each.is_handed_over for each in commands)
            for each in commands:
                each.is_handed_over = True

    async def send(self, wait: int | None) -> list[_Result]:
        wait = _wait_seconds(wait, any(each._has_transfers for each in self._requests))
        fields = _key_field(self.command) if self.command else {}
        path = f"/v1/atomic{_search({'wait': wait})}"
        request = _Request("POST", path, "results", self._content, fields, wait=wait or 0, is_quick=not wait)
        if self.command:
            await _require_remembered(self._caller, self.command, self._changed)
        answers = _parts(await self._caller._perform(request, self.command))
        results = [each._result(answer) for each, answer in zip(self._requests, answers, strict=True)]
        if wait and self.command:
            errors = [_unfinished(self._caller, self.command, *each) for each in zip(answers, results, strict=True)]
            # An error is final only if nothing is pending.
            if error := min(filter(None, errors), key=lambda each: isinstance(each, Undelivered), default=None):
                raise error
        return results


def _parts(document: Any) -> list[Any]:
    """The result of each command of an atomic request, or that of a single command."""
    return [each | {"replayed": document.get("replayed", False)} for each in document.get("results", [document])]


# Reads a kind's events, in pages or as a stream.


class _Feed:
    """A reader's position in a kind's feed."""

    def __init__(self, kind: str, after: str | None, types: Sequence[str]) -> None:
        if types and isinstance(types, str):
            types = [types]
        self._path = f"/v1/events/{kind}"
        self._body = {"after": after, "type": list(types), "limit": 1024}
        self._has_begun = False
        self._rest = b""
        self._batch: list[Any] = []
        self._position = ""

    def page(self) -> _Page:
        def turn(page: Any) -> tuple[list[Any], _Page | None]:
            self._body["after"] = page["position"]
            return _with_position(page["events"], page["position"]), self.page() if page["more"] else None

        return _Page("POST", self._path, "position", self._body, turn)

    async def open(self, caller: _Caller) -> Any:
        """Returns an event stream. Once there has been one, it tries without end."""
        self._rest = b""
        self._batch = []
        self._position = ""
        fields = {"Accept": "text/event-stream; failover=true"}
        request = _Request("POST", self._path, None, _encoded(self._body), fields)
        while True:
            if self._has_begun:
                await caller._sleep(1)
            try:
                stream = await caller._perform(request)
            except NotCommitted:
                if not self._has_begun:
                    raise
            else:
                self._has_begun = True
                return stream

    def take(self, chunk: bytes) -> Iterator[Any]:
        """The events of the batches that these bytes complete. The next stream repeats an incomplete batch."""
        *lines, self._rest = (self._rest + chunk).split(b"\n")
        for line in lines:
            name, _, value = line.decode().partition(": ")
            if name == "data":
                self._batch.append(json.loads(value))
            elif name == "id":
                self._position = value
            elif not name and self._position:
                self._body["after"] = self._position
                yield from _with_position(self._batch, self._position)
                self._batch = []
                self._position = ""


def _with_position(events: list[Any], position: str) -> list[Any]:
    if events:
        events[-1]["position"] = position
    return events


# Carries the attempts of the blocking client.

_Cluster = TypeVar("_Cluster", bound="Cluster")


# A node closes a connection that is idle for 120 seconds; a firewall may forget it sooner, and tell nobody.
_IDLE_SECONDS = 30.0


def _pass_on_alarm(error: Exception) -> None:
    """A time-out without an error number is not from the network, but from the caller's signal handler."""
    if isinstance(error, builtins.TimeoutError) and error.errno is None:
        raise error


def _is_ready(connection: socket.socket, is_writing: bool, seconds: float) -> bool:
    """Waits until the socket can be read or written. Unlike epoll, these calls take no further file."""
    if hasattr(select, "poll"):
        poll = select.poll()
        poll.register(connection, select.POLLOUT if is_writing else select.POLLIN)
        return bool(poll.poll(1_000 * seconds))
    readers, writers = ([], [connection]) if is_writing else ([connection], [])
    return any(select.select(readers, writers, writers, seconds))


class _Connection:
    """A socket that never blocks, so that the attempt is watched during every wait."""

    def __init__(self, attempt: _Attempt, context: ssl.SSLContext | None) -> None:
        self.address = attempt.address
        self.idle_since = 0.0
        url = urlsplit(attempt.node.url)
        target = attempt.address or url.hostname, url.port or (443 if context else 80)
        try:
            self.socket = socket.create_connection(target, attempt.connect_seconds)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if context:
                self.socket = context.wrap_socket(self.socket, server_hostname=url.hostname)
        except builtins.TimeoutError as error:
            if str(error).endswith("timed out"):
                raise attempt.failure(error) from None
            raise
        # The socket's own time-outs could not be told from those of the caller's alarm.
        self.socket.setblocking(False)

    def is_open(self) -> bool:
        """A command on a connection that the node has closed would be in doubt for no reason."""
        try:
            self.socket.recv(1)
        except OSError as error:
            _pass_on_alarm(error)
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def ask(self, attempt: _Attempt) -> None:
        attempt.is_sent = True
        rest = memoryview(attempt.message)
        try:
            while rest:
                rest = rest[self._watched(attempt, self.socket.send, rest, True) :]
        except OSError as error:
            # A proxy may answer and hang up before it has read the whole body.
            _pass_on_alarm(error)
        # The response is hardly ever there yet, so this saves a system call.
        self._wait(attempt, is_writing=False)
        self._receive(attempt)

    def stream(self, attempt: _Attempt) -> Iterator[bytes]:
        """The bytes of an event stream, until the connection is lost or silent."""
        with self.socket:
            try:
                yield attempt.response.pop_text()
                while not attempt.response.is_complete:
                    attempt.expect_events()
                    self._receive(attempt)
                    yield attempt.response.pop_text()
            except (_Failure, OSError) as error:
                _pass_on_alarm(error)

    def _receive(self, attempt: _Attempt) -> None:
        while not attempt.response.take(self._watched(attempt, self.socket.recv, _READ_BYTES, False)):
            pass

    def _watched(
        self, attempt: _Attempt, transfer: Callable[[Any], _Result], argument: Any, is_writing: bool
    ) -> _Result:
        while True:
            try:
                result = transfer(argument)
            except BlockingIOError:
                self._wait(attempt, is_writing)
            except ssl.SSLWantReadError:
                self._wait(attempt, is_writing=False)
            except ssl.SSLWantWriteError:
                self._wait(attempt, is_writing=True)
            else:
                attempt.check_time()
                return result

    def _wait(self, attempt: _Attempt, is_writing: bool) -> None:
        if not _is_ready(self.socket, is_writing, attempt.tick):
            attempt.watch()


class _Pool:
    """The idle connections to a node. Threads share it without a lock, as they only append and pop."""

    def __init__(self, url: str, context: ssl.SSLContext | None) -> None:
        self._is_secure = url.startswith("https:")
        self._context = context
        self._idle: list[_Connection] = []

    def take(self, attempt: _Attempt) -> _Connection:
        while True:
            try:
                idle = self._idle.pop()
            except IndexError:
                return _Connection(attempt, self._tls_context() if self._is_secure else None)
            if attempt.began < idle.idle_since + _IDLE_SECONDS and idle.address == attempt.address and idle.is_open():
                return idle
            idle.socket.close()

    def _tls_context(self) -> ssl.SSLContext:
        self._context = context = self._context or ssl.create_default_context()
        if ssl.SSLContext.__module__.startswith("gevent") and not isinstance(context, ssl.SSLContext):
            raise TypeError(
                "gevent cannot use an SSL context from before its patch: pass your CA's file as `ca` instead"
            )
        return context

    def keep(self, connection: _Connection) -> None:
        connection.idle_since = time.monotonic()
        self._idle.append(connection)

    def close(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().socket.close()

    __del__ = close


class _Resources:
    """What a client has in one process."""

    def __init__(self, caller: _Caller) -> None:
        context = caller._tls_context()
        self.pools = {node.url: _Pool(node.url, context) for node in caller._nodes}
        self.queues = {node.url: _Queue(caller._connections_max) for node in caller._nodes}
        # The settlements and releases that callers are sending, with each caller's thread.
        self.endings: dict[threading.Event, int] = {}
        # They finish the settlements and releases whose callers were interrupted.
        self.threads: set[threading.Thread] = set()


def _result_of(call: collections.abc.Coroutine[Any, Any, _Result]) -> _Result:
    """Runs a coroutine of the blocking client. It never suspends, so it needs no event loop."""
    try:
        call.send(None)
    except builtins.StopIteration as end:
        result: _Result = end.value
        return result
    raise builtins.RuntimeError("a blocking call was suspended")


class Cluster(_Caller):
    """A cluster's nodes, which share the calls: each can answer for any entity.

    Threads may share it. Its connections stay open until `close` or the end of a `with` block.
    """

    def __enter__(self: _Cluster) -> _Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        self._close()

    def _close(self) -> None:
        """Waits for settlements and releases, and closes the connections. A later call opens new ones.

        Raises `OutcomeUnknown` if some settlements still have no response after one timeout.
        """
        for has_ended, caller in self._own.endings.copy().items():
            # A signal handler would wait for the call that it has interrupted.
            if caller != threading.get_ident():
                has_ended.wait()
        for thread in list(self._own.threads):
            if thread.is_alive():
                thread.join()
        try:
            self._resender.finish(self._timeout)
        finally:
            for pool in self._own.pools.values():
                pool.close()

    @property
    def _own(self) -> _Resources:
        """After a fork, the parent goes on using its connections."""
        by_process: dict[int, _Resources] = self._by_process
        return by_process.get(os.getpid()) or by_process.setdefault(os.getpid(), _Resources(self))

    def _queue(self, node: _Node) -> _Queue:
        return self._own.queues[node.url]

    async def _enter(self, place: _Place, seconds: float) -> None:
        turn = threading.Event()
        place.enter(turn.set)
        turn.wait(min(seconds, threading.TIMEOUT_MAX))

    async def _resolve(self, host: str) -> list[str]:
        try:
            return [str(address[0]) for *_, address in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
        except OSError as error:
            _pass_on_alarm(error)
            return []

    def _complete(self, step: Callable[[], collections.abc.Coroutine[Any, Any, _Result]]) -> _Result:
        """Runs a step that can be repeated. If a signal interrupts it, a thread runs it again."""

        def repeat() -> None:
            try:
                _result_of(step())
            finally:
                self._own.threads.discard(thread)

        has_ended = threading.Event()
        try:
            self._own.endings[has_ended] = threading.get_ident()
            return _result_of(step())
        except builtins.BaseException:
            thread = threading.Thread(target=repeat, name="holdfast-reservation", daemon=False)
            self._own.threads.add(thread)
            thread.start()
            raise
        finally:
            has_ended.set()
            self._own.endings.pop(has_ended, None)

    async def _exchange(self, attempt: _Attempt) -> Iterator[bytes] | None:
        pool = self._own.pools[attempt.node.url]
        try:
            connection = pool.take(attempt)
            if failure := attempt.late_connection():
                pool.keep(connection)
                raise failure
            try:
                connection.ask(attempt)
            except builtins.BaseException:
                connection.socket.close()
                raise
            if attempt.response.is_stream:
                return connection.stream(attempt)
            if attempt.response.is_reusable:
                pool.keep(connection)
            else:
                connection.socket.close()
            return None
        except OSError as error:
            _pass_on_alarm(error)
            raise attempt.failure(error) from None

    async def _sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def _start_check(self, node: _Node) -> None:
        # A process that is ending can start no thread.
        with contextlib.suppress(builtins.RuntimeError):
            threading.Thread(target=lambda: _result_of(self._check(node)), name="holdfast-check", daemon=True).start()

    def _call(self, method: str, path: str, member: str, body: Any = None) -> Any:
        return _result_of(self._read(method, path, member, body))

    def _items(self, page: _Page | None) -> Iterator[Any]:
        while page:
            items, page = page.turn(self._call(page.method, page.path, page.member, page.body))
            yield from items

    @overload
    def _atomic(
        self, requests: tuple[Prepared[_Result], Prepared[_Second]], *, key: str | None = None, wait: int | None = None
    ) -> tuple[_Result, _Second]: ...

    @overload
    def _atomic(
        self,
        requests: tuple[Prepared[_Result], Prepared[_Second], Prepared[_Third]],
        *,
        key: str | None = None,
        wait: int | None = None,
    ) -> tuple[_Result, _Second, _Third]: ...

    @overload
    def _atomic(
        self, requests: Iterable[Prepared[_Result]], *, key: str | None = None, wait: int | None = None
    ) -> tuple[_Result, ...]: ...

    def _atomic(
        self, requests: Iterable[Prepared[Any]], *, key: str | None = None, wait: int | None = None
    ) -> tuple[Any, ...]:
        """Applies all commands or none, or runs all queries at one instant. Returns their results, in order.

        The entities must be of one kind, and their ids must share a tag. `key`, `wait` and the errors are those of a
        single command. A `Refused` names its command in `details["id"]` and `details["index"]`.
        """
        return tuple(_result_of(_AtomicRequest(self, requests, key).send(wait)))

    def _batch(self, requests: Iterable[Prepared[_Result]], *, wait: int | None = None) -> list[_Result | Refused]:
        """Sends any number of requests in parts, and returns the result or refusal of each, in their order.

        After any other error, it raises `IncompleteBatch`, which has all results. A batch is not atomic.
        `wait`: each part waits up to so many seconds for the end of its commands' messages and effects.
        """
        return _result_of(_complete_batch(self, requests, wait))


def _blocking_copy(caller: _Caller) -> Cluster:
    """A client with the same nodes and settings, for a thread that may outlive an event loop."""
    if isinstance(caller, Cluster):
        return caller
    copy = Cluster.__new__(Cluster)
    vars(copy).update(vars(caller))
    return copy


# The calls that the blocking client has for every kind.

_Entity = TypeVar("_Entity")
_Event = TypeVar("_Event")


class Entity(Generic[_State]):
    """An entity, for commands and queries.

    A command with `wait` waits up to so many seconds, at most 60, for the end of its messages and effects.
    """

    def __init__(self, cluster: Cluster, kind: str, id: str) -> None:
        self._cluster = cluster
        self._requests = _EntityRequests(cluster, kind, id)

    def state(
        self, *, revision: int | None = None, at: datetime | str | None = None, is_local: bool = False
    ) -> Snapshot[_State]:
        """Its current state, or an earlier one.

        `at`: a time with its zone. `is_local`: ask one replica, which may be a moment behind.
        """
        return _result_of(self._requests.state(revision, at, is_local))

    def _send(self, name: str, body: Any, key: str | None, if_revision: int | None, wait: int | None) -> Receipt[Any]:
        return _result_of(self._requests.send(name, body, self._requests.command(key), if_revision, wait))

    def _ask(self, name: str, body: Any, is_local: bool) -> Any:
        return _result_of(self._requests.ask(name, body, is_local))

    def _events(self, after: int) -> Iterator[Any]:
        return self._cluster._items(self._requests.events(after))

    def _ttl(self, timer: str) -> int | None:
        return _result_of(self._requests.ttl(timer))

    def _erase(self, key: str | None) -> Erased:
        return _result_of(self._requests.erase(self._requests.command(key)))


class Kind(Generic[_Entity, _State, _Event]):
    """All entities of a kind. Call it with an id to get one of them."""

    def __init__(self, cluster: Cluster, name: str, entity: Callable[[Cluster, str, str], _Entity]) -> None:
        self._cluster = cluster
        self._name = name
        self._entity = entity

    def __call__(self, id: str | int | uuid.UUID) -> _Entity:
        return self._entity(self._cluster, self._name, _id_text(id))

    def entities(
        self,
        *,
        order_by: str | None = None,
        limit: int | None = None,
        params: dict[str, Any] | None = None,
        **filters: Unpack[_Filters],
    ) -> Iterator[Listed[_State]]:
        """Lists the entities with events, or `limit` of them.

        `where` is a condition on id, tag, revision and the state, and `params` has the values of its parameters:
        where="balance < :limit", params={"limit": 10}
        `order_by`, as "balance desc", needs a limit of at most 1,024.
        """
        choices = {"order-by": order_by, "params": _params_json(params), **_known(filters, "entities")}
        return self._cluster._items(_list_page(self._name, choices, limit))

    def select(
        self,
        value: str,
        *,
        order_by: str | None = None,
        limit: int | None = None,
        params: dict[str, Any] | None = None,
        **filters: Unpack[_Filters],
    ) -> Iterator[Listed[Any]]:
        """As `entities`, with a value in place of each state: members, as "title,free", or an expression."""
        choices = {"select": value, "order-by": order_by, "params": _params_json(params), **_known(filters, "select")}
        return self._cluster._items(_list_page(self._name, choices, limit))

    def aggregate(
        self,
        *,
        sum: str | None = None,
        min: str | None = None,
        max: str | None = None,
        group_by: str | None = None,
        params: dict[str, Any] | None = None,
        **filters: Unpack[_Filters],
    ) -> Aggregated:
        """Counts the entities with events. `sum`, `min` and `max` each name a member or are an expression.

        So does `group_by`, with which the result also has `groups`, in the order of their keys.
        """
        values = {"sum": sum, "min": min, "max": max, "group-by": group_by, "params": _params_json(params)}
        search = _search({**values, **_known(filters, "aggregate")})
        aggregated: Aggregated = self._cluster._call("GET", f"/v1/aggregates/{self._name}{search}", "count")
        return aggregated

    def events(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """The stored events up to now, after a position or from the oldest one on."""
        return self._cluster._items(_Feed(self._name, after, types).page())

    def follow(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """The stored events and then new ones as they happen, without end. Reconnects if necessary.

        `after="now"` skips the existing events.
        """
        feed = _Feed(self._name, after, types)
        while True:
            with contextlib.closing(_result_of(feed.open(self._cluster))) as chunks, contextlib.suppress(ValueError):
                for chunk in chunks:
                    yield from feed.take(chunk)

"""###
