"""A worker that follows the accounts with the bank's generated client, and keeps its position itself.

python3 follower.py NOTES URL,URL…
"""

import importlib
import sys
from pathlib import Path


def follow(notes: Path, urls: list[str]) -> None:
    sys.path.insert(0, ".")
    client = importlib.import_module("bank").Client(urls)
    positions = [line.split()[1] for line in notes.read_text().splitlines() if line.startswith("position ")]
    with notes.open("a", buffering=1) as file:
        for event in client.account.follow(after=positions[-1] if positions else None):
            file.write(f"{event['id']} {event['revision']}\n")
            if "position" in event:
                file.write(f"position {event['position']}\n")


if __name__ == "__main__":
    follow(Path(sys.argv[1]), sys.argv[2].split(","))
