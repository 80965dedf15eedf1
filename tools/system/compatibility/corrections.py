"""The list of accepted differences, and its copy in the compatibility reference."""

import re
import tomllib
from dataclasses import dataclass

from .recordings import FOLDER, ROOT

LIST = FOLDER / "corrections.toml"
PAGE = ROOT / "docs/reference/compatibility.md"

# The header by which each part's table is found on the page.
TABLES = {
    "correction": "| Release | Call | What was wrong | What happens now |",
    "known-break": "| Release | Call | What used to happen | What happens now |",
}


@dataclass(frozen=True)
class Entry:
    part: str
    releases: list[str]
    what: str
    before: str
    now: str
    calls: list[str]

    @property
    def row(self) -> str:
        cells = [", ".join(self.releases), self.what, self.before, self.now]
        return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"


def read() -> list[Entry]:
    parts = tomllib.loads(LIST.read_text(encoding="utf-8"))
    if unknown := parts.keys() - TABLES.keys():
        raise SystemExit(f"{LIST.name} has entries of the unknown kind {min(unknown)}. Use {' or '.join(TABLES)}.")
    return [Entry(part, **fields) for part, entries in parts.items() for fields in entries]


def matches(pattern: str, name: str) -> bool:
    """`…` stands for any text, as calls have `*` and `?` themselves."""
    return re.fullmatch(".*".join(map(re.escape, pattern.split("…"))), name) is not None


def page(entries: list[Entry]) -> str:
    """The compatibility reference as it should be."""
    text = PAGE.read_text(encoding="utf-8")
    for part, header in TABLES.items():
        table = re.search(re.escape(header) + r"\n\|.*\n((?:\|.*\n)*)", text)
        if not table:
            raise SystemExit(f"{PAGE.name} needs a table with the header {header}")
        rows = "".join(entry.row for entry in entries if entry.part == part)
        text = text[: table.start(1)] + rows + text[table.end(1) :]
    return text
