"""The fixtures `holdfast_node` and `holdfast_cluster`. pytest loads them when the package is installed."""

import os
from collections.abc import Iterator
from typing import Any

import pytest

from .testing import LocalCluster, LocalNode


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--holdfast-program",
        metavar="PATH",
        default=os.environ.get("HOLDFAST_PROGRAM") or "holdfast",
        help="the program that runs Holdfast's nodes; by default $HOLDFAST_PROGRAM, or holdfast in PATH",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "holdfast(nodes=3, arguments=[]): the test's nodes, and their further options")


@pytest.fixture
def holdfast_node(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalNode]:
    """A new node without data. Pass its `url` to a client."""
    with _cluster(request, tmp_path_factory, nodes=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def holdfast_cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[LocalCluster]:
    """A new cluster of three nodes. Pass its `urls` to a client, and kill, pause or restart its `nodes`."""
    with _cluster(request, tmp_path_factory) as cluster:
        yield cluster


def _cluster(request: pytest.FixtureRequest, folders: pytest.TempPathFactory, **fixed: int) -> LocalCluster:
    options: dict[str, Any] = {"program": request.config.getoption("--holdfast-program")}
    # The closest marker comes first, and wins for the arguments that it names.
    for marker in reversed(list(request.node.iter_markers("holdfast"))):
        if marker.args:
            raise pytest.UsageError("the marker `holdfast` takes only named arguments, as nodes=5")
        options |= marker.kwargs
    options |= fixed
    return LocalCluster(folders.mktemp("holdfast"), **options)
