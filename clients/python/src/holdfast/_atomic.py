"""Sends prepared commands or queries as one atomic request, which is retried like a single command."""

from __future__ import annotations

import json
import math
from collections.abc import Iterable
from typing import Any, Generic

from ._arguments import _encoded, _require, _search
from ._attempts import _Request
from ._requests import _EntityRequests, _key_field
from ._results import Prepared, _Result
from ._retries import _Caller

_ATOMIC_COUNT_MAX = 100


class _AtomicRequest(Generic[_Result]):
    def __init__(self, caller: _Caller, requests: Iterable[Prepared[_Result]], key: str | None) -> None:
        self._caller = caller
        self._requests = list(requests)
        _require("the number of atomic requests", len(self._requests), 1, _ATOMIC_COUNT_MAX)
        if not all(isinstance(each, Prepared) for each in self._requests):
            raise TypeError("atomic() takes the results of `prepare`; a command without it is sent by itself")
        if any(each._command and each._command.has_own_key for each in self._requests):
            raise ValueError("one key covers a whole atomic request: pass it to atomic(), and not to a command")
        parts = [json.loads(each._text) for each in self._requests]
        kinds = {part.pop("kind") for part in parts}
        if len(kinds) > 1:
            raise ValueError(f"an atomic request is for one kind, not for {' and '.join(sorted(kinds))}")
        [kind] = kinds
        for part in parts:
            part.pop("key", None)
        self._content = _encoded({"kind": kind, "commands": parts})
        if key is None:
            # The same prepared commands get the same key in any order, so sending them again is a retry, as in a batch.
            key = f"{sum(int(each.key.replace('-', ''), 16) for each in self._requests if each.key):x}"
        # The client remembers an unknown outcome under this id, which does not depend on the order of the commands.
        entity = _EntityRequests(caller, kind, min(part["id"] for part in parts))
        self.command = entity.command(key) if any("command" in part for part in parts) else None

    async def send(self, wait: int | None = None, is_urgent: bool = False, deadline: float = math.inf) -> list[_Result]:
        _require("wait", wait or 0, 0, math.inf)
        fields = _key_field(self.command) if self.command else {}
        path = f"/v1/atomic{_search({'wait': wait})}"
        request = _Request(
            "POST", path, "results", self._content, fields, wait=wait or 0, is_quick=not wait, is_urgent=is_urgent
        )
        document = await self._caller._perform(request, self.command, deadline)
        replayed: dict[str, Any] = {"replayed": document.get("replayed", False)}
        return [
            each._result(result | replayed) for each, result in zip(self._requests, document["results"], strict=True)
        ]
