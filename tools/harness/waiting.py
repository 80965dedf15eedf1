"""Polling within a time limit. All times are in seconds."""

import time
from collections.abc import Callable, Iterator


def attempts(seconds: float, pause: float) -> Iterator[None]:
    """Yields at once, and again after each pause, until an attempt ends after the limit."""
    limit = time.monotonic() + seconds
    while True:
        yield
        if time.monotonic() > limit:
            return
        time.sleep(pause)


def slowing_attempts(seconds: float, pause: float, pause_max: float) -> Iterator[None]:
    """Yields after growing pauses. The last attempt begins after the limit, however long an attempt takes."""
    limit = time.monotonic() + seconds
    while time.monotonic() < limit:
        yield
        time.sleep(pause)
        pause = min(pause * 1.5, pause_max)
    yield


def eventually(condition: Callable[[], object], seconds: float, pause: float) -> bool:
    """Returns whether the condition became true in time."""
    return any(condition() for _ in attempts(seconds, pause))


def wait_until(what: str, condition: Callable[[], object], pause: float = 0.02, seconds: float = 60) -> None:
    """Raises an error that names `what` unless the condition becomes true in time."""
    if not eventually(condition, seconds, pause):
        raise RuntimeError(f"waited {seconds:,} s for {what}")
