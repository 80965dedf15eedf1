"""Carries the attempts of the blocking client over http.client."""

from __future__ import annotations

import builtins
import collections.abc
import contextlib
import functools
import http.client
import io
import os
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypeVar
from urllib.parse import urlsplit

from ._attempts import _Answer, _Attempt, _Node
from ._batches import _perform_batch
from ._errors import HoldfastError
from ._requests import _Page
from ._results import Prepared, _Result
from ._retries import _Caller

_Cluster = TypeVar("_Cluster", bound="Cluster")


# A node closes a connection that is idle for 120 seconds; a firewall may forget it sooner, and tell nobody.
_IDLE_SECONDS = 30.0


class _Connection(io.RawIOBase):
    """Stands in for the socket of an HTTP connection, so that the attempt is watched during every wait."""

    def __init__(self, url: str, context: ssl.SSLContext | None, attempt: _Attempt) -> None:
        parts = urlsplit(url)
        self.attempt = attempt
        self.path = parts.path
        self.http = (
            http.client.HTTPSConnection(parts.netloc, timeout=attempt.connect_seconds, context=context)
            if parts.scheme == "https"
            else http.client.HTTPConnection(parts.netloc, timeout=attempt.connect_seconds)
        )
        try:
            self.http.connect()
        except builtins.BaseException:
            self.http.close()
            raise
        self.socket = self.http.sock
        self.http.sock = self

    def is_open(self) -> bool:
        """A command on a connection that the node has closed would be in doubt for no reason."""
        try:
            self.socket.setblocking(False)
            self.socket.recv(1)
        except OSError as error:
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def ask(self, attempt: _Attempt) -> http.client.HTTPResponse:
        self.attempt = attempt
        self.socket.settimeout(attempt.tick)
        request = attempt.request
        # A proxy may answer and hang up before it has read the whole body.
        with contextlib.suppress(OSError):
            self.http.request(request.method, self.path + request.path, request.content, attempt.fields)
        return self.http.getresponse()

    def sendall(self, data: bytes) -> None:
        self.attempt.is_sent = True
        rest = memoryview(data)
        while rest:
            rest = rest[self._watched(self.socket.send, rest) :]

    def readinto(self, buffer: Any) -> int:
        return self._watched(self.socket.recv_into, buffer)

    def _watched(self, transfer: Callable[[Any], int], buffer: Any) -> int:
        while True:
            try:
                count = transfer(buffer)
            except builtins.TimeoutError:
                self.attempt.watch()
            else:
                self.attempt.check_time()
                return count

    def readable(self) -> bool:
        return True

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def close(self) -> None:
        """Leaves the socket open: every response calls this at its end."""


class _Pool:
    """The idle connections to a node. Threads share it without a lock, as they only append and pop."""

    def __init__(self, url: str, context: ssl.SSLContext | None) -> None:
        self._url = url
        self._context = context
        self._idle: list[tuple[_Connection, float, int]] = []

    def take(self, attempt: _Attempt) -> _Connection:
        with contextlib.suppress(IndexError):
            while True:
                connection, since, process = self._idle.pop()
                # After a fork, the parent goes on using its connections.
                if process == os.getpid() and time.monotonic() < since + _IDLE_SECONDS and connection.is_open():
                    return connection
                connection.socket.close()
        return _Connection(self._url, self._context, attempt)

    def keep(self, connection: _Connection) -> None:
        # The attempt refers to the client, which closes its connections when it is no longer referred to.
        del connection.attempt
        self._idle.append((connection, time.monotonic(), os.getpid()))

    def close(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop()[0].socket.close()

    __del__ = close

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy has no connections."""
        return _Pool, (self._url, self._context)


def _result_of(call: collections.abc.Coroutine[Any, Any, _Result]) -> _Result:
    """Runs a coroutine of the blocking client. It never suspends, so it needs no event loop."""
    try:
        call.send(None)
    except builtins.StopIteration as end:
        result: _Result = end.value
        return result
    raise builtins.RuntimeError("a blocking call was suspended")


class Cluster(_Caller):
    """A cluster's nodes, which share the calls: each can answer for any entity.

    Threads may share it. Its connections stay open until a `with` block ends.
    """

    def __enter__(self: _Cluster) -> _Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        for pool in self._pools.values():
            pool.close()

    @functools.cached_property
    def _pools(self) -> dict[str, _Pool]:
        return {node.url: _Pool(node.url, self._context) for node in self._nodes}

    async def _exchange(self, attempt: _Attempt) -> _Answer:
        pool = self._pools[attempt.node.url]
        try:
            connection = pool.take(attempt)
            with contextlib.ExitStack() as unless_kept:
                unless_kept.callback(connection.socket.close)
                response = connection.ask(attempt)
                if attempt.is_stream(response.status, response.getheader("Content-Type", "")):
                    unless_kept.pop_all()
                    return _Answer(response.status, response.getheader, stream=(connection, response))
                answer = _Answer(response.status, response.getheader, response.read())
                if not response.will_close:
                    unless_kept.pop_all()
                    pool.keep(connection)
                return answer
        except (OSError, http.client.HTTPException) as error:
            raise attempt.failure(error) from None

    async def _sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def _start_check(self, node: _Node) -> None:
        # A process that is ending can start no thread.
        with contextlib.suppress(builtins.RuntimeError):
            threading.Thread(target=lambda: _result_of(self._check(node)), name="holdfast-check", daemon=True).start()

    def _call(self, method: str, path: str, member: str, body: Any = None) -> Any:
        return _result_of(self._read(method, path, member, body))

    def _items(self, page: _Page | None) -> Iterator[Any]:
        while page:
            items, page = page.turn(self._call(page.method, page.path, page.member, page.body))
            yield from items

    def _batch(self, requests: Iterable[Prepared[_Result]]) -> list[_Result | HoldfastError]:
        """Sends any number of requests in parts, and returns the result or error of each, in their order.

        A batch is not atomic.
        """
        return _result_of(_perform_batch(self, requests))
