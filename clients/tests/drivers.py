"""Runs a client in a process of its own. `driver.py` and `driver.ts` take the same calls, as lines of JSON."""

from __future__ import annotations

import json
import os
import select
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any

# A line for the driver. Options have Python's names, and times are in seconds.
Call = dict[str, Any]

# Values that JSON lacks.
NAN = {"$": "NaN"}
INFINITY = {"$": "Infinity"}
NO_KEY = {"$": "NO_KEY"}
A_SET = {"$": "set"}
# The key of the last OutcomeUnknown.
ERROR_KEY = {"$": "error key"}

# Where tools/system/clients has installed the npm package and compiled `driver.ts`.
APPLICATION = Path(os.environ["CLIENTS_APPLICATION"])
NODE = ["node", "--require", str(Path(__file__).with_name("clock.cjs")), str(APPLICATION / "driver.js")]
COMMANDS = {
    "python": [sys.executable, str(Path(__file__).with_name("driver.py")), "blocking"],
    "asyncio": [sys.executable, str(Path(__file__).with_name("driver.py")), "asyncio"],
    "typescript": [*NODE, "fetch"],
    "node-http": [*NODE, "node:http"],
}
ANSWER_SECONDS = 120
TICK_MILLISECONDS = 20


class Driver:
    """The client's clock counts round trips between its process and this one, in which the mocks run.

    So it stands still while either gets no processor, and a busy machine does not make a mock look silent.
    """

    def __init__(self, name: str, has_real_clock: bool = False) -> None:
        self.name = name
        self._clock, theirs = socket.socketpair()
        self._has_real_clock = has_real_clock
        clock = {} if has_real_clock else {"CLOCK_SOCKET": str(theirs.fileno())}
        with theirs:
            self._process = subprocess.Popen(
                COMMANDS[name],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                env=os.environ | clock,
                pass_fds=[theirs.fileno()],
            )
        self._clock.settimeout(ANSWER_SECONDS)

    def _tick(self) -> None:
        if not self._has_real_clock:
            self._clock.sendall(bytes([TICK_MILLISECONDS]))
            self._clock.recv(1)

    def call(self, call: Call) -> Any:
        """The result, or the error as "NAME STATUS CODE", or "invalid" for a call that the client refuses."""
        assert self._process.stdin and self._process.stdout
        self._process.stdin.write(json.dumps(call).encode() + b"\n")
        self._process.stdin.flush()
        for _ in range(ANSWER_SECONDS * 1_000 // TICK_MILLISECONDS):
            self._tick()
            if select.select([self._process.stdout], [], [], TICK_MILLISECONDS / 1_000)[0]:
                break
        else:
            self._process.kill()
            raise TimeoutError(f"{self.name} has not answered {call['call']} in {ANSWER_SECONDS} s")
        line = self._process.stdout.readline()
        assert line, f"{self.name} has ended in {call['call']}"
        return json.loads(line)

    def close(self) -> None:
        with self._process, self._clock:
            self._process.kill()


def javascript(program: str, url: str) -> str:
    """Runs a program that has `assert`, `isRefused`, `url` and a `client`. Returns its output and warnings."""
    start = """
        import assert from "node:assert/strict";
        import { Client, isRefused } from "holdfast";
        const url = process.argv[1];
        const client = new Client(url);"""
    command = ["node", "--input-type=module", "--eval", start + program, url]
    ended = subprocess.run(command, cwd=APPLICATION, capture_output=True, text=True, timeout=ANSWER_SECONDS)
    assert ended.returncode == 0, ended.stderr
    return ended.stdout + ended.stderr


def client(urls: str | list[str], **options: Any) -> Call:
    return {"call": "client", "urls": urls, "options": options}


def add(body: Any = None, id: Any = "a", **options: Any) -> Call:
    return {"call": "add", "id": id, "body": body or {"by": 1}, "options": options}


def transfer(id: str, also: dict[str, Any], **options: Any) -> Call:
    """Takes 1 from a ledger, and gives its balance."""
    return {"call": "transfer", "id": id, "body": {"by": -1, "also": [also]}, "options": options}


def entity(call: str, id: Any = "a", **options: Any) -> Call:
    """`balance`, `state`, `history` or `erase`."""
    return {"call": call, "id": id, "options": options}


def kind(call: str, **options: Any) -> Call:
    """`aggregate`, `entities`, `events`, or `follow` for two events. The last three give ids."""
    return {"call": call, "options": options}


def batch(*commands: Call) -> Call:
    """Prepares and sends the commands; without any, sends the same objects again. Always gives all results."""
    return {"call": "batch", "commands": commands}


def atomic(*commands: Call, **options: Any) -> Call:
    """Sends calls of `add` or `balance` as one atomic request."""
    return {"call": "atomic", "commands": commands, "options": options}


def together(*calls: Call) -> Call:
    """Makes the calls at once, from as many threads or tasks."""
    return {"call": "together", "commands": calls}


def reserve(*ids: str, **options: Any) -> Call:
    """Opens a reservation of 100 credits on each ledger, and sets that cost."""
    return opened({id: {"by": -100, "min": 0} for id in ids}, **options)


def opened(estimates: dict[str, Any], **options: Any) -> Call:
    cost = {id: abs(estimate["by"]) for id, estimate in estimates.items()}
    return {"call": "reserve", "estimates": estimates, "commands": [hold("assign", cost=cost)], "options": options}


def block(estimates: dict[str, Any], *work: Call, **options: Any) -> Call:
    """Sets the estimates as the cost in a `reserve` block, makes the calls of `work`, and gives the final state."""
    call = opened(estimates, **options)
    return call | {"call": "block", "commands": [*call["commands"], *work]}


def hold(call: str, **members: Any) -> Call:
    """For the last reservation: `settle`, `release`, `assign` the members, `append` to `also`, or get its `status`.

    `count` adds 1 to the cost of the ledger "a", in place. `fail` raises an exception. `receipt` gives the balance
    in the receipt. `standing` gives what remains of the limit of the ledger `id`, and whether its window is running.
    """
    return {"call": call, "options": members}


def start_counting(prefix: str, callers: int) -> Call:
    """Adds 1 to each of 20 counters in turn, from so many threads or tasks. So every node owns some of them."""
    return {"call": "start", "prefix": prefix, "callers": callers}


def answered(count: int) -> Call:
    """Waits until so many more of those calls have ended."""
    return {"call": "answered", "count": count}


def stop_counting() -> Call:
    """Gives the end, the duration and the result of each call."""
    return {"call": "stop"}
