"""A storage for the `limits` library, on which Flask-Limiter and slowapi are built.

Importing this module registers the schemes `holdfast://` and `holdfast+https://`. Each limit is a counter that expires.
"""

from __future__ import annotations

import contextlib
import hashlib
import inspect
import os
import re
import ssl
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NoReturn
from urllib.parse import unquote

from limits.errors import ConfigurationError
from limits.storage import Storage

from ._errors import HoldfastError, NotCommitted, OutcomeUnknown
from ._printed import Client, Counter
from ._transport import _result_of

__all__ = ["HoldfastStorage"]

_URI = re.compile(r"holdfast(?P<tls>\+https)?://(?::(?P<token>[^@]*)@)?(?P<nodes>[^@/?#]+)/?")
_NODE = re.compile(r"\S+:\d+")
_ID_BYTES_MAX = 512
# A response's headers may show the window of its request's hit, unless the handler has taken longer than this.
_WINDOW_SECONDS = 1.0


@dataclass
class _Window:
    count: int
    # By this machine's clock; None if the node has not said.
    end: float | None
    seen_at: float


def _is_for_headers() -> bool:
    """Whether `get` was called by the library's `get_window_stats`, perhaps through its wrapper for errors."""
    frame = inspect.currentframe()
    for _ in range(3):
        frame = frame and frame.f_back
        if frame and frame.f_code.co_name == "get_window_stats":
            return True
    return False


class HoldfastStorage(Storage):
    """Counts fixed windows. The library rejects its other strategies for this storage when a limiter is created."""

    # The library declares it as an attribute of instances.
    STORAGE_SCHEME = ["holdfast", "holdfast+https"]

    def __init__(
        self,
        uri: str,
        wrap_exceptions: bool = False,
        *,
        token: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        context: ssl.SSLContext | None = None,
        timeout: float = 5,
        **unknown: object,
    ) -> None:
        """`uri`: `holdfast://a:7480,b:7480`, or with TLS and a token `holdfast+https://:TOKEN@a:7480,b:7480`.

        `token`, `ca`, `context`: as for `Client`.
        `timeout`: the seconds after which a call raises `HoldfastError`. It should outlast a failover.
        """
        super().__init__(uri, wrap_exceptions=wrap_exceptions)
        # Otherwise each hit would raise a TypeError, which a limiter with a fallback takes for an outage.
        if "elastic_expiry" in inspect.signature(Storage.incr).parameters:
            raise ConfigurationError("Holdfast's storage needs version 5 of `limits`: run `pip install -U limits`")
        if unknown:
            raise ConfigurationError(
                f"Holdfast's storage has no option {min(unknown)}, only token, ca, context and timeout"
            )
        parts = _URI.fullmatch(uri.strip())
        nodes = [node.strip() for node in parts["nodes"].split(",")] if parts else []
        if not parts or not all(map(_NODE.fullmatch, nodes)):
            # The message leaves out the URI, because it may contain the token.
            raise ConfigurationError(
                "list the nodes with their HTTP ports and without a path, as in holdfast://a:7480,b:7480 or "
                "holdfast+https://:TOKEN@a:7480,b:7480"
            )
        if (ca or context) and not parts["tls"]:
            raise ConfigurationError("the options ca and context have no effect without TLS: use holdfast+https://")
        if not isinstance(timeout, (int, float)):
            raise ConfigurationError(f"the option timeout is a number of seconds, not {timeout!r}")
        urls = [f"{'https' if parts['tls'] else 'http'}://{node}" for node in nodes]
        token = token or unquote(parts["token"] or "")
        self._client = Client(urls, token=token, ca=ca, context=context, timeout=timeout)
        self._timeout = timeout
        # During an outage: the last error and its key, and when the next caller may probe.
        self._outage: tuple[HoldfastError, str] | None = None
        self._probe_at = 0.0
        self._lock = threading.Lock()
        self._local = threading.local()
        # `flask limiter config` prints it.
        self.storage = ", ".join(urls)

    @property
    def base_exceptions(self) -> type[Exception]:
        return HoldfastError

    def _counter(self, key: str) -> Counter:
        """A key may contain a caller's input. If that made it an invalid ID, the caller would escape its limit."""
        encoded = key.encode(errors="surrogatepass")
        valid = encoded.decode(errors="ignore")
        if valid == key and len(encoded) <= _ID_BYTES_MAX:
            return self._client.counter(key)
        digest = "#" + hashlib.sha256(encoded).hexdigest()
        return self._client.counter(encoded[: _ID_BYTES_MAX - len(digest)].decode(errors="ignore") + digest)

    @contextlib.contextmanager
    def _calling(self, key: str) -> Iterator[Counter]:
        """After a failure, one caller at a time probes, and the others fail at once.

        Otherwise every request would wait for the whole timeout, and the service would stall despite its fallback.
        """
        began = time.monotonic()
        with self._lock:
            outage = self._outage
            if outage and began < self._probe_at:
                raise NotCommitted(0, {"message": f"not sent, because a call has just failed: {outage[0]}"})
            if outage:
                # Unless the probe ends first. It may be interrupted, or be left behind by a fork.
                self._probe_at = began + self._timeout
        try:
            yield self._counter(key)
        except (NotCommitted, OutcomeUnknown) as error:
            with self._lock:
                self._set_outage((error, key))
                if outage:
                    # Probes take at most a fifth of a worker's time.
                    now = time.monotonic()
                    self._probe_at = now + min(self._timeout, max(self._timeout / 5, 4 * (now - began)))
            raise
        except HoldfastError:
            self._probe_at = 0.0
            raise
        if outage:
            with self._lock:
                self._set_outage(None)
                self._probe_at = 0.0

    def _set_outage(self, outage: tuple[HoldfastError, str] | None) -> None:
        """A probe tries each node once, and has a fifth of the time."""
        self._outage = outage
        self._client._repeats_rounds = outage is None
        self._client._timeout = self._timeout / 5 if outage else self._timeout

    @property
    def _windows(self) -> dict[str, _Window]:
        """Those that this thread has just seen, by their keys."""
        windows: dict[str, _Window] = vars(self._local).setdefault("windows", {})
        while windows and time.monotonic() > next(iter(windows.values())).seen_at + _WINDOW_SECONDS:
            del windows[next(iter(windows))]
        return windows

    def _note(self, key: str, count: int, expires_in: int | None) -> _Window:
        window = _Window(count, None if expires_in is None else time.time() + expires_in, time.monotonic())
        self._windows.pop(key, None)
        self._windows[key] = window
        return window

    def _reading(self, key: str) -> contextlib.AbstractContextManager[Counter]:
        """A store that serves reads may still reject writes, so only a write ends an outage."""
        if outage := self._outage:
            self._probe(outage[1])
        return self._calling(key)

    def _read(self, key: str) -> _Window:
        with self._reading(key) as counter:
            answer = _result_of(counter._requests.answer("balance", None, is_local=False))
        return self._note(key, answer["reply"], answer.get("expiresIn"))

    def _probe(self, key: str) -> None:
        with self._calling(key) as counter:
            counter.add(0)

    def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        self._windows.pop(key, None)
        with self._calling(key) as counter:
            receipt = counter.add(amount, expires_in=expiry)
        return self._note(key, receipt.reply, receipt.expires_in).count

    def get(self, key: str) -> int:
        """For headers, it has the count of this thread's hit. A decision, as in `test`, always asks the cluster."""
        window = self._windows.get(key) if _is_for_headers() else None
        return (window or self._read(key)).count

    def get_expiry(self, key: str) -> float:
        """The library compares the result with this machine's clock, and expects the present if no window is open."""
        window = self._windows.pop(key, None)
        if window and window.end:
            return window.end
        with self._reading(key) as counter:
            return time.time() + (counter.ttl() or 0)

    def clear(self, key: str) -> None:
        self._windows.pop(key, None)
        with self._calling(key) as counter:
            counter.set(0)

    def check(self) -> bool:
        try:
            # The library's keys have this prefix, so a token that is restricted to them may write it.
            self._probe(outage[1] if (outage := self._outage) else "LIMITER/")
        except HoldfastError:
            return False
        return True

    def reset(self) -> NoReturn:
        raise NotImplementedError("Holdfast's storage cannot reset all limits at once; clear each of them instead")
