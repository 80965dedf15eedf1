"""Keeps sending the settlements that have no response yet."""

from __future__ import annotations

import builtins
import contextlib
import math
import threading
import time
from collections.abc import Callable

from ._errors import NotCommitted, OutcomeUnknown

_UNSETTLED_MAX = 1_000
# The time for one settlement before the next has its turn, and the pause between two rounds.
_TURN_SECONDS = 1.0


class _Resender:
    """Belongs to one client in one process. Its thread does not keep the process alive."""

    def __init__(self) -> None:
        # By their descriptions. Each takes the time for its attempts, and removes itself once it has ended.
        self.steps: dict[str, Callable[[float], object]] = {}
        # A signal handler may settle, too.
        self._lock = threading.RLock()
        self._is_running = False

    def require_room(self) -> None:
        if len(self.steps) >= _UNSETTLED_MAX:
            message = f"{len(self.steps)} earlier settlements have no response yet, so the work was not started"
            raise NotCommitted(0, {"code": "unavailable", "message": message})

    def add(self, description: str, step: Callable[[float], object]) -> None:
        # A process that is ending can start no thread.
        with self._lock, contextlib.suppress(builtins.RuntimeError):
            self.steps[description] = step
            if not self._is_running:
                threading.Thread(target=self._run, name="holdfast-settlements", daemon=True).start()
                self._is_running = True

    def _run(self) -> None:
        while True:
            time.sleep(_TURN_SECONDS)
            self._send(math.inf)
            with self._lock:
                if not self.steps:
                    self._is_running = False
                    return

    def _send(self, deadline: float) -> None:
        for description, step in self.steps.copy().items():
            if description in self.steps and (left := deadline - time.monotonic()) > 0:
                step(min(_TURN_SECONDS, left))

    def finish(self, seconds: float) -> None:
        """Tries for so long, and then raises an error that names the rest."""
        deadline = time.monotonic() + seconds
        while self.steps and time.monotonic() < deadline:
            self._send(deadline)
            if self.steps:
                time.sleep(max(0, min(_TURN_SECONDS / 4, deadline - time.monotonic())))
        if rest := list(self.steps.copy()):
            message = f"these settlements have no response, and may be lost when the process ends: {'; '.join(rest)}"
            raise OutcomeUnknown(0, {"code": "outcome-unknown", "message": message})
