"""Lets all attempts of a paid call share one payment.

Each ledger of the call stores the settlement under the call's key. A hold is named
`attempt~CALL~RANDOM.ESTIMATES.SHAPE`, and settling it releases the other holds with that CALL. CALL is a digest of the
key and the ledgers, SHAPE one of the ledgers and their signs, and ESTIMATES one of the amounts. The ledger stores the
last two with the key, and the node compares them with those of a later attempt.
"""

from __future__ import annotations

from typing import Any

from ._batches import _look_up
from ._errors import HoldfastError
from ._retries import _Caller

_FNV_PRIME = 2**88 + 0x13B
_FNV_MASK = 2**128 - 1
# Why a key cannot pay. The call may be the same as the earlier one, so none of these advises another key.
_CONFLICTS = {
    "other-call": "has already paid for a call with other ledgers or estimates. If this is its retry, it is paid",
    "refused": "is used up by a refused command. See the statements of the call's ledgers for whether it is paid",
    "erased": "was used before an erasure. See your own records for whether the call is paid",
}


def _digest(text: str) -> str:
    """FNV-1a with 128 bits. All clients must agree on it, and not every browser has SHA-256."""
    value = 0x6C62272E07BB014262B821756295C58D
    for byte in text.encode():
        value = (value ^ byte) * _FNV_PRIME & _FNV_MASK
    return f"{value:032x}"


def _hold_name(key: str | None, attempt: str, amounts: dict[str, int]) -> str:
    if key is None:
        return f"attempt~{attempt}~0"
    # Every attempt computes the same order, in every language.
    ledgers = sorted((_digest(id), amount) for id, amount in amounts.items())
    call = _digest(" ".join([key, *(ledger for ledger, _ in ledgers)]))
    estimates = _digest(" ".join(str(amount) for _, amount in ledgers))
    shape = _digest("".join(("-" if amount < 0 else "+") + ledger for ledger, amount in ledgers))
    return f"attempt~{call}~{attempt}.{estimates[16:]}.{shape[16:]}"


async def _is_paid(caller: _Caller, key: str | None, ids: list[str], payment: dict[str, Any] | None) -> bool:
    """Follows the node's decision in `payment`. Raises if the key can neither pay, nor has paid for this call."""
    if key is None:
        return False
    payment = payment or await _looked_up_payment(caller, key, ids)
    if reason := _CONFLICTS.get(payment["outcome"]):
        message = f"on the ledger {payment['id']!r}, the key {key!r} {reason}. Nothing more was charged"
        raise HoldfastError(409, {"code": "request-id-conflict", "message": message, "id": payment["id"]})
    return bool(payment["outcome"] == "paid")


async def _looked_up_payment(caller: _Caller, key: str, ids: list[str]) -> dict[str, Any]:
    """For when the node has not decided, as when the stored reply does not describe its call."""
    results = await _look_up(caller, [("ledger", id, f"settle:{key}") for id in ids])
    outcomes = [each.code if isinstance(each, HoldfastError) else each for each in results]
    if "accepted" in outcomes:
        return {"outcome": "paid"}
    for each in results:
        if isinstance(each, HoldfastError) and each.code != "erased":
            raise each
    found = next((outcome for outcome in ("erased", "refused") if outcome in outcomes), None)
    return {"outcome": found, "id": ids[outcomes.index(found)]} if found else {"outcome": "unpaid"}
