"""Ports on the loopback address.

A node whose address may change at each start needs no free port: `nodes.on_any_ports` has no race with other processes.
Other tests that run side by side should use a `PortBlock`. `free_ports` is for tools that have the machine alone.
"""

import contextlib
import socket
from collections.abc import Sequence

LOOPBACK = "127.0.0.1"


def free_ports(count: int) -> list[int]:
    """Distinct ports that are free now. The system may give them to another process before the caller binds them."""
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server((LOOPBACK, 0))).getsockname()[1] for _ in range(count)]


def accepts(port: int) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex((LOOPBACK, port)) == 0


class PortBlock:
    """A block of ports below those that the system assigns. Holding its first port reserves it."""

    _FIRST, _END, _SIZE = 10_000, 20_000, 250

    def __init__(self) -> None:
        for first in range(self._FIRST, self._END, self._SIZE):
            if reservation := self._bind(first):
                self._reservation, self._first, self._last = reservation, first, first
                return
        raise OSError("all blocks of ports are taken")

    @staticmethod
    def _bind(port: int) -> socket.socket | None:
        try:
            return socket.create_server((LOOPBACK, port))
        except OSError:
            return None

    def take(self, used: Sequence[int] = ()) -> int:
        """Cycles through the block, so that an address stays unused for long before another node gets it."""
        while True:
            self._last = self._first + 1 + (self._last - self._first) % (self._SIZE - 1)
            if self._last not in used and (probe := self._bind(self._last)):
                probe.close()
                return self._last
