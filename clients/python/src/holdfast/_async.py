"""The calls of the blocking client, for asyncio. A test compares their signatures."""

# ruff: noqa: F403, F405 - mypy checks the names of the generated types.

from __future__ import annotations

import asyncio
import contextlib
import uuid
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from datetime import datetime
from typing import Any, Generic, Literal, Unpack, overload

from ._arguments import (
    _OMITTED,
    _amount_body,
    _id_text,
    _increment,
    _known,
    _optional_body,
    _params_json,
    _Period,
    _search,
    _Seconds,
)
from ._async_reservations import AsyncLedgerReservation
from ._async_transport import AsyncCluster
from ._atomic import _AtomicRequest
from ._attempts import _Command
from ._batches import _complete_batch
from ._entities import _Entity, _Event
from ._errors import Refused
from ._feeds import _Feed
from ._filters import _Filters
from ._printed import _CounterPreparer, _LedgerPreparer
from ._requests import _EntityRequests, _list_page, _Page
from ._reservations import LedgerEstimate
from ._results import (
    Aggregated,
    Erased,
    Listed,
    Prepared,
    Receipt,
    Recorded,
    Snapshot,
    _Result,
    _Second,
    _State,
    _Third,
)
from ._schemas import *

_LedgerRecorded = (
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
)


def key_of(error: BaseException) -> str:
    """The key of the command that was cancelled, from its `CancelledError` or from the `TimeoutError` of asyncio.

    The command may have taken effect: send it again under this key. Raises `LookupError` if the error has no key, as
    when the command ran in a task of its own. A retry under a new key could then count twice.
    """
    cancellation = error.__cause__ if isinstance(error, TimeoutError) else error
    key: str | None = getattr(cancellation, "holdfast_key", None)
    if key is None:
        raise LookupError(
            "this error has no key, but a command may have taken effect. asyncio loses the key of a command in another"
            " task, as with gather, shield or TaskGroup: choose the key before the call, and pass it as key="
        ) from error
    return key


class _KeepingKey:
    """Gives a cancellation the key of the command, for `key_of`."""

    def __init__(self, command: _Command) -> None:
        self._command = command

    def __enter__(self) -> _Command:
        return self._command

    def __exit__(self, _type: object, error: object, _traceback: object) -> None:
        if isinstance(error, asyncio.CancelledError):
            # Not a subclass of the error: `asyncio.timeout` of Python 3.11 would not recognize it.
            vars(error)["holdfast_key"] = self._command.key


async def _items(cluster: AsyncCluster, page: _Page | None) -> AsyncIterator[Any]:
    while page:
        items, page = page.turn(await cluster._read(page.method, page.path, page.member, page.body))
        for item in items:
            yield item


class AsyncEntity(Generic[_State]):
    """An entity, for commands and queries.

    A command with `wait` waits up to so many seconds, at most 60, for the end of its messages and effects.
    """

    def __init__(self, cluster: AsyncCluster, kind: str, id: str) -> None:
        self._cluster = cluster
        self._requests = _EntityRequests(cluster, kind, id)

    async def state(
        self, *, revision: int | None = None, at: datetime | str | None = None, is_local: bool = False
    ) -> Snapshot[_State]:
        """Its current state, or an earlier one.

        `at`: a time with its zone. `is_local`: ask one replica, which may be a moment behind.
        """
        return await self._requests.state(revision, at, is_local)

    async def erase(self, *, key: str | None = None) -> Erased:
        """Erases its state and events on all nodes."""
        with _KeepingKey(self._requests.command(key)) as command:
            return await self._requests.erase(command)

    async def _send(
        self, name: str, body: Any, key: str | None, if_revision: int | None, wait: int | None
    ) -> Receipt[Any]:
        with _KeepingKey(self._requests.command(key)) as command:
            return await self._requests.send(name, body, command, if_revision, wait)


class AsyncKind(Generic[_Entity, _State, _Event]):
    """All entities of a kind. Call it with an id to get one of them."""

    def __init__(self, cluster: AsyncCluster, name: str, entity: Callable[[AsyncCluster, str, str], _Entity]) -> None:
        self._cluster = cluster
        self._name = name
        self._entity = entity

    def __call__(self, id: str | int | uuid.UUID) -> _Entity:
        return self._entity(self._cluster, self._name, _id_text(id))

    def entities(
        self,
        *,
        order_by: str | None = None,
        limit: int | None = None,
        params: dict[str, Any] | None = None,
        **filters: Unpack[_Filters],
    ) -> AsyncIterator[Listed[_State]]:
        """Lists the entities with events, or `limit` of them; see `Kind.entities`."""
        choices = {"order-by": order_by, "params": _params_json(params), **_known(filters, "entities")}
        return _items(self._cluster, _list_page(self._name, choices, limit))

    def select(
        self,
        value: str,
        *,
        order_by: str | None = None,
        limit: int | None = None,
        params: dict[str, Any] | None = None,
        **filters: Unpack[_Filters],
    ) -> AsyncIterator[Listed[Any]]:
        """As `entities`, with a value in place of each state: members, as "title,free", or an expression."""
        choices = {"select": value, "order-by": order_by, "params": _params_json(params), **_known(filters, "select")}
        return _items(self._cluster, _list_page(self._name, choices, limit))

    async def aggregate(
        self,
        *,
        sum: str | None = None,
        min: str | None = None,
        max: str | None = None,
        group_by: str | None = None,
        params: dict[str, Any] | None = None,
        **filters: Unpack[_Filters],
    ) -> Aggregated:
        """Counts the entities with events; see `Kind.aggregate`."""
        values = {"sum": sum, "min": min, "max": max, "group-by": group_by, "params": _params_json(params)}
        search = _search({**values, **_known(filters, "aggregate")})
        aggregated: Aggregated = await self._cluster._read("GET", f"/v1/aggregates/{self._name}{search}", "count")
        return aggregated

    def events(self, *, after: str | None = None, types: Sequence[str] = ()) -> AsyncIterator[_Event]:
        """The stored events up to now, after a position or from the oldest one on."""
        return _items(self._cluster, _Feed(self._name, after, types).page())

    async def follow(self, *, after: str | None = None, types: Sequence[str] = ()) -> AsyncIterator[_Event]:
        """The stored events and then new ones as they happen, without end; see `Kind.follow`."""
        feed = _Feed(self._name, after, types)
        while True:
            async with contextlib.aclosing(await feed.open(self._cluster)) as chunks:
                with contextlib.suppress(ValueError):
                    async for chunk in chunks:
                        for event in feed.take(chunk):
                            yield event


class AsyncCounter(AsyncEntity[CounterState]):
    """One entity of the kind `counter`."""

    @property
    def prepare(self) -> _CounterPreparer:
        """Its commands and queries, for a batch."""
        return _CounterPreparer(self._requests)

    def events(self, *, after: int = 0) -> AsyncIterator[Recorded[Literal["incremented"], CounterIncremented]]:
        """Its events up to now, after a revision or from the first one on."""
        return _items(self._cluster, self._requests.events(after))

    async def increment(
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
        command = _increment("counter", by, body, min=min, max=max, expiresIn=expires_in, per=per)
        return await self._send(*command, key, if_revision, wait)

    async def add(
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
        fields = _amount_body("by", by, body, min=min, max=max, expiresIn=expires_in, per=per)
        return await self._send("add", fields, key, if_revision, wait)

    async def set(
        self,
        to: int | CounterSet | None = None,
        *,
        body: CounterSet | None = None,
        key: str | None = None,
        if_revision: int | None = None,
        wait: int | None = None,
    ) -> Receipt[int]:
        """Sets the balance, and replies with the previous one."""
        return await self._send("set", _amount_body("to", to, body), key, if_revision, wait)

    async def get(self, *, is_local: bool = False) -> int:
        """The balance."""
        return await self.balance(is_local=is_local)

    async def ttl(self) -> int | None:
        """The seconds until the balance returns to 0, rounded up. None if no window is running."""
        return await self._requests.ttl("expiry")

    async def balance(self, body: dict[str, Any] | None = None, *, is_local: bool = False) -> int:
        reply: int = await self._requests.ask("balance", _optional_body(body), is_local)
        return reply


class AsyncLedger(AsyncEntity[LedgerState]):
    """One entity of the kind `ledger`. The refusal of its commands is LedgerRefusal."""

    @property
    def prepare(self) -> _LedgerPreparer:
        """Its commands and queries, for a batch."""
        return _LedgerPreparer(self._requests)

    def events(self, *, after: int = 0) -> AsyncIterator[_LedgerRecorded]:
        """Its events up to now, after a revision or from the first one on."""
        return _items(self._cluster, self._requests.events(after))

    async def increment(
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
        """As `add`, but adds 1 without an amount."""
        command = _increment("ledger", by, body, min=min, max=max, expiresIn=expires_in, per=per, note=note)
        return await self._send(*command, key, if_revision, wait)

    async def add(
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
        """Adds `by` within the limits."""
        fields = _amount_body("by", by, body, min=min, max=max, expiresIn=expires_in, per=per, note=note)
        return await self._send("add", fields, key, if_revision, wait)

    async def get(self, *, is_local: bool = False) -> int:
        """The balance."""
        return (await self.balance(is_local=is_local))["balance"]

    async def ttl(self) -> int | None:
        """The seconds until the balance returns to 0, rounded up. None if no window is running."""
        return await self._requests.ttl("window")

    async def reserve(
        self, body: LedgerReserve, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None
    ) -> Receipt[LedgerReserveReply]:
        return await self._send("reserve", body, key, if_revision, wait)

    async def settle(
        self, body: LedgerSettle, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None
    ) -> Receipt[LedgerSettleReply]:
        return await self._send("settle", body, key, if_revision, wait)

    async def release(
        self, body: LedgerRelease, *, key: str | None = None, if_revision: int | None = None, wait: int | None = None
    ) -> Receipt[LedgerReleaseReply]:
        return await self._send("release", body, key, if_revision, wait)

    async def balance(self, body: dict[str, Any] | None = None, *, is_local: bool = False) -> LedgerBalanceReply:
        reply: LedgerBalanceReply = await self._requests.ask("balance", _optional_body(body), is_local)
        return reply

    async def holds(self, body: LedgerHolds | None = None, *, is_local: bool = False) -> LedgerHoldsReply:
        reply: LedgerHoldsReply = await self._requests.ask("holds", _optional_body(body), is_local)
        return reply

    async def undelivered(
        self, body: LedgerUndelivered | None = None, *, is_local: bool = False
    ) -> LedgerUndeliveredReply:
        reply: LedgerUndeliveredReply = await self._requests.ask("undelivered", _optional_body(body), is_local)
        return reply

    async def attempts(self, body: LedgerAttempts | None = None, *, is_local: bool = False) -> LedgerAttemptsReply:
        reply: LedgerAttemptsReply = await self._requests.ask("attempts", _optional_body(body), is_local)
        return reply


class AsyncClient(AsyncCluster):
    """The built-in kinds, for asyncio. Close it with `async with` or `aclose`."""

    @overload
    async def atomic(
        self, requests: tuple[Prepared[_Result], Prepared[_Second]], *, key: str | None = None, wait: int | None = None
    ) -> tuple[_Result, _Second]: ...

    @overload
    async def atomic(
        self,
        requests: tuple[Prepared[_Result], Prepared[_Second], Prepared[_Third]],
        *,
        key: str | None = None,
        wait: int | None = None,
    ) -> tuple[_Result, _Second, _Third]: ...

    @overload
    async def atomic(
        self, requests: Iterable[Prepared[_Result]], *, key: str | None = None, wait: int | None = None
    ) -> tuple[_Result, ...]: ...

    async def atomic(
        self, requests: Iterable[Prepared[Any]], *, key: str | None = None, wait: int | None = None
    ) -> tuple[Any, ...]:
        """Applies all commands or none, or runs all queries at one instant; see `Client.atomic`."""
        request = _AtomicRequest(self, requests, key)
        with _KeepingKey(request.command) if request.command else contextlib.nullcontext():
            return tuple(await request.send(wait))

    async def batch(self, requests: Iterable[Prepared[_Result]], *, wait: int | None = None) -> list[_Result | Refused]:
        """Sends any number of requests in parts, and returns the result or refusal of each, in their order.

        After any other error, it raises `IncompleteBatch`, which has all results.
        A batch is not atomic. If it is cancelled, pass the same objects again: they have the keys.
        `wait`: each part waits up to so many seconds for the end of its commands' messages and effects.
        """
        return await _complete_batch(self, requests, wait)

    @contextlib.asynccontextmanager
    async def reserve(
        self,
        estimates: dict[str, LedgerEstimate],
        *,
        key: str | None = None,
        release_in: _Seconds | None = None,
        note: str | None = None,
        wait: int = 10,
        strict: bool = False,
        atomic: Literal[True] = True,
    ) -> AsyncIterator[AsyncLedgerReservation]:
        """Reserves on all these ledgers or on none, and settles at the end of the block; see `Client.reserve`."""
        async with await self.open_reservation(
            estimates, key=key, release_in=release_in, note=note, wait=wait, strict=strict, atomic=atomic
        ) as hold:
            yield hold

    async def open_reservation(
        self,
        estimates: dict[str, LedgerEstimate],
        *,
        key: str | None = None,
        release_in: _Seconds | None = None,
        note: str | None = None,
        wait: int = 10,
        strict: bool = False,
        atomic: Literal[True] = True,
    ) -> AsyncLedgerReservation:
        """As `reserve`, for work that outlives a block. End the reservation with `settle` or `release`."""
        return await AsyncLedgerReservation(self, estimates, key, release_in, note, wait, strict, atomic)._open()

    @property
    def ledger(self) -> AsyncKind[AsyncLedger, LedgerState, LedgerEvent]:
        return AsyncKind(self, "ledger", AsyncLedger)

    @property
    def counter(self) -> AsyncKind[AsyncCounter, CounterState, CounterEvent]:
        return AsyncKind(self, "counter", AsyncCounter)
