"""Sends prepared commands or queries as one atomic request, which is retried like a single command."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any, Generic

from ._arguments import _encoded, _require, _search, _wait_seconds
from ._attempts import _Request
from ._batches import _require_remembered, _unfinished
from ._errors import Undelivered
from ._keys import _combined_key
from ._requests import _key_field, _new_command
from ._results import Prepared, _Result
from ._retries import _Caller

_ATOMIC_COUNT_MAX = 100


class _AtomicRequest(Generic[_Result]):
    def __init__(self, caller: _Caller, prepared: Iterable[Prepared[_Result]], key: str | None) -> None:
        self._caller = caller
        self._requests = requests = list(prepared)
        _require("the number of atomic requests", len(requests), 1, _ATOMIC_COUNT_MAX)
        if not all(isinstance(each, Prepared) for each in requests):
            raise TypeError("atomic() takes the results of `prepare`; a command without it is sent by itself")
        commands = [each._command for each in requests if each._command]
        if any(each.has_own_key for each in commands):
            raise ValueError("one key covers a whole atomic request: pass it to atomic(), and not to a command")
        parts = json.loads(b"[" + b",".join(each._text for each in requests) + b"]")
        kind, *others = sorted({part.pop("kind") for part in parts})
        if others:
            raise ValueError(f"an atomic request is for one kind, not for {' and '.join([kind, *others])}")
        for part in parts:
            part.pop("key", None)
        self._content = _encoded({"kind": kind, "commands": parts})
        self._changed = [part["id"] for part in parts if "command" in part]
        # The client remembers an unknown outcome under this id, which does not depend on the order of the commands.
        id = min(part["id"] for part in parts)
        # The same prepared commands get the same key in any order, so sending them again is a retry, as in a batch.
        sent_key = _combined_key([each.key for each in commands if each.key]) if key is None else key
        self.command = _new_command(kind, id, sent_key) if commands else None
        if self.command and key is None:
            # With a command that was never sent, the request is a new one.
            self.command.is_handed_over = all(each.is_handed_over for each in commands)
            for each in commands:
                each.is_handed_over = True

    async def send(self, wait: int | None) -> list[_Result]:
        wait = _wait_seconds(wait, any(each._has_transfers for each in self._requests))
        fields = _key_field(self.command) if self.command else {}
        path = f"/v1/atomic{_search({'wait': wait})}"
        request = _Request("POST", path, "results", self._content, fields, wait=wait or 0, is_quick=not wait)
        if self.command:
            await _require_remembered(self._caller, self.command, self._changed)
        answers = _parts(await self._caller._perform(request, self.command))
        results = [each._result(answer) for each, answer in zip(self._requests, answers, strict=True)]
        if wait and self.command:
            errors = [_unfinished(self._caller, self.command, *each) for each in zip(answers, results, strict=True)]
            # An error is final only if nothing is pending.
            if error := min(filter(None, errors), key=lambda each: isinstance(each, Undelivered), default=None):
                raise error
        return results


def _parts(document: Any) -> list[Any]:
    """The result of each command of an atomic request, or that of a single command."""
    return [each | {"replayed": document.get("replayed", False)} for each in document.get("results", [document])]
