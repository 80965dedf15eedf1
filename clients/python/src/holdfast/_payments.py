"""Finds out what other attempts of a paid call have done.

A settlement goes to the call's first ledger, which stores the key and forwards the other charges. Attempts may list
the same ledgers in different orders, and different calls may share a key and some of their ledgers.
"""

from __future__ import annotations

import operator
from typing import Any
from urllib.parse import quote

from ._arguments import _encoded, _log
from ._attempts import _Request
from ._batches import _perform_batch
from ._errors import HoldfastError
from ._results import Prepared
from ._retries import _Caller
from ._schemas import LedgerSettled

_EVENTS_PER_PAGE = 256
_KEY_IS_USED = ("accepted", "request-id-conflict", "erased")


def _digest(text: str) -> str:
    """FNV-1a with 128 bits. All clients must agree on it, and not every browser has SHA-256."""
    value = 0x6C62272E07BB014262B821756295C58D
    for byte in text.encode():
        value = (value ^ byte) * (2**88 + 0x13B) % 2**128
    return f"{value:032x}"


async def _look_up(caller: _Caller, ids: list[str], key: str) -> list[str | HoldfastError]:
    lookups = [{"kind": "ledger", "id": id, "outcomeOf": key} for id in ids]
    requests: list[Prepared[str]] = [Prepared(None, _encoded(each), operator.itemgetter("outcome")) for each in lookups]
    return await _perform_batch(caller, requests, is_urgent=True)


def _key_used_up(key: str) -> HoldfastError:
    message = f"a refused settlement has used up the key {key!r}, so the call is not paid: use a new key"
    return HoldfastError(409, {"code": "request-id-conflict", "message": message})


class _Payment:
    """The payment for one call, which all of its attempts share."""

    def __init__(self, caller: _Caller, key: str, estimates: dict[str, int]) -> None:
        self._caller = caller
        self._key = key
        self._estimates = estimates
        digests = {id: _digest(id) for id in estimates}
        # Every attempt computes the same order, in every language.
        self.ledgers = sorted(digests, key=digests.__getitem__)
        # A ledger recognizes the attempts of one call by this prefix of their holds.
        self._prefix = f"attempt~{_digest(' '.join([key, *sorted(digests.values())]))}~"
        self._used_by_other_calls: set[str] = set()

    def hold_name(self, attempt: str, first: str) -> str:
        """The suffix tells other attempts where this one will settle."""
        return f"{self._prefix}{attempt}.{self.ledgers.index(first)}"

    async def first_ledgers_in_use(self, replies: dict[str, Any]) -> list[str]:
        """The ledgers on which open attempts will settle. `replies` are from this attempt's reservation, by ledger.

        Each attempt reserves on all ledgers before it looks, so at least one of any two sees the other.
        """
        if len(self.ledgers) == 1:
            return []
        held_by_others = {id: replies[id]["held"] / abs(int(by)) - 1 for id, by in self._estimates.items()}
        if not any(held_by_others.values()):
            return []
        # Any ledger would do, and this one probably has the shortest list.
        quietest = min(held_by_others, key=held_by_others.__getitem__)
        page = await self._read(quietest, f"/holds?after={self._prefix}", "reply")
        positions = {each["hold"].rpartition(".")[2] for each in page["holds"] if each["hold"].startswith(self._prefix)}
        return [id for position, id in enumerate(self.ledgers) if str(position) in positions]

    async def is_made(self, first: str, if_unknown: bool = False) -> bool:
        """Whether the key is used on the first ledger, or on another one by a settlement of the same ledgers."""
        results = await _look_up(self._caller, list(self._estimates), f"settle:{self._key}")
        codes = [each.code if isinstance(each, HoldfastError) else each for each in results]
        outcomes = dict(zip(self._estimates, codes, strict=True))
        if outcomes[first] in _KEY_IS_USED:
            return True
        for id, outcome in outcomes.items():
            if outcome in _KEY_IS_USED and id not in self._used_by_other_calls:
                if self._is_same_call(id, await self._settlement_on(id)):
                    return True
                self._used_by_other_calls.add(id)
        if outcomes[first] == "refused":
            raise _key_used_up(self._key)
        if "malformed" in codes:
            _log.warning("a node of release 0.5 cannot tell before the work whether a call is paid: upgrade it")
        for each in results:
            if isinstance(each, HoldfastError) and each.code not in ("malformed", *_KEY_IS_USED):
                raise each
        return if_unknown and "malformed" in codes

    def _is_same_call(self, id: str, settled: LedgerSettled) -> bool:
        """A refund has the same ledgers as its order, but the opposite sign."""
        others = {change["id"] for change in settled.get("also") or [] if change.get("hold") == settled["hold"]}
        return {id, *others} == set(self._estimates) and (settled["estimate"] < 0) == (self._estimates[id] < 0)

    async def _settlement_on(self, id: str) -> LedgerSettled:
        """Searches the history backwards, because a key that is still stored belongs to a recent event."""
        end = await self._read(id, "", "revision")
        count = _EVENTS_PER_PAGE
        while count := min(count, end):
            try:
                events = await self._read(id, f"/events?after={end - count}&limit={count}", "events")
            except HoldfastError as error:
                if error.status != 410:
                    raise
                events = []
            # The page begins in trimmed history, or was too large for one response.
            if not events or events[-1]["revision"] < end:
                count //= 2
                continue
            for event in reversed(events):
                if event["type"] == "settled" and event.get("requestID") == f"settle:{self._key}":
                    settled: LedgerSettled = event["data"]
                    return settled
            end -= count
        message = (
            f"the key {self._key!r} was used on the ledger {id!r}, whose history no longer shows for which call."
            " Nothing was charged. To repeat that call, list that ledger first; for a different call, use a new key"
        )
        raise HoldfastError(409, {"code": "request-id-conflict", "message": message, "id": id})

    async def _read(self, id: str, path: str, name: str) -> Any:
        request = _Request("GET", f"/v1/entities/ledger/{quote(id, safe='')}{path}", name, is_urgent=True)
        return (await self._caller._perform(request))[name]
