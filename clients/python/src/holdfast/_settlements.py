"""Finds an earlier settlement in a ledger's history."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from urllib.parse import quote

from ._attempts import _Request
from ._errors import HoldfastError
from ._retries import _Caller
from ._schemas import LedgerSettled

_EVENTS_PER_PAGE = 256


async def _read_ledger(caller: _Caller, id: str, path: str, name: str) -> Any:
    request = _Request("GET", f"/v1/entities/ledger/{quote(id, safe='')}{path}", name, is_urgent=True)
    return (await caller._perform(request))[name]


async def _find_settlement(caller: _Caller, id: str, matches: Callable[[Any], bool]) -> LedgerSettled | None:
    """Searches backwards, because a stored key belongs to a late event."""
    end = await _read_ledger(caller, id, "", "revision")
    count = _EVENTS_PER_PAGE
    while count := min(count, end):
        try:
            events = await _read_ledger(caller, id, f"/events?after={end - count}&limit={count}", "events")
        except HoldfastError as error:
            if error.status != 410:
                raise
            events = []
        # The page begins in trimmed history, or was too large for one response.
        if not events or events[-1]["revision"] < end:
            count //= 2
            continue
        for event in reversed(events):
            if event["type"] == "settled" and matches(event):
                settled: LedgerSettled = event["data"]
                return settled
        end -= count
    return None
