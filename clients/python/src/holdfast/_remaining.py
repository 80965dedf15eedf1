"""Computes what a limit still allows."""

from __future__ import annotations

from typing import Any


def _remaining(command: Any, figures: Any) -> int | None:
    """None unless the command has a limit that its amount moves towards. Holds that move towards it count too.

    `figures` is a counter's balance, or a ledger's reply or refusal.
    """
    if not isinstance(figures, dict):
        figures = {"balance": figures}
    try:
        balance, held = figures["balance"], figures.get("held", 0)
        net = figures.get("available", balance) - balance
        if command["by"] < 0:
            return max(0, int(balance + (net - held) // 2 - command["min"]))
        return max(0, int(command["max"] - balance - (net + held) // 2))
    except (TypeError, LookupError):
        return None
