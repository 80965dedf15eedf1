"""Writes plain requests and reads their responses, which costs an HTTP library more than all the rest of a call."""

from __future__ import annotations

import builtins
import functools
import http.client
import io
import re
import types
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

from ._attempts import _Answer, _Attempt

_READ_BYTES = 1 << 16
_HEAD_BYTES_MAX = 1 << 16
_STATUS_LINE = re.compile(r"http/1\.([01]) ([1-9][0-9][0-9])[ \r]")


def _is_hooked(library: types.ModuleType, functions: Callable[[Any], tuple[Any, ...]]) -> bool:
    """Whether a test or tracing tool has replaced one of these functions, and so expects to see the requests."""
    name = library.__name__
    try:
        for each in functions(library):
            if type(each) is not types.FunctionType or not each.__globals__["__name__"].startswith(name):
                return True
    except (builtins.AttributeError, LookupError):
        return True
    return False


@functools.lru_cache(maxsize=1_024)
def _prefix_and_host(url: str) -> tuple[str, str]:
    parts = urlsplit(url)
    return parts.path, parts.netloc.removesuffix(":443" if parts.scheme == "https" else ":80")


def _message(attempt: _Attempt) -> bytes | None:
    """None leaves the request to the library: an event stream, or one with characters to encode or reject."""
    request = attempt.request
    prefix, host = _prefix_and_host(attempt.node.url)
    lines = [f"{request.method} {prefix}{request.path} HTTP/1.1", f"Host: {host}", "User-Agent: holdfast-python"]
    for name, value in attempt.fields.items():
        lines.append(f"{name}: {value}")
    characters = "".join(lines)
    if request.member is None or not (characters.isascii() and characters.isprintable()) or " " in prefix:
        return None
    if request.content is not None:
        lines.append(f"Content-Length: {len(request.content)}")
    return "\r\n".join(lines).encode() + b"\r\nAccept-Encoding: identity\r\n\r\n" + (request.content or b"")


class _ReceivedBytes(io.BytesIO):
    """Stands in for the socket of a response that has arrived already."""

    def makefile(self, mode: str) -> io.BytesIO:
        return self


class _Response:
    """Collects one response. It reads those with a Content-Length itself, and passes all others to http.client."""

    def __init__(self) -> None:
        # Whether the connection can carry another request.
        self.is_reusable = False
        self._data = bytearray()
        # In lower case, up to the start of the body.
        self._head = ""
        self._status = 0
        self._size: int | None = None

    def take(self, chunk: bytes | memoryview) -> _Answer | None:
        """Returns the response once it is complete. An empty chunk means that the connection was closed."""
        data = self._data
        data += chunk
        if not self._head:
            self._read_head()
        if self._size is not None and len(data) >= self._size:
            self.is_reusable &= len(data) == self._size
            return _Answer(self._status, self._header, bytes(data[len(self._head) : self._size]))
        # A chunked body ends with an empty line too.
        if not chunk or (self._size is None and data.endswith(b"\r\n\r\n")):
            return self._parsed_by_library(is_closed=not chunk)
        return None

    def _read_head(self) -> None:
        data = self._data
        while (end := data.find(b"\r\n\r\n")) >= 0:
            head = data[: end + 4].lower().decode("latin-1")
            if not (line := _STATUS_LINE.match(head)):
                break
            self._status = int(line[2])
            if self._status < 200:
                del data[: end + 4]
                continue
            self._head = head
            self.is_reusable = line[1] == "1" and "close" not in (self._header("connection") or "")
            length = self._header("content-length") or ""
            if length.isdecimal() and len(length) < 20 and "\r\ntransfer-encoding:" not in head:
                self._size = len(head) + int(length)
            return
        if end >= 0 or len(data) > _HEAD_BYTES_MAX or not b"HTTP/".startswith(data[:5]):
            raise http.client.HTTPException(f"the response is not HTTP: {bytes(data[:40])!r}")

    def _header(self, name: str) -> str | None:
        _, found, rest = self._head.partition(f"\r\n{name.lower()}:")
        return rest[: rest.index("\r")].strip() if found else None

    def _parsed_by_library(self, is_closed: bool) -> _Answer | None:
        received: Any = _ReceivedBytes(self._data)
        response = http.client.HTTPResponse(received)
        response.begin()
        if not (is_closed or response.chunked or response.length is not None):
            return None
        self.is_reusable &= not is_closed
        try:
            return _Answer(response.status, response.getheader, response.read())
        except http.client.IncompleteRead:
            if is_closed:
                raise
            return None
        except (ValueError, builtins.OverflowError) as error:
            raise http.client.HTTPException(f"the response has an invalid length: {error}") from None
