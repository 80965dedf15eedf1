"""A pytest plugin for the previous release's tests, some of which are expected to fail.

A failure can end a client's driver, which the later tests of its module share. So all fixtures end after a failure.
"""

from collections.abc import Generator

import pytest

_HAS_FAILED = pytest.StashKey[bool]()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        item.stash[_HAS_FAILED] = True
    return report


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item) -> None:
    if item.stash.get(_HAS_FAILED, False):
        # pytest has no public call for this.
        item.session._setupstate.teardown_exact(None)
