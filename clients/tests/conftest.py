import contextlib
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from drivers import COMMANDS, Driver
from holdfast.testing import LocalCluster
from shell import Shell


# It runs before pytest-xdist reads the groups.
@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """The long crash tests of services have one worker. All other tests share a second worker, and its node."""
    for item in items:
        if not item.get_closest_marker("xdist_group"):
            item.add_marker(pytest.mark.xdist_group("others"))


class Clients:
    """The drivers of all clients."""

    def __init__(self, drivers: list[Driver]) -> None:
        self.drivers = drivers

    @staticmethod
    @contextlib.contextmanager
    def started() -> Iterator["Clients"]:
        with contextlib.ExitStack() as stack:
            yield Clients([stack.enter_context(contextlib.closing(Driver(name))) for name in COMMANDS])

    def each(self, test: Callable[[Driver], Any]) -> dict[str, Any]:
        """Runs the test for all of them at once, as most of its time is waiting."""

        def named(driver: Driver) -> Any:
            try:
                return test(driver)
            except BaseException as error:
                error.add_note(f"client: {driver.name}")
                raise

        with ThreadPoolExecutor(len(self.drivers)) as threads:
            return dict(zip(COMMANDS, threads.map(named, self.drivers), strict=True))


@pytest.fixture(scope="module")
def clients() -> Iterator[Clients]:
    with Clients.started() as started:
        yield started


@pytest.fixture(scope="session")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A self-signed certificate for the loopback address, and its key."""
    file = tmp_path_factory.mktemp("tls") / "node.pem"
    words = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -keyout - -addext"
    file.write_bytes(subprocess.check_output([*words.split(), "subjectAltName=IP:127.0.0.1"], stderr=subprocess.PIPE))
    return file


@pytest.fixture
def shell(tmp_path: Path, pytestconfig: pytest.Config) -> Shell:
    return Shell(tmp_path, pytestconfig.getoption("--holdfast-program"))


@pytest.fixture(scope="session")
def url(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[str]:
    """A node with ledgers. Tests share it, so each has its own ids."""
    program, arguments = pytestconfig.getoption("--holdfast-program"), ["--shards", "2"]
    with LocalCluster(tmp_path_factory.mktemp("ledgers"), nodes=1, program=program, arguments=arguments) as cluster:
        yield cluster.urls[0]
