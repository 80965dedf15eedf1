"""The blocking client's methods that open a reservation."""

from __future__ import annotations

import builtins
import contextlib
from collections.abc import Iterator
from typing import Literal

from ._arguments import _Seconds
from ._errors import HoldfastError
from ._reservations import BlockingLedgerReservation, LedgerEstimate
from ._transport import Cluster, _result_of


def _open_reservation(
    self: Cluster,
    estimates: dict[str, LedgerEstimate],
    *,
    key: str | None = None,
    release_in: _Seconds | None = None,
    note: str | None = None,
    wait: int = 10,
    strict: bool = False,
    atomic: Literal[True] = True,
) -> BlockingLedgerReservation:
    """As `reserve`, for work that outlives a block. End the reservation with `settle` or `release`."""
    hold = BlockingLedgerReservation(self, estimates, key, release_in, note, wait, strict, atomic)
    try:
        if error := _result_of(hold._reserve()):
            raise error
    except builtins.BaseException:
        with contextlib.suppress(HoldfastError):
            hold.release()
        raise
    return hold


@contextlib.contextmanager
def _reserve(
    self: Cluster,
    estimates: dict[str, LedgerEstimate],
    *,
    key: str | None = None,
    release_in: _Seconds | None = None,
    note: str | None = None,
    wait: int = 10,
    strict: bool = False,
    atomic: Literal[True] = True,
) -> Iterator[BlockingLedgerReservation]:
    """Reserves on all these ledgers or on none, and settles `cost` at the end of the block.

    Several ledgers must share a tag. An exception releases the holds, and so does a block that sets no cost, which
    then raises. If the process dies, the holds run out after `release_in` seconds, by default 300.
    `key`: the call's id, which is charged once. If it is paid already, the block begins in the state `duplicate`.
    `strict`: refuse to settle once the holds have run out, or above an estimate.
    `wait`: the longest wait for the transfers in `also`, in seconds.
    `atomic`: states what every reservation is.
    A `Refused` names its ledger in `details["id"]`.
    """
    with _open_reservation(
        self, estimates, key=key, release_in=release_in, note=note, wait=wait, strict=strict, atomic=atomic
    ) as hold:
        yield hold
