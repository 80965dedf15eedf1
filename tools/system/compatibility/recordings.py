"""A release's results and printed clients, as files."""

import json
from dataclasses import dataclass
from pathlib import Path

from .calls import JSON
from .clients import LANGUAGES

ROOT = Path(__file__).resolve().parents[3]
FOLDER = ROOT / "Tests/Releases/Transcript"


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
        lines = [json.dumps(item, ensure_ascii=False, separators=(",", ":")) for item in sorted(self.results.items())]
        (folder / "results.jsonl").write_text("\n".join(lines) + "\n", encoding="utf-8")
        for language, text in self.clients.items():
            (folder / f"{language}-client.txt").write_text(text, encoding="utf-8")


def read() -> list[Recording]:
    return [
        Recording(
            path.parent.name,
            dict(map(json.loads, path.read_bytes().splitlines())),
            {language: path.with_name(f"{language}-client.txt").read_text(encoding="utf-8") for language in LANGUAGES},
        )
        for path in sorted(FOLDER.glob("*/results.jsonl"))
    ]
