"""Carries the attempts of the asynchronous client over aiohttp."""

from __future__ import annotations

import asyncio
import contextlib
import ssl
from collections.abc import AsyncGenerator, Coroutine
from types import SimpleNamespace
from typing import Any, Self

import aiohttp
import yarl

from ._attempts import _Answer, _Attempt, _Failure, _Node
from ._results import _Result
from ._retries import _Caller
from ._transport import _IDLE_SECONDS


class Connections:
    """A client's connections and checks, which belong to one event loop."""

    def __init__(self, context: ssl.SSLContext | None) -> None:
        tracing = aiohttp.TraceConfig()
        tracing.on_request_headers_sent.append(_note_sent)
        self.loop = asyncio.get_running_loop()
        self.checks: set[asyncio.Task[None]] = set()
        self.session = aiohttp.ClientSession(
            # With a limit, calls that wait for one node would keep calls to the others waiting.
            connector=aiohttp.TCPConnector(limit=0, keepalive_timeout=_IDLE_SECONDS, ssl=context or True),
            cookie_jar=aiohttp.DummyCookieJar(),
            timeout=aiohttp.ClientTimeout(total=None),
            trace_configs=[tracing],
        )

    async def close(self) -> None:
        for check in self.checks:
            check.cancel()
        await asyncio.gather(*self.checks, return_exceptions=True)
        await self.session.close()


async def _note_sent(_session: aiohttp.ClientSession, trace: SimpleNamespace, _parameters: object) -> None:
    attempt: _Attempt = trace.trace_request_ctx["attempt"]
    # aiohttp repeats a GET or DELETE whose connection broke. The second answer would hide the doubt about the first.
    if attempt.is_sent:
        raise aiohttp.ClientConnectionError("the connection was closed without an answer")
    attempt.is_sent = True


class AsyncCluster(_Caller):
    """A cluster's nodes, for the tasks of one event loop at a time."""

    _connections: Connections | None = None

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes the connections. A later call opens new ones."""
        connections = self._connections
        self._connections = None
        if connections and connections.loop is asyncio.get_running_loop():
            await connections.close()

    def __getstate__(self) -> dict[str, Any]:
        """A copy has no connections."""
        return vars(self) | {"_connections": None}

    def _connect(self) -> Connections:
        if not self._connections or self._connections.loop is not asyncio.get_running_loop():
            self._connections = Connections(self._context)
        return self._connections

    async def _exchange(self, attempt: _Attempt) -> _Answer:
        try:
            return await _watched(attempt, self._ask(attempt))
        except aiohttp.ClientConnectorCertificateError as error:
            raise attempt.failure(error.certificate_error) from None
        except (aiohttp.ClientError, OSError) as error:
            raise attempt.failure(error) from None

    async def _ask(self, attempt: _Attempt) -> _Answer:
        request = attempt.request
        response = await self._connect().session.request(
            request.method,
            # Otherwise the ids "." and ".." would be removed from the path.
            yarl.URL(attempt.node.url + request.path, encoded=True),
            data=request.content,
            headers=attempt.fields,
            allow_redirects=False,
            trace_request_ctx={"attempt": attempt},
        )
        if attempt.is_stream(response.status, response.headers.get("Content-Type", "")):
            return _Answer(response.status, response.headers.get, stream=_chunks(attempt, response))
        async with response:
            return _Answer(response.status, response.headers.get, await response.read())

    async def _sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def _start_check(self, node: _Node) -> None:
        checks = self._connect().checks
        check = asyncio.create_task(self._check(node))
        checks.add(check)
        check.add_done_callback(checks.discard)


async def _watched(attempt: _Attempt, step: Coroutine[Any, Any, _Result]) -> _Result:
    task = asyncio.create_task(step)
    try:
        while True:
            await asyncio.wait([task], timeout=attempt.tick)
            if task.done():
                return task.result()
            attempt.watch()
    finally:
        # If the call is cancelled just as the step fails, asyncio would log that error as never retrieved.
        if not task.cancel() and not task.cancelled():
            task.exception()


async def _chunks(attempt: _Attempt, response: aiohttp.ClientResponse) -> AsyncGenerator[bytes, None]:
    """The bytes of an event stream, until the connection is lost or silent."""
    with contextlib.closing(response), contextlib.suppress(_Failure, aiohttp.ClientError, OSError):
        attempt.expect_events()
        while chunk := await _watched(attempt, response.content.readany()):
            yield chunk
            attempt.expect_events()
