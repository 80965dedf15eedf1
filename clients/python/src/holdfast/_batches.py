"""Sends a batch in parts, and repeats the requests that have no final answer."""

from __future__ import annotations

import collections
import math
import operator
import time
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from ._arguments import _encoded, _require_optional, _search
from ._attempts import _Command, _Failure, _Request
from ._errors import HoldfastError, OutcomeUnknown
from ._keys import _KEY_EXPIRED, _may_be_forgotten
from ._results import Prepared, _Result
from ._retries import _Attempts, _Caller

_KEY_IS_KNOWN = ("accepted", "refused", "request-id-conflict", "erased")


class _Item:
    """A request of a batch, and its latest result."""

    def __init__(self, prepared: Prepared[Any]) -> None:
        command = prepared._command
        self.prepared = prepared
        # Without a key, it is a new command each time.
        self.command = replace(command, may_have_happened=False) if command and command.key is None else command
        self.result: Any = None


async def _perform_batch(
    caller: _Caller,
    requests: Iterable[Prepared[_Result]],
    deadline: float = math.inf,
    is_urgent: bool = False,
    wait: int | None = None,
) -> list[_Result | HoldfastError]:
    _require_optional("wait", wait)
    head = _Request("POST", f"/v1/batch{_search({'wait': wait})}", "results", wait=wait or 0, is_urgent=is_urgent)
    items = [_Item(request) for request in requests]
    waiting = collections.deque(items)
    bytes_max = caller._batch_bytes_max
    answered_at = time.monotonic()
    while waiting:
        part = await _without_forgotten(caller, _take_part(waiting, caller._batch_count_max, bytes_max))
        if not part:
            continue
        attempts = _Attempts(caller, head.wait, deadline)
        too_large = await _perform_part(caller, attempts, part, head)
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


async def _perform_part(caller: _Caller, attempts: _Attempts, items: list[_Item], head: _Request) -> list[_Item]:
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
        unsettled: list[tuple[_Item, _Failure]] = []
        for item, outcome in zip(items, outcomes, strict=True):
            if isinstance(outcome, _Failure):
                item.result, may_repeat = caller._note_failure(item.command, outcome)
                if may_repeat:
                    unsettled.append((item, outcome))
            else:
                caller._note_receipt(item.command)
                item.result = item.prepared._result(outcome)
        if not unsettled or not await attempts.go_on(unsettled[0][1]):
            return []
        items = [item for item, _ in unsettled]


def _outcomes(results: Any, count: int) -> list[Any]:
    """For each request of a batch, its document or its `_Failure`."""
    if not isinstance(results, list) or len(results) != count:
        raise _Failure(0, {"message": "HTTP status 200, not from a node: the results do not match the batch"})
    return [
        result["body"] | {"replayed": result.get("replayed", False)}
        if result["status"] in (200, 202)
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
