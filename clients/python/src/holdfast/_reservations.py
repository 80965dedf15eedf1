"""Reserves on several ledgers, and settles or releases."""

from __future__ import annotations

import builtins
import contextlib
import os
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, NotRequired, TypedDict

from ._arguments import _require
from ._batches import _perform_batch
from ._errors import HoldfastError, NotCommitted, OutcomeUnknown
from ._requests import _EntityRequests, _Preparer
from ._results import Receipt
from ._retries import _Caller
from ._transport import Cluster, _result_of

if TYPE_CHECKING:
    from ._printed import LedgerAlso, LedgerSettleReply


class LedgerEstimate(TypedDict):
    """What to set aside on one ledger: negative for credits, with a `min`; positive for a quota, with a `max`."""

    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]


class LedgerReservation:
    """The holds of one `reserve` block."""

    # So that a misspelt `cost` is an error, and does not charge the estimate.
    __slots__ = (
        "_caller",
        "_cost",
        "_estimates",
        "_key",
        "_may_be_held",
        "_release_in",
        "_wait",
        "also",
        "name",
        "note",
        "receipt",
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
        results = dict(zip(self._estimates, await _perform_batch(self._caller, requests), strict=True))
        self._may_be_held = [id for id, result in results.items() if isinstance(result, (Receipt, OutcomeUnknown))]
        for id, result in results.items():
            if isinstance(result, HoldfastError):
                result.details["id"] = id
                raise result

    async def _release(self) -> None:
        """Ignores failures: a hold that stays runs out by itself."""
        body, key = {"hold": self.name}, f"release:{self.name}"
        await _perform_batch(
            self._caller, [_Preparer(self._requests(id))._send("release", body, key, None) for id in self._may_be_held]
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
