"""A pytest plugin for `tools/system/clients PROGRAM --previous-release`.

It lists the tests of the previous release that must fail with today's packages, each with the reason why the old
result was wrong. If the old result was right, restore it instead. Empty the list when Tests/Releases/newest changes.
"""

import pytest

EXPECTED_FAILURES: dict[str, str] = {
    "test_reservations.py::test_javascript_does_not_charge_the_estimate_for_an_unread_stream": (
        "It expects an error for a Node.js or web stream, which left finished work at a flat price uncharged."
    ),
    "test_interruptions.py::test_a_signal_aborts_a_reservation_but_not_its_settlement": (
        "It expects no warning when a client closes with an open reservation, which hid work that was never charged."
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
