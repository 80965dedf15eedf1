"""Carries the attempts of the blocking client."""

from __future__ import annotations

import builtins
import collections.abc
import contextlib
import os
import select
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypeVar, overload
from urllib.parse import urlsplit

from ._atomic import _AtomicRequest
from ._attempts import _Attempt, _Failure, _Node
from ._batches import _complete_batch
from ._errors import Refused
from ._queue import _Place, _Queue
from ._requests import _Page
from ._results import Prepared, _Result, _Second, _Third
from ._retries import _Caller
from ._wire import _READ_BYTES

_Cluster = TypeVar("_Cluster", bound="Cluster")


# A node closes a connection that is idle for 120 seconds; a firewall may forget it sooner, and tell nobody.
_IDLE_SECONDS = 30.0


def _pass_on_alarm(error: Exception) -> None:
    """A time-out without an error number is not from the network, but from the caller's signal handler."""
    if isinstance(error, builtins.TimeoutError) and error.errno is None:
        raise error


def _is_ready(connection: socket.socket, is_writing: bool, seconds: float) -> bool:
    """Waits until the socket can be read or written. Unlike epoll, these calls take no further file."""
    if hasattr(select, "poll"):
        poll = select.poll()
        poll.register(connection, select.POLLOUT if is_writing else select.POLLIN)
        return bool(poll.poll(1_000 * seconds))
    readers, writers = ([], [connection]) if is_writing else ([connection], [])
    return any(select.select(readers, writers, writers, seconds))


class _Connection:
    """A socket that never blocks, so that the attempt is watched during every wait."""

    def __init__(self, attempt: _Attempt, context: ssl.SSLContext | None) -> None:
        self.address = attempt.address
        self.idle_since = 0.0
        url = urlsplit(attempt.node.url)
        target = attempt.address or url.hostname, url.port or (443 if context else 80)
        try:
            self.socket = socket.create_connection(target, attempt.connect_seconds)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if context:
                self.socket = context.wrap_socket(self.socket, server_hostname=url.hostname)
        except builtins.TimeoutError as error:
            if str(error).endswith("timed out"):
                raise attempt.failure(error) from None
            raise
        # The socket's own time-outs could not be told from those of the caller's alarm.
        self.socket.setblocking(False)

    def is_open(self) -> bool:
        """A command on a connection that the node has closed would be in doubt for no reason."""
        try:
            self.socket.recv(1)
        except OSError as error:
            _pass_on_alarm(error)
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def ask(self, attempt: _Attempt) -> None:
        attempt.is_sent = True
        rest = memoryview(attempt.message)
        try:
            while rest:
                rest = rest[self._watched(attempt, self.socket.send, rest, True) :]
        except OSError as error:
            # A proxy may answer and hang up before it has read the whole body.
            _pass_on_alarm(error)
        # The response is hardly ever there yet, so this saves a system call.
        self._wait(attempt, is_writing=False)
        self._receive(attempt)

    def stream(self, attempt: _Attempt) -> Iterator[bytes]:
        """The bytes of an event stream, until the connection is lost or silent."""
        with self.socket:
            try:
                yield attempt.response.pop_text()
                while not attempt.response.is_complete:
                    attempt.expect_events()
                    self._receive(attempt)
                    yield attempt.response.pop_text()
            except (_Failure, OSError) as error:
                _pass_on_alarm(error)

    def _receive(self, attempt: _Attempt) -> None:
        while not attempt.response.take(self._watched(attempt, self.socket.recv, _READ_BYTES, False)):
            pass

    def _watched(
        self, attempt: _Attempt, transfer: Callable[[Any], _Result], argument: Any, is_writing: bool
    ) -> _Result:
        while True:
            try:
                result = transfer(argument)
            except BlockingIOError:
                self._wait(attempt, is_writing)
            except ssl.SSLWantReadError:
                self._wait(attempt, is_writing=False)
            except ssl.SSLWantWriteError:
                self._wait(attempt, is_writing=True)
            else:
                attempt.check_time()
                return result

    def _wait(self, attempt: _Attempt, is_writing: bool) -> None:
        if not _is_ready(self.socket, is_writing, attempt.tick):
            attempt.watch()


class _Pool:
    """The idle connections to a node. Threads share it without a lock, as they only append and pop."""

    def __init__(self, url: str, context: ssl.SSLContext | None) -> None:
        self._is_secure = url.startswith("https:")
        self._context = context
        self._idle: list[_Connection] = []

    def take(self, attempt: _Attempt) -> _Connection:
        while True:
            try:
                idle = self._idle.pop()
            except IndexError:
                return _Connection(attempt, self._tls_context() if self._is_secure else None)
            if attempt.began < idle.idle_since + _IDLE_SECONDS and idle.address == attempt.address and idle.is_open():
                return idle
            idle.socket.close()

    def _tls_context(self) -> ssl.SSLContext:
        self._context = context = self._context or ssl.create_default_context()
        if ssl.SSLContext.__module__.startswith("gevent") and not isinstance(context, ssl.SSLContext):
            raise TypeError(
                "gevent cannot use an SSL context from before its patch: pass your CA's file as `ca` instead"
            )
        return context

    def keep(self, connection: _Connection) -> None:
        connection.idle_since = time.monotonic()
        self._idle.append(connection)

    def close(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().socket.close()

    __del__ = close


class _Resources:
    """What a client has in one process."""

    def __init__(self, caller: _Caller) -> None:
        context = caller._tls_context()
        self.pools = {node.url: _Pool(node.url, context) for node in caller._nodes}
        self.queues = {node.url: _Queue(caller._connections_max) for node in caller._nodes}
        # The settlements and releases that callers are sending, with each caller's thread.
        self.endings: dict[threading.Event, int] = {}
        # They finish the settlements and releases whose callers were interrupted.
        self.threads: set[threading.Thread] = set()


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

    Threads may share it. Its connections stay open until `close` or the end of a `with` block.
    """

    def __enter__(self: _Cluster) -> _Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        self._close()

    def _close(self) -> None:
        """Waits for settlements and releases, and closes the connections. A later call opens new ones.

        Raises `OutcomeUnknown` if some settlements still have no response after one timeout.
        """
        for has_ended, caller in self._own.endings.copy().items():
            # A signal handler would wait for the call that it has interrupted.
            if caller != threading.get_ident():
                has_ended.wait()
        for thread in list(self._own.threads):
            if thread.is_alive():
                thread.join()
        try:
            self._resender.finish(self._timeout)
        finally:
            for pool in self._own.pools.values():
                pool.close()

    @property
    def _own(self) -> _Resources:
        """After a fork, the parent goes on using its connections."""
        by_process: dict[int, _Resources] = self._by_process
        return by_process.get(os.getpid()) or by_process.setdefault(os.getpid(), _Resources(self))

    def _queue(self, node: _Node) -> _Queue:
        return self._own.queues[node.url]

    async def _enter(self, place: _Place, seconds: float) -> None:
        turn = threading.Event()
        place.enter(turn.set)
        turn.wait(min(seconds, threading.TIMEOUT_MAX))

    async def _resolve(self, host: str) -> list[str]:
        try:
            return [str(address[0]) for *_, address in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
        except OSError as error:
            _pass_on_alarm(error)
            return []

    def _complete(self, step: Callable[[], collections.abc.Coroutine[Any, Any, _Result]]) -> _Result:
        """Runs a step that can be repeated. If a signal interrupts it, a thread runs it again."""

        def repeat() -> None:
            try:
                _result_of(step())
            finally:
                self._own.threads.discard(thread)

        has_ended = threading.Event()
        try:
            self._own.endings[has_ended] = threading.get_ident()
            return _result_of(step())
        except builtins.BaseException:
            thread = threading.Thread(target=repeat, name="holdfast-reservation", daemon=False)
            self._own.threads.add(thread)
            thread.start()
            raise
        finally:
            has_ended.set()
            self._own.endings.pop(has_ended, None)

    async def _exchange(self, attempt: _Attempt) -> Iterator[bytes] | None:
        pool = self._own.pools[attempt.node.url]
        try:
            connection = pool.take(attempt)
            if failure := attempt.late_connection():
                pool.keep(connection)
                raise failure
            try:
                connection.ask(attempt)
            except builtins.BaseException:
                connection.socket.close()
                raise
            if attempt.response.is_stream:
                return connection.stream(attempt)
            if attempt.response.is_reusable:
                pool.keep(connection)
            else:
                connection.socket.close()
            return None
        except OSError as error:
            _pass_on_alarm(error)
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

    @overload
    def _atomic(
        self, requests: tuple[Prepared[_Result], Prepared[_Second]], *, key: str | None = None, wait: int | None = None
    ) -> tuple[_Result, _Second]: ...

    @overload
    def _atomic(
        self,
        requests: tuple[Prepared[_Result], Prepared[_Second], Prepared[_Third]],
        *,
        key: str | None = None,
        wait: int | None = None,
    ) -> tuple[_Result, _Second, _Third]: ...

    @overload
    def _atomic(
        self, requests: Iterable[Prepared[_Result]], *, key: str | None = None, wait: int | None = None
    ) -> tuple[_Result, ...]: ...

    def _atomic(
        self, requests: Iterable[Prepared[Any]], *, key: str | None = None, wait: int | None = None
    ) -> tuple[Any, ...]:
        """Applies all commands or none, or runs all queries at one instant. Returns their results, in order.

        The entities must be of one kind, and their ids must share a tag. `key`, `wait` and the errors are those of a
        single command. A `Refused` names its command in `details["id"]` and `details["index"]`.
        """
        return tuple(_result_of(_AtomicRequest(self, requests, key).send(wait)))

    def _batch(self, requests: Iterable[Prepared[_Result]], *, wait: int | None = None) -> list[_Result | Refused]:
        """Sends any number of requests in parts, and returns the result or refusal of each, in their order.

        After any other error, it raises `IncompleteBatch`, which has all results. A batch is not atomic.
        `wait`: each part waits up to so many seconds for the end of its commands' messages and effects.
        """
        return _result_of(_complete_batch(self, requests, wait))


def _blocking_copy(caller: _Caller) -> Cluster:
    """A client with the same nodes and settings, for a thread that may outlive an event loop."""
    if isinstance(caller, Cluster):
        return caller
    copy = Cluster.__new__(Cluster)
    vars(copy).update(vars(caller))
    return copy
