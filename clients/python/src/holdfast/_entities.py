"""The calls that the blocking client has for every kind."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime
from typing import Any, Generic, TypeVar, Unpack

from ._arguments import _id_text, _known, _params_json, _search
from ._feeds import _Feed
from ._filters import _Filters
from ._requests import _EntityRequests, _list_page
from ._results import Aggregated, Erased, Listed, Receipt, Snapshot, _State
from ._transport import Cluster, _result_of

_Entity = TypeVar("_Entity")
_Event = TypeVar("_Event")


class Entity(Generic[_State]):
    """An entity, for commands and queries.

    A command with `wait` waits up to so many seconds, at most 60, for the end of its messages and effects.
    """

    def __init__(self, cluster: Cluster, kind: str, id: str) -> None:
        self._cluster = cluster
        self._requests = _EntityRequests(cluster, kind, id)

    def state(
        self, *, revision: int | None = None, at: datetime | str | None = None, is_local: bool = False
    ) -> Snapshot[_State]:
        """Its current state, or an earlier one.

        `at`: a time with its zone. `is_local`: ask one replica, which may be a moment behind.
        """
        return _result_of(self._requests.state(revision, at, is_local))

    def _send(self, name: str, body: Any, key: str | None, if_revision: int | None, wait: int | None) -> Receipt[Any]:
        return _result_of(self._requests.send(name, body, self._requests.command(key), if_revision, wait))

    def _ask(self, name: str, body: Any, is_local: bool) -> Any:
        return _result_of(self._requests.ask(name, body, is_local))

    def _events(self, after: int) -> Iterator[Any]:
        return self._cluster._items(self._requests.events(after))

    def _ttl(self, timer: str) -> int | None:
        return _result_of(self._requests.ttl(timer))

    def _erase(self, key: str | None) -> Erased:
        return _result_of(self._requests.erase(self._requests.command(key)))


class Kind(Generic[_Entity, _State, _Event]):
    """All entities of a kind. Call it with an id to get one of them."""

    def __init__(self, cluster: Cluster, name: str, entity: Callable[[Cluster, str, str], _Entity]) -> None:
        self._cluster = cluster
        self._name = name
        self._entity = entity

    def __call__(self, id: str | int | uuid.UUID) -> _Entity:
        return self._entity(self._cluster, self._name, _id_text(id))

    def entities(
        self,
        *,
        order_by: str | None = None,
        limit: int | None = None,
        params: dict[str, Any] | None = None,
        **filters: Unpack[_Filters],
    ) -> Iterator[Listed[_State]]:
        """Lists the entities with events, or `limit` of them.

        `where` is a condition on id, tag, revision and the state, and `params` has the values of its parameters:
        where="balance < :limit", params={"limit": 10}
        `order_by`, as "balance desc", needs a limit of at most 1,024.
        """
        choices = {"order-by": order_by, "params": _params_json(params), **_known(filters, "entities")}
        return self._cluster._items(_list_page(self._name, choices, limit))

    def select(
        self,
        value: str,
        *,
        order_by: str | None = None,
        limit: int | None = None,
        params: dict[str, Any] | None = None,
        **filters: Unpack[_Filters],
    ) -> Iterator[Listed[Any]]:
        """As `entities`, with a value in place of each state: members, as "title,free", or an expression."""
        choices = {"select": value, "order-by": order_by, "params": _params_json(params), **_known(filters, "select")}
        return self._cluster._items(_list_page(self._name, choices, limit))

    def aggregate(
        self,
        *,
        sum: str | None = None,
        min: str | None = None,
        max: str | None = None,
        group_by: str | None = None,
        params: dict[str, Any] | None = None,
        **filters: Unpack[_Filters],
    ) -> Aggregated:
        """Counts the entities with events. `sum`, `min` and `max` each name a member or are an expression.

        So does `group_by`, with which the result also has `groups`, in the order of their keys.
        """
        values = {"sum": sum, "min": min, "max": max, "group-by": group_by, "params": _params_json(params)}
        search = _search({**values, **_known(filters, "aggregate")})
        aggregated: Aggregated = self._cluster._call("GET", f"/v1/aggregates/{self._name}{search}", "count")
        return aggregated

    def events(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """The stored events up to now, after a position or from the oldest one on."""
        return self._cluster._items(_Feed(self._name, after, types).page())

    def follow(self, *, after: str | None = None, types: Sequence[str] = ()) -> Iterator[_Event]:
        """The stored events and then new ones as they happen, without end. Reconnects if necessary.

        `after="now"` skips the existing events.
        """
        feed = _Feed(self._name, after, types)
        while True:
            with contextlib.closing(_result_of(feed.open(self._cluster))) as chunks, contextlib.suppress(ValueError):
                for chunk in chunks:
                    yield from feed.take(chunk)
