"""Sends a batch in parts, and repeats the requests that have no final answer.

An entity's requests take effect in their order. The node keeps that order within a part. The client sends no request
while an earlier one for that entity is left without a final result.
"""

from __future__ import annotations

import collections
import json
import math
import operator
import time
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from ._arguments import _encoded, _search, _wait_seconds
from ._attempts import _Command, _Failure, _Request
from ._errors import HoldfastError, IncompleteBatch, NotCommitted, OutcomeUnknown, Refused, Undelivered
from ._keys import _KEY_EXPIRED, _may_be_forgotten
from ._results import Prepared, _Result
from ._retries import _Attempts, _Caller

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
