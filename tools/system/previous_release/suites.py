"""Runs the tests of each part, and reads their results. The tests print the details of their own failures."""

import json
import os
import subprocess
from pathlib import Path
from xml.etree import ElementTree

from . import ROOT, Problem
from .steps import Results


def swift_tests(program: Path, tree: Path) -> Results:
    """The names have the form `FILE: TEST`."""
    return _swift_testing([program, "--no-parallel"], tree, {}, by_case=False)


def shell_examples(build: Path, tree: Path) -> Results:
    """Runs them with the test that runs the current manual. The names have the form `PAGE: HEADING`."""
    variables = {"HOLDFAST_PROGRAMS": str(build), "HOLDFAST_PREVIOUS_RELEASE": str(tree)}
    command: list[str | Path] = [ROOT / "tools/lib/run-tests", "--filter", "Readme/.*do what they say"]
    return _swift_testing(command, tree, variables, by_case=True)


def client_tests(build: Path, tree: Path) -> Results:
    """The names have the form `FILE::TEST`."""
    report = tree / "clients.xml"
    command: list[str | Path] = [ROOT / "tools/system/clients", build / "holdfast", "--tests-of", tree]
    code = subprocess.run([*command, f"--junitxml={report}"]).returncode
    # pytest exits with 1 if it has run all tests, and some have failed.
    if code not in (0, 1) or not report.exists():
        raise Problem(f"the client tests have not run to their end (exit code {code})")
    results: Results = {}
    # A test has a second record if its fixtures fail to end.
    for case in ElementTree.parse(report).iter("testcase"):
        name = f"{case.attrib['classname'].rpartition('.')[2]}.py::{case.attrib['name']}"
        outcomes = {child.tag for child in case}
        if "skipped" not in outcomes:
            results[name] = results.get(name, True) and not outcomes & {"failure", "error"}
    return results


def _swift_testing(command: list[str | Path], tree: Path, variables: dict[str, str], *, by_case: bool) -> Results:
    stream = tree / "events.jsonl"
    stream.unlink(missing_ok=True)
    options = ["--event-stream-output-path", str(stream), "--event-stream-version", "0"]
    code = subprocess.run([*command, *options], env=os.environ | variables).returncode
    lines = stream.read_text().splitlines() if stream.exists() else []
    records = [json.loads(line)["payload"] for line in lines]
    if not any(record["kind"] == "runEnded" for record in records):
        raise Problem(f"the tests have not run to their end (exit code {code})")
    tests = {
        record["id"]: f"{Path(record['sourceLocation']['fileID']).name}: {record.get('displayName', record['name'])}"
        for record in records
        if record["kind"] == "function"
    }
    results: Results = {}
    for event in records:
        name = event.get("_testCase", {}).get("displayName") if by_case else tests.get(event.get("testID"))
        if name and event["kind"] in ("testStarted", "testCaseStarted"):
            results.setdefault(name, True)
        elif name and event["kind"] == "issueRecorded":
            results[name] = False
    if not results or all(results.values()) != (code == 0):
        raise Problem(f"the tests' exit code, {code}, does not agree with their {len(results)} results")
    return results
