"""A release's results and printed clients, as one archive for each release."""

import io
import json
import tarfile
from dataclasses import dataclass
from pathlib import Path

from .calls import JSON
from .clients import LANGUAGES

ROOT = Path(__file__).resolve().parents[3]
FOLDER = ROOT / "Tests/Releases/Transcript"
SUFFIX = ".tar.gz"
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
        files = {f"{language}-client.txt": text for language, text in self.clients.items()}
        files["results.jsonl"] = encode_results(self.results)
        with tarfile.open(archive_of(self.release), "x:gz") as archive:
            for name, text in sorted(files.items()):
                content = text.encode()
                member = tarfile.TarInfo(name)
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))


def archive_of(release: str) -> Path:
    return FOLDER / f"{release}{SUFFIX}"


def encode_results(results: dict[str, JSON]) -> str:
    lines = [json.dumps(item, ensure_ascii=False, separators=(",", ":")) for item in sorted(results.items())]
    return "".join(line + "\n" for line in lines)


def decode_results(content: bytes) -> dict[str, JSON]:
    return dict(map(json.loads, content.splitlines()))


def read_archive(path: Path) -> Recording:
    with tarfile.open(path) as archive:
        files = {member.name: file.read() for member in archive if (file := archive.extractfile(member))}
    clients = {language: files[f"{language}-client.txt"].decode() for language in LANGUAGES}
    return Recording(path.name.removesuffix(SUFFIX), decode_results(files["results.jsonl"]), clients)


def read() -> list[Recording]:
    """Oldest first. As strings, 0.10.0 would sort before 0.4.0."""
    found = [read_archive(path) for path in FOLDER.glob(f"*{SUFFIX}")]
    return sorted(found, key=lambda recording: [int(part) for part in recording.release.split(".")])
