"""With its defaults, `crash-test --test` finds the bugs of the guide's table, and no fault in correct services."""

import itertools
import json
import os
import shutil
import socket
import subprocess
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from shell import Shell

CORRECT = ["Plain", "WithClient"]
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
# The bugs of routes.py that count a call twice, and the fault during which each other one loses a command.
DOUBLING = ["no-key", "time-in-key"]
LOSING = {"responds-first": "workload", "ignores-error": "withhold"}
# The last command of each route.
PLANTED_IN = ["views", "likes", "revenue"]
IS_LONG = os.environ.get("HOLDFAST_LONG") == "1"
# A run mostly waits.
SIMULTANEOUS_RUNS = 5 if IS_LONG else 8


def crash_test(shell: Shell, name: str, server: str, test: str, check: str, seed: int) -> Any:
    """Runs in a directory of its own. The commands get the server's port in place of PORT."""
    folder = shutil.copytree(Path(__file__).with_name("planted"), shell.folder / f"{name}-{seed}")
    options = f"--serve 'python3 {server}' --test 'python3 {test}' --check 'python3 {check}'"
    own = Shell(folder, str(shell.folder / "holdfast"))
    # While this socket is bound, the server can listen on the port, but the system assigns it to no other run.
    with socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        options = options.replace("PORT", str(reserved.getsockname()[1]))
        return own.run(f"holdfast crash-test {options} --seed {seed} --folder run 2>progress.log")


def visit(shell: Shell, seed: int, *shops: str) -> Any:
    test = f"customers.py test PORT {' '.join(shops)}"
    return crash_test(shell, shops[0], "shops.py PORT", test, "customers.py check", seed)


def bugs_found(shell: Shell, seed: int) -> list[str]:
    report = visit(shell, seed, *CORRECT, *BUGS)
    assert report["failed"] == ["check"] and len(report["faults"]) == 8, report
    complaints = json.loads(report["workload"]["check"]["output"][-1])
    print(f"seed {seed}: {complaints}")
    assert not complaints.keys() & CORRECT, report

    unanswered = report["workload"]["unanswered"]
    suspects = {command["id"] for command in unanswered["commands"]}
    assert not suspects & {*CORRECT}, unanswered
    assert any(command["isDoubled"] for command in unanswered["commands"] if command["id"] == "RetryWithoutKey")
    assert subprocess.check_output(["sh", "-c", unanswered["query"]], cwd=shell.folder / f"{CORRECT[0]}-{seed}")
    return [bug for bug, complaint in BUGS.items() if complaint in complaints.get(bug, [])]


def suite(shell: Shell, seed: int, bug: str = "none", id: str = "none") -> Any:
    """It prints the time of the whole run. That depends on the machine, so no test judges it."""
    start = time.monotonic()
    report = crash_test(shell, f"{bug}-{id}", f"routes.py PORT {bug} {id}", "suite.py PORT", "suite.py check", seed)
    seconds = time.monotonic() - start
    print(f"seed {seed}, {bug} in {id}: failed {report['failed']}, {seconds:.0f} s, load {os.getloadavg()[0]:.1f}")
    return report


def is_found(report: Any, bug: str, id: str) -> bool:
    """Whether the check has failed for that counter alone, and the report shows that bug and no other."""
    if report["failed"] != ["check"] or json.loads(report["workload"]["check"]["output"][-1]).keys() != {id}:
        return False
    commands = report["workload"]["unanswered"]["commands"]
    cause = report["likelyCause"]["observation"]
    if bug in DOUBLING:
        return bool(cause.startswith(f"Doubled: add on counter `{id}`. "))
    lost = {(command["id"], command["fault"]) for command in commands if command["outcome"] == "notCommitted"}
    return (id, LOSING[bug]) in lost and {command["id"] for command in commands} == {id} and "Doubled" not in cause


def untested(report: Any) -> list[str]:
    return [role["id"] for role in report["roles"]["all"] if role["missed"]]


def seeds(count: int) -> range:
    return range(1, 1 + (count if IS_LONG else 1))


@pytest.mark.xdist_group("services")
def test_planted_bugs_are_found_and_correct_services_pass(shell: Shell) -> None:
    """It is one test so that all runs can overlap."""
    with ThreadPoolExecutor(SIMULTANEOUS_RUNS) as threads:
        # Its roles meet `withhold` one after the other, for which the other shops would have to wait.
        ledgers = [threads.submit(visit, shell, seed, "WithLedgers") for seed in seeds(10)]
        shops = [threads.submit(bugs_found, shell, seed) for seed in seeds(10)]
        correct = [threads.submit(suite, shell, seed) for seed in seeds(10)]
        planted = {
            (seed, bug, id): threads.submit(suite, shell, seed, bug, id)
            for seed, bug, id in itertools.product(seeds(3), [*DOUBLING, *LOSING], PLANTED_IN)
        }

    found = Counter(bug for run in shops for bug in run.result())
    print(*(f"{bug}: {found[bug]} of {len(shops)}" for bug in BUGS), sep="\n")
    assert sum(10 * count >= 9 * len(shops) for count in found.values()) >= 11, found

    for report in (run.result() for run in ledgers):
        assert report["passed"] and len(report["faults"]) == 8, report
    for report in (run.result() for run in correct):
        assert report["passed"] and len(report["roles"]["all"]) == 4 and not untested(report), report

    missed = {case: run.result() for case, run in planted.items() if not is_found(run.result(), *case[1:])}
    print(f"suite: found and named in {len(planted) - len(missed)} of {len(planted)} runs")
    assert all(id in untested(report) for (_, _, id), report in missed.items()), missed
    assert len(missed) <= len(planted) // 18, missed
