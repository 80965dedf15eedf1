"""Checks that a program which follows the previous release's manual keeps working, or has an upgrade step.

`steps` reads the list of exceptions and judges results by it, `swift` compiles the Swift examples, and `suites` runs
the tests of each part. docs/internals/testing.md explains how to add an exception.
"""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
RELEASES = ROOT / "Tests/Releases"


class Problem(Exception):
    """The check has failed, for the reason in the message."""
