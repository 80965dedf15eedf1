"""A pytest plugin for `tools/system/clients PROGRAM --previous-release`.

It lists the tests of the previous release that must fail with today's packages, each with the reason why the old
result was wrong. If the old result was right, restore it instead. Empty the list when Tests/Releases/newest changes.
"""

import pytest

EXPECTED_FAILURES: dict[str, str] = {
    "test_cases.py::test_case[arguments: an empty text is no choice]": "an empty time gave the current state",
    "test_arguments.py::test_javascript_counts_with_short_calls": "increment with a limit was a TypeError",
}


# It runs before -k deselects any test.
@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    tests = {f"{item.path.name}::{item.name}": item for item in items}
    for name, reason in EXPECTED_FAILURES.items():
        if name not in tests:
            raise pytest.UsageError(f"the previous release has no test {name}: remove it from previous_release.py")
        tests[name].add_marker(pytest.mark.xfail(reason=reason, strict=True))
