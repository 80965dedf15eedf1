"""With its defaults, `crash-test --test` finds the bugs of the guide's table, and no fault in correct services."""

import json
import os
import re
import shutil
import socket
import statistics
import subprocess
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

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
REPEATED = r"killed after .* had committed\. It then sent the same commands? with (another key|other keys)"
# For a test of 30 calls: with how many of ten seeds the bug must be found, and how the likely cause must begin.
SHORT_TEST_BUGS = {
    "NoKey": (10, "The server was " + REPEATED),
    "TimeInKey": (10, "The server was " + REPEATED),
    "AcknowledgesFirst": (9, r"The server was killed before .* had committed\. It never sent"),
    "IgnoresError": (9, r"During the fault `withhold`, .* failed without a commit\. After that, the server never sent"),
}
# A run mostly waits.
SIMULTANEOUS_RUNS = 5


def crash_test(shell: Shell, test: str, shops: list[str], seed: int) -> Any:
    shutil.copytree(Path(__file__).with_name("planted"), shell.folder, dirs_exist_ok=True)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    return shell.run(
        f"holdfast crash-test --serve 'python3 shops.py {port}' --check 'python3 customers.py check' --seed {seed}"
        f" --test 'python3 customers.py {test} {port} {' '.join(shops)}' 2>progress.log"
    )


def bugs_found(shell: Shell, seed: int) -> list[str]:
    report = crash_test(shell, "test", [*CORRECT, *BUGS], seed)
    assert report["failed"] == ["check"] and len(report["faults"]) == 8, report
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
    found = Counter(bug for seed in SEEDS for bug in bugs_found(shell, seed))
    print(*(f"{bug}: {found[bug]} of {len(SEEDS)}" for bug in BUGS), sep="\n")
    assert sum(10 * count >= 9 * len(SEEDS) for count in found.values()) >= 11, found


def short_tests(shell: Shell, shop: str) -> list[Any]:
    """Returns the reports of ten seeds. It prints the times of the whole runs, which depend on the machine."""

    def run(seed: int) -> tuple[Any, float]:
        folder = shell.folder / str(seed)
        folder.mkdir()
        start = time.monotonic()
        report = crash_test(Shell(folder, str(shell.folder / "holdfast")), "short", [shop], seed)
        return report, time.monotonic() - start

    with ThreadPoolExecutor(SIMULTANEOUS_RUNS) as threads:
        reports, seconds = zip(*threads.map(run, range(1, 11)), strict=True)
    print(f"{shop}: median {statistics.median(seconds):.0f} s, slowest {max(seconds):.0f} s")
    return list(reports)


@pytest.mark.parametrize("bug", SHORT_TEST_BUGS)
@pytest.mark.xdist_group("services")
def test_thirty_calls_find_and_name_the_bug(shell: Shell, bug: str) -> None:
    wanted, words = SHORT_TEST_BUGS[bug]
    reports = short_tests(shell, bug)
    causes = [report["likelyCause"]["observation"] for report in reports if report["failed"] == ["check"]]
    named = [cause for cause in causes if re.match(words, cause)]
    print(f"{bug}: found with {len(causes)} of {len(reports)} seeds, and named with {len(named)}")
    assert len(named) >= wanted, [(report["failed"], report.get("likelyCause")) for report in reports]


@pytest.mark.xdist_group("services")
def test_thirty_calls_pass_without_a_bug(shell: Shell) -> None:
    reports = short_tests(shell, "WithClient")
    print("faults:", dict(Counter(fault for report in reports for fault in report["faults"])))
    for report in reports:
        assert report["passed"] and {"kill", "workload", "killall", "errors", "withhold"} <= report["faults"].keys(), (
            report
        )
