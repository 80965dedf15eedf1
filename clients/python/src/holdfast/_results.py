"""What calls return."""

from __future__ import annotations

import builtins
import warnings
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Generic, NotRequired, TypedDict, TypeVar

from ._attempts import _Command

_Second = TypeVar("_Second")
_Third = TypeVar("_Third")
_Result = TypeVar("_Result")
_Reply = TypeVar("_Reply")
_State = TypeVar("_State")
_Type = TypeVar("_Type")
_Data = TypeVar("_Data")


@dataclass(frozen=True)
class Receipt(Generic[_Reply]):
    """Proof that a command took effect: it is on the disks of a majority."""

    reply: _Reply
    shard: str
    index: int
    term: int
    revision: int
    # True if the key was used before, perhaps by a retry within this call: nothing happened again.
    replayed: bool = field(default=False, compare=False)
    # After `wait=0`: why the command's messages and effects have not ended yet.
    unfinished: str | None = field(default=None, compare=False)
    # What the command's limit still allows; None without one.
    remaining: int | None = field(default=None, compare=False)
    # The seconds until the entity's window ends, rounded up; None if none is running.
    expires_in: int | None = field(default=None, compare=False)

    def __eq__(self, other: object) -> bool:
        """Only warns of a comparison with a number, because a search in a batch's results may make one."""
        if isinstance(other, (int, float)):
            warnings.warn("a receipt never equals a number: compare its `reply`", stacklevel=2)
        if not isinstance(other, Receipt):
            return builtins.NotImplemented  # type: ignore[no-any-return] # mypy knows only the bare name.
        mine, theirs = ((each.reply, each.shard, each.index, each.term, each.revision) for each in (self, other))
        return mine == theirs


@dataclass(frozen=True)
class Prepared(Generic[_Result]):
    """A command or query for a batch. A command has its key already, so sending it again repeats nothing."""

    key: str | None
    _text: bytes = field(repr=False)
    _result: Callable[[Any], _Result] = field(repr=False)
    _command: _Command | None = field(default=None, repr=False, compare=False)
    _has_transfers: bool = field(default=False, repr=False)


@dataclass(frozen=True)
class Snapshot(Generic[_State]):
    """An entity's state after `revision` events."""

    state: _State
    revision: int


class Listed(TypedDict, Generic[_State]):
    """An entity in a list."""

    id: str
    revision: int
    state: _State


class AggregatedGroup(TypedDict):
    """The entities for which `group_by` has the value `key`."""

    key: Any
    count: int
    sum: NotRequired[int]
    min: NotRequired[Any]
    max: NotRequired[Any]


class Aggregated(TypedDict):
    """The number of entities, and the values that were asked for. Without entities, `min` and `max` are None."""

    count: int
    sum: NotRequired[int]
    min: NotRequired[Any]
    max: NotRequired[Any]
    groups: NotRequired[list[AggregatedGroup]]


class Erased(TypedDict):
    """The entity is no longer served.

    `clean` has the nodes that have overwritten it, and `pending` the others, each with `node` and `reason`. The data is
    gone from every node only if `pending` is empty. Otherwise do not erase again: `advice` says how to wait.
    """

    receipt: dict[str, Any]
    clean: list[int]
    pending: list[dict[str, Any]]
    advice: NotRequired[str]


class Recorded(TypedDict, Generic[_Type, _Data]):
    """An event of one entity. `caller` names who sent its command, if the node requires authentication.

    In the history of one counter, an event also has its `cause` (add, set or expire) and the `balance` after it.
    """

    revision: int
    type: _Type
    data: _Data
    index: int
    recordedAt: str
    requestID: NotRequired[str]
    caller: NotRequired[str]
    cause: NotRequired[str]
    balance: NotRequired[int]


class Change(Recorded[_Type, _Data]):
    """An event in a kind's feed.

    The last one of each batch has a position: store it when everything up to there is processed, and continue `after`.
    """

    id: str
    shard: str
    position: NotRequired[str]
