"""The list of what may fail, in which each entry names an upgrade step of the changelog."""

import json
import re
import tomllib
from dataclasses import dataclass

from . import RELEASES, ROOT, Problem

LIST = RELEASES / "upgrade-steps.toml"
PARTS = ("swift", "shell", "clients")
# Whether each example or test has passed, by its name.
Results = dict[str, bool]


@dataclass(frozen=True)
class UpgradeSteps:
    # For each part, the names of the examples and tests that must fail.
    failing: dict[str, set[str]]
    # Swift code that no longer compiles, and what a user writes instead.
    replacements: dict[str, str]

    @staticmethod
    def read() -> "UpgradeSteps":
        newest_section = (ROOT / "CHANGELOG.md").read_text().split("\n## ")[1]
        headings = re.findall(r"^#### (.*)", newest_section, re.MULTILINE)
        entries = tomllib.loads(LIST.read_text())
        for heading, entry in entries.items():
            if heading not in headings:
                raise Problem(f"{LIST.name} names a step that the changelog's first section lacks: #### {heading}")
            if unknown := entry.keys() - {*PARTS, "replace"}:
                raise Problem(f"{LIST.name} has the unknown key {min(unknown)}. Use {', '.join(PARTS)} or replace.")
        return UpgradeSteps(
            failing={part: {name for entry in entries.values() for name in entry.get(part, [])} for part in PARTS},
            replacements={old: new for entry in entries.values() for old, new in entry.get("replace", [])},
        )

    def judge(self, part: str, results: Results) -> list[str]:
        """Returns a message for each result that the list does not predict."""
        listed = self.failing[part]
        failed = {name for name, has_passed in results.items() if not has_passed}
        groups = {
            "fails. Repair that, or list it under its upgrade step in": failed - listed,
            "passes, so remove it from": (listed & results.keys()) - failed,
            "has not run, but is listed in": listed - results.keys(),
        }
        return [
            f"{part}: {json.dumps(name, ensure_ascii=False)} {verdict} {LIST.name}"
            for verdict, names in groups.items()
            for name in sorted(names)
        ]
