"""The page "Test recovery" holds, and `crash-test --run` ends with the right verdict and leaves nothing running."""

import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from shell import UNTIL_IT_ENDS, Shell

PAGE = (Path(__file__).parents[1] / "test-recovery.md").read_text()
SERVICE, CORRECTION = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
CHECK, FIND_THE_BUG, PROVE_THE_FIX = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
WINDOWS = "for n in $(seq 400); do echo c$n,1,$((n / 10 + 1)); done | sed 1iid,by,expiresIn"
WINDOWS += " | holdfast entity load counter add -"
ENDLESS = "while :; do holdfast counter increment a; sleep 0.2; done"
SEEDS = range(1, 11 if os.environ.get("HOLDFAST_LONG") == "1" else 3)


def until_it_ends(line: str, *options: str) -> str:
    """Lets the workload's 600 calls end the run, instead of these options' seconds."""
    return re.sub(rf"({'|'.join(options)}) \d+", rf"\1 {UNTIL_IT_ENDS}", line.strip())


def eventually(condition: Callable[[], object]) -> bool:
    end = time.monotonic() + 60
    while not condition() and time.monotonic() < end:
        time.sleep(0.05)
    return bool(condition())


@pytest.fixture(autouse=True)
def check_script(shell: Shell) -> None:
    (shell.folder / "check.sh").write_text(CHECK)


def test_each_seed_finds_the_bug(shell: Shell) -> None:
    (shell.folder / "billing.py").write_text(SERVICE)
    line = until_it_ends(FIND_THE_BUG, "--seconds", "--grace")
    with ThreadPoolExecutor(2) as threads:
        reports = list(threads.map(lambda seed: shell.run(f"{line} --seed {seed}"), SEEDS))
    for report in reports:
        assert report["failed"] == ["check"], report
        assert int(report["workload"]["check"]["output"][-1].split()[1]) > 600, report


def test_the_corrected_service_passes(shell: Shell) -> None:
    corrected, count = re.subn(r" +client\.counter.*\n", CORRECTION, SERVICE)
    assert count == 1
    (shell.folder / "billing.py").write_text(corrected)
    shell.require_faults(2)
    report = shell.run(f"{until_it_ends(PROVE_THE_FIX, '--grace')} --seed 1")
    assert report["passed"], report
    assert report["workload"]["receipts"] == 600
    page = (shell.folder / "recovery.html").read_text()
    assert page.count('<rect class="fault') >= sum(report["faults"].values()) > 1
    assert not re.search(r"https?:|<script|src=|href=", page)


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
        (f"--run 'sleep 4; {ENDLESS}' --faults pause --grace 12", []),
        (f"--run '{ENDLESS}' --faults answers --grace 6", ["coverage"]),
        (
            "--run 'holdfast counter increment a --max 0; sleep 2; holdfast counter increment a --max 0; true'"
            f" --grace {UNTIL_IT_ENDS}",
            ["coverage"],
        ),
        (f'--run "sh -c \'trap \\"exit 3\\" TERM; {ENDLESS}\'" --faults pause --grace 6', ["workload"]),
        (f"--run '{ENDLESS}' --faults workload --grace 6 --setting retain=2 --setting checkpoint-entries=4", []),
    ],
)
def test_the_verdict_names_what_has_failed(shell: Shell, options: str, failed: list[str]) -> None:
    shell.require_faults(1)
    report = shell.run(f"holdfast crash-test --nodes 1 --seconds 4 --pace 10 --seed 1 {options}")
    assert report["failed"] == failed, report
    assert eventually(lambda: not shell.leftovers())


def test_expiries_are_neither_a_sign_of_life_nor_a_fault_of_the_journals(shell: Shell) -> None:
    report = shell.run(f"holdfast crash-test --seconds 8 --grace 4 --faults pause --run '{WINDOWS}; sleep 600'")
    assert "workload" in report["failed"] and "journals" not in report["failed"], report
    assert report["workload"]["commands"] == 400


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


def test_control_c_leaves_nothing_running(shell: Shell) -> None:
    process = shell.start("holdfast crash-test --nodes 1 --run 'setsid sleep 600 & touch started; sleep 600'")
    assert eventually((shell.folder / "started").exists)
    process.send_signal(signal.SIGINT)
    process.communicate(timeout=60)
    assert eventually(lambda: not shell.leftovers())
