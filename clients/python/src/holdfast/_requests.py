"""The requests for entities and lists, and their results."""

from __future__ import annotations

import functools
import math
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from urllib.parse import quote

from ._arguments import _encoded, _has_transfers, _require_optional, _search, _wait_seconds
from ._attempts import _Command, _Request
from ._batches import _require_remembered, _unfinished
from ._keys import _new_key
from ._remaining import _remaining
from ._results import Erased, Prepared, Receipt, Snapshot
from ._retries import _Caller

# As a command's `key`: send none. Nodes then store no refusal, but a command whose answer is lost cannot be retried.
NO_KEY = "\0no key"


def _receipt(answer: Any, limits: Any = None) -> Receipt[Any]:
    reply, receipt = answer["reply"], answer["receipt"]
    place = receipt["shard"], receipt["index"], receipt["term"], receipt["revision"]
    window = (_remaining(limits, reply) if limits else None), answer.get("expiresIn")
    return Receipt(reply, *place, answer.get("replayed", False), answer.get("unfinished"), *window)


def _limits(kind: str, body: Any) -> dict[str, Any] | None:
    """A copy of the amount and the limits, if the command to a built-in kind has any."""
    if kind in ("counter", "ledger") and isinstance(body, dict) and ("max" in body or "min" in body):
        return {"by": body.get("by"), "min": body.get("min"), "max": body.get("max")}
    return None


def _new_command(kind: str, id: str, key: str | None) -> _Command:
    if key is None:
        return _Command(kind, id, _new_key())
    if isinstance(key, bool):
        raise TypeError(f"a key is a string, not {key}")
    if isinstance(key, (bytes, bytearray)):
        key = key.decode("latin-1")
    return _Command(kind, id, None if key == NO_KEY else key, has_own_key=True, is_handed_over=True)


def _reply(answer: Any) -> Any:
    return answer["reply"]


def _balance(answer: Any) -> Any:
    reply = answer["reply"]
    return reply["balance"] if isinstance(reply, dict) else reply


@dataclass(frozen=True)
class _Page:
    """How to get a page. `turn` takes its document, and returns its items and the next page."""

    method: str
    path: str
    member: str
    body: Any
    turn: Callable[[Any], tuple[list[Any], _Page | None]]


class _EntityRequests:
    def __init__(self, caller: _Caller, kind: str, id: str) -> None:
        self.kind = kind
        self.id = id
        self._caller = caller

    @property
    def _path(self) -> str:
        return f"/v1/entities/{self.kind}/{quote(self.id, safe='')}"

    def command(self, key: str | None) -> _Command:
        return _new_command(self.kind, self.id, key)

    async def state(self, revision: int | None, at: datetime | str | None, is_local: bool) -> Snapshot[Any]:
        if "" in (at, revision):
            raise ValueError("the time or revision is empty; leave it out to read the current state")
        if isinstance(at, datetime):
            if at.utcoffset() is None:
                raise ValueError(f"{at} has no time zone: give it one, as with tzinfo=datetime.UTC")
            at = at.isoformat(timespec="milliseconds")
        path = self._path + _search({"revision": revision, "at": at, "consistency": "local" if is_local else None})
        is_current = revision is None and not at
        answer = await self._caller._perform(_Request("GET", path, "state", is_quick=is_current, is_local=is_local))
        return Snapshot(answer["state"], answer["revision"])

    async def send(
        self, name: str, body: Any, command: _Command, if_revision: int | None, wait: int | None
    ) -> Receipt[Any]:
        wait = _wait_seconds(wait, _has_transfers(self.kind, body))
        fields = _key_field(command)
        if if_revision is not None:
            fields["If-Match"] = f'"{if_revision}"'
        path = f"{self._path}/{name}{_search({'wait': wait})}"
        content = _encoded({} if body is None else body)
        limits = _limits(self.kind, body)
        request = _Request("POST", path, "receipt", content, fields, wait=wait or 0, is_quick=not wait)
        await _require_remembered(self._caller, command, [self.id])
        answer = await self._caller._perform(request, command)
        receipt = _receipt(answer, limits)
        if wait and (error := _unfinished(self._caller, command, answer, receipt)):
            raise error
        return receipt

    async def ask(self, name: str, body: Any, is_local: bool) -> Any:
        return _reply(await self.answer(name, body, is_local))

    async def answer(self, name: str, body: Any, is_local: bool) -> Any:
        path = f"{self._path}/{name}" + ("?consistency=local" if is_local else "")
        content = _encoded({} if body is None else body)
        return await self._caller._perform(_Request("POST", path, "reply", content, is_quick=True, is_local=is_local))

    async def ttl(self, name: str) -> int | None:
        """The seconds until this timer is due. A node measures them, as the caller's clock may differ from its own."""
        path = f"/v1/timers/{self.kind}/{quote(self.id, safe='')}"
        for timer in (await self._caller._perform(_Request("GET", path, "timers", is_quick=True)))["timers"]:
            if timer.get("name") == name:
                return math.ceil(int(timer["dueInMilliseconds"]) / 1000)
        return None

    async def erase(self, command: _Command) -> Erased:
        request = _Request("DELETE", self._path, "receipt", fields=_key_field(command))
        await _require_remembered(self._caller, command, [self.id])
        erased: Erased = await self._caller._perform(request, command)
        return erased

    def events(self, after: int) -> _Page:
        def turn(page: Any) -> tuple[list[Any], _Page | None]:
            # A page is empty if the program's upcasts drop all of its events.
            last = page["events"][-1]["revision"] if page["events"] else (after or 0) + 1
            return page["events"], self.events(last) if page["more"] else None

        return _Page("GET", f"{self._path}/events{_search({'after': after, 'limit': 1024})}", "events", None, turn)


def _key_field(command: _Command) -> dict[str, str]:
    if command.key is None:
        return {}
    if not isinstance(command.key, (str, int)):
        raise TypeError(f"a key is a text, not {command.key!r}")
    # In HTTP, the white space around a value is no part of it.
    key = str(command.key).strip(" \t\r\n")
    if not key or not key.isprintable():
        raise ValueError(f"the key {key!r} is empty, or has a control character")
    return {"Idempotency-Key": key}


class _Preparer:
    """Has the commands and queries of an entity, and returns them for a batch instead of sending them."""

    def __init__(self, requests: _EntityRequests) -> None:
        self._requests = requests
        self._target = {"kind": requests.kind, "id": requests.id}

    def _send(self, name: str, body: Any, key: str | None, if_revision: int | None) -> Prepared[Receipt[Any]]:
        command = self._requests.command(key)
        request: dict[str, Any] = {**self._target, "command": name, "payload": {} if body is None else body}
        if command.key is not None:
            request["key"] = str(command.key) if isinstance(command.key, int) else command.key
        if if_revision is not None:
            request["ifRevision"] = if_revision
        limits = _limits(command.kind, body)
        result = functools.partial(_receipt, limits=limits) if limits else _receipt
        return Prepared(command.key, _encoded(request), result, command, _has_transfers(command.kind, body))

    def _ask(self, name: str, body: Any, result: Callable[[Any], Any] = _reply) -> Prepared[Any]:
        request = {**self._target, "query": name, "payload": {} if body is None else body}
        return Prepared(None, _encoded(request), result)

    def _get(self) -> Prepared[int]:
        return self._ask("balance", None, _balance)


def _list_page(kind: str, choices: dict[str, Any], limit: int | None) -> _Page | None:
    if choices["order-by"] and limit is None:
        raise ValueError("order_by needs a limit, of at most 1,024")
    _require_optional("limit", limit)
    if limit == 0:
        return None

    def turn(page: Any) -> tuple[list[Any], _Page | None]:
        entities = page["entities"][:limit]
        left = None if limit is None else limit - len(entities)
        return entities, None if page["next"] is None else _list_page(kind, choices | {"after": page["next"]}, left)

    size = limit if choices["order-by"] else min(limit or 1024, 1024)
    return _Page("GET", f"/v1/entities/{kind}{_search(choices | {'limit': size})}", "entities", None, turn)
