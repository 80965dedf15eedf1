"""The examples of the packages' READMEs run, and print what follows their arrows."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from drivers import APPLICATION
from holdfast.testing import LocalNode


def examples(package: str) -> list[str]:
    readme = (Path(__file__).parents[1] / package / "README.md").read_text()
    return re.findall(r"```(?:python|ts)\n(.*?)```", readme, re.DOTALL)


def check(example: str, *command: str) -> None:
    output = subprocess.check_output(command, cwd=APPLICATION, text=True, timeout=120)
    assert output.splitlines() == re.findall(r"→ (.*)", example)


@pytest.mark.holdfast(arguments=["--shards", "1"])
def test_programs(holdfast_node: LocalNode) -> None:
    blocking, asynchronous, *_ = examples("python")
    [typescript] = examples("typescript")
    python = (blocking + asynchronous).replace("http://127.0.0.1:7480", holdfast_node.url)
    check(python, sys.executable, "-c", python)
    javascript = typescript.replace("http://127.0.0.1:7480", holdfast_node.url)
    check(javascript, "node", "--input-type=module", "--eval", javascript)


@pytest.mark.holdfast(arguments=["--shards", "1"])
@pytest.mark.parametrize("position", [0, 1])
def test_the_tests(holdfast_cluster: object, position: int) -> None:
    tests = "".join(examples("python")[2:])
    exec(tests + re.findall(r"def (test_\w+)", tests)[position] + "(cluster)", {"cluster": holdfast_cluster})


def test_the_printed_client_needs_no_package(pytestconfig: pytest.Config) -> None:
    printed = subprocess.check_output([pytestconfig.getoption("--holdfast-program"), "client", "python"])
    subprocess.run([sys.executable, "-I", "-S", "-"], input=printed, check=True, timeout=120)
