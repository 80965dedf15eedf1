"""Reserves on several ledgers, and settles or releases."""

from __future__ import annotations

import builtins
import collections.abc
import json
import math
import os
import re
import time
from collections.abc import Callable
from typing import Any, Literal, NotRequired, TypedDict

from ._arguments import _encoded, _id_text, _log, _require, _required, _whole_number
from ._batches import _perform_batch
from ._errors import HoldfastError, NotCommitted, OutcomeUnknown, Refused
from ._fences import _fence, _ledgers_to_fence
from ._frozen import _TOO_LATE, _FreezableList, _frozen
from ._keys import _KEY_MARK, _new_key
from ._notes import _storable_note
from ._payments import _has_tag, _Payment
from ._requests import _EntityRequests, _Preparer
from ._results import Prepared, Receipt
from ._retries import _Caller
from ._schemas import LedgerAlso, LedgerSettleReply
from ._transport import Cluster

# As many as one batch and one `also` take.
_LEDGERS_MAX = 1_000
_RELEASE_IN_DEFAULT = 300
_RELEASE_IN_MAX = 366 * 86_400
# The first ledger decides a strict settlement. The other holds last so much longer, as it reaches them later.
_DELIVERY_SECONDS = 60
# How many refusing ledgers a client remembers.
_REFUSING_MAX = 10_000
# How often holds are renewed, and how often an attempt changes its first ledger, before the client gives that up.
_RENEWALS_MAX = 3
_REORDERINGS_MAX = 8
_RAN_OUT = "reserving repeatedly took longer than release_in, so the work was not started: retry, or raise release_in"
_ORDERS_DIFFER = "concurrent attempts have not agreed on the first ledger, so the work was not started: retry"
_OTHER_ATTEMPT_FAILED = "another attempt was settling under this key, but has not paid: call settle() again"

_ReservationState = Literal["open", "settling", "settled", "duplicate", "failed", "releasing", "released"]


class LedgerEstimate(TypedDict):
    """What to set aside on one ledger: negative for credits, with a `min`; positive for a quota, with a `max`."""

    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]


class LedgerReservation:
    """The holds of one paid call, for one thread at a time. Each client's subclass has `settle` and `release`."""

    # So that a misspelt `cost` is an error, and does not charge the estimate.
    __slots__ = (
        "_also",
        "_caller",
        "_cost",
        "_estimates",
        "_failure",
        "_has_ended",
        "_id",
        "_is_copied",
        "_is_strict",
        "_key",
        "_may_be_held",
        "_note",
        "_release_in",
        "_settlement",
        "_state",
        "_to_fence",
        "_wait",
        "name",
        "receipt",
    )

    def __init__(
        self,
        caller: _Caller,
        estimates: dict[str, LedgerEstimate],
        key: str | None,
        release_in: int | None,
        note: str | None,
        wait: int,
        strict: bool = False,
    ) -> None:
        _require("the number of ledgers", len(estimates), 1, _LEDGERS_MAX)
        if unknown := {name for estimate in estimates.values() for name in estimate} - {"by", "min", "max"}:
            raise ValueError(f"an estimate has only by, min and max, not {', '.join(sorted(unknown))}")
        for id, estimate in estimates.items():
            _required(f"the estimate for {id!r}", estimate.get("by"))
        wait = 10 if wait is None else wait
        key = None if key is None else _id_text(key)
        # The node would refuse these only after the work is done.
        if wait not in range(61):
            raise ValueError(f"wait is a whole number of seconds from 0 to 60, not {wait!r}")
        if key is not None and not re.fullmatch(r"[!-~]{1,248}", key):
            raise ValueError(f"the key {key!r} is not 1 to 248 visible ASCII characters, without spaces")
        # Once it is settled: the first ledger's receipt.
        self.receipt: Receipt[LedgerSettleReply] | None = None
        self._caller = caller
        self._estimates = {_id_text(id): estimate.copy() for id, estimate in estimates.items()}
        self._key = key
        self._begin_attempt(self._first_ledger(), self._payment())
        self._is_strict = strict
        # Whether changes are refused.
        self._has_ended = False
        self._release_in = release_in
        self._wait = int(wait)
        self._state: _ReservationState = "open"
        self._cost: int | dict[str, int] | None = None
        self._note = note
        self._also: list[LedgerAlso] = _FreezableList()
        self._may_be_held: list[str] = []
        self._to_fence: list[str] = []
        self._settlement: dict[str, Any] = {}
        self._failure: Exception | None = None
        self._is_copied = False

    def __getstate__(self) -> object:
        """Any of the copies may end it, so none knows that it was dropped."""
        self._is_copied = True
        return super().__getstate__()

    def __del__(self) -> None:
        # The member is missing if the arguments were refused.
        if not getattr(self, "_is_copied", True) and self._state == "open" and self._may_be_held:
            self._warn("it was dropped without settle() or release()")

    @property
    def state(self) -> _ReservationState:
        """Only `settled` has charged something. `duplicate` means that another reservation has paid for the key."""
        return self._state

    @property
    def cost(self) -> int | dict[str, int] | None:
        """The real amount, without a sign: one for all ledgers, or by id. Ledgers without one pay their estimate."""
        return self._cost

    @cost.setter
    def cost(self, cost: int | dict[str, int]) -> None:
        self._require_unsettled()
        self._amounts(cost)
        self._cost = cost

    @property
    def note(self) -> str | None:
        """The reason for the charge. The events record its first 256 bytes."""
        return self._note

    @note.setter
    def note(self, note: str | None) -> None:
        self._require_unsettled()
        self._note = note

    @property
    def also(self) -> list[LedgerAlso]:
        """Further changes that follow the charge, as {"kind": "counter", "id": "usage", "by": 37}."""
        return self._also

    @also.setter
    def also(self, also: list[LedgerAlso]) -> None:
        if also:
            self._require_unsettled()
        self._also = _frozen(also) if self._has_ended else also

    def _require_unsettled(self) -> None:
        if self._has_ended:
            # A stream's error handler may swallow the exception.
            self._warn(_TOO_LATE)
            raise builtins.RuntimeError(_TOO_LATE)
        # An exception has ended the block. Another one, from the caller's `finally`, would hide it.
        if self._state in ("releasing", "released"):
            self._warn(_TOO_LATE)

    def _amounts(self, cost: int | dict[str, int]) -> dict[str, int]:
        """What each ledger is charged, with the sign of its estimate."""
        amounts = {id: estimate["by"] for id, estimate in self._estimates.items()}
        costs = cost if isinstance(cost, dict) else dict.fromkeys(amounts, cost)
        for id, given in zip(map(_id_text, costs), costs.values(), strict=True):
            if id not in amounts:
                raise ValueError(f"nothing is reserved on {id!r}")
            amount = _whole_number(given)
            if amount is None or not 0 <= amount < 2**63:
                raise ValueError(f"a cost is a whole number without a sign, not {given!r}")
            if self._is_strict and amount > abs(amounts[id]):
                raise ValueError(f"the cost {amount} is above the estimate for {id!r}, and the reservation is strict")
            amounts[id] = amount if amounts[id] > 0 else -amount
        return amounts

    # Changes of state, which happen before anything is sent

    def _end(self) -> None:
        if not self._has_ended:
            self._has_ended = True
            self._cost = _frozen(self._cost)
            self._also = _frozen(self._also)

    def _begin_settling(self) -> None:
        if self._state in ("releasing", "released"):
            raise builtins.RuntimeError(f"the reservation is {self._state}, so nothing is charged: reserve again")
        if self._state != "open":
            return
        self._end()
        try:
            amounts = self._amounts({} if self._cost is None else self._cost)
            also = [{**change, "id": _id_text(change["id"])} if "id" in change else change for change in self._also]
            shared = {
                "hold": self.name,
                "note": _storable_note(self._note),
                **({"strict": True} if self._is_strict else {}),
            }
            # A copy, as each repetition must send the same bytes.
            self._settlement = json.loads(_encoded(self._new_settlement(amounts, shared, also)))
        except (TypeError, ValueError) as error:
            self._fail(error)
        else:
            self._state = "settling"

    def _new_settlement(self, amounts: dict[str, int], shared: dict[str, Any], also: list[Any]) -> dict[str, Any]:
        (_, by), *others = amounts.items()
        forwarded = [{"id": id, "by": amount, "hold": self.name} for id, amount in others]
        return {**shared, "by": by, "also": forwarded + also}

    def _begin_releasing(self) -> None:
        if self._state in ("settling", "settled"):
            raise builtins.RuntimeError(
                f"the reservation is {self._state}, so it cannot be released. To refund it, add the amount again"
            )
        if self._state == "open":
            self._state = "releasing"

    def _abandon(self, cause: object) -> None:
        """An exception has ended the block. Nobody sees one that only cancels a task or closes a generator."""
        self._begin_releasing()
        if self._cost and not isinstance(cause, Exception):
            self._warn(f"its cost is dropped by {type(cause).__name__}. To charge it, call settle() in a `finally`")

    def _fail(self, error: Exception) -> None:
        self._failure = error
        self._state = "failed"
        self._warn(error)

    def _warn(self, error: Exception | str) -> None:
        """Its caller may have been cancelled, or may be handling another error."""
        ledgers = ", ".join(self._estimates)
        _log.warning("the reservation %s on %s is left in the state %s: %s", self.name, ledgers, self._state, error)

    # Requests. `_reserve`, `_settle` and `_release` return their errors, as they may run without a caller.

    def _prepared(self, id: str, command: str, body: dict[str, Any], key: str) -> Prepared[Receipt[Any]]:
        return _Preparer(_EntityRequests(self._caller, "ledger", id))._send(command, body, key, None)

    def _step_key(self, step: str) -> str:
        """It has no time, so it is sent at any age. That is safe, because a hold ends only once."""
        return f"{_KEY_MARK}{step}:{self._id}"

    def _settlement_key(self) -> str:
        return f"settle:{self._key}" if self._key else self._step_key("settle")

    def _payment(self) -> _Payment | None:
        amounts = {id: estimate.get("by", 0) for id, estimate in self._estimates.items()}
        return _Payment(self._caller, self._key, amounts) if self._key else None

    def _first_ledger(self) -> str:
        return next(iter(self._estimates))

    def _begin_attempt(self, first: str, payment: _Payment | None) -> None:
        self._estimates = {first: self._estimates[first], **self._estimates}
        # New for each attempt, so that one that fails does not end the holds of another.
        self._id = os.urandom(10).hex()
        self.name = payment.hold_name(self._id, first) if payment else self._id

    async def _reserve(self) -> HoldfastError | None:
        try:
            if not await self._hold_unless_paid():
                self._state = "duplicate"
                await self._release()
        except HoldfastError as error:
            return error
        return None

    async def _hold_unless_paid(self) -> bool:
        """Returns True once all holds are known to be live, and False if the call is paid already."""
        payment = self._payment()
        if payment:
            self._to_fence = await _ledgers_to_fence(self._caller, list(self._estimates))
        renewals = reorderings = 0
        while True:
            first = self._first_ledger()
            # A hold starts after its request is sent, so this needs no comparison with a node's clock.
            live_until = time.monotonic() + float(self._release_in or _RELEASE_IN_DEFAULT)
            try:
                replies = await self._reserve_on_all(self._step_key(f"reserve-{renewals}"))
            except HoldfastError as error:
                if error.code not in ("refused", "keys-full"):
                    raise
                if payment and await payment.is_made(first):
                    return False
                if payment and await self._change_group(payment):
                    continue
                raise
            if payment:
                orders_differ = any(id != first for id in await payment.first_ledgers_in_use(replies))
                # The key is looked up last: a settlement that comes after that finds these holds, and ends them.
                if await payment.is_made(first):
                    return False
                if orders_differ and reorderings < _REORDERINGS_MAX:
                    reorderings += 1
                    await self._follow_other_attempts(payment, replies)
                    continue
                if await self._change_group(payment):
                    continue
                # Two attempts that settle on different ledgers would both apply the changes in `also`.
                if orders_differ and reorderings > _REORDERINGS_MAX:
                    raise NotCommitted(0, {"code": "unavailable", "message": _ORDERS_DIFFER, "id": first})
                if orders_differ:
                    await self._end_attempts(payment.attempts_elsewhere(first))
                    # Another attempt may have ended this one in the same way, so it renews its holds and looks again.
                    reorderings += 1
                    renewals += 1
                    continue
            if time.monotonic() < live_until:
                return True
            if renewals >= _RENEWALS_MAX:
                raise NotCommitted(0, {"code": "timed-out", "message": _RAN_OUT, "id": first})
            # Reserving again extends a live hold, and checks the limits for one that has expired.
            renewals += 1

    async def _change_group(self, payment: _Payment) -> bool:
        """Begins a new attempt if this one shares its group with another call. That happens at most once."""
        if self.name.startswith(payment.prefix):
            return False
        if error := await self._release():
            raise error
        self._begin_attempt(self._first_ledger(), payment)
        return True

    async def _follow_other_attempts(self, payment: _Payment, replies: dict[str, Any]) -> None:
        """Overlapping attempts must settle on the same ledger, whose key then admits only one of them."""
        if error := await self._release():
            raise error
        # The others may have withdrawn too. Then all of them choose the same ledger.
        candidates = await payment.first_ledgers_in_use(replies) or [payment.default_first_ledger()]
        self._begin_attempt(candidates[0], payment)

    async def _end_attempts(self, attempts: dict[str, str]) -> None:
        """Releases the holds of attempts that do not follow, as they may have died. They then cannot settle.

        Each one's first ledger comes first, because the attempt must stay visible for as long as it can settle.
        """
        for hold, first in attempts.items():
            for ids in ([first], [id for id in self._estimates if id != first]):
                requests = [self._prepared(id, "release", {"hold": hold}, _new_key()) for id in ids]
                for result in await _perform_batch(self._caller, requests, is_urgent=True):
                    if isinstance(result, HoldfastError) and not isinstance(result, Refused):
                        raise result

    async def _is_paid(self, if_unknown: bool = False) -> bool:
        payment = self._payment()
        return await payment.is_made(self._first_ledger()) if payment else if_unknown

    async def _reserve_on_all(self, key: str) -> dict[str, Any]:
        """First asks the ledgers that are refusing, one by one: holds on the others could get other calls refused."""
        requests: dict[str, Prepared[Receipt[Any]]] = {}
        note = _storable_note(self._note)
        for id, estimate in self._estimates.items():
            seconds = self._release_in
            if self._is_strict and requests:
                seconds = min((seconds or _RELEASE_IN_DEFAULT) + _DELIVERY_SECONDS, _RELEASE_IN_MAX)
            body = {**estimate, "hold": self.name, "releaseIn": seconds, "note": note}
            requests[id] = self._prepared(id, "reserve", body, key)
        since = {id: self._caller._refusing_since.get(id, math.inf) for id in requests}
        refusing = sorted((id for id in requests if since[id] < math.inf), key=since.__getitem__)
        replies: dict[str, Any] = {}
        for id in refusing:
            replies |= await self._reserve_on({id: requests.pop(id)})
        return replies | await self._reserve_on(requests)

    async def _reserve_on(self, requests: dict[str, Prepared[Receipt[Any]]]) -> dict[str, Any]:
        refusing_since = self._caller._refusing_since
        held_before = set(self._may_be_held)
        self._may_be_held += [id for id in requests if id not in held_before]
        first_error: HoldfastError | None = None
        replies: dict[str, Any] = {}
        results = await _perform_batch(self._caller, requests.values(), is_urgent=bool(held_before))
        for id, result in zip(requests, results, strict=True):
            if isinstance(result, Receipt):
                refusing_since.pop(id, None)
                replies[id] = result.reply
                continue
            if not isinstance(result, OutcomeUnknown) and id not in held_before:
                self._may_be_held.remove(id)
            if isinstance(result, Refused):
                refusing_since.setdefault(id, time.monotonic())
                if len(refusing_since) > _REFUSING_MAX:
                    refusing_since.popitem(last=False)
            if not first_error:
                result.details["id"] = id
                first_error = result
        if first_error:
            raise first_error
        return replies

    async def _settle(self) -> Exception | None:
        if self._state == "settling" and (unanswered := await self._send_settlement()):
            return unanswered
        if self._state != "settled":
            await self._release()
        return self._failure

    async def _request_settlement(self) -> Receipt[LedgerSettleReply]:
        # A reservation that release 0.11 has pickled may lack the attribute.
        others = [id for id in getattr(self, "_to_fence", []) if id != self._first_ledger()]
        if others and (payment := self._payment()):
            await _fence(self._caller, others, f"settle:{self._key}", payment)
            self._to_fence = []
        first = _EntityRequests(self._caller, "ledger", self._first_ledger())
        wait = self._wait if self._settlement["also"] and self._wait else None
        command = first.command(self._settlement_key())
        return await first.send("settle", self._settlement, command, None, wait, is_urgent=True)

    async def _send_settlement(self) -> HoldfastError | None:
        try:
            self.receipt = await self._request_settlement()
            self._state = "settled"
            if self.receipt.unfinished:
                self._warn(self.receipt.unfinished)
        except HoldfastError as error:
            return self._note_failure(await self._unless_paid(error))
        return None

    async def _unless_paid(self, error: HoldfastError) -> HoldfastError | None:
        """What a settlement's error comes to; None if another reservation has paid for the key."""
        if error.code == "erased" and not _has_tag(self._first_ledger()):
            return None
        try:
            # A node says so as soon as another settlement is under way, which may yet be lost or refused.
            if error.code in ("request-id-conflict", "erased"):
                lost = NotCommitted(error.status, {"code": error.code, "message": _OTHER_ATTEMPT_FAILED})
                return None if await self._is_paid(if_unknown=True) else lost
            # An attempt with another first ledger may have paid, and so ended this one's holds.
            return None if isinstance(error, Refused) and len(self._estimates) > 1 and await self._is_paid() else error
        except HoldfastError as failure:
            return error if isinstance(error, Refused) and not isinstance(failure, NotCommitted) else failure

    def _note_failure(self, error: HoldfastError | None) -> HoldfastError | None:
        """None stands for a call that is paid already. Returns the error if the settlement can be repeated."""
        # A call at the same time has got the answer.
        if self._state != "settling":
            return None
        if isinstance(error, (OutcomeUnknown, NotCommitted)):
            self._warn(error)
            return error
        if error:
            self._fail(error)
        else:
            self._state = "duplicate"
            self._warn("another attempt has paid for its key, so this one's work is not charged")
        return None

    async def _release(self, deadline: float = math.inf) -> HoldfastError | None:
        ids = self._may_be_held
        requests = [self._prepared(id, "release", {"hold": self.name}, self._step_key("release")) for id in ids]
        results = zip(ids, await _perform_batch(self._caller, requests, deadline, is_urgent=True), strict=True)
        # These two mean that the hold is gone.
        errors = {
            id: each
            for id, each in results
            if isinstance(each, HoldfastError) and each.code not in ("refused", "erased")
        }
        self._may_be_held = [id for id in self._may_be_held if id in errors]
        if self._may_be_held:
            error = errors[self._may_be_held[0]]
            self._warn(error)
            return error
        if self._state == "releasing":
            self._state = "released"
        return None


class BlockingLedgerReservation(LedgerReservation):
    """A reservation of `Client`. A `with` block settles it at its end, or releases it after an exception."""

    __slots__ = ()
    _caller: Cluster

    def settle(self) -> None:
        """Charges `cost`, once. After OutcomeUnknown or NotCommitted, call it again."""
        self._begin_settling()
        if error := self._complete(self._settle):
            raise error

    def release(self) -> None:
        """Ends the holds without a charge. After an error, call it again, or let them run out."""
        self._begin_releasing()
        self._end()
        if error := self._complete(self._release):
            raise error

    def _complete(self, step: Callable[[], collections.abc.Coroutine[Any, Any, Exception | None]]) -> Exception | None:
        try:
            return self._caller._complete(step)
        except builtins.BaseException as cause:
            # A worker that ends with os._exit, as RQ's does, would stop the thread in silence.
            self._warn(f"{type(cause).__name__} has interrupted it. A thread goes on, and close() waits for that")
            raise

    def __enter__(self) -> BlockingLedgerReservation:
        return self

    def __exit__(self, error_type: object, error: object, _: object) -> None:
        if error_type and self._state == "open":
            self._abandon(error)
            self._complete(self._release)
        elif not error_type and self._state in ("open", "settling"):
            self.settle()
