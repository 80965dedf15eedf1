"""Reserves on ledgers, and settles or releases. Several ledgers change together, in one atomic request."""

from __future__ import annotations

import builtins
import collections.abc
import json
import math
import os
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Literal, NotRequired, TypedDict
from urllib.parse import quote

from ._arguments import (
    _encoded,
    _id_text,
    _log,
    _Period,
    _require,
    _required,
    _search,
    _Seconds,
    _seconds,
    _whole_number,
)
from ._atomic import _ATOMIC_COUNT_MAX, _parts
from ._attempts import _Command, _Request
from ._batches import _perform_batch, _unfinished
from ._errors import HoldfastError, NotCommitted, OutcomeUnknown, Refused
from ._frozen import _TOO_LATE, _FreezableList, _frozen
from ._keys import _KEY_MARK, _KEY_SECONDS
from ._notes import _storable_note
from ._payments import _hold_name, _is_paid
from ._remaining import _remaining
from ._requests import _EntityRequests, _Preparer, _receipt
from ._results import Receipt
from ._retries import _Caller
from ._schemas import LedgerAlso, LedgerSettleReply
from ._transport import Cluster, _blocking_copy, _result_of

_RELEASE_IN_DEFAULT = 300
# How long after a hold has run out a ledger still accepts its settlement.
_LATE_SECONDS = 86_400
# How often holds are renewed before the client gives that up.
_RENEWALS_MAX = 3
_RAN_OUT = "reserving repeatedly took longer than release_in, so the work was not started: retry, or raise release_in"
_NO_COST = (
    "no cost was set, so nothing was charged: set hold.cost. For work that outlives a block, as a stream does, use"
    " open_reservation() and settle()"
)
_RESENT = "the settlement has no response yet. The client keeps sending it, and settle() waits for it again"
_MAY_BE_CHARGED = "an earlier attempt to settle may have been charged: see the ledger's statement"

_ReservationState = Literal["open", "settling", "settled", "duplicate", "failed", "releasing", "released"]


class LedgerEstimate(TypedDict):
    """What to set aside on one ledger: negative for credits, with a `min`; positive for a quota, with a `max`.

    A quota renews with `per` or `expiresIn`.
    """

    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    per: NotRequired[_Period | None]
    expiresIn: NotRequired[_Seconds | None]


@dataclass(frozen=True)
class LedgerStanding:
    """A ledger's limit after the reservation, or after its settlement."""

    # What the limit still allows; None without one.
    remaining: int | None = None
    # The seconds until the window ends, rounded up; None if none is running.
    expires_in: int | None = None


class LedgerReservation:
    """The holds of one paid call, for one thread at a time. Each client's subclass has `settle` and `release`."""

    # So that a misspelt `cost` or `note` is an error.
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
        "_late_at",
        "_may_be_held",
        "_note",
        "_release_in",
        "_settlement",
        "_settling_since",
        "_standings",
        "_state",
        "_wait",
        "name",
        "receipt",
    )

    def __init__(
        self,
        caller: _Caller,
        estimates: dict[str, LedgerEstimate],
        key: str | None,
        release_in: _Seconds | None,
        note: str | None,
        wait: int,
        strict: bool,
        atomic: bool,
    ) -> None:
        if not atomic:
            raise ValueError("every reservation is atomic: give the ledgers one tag, or nest one block for each")
        _require("the number of ledgers", len(estimates), 1, _ATOMIC_COUNT_MAX)
        if unknown := {name for each in estimates.values() for name in each} - LedgerEstimate.__annotations__.keys():
            raise ValueError(f"an estimate has only by, min, max, per and expiresIn, not {', '.join(sorted(unknown))}")
        self._estimates: dict[str, dict[str, Any]] = {}
        for id, estimate in estimates.items():
            amount = _whole_number(_required(f"the estimate for {id!r}", estimate.get("by")))
            if amount is None:
                message = f"the estimate for {id!r} is a whole number, not {estimate['by']!r}; nothing was sent"
                raise HoldfastError(400, {"code": "malformed", "message": message})
            self._estimates[_id_text(id)] = {name: _seconds(each) for name, each in estimate.items()} | {"by": amount}
        wait = 10 if wait is None else _seconds(wait)
        key = None if key is None else _id_text(key)
        # The node would refuse these only after the work is done.
        if wait not in range(61):
            raise ValueError(f"wait is a whole number of seconds from 0 to 60, not {wait!r}")
        if key is not None and not re.fullmatch(r"[!-~]{1,248}", key):
            raise ValueError(f"the key {key!r} is not 1 to 248 visible ASCII characters, without spaces")
        # Once it is settled: the first ledger's receipt.
        self.receipt: Receipt[LedgerSettleReply] | None = None
        self._caller = caller
        self._key = key
        # New for each attempt, so that one that fails does not end the holds of another.
        self._id = os.urandom(10).hex()
        self.name = _hold_name(key, self._id, {id: each["by"] for id, each in self._estimates.items()})
        self._is_strict = bool(strict)
        # Whether changes are refused.
        self._has_ended = False
        self._release_in = _seconds(release_in)
        self._wait = int(wait)
        self._state: _ReservationState = "open"
        self._cost: int | dict[str, int] | None = None
        self._note = note
        self._also: list[LedgerAlso] = _FreezableList()
        self._may_be_held: list[str] = []
        self._standings = dict.fromkeys(self._estimates, LedgerStanding())
        # In seconds since 1970, because another process may end the reservation.
        self._late_at = math.inf
        self._settling_since = math.inf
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

    def __getitem__(self, id: str) -> LedgerStanding:
        return self._standings[_id_text(id)]

    @property
    def state(self) -> _ReservationState:
        """Only `settled` has charged something. `duplicate` means that another reservation has paid for the key."""
        return self._state

    @property
    def cost(self) -> int | dict[str, int] | None:
        """The real amount, without a sign: one for all ledgers, or one for each by its id."""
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
        if missing := amounts.keys() - map(_id_text, costs):
            raise ValueError(f"the costs must name every ledger, and lack {', '.join(map(repr, sorted(missing)))}")
        has_window = any(each.get("per") or each.get("expiresIn") for each in self._estimates.values())
        # A number of tokens must not be charged as a number of calls.
        if cost and costs is not cost and has_window and len(set(map(abs, amounts.values()))) > 1:
            raise ValueError("the estimates of these limits differ, so give each ledger its cost in a dictionary")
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
            if self._cost is None:
                raise ValueError(_NO_COST)
            shared = {"hold": self.name, "note": _storable_note(self._note), "strict": self._is_strict or None}
            bodies: dict[str, dict[str, Any]] = {
                id: {**shared, "by": by} for id, by in self._amounts(self._cost).items()
            }
            also = [{**change, "id": _id_text(change["id"])} if "id" in change else change for change in self._also]
            next(iter(bodies.values()))["also"] = also or None
            # A copy, as each repetition must send the same bytes.
            self._settlement = json.loads(_encoded(bodies))
        except (TypeError, ValueError) as error:
            self._fail(error)
        else:
            self._state = "settling"
            self._settling_since = time.time()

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

    def _step_key(self, step: str) -> str:
        """It has no time, so it is sent at any age. That is safe, because a hold ends only once."""
        return f"{_KEY_MARK}{step}:{self._id}"

    def _settlement_key(self) -> str:
        return f"settle:{self._key}" if self._key else self._step_key("settle")

    def _request(self, command: str, bodies: dict[str, Any], key: str, wait: int | None = None) -> _Request:
        """One ledger needs no tag, so it gets a plain command."""
        (id, content), *others = bodies.items()
        path, member = f"/v1/entities/ledger/{quote(id, safe='')}/{command}", "receipt"
        if others:
            parts = [{"id": id, "command": command, "payload": body} for id, body in bodies.items()]
            path, member, content = "/v1/atomic", "results", {"kind": "ledger", "commands": parts}
        fields = {"Idempotency-Key": key} | ({"Settlement-Key": self._settlement_key()} if self._key else {})
        path += _search({"wait": wait})
        return _Request("POST", path, member, _encoded(content), fields, wait=wait or 0, is_quick=not wait)

    async def _perform(self, caller: _Caller, request: _Request, deadline: float = math.inf) -> Any:
        first = next(iter(self._estimates))
        command = _Command("ledger", first, request.fields["Idempotency-Key"])
        try:
            document = await caller._perform(request, command, deadline)
        except HoldfastError as error:
            if isinstance(error, Refused):
                error.details.setdefault("id", first)
            if isinstance(error, OutcomeUnknown):
                error.key = self._key or ""
            raise
        self._note_standings(_parts(document))
        return document

    def _note_standings(self, answers: list[Any]) -> None:
        for (id, estimate), answer in zip(self._estimates.items(), answers, strict=True):
            if not isinstance(answer, HoldfastError):
                self._standings[id] = LedgerStanding(_remaining(estimate, answer["reply"]), answer.get("expiresIn"))

    def _preparer(self, id: str) -> _Preparer:
        return _Preparer(_EntityRequests(self._caller, "ledger", id))

    async def _reserve(self) -> HoldfastError | None:
        try:
            self._caller._resender.require_room()
            if not await self._hold_unless_paid():
                self._state = "duplicate"
                await self._release(self._caller)
                queries = [self._preparer(id)._ask("balance", None, dict) for id in self._estimates]
                self._note_standings(await _perform_batch(self._caller, queries))
        except HoldfastError as error:
            return error
        return None

    async def _hold_unless_paid(self) -> bool:
        """Returns True once all holds are known to be live, and False if the call is paid already."""
        caller, ids = self._caller, list(self._estimates)
        shared = {"hold": self.name, "releaseIn": self._release_in, "note": _storable_note(self._note)}
        bodies = {id: estimate | shared for id, estimate in self._estimates.items()}
        seconds = float(self._release_in or _RELEASE_IN_DEFAULT)
        # Reserving again extends a live hold, and checks the limits for one that has expired.
        for renewals in range(_RENEWALS_MAX + 1):
            request = self._request("reserve", bodies, self._step_key(f"reserve-{renewals}"))
            request.is_urgent = renewals > 0
            # A hold starts after its request is sent, so this needs no comparison with a node's clock.
            began = time.monotonic()
            self._may_be_held = ids
            try:
                document = await self._perform(caller, request)
            except HoldfastError as error:
                if renewals == 0 and not isinstance(error, OutcomeUnknown):
                    self._may_be_held = []
                may_be_paid = error.code in ("refused", "keys-full")
                if may_be_paid and await _is_paid(caller, self._key, ids, error.details.get("payment")):
                    return False
                raise
            if await _is_paid(caller, self._key, ids, document.get("payment")):
                return False
            self._late_at = time.time() + seconds + _LATE_SECONDS
            if time.monotonic() < began + seconds:
                return True
        raise NotCommitted(0, {"code": "timed-out", "message": _RAN_OUT})

    async def _settle(self, caller: _Caller, seconds: float = math.inf) -> Exception | None:
        """`seconds`: the time for its attempts, apart from the wait for transfers."""
        is_pending = self._state == "settled" and isinstance(self._failure, OutcomeUnknown)
        unanswered = await self._send_settlement(caller, seconds) if is_pending or self._state == "settling" else None
        description = f"{self._key or self._id}: {json.dumps(self._settlement)}"
        if unanswered and self._state == "settling":
            details = unanswered.details | {"message": f"{_RESENT}: {unanswered}"}
            if time.time() < self._late_at:
                if description not in caller._resender.steps:
                    self._warn(f"{details['message']}. It is {description}")
                    caller._resender.add(description, self._resend)
                return OutcomeUnknown(unanswered.status, details, self._key or "")
            details["message"] = f"the settlement has had no response, and is now too late; {_MAY_BE_CHARGED}"
            self._fail(OutcomeUnknown(unanswered.status, details, self._key or ""))
        caller._resender.steps.pop(description, None)
        if self._state != "settled":
            await self._release(caller)
        return self._failure

    def _resend(self, seconds: float) -> None:
        _result_of(self._settle(_blocking_copy(self._caller), seconds))

    async def _send_settlement(self, caller: _Caller, seconds: float) -> HoldfastError | None:
        """Returns the error if the settlement has to be repeated. A call at the same time may end it meanwhile."""
        first, body = next(iter(self._settlement.items()))
        wait = self._wait if body["also"] else None
        request = self._request("settle", self._settlement, self._settlement_key(), wait)
        request.is_urgent = True
        try:
            answer = _parts(await self._perform(caller, request, time.monotonic() + seconds + (wait or 0)))[0]
        except HoldfastError as error:
            return await self._note_failure(caller, error)
        self.receipt = _receipt(answer, self._estimates[first])
        self._failure = (
            _unfinished(caller, _Command("ledger", first, self._key), answer, self.receipt) if wait else None
        )
        self._state = "settled"
        if self._failure:
            self._warn(self._failure)
        return None

    async def _note_failure(self, caller: _Caller, error: HoldfastError) -> HoldfastError | None:
        is_paid = False
        if error.code == "request-id-conflict":
            try:
                is_paid = await _is_paid(caller, self._key, list(self._estimates), error.details.get("payment"))
            except HoldfastError as failure:
                error = failure
            else:
                # A node says so as soon as another settlement is under way, which may yet be lost or refused.
                if not is_paid:
                    return error
        if isinstance(error, (OutcomeUnknown, NotCommitted)) or self._state != "settling":
            return error
        if is_paid:
            self._state = "duplicate"
            self._warn("another attempt has paid for its key, so this one's work is not charged")
        elif isinstance(error, Refused) and not self._key and time.time() > self._settling_since + _KEY_SECONDS:
            # The shard has forgotten the generated key, so it may be this very settlement that has ended the hold.
            self._fail(OutcomeUnknown(504, {"code": "key-expired", "message": f"{error}; {_MAY_BE_CHARGED}"}))
        else:
            self._fail(error)
        return None

    async def _release(self, caller: _Caller, deadline: float = math.inf) -> HoldfastError | None:
        """Releases each hold by itself, because one may be gone already, as after an erasure."""
        ids, key = self._may_be_held, self._step_key("release")
        requests = [self._preparer(id)._send("release", {"hold": self.name}, key, None) for id in ids]
        results = zip(ids, await _perform_batch(caller, requests, deadline, is_urgent=True), strict=True)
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
        """Charges `cost`, once. After OutcomeUnknown, the client keeps sending it."""
        self._begin_settling()
        if error := self._complete(self._settle):
            raise error

    def release(self) -> None:
        """Ends the holds without a charge. After an error, call it again, or let them run out."""
        self._begin_releasing()
        self._end()
        if error := self._complete(self._release):
            raise error

    def _complete(
        self, step: Callable[[_Caller], collections.abc.Coroutine[Any, Any, Exception | None]]
    ) -> Exception | None:
        try:
            return self._caller._complete(lambda: step(self._caller))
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
