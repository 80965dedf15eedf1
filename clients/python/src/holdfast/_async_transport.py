"""Carries the attempts of the asynchronous client, and keeps its connections and tasks in each event loop."""

from __future__ import annotations

import asyncio
import socket
import time
import weakref
from collections.abc import AsyncGenerator, AsyncIterator, Coroutine
from typing import Any, Self

from ._attempts import _Attempt, _Node
from ._queue import _Place, _Queue
from ._reservations import LedgerReservation
from ._results import _Result
from ._retries import _Caller
from ._sockets import _Sockets

# A cancellation needs some turns of the event loop to pass through each of a framework's nested tasks.
_CANCELLATION_TURNS = 100


class _UncancellableTask(asyncio.Task[_Result]):
    """`asyncio.shield` is not enough, as `asyncio.run` cancels all tasks at its end."""

    def cancel(self, msg: object = None) -> bool:
        return False


class Connections:
    """A client's connections and tasks in one event loop."""

    def __init__(self, caller: _Caller) -> None:
        self.queues = {node.url: _Queue(caller._connections_max) for node in caller._nodes}
        # The task that has opened each reservation.
        self.openers = weakref.WeakKeyDictionary[LedgerReservation, weakref.ref[asyncio.Task[Any]]]()
        self._timeout = caller._timeout
        self._tasks: set[asyncio.Task[Any]] = set()
        context = caller._tls_context()
        self.sockets = {node.url: _Sockets(node.url, context) for node in caller._nodes}
        self._lifetime: AsyncGenerator[None, None] | None = None

    async def close_with_loop(self) -> None:
        if not self._lifetime:
            self._lifetime = _lifetime(self._tasks, list(self.sockets.values()))
            await anext(self._lifetime)

    def keep(self, task: asyncio.Task[_Result]) -> asyncio.Task[_Result]:
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _working(self) -> list[asyncio.Task[Any]]:
        """The other tasks that have an open reservation."""
        tasks = [task() for hold, task in self.openers.items() if hold.state == "open"]
        return [task for task in tasks if task and not task.done() and task is not asyncio.current_task()]

    async def _await_cancelled_work(self) -> None:
        """A server that stops may cancel its requests, and close the client before they have begun to settle."""
        for _ in range(_CANCELLATION_TURNS if self._working() else 0):
            await asyncio.sleep(0)
        deadline = time.monotonic() + self._timeout
        while (cancelled := [task for task in self._working() if task.cancelling()]) and time.monotonic() < deadline:
            await asyncio.wait(cancelled, timeout=0.05)
        for hold in list(self.openers):
            if hold.state == "open":
                hold._warn("its client is being closed")

    async def close(self) -> None:
        await self._await_cancelled_work()
        await _end_tasks(self._tasks)
        lifetime = self._lifetime
        self._lifetime = None
        if lifetime:
            await lifetime.aclose()


async def _end_tasks(tasks: set[asyncio.Task[Any]]) -> None:
    """Waits for settlements and releases, and then cancels the checks of nodes, which those may need."""
    while endings := [task for task in tasks if isinstance(task, _UncancellableTask)]:
        await asyncio.wait(endings)
    for check in tasks:
        check.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def _lifetime(tasks: set[asyncio.Task[Any]], sockets: list[_Sockets]) -> AsyncGenerator[None, None]:
    """A generator, as an event loop closes those at its end. Under WSGI, Django has a loop for each request."""
    try:
        yield
    finally:
        await _end_tasks(tasks)
        for each in sockets:
            await each.close()


class AsyncCluster(_Caller):
    """A cluster's nodes. Each event loop has its own connections."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Waits for settlements and releases, and closes the connections. A later call opens new ones.

        Raises `OutcomeUnknown` if some settlements still have no response after one timeout.
        """
        await self._connect().close()
        if self._resender.steps:
            await asyncio.to_thread(self._resender.finish, self._timeout)

    close = aclose

    def _connect(self) -> Connections:
        by_loop: dict[asyncio.AbstractEventLoop, Connections] = self._by_loop
        loop = asyncio.get_running_loop()
        if loop not in by_loop:
            for other in list(by_loop):
                if other.is_closed():
                    by_loop.pop(other, None)
            by_loop[loop] = Connections(self)
        return by_loop[loop]

    def _queue(self, node: _Node) -> _Queue:
        return self._connect().queues[node.url]

    async def _enter(self, place: _Place, seconds: float) -> None:
        turn = asyncio.get_running_loop().create_future()
        place.enter(lambda: turn.set_result(None))
        if not turn.done():
            # `asyncio.timeout` would have to cancel the task, which a settlement's does not allow.
            await asyncio.wait([turn], timeout=seconds)

    async def _resolve(self, host: str) -> list[str]:
        try:
            found = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
        except OSError:
            return []
        return [str(address[0]) for *_, address in found]

    def _begin(self, step: Coroutine[Any, Any, _Result]) -> asyncio.Task[_Result]:
        """Starts a step that no cancellation stops, and that `aclose` waits for."""
        return self._connect().keep(_UncancellableTask(step))

    async def _exchange(self, attempt: _Attempt) -> AsyncIterator[bytes] | None:
        own = self._connect()
        sockets = own.sockets[attempt.node.url]
        try:
            if not (connection := sockets.take(attempt)):
                await own.close_with_loop()
                connection = await _watched(attempt, sockets.connect(attempt))
            await connection.ask(attempt)
        except OSError as error:
            raise attempt.failure(error) from None
        if attempt.response.is_stream:
            return connection.stream(attempt)
        sockets.keep(connection)
        return None

    async def _sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def _start_check(self, node: _Node) -> None:
        self._connect().keep(asyncio.create_task(self._check(node)))


async def _watched(attempt: _Attempt, step: Coroutine[Any, Any, _Result]) -> _Result:
    task = asyncio.create_task(step)
    try:
        while True:
            await asyncio.wait([task], timeout=attempt.tick)
            if task.cancelled():
                # The loop is ending. A settlement goes on with another attempt.
                raise attempt.give_up("the request was cancelled")
            if task.done():
                return task.result()
            attempt.watch()
    finally:
        # If the call is cancelled just as the step fails, asyncio would log that error as never retrieved.
        if not task.cancel() and not task.cancelled():
            task.exception()
