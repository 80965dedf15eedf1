"""The page "Test recovery" holds, and `crash-test` ends with the right verdict and leaves nothing running."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import aimed
import pytest
from shell import UNTIL_IT_ENDS, Shell

PAGE = (Path(__file__).parents[1] / "test-recovery.md").read_text()
EXAMPLES = Path(__file__).parents[1] / "examples"
*_, CALLS, CHECK, CRASH_TEST = aimed.blocks(PAGE, "sh")
ENDLESS = "while :; do holdfast counter increment a; sleep 0.2; done"
ONE_NODE = "holdfast crash-test --nodes 1 --setting shards=1 --pace 10 --seed 1"
CONTROL = 'c() { curl -sS -X POST "$HOLDFAST_CONTROL/$1"; }'
POST = "curl -sf -m 2 -H content-type:application/json"
FIRST_URL, LAST_URL = "${HOLDFAST_URLS%%,*}", "${HOLDFAST_URLS##*,}"
ADD = f"{POST} {LAST_URL}/v1/entities/counter/a/add -d @one.json"
ADD_WITHOUT_WINDOW = ADD.replace("one.json", "plain.json")


def eventually(condition: Callable[[], object]) -> bool:
    end = time.monotonic() + 60
    while not condition() and time.monotonic() < end:
        time.sleep(0.05)
    return bool(condition())


@pytest.fixture(autouse=True)
def payload(shell: Shell) -> None:
    """Most tests here send no keys, so only the window keeps their runs from failing as unverified."""
    (shell.folder / "one.json").write_text('{"by": 1, "expiresIn": 3600}')


def until_after(fault: str) -> str:
    """A test that sends until the fault has struck, and once more. Run it with `2>progress.log`."""
    return f'until grep -q "Z {fault}" progress.log && {ADD}; do {ADD}; sleep 0.1; done'


def after_fixture(request: str) -> str:
    """A test that writes once, before any fault can begin, and then repeats a request until the node is back.

    The faults begin with the commit. The write bypasses the proxy, where its response could count as after a fault.
    """
    return "holdfast counter increment a; " + until_after("kill").replace(ADD, request)


# Each kill and each error has a line of progress, and these are the last ones that a role must meet.
ALL_KILLS, ALL_ERRORS = "workload, after a response", "errors, broken-after-commit"
READ = f"{POST} {LAST_URL}/v1/entities/counter/a"
REFUSED = ADD.replace("-sf", "-s").replace("one.json", "refused.json") + " | grep refused"
MALFORMED = ADD.replace("-sf", "-s").replace("one.json", "malformed.json") + " | grep malformed"
NATIVE_UNTIL_KILL = until_after("kill").replace(ADD, "holdfast counter increment a")
ADD_ONCE = f"until {ADD} -H Idempotency-Key:once; do sleep 0.1; done"
# The server's only command meets the first fault, so this waits for a second one.
AFTER_SERVER = f"--faults killall,kill --test 'until [ -e sent ]; do sleep 0.1; done; {until_after('killall')}'"
UNTIL_NEXT = 'n=$(holdfast counter get a); while [ "$(holdfast counter get a)" = "$n" ]; do sleep 0.1; done'
KEEPS_ITS_CONNECTION = """python3 -c '
import holdfast, os, time
counter = holdfast.Client(os.environ["HOLDFAST_URLS"]).counter("a")
while counter.add({"by": 1}): time.sleep(0.1)'"""
CONNECTS_EACH_TIME = f"while :; do {ADD} -m 600; sleep 0.1; done"
# With a timeout, it gives up during `doubt`, and repeats the call under a new key.
SHORT_TEST = """
import os, sys
from holdfast import Client, OutcomeUnknown

timeout = sys.argv[1]
counter = Client(os.environ["HOLDFAST_URLS"], timeout=None if timeout == "default" else int(timeout)).counter("a")
for count in range(1, 31):
    try:
        reply = counter.add({"by": 1}, key=f"call-{count}").reply
    except OutcomeUnknown:
        reply = counter.add({"by": 1}).reply
    assert reply == count
"""


@pytest.mark.xdist_group("services")
def test_the_bug_of_the_guide_is_found_and_its_correction_passes(shell: Shell) -> None:
    def run(name: str, service: str) -> Any:
        (shell.folder / name).mkdir()
        own = Shell(shell.folder / name, str(shell.folder / "holdfast"))
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = str(free.getsockname()[1])
        for file, text in {"billing.py": service, "calls.sh": CALLS, "check.sh": CHECK}.items():
            (own.folder / file).write_text(text.replace("8000", port))
        own.environment["UVICORN_PORT"] = port
        return own.run(CRASH_TEST.strip() + " --seed 1 --setting shards=1")

    with ThreadPoolExecutor(2) as threads:
        wrong, right = threads.map(run, ["wrong", "right"], [aimed.service(PAGE, False), aimed.service(PAGE, True)])
    assert wrong["failed"] == ["check"], wrong
    assert int(wrong["workload"]["check"]["output"][-1].split()[1]) > 30, wrong
    quoted = " ".join(re.findall(r"^> (.*)", PAGE, re.MULTILINE))
    assert re.sub(r"`(.*?)`", r"<code>\1</code>", quoted) in (shell.folder / "wrong/recovery.html").read_text(), wrong
    for report in wrong, right:
        assert {"kill", "workload", "killall", "errors", "withhold"} <= report["faults"].keys(), report
    assert right["passed"] and right["workload"]["receipts"] == 30, right
    page = (shell.folder / "right/recovery.html").read_text()
    assert page.count('<rect class="fault') >= sum(right["faults"].values()) > 1
    assert not re.search(r"https?:|<script|src=|href=|`", page)
    assert "<td>add on counter <code>calls:…</code></td>" + 3 * "<td>tested</td>" in page


# tools/system/go-and-java runs it in Go.
@pytest.mark.parametrize("language", ["sh", "js"])
@pytest.mark.parametrize("has_key", [False, True])
def test_the_aimed_test_of_the_guide_needs_the_key(shell: Shell, language: str, has_key: bool) -> None:
    aimed.run(PAGE, EXAMPLES, str(shell.folder / "holdfast"), language, has_key)


@pytest.mark.parametrize(
    ("test", "reason"),
    [
        (ADD, "asked for no fault"),
        (
            f'c "next-command?fault=unavailable&id=b"; {ADD}; c heal; {ADD.replace("/a/", "/b/")}',
            "on `b` met no command",
        ),
        (f"{ADD}; c pause?all; c kill?node=2", "`/kill?node=2` was rejected: node must be a number from 1 to 1"),
        (f"{ADD}; c kill?leader-of=countr/a", "there are counter, ledger"),
    ],
)
def test_a_manual_run_fails_without_its_faults(shell: Shell, test: str, reason: str) -> None:
    report = shell.run(f"{ONE_NODE} --faults manual --test '{CONTROL}; {test}'")
    assert report["failed"] == ["coverage"] and reason in report["missed"]["reason"], report


def test_a_manual_run_strikes_leaders_and_server_and_ends_while_they_are_paused(shell: Shell) -> None:
    (shell.folder / "aim.sh").write_text(f"""set -e; {CONTROL}
        term() {{ holdfast counter increment a --json; }}
        ticks() {{ before=$(wc -l <ticks); sleep 0.5; [ "$(wc -l <ticks)" -gt "$before" ]; }}
        term >terms; c pause?leader-of=counter/a; term >>terms; c heal; term >>terms
        c "next-command?fault=unknown-after-commit&kill=leader"; {ADD} -m 600 || term >>terms
        c kill?all; c heal; until ticks; do :; done
        c pause?server; if ticks; then exit 1; fi; c pause?node=2""")
    server = f"{READ}; while :; do echo >>ticks; sleep 0.1; done"
    options = f"--faults manual --setting shards=3 --serve '{server}' --test 'sh aim.sh'"
    report = shell.run(f"holdfast crash-test {options} --check 'test $(holdfast counter get a) = 5'")
    assert report["passed"], report
    assert report["faults"] == {"pause": 3, "unknown-after-commit": 1, "kill": 1, "killall": 1}, report
    terms = [json.loads(line)["receipt"]["term"] for line in (shell.folder / "terms").read_text().splitlines()]
    assert terms[0] < terms[1] <= terms[2] < terms[3]
    assert eventually(lambda: not shell.leftovers())


@pytest.mark.parametrize(
    ("add", "check", "failed"),
    [
        (ADD_WITHOUT_WINDOW, "", ["unverified"]),
        (ADD_WITHOUT_WINDOW, "--check true", []),
        (ADD, "", []),
        (f"{ADD_WITHOUT_WINDOW} -H Idempotency-Key:$n", "", []),
    ],
    ids=["no key", "check", "window", "key"],
)
def test_a_repeat_that_nobody_has_judged_fails_the_run(shell: Shell, add: str, check: str, failed: list[str]) -> None:
    (shell.folder / "plain.json").write_text('{"by": 1}')
    test = f"for n in $(seq 6); do until {add} -m 600; do sleep 0.1; done; done"
    report = shell.run(f"{ONE_NODE} --faults errors --test '{test}' {check} --folder run")
    assert report["failed"] == failed, report
    page = (shell.folder / "run/report.html").read_text()
    assert ("Add a --check" in page) == ("Doubled: add on counter <code>a</code>" in page) == bool(failed)


@pytest.mark.parametrize(
    ("options", "failed", "words"),
    [
        ("--test true", ["coverage"], "no command took effect"),
        (f"--test '{until_after('kill')}; exit 3' --faults kill", ["test"], "exit code 3"),
        (f"--test 'trap \"exit 0\" TERM; {ENDLESS}' --seconds 2 --check false", ["test"], "did not end within 2 s"),
        (f"--test '{ENDLESS}' --serve 'sleep 600 &' --check false", ["server"], "must stay in the foreground"),
        ("--test 'holdfast counter increment a' --faults withhold,answers", ["coverage"], "ended first"),
        (f"--test '{until_after('kill')}' --faults kill,lag", ["coverage"], "takes three nodes"),
        # Without a server, one command gets only two of the errors.
        (f"--test '{ADD_ONCE}'", [], "passed: test and journals; not tested: killall, errors ("),
        (
            f"--test 'for n in $(seq 20); do {ADD_ONCE.replace('once', '$n')}; done' --seconds 19",
            [],
            "doubt: it did not",
        ),
        (f"--test '{until_after('killall')}'", [], "passed: test and journals; not tested: "),
        (f"--test '{until_after('trap')}' --faults trap --check 'holdfast ledger balance a'", [], "and check</h1>"),
    ],
)
def test_a_test_passes_only_on_evidence(shell: Shell, options: str, failed: list[str], words: str) -> None:
    nodes = ONE_NODE.replace("--nodes 1", "--nodes 3") if "--faults trap" in options else ONE_NODE
    report = shell.run(f"{nodes} {options} --folder run --report run/page.html 2>progress.log")
    assert report["failed"] == failed, report
    assert words in (shell.folder / "run/page.html").read_text()
    assert eventually(lambda: not shell.leftovers())


@pytest.mark.parametrize(
    ("options", "failed", "words"),
    [
        # The test's own commands say nothing about its server, over HTTP or not.
        (f"--serve 'sleep 600' --test '{until_after('kill')}'", ["server"], "it sent no request"),
        (f"--serve 'sleep 600' --test '{NATIVE_UNTIL_KILL}'", ["server"], "it sent no request"),
        (
            f"--serve '{ADD_ONCE}; touch sent; sleep 600' {AFTER_SERVER}",
            ["coverage"],
            "killall: no command of the server took effect",
        ),
        (f"--serve '{ENDLESS}' --test '{until_after('kill')}; {UNTIL_NEXT}'", [], "passed: test, server and journals"),
        (f"--test '{after_fixture(READ)}'", [], "not tested, as no command took effect: kill"),
        (f"--test '{after_fixture(REFUSED)}'", [], "not tested, as no command took effect: kill"),
        (f"--test '{after_fixture(MALFORMED)}'", ["coverage"], "kill: no command took effect"),
    ],
)
def test_a_fault_counts_only_with_a_command_that_took_effect(
    shell: Shell, options: str, failed: list[str], words: str
) -> None:
    (shell.folder / "refused.json").write_text('{"by": 1, "max": 0}')
    (shell.folder / "malformed.json").write_text("{")
    report = shell.run(f"{ONE_NODE} --faults kill {options} --report page.html 2>progress.log")
    assert report["failed"] == failed, report
    [verdict] = re.findall(r"<h1.*", (shell.folder / "page.html").read_text())
    assert words in verdict and ("not tested" in verdict) == ("not tested" in words), verdict


def test_a_run_without_any_request_says_so_with_the_output_of_its_commands(shell: Shell) -> None:
    test = 'echo waiting; until grep -q "server.log: broken" progress.log; do sleep 0.2; done; exit 1'
    report = shell.run(f"{ONE_NODE} --seconds 60 --serve 'echo broken; sleep 600' --test '{test}' 2>progress.log")
    assert "test.log: waiting" in (shell.folder / "progress.log").read_text()
    assert report["failed"] == ["test"] and not report["workload"]["server"]["passed"], report
    assert "has reached the cluster" in report["likelyCause"]["observation"]


@pytest.mark.xdist_group("services")
def test_a_short_test_passes_with_the_default_retries_but_not_without_its_key(shell: Shell) -> None:
    (shell.folder / "short.py").write_text(SHORT_TEST)

    def run(timeout: str) -> Any:
        return shell.run(f"{ONE_NODE} --test 'python3 short.py {timeout}' 2>{timeout}.log")

    with ThreadPoolExecutor(2) as threads:
        right, wrong = threads.map(run, ["default", "10"])
    assert right["passed"] and "doubt" in right["faults"] and "withhold" not in right["faults"], right
    assert wrong["failed"] == ["test"] and "AssertionError" in wrong["workload"]["run"]["output"], wrong


def test_a_call_of_several_commands_waits_for_only_one_slow_restart(shell: Shell) -> None:
    # The server logs its starts, and the calls that it has finished. After a start, it repeats the interrupted call.
    commands = f"for n in 1 2 3 4 5; do {ADD} -m 600 -H Idempotency-Key:$(grep -c done log)-$n; done"
    start = "echo start >>log; if [ $(grep -c start log) = 2 ]; then sleep 23; fi"
    server = f"{start}; while :; do {commands}; echo done >>log; sleep 0.2; done"
    test = "until grep -q done log; do sleep 0.1; done; " + until_after(ALL_KILLS)
    options = f"--faults workload --serve '{server}' --test '{test}'"
    report = shell.run(f"{ONE_NODE.replace('--pace 10', '')} {options} 2>progress.log")
    assert report["passed"] and "done" in (shell.folder / "log").read_text().split("start")[2], report


def test_a_later_route_is_killed_too_and_named_for_what_it_has_missed(shell: Shell) -> None:
    first, second = ADD_ONCE.replace("once", "$n"), ADD_ONCE.replace("/a/", "/b/")
    server = f"for n in $(seq 8); do {first}; done; {second}; touch done; sleep 600"
    test = 'until [ -e done ] && [ "$(grep -c "after a response" progress.log)" = 2 ]; do sleep 0.1; done'
    report = shell.run(f"{ONE_NODE} --serve '{server}' --test '{test}' --seconds 30 --report page.html 2>progress.log")
    roles = {role["id"]: (sorted(role["met"]), sorted(role["missed"])) for role in report["roles"]["all"]}
    assert report["passed"] and roles == dict.fromkeys("ab", (["errors", "workload"], ["withhold"])), report
    assert (
        "withhold for add on counter <code>a</code>, add on counter <code>b</code>"
        in (shell.folder / "page.html").read_text()
    )


def test_a_retry_with_another_payload_is_listed_as_rejected(shell: Shell) -> None:
    (shell.folder / "two.json").write_text('{"by": 2}')
    add = f"{ADD} -m 600 -H Idempotency-Key:k"
    report = shell.run(f"{ONE_NODE} --faults reader --test '{add}; {add.replace('one.json', 'two.json')}'")
    [rejected] = report["workload"]["rejected"]
    assert (rejected["code"], rejected["count"], rejected["example"]["key"]) == ("request-id-conflict", 1, "k")


def test_atomic_requests_need_no_setting_and_fail_as_a_whole(shell: Shell) -> None:
    commands = [{"id": id, "command": "add", "payload": {"by": 1}} for id in ("a:@t", "b:@t")]
    (shell.folder / "atomic.json").write_text(json.dumps({"kind": "counter", "commands": commands}))
    test = until_after(ALL_ERRORS).replace(ADD, f"{POST} {LAST_URL}/v1/atomic -d @atomic.json")
    check = "test $(holdfast counter get a:@t) = $(holdfast counter get b:@t)"
    report = shell.run(f"{ONE_NODE} --faults errors --test '{test}' --check '{check}' 2>progress.log")
    unanswered = report["workload"]["unanswered"]["commands"]
    committed = [command["id"] for command in unanswered if command["outcome"] == "committed" and command["isAtomic"]]
    assert report["passed"] and committed.count("a:@t") == committed.count("b:@t") > 0, report


def test_the_archive_of_an_earlier_run_fails_the_run(shell: Shell) -> None:
    line = f"{ONE_NODE} --setting archive=$PWD/archive --faults reader --test '{until_after('reader')}' 2>progress.log"
    assert shell.run(line)["passed"]
    process = shell.start(line)
    output = process.communicate(timeout=UNTIL_IT_ENDS)[0] + (shell.folder / "progress.log").read_text()
    assert process.returncode == 69 and "the nodes cannot archive" in output, output


def test_a_fault_outlasts_a_test_whose_server_has_work_left(shell: Shell) -> None:
    server = f"for n in $(seq 9999); do until {ADD} -H Idempotency-Key:$n; do sleep 1; done; sleep 0.2; done"
    test = 'until grep -q "Z withhold" progress.log; do sleep 0.2; done'
    report = shell.run(f"{ONE_NODE} --faults withhold --serve '{server}' --test '{test}' 2>progress.log")
    assert report["seconds"] >= 35, report
    # Its one caller got only the first response.
    assert report["failed"] == ["coverage"], report
    assert report["missed"]["faults"] == ["withhold (unknown-after-commit, unknown-before-commit)"]


def test_a_fault_waits_for_a_test_that_is_silent_after_its_first_command(shell: Shell) -> None:
    test = f"{ADD_ONCE}; sleep 10; {until_after('answers')}"
    shell.run(f"{ONE_NODE} --faults answers,kill --test '{test}' 2>progress.log")
    assert re.findall(r"Z (\w+)", (shell.folder / "progress.log").read_text())[:2] == ["kill", "answers"]


def test_the_server_is_also_killed_after_an_answer(shell: Shell) -> None:
    server = f"mv working hit; while :; do {ADD} -m 600 && touch working && sleep 0.5 && rm working; done"
    test = f"until [ -e hit ]; do sleep 0.2; done; {until_after(ALL_KILLS)}"
    report = shell.run(f"{ONE_NODE} --faults workload --serve '{server}' --test '{test}' 2>progress.log")
    assert report["passed"], report


def test_a_server_that_waits_for_each_answer_is_also_killed_before_a_commit(shell: Shell) -> None:
    job = f"{ADD} -m 600; sleep 0.2"
    test = until_after(ALL_KILLS).replace(ADD, "true")
    report = shell.run(f"{ONE_NODE} --faults workload --serve 'while :; do {job}; done' --test '{test}' 2>progress.log")
    # The test may end before the second kill after a commit.
    expected = [{"broken-after-commit": count, "broken-before-commit": 1} for count in (1, 2)]
    assert report["workload"]["failedOnPurpose"] in expected, report


@pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, only the process group is killed")
def test_a_server_is_killed_although_it_resets_its_limits_as_su_does(shell: Shell) -> None:
    (shell.folder / "worker.sh").write_text("echo $$ >>workers; exec sleep 600")
    server = "prlimit --locks=unlimited setsid --wait sh worker.sh"
    check = 'test "$(ps -o stat= -p "$(paste -sd, workers)" | grep -vc Z)" = 1'
    options = f"--serve '{server}' --test '{until_after('workload')}' --check '{check}'"
    report = shell.run(f"{ONE_NODE} --faults workload {options} 2>progress.log")
    assert report["workload"]["check"]["passed"], report
    assert eventually(lambda: not shell.leftovers())


@pytest.mark.parametrize("server", [KEEPS_ITS_CONNECTION, CONNECTS_EACH_TIME], ids=["one connection", "many"])
def test_a_kill_does_not_count_if_a_daemon_keeps_the_server_running(shell: Shell, server: str) -> None:
    # The test's command is the daemon here, and the command of --serve only hands it the addresses.
    (shell.folder / "server.sh").write_text(f"export HOLDFAST_URLS=$(cat urls)\n{server}")
    attach = "echo $HOLDFAST_URLS >new; mv new urls; sleep 600"
    daemon = "until [ -e urls ]; do sleep 0.1; done; sh server.sh & "
    test = daemon + "until grep -q workload progress.log; do sleep 0.1; done; " + UNTIL_NEXT
    report = shell.run(f"{ONE_NODE} --faults workload --serve '{attach}' --test '{test}' 2>progress.log")
    assert report["failed"] == ["coverage"] and not report["faults"], report
    assert "survived" in report["missed"]["reason"], report


def test_the_relay_really_cuts_a_node_off(shell: Shell) -> None:
    test = f"until {ADD}; do :; done; while curl -sf {FIRST_URL}/readyz; do {ADD}; sleep 0.2; done"
    options = "--setting shards=1 --faults lag --pace 10"
    report = shell.run(f"holdfast crash-test {options} --test '{test}; until {ADD}; do :; done'")
    assert report["passed"], report


def test_the_check_sees_all_that_follows_an_answered_command(shell: Shell) -> None:
    add = {"kind": "ledger", "id": "from", "command": "add", "payload": {"by": -1, "also": [{"id": "to", "by": 1}]}}
    (shell.folder / "batch.json").write_text(json.dumps({"requests": [add | {"key": f"k{n}"} for n in range(300)]}))
    # A batch gets the status 200 even if an overloaded node has refused some of its commands.
    receipts = f"{POST} $HOLDFAST_URLS/v1/batch -d @batch.json | grep -o receipt | wc -l"
    test = f"{until_after('reader')}; until [ $({receipts}) -eq 300 ]; do :; done"
    check = 'holdfast ledger balance to | grep "balance 300,"'
    report = shell.run(f"{ONE_NODE} --faults reader --test '{test}' --check '{check}' 2>progress.log")
    assert report["passed"], report


def test_a_failure_of_the_tool_does_not_blame_the_journals(shell: Shell) -> None:
    # A node cannot start while a folder has the name of its log.
    test = f"rm run/node1.log; mkdir run/node1.log; {ENDLESS}"
    process = shell.start(f"{ONE_NODE} --folder run --faults kill --test '{test}' --check false")
    report = json.loads(process.communicate(timeout=UNTIL_IT_ENDS)[0])
    assert (process.returncode, report["failed"], report["findings"]) == (69, ["tool"], []), report


@pytest.mark.parametrize(
    ("options", "failed"),
    [
        ("--run true", ["coverage"]),
        ("--run 'holdfast counter increment a; exit 3' --faults answers", ["workload", "coverage"]),
        (
            "--run 'holdfast counter increment a; env -i setsid sleep 600 & sleep 600' --faults pause --grace 1",
            ["workload", "coverage"],
        ),
        (f"--run 'holdfast counter increment a; sleep 5' --faults pause,gone --grace {UNTIL_IT_ENDS}", ["coverage"]),
        (f"--run 'sleep 4; {ENDLESS}' --faults pause --grace 1", []),
        (f"--run '{ENDLESS}' --faults answers --grace 1", ["coverage"]),
        (
            "--run 'holdfast counter increment a --max 0; sleep 2; holdfast counter increment a --max 0; true'"
            f" --grace {UNTIL_IT_ENDS}",
            ["coverage"],
        ),
        (f'--run "sh -c \'trap \\"exit 3\\" TERM; {ENDLESS}\'" --faults pause --grace 1', ["workload"]),
        (f"--run '{ENDLESS}' --faults workload --grace 1 --setting retain=2 --setting checkpoint-entries=4", []),
    ],
)
def test_the_verdict_of_a_load_names_what_has_failed(shell: Shell, options: str, failed: list[str]) -> None:
    shell.require_faults(1, keeps_sending=ENDLESS in options)
    report = shell.run(f"holdfast crash-test --nodes 1 --seconds 4 --pace 10 --seed 1 {options}")
    assert report["failed"] == failed, report
    assert report["workload"]["run"]["isJudged"] == (ENDLESS not in options or "workload" in failed)
    assert eventually(lambda: not shell.leftovers())


def test_expiries_are_neither_a_sign_of_life_nor_a_fault_of_the_journals(shell: Shell) -> None:
    add = {"kind": "counter", "command": "add"}
    windows = [add | {"id": f"c{n}", "payload": {"by": 1, "expiresIn": n}} for n in range(1, 61)]
    (shell.folder / "batch.json").write_text(json.dumps({"requests": windows}))
    load = f"curl -s --json @batch.json {FIRST_URL}/v1/batch; sleep 600"
    shell.require_faults(1)
    report = shell.run(f"holdfast crash-test --seconds 8 --grace 4 --faults pause --run '{load}'")
    assert "workload" in report["failed"] and "journals" not in report["failed"], report
    # During a pause, some commands of the batch may fail. Each that was acknowledged counts, and no expiry does.
    assert max(1, report["workload"]["receipts"]) <= report["workload"]["commands"] <= 60, report


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount small disks")
def test_a_failed_run_keeps_the_journals_of_its_small_disks(shell: Shell) -> None:
    report = shell.run("""holdfast crash-test --nodes 1 --faults full --run false --folder "bob's" """)
    assert not report["passed"]
    assert not (shell.folder / "bob's" / "disk1").is_mount()
    assert list(shell.folder.glob("bob's/disk1/*/journal.db"))


def test_the_nodes_of_a_fixture_end_with_their_tests(shell: Shell) -> None:
    program = "import os, holdfast.testing as t\nwith t.LocalCluster('data', nodes=1): os.kill(os.getpid(), 9)"
    ended = subprocess.run([sys.executable, "-c", program], cwd=shell.folder, env=shell.environment, check=False)
    assert ended.returncode == -signal.SIGKILL
    assert eventually(lambda: not shell.leftovers())


@pytest.mark.parametrize(
    ("option", "number"),
    [("--run", signal.SIGINT), ("--serve 'sleep 600' --test", signal.SIGINT), ("--test", signal.SIGHUP)],
)
def test_a_signal_keeps_logs_and_report_and_leaves_nothing_running(shell: Shell, option: str, number: int) -> None:
    # If the tests run under `nohup`, the crash test would inherit that SIGHUP is ignored.
    line = f"env --default-signal=HUP {ONE_NODE} --report page.html"
    process = shell.start(f"{line} {option} 'setsid sleep 600 & touch started; sleep 600'")
    assert eventually((shell.folder / "started").exists)
    process.send_signal(number)
    report = json.loads(process.communicate(timeout=UNTIL_IT_ENDS)[0])
    assert (process.returncode, report["passed"], report["failed"]) == (128 + number, False, []), report
    assert eventually(lambda: not shell.leftovers())
    assert Path(report["folder"], "node1.log").exists()
    assert "the run was interrupted" in (shell.folder / "page.html").read_text()
