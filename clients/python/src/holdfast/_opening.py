"""The blocking client's methods that open a reservation."""

from __future__ import annotations

import builtins
import contextlib
from collections.abc import Iterator

from ._atomic_reservations import _AtomicReservation
from ._errors import HoldfastError
from ._reservations import BlockingLedgerReservation, LedgerEstimate
from ._transport import Cluster, _result_of


class _BlockingAtomicReservation(BlockingLedgerReservation, _AtomicReservation):
    __slots__ = ()


def _open_reservation(
    self: Cluster,
    estimates: dict[str, LedgerEstimate],
    *,
    key: str | None = None,
    release_in: int | None = None,
    note: str | None = None,
    wait: int = 10,
    strict: bool = False,
    atomic: bool = False,
) -> BlockingLedgerReservation:
    """As `reserve`, for work that outlives a block. End the reservation with `settle` or `release`."""
    reservation = _BlockingAtomicReservation if atomic else BlockingLedgerReservation
    hold = reservation(self, estimates, key, release_in, note, wait, strict)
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
    release_in: int | None = None,
    note: str | None = None,
    wait: int = 10,
    strict: bool = False,
    atomic: bool = False,
) -> Iterator[BlockingLedgerReservation]:
    """Reserves on all these ledgers or on none, and settles `cost` at the end of the block.

    An exception releases the holds. If the process dies, they run out after `release_in` seconds, by default 300.
    `key`: the call's id, which is charged once. If it is paid already, the block begins in the state `duplicate`.
    `atomic`: reserve in one atomic request, and settle in another. The ids must share a tag.
    `strict`: refuse to settle once the holds have run out, or above an estimate.
    `wait`: the longest wait for the other ledgers, in seconds; `receipt.unfinished` says if one is not charged.
    Waiting keeps them from falling behind until their holds run out.
    A `Refused` names its ledger in `details["id"]`.
    """
    with _open_reservation(
        self, estimates, key=key, release_in=release_in, note=note, wait=wait, strict=strict, atomic=atomic
    ) as hold:
        yield hold
