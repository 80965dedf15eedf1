"""Keeps an atomic attempt from charging a ledger that a non-atomic attempt charges under the same key.

A forwarded charge stores no key. So before it settles, a non-atomic attempt uses up the key on its other tagged
ledgers, with a command that is always refused. The ledger then admits either that fence or an atomic settlement.
"""

from __future__ import annotations

from ._batches import _look_up, _perform_batch
from ._errors import HoldfastError, Refused
from ._payments import _KEY_IS_USED, _has_tag, _is_tagged, _Payment
from ._requests import _EntityRequests, _Preparer
from ._retries import _Caller


async def _ledgers_to_fence(caller: _Caller, ids: list[str]) -> list[str]:
    tagged = [id for id in ids if _has_tag(id)]
    return tagged if len(ids) > 1 and tagged and await _is_tagged(caller, tagged[0]) else []


async def _fence(caller: _Caller, ids: list[str], key: str, payment: _Payment) -> None:
    """Raises the error that the settlement would get if these ledgers were its first."""
    ledgers = [_Preparer(_EntityRequests(caller, "ledger", id)) for id in ids]
    requests = [ledger._send("release", {"hold": "attempt~fence"}, key, None) for ledger in ledgers]
    for id, result in zip(ids, await _perform_batch(caller, requests, is_urgent=True), strict=True):
        if isinstance(result, Refused) or not isinstance(result, HoldfastError):
            continue
        if result.code not in _KEY_IS_USED:
            raise result
        # The key of a different call serves as a fence too, once it has committed.
        [outcome] = await _look_up(caller, [("ledger", id, key)])
        if isinstance(outcome, HoldfastError) and outcome.code not in _KEY_IS_USED:
            raise outcome
        if outcome == "unused" or (outcome != "refused" and await payment.is_made_on(id)):
            raise result
