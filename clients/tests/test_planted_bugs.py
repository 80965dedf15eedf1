"""With its defaults, `crash-test --test` finds the bugs of the guide's table, and no fault in correct services."""

import json
import os
import shutil
import socket
import subprocess
from collections import Counter
from pathlib import Path

import pytest
from shell import Shell

CORRECT = ["Plain", "WithClient", "WithLedgers"]
# A bug counts as found only by the complaint that it should cause.
BUGS = {
    "RetryWithoutKey": "count",
    "SetIfMatch": "count",
    "Takes504ForFailure": "count",
    "IgnoresStatus": "count",
    "NoTimeout": "wait",
    "NewKeyOnRetry": "count",
    "TakesUnknownForFailure": "count",
    "ReadThenSet": "count",
    "LocalRead": "stale",
    "OneURL": "wait",
    "AcknowledgesFirst": "count",
    "FailsOpen": "count",
}
SEEDS = range(1, 11 if os.environ.get("HOLDFAST_LONG") == "1" else 2)


def bugs_found(shell: Shell, seed: int) -> list[str]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    shops = " ".join([*CORRECT, *BUGS])
    report = shell.run(
        f"holdfast crash-test --serve 'python3 shops.py {port}' --test 'python3 customers.py test {port} {shops}'"
        f" --check 'python3 customers.py check' --seed {seed} 2>progress.log"
    )
    assert report["failed"] == ["check"] and len(report["faults"]) == 9, report
    complaints = json.loads(report["workload"]["check"]["output"][-1])
    print(f"seed {seed}: {complaints}")
    assert not complaints.keys() & CORRECT, report

    unanswered = report["workload"]["unanswered"]
    suspects = {command["id"] for command in unanswered["commands"]}
    assert "RetryWithoutKey" in suspects and not suspects & {*CORRECT}, unanswered
    assert subprocess.check_output(["sh", "-c", unanswered["query"]], cwd=shell.folder)
    return [bug for bug, complaint in BUGS.items() if complaint in complaints.get(bug, [])]


@pytest.mark.xdist_group("services")
def test_eleven_of_twelve_bugs_are_found(shell: Shell) -> None:
    shutil.copytree(Path(__file__).with_name("planted"), shell.folder, dirs_exist_ok=True)
    found = Counter(bug for seed in SEEDS for bug in bugs_found(shell, seed))
    print(*(f"{bug}: {found[bug]} of {len(SEEDS)}" for bug in BUGS), sep="\n")
    assert sum(10 * count >= 9 * len(SEEDS) for count in found.values()) >= 11, found
