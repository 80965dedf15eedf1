"""Finds out what other attempts of a paid call have done.

A settlement goes to the call's first ledger, which stores the key and forwards the other charges. Attempts may list
the same ledgers in different orders, and different calls may share a key and some of their ledgers.

A hold is named `attempt~GROUP~RANDOM.FIRST.SHAPE`. Settling it releases the other holds of its group. GROUP is a
digest of the key and the ledgers. FIRST is the position of the ledger that will store the key, or `all` for an atomic
reservation. SHAPE is a digest of the ledgers and their signs. Names that release 0.6 has stored end after RANDOM.
A refund has the same GROUP as its order, so an attempt that meets other signs moves to the group `GROUP-SHAPE`.
"""

from __future__ import annotations

import operator
from typing import Any

from ._arguments import _encoded
from ._atomic import _atomic_request
from ._batches import _look_up
from ._errors import HoldfastError, NotCommitted
from ._results import Prepared
from ._retries import _Caller
from ._schemas import LedgerSettled
from ._settlements import _find_settlement, _read_ledger

_KEY_IS_USED = ("accepted", "request-id-conflict", "erased")
_FNV_PRIME = 2**88 + 0x13B
_FNV_MASK = 2**128 - 1


def _digest(text: str) -> str:
    """FNV-1a with 128 bits. All clients must agree on it, and not every browser has SHA-256."""
    value = 0x6C62272E07BB014262B821756295C58D
    for byte in text.encode():
        value = (value ^ byte) * _FNV_PRIME & _FNV_MASK
    return f"{value:032x}"


def _has_tag(id: str) -> bool:
    return ":@" in f":{id}"


async def _is_tagged(caller: _Caller, id: str) -> bool:
    """Only an atomic request reveals whether the cluster treats an `@` as a tag."""
    if not _has_tag(id):
        return False
    query = Prepared(None, _encoded({"kind": "ledger", "id": id, "query": "balance"}), lambda _: None)
    try:
        await _atomic_request(caller, [query], None).send(is_urgent=True)
    except NotCommitted:
        raise
    except HoldfastError:
        return False
    return True


def _key_without_history(key: str, id: str) -> HoldfastError:
    message = (
        f"the key {key!r} was used on the ledger {id!r}, whose history no longer shows for which call. Nothing more"
        " was charged. Check your own records, and use a new key if this call has not been paid"
    )
    return HoldfastError(409, {"code": "request-id-conflict", "message": message, "id": id})


def _key_used_up(key: str, id: str) -> HoldfastError:
    message = f"a refused settlement has used up the key {key!r}, so the call is not paid: use a new key"
    if _has_tag(id):
        # A lookup cannot tell a fence from a refused settlement.
        message = (
            f"the key {key!r} was used up on the ledger {id!r}, by a reservation with another first ledger or by a"
            " refused settlement. Nothing more was charged. To retry that call, use its original ledgers, order and"
            " options; for a different call, use a new key"
        )
    return HoldfastError(409, {"code": "request-id-conflict", "message": message})


def _key_paid_another_call(key: str, id: str) -> HoldfastError:
    message = (
        f"the key {key!r} has already paid on the ledger {id!r}, for a call with other ledgers or signs. Nothing more"
        " was charged. To retry that call, use its original ledgers; for a different call, use a new key"
    )
    return HoldfastError(409, {"code": "request-id-conflict", "message": message, "id": id})


def _is_negative(amount: object) -> bool:
    """Accepts any value, because it is the node that rejects an invalid estimate."""
    return str(amount).startswith("-")


def _first_and_shape(hold: str) -> tuple[str, str]:
    """Both are empty if an older client has named the hold."""
    parts = hold.split(".")
    return (parts[1], parts[2]) if len(parts) == 3 and hold.startswith("attempt~") else ("", "")


class _Payment:
    """The payment for one call, which all of its attempts share."""

    def __init__(self, caller: _Caller, key: str, estimates: dict[str, int]) -> None:
        self._caller = caller
        self._key = key
        self._estimates = estimates
        digests = {id: _digest(id) for id in estimates}
        # Every attempt computes the same order, in every language.
        self.ledgers = sorted(digests, key=digests.__getitem__)
        self._group = f"attempt~{_digest(' '.join([key, *sorted(digests.values())]))}"
        self._shape = _digest(
            "".join(("-" if _is_negative(estimates[id]) else "+") + digests[id] for id in self.ledgers)
        )[16:]
        self._used_by_other_calls: set[str] = set()
        self._chosen_by_other_calls: set[str] = set()
        self._has_met_other_signs = False
        # The first ledger of each open attempt, by its hold, in the order in which they were seen.
        self._open_attempts: dict[str, str] = {}

    @property
    def prefix(self) -> str:
        """A hold that does not begin with it must be replaced, because another call's settlement would release it."""
        return f"{self._group}-{self._shape}~" if self._has_met_other_signs else f"{self._group}~"

    def hold_name(self, attempt: str, first: str | None) -> str:
        return f"{self.prefix}{attempt}.{'all' if first is None else self.ledgers.index(first)}.{self._shape}"

    def default_first_ledger(self) -> str:
        """Avoids the first ledgers of other calls, where this one would count as a duplicate."""
        return min(self.ledgers, key=(self._used_by_other_calls | self._chosen_by_other_calls).__contains__)

    async def first_ledgers_in_use(self, replies: dict[str, Any]) -> list[str]:
        """The ledgers on which open attempts will settle. `replies` are from this attempt's reservation, by ledger.

        Each attempt reserves on all ledgers before it looks, so at least one of any two sees the other.
        The oldest attempt comes first. It may have begun its work, and then cannot follow the others.
        """
        if len(self.ledgers) == 1:
            return []
        held_by_others = {id: replies[id]["held"] / abs(int(by)) - 1 for id, by in self._estimates.items()}
        # Any ledger would do, and this one probably has the shortest list.
        quietest = min(held_by_others, key=held_by_others.__getitem__)
        by_position = {str(position): id for position, id in enumerate(self.ledgers)}
        holds = {each["hold"]: each for each in await self._attempts_on(quietest)}
        self._open_attempts = {hold: first for hold, first in self._open_attempts.items() if hold in holds}
        for each in sorted(holds.values(), key=operator.itemgetter("until")):
            is_same = self._compare(quietest, each["hold"], each["by"])
            first = by_position.get(_first_and_shape(each["hold"])[0])
            if first and is_same:
                self._open_attempts[each["hold"]] = first
            elif first:
                self._chosen_by_other_calls.add(first)
        return list(self._open_attempts.values())

    def attempts_elsewhere(self, first: str) -> dict[str, str]:
        """The open attempts that were last seen with another first ledger: that ledger, by their holds."""
        return {hold: ledger for hold, ledger in self._open_attempts.items() if ledger != first}

    async def _attempts_on(self, id: str) -> list[Any]:
        """Includes expired holds, because their attempts can still settle."""
        page = await _read_ledger(self._caller, id, f"/attempts?prefix={self._group}", "reply")
        return list(page["holds"])

    async def is_made(self, first: str) -> bool:
        """Whether the key is used on the first ledger, or on another one by a settlement of the same ledgers."""
        results = await _look_up(self._caller, [("ledger", id, f"settle:{self._key}") for id in self._estimates])
        codes = [each.code if isinstance(each, HoldfastError) else each for each in results]
        outcomes = dict(zip(self._estimates, codes, strict=True))
        # On a tagged ledger, the erased command may have been a fence or another call's atomic settlement.
        is_in_doubt = outcomes[first] == "erased" and await _is_tagged(self._caller, first)
        if outcomes[first] in _KEY_IS_USED and not is_in_doubt:
            return True
        for id, outcome in outcomes.items():
            if outcome in _KEY_IS_USED and id not in self._used_by_other_calls:
                if await self.is_made_on(id):
                    return True
                self._used_by_other_calls.add(id)
        if outcomes[first] == "refused" or is_in_doubt:
            raise _key_used_up(self._key, first)
        for each in results:
            if isinstance(each, HoldfastError) and each.code not in _KEY_IS_USED:
                raise each
        return False

    def _compare(self, id: str, hold: str, estimate: int) -> bool:
        """Whether a hold on this ledger has this call's shape. Remembers if it shares the group with other signs."""
        _, shape = _first_and_shape(hold)
        is_same = shape == self._shape if shape else _is_negative(estimate) == _is_negative(self._estimates[id])
        self._has_met_other_signs |= not is_same and hold.startswith(f"{self._group}~")
        return is_same

    def is_same_call(self, id: str, settled: LedgerSettled) -> bool:
        hold = settled["hold"]
        ids = {id, *(change["id"] for change in settled.get("also") or [] if change.get("hold") == hold)}
        may_be_same = bool(_first_and_shape(hold)[1]) or ids == set(self._estimates)
        return may_be_same and self._compare(id, hold, settled["estimate"])

    async def settlement_on(self, id: str) -> LedgerSettled | None:
        key = f"settle:{self._key}"
        return await _find_settlement(self._caller, id, lambda event: event.get("requestID") == key)

    async def is_made_on(self, id: str) -> bool:
        """Whether it is this call that has used the key on that ledger."""
        if settled := await self.settlement_on(id):
            is_same = self.is_same_call(id, settled)
            if not is_same and _first_and_shape(settled["hold"])[0] == "all":
                raise _key_paid_another_call(self._key, id)
            return is_same

        def is_forwarded(event: Any) -> bool:
            return bool(event["data"].get("from") == id and event["data"]["hold"].startswith(self._group))

        # The event was trimmed or erased, but each other ledger of the call has recorded its own part.
        for other in self._estimates:
            if other != id and (settled := await _find_settlement(self._caller, other, is_forwarded)):
                return self._compare(other, settled["hold"], settled["estimate"])
        raise _key_without_history(self._key, id)
