"""Bounds the requests that are under way to one node, and so its connections."""

from __future__ import annotations

import collections
import math
import threading
import time
from collections.abc import Callable
from typing import Literal

# Reservations that hold credit go first, as their holds run out. A call is slow once it has made room for others.
_Priority = Literal["urgent", "slow", "normal"]


class _Place:
    """A request's place in a queue."""

    def __init__(self, queue: _Queue, priority: _Priority) -> None:
        self.queue = queue
        self.priority: _Priority = priority

    @property
    def is_admitted(self) -> bool:
        return self in self.queue.admitted[self.priority]

    @property
    def is_wanted(self) -> bool:
        """Whether it should be given up if its answer is slow."""
        waiting = self.queue.waiting
        return self.priority != "slow" and self.is_admitted and bool(waiting["urgent"] or waiting["normal"])

    def enter_if_free(self) -> bool:
        """Spares most requests the preparations for a wait."""
        queue = self.queue
        with queue.lock:
            is_free = self.priority != "slow" and not any(queue.waiting.values()) and queue.has_room
            if is_free:
                queue.admitted[self.priority].add(self)
            return is_free

    def enter(self, on_admission: Callable[[], object]) -> None:
        """Can be repeated, and keeps its position."""
        with self.queue.lock:
            if self.is_admitted:
                on_admission()
                return
            self.queue.waiting[self.priority][self] = on_admission
            self.queue.admit()

    def leave(self) -> None:
        """Can be repeated, and also ends a wait."""
        with self.queue.lock:
            self.queue.waiting[self.priority].pop(self, None)
            self.queue.admitted[self.priority].discard(self)
            if any(self.queue.waiting.values()):
                self.queue.admit()


class _Queue:
    """Slow calls get at most half of the places, so that those to a failed shard leave room for others."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._shares: dict[_Priority, int] = {"urgent": size, "slow": max(1, size // 2), "normal": size}
        # A signal handler may make a call, too.
        self.lock = threading.RLock()
        self.admitted: dict[_Priority, set[_Place]] = {priority: set() for priority in self._shares}
        self.waiting: dict[_Priority, collections.OrderedDict[_Place, Callable[[], object]]] = {
            priority: collections.OrderedDict() for priority in self._shares
        }

    @property
    def has_room(self) -> bool:
        return sum(map(len, self.admitted.values())) < self._size

    def admit(self) -> None:
        for priority, share in self._shares.items():
            waiting, admitted = self.waiting[priority], self.admitted[priority]
            while waiting and len(admitted) < share and self.has_room:
                place, on_admission = waiting.popitem(last=False)
                admitted.add(place)
                on_admission()


class _Progress:
    """How a client's calls get their final answers. It tells a busy cluster from a failed shard."""

    def __init__(self) -> None:
        # An answer is not slow before this time: four times the moving average.
        self.slow_seconds = 0.0
        self._answered_at = -math.inf
        self._slow_answered_at = -math.inf

    def answered_at(self, is_slow: bool) -> float:
        """Answers to other calls do not bring a slow one's turn nearer."""
        return self._slow_answered_at if is_slow else self._answered_at

    def note_answer(self, is_slow: bool, began: float | None) -> None:
        """`began` is None for a request whose time says nothing about others."""
        self._answered_at = time.monotonic()
        if is_slow:
            self._slow_answered_at = self._answered_at
        if began is not None:
            self.slow_seconds += (4 * (self._answered_at - began) - self.slow_seconds) / 16
