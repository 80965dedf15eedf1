"""Starts programs and threads, and writes what it does to the transcript."""

import functools
import json
import os
import shlex
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.processes import Process

from .verdict import Judge


@dataclass(frozen=True)
class Result:
    words: Sequence[str]
    code: int
    output: str
    errors: str

    @property
    def lines(self) -> list[Any]:
        """What `--json` has printed."""
        return [json.loads(line) for line in self.output.split("\n") if line]

    @property
    def json(self) -> Any:
        return self.lines[-1]

    @property
    def error_code(self) -> str | None:
        for line in self.errors.split("\n"):
            if line.startswith('{"error"'):
                return str(json.loads(line)["error"]["code"])
        return None

    def __str__(self) -> str:
        return f"`{shlex.join(self.words)[:200]}` ended with {self.code}: {(self.errors + self.output).strip()[:900]}"


class Service:
    """A program that runs until it is stopped. Its output goes to NAME.out and NAME.log."""

    def __init__(self, judge: Judge, name: str) -> None:
        self.judge = judge
        self.name = name
        # Whether it would be wrong for the process to end.
        self.must_run = False
        # Held by the thread that stops, pauses or changes it.
        self.lock = threading.RLock()
        self.process: Process | None = None

    def launch(self, words: Sequence[str], variables: Mapping[str, str] | None = None) -> None:
        variables = variables or {}
        prefix = "".join(f"{name}={shlex.quote(value)} " for name, value in variables.items())
        self.judge.note(f"{prefix}{shlex.join(words)} & {self.name}=$!")
        with open(f"{self.name}.out", "w") as output:
            self.process = Process(words, Path(f"{self.name}.log"), stdout=output, env={**os.environ, **variables})

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    @property
    def exit_code(self) -> int | None:
        return self.process.poll() if self.process else None

    @property
    def last_words(self) -> str:
        with open(f"{self.name}.log", errors="replace") as log:
            return f"{self.name} ended with {self.exit_code}: {' '.join(log.readlines()[-2:]).strip()[-700:]}"

    def send(self, number: signal.Signals) -> None:
        if self.process and self.is_running:
            self.judge.note(f"kill -{number.name[3:]} ${self.name}")
            self.process.send_signal(number)

    def end(self, number: signal.Signals = signal.SIGKILL) -> None:
        self.must_run = False
        self.send(number)
        self.judge.eventually("processes-live", lambda: f"{self.name} does not end" if self.is_running else None)

    def pause(self, seconds: float) -> None:
        self.send(signal.SIGSTOP)
        time.sleep(seconds)
        self.send(signal.SIGCONT)


@dataclass(frozen=True)
class Interruption:
    after_seconds: float
    # Without a pause, the program is killed.
    pause_seconds: float | None = None

    def applied_to(self, command: str) -> str:
        """As a person would type it."""
        if self.pause_seconds is None:
            return f"timeout -s KILL {self.after_seconds:.3f} {command}"
        pause = f"kill -STOP $!; sleep {self.pause_seconds}; kill -CONT $!"
        return f"{command} & sleep {self.after_seconds:.3f}; {pause}; wait $!"


def execute(words: Sequence[str], seconds: float, interruption: Interruption | None = None) -> Result:
    """Runs a program, and kills it if it takes longer than `seconds`."""
    with subprocess.Popen(
        words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, encoding="utf-8"
    ) as process:
        if interruption and interruption.pause_seconds is None:
            seconds = interruption.after_seconds
        elif interruption and interruption.pause_seconds:
            time.sleep(interruption.after_seconds)
            process.send_signal(signal.SIGSTOP)
            time.sleep(interruption.pause_seconds)
            process.send_signal(signal.SIGCONT)
        try:
            output, errors = process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            process.kill()
            output, errors = process.communicate()
    return Result(words, process.returncode, output, errors)


def shell(judge: Judge, command: str) -> None:
    """Files are changed by other processes, because closing a database here would drop SQLite's locks on it."""
    judge.note(command)
    subprocess.run(command, shell=True, check=True)


@functools.cache
def own_mounts() -> list[str]:
    """The words that run a program with mounts of its own; none if this system does not allow that."""
    words = ["unshare", "--mount", *([] if os.geteuid() == 0 else ["--map-root-user"])]
    works = shutil.which("unshare") and subprocess.run([*words, "true"], capture_output=True).returncode == 0
    return words if works else []


def may_mount() -> bool:
    """Whether the runner has started this life with `own_mounts`."""
    return "LIFE_HAS_OWN_MOUNTS" in os.environ


def in_background(work: Callable[[], object]) -> threading.Thread:
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread


def at_once(*works: Callable[[], object]) -> None:
    others = [in_background(work) for work in works[1:]]
    for work in works[:1]:
        work()
    for thread in others:
        thread.join()
