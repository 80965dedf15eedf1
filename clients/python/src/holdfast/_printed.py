# A typed client of "holdfast", made by its command `client python`: do not edit it, make it again.
"""Durable entities over HTTP, for Python 3.11 and newer; nothing to install.

A command is sent under one Idempotency-Key, repeated until a node answers or the time is up, and takes effect once.
It ends in one of four ways: with a receipt, or with Refused (the entity refused), NotCommitted (nothing happened), or
OutcomeUnknown (it may have happened: send it again under the error's key).
"""

from __future__ import annotations

import builtins
import collections.abc
import contextlib
import functools
import http.client
import io
import json
import logging
import math
import os
import random
import re
import ssl
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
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

# As a command's `key`: send none. Nodes then store no refusal, but a command whose answer is lost cannot be retried.
NO_KEY = "\0no key"

# A node answers within ten seconds. A stream without events sends a heartbeat every fifteen.
_ANSWER_SECONDS = 12.0
_SILENCE_SECONDS = 45.0
# After so long without an answer, the node is asked whether it is ready. It has as long again to say so.
_PATIENCE_SECONDS = 0.5
_STREAM_PATIENCE_SECONDS = 2.0
# When such a check is given up, so that the next can begin.
_CHECK_SECONDS = 2.0
# A node closes a connection that is idle for 120 seconds; a firewall may forget it sooner, and tell nobody.
_IDLE_SECONDS = 30.0
# What a node takes in one request.
_BATCH_COUNT_MAX = 1_000
_BATCH_BYTES_MAX = 1 << 20
# How many keys of unknown outcome a client remembers.
_DOUBTS_MAX = 100_000


# Results and errors


class HoldfastError(Exception):
    """Any error. `status` is the HTTP status, or 0 if no node answered; `details` is the answer's `error`."""

    def __init__(self, status: int, details: dict[str, Any]) -> None:
        super().__init__(details.get("message") or f"HTTP status {status}")
        self.status = status
        self.details = details
        self.code: str = details.get("code", "unavailable")

    def __reduce__(self) -> tuple[Any, ...]:
        """Avoids `__init__`, whose arguments differ between subclasses."""
        return Exception.__new__, (type(self), *self.args), self.__dict__


class Refused(HoldfastError):
    """The entity refused the command, for the reason in `refusal`. Nothing happened."""

    @property
    def refusal(self) -> Any:
        return self.details.get("refusal")


class NotCommitted(HoldfastError):
    """Nothing happened, and nothing will: no node could execute the command in time.

    It says nothing about what another client or process has sent under the same key.
    """


class OutcomeUnknown(HoldfastError):
    """The command may have taken effect, or may do so later. Send it again under `key` to find out.

    After NO_KEY, `key` is empty: read the entity instead.
    """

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
    # True if the key was used before, perhaps by a retry within this call: nothing happened again.
    replayed: bool = field(default=False, compare=False)
    # After `wait`: why the command's messages and effects have not ended yet.
    unfinished: str | None = field(default=None, compare=False)


@dataclass(frozen=True)
class Prepared(Generic[_Result]):
    """A command or query for a batch. A command has its key already, so sending it again repeats nothing."""

    key: str | None
    _text: bytes = field(repr=False)
    _result: Callable[[Any], _Result] = field(repr=False)
    _command: _Command | None = field(default=None, repr=False, compare=False)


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

    `clean` has the nodes that have overwritten it, and `pending` the others, each with `node` and `reason`.
    """

    receipt: dict[str, Any]
    clean: list[int]
    pending: list[dict[str, Any]]


class Recorded(TypedDict, Generic[_Type, _Data]):
    """An event of one entity. `caller` names who sent its command, if the node requires authentication."""

    revision: int
    type: _Type
    data: _Data
    index: int
    recordedAt: str
    requestID: NotRequired[str]
    caller: NotRequired[str]


class Change(Recorded[_Type, _Data]):
    """An event in a kind's feed.

    The last one of each batch has a position: store it when everything up to there is processed, and continue `after`.
    """

    id: str
    shard: str
    position: NotRequired[str]


# Retries. This part has no I/O of its own, and is written as coroutines, so that an asynchronous client can share it.


@dataclass(frozen=True)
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


@dataclass(frozen=True)
class _Answer:
    status: int
    header: Callable[[str], str | None]
    text: bytes = b""
    # An event stream that is still open, in the form that the transport needs.
    stream: Any = None


@dataclass
class _Command:
    kind: str
    id: str
    key: str | None
    may_have_happened: bool = False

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
        self.attempts: set[_Attempt] = set()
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


class _Attempt:
    """One request to one node. While the transport waits for it, it calls `watch` every `tick` seconds."""

    def __init__(self, caller: _Caller, node: _Node, request: _Request, seconds: float, patience: float) -> None:
        self.node = node
        self.request = request
        self.fields = caller._fields | request.fields
        self.tick = max(0.01, caller._patience / 5)
        self.began = time.monotonic()
        # For a transport that cannot call `watch` while it connects.
        self.connect_seconds = min(seconds, 2 * patience, _ANSWER_SECONDS)
        self.is_sent = False
        self.is_given_up = False
        self.is_untrusted = False
        self._caller = caller
        self._end = self.began + seconds
        self._patience = patience
        self._quiet_since = self.began
        self._was_lost = False

    def watch(self) -> None:
        """Raises if the time is up, or if the node is down while another is well. A slow answer alone is no reason."""
        self.check_time()
        if time.monotonic() < self._quiet_since + self._patience:
            return
        nodes = self._caller._nodes
        is_lost = self.node.is_down(self._patience) and any(node.is_well for node in nodes)
        # If this process was stalled, an answer may be waiting. So it takes two ticks in a row.
        if is_lost and self._was_lost:
            raise self.give_up("it does not answer" if self.node.is_ready else "it is not ready")
        self._was_lost = is_lost
        for node in nodes if self.node.is_down(self._patience / 2) else [self.node]:
            self._caller._check_soon(node, self._patience)

    def check_time(self) -> None:
        if time.monotonic() >= self._end:
            raise self.give_up("timed out")

    def expect_events(self) -> None:
        """Starts the wait for the next bytes of an event stream."""
        self._quiet_since = time.monotonic()
        self._end = self._quiet_since + _SILENCE_SECONDS
        self._patience = max(self._patience, _STREAM_PATIENCE_SECONDS)
        self._was_lost = False

    def is_stream(self, status: int, content_type: str) -> bool:
        return self.request.member is None and status == 200 and content_type.startswith("text/event-stream")

    def give_up(self, reason: str) -> _Failure:
        self.is_given_up = True
        return self._failure(reason)

    def failure(self, error: builtins.BaseException) -> _Failure:
        """What an error of the transport means for the call."""
        if isinstance(error, ssl.SSLCertVerificationError):
            self.is_untrusted = True
            return self._failure(f"{error}. Check the host's name, and pass your CA in `context`")
        if isinstance(error, builtins.TimeoutError):
            self.node.asked_since = min(self.node.asked_since, self.began)
            return self.give_up("timed out")
        return self._failure(str(error) or type(error).__name__)

    def _failure(self, reason: str) -> _Failure:
        return _Failure(0, {"message": f"{self.node.url}: {reason}"}, is_sent=self.is_sent)


class _Attempts:
    """The attempts of one call. Each round tries the nodes once, the best first, and ends with a pause."""

    def __init__(self, caller: _Caller, wait: float = 0) -> None:
        self._caller = caller
        self._deadline = time.monotonic() + caller._timeout + wait
        self._local = caller._local
        self._last: _Attempt | None = None
        self._untried = list(caller._nodes)
        self._untrusted: set[_Node] = set()
        self._has_answer = False
        self._rounds = 0
        self._given_up = 0

    async def make(self, request: _Request, commands: Sequence[_Command]) -> Any:
        """Returns a node's document, or its open event stream."""
        caller = self._caller
        node = caller._choose(self._untried, request.is_local)
        attempt = self._attempt(node, request, all(command.key is not None for command in commands))
        self._last = attempt
        node.attempts.add(attempt)
        try:
            answer = await caller._exchange(attempt)
        except builtins.BaseException as error:
            # The call was cancelled or interrupted.
            if attempt.is_sent and not isinstance(error, _Failure):
                for command in commands:
                    caller._note_doubt(command)
            raise
        finally:
            node.attempts.discard(attempt)
        node.note_answer()
        self._has_answer = True
        document = answer.stream or _document(answer, request.member)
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
        has_choice = any(other.is_well for other in self._untried if other is not node)
        if request.is_quick and is_repeatable and has_choice and not self._given_up:
            seconds = 4 * caller._patience
        # A command without a key has no second chance.
        patience = caller._patience * growth * (1 if is_repeatable else 2) if len(caller._nodes) > 1 else math.inf
        return _Attempt(caller, node, request, max(0.1, min(seconds, self._deadline - time.monotonic())), patience)

    async def go_on(self, failure: _Failure) -> bool:
        """Gets ready for the next attempt, unless the time is up or no node's certificate is trusted."""
        assert self._last
        caller, node, now = self._caller, self._last.node, time.monotonic()
        # A node that is down returns when it passes a check. Others are tried last, the longer the slower they failed.
        if not node.is_down(caller._patience):
            node.avoided_until = now + 1 + 10 * min(now - self._last.began, _ANSWER_SECONDS)
        self._given_up += self._last.is_given_up
        if self._last.is_untrusted:
            self._untrusted.add(node)
        self._untried.remove(node)
        pause = 0.0
        # It is faster to ask a node that answers again than to wait for a silent one.
        if all(self._has_answer and other.is_silent(caller._patience) for other in self._untried):
            self._untried = list(caller._nodes)
            self._has_answer = False
            self._rounds += 1
            pause = min(1.0, 0.05 * 2 ** min(self._rounds, 5)) if failure.retry_after is None else failure.retry_after
        if now + pause >= self._deadline or len(self._untrusted) == len(caller._nodes):
            return False
        await caller._sleep(pause)
        return True


class _Item:
    """A request of a batch, and its latest result."""

    def __init__(self, prepared: Prepared[Any]) -> None:
        command = prepared._command
        self.prepared = prepared
        # Without a key, it is a new command each time.
        self.command = replace(command, may_have_happened=False) if command and command.key is None else command
        self.result: Any = None


class _Caller:
    """Chooses nodes, retries, and remembers what is in doubt. A subclass supplies the transport."""

    def __init__(
        self,
        urls: str | Sequence[str],
        *,
        token: str | None = None,
        timeout: float = 30.0,
        context: ssl.SSLContext | None = None,
        batch_count_max: int = _BATCH_COUNT_MAX,
        batch_bytes_max: int = _BATCH_BYTES_MAX,
    ) -> None:
        """`urls`: a list, or one text with commas between them.

        `timeout`: seconds for a call with all its attempts.
        `context`: TLS settings; by default the system's CAs are trusted.
        `batch_count_max`, `batch_bytes_max`: the largest part of a batch that is sent in one request.
        """
        listed = re.split(r",\s*(?=https?://)", urls) if isinstance(urls, str) else list(urls)
        if not listed or not all(map(_is_node_url, listed)):
            raise ValueError("name nodes by their URLs, as http://127.0.0.1:7480")
        # What is left until a deadline may be negative. A call then makes one attempt.
        timeout = max(timeout, 0)
        _require("timeout", timeout, 0, math.inf)
        _require("batch_count_max", batch_count_max, 1, _BATCH_COUNT_MAX)
        _require("batch_bytes_max", batch_bytes_max, 1, _BATCH_BYTES_MAX)
        self._nodes = [_Node(_plain_url(url)) for url in listed]
        self._fields = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
        self._timeout = timeout
        self._patience = min(_PATIENCE_SECONDS, timeout / 8)
        self._context = context
        self._batch_count_max = batch_count_max
        self._batch_bytes_max = batch_bytes_max
        # Programs that make a single call must not all choose the first node.
        self._turn = random.SystemRandom().randrange(len(self._nodes))
        # Local reads stay with one node, as another replica may be behind it.
        self._local = self._nodes[0]
        self._doubts: collections.OrderedDict[tuple[str, str, str | None], None] = collections.OrderedDict()

    async def _exchange(self, attempt: _Attempt) -> _Answer:
        """Sends the attempt's request, and reads the answer. Raises `_Failure` if there is none."""
        raise builtins.NotImplementedError

    async def _sleep(self, seconds: float) -> None:
        raise builtins.NotImplementedError

    def _start_check(self, node: _Node) -> None:
        """Runs `_check` in the background."""
        raise builtins.NotImplementedError

    def _choose(self, nodes: list[_Node], is_local: bool) -> _Node:
        for node in self._nodes:
            if node.is_down(self._patience) and len(self._nodes) > 1:
                self._check_soon(node, self._patience)
        if is_local:
            return min(nodes, key=lambda node: (node.is_silent(self._patience), node is not self._local))
        now = time.monotonic()
        well = [node for node in nodes if node.is_well and node.avoided_until <= now]
        if not well:
            return min(nodes, key=lambda node: (node.is_silent(self._patience), not node.is_well, node.avoided_until))
        self._turn += 1
        first = self._turn % len(well)
        return min(well[first:] + well[:first], key=lambda node: len(node.attempts))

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
            answer = await self._exchange(attempt)
            node.is_ready = answer.status not in (502, 503, 504)
            node.asked_since = math.inf
        node.checked_at = time.monotonic()

    def _note_doubt(self, command: _Command) -> None:
        command.may_have_happened = True
        if command.key is not None:
            self._doubts[command.identity] = None
            if len(self._doubts) > _DOUBTS_MAX:
                self._doubts.popitem(last=False)

    def _note_receipt(self, command: _Command | None) -> None:
        if command:
            command.may_have_happened = True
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
                return unknown, failure.is_temporary and command.key is not None
        if failure.details.get("code") == "refused":
            return Refused(failure.status, failure.details), False
        error = (NotCommitted if failure.is_temporary else HoldfastError)(failure.status, failure.details)
        return error, failure.is_temporary

    async def _perform(self, request: _Request, command: _Command | None = None) -> Any:
        """Tries the nodes until one answers."""
        attempts = _Attempts(self, request.wait)
        while True:
            try:
                document = await attempts.make(request, [command] if command else [])
            except _Failure as failure:
                error, may_repeat = self._note_failure(command, failure)
                if not may_repeat or not await attempts.go_on(failure):
                    raise error from None
            else:
                self._note_receipt(command)
                return document

    async def _read(self, method: str, path: str, member: str, body: Any = None) -> Any:
        """Gets a page or an aggregate."""
        content = None if body is None else _encoded(body)
        # A list or an aggregate may have to visit every entity.
        seconds = math.inf if member in ("entities", "count") else _ANSWER_SECONDS
        return await self._perform(_Request(method, path, member, content, answer_seconds=seconds))

    async def _perform_batch(self, requests: Iterable[Prepared[_Result]]) -> list[_Result | HoldfastError]:
        items = [_Item(request) for request in requests]
        waiting = collections.deque(items)
        bytes_max = self._batch_bytes_max
        while waiting:
            part = _take_part(waiting, self._batch_count_max, bytes_max)
            if too_large := await self._settle(part):
                waiting.extendleft(reversed(too_large))
                bytes_max = len(_batch_body(too_large)) // 2
            elif all(isinstance(item.result, HoldfastError) and item.result.status == 0 for item in part):
                # Each further part would wait for the whole time-out, too.
                break
        unsent = _Failure(0, {"message": "not sent, as no node answered earlier requests of the batch"}, is_sent=False)
        for item in waiting:
            item.result, _ = self._note_failure(item.command, unsent)
        return [item.result for item in items]

    async def _settle(self, items: list[_Item]) -> list[_Item]:
        """Repeats the requests that have no final answer yet. Returns those that must be sent in smaller parts."""
        attempts = _Attempts(self)
        while True:
            request = _Request("POST", "/v1/batch", "results", _batch_body(items))
            try:
                document = await attempts.make(request, [item.command for item in items if item.command])
                outcomes = _outcomes(document["results"], len(items))
            except _Failure as failure:
                if failure.status == 413 and len(items) > 1:
                    return items
                outcomes = [failure] * len(items)
            unsettled: list[tuple[_Item, _Failure]] = []
            for item, outcome in zip(items, outcomes, strict=True):
                if isinstance(outcome, _Failure):
                    item.result, may_repeat = self._note_failure(item.command, outcome)
                    if may_repeat:
                        unsettled.append((item, outcome))
                else:
                    self._note_receipt(item.command)
                    item.result = item.prepared._result(outcome)
            if not unsettled or not await attempts.go_on(unsettled[0][1]):
                return []
            items = [item for item, _ in unsettled]


def _is_node_url(text: str) -> bool:
    url = urlsplit(text)
    return url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0


def _plain_url(text: str) -> str:
    url = urlsplit(text)
    plain = f"{url.scheme}://{url.netloc.rpartition('@')[2]}{url.path.rstrip('/')}"
    if "@" in url.netloc or url.query or url.fragment:
        logging.getLogger("holdfast").warning("%s: a URL's user, password and parameters are not sent", plain)
    return plain


def _require(name: str, value: float, least: float, most: float) -> None:
    if not least <= value <= most:
        raise ValueError(f"{name} must be from {least} to {most}, not {value}")


def _document(answer: _Answer, member: str | None) -> Any:
    """A node's document. Raises `_Failure` for its error, and for anything from a proxy."""
    is_success = answer.status in (200, 202)
    retry_after = answer.header("Retry-After") or ""
    with contextlib.suppress(ValueError, TypeError, LookupError):
        document = json.loads(answer.text)
        if is_success and isinstance(document, dict) and member in document:
            is_replayed = answer.header("Idempotent-Replayed") == "true" and "reply" in document
            return document | {"replayed": True} if is_replayed else document
        details = document["error"]
        if not is_success and isinstance(details["code"], str) and isinstance(details["requestID"], str):
            raise _Failure(answer.status, details, retry_after=retry_after)
    details = {"message": f"HTTP status {answer.status}, not from a node: {answer.text[:200].decode(errors='replace')}"}
    # A proxy gives these two instead of forwarding a request. Any other status may follow a commit.
    if code := {413: "too-large", 429: "overloaded"}.get(answer.status):
        details["code"] = code
    raise _Failure(0 if is_success else answer.status, details, retry_after=retry_after)


def _outcomes(results: Any, count: int) -> list[Any]:
    """For each request of a batch, its document or its `_Failure`."""
    if not isinstance(results, list) or len(results) != count:
        raise _Failure(0, {"message": "HTTP status 200, not from a node: the results do not match the batch"})
    return [
        result["body"] | {"replayed": result.get("replayed", False)}
        if result["status"] == 200
        else _Failure(result["status"], result["body"]["error"])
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


# Requests, which an asynchronous client shares too.


def _encoded(document: Any) -> bytes:
    return json.dumps(document, allow_nan=False).encode()


def _search(choices: dict[str, Any]) -> str:
    given = {name: value for name, value in choices.items() if value not in (None, "")}
    return f"?{urlencode(given)}" if given else ""


def _receipt(answer: Any) -> Receipt[Any]:
    place = {name: answer["receipt"][name] for name in ("shard", "index", "term", "revision")}
    replayed = answer.get("replayed", False)
    return Receipt(answer["reply"], **place, replayed=replayed, unfinished=answer.get("unfinished"))


def _reply(answer: Any) -> Any:
    return answer["reply"]


def _with_position(events: list[Any], position: str) -> list[Any]:
    if events:
        events[-1]["position"] = position
    return events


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
        self._path = f"/v1/entities/{kind}/{quote(id, safe='')}"

    def command(self, key: str | None) -> _Command:
        if key is None:
            return _Command(self.kind, self.id, str(uuid.uuid4()))
        if isinstance(key, (bytes, bytearray)):
            key = key.decode("latin-1")
        return _Command(self.kind, self.id, None if key == NO_KEY else key)

    async def state(self, revision: int | None, at: datetime | str | None, is_local: bool) -> Snapshot[Any]:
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
        _require("wait", wait or 0, 0, math.inf)
        fields = _key_field(command) | ({} if if_revision is None else {"If-Match": f'"{if_revision}"'})
        path = f"{self._path}/{name}{_search({'wait': wait})}"
        content = _encoded({} if body is None else body)
        request = _Request("POST", path, "receipt", content, fields, wait=wait or 0, is_quick=not wait)
        return _receipt(await self._caller._perform(request, command))

    async def ask(self, name: str, body: Any, is_local: bool) -> Any:
        path = f"{self._path}/{name}" + ("?consistency=local" if is_local else "")
        content = _encoded({} if body is None else body)
        request = _Request("POST", path, "reply", content, is_quick=True, is_local=is_local)
        return _reply(await self._caller._perform(request))

    async def erase(self, command: _Command) -> Erased:
        request = _Request("DELETE", self._path, "receipt", fields=_key_field(command))
        erased: Erased = await self._caller._perform(request, command)
        return erased

    def events(self, after: int) -> _Page:
        def turn(page: Any) -> tuple[list[Any], _Page | None]:
            # A page is empty if the program's upcasts drop all of its events.
            last = page["events"][-1]["revision"] if page["events"] else after + 1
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
        sent_key = str(command.key) if isinstance(command.key, int) else command.key
        options = {"key": sent_key, "ifRevision": if_revision}
        request = {**self._target, "command": name, "payload": {} if body is None else body}
        request |= {option: value for option, value in options.items() if value is not None}
        return Prepared(command.key, _encoded(request), _receipt, command)

    def _ask(self, name: str, body: Any) -> Prepared[Any]:
        request = {**self._target, "query": name, "payload": {} if body is None else body}
        return Prepared(None, _encoded(request), _reply)


def _list_page(kind: str, choices: dict[str, Any], limit: int | None) -> _Page | None:
    if choices["order-by"] and limit is None:
        raise ValueError("order_by needs a limit, of at most 1,024")
    _require("limit", limit or 0, 0, math.inf)
    if limit == 0:
        return None

    def turn(page: Any) -> tuple[list[Any], _Page | None]:
        entities = page["entities"][:limit]
        left = None if limit is None else limit - len(entities)
        return entities, None if page["next"] is None else _list_page(kind, choices | {"after": page["next"]}, left)

    size = limit if choices["order-by"] else min(limit or 1024, 1024)
    return _Page("GET", f"/v1/entities/{kind}{_search(choices | {'limit': size})}", "entities", None, turn)


def _known(filters: _Filters, function: str) -> dict[str, Any]:
    if unknown := filters.keys() - _Filters.__annotations__.keys():
        raise TypeError(f"{function}() has no filter named {min(unknown)}")
    return dict(filters)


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
        request = _Request("POST", self._path, None, _encoded(self._body), {"Accept": "text/event-stream"})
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


# The client that blocks


class _Connection(io.RawIOBase):
    """Stands in for the socket of an HTTP connection, so that the attempt is watched during every wait."""

    def __init__(self, url: str, context: ssl.SSLContext | None, attempt: _Attempt) -> None:
        parts = urlsplit(url)
        self.attempt = attempt
        self.path = parts.path
        self.http = (
            http.client.HTTPSConnection(parts.netloc, timeout=attempt.connect_seconds, context=context)
            if parts.scheme == "https"
            else http.client.HTTPConnection(parts.netloc, timeout=attempt.connect_seconds)
        )
        try:
            self.http.connect()
        except builtins.BaseException:
            self.http.close()
            raise
        self.socket = self.http.sock
        self.http.sock = self

    def is_open(self) -> bool:
        """A command on a connection that the node has closed would be in doubt for no reason."""
        try:
            self.socket.setblocking(False)
            self.socket.recv(1)
        except OSError as error:
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def ask(self, attempt: _Attempt) -> http.client.HTTPResponse:
        self.attempt = attempt
        self.socket.settimeout(attempt.tick)
        request = attempt.request
        # A proxy may answer and hang up before it has read the whole body.
        with contextlib.suppress(OSError):
            self.http.request(request.method, self.path + request.path, request.content, attempt.fields)
        return self.http.getresponse()

    def sendall(self, data: bytes) -> None:
        self.attempt.is_sent = True
        rest = memoryview(data)
        while rest:
            rest = rest[self._watched(self.socket.send, rest) :]

    def readinto(self, buffer: Any) -> int:
        return self._watched(self.socket.recv_into, buffer)

    def _watched(self, transfer: Callable[[Any], int], buffer: Any) -> int:
        while True:
            try:
                count = transfer(buffer)
            except builtins.TimeoutError:
                self.attempt.watch()
            else:
                self.attempt.check_time()
                return count

    def readable(self) -> bool:
        return True

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def close(self) -> None:
        """Leaves the socket open: every response calls this at its end."""


class _Pool:
    """The idle connections to a node. Threads share it without a lock, as they only append and pop."""

    def __init__(self, url: str, context: ssl.SSLContext | None) -> None:
        self._url = url
        self._context = context
        self._idle: list[tuple[_Connection, float, int]] = []

    def take(self, attempt: _Attempt) -> _Connection:
        with contextlib.suppress(IndexError):
            while True:
                connection, since, process = self._idle.pop()
                # After a fork, the parent goes on using its connections.
                if process == os.getpid() and time.monotonic() < since + _IDLE_SECONDS and connection.is_open():
                    return connection
                connection.socket.close()
        return _Connection(self._url, self._context, attempt)

    def keep(self, connection: _Connection) -> None:
        # The attempt refers to the client, which closes its connections when it is no longer referred to.
        del connection.attempt
        self._idle.append((connection, time.monotonic(), os.getpid()))

    def close(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop()[0].socket.close()

    __del__ = close

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy has no connections."""
        return _Pool, (self._url, self._context)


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

    Threads may share it. Its connections stay open until a `with` block ends.
    """

    def __enter__(self: _Cluster) -> _Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        for pool in self._pools.values():
            pool.close()

    @functools.cached_property
    def _pools(self) -> dict[str, _Pool]:
        return {node.url: _Pool(node.url, self._context) for node in self._nodes}

    async def _exchange(self, attempt: _Attempt) -> _Answer:
        pool = self._pools[attempt.node.url]
        try:
            connection = pool.take(attempt)
            with contextlib.ExitStack() as unless_kept:
                unless_kept.callback(connection.socket.close)
                response = connection.ask(attempt)
                if attempt.is_stream(response.status, response.getheader("Content-Type", "")):
                    unless_kept.pop_all()
                    return _Answer(response.status, response.getheader, stream=(connection, response))
                answer = _Answer(response.status, response.getheader, response.read())
                if not response.will_close:
                    unless_kept.pop_all()
                    pool.keep(connection)
                return answer
        except (OSError, http.client.HTTPException) as error:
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

    def _batch(self, requests: Iterable[Prepared[_Result]]) -> list[_Result | HoldfastError]:
        """Sends any number of requests in parts, and returns the result or error of each, in their order.

        A batch is not atomic.
        """
        return _result_of(self._perform_batch(requests))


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

    def _erase(self, key: str | None) -> Erased:
        return _result_of(self._requests.erase(self._requests.command(key)))


class Kind(Generic[_Entity, _State, _Event]):
    """All entities of a kind. Call it with an id to get one of them."""

    def __init__(self, cluster: Cluster, name: str, entity: Callable[[Cluster, str, str], _Entity]) -> None:
        self._cluster = cluster
        self._name = name
        self._entity = entity

    def __call__(self, id: str) -> _Entity:
        return self._entity(self._cluster, self._name, id)

    def entities(
        self, *, order_by: str | None = None, limit: int | None = None, **filters: Unpack[_Filters]
    ) -> Iterator[Listed[_State]]:
        """Lists the entities with events, or `limit` of them.

        `where` is an SQLite expression over id, revision and state: state->>'balance' < 10
        `order_by`, as "balance desc", needs a limit of at most 1,024.
        """
        choices = {"order-by": order_by, **_known(filters, "entities")}
        return self._cluster._items(_list_page(self._name, choices, limit))

    def select(
        self, value: str, *, order_by: str | None = None, limit: int | None = None, **filters: Unpack[_Filters]
    ) -> Iterator[Listed[Any]]:
        """As `entities`, with a value in place of each state: members, as "title,free", or an SQLite expression."""
        choices = {"select": value, "order-by": order_by, **_known(filters, "select")}
        return self._cluster._items(_list_page(self._name, choices, limit))

    def aggregate(
        self,
        *,
        sum: str | None = None,
        min: str | None = None,
        max: str | None = None,
        group_by: str | None = None,
        **filters: Unpack[_Filters],
    ) -> Aggregated:
        """Counts the entities with events. `sum`, `min` and `max` each name a member or are an SQLite expression.

        So does `group_by`, with which the result also has `groups`, in the order of their keys.
        """
        search = _search({"sum": sum, "min": min, "max": max, "group-by": group_by, **_known(filters, "aggregate")})
        aggregated: Aggregated = self._cluster._call("GET", f"/v1/aggregates/{self._name}{search}", "count")
        return aggregated

    def events(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """All events up to now, after a position or from the oldest one on."""
        return self._cluster._items(_Feed(self._name, after, types).page())

    def follow(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """All events and then new ones as they happen, without end. Reconnects if necessary.

        `after="now"` skips the existing events.
        """
        feed = _Feed(self._name, after, types)
        while True:
            connection, response = _result_of(feed.open(self._cluster))
            broken = contextlib.suppress(_Failure, OSError, http.client.HTTPException, ValueError)
            with contextlib.closing(connection.socket), broken:
                connection.attempt.expect_events()
                while chunk := response.read1(1 << 16):
                    yield from feed.take(chunk)
                    connection.attempt.expect_events()


class _Filters(TypedDict, total=False):
    where: str
    prefix: str


class CounterState(TypedDict):
    balance: int


class CounterIncremented(TypedDict):
    by: int


CounterEvent = Change[Literal["incremented"], CounterIncremented]


class CounterIncrement(TypedDict):
    by: int


class CounterRefusal(TypedDict):
    balance: int
    by: int


class CounterAdd(TypedDict):
    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    expiresIn: NotRequired[int | None]


class CounterAddRefusal(TypedDict):
    balance: int
    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    expiresAt: NotRequired[int | None]


class CounterSet(TypedDict):
    to: int


class LedgerStateHold(TypedDict):
    by: int
    until: int


class LedgerExpired(TypedDict):
    by: int
    until: int


class LedgerChange(TypedDict):
    kind: NotRequired[Literal["ledger", "counter"] | None]
    id: str
    by: int
    hold: NotRequired[str | None]


class LedgerStateUndelivered(TypedDict):
    revision: int
    change: LedgerChange
    reason: str


class LedgerState(TypedDict):
    balance: int
    held: int
    available: int
    holds: dict[str, LedgerStateHold]
    expired: dict[str, LedgerExpired]
    undelivered: list[LedgerStateUndelivered]
    unlistedThrough: NotRequired[int | None]


class LedgerAlso(TypedDict):
    kind: NotRequired[Literal["ledger", "counter"] | None]
    id: str
    by: int
    hold: NotRequired[str | None]


LedgerAdded = TypedDict(
    "LedgerAdded",
    {
        "by": int,
        "balance": int,
        "note": NotRequired[str | None],
        "from": NotRequired[str | None],
        "also": NotRequired[list[LedgerAlso] | None],
    },
)


class LedgerReserved(TypedDict):
    by: int
    balance: int
    hold: str
    estimate: int
    until: int
    note: NotRequired[str | None]


class LedgerExtended(TypedDict):
    by: int
    balance: int
    hold: str
    estimate: int
    until: int
    note: NotRequired[str | None]


LedgerSettled = TypedDict(
    "LedgerSettled",
    {
        "by": int,
        "balance": int,
        "hold": str,
        "estimate": int,
        "late": NotRequired[bool | None],
        "note": NotRequired[str | None],
        "from": NotRequired[str | None],
        "also": NotRequired[list[LedgerAlso] | None],
    },
)


class LedgerReleased(TypedDict):
    by: int
    balance: int
    hold: str
    estimate: int


class LedgerEventExpired(TypedDict):
    by: int
    balance: int
    hold: str
    estimate: int


class LedgerForgotten(TypedDict):
    by: int
    balance: int
    through: int


class LedgerEventUndelivered(TypedDict):
    by: int
    balance: int
    revision: int
    change: LedgerChange
    reason: str


LedgerEvent = (
    Change[Literal["added"], LedgerAdded]
    | Change[Literal["reserved"], LedgerReserved]
    | Change[Literal["extended"], LedgerExtended]
    | Change[Literal["settled"], LedgerSettled]
    | Change[Literal["released"], LedgerReleased]
    | Change[Literal["expired"], LedgerEventExpired]
    | Change[Literal["forgotten"], LedgerForgotten]
    | Change[Literal["undelivered"], LedgerEventUndelivered]
)


class LedgerAdd(TypedDict):
    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    note: NotRequired[str | None]
    also: NotRequired[list[LedgerAlso] | None]


class LedgerAddReply(TypedDict):
    balance: int
    held: int
    available: int


class LedgerRefusal(TypedDict):
    reason: Literal["limit", "unknown-hold", "hold-differs", "wrong-sign", "too-many-holds", "overflow"]
    balance: int
    held: int
    available: int
    by: NotRequired[int | None]
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    hold: NotRequired[str | None]
    estimate: NotRequired[int | None]


class LedgerReserve(TypedDict):
    hold: str
    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    releaseIn: NotRequired[int | None]
    note: NotRequired[str | None]


class LedgerReserveReply(TypedDict):
    balance: int
    held: int
    available: int
    until: int


class LedgerSettle(TypedDict):
    hold: str
    by: int
    note: NotRequired[str | None]
    also: NotRequired[list[LedgerAlso] | None]


class LedgerSettleReply(TypedDict):
    balance: int
    held: int
    available: int
    overrun: int
    late: bool


class LedgerRelease(TypedDict):
    hold: str


class LedgerReleaseReply(TypedDict):
    balance: int
    held: int
    available: int


class LedgerBalanceReply(TypedDict):
    balance: int
    held: int
    available: int


class LedgerHolds(TypedDict):
    after: NotRequired[str | None]


class LedgerHoldsReplyHold(TypedDict):
    hold: str
    by: int
    until: int


class LedgerHoldsReply(TypedDict):
    balance: int
    held: int
    available: int
    holds: list[LedgerHoldsReplyHold]
    next: NotRequired[str | None]


class LedgerUndelivered(TypedDict):
    of: NotRequired[int | None]


class LedgerUndeliveredReplyUndelivered(TypedDict):
    revision: int
    change: LedgerChange
    reason: str


class LedgerUndeliveredReply(TypedDict):
    balance: int
    held: int
    available: int
    undelivered: list[LedgerUndeliveredReplyUndelivered]
    complete: bool


class _CounterPreparer(_Preparer):
    """For batches of the kind `counter`."""

    def increment(self, body: CounterIncrement, *, key: str | None = None, if_revision: int | None = None) -> Prepared[Receipt[int]]:
        return self._send("increment", body, key, if_revision)

    def add(self, body: CounterAdd, *, key: str | None = None, if_revision: int | None = None) -> Prepared[Receipt[int]]:
        return self._send("add", body, key, if_revision)

    def set(self, body: CounterSet, *, key: str | None = None, if_revision: int | None = None) -> Prepared[Receipt[int]]:
        return self._send("set", body, key, if_revision)

    def balance(self, body: dict[str, Any] | None = None) -> Prepared[int]:
        return self._ask("balance", body)


class Counter(Entity[CounterState]):
    """One entity of the kind `counter`."""

    @property
    def prepare(self) -> _CounterPreparer:
        """Its commands and queries, for a batch."""
        return _CounterPreparer(self._requests)

    def events(self, *, after: int = 0) -> Iterator[Recorded[Literal["incremented"], CounterIncremented]]:
        """Its events up to now, after a revision or from the first one on."""
        return self._events(after)

    def erase(self, *, key: str | None = None) -> Erased:
        """Erases its state and events on all nodes."""
        return self._erase(key)

    def increment(self, body: CounterIncrement, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None) -> Receipt[int]:
        """The refusal is CounterRefusal."""
        return self._send("increment", body, key, if_revision, wait)

    def add(self, body: CounterAdd, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None) -> Receipt[int]:
        """The refusal is CounterAddRefusal."""
        return self._send("add", body, key, if_revision, wait)

    def set(self, body: CounterSet, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None) -> Receipt[int]:
        """The refusal is Any."""
        return self._send("set", body, key, if_revision, wait)

    def balance(self, body: dict[str, Any] | None = None, *, is_local: bool = False) -> int:
        reply: int = self._ask("balance", body, is_local)
        return reply


class _LedgerPreparer(_Preparer):
    """For batches of the kind `ledger`."""

    def add(self, body: LedgerAdd, *, key: str | None = None, if_revision: int | None = None) -> Prepared[Receipt[LedgerAddReply]]:
        return self._send("add", body, key, if_revision)

    def reserve(self, body: LedgerReserve, *, key: str | None = None, if_revision: int | None = None) -> Prepared[Receipt[LedgerReserveReply]]:
        return self._send("reserve", body, key, if_revision)

    def settle(self, body: LedgerSettle, *, key: str | None = None, if_revision: int | None = None) -> Prepared[Receipt[LedgerSettleReply]]:
        return self._send("settle", body, key, if_revision)

    def release(self, body: LedgerRelease, *, key: str | None = None, if_revision: int | None = None) -> Prepared[Receipt[LedgerReleaseReply]]:
        return self._send("release", body, key, if_revision)

    def balance(self, body: dict[str, Any] | None = None) -> Prepared[LedgerBalanceReply]:
        return self._ask("balance", body)

    def holds(self, body: LedgerHolds | None = None) -> Prepared[LedgerHoldsReply]:
        return self._ask("holds", body)

    def undelivered(self, body: LedgerUndelivered | None = None) -> Prepared[LedgerUndeliveredReply]:
        return self._ask("undelivered", body)


class Ledger(Entity[LedgerState]):
    """One entity of the kind `ledger`."""

    @property
    def prepare(self) -> _LedgerPreparer:
        """Its commands and queries, for a batch."""
        return _LedgerPreparer(self._requests)

    def events(self, *, after: int = 0) -> Iterator[Recorded[Literal["added"], LedgerAdded] | Recorded[Literal["reserved"], LedgerReserved] | Recorded[Literal["extended"], LedgerExtended] | Recorded[Literal["settled"], LedgerSettled] | Recorded[Literal["released"], LedgerReleased] | Recorded[Literal["expired"], LedgerEventExpired] | Recorded[Literal["forgotten"], LedgerForgotten] | Recorded[Literal["undelivered"], LedgerEventUndelivered]]:
        """Its events up to now, after a revision or from the first one on."""
        return self._events(after)

    def erase(self, *, key: str | None = None) -> Erased:
        """Erases its state and events on all nodes."""
        return self._erase(key)

    def add(self, body: LedgerAdd, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None) -> Receipt[LedgerAddReply]:
        """The refusal is LedgerRefusal."""
        return self._send("add", body, key, if_revision, wait)

    def reserve(self, body: LedgerReserve, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None) -> Receipt[LedgerReserveReply]:
        """The refusal is LedgerRefusal."""
        return self._send("reserve", body, key, if_revision, wait)

    def settle(self, body: LedgerSettle, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None) -> Receipt[LedgerSettleReply]:
        """The refusal is LedgerRefusal."""
        return self._send("settle", body, key, if_revision, wait)

    def release(self, body: LedgerRelease, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None) -> Receipt[LedgerReleaseReply]:
        """The refusal is LedgerRefusal."""
        return self._send("release", body, key, if_revision, wait)

    def balance(self, body: dict[str, Any] | None = None, *, is_local: bool = False) -> LedgerBalanceReply:
        reply: LedgerBalanceReply = self._ask("balance", body, is_local)
        return reply

    def holds(self, body: LedgerHolds | None = None, *, is_local: bool = False) -> LedgerHoldsReply:
        reply: LedgerHoldsReply = self._ask("holds", body, is_local)
        return reply

    def undelivered(self, body: LedgerUndelivered | None = None, *, is_local: bool = False) -> LedgerUndeliveredReply:
        reply: LedgerUndeliveredReply = self._ask("undelivered", body, is_local)
        return reply


class LedgerEstimate(TypedDict):
    """What to set aside on one ledger: negative for credits, with a `min`; positive for a quota, with a `max`."""

    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]


class LedgerReservation:
    """The holds of one `reserve` block."""

    # So that a misspelt `cost` is an error, and does not charge the estimate.
    __slots__ = (
        "_caller", "_cost", "_estimates", "_key", "_may_be_held", "_release_in", "_wait", "also", "name", "note", "receipt",
    )
    # The ledger that is settled, and the most that its `also` can reach.
    _LEDGERS_MAX = 17

    def __init__(
        self,
        caller: _Caller,
        estimates: dict[str, LedgerEstimate],
        key: str | None,
        release_in: int | None,
        note: str | None,
        wait: int,
    ) -> None:
        _require("the number of ledgers", len(estimates), 1, self._LEDGERS_MAX)
        if unknown := {name for estimate in estimates.values() for name in estimate} - {"by", "min", "max"}:
            raise ValueError(f"an estimate has only by, min and max, not {', '.join(sorted(unknown))}")
        # The node would refuse these only after the work is done.
        if wait not in range(61):
            raise ValueError(f"wait is a whole number of seconds from 0 to 60, not {wait!r}")
        if key is not None and not re.fullmatch(r"[!-~]{1,248}", key):
            raise ValueError(f"the key {key!r} is not 1 to 248 visible ASCII characters, without spaces")
        # New for each block, so that two attempts of a call never end each other's holds.
        self.name = os.urandom(10).hex()
        # Further changes that follow the charge, as {"kind": "counter", "id": "usage", "by": 37}.
        self.also: list[LedgerAlso] = []
        self.note = note
        # After the block: the first ledger's receipt; None if an earlier block has used the key.
        self.receipt: Receipt[LedgerSettleReply] | None = None
        self._caller = caller
        self._estimates = {id: estimate.copy() for id, estimate in estimates.items()}
        self._cost: int | dict[str, int] | None = None
        self._key = f"settle:{key or self.name}"
        self._release_in = release_in
        self._wait = int(wait)
        self._may_be_held: list[str] = []

    @property
    def cost(self) -> int | dict[str, int] | None:
        """The real amount, without a sign: one for all ledgers, or by id. Ledgers without one pay their estimate."""
        return self._cost

    @cost.setter
    def cost(self, cost: int | dict[str, int]) -> None:
        self._amounts(cost)
        self._cost = cost

    def _amounts(self, cost: int | dict[str, int]) -> dict[str, int]:
        """What each ledger is charged, with the sign of its estimate."""
        amounts = {id: estimate["by"] for id, estimate in self._estimates.items()}
        for id, amount in (cost if isinstance(cost, dict) else dict.fromkeys(amounts, cost)).items():
            if id not in amounts:
                raise ValueError(f"nothing is reserved on {id!r}")
            if type(amount) is not int or not 0 <= amount < 2**63:
                raise ValueError(f"a cost is a whole number without a sign, not {amount!r}")
            amounts[id] = amount if amounts[id] > 0 else -amount
        return amounts

    def _requests(self, id: str) -> _EntityRequests:
        return _EntityRequests(self._caller, "ledger", id)

    async def _reserve(self) -> None:
        common = {"hold": self.name, "releaseIn": self._release_in, "note": self.note}
        requests = [
            _Preparer(self._requests(id))._send("reserve", {**estimate, **common}, self.name, None)
            for id, estimate in self._estimates.items()
        ]
        self._may_be_held = list(self._estimates)
        results = dict(zip(self._estimates, await self._caller._perform_batch(requests), strict=True))
        self._may_be_held = [id for id, result in results.items() if isinstance(result, (Receipt, OutcomeUnknown))]
        for id, result in results.items():
            if isinstance(result, HoldfastError):
                result.details["id"] = id
                raise result

    async def _release(self) -> None:
        """Ignores failures: a hold that stays runs out by itself."""
        body, key = {"hold": self.name}, f"release:{self.name}"
        await self._caller._perform_batch(
            _Preparer(self._requests(id))._send("release", body, key, None) for id in self._may_be_held
        )

    async def _settle(self) -> None:
        try:
            (first, by), *others = self._amounts({} if self._cost is None else self._cost).items()
            also = [*({"id": id, "by": amount, "hold": self.name} for id, amount in others), *self.also]
            body = {"hold": self.name, "by": by, "note": self.note, "also": also}
            requests = self._requests(first)
            wait = self._wait if also and self._wait else None
            self.receipt = await requests.send("settle", body, requests.command(self._key), None, wait)
        except (OutcomeUnknown, NotCommitted):
            # A settlement that is still under way needs its holds.
            raise
        except Exception as error:
            await self._release()
            # Only another block's settlement can have used the key.
            if not isinstance(error, HoldfastError) or error.code not in ("request-id-conflict", "erased"):
                raise


@contextlib.contextmanager
def _reserve(
    self: Cluster,
    estimates: dict[str, LedgerEstimate],
    *,
    key: str | None = None,
    release_in: int | None = None,
    note: str | None = None,
    wait: int = 10,
) -> Iterator[LedgerReservation]:
    """Reserves on all these ledgers or on none, and settles `cost` at the end of the block.

    An exception releases the holds. If the process dies, they run out after `release_in` seconds, by default 300.
    `key`: the call's id; of several blocks with the same key and first ledger, at most one is charged.
    `wait`: the longest wait for the other ledgers, in seconds; `receipt.unfinished` says if one is not charged.
    Waiting keeps them from falling behind until their holds run out.
    A `Refused` names its ledger in `details["id"]`.
    """
    hold = LedgerReservation(self, estimates, key, release_in, note, wait)
    try:
        _result_of(hold._reserve())
        yield hold
    except builtins.BaseException:
        _result_of(hold._release())
        raise
    _result_of(hold._settle())


class Client(Cluster):
    """The entities of the program."""

    batch = Cluster._batch
    reserve = _reserve

    @property
    def counter(self) -> Kind[Counter, CounterState, CounterEvent]:
        return Kind(self, "counter", Counter)

    @property
    def ledger(self) -> Kind[Ledger, LedgerState, LedgerEvent]:
        return Kind(self, "ledger", Ledger)
