"""A pytest plugin for `tools/system/clients PROGRAM --previous-release`.

It lists the tests of the previous release that must fail with today's packages, each with the reason why the old
result was wrong. If the old result was right, restore it instead. Empty the list when Tests/Releases/newest changes.
"""

import pytest

LONG_NOTE = "It expects a note of 257 bytes to fail the settlement, which left finished work uncharged."
EXPECTED_FAILURES: dict[str, str] = {
    "test_ledgers.py::test_a_settlement_that_cannot_be_read_releases": LONG_NOTE,
    "test_ledgers.py::test_typescript_does_the_same": LONG_NOTE,
    "test_reservations.py::test_no_work_begins_on_a_hold_that_may_have_run_out[1-NotCommitted 0 timed-out]": (
        "It expects an error after every slow, replayed reservation, which also rejected holds that were still live."
    ),
}


# It runs before -k deselects any test.
@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    tests = {f"{item.path.name}::{item.name}": item for item in items}
    for name, reason in EXPECTED_FAILURES.items():
        if name not in tests:
            raise pytest.UsageError(f"the previous release has no test {name}: remove it from previous_release.py")
        tests[name].add_marker(pytest.mark.xfail(reason=reason, strict=True))
