"""Sends prepared commands or queries as one atomic request, which is retried like a single command."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterable
from typing import Any, Generic

from ._arguments import _encoded, _require, _require_optional, _search
from ._attempts import _Request
from ._batches import _require_remembered
from ._keys import _combined_key
from ._requests import _key_field, _new_command
from ._results import Prepared, _Result
from ._retries import _Caller

_ATOMIC_COUNT_MAX = 100


class _AtomicRequest(Generic[_Result]):
    def __init__(
        self,
        caller: _Caller,
        kind: str,
        parts: list[Any],
        results: list[Callable[[Any], _Result]],
        key: str,
        settlement_key: str | None = None,
    ) -> None:
        """`results`: for each part, what turns its document into its result."""
        _require("the number of atomic requests", len(parts), 1, _ATOMIC_COUNT_MAX)
        self._caller = caller
        self._results = results
        self._settlement_key = settlement_key
        # After `send`: what the node has found under the settlement's key.
        self.payment: dict[str, str] | None = None
        self._content = _encoded({"kind": kind, "commands": parts})
        # The client remembers an unknown outcome under this id, which does not depend on the order of the commands.
        id = min(part["id"] for part in parts)
        self._changed = [part["id"] for part in parts if "command" in part]
        self.command = _new_command(kind, id, key) if self._changed else None

    async def send(self, wait: int | None = None, is_urgent: bool = False, deadline: float = math.inf) -> list[_Result]:
        _require_optional("wait", wait)
        fields = _key_field(self.command) if self.command else {}
        if self._settlement_key:
            fields = {**fields, "Settlement-Key": self._settlement_key}
        path = f"/v1/atomic{_search({'wait': wait})}"
        request = _Request(
            "POST", path, "results", self._content, fields, wait=wait or 0, is_quick=not wait, is_urgent=is_urgent
        )
        if self.command:
            await _require_remembered(self._caller, self.command, self._changed)
        document = await self._caller._perform(request, self.command, deadline)
        self.payment = document.get("payment")
        replayed: dict[str, Any] = {"replayed": document.get("replayed", False)}
        return [convert(each | replayed) for convert, each in zip(self._results, document["results"], strict=True)]


def _atomic_request(caller: _Caller, prepared: Iterable[Prepared[_Result]], key: str | None) -> _AtomicRequest[_Result]:
    requests = list(prepared)
    _require("the number of atomic requests", len(requests), 1, _ATOMIC_COUNT_MAX)
    if not all(isinstance(each, Prepared) for each in requests):
        raise TypeError("atomic() takes the results of `prepare`; a command without it is sent by itself")
    if any(each._command and each._command.has_own_key for each in requests):
        raise ValueError("one key covers a whole atomic request: pass it to atomic(), and not to a command")
    parts = json.loads(b"[" + b",".join(each._text for each in requests) + b"]")
    kinds = {part.pop("kind") for part in parts}
    if len(kinds) > 1:
        raise ValueError(f"an atomic request is for one kind, not for {' and '.join(sorted(kinds))}")
    for part in parts:
        part.pop("key", None)
    results = [each._result for each in requests]
    if key is not None:
        return _AtomicRequest(caller, kinds.pop(), parts, results, key)
    # The same prepared commands get the same key in any order, so sending them again is a retry, as in a batch.
    key = _combined_key([each.key for each in requests if each.key])
    request = _AtomicRequest(caller, kinds.pop(), parts, results, key)
    commands = [each._command for each in requests if each._command]
    if request.command:
        request.command.is_handed_over = any(each.is_handed_over for each in commands)
    for each in commands:
        each.is_handed_over = True
    return request
