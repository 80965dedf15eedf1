"""Reserves on all ledgers in one atomic request, and settles or releases in another."""

from __future__ import annotations

import math
import time
from typing import Any

from ._atomic import _AtomicRequest
from ._batches import _look_up
from ._errors import HoldfastError, NotCommitted, OutcomeUnknown, Refused
from ._notes import _storable_note
from ._payments import _KEY_IS_USED, _key_paid_another_call, _key_used_up, _key_without_history, _Payment
from ._requests import _receipt
from ._reservations import _RAN_OUT, _RELEASE_IN_DEFAULT, _RENEWALS_MAX, LedgerReservation
from ._results import Receipt


class _AtomicReservation(LedgerReservation):
    """Has the states of any reservation, and replaces its requests."""

    __slots__ = ()

    def _begin_attempt(self, first: str, payment: _Payment | None) -> None:
        super()._begin_attempt(first, None)
        if payment:
            self.name = payment.hold_name(self._id, None)

    def _request(self, command: str, bodies: dict[str, Any], key: str) -> _AtomicRequest[Receipt[Any]]:
        parts = [{"id": id, "command": command, "payload": body} for id, body in bodies.items()]
        # Every ledger stores it, so none is charged twice, whichever other ledgers an attempt lists.
        settlement_key = self._settlement_key() if self._key and command != "release" else None
        return _AtomicRequest(self._caller, "ledger", parts, [_receipt] * len(parts), key, settlement_key)

    async def _hold_unless_paid(self) -> bool:
        shared = {"hold": self.name, "releaseIn": self._release_in, "note": _storable_note(self._note)}
        bodies = {id: {**estimate, **shared} for id, estimate in self._estimates.items()}
        for renewals in range(_RENEWALS_MAX + 1):
            live_until = time.monotonic() + float(self._release_in or _RELEASE_IN_DEFAULT)
            request = self._request("reserve", bodies, self._step_key(f"reserve-{renewals}"))
            self._may_be_held = list(bodies)
            try:
                await request.send(is_urgent=renewals > 0)
            except HoldfastError as error:
                if renewals == 0 and not isinstance(error, OutcomeUnknown):
                    self._may_be_held = []
                if error.code in ("refused", "keys-full") and await self._shows_paid(error.details.get("payment")):
                    return False
                raise
            if await self._shows_paid(request.payment):
                return False
            if time.monotonic() < live_until:
                return True
        raise NotCommitted(0, {"code": "timed-out", "message": _RAN_OUT})

    async def _shows_paid(self, payment: dict[str, str] | None) -> bool:
        """Follows the node's decision. There is none if a lookup has failed, or a stored reply names no call."""
        if not payment or not self._key:
            return await self._is_paid()
        if payment["outcome"] == "other-call":
            raise _key_paid_another_call(self._key, payment["id"])
        if payment["outcome"] == "refused":
            raise _key_used_up(self._key, payment["id"])
        return payment["outcome"] == "paid"

    async def _unless_paid(self, error: HoldfastError) -> HoldfastError | None:
        payment = error.details.get("payment") or {}
        if self._key and payment.get("outcome") == "other-call" and not isinstance(error, Refused):
            return _key_paid_another_call(self._key, payment["id"])
        return None if payment.get("outcome") == "paid" else await super()._unless_paid(error)

    async def _is_paid(self, if_unknown: bool = False) -> bool:
        if not self._key:
            return if_unknown
        paid = await self._ledgers_paid(self._key)
        if not paid or not (payment := self._payment()):
            return False
        # The key alone does not show which call has paid. Any ledger that still has the event does.
        for id in paid:
            if settled := await payment.settlement_on(id):
                if not payment.is_same_call(id, settled):
                    raise _key_paid_another_call(self._key, id)
                return True
        raise _key_without_history(self._key, paid[0])

    async def _ledgers_paid(self, key: str) -> list[str]:
        ids = list(self._estimates)
        results = await _look_up(self._caller, [("ledger", id, self._settlement_key()) for id in ids])
        paid = []
        for id, result in zip(ids, results, strict=True):
            if (result.code if isinstance(result, HoldfastError) else result) in _KEY_IS_USED:
                paid.append(id)
            elif isinstance(result, HoldfastError):
                raise result
        if not paid and "refused" in results:
            raise _key_used_up(key, ids[results.index("refused")])
        return paid

    def _new_settlement(self, amounts: dict[str, int], shared: dict[str, Any], also: list[Any]) -> dict[str, Any]:
        bodies = {id: {**shared, "by": by} for id, by in amounts.items()}
        bodies[self._first_ledger()]["also"] = also
        return bodies

    async def _request_settlement(self) -> Receipt[Any]:
        wait = self._wait if self._settlement[self._first_ledger()]["also"] else None
        request = self._request("settle", self._settlement, self._settlement_key())
        return (await request.send(wait or None, is_urgent=True))[0]

    async def _release(self, deadline: float = math.inf) -> HoldfastError | None:
        if len(self._may_be_held) == len(self._estimates):
            bodies = {id: {"hold": self.name} for id in self._may_be_held}
            try:
                await self._request("release", bodies, self._step_key("release-all")).send(None, True, deadline)
                self._may_be_held = []
            except HoldfastError as error:
                if error.code not in ("refused", "erased"):
                    self._warn(error)
                    return error
        # If one hold is gone, as after an erasure, the others must be released separately.
        return await super()._release(deadline)
