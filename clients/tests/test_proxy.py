"""A test can aim its faults. The pytest fixtures and `crash-test --faults manual` keep the same rules."""

import contextlib
import http.client
import json
import time
import urllib.parse
import urllib.request
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from holdfast import Client
from holdfast.testing import LocalCluster, LocalProxy
from shell import UNTIL_IT_ENDS, Shell

BROKEN = 0
# What the sender gets, and whether the command commits.
FAULTS = {
    "unavailable": (503, False),
    "unknown-before-commit": (504, False),
    "unknown-after-commit": (504, True),
    "broken-before-commit": (BROKEN, False),
    "broken-after-commit": (BROKEN, True),
}


class ControlAddress:
    """Has the methods of `LocalProxy`."""

    def __init__(self, addresses: str) -> None:
        self._url, *self.urls = addresses.split()

    def fail_next_command(self, fault: str, **options: object) -> None:
        options = {name: "true" if value is True else value for name, value in options.items()}
        urllib.request.urlopen(f"{self._url}/next-command?fault={fault}", urllib.parse.urlencode(options).encode())

    def heal(self) -> None:
        urllib.request.urlopen(f"{self._url}/heal", b"")


@pytest.fixture(scope="module", params=["fixture", "crash-test"])
def proxy(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config
) -> Iterator[LocalProxy | ControlAddress]:
    program, folder = pytestconfig.getoption("--holdfast-program"), tmp_path_factory.mktemp("proxy")
    if request.param == "fixture":
        arguments = ["--shards", "1", "--tagged-kinds", "counter"]
        with LocalCluster(folder, nodes=1, program=program, arguments=arguments) as nodes:
            yield nodes.nodes[0].proxy
        return
    test = "echo $HOLDFAST_CONTROL $HOLDFAST_URLS >new; mv new addresses; while [ -e addresses ]; do sleep 0.1; done"
    run = Shell(folder, program).start(f"holdfast crash-test --faults manual --nodes 1 --test '{test}'")
    while not (addresses := folder / "addresses").exists():
        assert run.poll() is None
        time.sleep(0.05)
    yield ControlAddress(addresses.read_text())
    addresses.unlink()
    report = json.loads(run.communicate(timeout=UNTIL_IT_ENDS)[0])
    assert report["passed"], report


def post(proxy: Any, path: str, body: object, key: str | None = None) -> list[int]:
    """Makes one attempt, and returns its status, or that of each request in a batch."""
    fields = {"Content-Type": "application/json"} | ({"Idempotency-Key": key} if key else {})
    connection = http.client.HTTPConnection(proxy.urls[0].removeprefix("http://"), timeout=UNTIL_IT_ENDS)
    with contextlib.closing(connection), contextlib.suppress(ConnectionError):
        connection.request("POST", f"/v1/{path}", json.dumps(body), fields)
        response = connection.getresponse()
        document = json.load(response)
        return [each["status"] for each in document["results"]] if path == "batch" else [response.status]
    return [BROKEN]


def add(proxy: Any, id: str, key: str | None = None, **limits: int) -> int:
    return post(proxy, f"entities/counter/{urllib.parse.quote(id, safe='')}/add", {"by": 1, **limits}, key)[0]


def adds(*ids: str) -> list[dict[str, object]]:
    return [{"id": id, "command": "add", "payload": {"by": 1}} for id in ids]


def balances(proxy: Any, *ids: str) -> list[int]:
    with Client(proxy.urls) as client:
        return [client.counter(id).balance() for id in ids]


@pytest.fixture
def id() -> str:
    return f"a/b +ü:@{uuid.uuid4()}"


@pytest.mark.parametrize("fault", FAULTS)
def test_the_next_command_fails_once_and_no_read_does(proxy: Any, id: str, fault: str) -> None:
    status, commits = FAULTS[fault]
    proxy.fail_next_command(fault)
    assert balances(proxy, id) == [0]
    assert [add(proxy, id), add(proxy, id)] == [status, 200]
    assert balances(proxy, id) == [1 + commits]


def test_a_fault_waits_for_its_name_and_id_and_for_a_commit(proxy: Any, id: str) -> None:
    proxy.fail_next_command("unknown-after-commit", command="add", id=id)
    assert post(proxy, f"entities/counter/{urllib.parse.quote(id, safe='')}/set", {"to": 1}) == [200]
    assert [add(proxy, "other" + id), add(proxy, id, max=1), add(proxy, id)] == [200, 422, 504]


@pytest.mark.parametrize("fault", FAULTS)
def test_in_a_batch_only_the_matching_commands_get_the_status(proxy: Any, id: str, fault: str) -> None:
    status, commits = FAULTS[fault]
    proxy.fail_next_command(fault, id=id)
    requests = [{"kind": "counter", **each} for each in adds(id, "other" + id, id)]
    assert post(proxy, "batch", {"requests": requests}) == ([status, 200, status] if status else [BROKEN])
    assert balances(proxy, id, "other" + id) == [2 * commits, commits or status != BROKEN]


@pytest.mark.parametrize("fault", ["unavailable", "unknown-after-commit"])
def test_an_atomic_request_fails_as_a_whole_if_it_has_commands(proxy: Any, id: str, fault: str) -> None:
    status, commits = FAULTS[fault]
    proxy.fail_next_command(fault, id=id)
    assert post(proxy, "atomic", {"kind": "counter", "commands": [{"id": id, "query": "balance"}]}) == [200]
    assert post(proxy, "atomic", {"kind": "counter", "commands": adds("A" + id, id)}) == [status]
    assert balances(proxy, "A" + id, id) == [commits, commits]


@pytest.mark.parametrize("fault", ["unavailable", "unknown-after-commit"])
def test_retries_fail_until_the_test_heals(proxy: Any, id: str, fault: str) -> None:
    status, _ = FAULTS[fault]
    proxy.fail_next_command(fault, retries=True)
    assert [add(proxy, id, key) for key in ("k", "other", "k")] == [status, 200, status]
    proxy.heal()
    assert (add(proxy, id, "k"), balances(proxy, id)) == (200, [2])
    with Client(proxy.urls) as client:
        assert next(event for event in client.counter.follow() if event["id"] == id)


def test_a_fixture_fails_for_what_its_test_has_asked_in_vain(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    program = pytestconfig.getoption("--holdfast-program")
    problems = "unavailable has raised ZeroDivisionError.*; unknown-after-commit on 'b' met no command"
    with pytest.raises(AssertionError, match=problems), LocalCluster(tmp_path, nodes=1, program=program) as cluster:
        with pytest.raises(ValueError, match="one of unavailable, "):
            cluster.proxy.fail_next_command("504")  # type: ignore[arg-type]
        cluster.proxy.fail_next_command("unavailable", then=lambda: 1 / 0)
        cluster.proxy.fail_next_command("unknown-after-commit", id="b")
        assert [add(cluster.proxy, "a"), add(cluster.proxy, "a"), cluster.proxy.failures] == [503, 200, 1]


@pytest.mark.holdfast(arguments=["--shards", "3"])
def test_a_fixture_finds_the_leader_and_heals_all_nodes(holdfast_cluster: LocalCluster) -> None:
    cluster = holdfast_cluster
    with Client(cluster.urls, timeout=UNTIL_IT_ENDS) as client:
        counter = client.counter("a/b")
        term = counter.add(1).term
        paused = cluster.leader_of("counter", "a/b")
        paused.pause()
        assert cluster.leader_of("counter", "a/b") is not paused and counter.add(1).term > term
        cluster.kill()
        with pytest.raises(RuntimeError, match="heal first"):
            cluster.leader_of("counter", "a/b")
        cluster.heal()
        cluster.pause()
        cluster.heal()
        assert counter.add(1).reply == 3
