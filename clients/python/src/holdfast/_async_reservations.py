"""Runs the requests of a reservation in tasks of the client, which outlive a cancelled caller."""

from __future__ import annotations

import asyncio
import contextlib
import time
import weakref
from typing import Any, Self

from ._async_transport import AsyncCluster
from ._errors import HoldfastError
from ._reservations import LedgerReservation


class AsyncLedgerReservation(LedgerReservation):
    """A reservation of `AsyncClient`. `async with` settles it at its end, or releases it after an exception."""

    __slots__ = ("__weakref__",)
    _caller: AsyncCluster

    async def settle(self) -> None:
        """Charges `cost`, once, even if it is cancelled. After OutcomeUnknown, the client keeps sending it."""
        self._begin_settling()
        await _outcome_of(self._caller._begin(self._settle(self._caller)))

    async def release(self) -> None:
        """Ends the holds without a charge. After an error, call it again, or let them run out."""
        self._begin_releasing()
        self._end()
        await _outcome_of(self._caller._begin(self._release(self._caller)))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, error_type: object, error: object, _: object) -> None:
        if error_type and self._state == "open":
            self._abandon(error)
            await asyncio.shield(self._caller._begin(self._release(self._caller)))
        elif not error_type and self._state in ("open", "settling"):
            await self.settle()

    async def _open(self) -> Self:
        reserving = self._caller._begin(self._reserve())
        try:
            await _outcome_of(reserving)
        except asyncio.CancelledError:
            self._caller._begin(self._release_after(reserving, time.monotonic() + self._caller._timeout))
            raise
        except HoldfastError:
            with contextlib.suppress(HoldfastError):
                await self.release()
            raise
        if task := asyncio.current_task():
            self._caller._connect().openers[self] = weakref.ref(task)
        return self

    async def _release_after(self, reserving: asyncio.Task[Any], deadline: float) -> None:
        """Both steps share the deadline, as closing the client waits for them."""
        # A release that overtook its reservation would leave the hold open.
        await asyncio.wait([reserving])
        self._begin_releasing()
        await self._release(self._caller, deadline)


async def _outcome_of(task: asyncio.Task[Exception | None]) -> None:
    if error := await asyncio.shield(task):
        raise error
