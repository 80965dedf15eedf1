"""Runs lines of the guides in a folder of their own, with `holdfast` and this Python in the path."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

# As `--seconds` or `--grace` of a workload that ends by itself. Only a hang takes so long.
UNTIL_IT_ENDS = 600


class Shell:
    def __init__(self, folder: Path, program: str) -> None:
        self.folder = folder
        (folder / "holdfast").symlink_to(program)
        path = os.pathsep.join([str(folder), str(Path(sys.executable).parent), os.environ["PATH"]])
        self.environment = os.environ | {"PATH": path, "TMPDIR": str(folder)}

    def require_faults(self, count: int, *, keeps_sending: bool = False) -> None:
        """Makes `crash-test --run` wait for the first request, and go on for so many faults even if its time is over.

        `keeps_sending`: it also extends `--grace` until the next request.
        """
        self.environment["HOLDFAST_CRASH_TEST_MINIMUM"] = f"{count}:{int(keeps_sending)}"

    def start(self, line: str) -> subprocess.Popen[str]:
        words = ["sh", "-c", f"exec {line.strip()} --json"]
        return subprocess.Popen(words, cwd=self.folder, env=self.environment, stdout=subprocess.PIPE, text=True)

    def run(self, line: str) -> Any:
        process = self.start(line)
        report = json.loads(process.communicate(timeout=UNTIL_IT_ENDS)[0])
        assert process.returncode == (0 if report["passed"] else 1), report
        return report

    def leftovers(self) -> list[str]:
        """The processes that work in the folder."""
        return [link.parent.name for link in Path("/proc").glob("[0-9]*/cwd") if _leads_to(link, self.folder)]


def _leads_to(link: Path, folder: Path) -> bool:
    try:
        return link.readlink() == folder
    except OSError:
        return False
