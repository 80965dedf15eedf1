"""Finds commands and settings that the lifetime test neither uses nor excuses in exceptions.txt."""

import ast
import re
from pathlib import Path

_PACKAGE = Path(__file__).parent
_REFERENCE = _PACKAGE.parents[2] / "docs" / "reference"
# These are called with the name of a command.
_RUNNERS = {"run", "look", "attempt", "operate", "operate_on_files", "line", "make"}


def _offered() -> set[str]:
    """`ReferenceTests` keeps these pages equal to what the program has."""
    index = (_REFERENCE / "commands.md").read_text()
    groups = re.findall(r"^- `([a-z-]+)`: .*?(?: Subcommands: (.*))?$", index, re.MULTILINE)
    commands = {f"{group} {name}".strip() for group, names in groups for name in re.findall("[a-z-]+", names) or [""]}
    # Of the commands with subcommands, only `node` also runs by itself.
    commands.add("node")
    settings = re.findall(r"^- `([a-z][a-z0-9-]*)` \((.*?)\):", (_REFERENCE / "settings.md").read_text(), re.MULTILINE)
    # The option of a list has no `s`.
    return {*commands, *(f"--{name.removesuffix('s') if '…' in values else name}" for name, values in settings)}


def _texts(tree: ast.AST) -> set[str]:
    return {node.value for node in ast.walk(tree) if isinstance(node, ast.Constant) and isinstance(node.value, str)}


def _used() -> set[str]:
    used: set[str] = set()
    for path in _PACKAGE.rglob("*.py"):
        tree = ast.parse(path.read_text())
        used |= {text for text in _texts(tree) if text.startswith("--") and path.name != "__main__.py"}
        for node in ast.walk(tree):
            if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in _RUNNERS:
                used |= _texts(node)
    return used


def problems() -> list[str]:
    lines = [line for line in (_PACKAGE / "exceptions.txt").read_text().splitlines() if line and line[0] != "#"]
    reasons = {name: line.partition(": ")[2] for line in lines for name in line.partition(": ")[0].split(", ")}
    offered, used = _offered(), _used()
    return [
        *(
            f"`{name}` is neither in the lifetime test nor in its exceptions.txt"
            for name in offered - used - set(reasons)
        ),
        *(f"`{name}` is in exceptions.txt, but the test uses it" for name in used & set(reasons)),
        *(f"`{name}` is in exceptions.txt, but no command or setting" for name in set(reasons) - offered),
        *(f"`{name}` has no reason in exceptions.txt" for name, reason in reasons.items() if not reason),
    ]
