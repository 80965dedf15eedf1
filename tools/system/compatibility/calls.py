"""What a call is, and when two results are the same."""

import hashlib
import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

JSON: TypeAlias = Any

# These errors are answers that programs rely on. Any other failure may become a success in a later release.
ANSWERS = {"refused", "revision-mismatch", "count-mismatch"}

# Members that depend on clocks, chance or other calls, or are worded for people. Only their types are compared.
VARYING = {
    *("index", "term", "position", "recordedAt", "requestID", "expiresAt", "until", "call"),
    *("clean", "pending", "message", "notes"),
}


class Failed(Exception):
    """The call was not accepted. `how` is the part that programs rely on, such as the exit code."""

    def __init__(self, how: str, message: str) -> None:
        super().__init__(f"{how}: {message}")
        self.how = how


@dataclass(frozen=True)
class Call:
    name: str
    # Takes the id that `@` stands for.
    perform: Callable[[str], JSON]
    # The release whose printed client makes the call; empty for the program under test.
    client: str = ""

    @property
    def is_writing(self) -> bool:
        return "@" in self.name

    def result(self) -> JSON | Failed:
        own = "x" + hashlib.sha256((self.client + self.name).encode()).hexdigest()[:12]
        try:
            return json.loads(json.dumps(self.perform(own)).replace(own, "@"), object_hook=_masked)
        except Failed as failure:
            return failure


def _type_of(value: JSON) -> str:
    return "<number>" if type(value) in (int, float) else f"<{type(value).__name__}>"


def _masked(members: dict[str, JSON]) -> dict[str, JSON]:
    return {name: _type_of(value) if name in VARYING else value for name, value in members.items()}


def parsed(text: str) -> JSON:
    try:
        return json.loads(text)
    except ValueError:
        return text


def shape(value: JSON, name: str = "") -> JSON:
    """The names, types and booleans of a result whose other values vary. A list is represented by its first item."""
    if name in ("problems", "settled"):
        # These depend on the machine's load.
        return _type_of(value)
    if isinstance(value, dict):
        return {key: shape(member, key) for key, member in value.items()}
    if isinstance(value, list):
        return [shape(item) for item in value[:1]]
    # `Call.result` masks the varying members.
    return value if isinstance(value, bool) or name in VARYING else _type_of(value)


def is_kept(old: JSON, new: JSON) -> bool:
    """Whether the results are equal, apart from new members of objects."""
    if type(old) is not type(new):
        return False
    if isinstance(old, dict):
        return all(name in new and is_kept(value, new[name]) for name, value in old.items())
    if isinstance(old, list):
        return len(old) == len(new) and all(map(is_kept, old, new))
    return bool(old == new)
