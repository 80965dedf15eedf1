"""The connections on which the asynchronous client sends its requests, without a task for each."""

from __future__ import annotations

import asyncio
import functools
import socket
import ssl
import time
from collections.abc import AsyncIterator
from typing import cast
from urllib.parse import urlsplit

import aiohappyeyeballs

from ._attempts import _Attempt, _Failure
from ._transport import _IDLE_SECONDS, _is_ready
from ._wire import _READ_BYTES

# After this time, the next address of a name is tried in parallel.
_NEXT_ADDRESS_SECONDS = 0.25


class _Socket(asyncio.BufferedProtocol):
    """One connection, with at most one request in flight."""

    def __init__(self, address: str | None, buffer: memoryview) -> None:
        self.address = address
        self.idle_since = 0.0
        self._buffer = buffer
        self._loop = asyncio.get_running_loop()
        self.closed: asyncio.Future[None] = self._loop.create_future()
        self._pending: tuple[_Attempt, asyncio.Future[None]] | None = None
        self._timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self._socket = transport.get_extra_info("socket")

    def is_open(self) -> bool:
        """An event loop that was busy or stopped has not yet seen that the node has closed the connection."""
        return not (self.transport.is_closing() or _is_ready(self._socket, False, 0))

    async def ask(self, attempt: _Attempt) -> None:
        """Closes the connection, unless it carries a stream or can carry another request."""
        response, is_kept = attempt.response, False
        try:
            future = self._expect(attempt)
            attempt.is_sent = True
            self.transport.write(attempt.message)
            await future
            # A proxy may respond before it has read the whole body.
            is_kept = response.is_stream or (response.is_reusable and not self.transport.get_write_buffer_size())
        finally:
            self._pending = None
            if not is_kept:
                self.transport.abort()

    async def stream(self, attempt: _Attempt) -> AsyncIterator[bytes]:
        """The bytes of an event stream, until the connection is lost or silent."""
        try:
            yield attempt.response.pop_text()
            while not attempt.response.is_complete:
                attempt.expect_events()
                future = self._expect(attempt)
                self.transport.resume_reading()
                await future
                yield attempt.response.pop_text()
        except (_Failure, OSError):
            return
        finally:
            self.transport.abort()

    def _expect(self, attempt: _Attempt) -> asyncio.Future[None]:
        if self.transport.is_closing():
            raise ConnectionResetError("the connection was closed before the request was sent")
        future = self._loop.create_future()
        self._pending = attempt, future
        # Quick requests share a timer, which is cheaper than setting and cancelling one for each.
        self._timer = self._timer or self._loop.call_later(attempt.tick, self._watch)
        return future

    def _watch(self) -> None:
        self._timer = None
        if not self._pending or self._pending[1].done():
            return
        attempt, future = self._pending
        try:
            attempt.watch()
        except _Failure as failure:
            future.set_exception(failure)
        else:
            self._timer = self._loop.call_later(attempt.tick, self._watch)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        if nbytes:
            self._take(self._buffer[:nbytes])

    def eof_received(self) -> None:
        self._take(b"")

    def connection_lost(self, exc: Exception | None) -> None:
        self._take(b"", exc)
        if self._timer:
            self._timer.cancel()
        self.closed.set_result(None)

    def _take(self, chunk: bytes | memoryview, error: Exception | None = None) -> None:
        if not self._pending or self._pending[1].done():
            # Bytes that no request has asked for must not become the response to the next one.
            self.transport.abort()
            return
        attempt, future = self._pending
        try:
            if error:
                future.set_exception(error)
            elif attempt.response.take(chunk):
                future.set_result(None)
                if not attempt.response.is_complete:
                    # The rest of a stream stays with the node until the caller wants it.
                    self.transport.pause_reading()
        except OSError as unreadable:
            future.set_exception(unreadable)


@functools.cache
def _default_context() -> ssl.SSLContext:
    """Reading the system's CAs for every connection would block the event loop."""
    return ssl.create_default_context()


class _Sockets:
    """The connections to one node in one event loop."""

    def __init__(self, url: str, context: ssl.SSLContext | None) -> None:
        self._url = urlsplit(url)
        self._context = context
        # They can share it, as each copies its bytes out before the event loop reads for the next.
        self._buffer = memoryview(bytearray(_READ_BYTES))
        self._open: set[_Socket] = set()
        self._idle: list[_Socket] = []

    def take(self, attempt: _Attempt) -> _Socket | None:
        while self._idle:
            idle = self._idle.pop()
            if attempt.began < idle.idle_since + _IDLE_SECONDS and idle.address == attempt.address and idle.is_open():
                return idle
            idle.transport.abort()
        return None

    def keep(self, connection: _Socket) -> None:
        if not connection.transport.is_closing():
            connection.idle_since = time.monotonic()
            self._idle.append(connection)

    async def connect(self, attempt: _Attempt) -> _Socket:
        loop, url = asyncio.get_running_loop(), self._url
        is_secure = url.scheme == "https"
        host, port = attempt.address or url.hostname, url.port or (443 if is_secure else 80)
        try:
            # A numeric address must not wait for a thread of the executor, which the application may keep busy.
            addresses = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            addresses = await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        # asyncio can race addresses itself, but uvloop cannot.
        connected = await aiohappyeyeballs.start_connection(addresses, happy_eyeballs_delay=_NEXT_ADDRESS_SECONDS)
        _, connection = await loop.create_connection(
            lambda: _Socket(attempt.address, self._buffer),
            sock=connected,
            ssl=(self._context or _default_context()) if is_secure else None,
            server_hostname=(url.hostname or "").rstrip(".") if is_secure else None,
        )
        self._open.add(connection)
        connection.closed.add_done_callback(lambda _: self._open.discard(connection))
        return connection

    async def close(self) -> None:
        self._idle.clear()
        for connection in list(self._open):
            connection.transport.abort()
        if self._open:
            await asyncio.wait([connection.closed for connection in self._open])
