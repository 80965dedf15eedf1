"""A storage for the `limits` library, on which Flask-Limiter and slowapi are built.

Importing this module registers the schemes `holdfast://` and `holdfast+https://`. Each limit is a counter that expires.
"""

from __future__ import annotations

import contextlib
import hashlib
import inspect
import re
import ssl
import time
from collections.abc import Iterator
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
        context: ssl.SSLContext | None = None,
        timeout: float = 5,
        **unknown: object,
    ) -> None:
        """`uri`: `holdfast://a:7480,b:7480`, or with TLS and a token `holdfast+https://:TOKEN@a:7480,b:7480`.

        `token`, `context`: as for `Client`.
        `timeout`: the seconds after which a call raises `HoldfastError`. It should outlast a failover.
        """
        super().__init__(uri, wrap_exceptions=wrap_exceptions)
        # Otherwise each hit would raise a TypeError, which a limiter with a fallback takes for an outage.
        if "elastic_expiry" in inspect.signature(Storage.incr).parameters:
            raise ConfigurationError("Holdfast's storage needs version 5 of `limits`: run `pip install -U limits`")
        if unknown:
            raise ConfigurationError(
                f"Holdfast's storage has no option {min(unknown)}, only token, context and timeout"
            )
        parts = _URI.fullmatch(uri.strip())
        nodes = [node.strip() for node in parts["nodes"].split(",")] if parts else []
        if not parts or not all(map(_NODE.fullmatch, nodes)):
            # The message leaves out the URI, because it may contain the token.
            raise ConfigurationError(
                "list the nodes with their HTTP ports and without a path, as in holdfast://a:7480,b:7480 or "
                "holdfast+https://:TOKEN@a:7480,b:7480"
            )
        if context and not parts["tls"]:
            raise ConfigurationError("the option context has no effect without TLS: use holdfast+https://")
        if not isinstance(timeout, (int, float)):
            raise ConfigurationError(f"the option timeout is a number of seconds, not {timeout!r}")
        urls = [f"{'https' if parts['tls'] else 'http'}://{node}" for node in nodes]
        self._client = Client(urls, token=token or unquote(parts["token"] or ""), context=context, timeout=timeout)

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
    def _noting_outages(self) -> Iterator[None]:
        """After a call has failed, calls try each node only once, until one of them succeeds.

        Otherwise every request would wait for the whole timeout, and the service would stall despite its fallback.
        """
        try:
            yield
        except (NotCommitted, OutcomeUnknown):
            self._client._repeats_rounds = False
            raise
        self._client._repeats_rounds = True

    def _seconds_left(self, key: str) -> float | None:
        with self._noting_outages():
            return _result_of(self._counter(key)._requests.seconds_until_expiry())

    def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        with self._noting_outages():
            return self._counter(key).add(amount, expires_in=expiry).reply

    def get(self, key: str) -> int:
        """A read has the balance of an ended window until its timer fires, and a restore suspends the timers."""
        if self._seconds_left(key) == 0:
            return 0
        with self._noting_outages():
            return self._counter(key).get()

    def get_expiry(self, key: str) -> float:
        """The library compares the result with this machine's clock, and expects the present if no window is open."""
        seconds = self._seconds_left(key)
        return time.time() + (seconds or 0)

    def clear(self, key: str) -> None:
        with self._noting_outages():
            self._counter(key).set(0)

    def check(self) -> bool:
        try:
            # The library's keys have this prefix, so a token that is restricted to them may read it.
            self.get("LIMITER/")
        except HoldfastError:
            return False
        return True

    def reset(self) -> NoReturn:
        raise NotImplementedError("Holdfast's storage cannot reset all limits at once; clear each of them instead")
