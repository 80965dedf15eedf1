"""Runs the examples and client tests of the release in Tests/Releases/newest against a new build.

    tools/system/previous_release/run BUILD [PART…]

BUILD is a directory in which tools/lib/build-tests has built everything, such as .build/test/debug. The parts are:

    swift     compiles the Swift blocks of its manual and its example applications, and runs their tests
    shell     runs the blocks of its manual that are marked `sh runnable`
    clients   runs its tests of the Python and TypeScript packages, which include their examples

The default is all three. Tests/Releases/upgrade-steps.toml lists what may fail.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from . import RELEASES, ROOT, Problem, suites
from .steps import PARTS, UpgradeSteps
from .swift import Examples


def check(build: Path, commit: str, parts: list[str], tree: Path) -> None:
    steps = UpgradeSteps.read()
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", tree], input=archive, check=True)
    examples = Examples(tree, build, steps.replacements)
    problems: list[str] = []
    for part in parts:
        if part == "swift":
            examples.check_manual()
            examples.check_replacements()
            results = suites.swift_tests(examples.link_tests(), tree)
        elif part == "shell":
            examples.link_programs()
            results = suites.shell_examples(build, tree)
        else:
            results = suites.client_tests(build, tree)
        problems += steps.judge(part, results)
        print(f"{part}: {sum(results.values())} of {len(results)} examples and tests pass", flush=True)
    if problems:
        raise Problem("\n".join(problems))


def main(arguments: list[str]) -> int:
    if not arguments or not Path(arguments[0]).is_dir() or not set(arguments[1:]) <= set(PARTS):
        print(__doc__, file=sys.stderr)
        return 64
    if sys.platform != "linux":
        print("previous_release: needs Linux", file=sys.stderr)
        return 69
    commit = (RELEASES / "newest").read_text().strip()
    if subprocess.run(["git", "cat-file", "-e", commit], cwd=ROOT).returncode:
        print("Step previous-release skipped: git does not have that release (git fetch --unshallow)")
        return 0
    try:
        with tempfile.TemporaryDirectory(prefix="holdfast-previous-") as tree:
            check(Path(arguments[0]).resolve(), commit, arguments[1:] or list(PARTS), Path(tree))
    except Problem as problem:
        print(f"✘ previous_release has failed:\n{problem}", file=sys.stderr)
        return 1
    print(f"previous_release: whatever fails of {commit} has an upgrade step")
    return 0


sys.exit(main(sys.argv[1:]))
