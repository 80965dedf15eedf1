"""Generates idempotency keys, in the form `auto~SECONDS-RANDOM`."""

from __future__ import annotations

import os
import re
import time

from ._attempts import _Command

# A shard remembers a key that begins with this mark for only ten minutes.
_KEY_MARK = "auto~"
_KEY_SECONDS = 600
_GENERATED_KEY = re.compile(rf"{_KEY_MARK}(\d+)")
_KEY_EXPIRED = (
    "this generated key is more than ten minutes old, and the shard does not know it. The command was not sent again,"
    " because its first attempt may have taken effect. Look at the entity's history. For retries after that long,"
    " choose the key yourself"
)


def _new_key() -> str:
    return f"{_KEY_MARK}{int(time.time())}-{os.urandom(10).hex()}"


def _combined_key(keys: list[str]) -> str:
    """The same generated keys give the same result in any order. It is as old as the oldest of them."""
    parts = [key.removeprefix(_KEY_MARK).split("-") for key in keys]
    seconds = min((int(each) for each, _ in parts), default=0)
    return f"{_KEY_MARK}{seconds}-{sum(int(each, 16) for _, each in parts):x}"


def _may_be_forgotten(command: _Command) -> bool:
    """Whether the command may have been sent before, under a generated key that the shard no longer has to know."""
    has_begun = command.is_handed_over or command.may_have_happened
    generated = _GENERATED_KEY.match(command.identity[2] or "") if has_begun else None
    if generated is None:
        return False
    began = int(generated[1]) if command.is_handed_over or command.sent_at is None else command.sent_at
    return time.time() - began > _KEY_SECONDS
