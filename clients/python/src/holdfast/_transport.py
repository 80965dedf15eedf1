"""Carries the attempts of the blocking client, on connections that http.client opens."""

from __future__ import annotations

import builtins
import collections.abc
import contextlib
import http.client
import io
import operator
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
from ._attempts import _Answer, _Attempt, _Node
from ._batches import _complete_batch
from ._errors import Refused
from ._queue import _Place, _Queue
from ._requests import _Page
from ._results import Prepared, _Result, _Second, _Third
from ._retries import _Caller
from ._wire import _READ_BYTES, _is_hooked, _message, _Response

_Cluster = TypeVar("_Cluster", bound="Cluster")


# A node closes a connection that is idle for 120 seconds; a firewall may forget it sooner, and tell nobody.
_IDLE_SECONDS = 30.0
# What a request passes through in http.client.
_HTTP_FUNCTIONS = operator.attrgetter(
    *(f"HTTPConnection.{name}" for name in ("request", "_send_request", "putrequest", "putheader", "endheaders")),
    *("HTTPConnection.send", "HTTPConnection.getresponse", "HTTPResponse.begin", "HTTPResponse.read"),
)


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


def _http_connection(attempt: _Attempt, context: ssl.SSLContext | None, seconds: float) -> http.client.HTTPConnection:
    parts = urlsplit(attempt.node.url)
    if context and ssl.SSLContext.__module__.startswith("gevent") and not isinstance(context, ssl.SSLContext):
        raise TypeError("gevent cannot use an SSL context from before its patch: pass your CA's file as `ca` instead")
    connection = (
        http.client.HTTPSConnection(parts.netloc, timeout=seconds, context=context)
        if parts.scheme == "https"
        else http.client.HTTPConnection(parts.netloc, timeout=seconds)
    )
    if address := attempt.address:
        # The name stays that of the request and of the certificate.
        vars(connection)["_create_connection"] = lambda to, *rest: socket.create_connection((address, to[1]), *rest)
    return connection


def _is_http_replaced() -> bool:
    """As by vcrpy, whose connections have no socket to watch or keep."""
    return all(each.__module__ != "http.client" for each in getattr(http.client.HTTPConnection, "__mro__", ()))


def _exchange_unwatched(attempt: _Attempt, context: ssl.SSLContext | None) -> _Answer:
    request = attempt.request
    if request.member is None:
        raise builtins.RuntimeError("http.client is replaced, as by vcrpy, so follow() cannot stream: use events()")
    with contextlib.closing(_http_connection(attempt, context, min(attempt.seconds, 86_400))) as connection:
        attempt.is_sent = True
        path = urlsplit(attempt.node.url).path + request.path
        try:
            connection.request(request.method, path, request.content, attempt.fields)
            response = connection.getresponse()
            return _Answer(response.status, response.getheader, response.read())
        except (OSError, http.client.HTTPException) as error:
            raise attempt.failure(error) from None


class _Connection(io.RawIOBase):
    """Stands in for the socket of an HTTP connection, so that the attempt is watched during every wait."""

    def __init__(self, url: str, context: ssl.SSLContext | None, attempt: _Attempt) -> None:
        self.attempt = attempt
        self.address = attempt.address
        self.path = urlsplit(url).path
        self.http = _http_connection(attempt, context, attempt.connect_seconds)
        try:
            self.http.connect()
        except builtins.BaseException as error:
            self.http.close()
            if isinstance(error, builtins.TimeoutError) and str(error).endswith("timed out"):
                raise attempt.failure(error) from None
            raise
        self.socket = self.http.sock
        # The socket's own time-outs could not be told from those of the caller's alarm.
        self.socket.setblocking(False)
        self.http.sock = self

    def is_open(self) -> bool:
        """A command on a connection that the node has closed would be in doubt for no reason."""
        try:
            self.socket.recv(1)
        except OSError as error:
            _pass_on_alarm(error)
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def ask(self, attempt: _Attempt) -> tuple[_Answer, bool]:
        """Uses http.client. Also returns whether the connection can carry another request."""
        self.attempt = attempt
        request = attempt.request
        try:
            self.http.request(request.method, self.path + request.path, request.content, attempt.fields)
        except OSError as error:
            # A proxy may answer and hang up before it has read the whole body.
            _pass_on_alarm(error)
        response = self.http.getresponse()
        if attempt.is_stream(response.status, response.getheader("Content-Type", "")):
            return _Answer(response.status, response.getheader, stream=(self, response)), False
        return _Answer(response.status, response.getheader, response.read()), not response.will_close

    def ask_directly(self, attempt: _Attempt, message: bytes) -> tuple[_Answer, bool]:
        """As `ask`, for a request that is written out already."""
        self.attempt = attempt
        try:
            self.sendall(message)
        except OSError as error:
            _pass_on_alarm(error)
        response = _Response()
        while not (answer := response.take(self._watched(self.socket.recv, _READ_BYTES, False))):
            pass
        return answer, response.is_reusable

    def sendall(self, data: bytes) -> None:
        self.attempt.is_sent = True
        rest = memoryview(data)
        while rest:
            rest = rest[self._watched(self.socket.send, rest, True) :]

    def readinto(self, buffer: Any) -> int:
        return self._watched(self.socket.recv_into, buffer, False)

    def _watched(self, transfer: Callable[[Any], _Result], argument: Any, is_writing: bool) -> _Result:
        while True:
            try:
                result = transfer(argument)
            except BlockingIOError:
                self._wait(is_writing)
            except ssl.SSLWantReadError:
                self._wait(is_writing=False)
            except ssl.SSLWantWriteError:
                self._wait(is_writing=True)
            else:
                self.attempt.check_time()
                return result

    def _wait(self, is_writing: bool) -> None:
        if not _is_ready(self.socket, is_writing, self.attempt.tick):
            self.attempt.watch()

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
        self._idle: list[tuple[_Connection, float]] = []

    def take(self, attempt: _Attempt) -> _Connection:
        while True:
            try:
                connection, since = self._idle.pop()
            except IndexError:
                break
            is_fresh = time.monotonic() < since + _IDLE_SECONDS
            if is_fresh and connection.address == attempt.address and connection.is_open():
                return connection
            connection.socket.close()
        return _Connection(self._url, self._context, attempt)

    def keep(self, connection: _Connection) -> None:
        # The attempt refers to the client, which closes its connections when it is no longer referred to.
        del connection.attempt
        self._idle.append((connection, time.monotonic()))

    def close(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop()[0].socket.close()

    __del__ = close


class _Resources:
    """What a client has in one process."""

    def __init__(self, caller: _Caller) -> None:
        self.context = caller._tls_context()
        self.pools = {node.url: _Pool(node.url, self.context) for node in caller._nodes}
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
        by_process: dict[int, _Resources] = vars(self).setdefault("_by_process", {})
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

    async def _exchange(self, attempt: _Attempt) -> _Answer:
        is_hooked = _is_hooked(http.client, _HTTP_FUNCTIONS) or http.client.HTTPConnection.debuglevel > 0
        if is_hooked and _is_http_replaced():
            return _exchange_unwatched(attempt, self._own.context)
        message = None if is_hooked else _message(attempt)
        pool = self._own.pools[attempt.node.url]
        try:
            connection = pool.take(attempt)
            if failure := attempt.late_connection():
                pool.keep(connection)
                raise failure
            try:
                answer, is_reusable = connection.ask_directly(attempt, message) if message else connection.ask(attempt)
            except builtins.BaseException:
                connection.socket.close()
                raise
            if is_reusable:
                pool.keep(connection)
            elif not answer.stream:
                connection.socket.close()
            return answer
        except (OSError, http.client.HTTPException) as error:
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
    vars(copy).update(vars(caller), _by_process=vars(caller).setdefault("_by_process", {}))
    return copy
