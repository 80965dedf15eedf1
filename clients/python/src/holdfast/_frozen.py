"""A reservation's list and dictionaries, which refuse changes that would not be charged."""

from __future__ import annotations

import builtins
from collections.abc import Callable
from typing import Any

_TOO_LATE = (
    "the reservation has ended, so this change would not be charged. For work that outlives a block, as a stream does,"
    " use open_reservation() and settle()"
)


def _unless_frozen(change: Callable[..., Any]) -> Any:
    def checked(self: _FreezableList | _FrozenDict, *arguments: Any, **named: Any) -> Any:
        if self.is_frozen:
            raise builtins.RuntimeError(_TOO_LATE)
        return change(self, *arguments, **named)

    return checked


class _FreezableList(list[Any]):
    is_frozen = False
    # What this is a copy of. A caller may empty that to use it again.
    original: list[Any] | None = None

    append = _unless_frozen(list.append)
    extend = _unless_frozen(list.extend)
    insert = _unless_frozen(list.insert)
    __iadd__ = _unless_frozen(list.__iadd__)
    __setitem__ = _unless_frozen(list.__setitem__)

    def clear(self) -> None:
        super().clear()
        if self.original:
            self.original.clear()

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)


class _FrozenDict(dict[str, Any]):
    is_frozen = True

    def __init__(self, original: dict[str, Any]) -> None:
        super().__init__(original)
        self.original = original

    update = _unless_frozen(dict.update)
    setdefault = _unless_frozen(dict.setdefault)
    __ior__ = _unless_frozen(dict.__ior__)
    __setitem__ = _unless_frozen(dict.__setitem__)

    def clear(self) -> None:
        super().clear()
        self.original.clear()

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (dict(self),)


def _frozen(value: Any) -> Any:
    """A copy, as the caller may use its own object again. That of another class would lack its methods."""
    if type(value) is dict:
        return _FrozenDict(value)
    if type(value) not in (list, _FreezableList):
        return value
    copy = _FreezableList(map(_frozen, value))
    copy.original = value
    copy.is_frozen = True
    if isinstance(value, _FreezableList):
        value.is_frozen = True
    return copy
