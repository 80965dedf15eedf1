"""A release's results and printed clients, as files."""

import json
from dataclasses import dataclass
from pathlib import Path

from .calls import JSON
from .clients import LANGUAGES

ROOT = Path(__file__).resolve().parents[3]
FOLDER = ROOT / "Tests/Releases/Transcript"
# What the calls in the list of accepted differences give now.
CHANGED = FOLDER / "changed.jsonl"


@dataclass(frozen=True)
class Recording:
    release: str
    # By the names of the calls that succeeded.
    results: dict[str, JSON]
    # By language.
    clients: dict[str, str]

    def write(self) -> None:
        folder = FOLDER / self.release
        folder.mkdir()
        write_results(folder / "results.jsonl", self.results)
        for language, text in self.clients.items():
            (folder / f"{language}-client.txt").write_text(text, encoding="utf-8")


def write_results(path: Path, results: dict[str, JSON]) -> None:
    lines = [json.dumps(item, ensure_ascii=False, separators=(",", ":")) for item in sorted(results.items())]
    path.write_text("".join(line + "\n" for line in lines), encoding="utf-8")


def read_results(path: Path) -> dict[str, JSON]:
    return dict(map(json.loads, path.read_bytes().splitlines()))


def read() -> list[Recording]:
    return [
        Recording(
            path.parent.name,
            read_results(path),
            {language: path.with_name(f"{language}-client.txt").read_text(encoding="utf-8") for language in LANGUAGES},
        )
        for path in sorted(FOLDER.glob("*/results.jsonl"))
    ]
