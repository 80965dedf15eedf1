"""One request to one node: when it is given up, and what its answer means."""

from __future__ import annotations

import builtins
import contextlib
import json
import math
import re
import ssl
import time
import typing
from dataclasses import dataclass, field
from typing import Any

from ._queue import _Place, _Progress
from ._wire import _message, _Response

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
