"""Chooses nodes and retries. It has no I/O of its own, and is written as coroutines, so that all clients share it."""

from __future__ import annotations

import builtins
import collections
import contextlib
import math
import os
import random
import re
import ssl
import time
from collections.abc import Sequence
from datetime import timedelta
from typing import Any
from urllib.parse import urlsplit

from ._arguments import _encoded, _is_node_url, _plain_url, _require, _seconds, _token_field
from ._attempts import (
    _ANSWER_SECONDS,
    _PATIENCE_SECONDS,
    _Attempt,
    _Command,
    _document,
    _Failure,
    _Node,
    _Request,
)
from ._errors import HoldfastError, NotCommitted, OutcomeUnknown, Refused
from ._keys import _may_be_forgotten
from ._queue import _Place, _Priority, _Progress, _Queue
from ._resending import _Resender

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
