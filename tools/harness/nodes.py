"""Holdfast nodes: their command line, their start, their HTTP API and their journal."""

import contextlib
import http.client
import json
import os
import signal
import sqlite3
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from .ports import LOOPBACK
from .processes import Process


class NotStarted(Exception):
    """A node has ended before it was ready."""


@dataclass(frozen=True)
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes


@dataclass
class Node:
    """A node that keeps its data directory and addresses over restarts. Its log is beside that directory."""

    # The binary, after any command that wraps it, such as `prlimit`.
    program: Sequence[object]
    data: Path
    address: str
    # None turns HTTP off.
    http: str | None = None
    seeds: Sequence[str] = ()
    options: Sequence[object] = ()
    process: Process = field(init=False, repr=False, compare=False)

    @property
    def command(self) -> list[str]:
        words = [*self.program, "node", "--data", self.data, "--listen", self.address]
        words += ["--http", self.http] if self.http else []
        words += [word for seed in self.seeds for word in ("--seed", seed)]
        return list(map(str, [*words, *self.options]))

    @property
    def log(self) -> Path:
        return Path(f"{self.data}.log")

    def start(self) -> None:
        """Does not wait until the node is ready, which may take other nodes."""
        self.process = Process(self.command, self.log)

    def kill(self) -> None:
        self.process.stop(signal.SIGKILL)

    def is_ready(self, timeout: float) -> bool:
        """Asks over HTTP."""
        with contextlib.suppress(OSError):
            return self.request("GET", "/readyz", timeout=timeout).status == 200
        return False

    def request(self, method: str, path: str, document: object = None, *, timeout: float) -> Response:
        """Sends `document` as JSON, unless it is None."""
        if not self.http:
            raise ValueError(f"the node at {self.address} does not serve HTTP")
        if document is None:
            return request(self.http, method, path, timeout=timeout)
        headers = {"Content-Type": "application/json"}
        return request(self.http, method, path, json.dumps(document).encode(), headers, timeout=timeout)


@contextlib.contextmanager
def on_any_ports(
    program: object, data: Path, options: Sequence[object], ending: signal.Signals, **popen_options: Any
) -> Iterator[tuple[subprocess.Popen[bytes], str, str]]:
    """Runs a node on ports that the system chooses. Once it is ready, yields its process, address and HTTP address.

    The node logs to standard error. If it still runs at the end of the block, it gets the signal `ending`.
    """
    command = Node([program], data, f"{LOOPBACK}:0", f"{LOOPBACK}:0", options=["--json", *options]).command
    with subprocess.Popen(command, stdout=subprocess.PIPE, **popen_options) as process:
        try:
            if not process.stdout or not (line := process.stdout.readline()):
                raise NotStarted(" ".join(command))
            announcement = json.loads(line)
            yield process, announcement["address"], announcement["http"]
        finally:
            process.send_signal(ending)


def says_ready(output: str) -> bool:
    """Whether a node's output has the line that it prints when it is ready."""
    return "ready" in output.splitlines()


def environment_without_settings() -> dict[str, str]:
    """This process's environment without Holdfast's variables, which could lead a test to a real cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST")}


def request(
    address: str,
    method: str,
    path: str,
    body: bytes | None = None,
    headers: Mapping[str, str] | None = None,
    *,
    timeout: float | None,
) -> Response:
    """Makes one attempt on a new connection, and ignores the proxies that the environment names."""
    with contextlib.closing(http.client.HTTPConnection(address, timeout=timeout)) as connection:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read())


def read_only(database: str | Path, timeout: float = 5) -> contextlib.closing[sqlite3.Connection]:
    """Opens a journal or a backup. `timeout` is how long a statement waits for a lock."""
    return contextlib.closing(sqlite3.connect(f"file:{database}?mode=ro", uri=True, timeout=timeout))
