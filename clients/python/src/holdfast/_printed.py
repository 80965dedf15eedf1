"""Written by clients/print from the output of `holdfast client`: do not edit it."""

# ruff: noqa: F403, F405 - mypy checks the names of the generated types.

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Literal

from ._arguments import _OMITTED, _amount_body, _increment, _optional_body, _Period, _Seconds
from ._entities import Entity, Kind
from ._opening import _open_reservation, _reserve
from ._requests import _Preparer
from ._results import Erased, Prepared, Receipt, Recorded
from ._schemas import *
from ._transport import Cluster


class _CounterPreparer(_Preparer):
    """For batches of the kind `counter`."""

    def add(
        self,
        by: int | CounterAdd | None = None,
        *,
        min: int | None = None,
        max: int | None = None,
        expires_in: _Seconds | None = None,
        per: _Period | None = None,
        body: CounterAdd | None = None,
        key: str | None = None,
        if_revision: int | None = None,
    ) -> Prepared[Receipt[int]]:
        return self._send(
            "add", _amount_body("by", by, body, min=min, max=max, expiresIn=expires_in, per=per), key, if_revision
        )

    def increment(
        self,
        by: int | CounterIncrement = _OMITTED,
        *,
        min: int | None = None,
        max: int | None = None,
        expires_in: _Seconds | None = None,
        per: _Period | None = None,
        body: CounterIncrement | None = _OMITTED,
        key: str | None = None,
        if_revision: int | None = None,
    ) -> Prepared[Receipt[int]]:
        return self._send(
            *_increment("counter", by, body, min=min, max=max, expiresIn=expires_in, per=per), key, if_revision
        )

    def set(
        self,
        to: int | CounterSet | None = None,
        *,
        body: CounterSet | None = None,
        key: str | None = None,
        if_revision: int | None = None,
    ) -> Prepared[Receipt[int]]:
        return self._send("set", _amount_body("to", to, body), key, if_revision)

    def balance(self, body: dict[str, Any] | None = None) -> Prepared[int]:
        return self._ask("balance", _optional_body(body))

    def get(self) -> Prepared[int]:
        return self._get()


class Counter(Entity[CounterState]):
    """One entity of the kind `counter`."""

    @property
    def prepare(self) -> _CounterPreparer:
        """Its commands and queries, for a batch."""
        return _CounterPreparer(self._requests)

    def events(self, *, after: int = 0) -> Iterator[Recorded[Literal["incremented"], CounterIncremented]]:
        """Its events up to now, after a revision or from the first one on."""
        return self._events(after)

    def erase(self, *, key: str | None = None) -> Erased:
        """Erases its state and events on all nodes."""
        return self._erase(key)

    def add(
        self,
        by: int | CounterAdd | None = None,
        *,
        min: int | None = None,
        max: int | None = None,
        expires_in: _Seconds | None = None,
        per: _Period | None = None,
        body: CounterAdd | None = None,
        key: str | None = None,
        if_revision: int | None = None,
        wait: int | None = None,
    ) -> Receipt[int]:
        """Adds `by` within the limits. The refusal is CounterRefusal."""
        return self._send(
            "add", _amount_body("by", by, body, min=min, max=max, expiresIn=expires_in, per=per), key, if_revision, wait
        )

    def increment(
        self,
        by: int | CounterIncrement = _OMITTED,
        *,
        min: int | None = None,
        max: int | None = None,
        expires_in: _Seconds | None = None,
        per: _Period | None = None,
        body: CounterIncrement | None = _OMITTED,
        key: str | None = None,
        if_revision: int | None = None,
        wait: int | None = None,
    ) -> Receipt[int]:
        """As `add`, but adds 1 without an amount. The refusal is CounterRefusal."""
        return self._send(
            *_increment("counter", by, body, min=min, max=max, expiresIn=expires_in, per=per), key, if_revision, wait
        )

    def set(
        self,
        to: int | CounterSet | None = None,
        *,
        body: CounterSet | None = None,
        key: str | None = None,
        if_revision: int | None = None,
        wait: int | None = None,
    ) -> Receipt[int]:
        """Sets the balance, and replies with the previous one. The refusal is Any."""
        return self._send("set", _amount_body("to", to, body), key, if_revision, wait)

    def balance(self, body: dict[str, Any] | None = None, *, is_local: bool = False) -> int:
        reply: int = self._ask("balance", _optional_body(body), is_local)
        return reply

    def get(self, *, is_local: bool = False) -> int:
        """The balance."""
        return self.balance(is_local=is_local)

    def ttl(self) -> int | None:
        """The seconds until the balance returns to 0, rounded up. None if no window is running."""
        return self._ttl("expiry")


class _LedgerPreparer(_Preparer):
    """For batches of the kind `ledger`."""

    def add(
        self,
        by: int | LedgerAdd | None = None,
        *,
        min: int | None = None,
        max: int | None = None,
        expires_in: _Seconds | None = None,
        per: _Period | None = None,
        note: str | None = None,
        body: LedgerAdd | None = None,
        key: str | None = None,
        if_revision: int | None = None,
    ) -> Prepared[Receipt[LedgerAddReply]]:
        return self._send(
            "add",
            _amount_body("by", by, body, min=min, max=max, expiresIn=expires_in, per=per, note=note),
            key,
            if_revision,
        )

    def increment(
        self,
        by: int | LedgerAdd = _OMITTED,
        *,
        min: int | None = None,
        max: int | None = None,
        expires_in: _Seconds | None = None,
        per: _Period | None = None,
        note: str | None = None,
        body: LedgerAdd | None = _OMITTED,
        key: str | None = None,
        if_revision: int | None = None,
    ) -> Prepared[Receipt[LedgerAddReply]]:
        return self._send(
            *_increment("ledger", by, body, min=min, max=max, expiresIn=expires_in, per=per, note=note),
            key,
            if_revision,
        )

    def reserve(
        self, body: LedgerReserve, *, key: str | None = None, if_revision: int | None = None
    ) -> Prepared[Receipt[LedgerReserveReply]]:
        return self._send("reserve", body, key, if_revision)

    def settle(
        self, body: LedgerSettle, *, key: str | None = None, if_revision: int | None = None
    ) -> Prepared[Receipt[LedgerSettleReply]]:
        return self._send("settle", body, key, if_revision)

    def release(
        self, body: LedgerRelease, *, key: str | None = None, if_revision: int | None = None
    ) -> Prepared[Receipt[LedgerReleaseReply]]:
        return self._send("release", body, key, if_revision)

    def balance(self, body: dict[str, Any] | None = None) -> Prepared[LedgerBalanceReply]:
        return self._ask("balance", _optional_body(body))

    def holds(self, body: LedgerHolds | None = None) -> Prepared[LedgerHoldsReply]:
        return self._ask("holds", _optional_body(body))

    def undelivered(self, body: LedgerUndelivered | None = None) -> Prepared[LedgerUndeliveredReply]:
        return self._ask("undelivered", _optional_body(body))

    def attempts(self, body: LedgerAttempts | None = None) -> Prepared[LedgerAttemptsReply]:
        return self._ask("attempts", _optional_body(body))

    def get(self) -> Prepared[int]:
        return self._get()


class Ledger(Entity[LedgerState]):
    """One entity of the kind `ledger`."""

    @property
    def prepare(self) -> _LedgerPreparer:
        """Its commands and queries, for a batch."""
        return _LedgerPreparer(self._requests)

    def events(
        self, *, after: int = 0
    ) -> Iterator[
        Recorded[Literal["added"], LedgerAdded]
        | Recorded[Literal["reserved"], LedgerReserved]
        | Recorded[Literal["extended"], LedgerExtended]
        | Recorded[Literal["settled"], LedgerSettled]
        | Recorded[Literal["released"], LedgerReleased]
        | Recorded[Literal["expired"], LedgerEventExpired]
        | Recorded[Literal["forgotten"], LedgerForgotten]
        | Recorded[Literal["undelivered"], LedgerEventUndelivered]
        | Recorded[Literal["windowStarted"], LedgerWindowStarted]
        | Recorded[Literal["windowEnded"], LedgerWindowEnded]
    ]:
        """Its events up to now, after a revision or from the first one on."""
        return self._events(after)

    def erase(self, *, key: str | None = None) -> Erased:
        """Erases its state and events on all nodes."""
        return self._erase(key)

    def add(
        self,
        by: int | LedgerAdd | None = None,
        *,
        min: int | None = None,
        max: int | None = None,
        expires_in: _Seconds | None = None,
        per: _Period | None = None,
        note: str | None = None,
        body: LedgerAdd | None = None,
        key: str | None = None,
        if_revision: int | None = None,
        wait: int | None = None,
    ) -> Receipt[LedgerAddReply]:
        """Adds `by` within the limits. The refusal is LedgerRefusal."""
        return self._send(
            "add",
            _amount_body("by", by, body, min=min, max=max, expiresIn=expires_in, per=per, note=note),
            key,
            if_revision,
            wait,
        )

    def increment(
        self,
        by: int | LedgerAdd = _OMITTED,
        *,
        min: int | None = None,
        max: int | None = None,
        expires_in: _Seconds | None = None,
        per: _Period | None = None,
        note: str | None = None,
        body: LedgerAdd | None = _OMITTED,
        key: str | None = None,
        if_revision: int | None = None,
        wait: int | None = None,
    ) -> Receipt[LedgerAddReply]:
        """As `add`, but adds 1 without an amount. The refusal is LedgerRefusal."""
        return self._send(
            *_increment("ledger", by, body, min=min, max=max, expiresIn=expires_in, per=per, note=note),
            key,
            if_revision,
            wait,
        )

    def reserve(
        self, body: LedgerReserve, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None
    ) -> Receipt[LedgerReserveReply]:
        """The refusal is LedgerRefusal."""
        return self._send("reserve", body, key, if_revision, wait)

    def settle(
        self, body: LedgerSettle, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None
    ) -> Receipt[LedgerSettleReply]:
        """The refusal is LedgerRefusal."""
        return self._send("settle", body, key, if_revision, wait)

    def release(
        self, body: LedgerRelease, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None
    ) -> Receipt[LedgerReleaseReply]:
        """The refusal is LedgerRefusal."""
        return self._send("release", body, key, if_revision, wait)

    def balance(self, body: dict[str, Any] | None = None, *, is_local: bool = False) -> LedgerBalanceReply:
        reply: LedgerBalanceReply = self._ask("balance", _optional_body(body), is_local)
        return reply

    def holds(self, body: LedgerHolds | None = None, *, is_local: bool = False) -> LedgerHoldsReply:
        reply: LedgerHoldsReply = self._ask("holds", _optional_body(body), is_local)
        return reply

    def undelivered(self, body: LedgerUndelivered | None = None, *, is_local: bool = False) -> LedgerUndeliveredReply:
        reply: LedgerUndeliveredReply = self._ask("undelivered", _optional_body(body), is_local)
        return reply

    def attempts(self, body: LedgerAttempts | None = None, *, is_local: bool = False) -> LedgerAttemptsReply:
        reply: LedgerAttemptsReply = self._ask("attempts", _optional_body(body), is_local)
        return reply

    def get(self, *, is_local: bool = False) -> int:
        """The balance."""
        return self.balance(is_local=is_local)["balance"]

    def ttl(self) -> int | None:
        """The seconds until the balance returns to 0, rounded up. None if no window is running."""
        return self._ttl("window")


class Client(Cluster):
    """The entities of the program."""

    batch = Cluster._batch
    atomic = Cluster._atomic
    close = Cluster._close
    reserve = _reserve
    open_reservation = _open_reservation

    @property
    def counter(self) -> Kind[Counter, CounterState, CounterEvent]:
        return Kind(self, "counter", Counter)

    @property
    def ledger(self) -> Kind[Ledger, LedgerState, LedgerEvent]:
        return Kind(self, "ledger", Ledger)
