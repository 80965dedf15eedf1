"""Writes requests and reads their responses. An HTTP library would cost more than all the rest of a call."""

from __future__ import annotations

import builtins
import functools
import re
import sys
from typing import Literal
from urllib.parse import quote, urlsplit

_READ_BYTES = 1 << 16
_HEAD_BYTES_MAX = 1 << 16
_STATUS_LINE = re.compile(r"http/1\.([01]) ([1-9][0-9][0-9])[ \r]")
_CHUNK_LINE = re.compile(rb"([0-9a-fA-F]{1,15})[ \t]*(;.*)?")


@functools.lru_cache(maxsize=1_024)
def _prefix_and_host(url: str) -> tuple[str, str]:
    parts = urlsplit(url)
    host = parts.netloc.removesuffix(":443" if parts.scheme == "https" else ":80")
    return quote(parts.path, safe="/%:@!$&'()*+,;="), host if host.isascii() else host.encode("idna").decode()


def _message(url: str, method: str, path: str, fields: dict[str, str], content: bytes | None) -> bytes:
    prefix, host = _prefix_and_host(url)
    head = f"{method} {prefix}{path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: holdfast-python\r\n"
    for name, value in fields.items():
        if not value.isprintable():
            raise ValueError(f"the header {name} would have a control character; nothing was sent")
        head += f"{name}: {value}\r\n"
    length = "" if content is None else f"Content-Length: {len(content)}\r\n"
    return f"{head}{length}Accept-Encoding: identity\r\n\r\n".encode() + (content or b"")


class _Response:
    """Collects one response. It has no I/O of its own, so that both transports share it."""

    def __init__(self, wants_stream: bool = False) -> None:
        self.status = 0
        # The body. An event stream's reader takes out what has arrived.
        self.text = bytearray()
        self.is_complete = False
        # Whether the connection can carry another request.
        self.is_reusable = False
        # Whether it is the event stream that the request has asked for.
        self.is_stream = False
        self._wants_stream = wants_stream
        self._unread = bytearray()
        self._head = ""
        # The bytes that the body, or its current chunk, still lacks.
        self._lacking = 0
        self._ends_with: Literal["length", "last chunk", "trailer", "close"] = "length"

    def header(self, name: str) -> str | None:
        """The name and the result are in lower case."""
        _, found, rest = self._head.partition(f"\r\n{name}:")
        return rest[: rest.index("\r")].strip() if found else None

    def take(self, received: bytes | memoryview) -> _Response | None:
        """Returns the response once it is complete or a stream. No bytes mean that the connection was closed."""
        self._unread += received
        if not received:
            if self._ends_with != "close":
                raise builtins.ConnectionError("the connection was closed without a complete response")
            self.is_complete = True
        elif self._head or self._read_head():
            self._read_body()
        if len(self._unread) > _HEAD_BYTES_MAX:
            raise _not_http(self._unread)
        if self.is_complete and self._unread:
            self.is_reusable = False
        return self if self.is_complete or self.is_stream else None

    def pop_text(self) -> bytes:
        text, self.text = self.text, bytearray()
        return bytes(text)

    def _read_head(self) -> bool:
        unread = self._unread
        while self.status < 200:
            end = unread.find(b"\r\n\r\n")
            if end < 0 and b"HTTP/".startswith(unread[:5]):
                return False
            head = unread[: end + 4].lower().decode("latin-1")
            if not (line := _STATUS_LINE.match(head)):
                raise _not_http(unread)
            self.status, is_old = int(line[2]), line[1] == "0"
            del unread[: end + 4]
        self._head = head
        length = "0" if self.status in (204, 304) else self.header("content-length")
        if "\r\ntransfer-encoding:" in head:
            self._ends_with = "last chunk"
        elif length is None:
            self._ends_with, self._lacking = "close", sys.maxsize
        elif length.isdecimal() and len(length) < 19:
            self._lacking = int(length)
        else:
            raise _not_http(f"Content-Length: {length}".encode())
        self.is_reusable = not (is_old or self._ends_with == "close" or "close" in (self.header("connection") or ""))
        if self._wants_stream and self.status == 200:
            self.is_stream = (self.header("content-type") or "").startswith("text/event-stream")
        return True

    def _read_body(self) -> None:
        unread = self._unread
        while not self.is_complete:
            part = unread[: self._lacking]
            del unread[: self._lacking]
            self.text += part
            self._lacking -= len(part)
            if self._ends_with == "length":
                self.is_complete = not self._lacking
                return
            if (end := unread.find(b"\r\n")) < 0:
                return
            line = unread[:end]
            del unread[: end + 2]
            if self._ends_with == "trailer":
                self.is_complete = not line
            elif size := _CHUNK_LINE.fullmatch(line):
                self._lacking = int(size[1], 16)
                self._ends_with = "last chunk" if self._lacking else "trailer"
            elif line:
                raise _not_http(line)


def _not_http(data: bytes | bytearray) -> OSError:
    return builtins.ConnectionError(f"the response is not HTTP: {bytes(data[:40])!r}")
