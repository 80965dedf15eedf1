"""Reads a kind's events, in pages or as a stream."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any

from ._arguments import _encoded
from ._attempts import _Request
from ._errors import NotCommitted
from ._requests import _Page
from ._retries import _Caller


class _Feed:
    """A reader's position in a kind's feed."""

    def __init__(self, kind: str, after: str | None, types: Sequence[str]) -> None:
        if types and isinstance(types, str):
            types = [types]
        self._path = f"/v1/events/{kind}"
        self._body = {"after": after, "type": list(types), "limit": 1024}
        self._has_begun = False
        self._rest = b""
        self._batch: list[Any] = []
        self._position = ""

    def page(self) -> _Page:
        def turn(page: Any) -> tuple[list[Any], _Page | None]:
            self._body["after"] = page["position"]
            return _with_position(page["events"], page["position"]), self.page() if page["more"] else None

        return _Page("POST", self._path, "position", self._body, turn)

    async def open(self, caller: _Caller) -> Any:
        """Returns an event stream. Once there has been one, it tries without end."""
        self._rest = b""
        self._batch = []
        self._position = ""
        fields = {"Accept": "text/event-stream; failover=true"}
        request = _Request("POST", self._path, None, _encoded(self._body), fields)
        while True:
            if self._has_begun:
                await caller._sleep(1)
            try:
                stream = await caller._perform(request)
            except NotCommitted:
                if not self._has_begun:
                    raise
            else:
                self._has_begun = True
                return stream

    def take(self, chunk: bytes) -> Iterator[Any]:
        """The events of the batches that these bytes complete. The next stream repeats an incomplete batch."""
        *lines, self._rest = (self._rest + chunk).split(b"\n")
        for line in lines:
            name, _, value = line.decode().partition(": ")
            if name == "data":
                self._batch.append(json.loads(value))
            elif name == "id":
                self._position = value
            elif not name and self._position:
                self._body["after"] = self._position
                yield from _with_position(self._batch, self._position)
                self._batch = []
                self._position = ""


def _with_position(events: list[Any], position: str) -> list[Any]:
    if events:
        events[-1]["position"] = position
    return events
