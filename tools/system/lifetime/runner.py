"""Runs a plan in a process group and a folder of its own, and reports a failure."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.nodes import environment_without_settings

from .plan import Plan
from .processes import own_mounts
from .verdict import CLAIMS, Breach, Verdict

_CUSTOMER_LINES_MAX = 25


@dataclass(frozen=True)
class Run:
    plan: Plan
    folder: Path
    verdict: Verdict
    seconds: float

    def discard(self) -> None:
        shutil.rmtree(self.folder, ignore_errors=True)

    def report(self, failure: Breach) -> str:
        steps = [f"  {number}. {step}" for number, step in enumerate(self.plan.steps[: failure.step], 1)]
        return "\n".join(
            [
                f"✘ Seed {self.plan.seed} breaks “{failure.claim}”: {CLAIMS[failure.claim]}",
                f"  {failure.message}",
                "Steps:",
                *steps,
                "Commands:",
                *(f"  {line}" for line in self._commands(failure)),
                f"All commands are in {self.folder}/transcript.sh, beside the logs and journals.",
                f"Repeat it with: tools/system/lifetime/run --replay {self.folder}/plan.json",
            ]
        )

    def _commands(self, failure: Breach) -> list[str]:
        """The operator's, and the last ones of customers to an entity that the failure names."""
        lines = (self.folder / "transcript.sh").read_text().splitlines()
        names = re.findall(r"\b(?:account|order|counter)/[a-z]+\d*-?", failure.message)
        named = [line for line in lines if line.startswith("curl") and any(name in line for name in names)]
        shown = set(named[-_CUSTOMER_LINES_MAX:])
        return [line for line in lines if line in shown or not line.startswith("curl")]


class Runner:
    def __init__(self, programs: Path, earlier: Path | None, patience: float, ignoring: Sequence[str]) -> None:
        self._links = {"bin": programs, **({"earlier": earlier} if earlier else {})}
        self._words = [*own_mounts(), sys.executable, "-B", "-m", "lifetime.living", str(patience), *ignoring]
        self._lives: set[subprocess.Popen[bytes]] = set()
        self._is_interrupted = False

    def run(self, plan: Plan) -> Run:
        folder = Path(tempfile.mkdtemp(prefix=f"holdfast-life-{plan.seed}-"))
        (folder / "plan.json").write_text(plan.to_json())
        for name, target in self._links.items():
            (folder / name).symlink_to(target.resolve())
        variables = environment_without_settings()
        # The directories of this package and of `harness`.
        variables["PYTHONPATH"] = os.pathsep.join(map(str, Path(__file__).parents[1:3]))
        variables |= {"LIFE_HAS_OWN_MOUNTS": "1"} if own_mounts() else {}
        began = time.monotonic()
        with subprocess.Popen(
            self._words, cwd=folder, env=variables, stdin=subprocess.PIPE, start_new_session=True
        ) as life:
            self._lives.add(life)
            if not self._is_interrupted:
                life.wait()
            self._lives.discard(life)
            self._kill(life)
        run = Run(plan, folder, Verdict.read(folder), time.monotonic() - began)
        if self._is_interrupted:
            run.discard()
            raise InterruptedError
        return run

    def interrupt(self) -> None:
        self._is_interrupted = True
        for life in list(self._lives):
            self._kill(life)

    @staticmethod
    def _kill(life: subprocess.Popen[bytes]) -> None:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(life.pid, signal.SIGKILL)
