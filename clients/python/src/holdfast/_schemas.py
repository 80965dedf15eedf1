"""Written by clients/print from the output of `holdfast client`: do not edit it."""

from __future__ import annotations

from typing import Literal, NotRequired, TypedDict

from ._results import Change


class CounterState(TypedDict):
    balance: int


class CounterIncremented(TypedDict):
    by: int


CounterEvent = Change[Literal["incremented"], CounterIncremented]


class CounterAdd(TypedDict):
    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    expiresIn: NotRequired[int | None]
    per: NotRequired[Literal["minute", "hour", "day", "month"] | None]


class CounterRefusal(TypedDict):
    balance: int
    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    expiresAt: NotRequired[int | None]


class CounterIncrement(TypedDict):
    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    expiresIn: NotRequired[int | None]
    per: NotRequired[Literal["minute", "hour", "day", "month"] | None]


class CounterSet(TypedDict):
    to: int


class LedgerStateHold(TypedDict):
    by: int
    until: int


class LedgerExpired(TypedDict):
    by: int
    until: int


class LedgerChange(TypedDict):
    kind: NotRequired[Literal["ledger", "counter"] | None]
    id: str
    by: int
    hold: NotRequired[str | None]


class LedgerStateUndelivered(TypedDict):
    revision: int
    change: LedgerChange
    reason: str


class LedgerWindow(TypedDict):
    expiresIn: NotRequired[int | None]
    per: NotRequired[Literal["minute", "hour", "day", "month"] | None]
    until: NotRequired[int | None]


class LedgerState(TypedDict):
    balance: int
    held: int
    available: int
    holds: dict[str, LedgerStateHold]
    expired: dict[str, LedgerExpired]
    undelivered: list[LedgerStateUndelivered]
    unlistedThrough: NotRequired[int | None]
    window: NotRequired[LedgerWindow | None]


class LedgerAlso(TypedDict):
    kind: NotRequired[Literal["ledger", "counter"] | None]
    id: str
    by: int
    hold: NotRequired[str | None]


LedgerAdded = TypedDict(
    "LedgerAdded",
    {
        "by": int,
        "balance": int,
        "note": NotRequired[str | None],
        "from": NotRequired[str | None],
        "also": NotRequired[list[LedgerAlso] | None],
    },
)


class LedgerReserved(TypedDict):
    by: int
    balance: int
    hold: str
    estimate: int
    until: int
    note: NotRequired[str | None]


class LedgerExtended(TypedDict):
    by: int
    balance: int
    hold: str
    estimate: int
    until: int
    note: NotRequired[str | None]


LedgerSettled = TypedDict(
    "LedgerSettled",
    {
        "by": int,
        "balance": int,
        "hold": str,
        "estimate": int,
        "late": NotRequired[bool | None],
        "note": NotRequired[str | None],
        "from": NotRequired[str | None],
        "also": NotRequired[list[LedgerAlso] | None],
    },
)


class LedgerReleased(TypedDict):
    by: int
    balance: int
    hold: str
    estimate: int


class LedgerEventExpired(TypedDict):
    by: int
    balance: int
    hold: str
    estimate: int


class LedgerForgotten(TypedDict):
    by: int
    balance: int
    through: int


class LedgerEventUndelivered(TypedDict):
    by: int
    balance: int
    revision: int
    change: LedgerChange
    reason: str


class LedgerWindowStarted(TypedDict):
    by: int
    balance: int
    until: int
    expiresIn: NotRequired[int | None]
    per: NotRequired[Literal["minute", "hour", "day", "month"] | None]


class LedgerWindowEnded(TypedDict):
    by: int
    balance: int


LedgerEvent = (
    Change[Literal["added"], LedgerAdded]
    | Change[Literal["reserved"], LedgerReserved]
    | Change[Literal["extended"], LedgerExtended]
    | Change[Literal["settled"], LedgerSettled]
    | Change[Literal["released"], LedgerReleased]
    | Change[Literal["expired"], LedgerEventExpired]
    | Change[Literal["forgotten"], LedgerForgotten]
    | Change[Literal["undelivered"], LedgerEventUndelivered]
    | Change[Literal["windowStarted"], LedgerWindowStarted]
    | Change[Literal["windowEnded"], LedgerWindowEnded]
)


class LedgerAdd(TypedDict):
    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    expiresIn: NotRequired[int | None]
    per: NotRequired[Literal["minute", "hour", "day", "month"] | None]
    note: NotRequired[str | None]
    also: NotRequired[list[LedgerAlso] | None]


class LedgerAddReply(TypedDict):
    balance: int
    held: int
    available: int


class LedgerRefusal(TypedDict):
    reason: Literal[
        "limit", "unknown-hold", "hold-differs", "wrong-sign", "too-many-holds", "overflow", "has-window", "not-empty"
    ]
    balance: int
    held: int
    available: int
    by: NotRequired[int | None]
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    hold: NotRequired[str | None]
    estimate: NotRequired[int | None]
    expiresAt: NotRequired[int | None]


class LedgerReserve(TypedDict):
    hold: str
    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]
    expiresIn: NotRequired[int | None]
    per: NotRequired[Literal["minute", "hour", "day", "month"] | None]
    releaseIn: NotRequired[int | None]
    note: NotRequired[str | None]


class LedgerReserveReply(TypedDict):
    balance: int
    held: int
    available: int
    until: int


class LedgerSettle(TypedDict):
    hold: str
    by: int
    note: NotRequired[str | None]
    also: NotRequired[list[LedgerAlso] | None]
    strict: NotRequired[bool | None]


class LedgerSettleReply(TypedDict):
    balance: int
    held: int
    available: int
    overrun: int
    late: bool
    call: NotRequired[str | None]
    estimates: NotRequired[str | None]


class LedgerRelease(TypedDict):
    hold: str


class LedgerReleaseReply(TypedDict):
    balance: int
    held: int
    available: int


class LedgerBalanceReply(TypedDict):
    balance: int
    held: int
    available: int


class LedgerHolds(TypedDict):
    after: NotRequired[str | None]


class LedgerHoldsReplyHold(TypedDict):
    hold: str
    by: int
    until: int


class LedgerHoldsReply(TypedDict):
    balance: int
    held: int
    available: int
    holds: list[LedgerHoldsReplyHold]
    next: NotRequired[str | None]


class LedgerUndelivered(TypedDict):
    of: NotRequired[int | None]


class LedgerUndeliveredReplyUndelivered(TypedDict):
    revision: int
    change: LedgerChange
    reason: str


class LedgerUndeliveredReply(TypedDict):
    balance: int
    held: int
    available: int
    undelivered: list[LedgerUndeliveredReplyUndelivered]
    complete: bool


class LedgerAttempts(TypedDict):
    prefix: NotRequired[str | None]


class LedgerAttemptsReplyHold(TypedDict):
    hold: str
    by: int
    until: int


class LedgerAttemptsReply(TypedDict):
    balance: int
    held: int
    available: int
    holds: list[LedgerAttemptsReplyHold]
