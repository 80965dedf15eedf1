"""All clients against real nodes."""

from collections.abc import Callable
from typing import Any

import pytest
from conftest import Clients
from drivers import NO_KEY, Call, Driver, add, answered, batch, client, entity, kind, start_counting, stop_counting
from holdfast.testing import LocalCluster, LocalNode


@pytest.mark.holdfast(arguments=["--shards", "3"])
def test_every_call(holdfast_node: LocalNode, clients: Clients) -> None:
    def test(driver: Driver) -> None:
        prefix = driver.name + "/ ü"
        a, b = prefix + "a", prefix + "b"
        expected: list[tuple[Call, Any]] = [
            (client(holdfast_node.url), None),
            (add({"by": 5}, a, key="once"), 5),
            (add({"by": 5}, a, key="once"), "replayed 5"),
            (add({"by": 5, "max": 6}, a, key=NO_KEY), "Refused 422 5"),
            (add({"by": 1}, a, key=NO_KEY, wait=5), 6),
            (add(id=a, if_revision=0), "HoldfastError 412 revision-mismatch"),
            (
                batch(add({"by": 5}, a, key="once"), add(id=b, key=NO_KEY), add(id=b, key="")),
                ["replayed 5", 1, "HoldfastError 400 malformed"],
            ),
            (entity("balance", a), 6),
            (entity("state", a, is_local=True), 6),
            (entity("state", a, revision=1), 5),
            (entity("history", a, after=1), [2]),
            (kind("aggregate", sum="balance", prefix=prefix), 7),
            (kind("aggregate", sum="", prefix=prefix), 2),
            (kind("entities", prefix=prefix, order_by="balance", limit=2), [b, a]),
            (kind("entities", prefix=prefix, where="state->>'balance' > 1"), [a]),
            (kind("entities", prefix=prefix, where="balance > :n AND id != :id", params={"n": 1, "id": "'"}), [a]),
            (kind("aggregate", sum="balance * :n", where="id IN :ids", params={"n": 2, "ids": [a, b]}), 14),
            (entity("erase", b), 2),
        ]
        for call, result in expected:
            assert driver.call(call) == result, call
        assert driver.call(kind("events", types=["incremented"])).count(a) == 2
        assert len(driver.call(kind("follow"))) == 2

    clients.each(test)


@pytest.mark.holdfast(arguments=["--shards", "3"])
def test_no_call_fails_or_counts_twice_while_a_node_fails(holdfast_cluster: LocalCluster, clients: Clients) -> None:
    results: dict[str, list[Any]] = {driver.name: [] for driver in clients.drivers}

    def count_through(fault: Callable[[], None]) -> None:
        clients.each(lambda driver: driver.call(start_counting(driver.name, callers=2)))
        fault()
        clients.each(lambda driver: driver.call(answered(20)))
        for name, calls in clients.each(lambda driver: driver.call(stop_counting())).items():
            results[name] += [result for _, _, result in calls]

    def check(driver: Driver) -> None:
        own = results[driver.name]
        assert [result for result in own if not str(result).removeprefix("replayed ").isdecimal()] == []
        assert driver.call(kind("aggregate", sum="balance", prefix=driver.name)) == len(own)

    clients.each(lambda driver: driver.call(client(holdfast_cluster.urls, timeout=100)))
    one, two, _ = holdfast_cluster.nodes
    count_through(one.kill)
    one.restart()
    count_through(two.pause)
    # What it got while it was paused must not count again.
    count_through(two.resume)
    clients.each(check)
