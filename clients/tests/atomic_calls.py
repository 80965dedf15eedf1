"""Crash-tests service.py. `tools/system/clients PROGRAM --crash SEED…` runs it.

Every call has two overlapping attempts, which list their ledgers in random orders. Some of their readers hang up.
"""

import contextlib
import http.client
import json
import os
import random
import shutil
import socket
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from holdfast import Client
from shell import UNTIL_IT_ENDS, Shell

ORGS = ["acme", "zeta", "nova"]
CALLS_EACH = 60
CREDIT = 1_000
# A run mostly waits.
SIMULTANEOUS_RUNS = 5
# The faults of the service's six roles can outlast the timeout of `Shell.run`, so they must end early enough for the
# remaining calls and the checks.
FAULT_SECONDS = UNTIL_IT_ENDS - 180
# With the default faults, `withhold` uses up that time before `away` begins. Named faults come first, and a run that
# misses one fails.
FAULTS = "kill,workload,killall,errors,withhold,lag,away"


def cost(call: int) -> int:
    """The service's work fails for an empty prompt."""
    return call % 7


def attempt(port: int, org: str, call: int, patience: float | None) -> None:
    """Retries until the call has finished, or hangs up after `patience` seconds."""
    while True:
        time.sleep(0.3)
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=300)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("POST", f"/chat/{org}/user{call}?call={call}&day=2026-12-31&prompt={'x' * cost(call)}")
            if patience is not None:
                time.sleep(patience)
                return
            status = connection.getresponse().status
            if status == (200 if cost(call) else 502):
                return
            assert status == 500, (org, call, status)


def call_all(client: Client, port: int, seed: str) -> None:
    def customer(org: str) -> None:
        dice = random.Random(f"{seed}-{org}")
        client.ledger(f"credit:@{org}").add({"by": CREDIT}, key="top-up")
        for call in range(CALLS_EACH):
            other = threads.submit(attempt, port, org, call, dice.choice([None, dice.uniform(0, 0.15)]))
            attempt(port, org, call, None)
            other.result()

    with ThreadPoolExecutor(2 * len(ORGS)) as threads:
        list(threads.map(customer, ORGS))


def check(client: Client) -> None:
    deadline = time.monotonic() + 120
    while client.ledger.aggregate(sum="held")["sum"]:
        assert time.monotonic() < deadline, "a hold stays open"
        time.sleep(0.2)
    expected = [
        (id, str(call), sign * cost(call))
        for org in ORGS
        for call in filter(cost, range(CALLS_EACH))
        for id, sign in [(f"credit:@{org}", -1), (f"quota:@{org}:2026-12", 1), (f"quota:@{org}:user{call}:2026-12", 1)]
    ]
    settled = [event for event in client.ledger.events() if event["type"] == "settled"]
    charges = [(event["id"], event["requestID"].rpartition(":")[2], event["data"]["by"]) for event in settled]
    assert sorted(charges) == sorted(expected), (len(charges), len(expected), set(charges) ^ set(expected))


def passes(program: str, seed: str) -> bool:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as directory:
        shell = Shell(Path(directory), program)
        shutil.copy(Path(__file__).with_name("service.py"), directory)
        report = shell.run(
            f"holdfast crash-test --serve 'uvicorn service:app --port {port} --no-access-log' --seed {seed}"
            f" --test 'python3 {__file__} call {port} {seed}' --check 'python3 {__file__} check'"
            f" --seconds {FAULT_SECONDS} --faults {FAULTS}"
            " --setting shards=1 --setting kinds=counter,ledger --setting tagged-kinds=ledger"
        )
    print(f"seed {seed}:", f"passed, {report['faults']}" if report["passed"] else json.dumps(report), flush=True)
    return bool(report["passed"])


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["run", program, *seeds] if seeds:
            with ThreadPoolExecutor(SIMULTANEOUS_RUNS) as runs:
                results = list(runs.map(passes, [program] * len(seeds), seeds))
            sys.exit(0 if all(results) else 1)
        case ["call", port, seed]:
            call_all(Client(os.environ["HOLDFAST_URLS"], timeout=300), int(port), seed)
        case ["check"]:
            check(Client(os.environ["HOLDFAST_URLS"], timeout=300))
        case _:
            sys.exit("usage: tools/system/clients PROGRAM --crash SEED…")
