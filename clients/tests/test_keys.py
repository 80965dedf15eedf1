"""A key names a paid call, for all clients alike, against a node."""

import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import Clients
from drivers import Driver, client, hold, reserve
from holdfast import Client, Refused

SETTLE = hold("settle")
STATUS = hold("status")


def stocked(url: str, prefix: str, count: int = 2) -> list[str]:
    """Ledgers with just enough for one reservation."""
    ids = [f"@{prefix}:{number}ü" for number in range(count)]
    with Client(url) as own:
        own.batch(own.ledger(id).prepare.add({"by": 100}) for id in ids)
    return ids


def figures(url: str, ids: list[str]) -> set[tuple[int, int]]:
    with Client(url) as own:
        return {(reply["balance"], reply["held"]) for reply in (own.ledger(id).balance() for id in ids)}


def test_a_paid_call_is_known_before_the_work_in_any_order(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ids = stocked(url, f"paid:{driver.name}", 20)
        again = reserve(*reversed(ids), key="order")
        calls = [client(url), reserve(*ids, key="order"), SETTLE, again, hold("assign", cost=1), SETTLE]
        assert [driver.call(call) for call in [*calls, STATUS]] == [*[None] * len(calls), "duplicate"]
        assert figures(url, ids) == {(0, 0)}

    clients.each(test)


def test_an_attempt_of_another_client_neither_blocks_nor_pays_twice(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ids = stocked(url, f"twice:{driver.name}")
        assert [driver.call(call) for call in (client(url), reserve(*ids, key="order"))] == [None, None]
        with Client(url) as other, other.reserve({id: {"by": -100, "min": 0} for id in ids[::-1]}, key="order") as held:
            held.cost = 100
        assert [driver.call(call) for call in (SETTLE, STATUS)] == [None, "duplicate"]
        assert figures(url, ids) == {(0, 0)}

    clients.each(test)


def test_a_strict_settlement_that_is_late_leaves_stock_and_key(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ids = stocked(url, f"strict:{driver.name}")
        calls = [client(url), reserve(*ids, key="order", strict=True, release_in=1), hold("assign", cost=101)]
        assert [driver.call(call) for call in calls] == [None, None, "invalid"]
        deadline = time.monotonic() + 120
        while figures(url, ids[:1]) != {(100, 0)}:
            assert time.monotonic() < deadline, "the hold does not run out"
            time.sleep(0.1)
        assert (driver.call(SETTLE), figures(url, ids)) == ("Refused 422 100", {(100, 0)})
        calls = [reserve(*ids, key="order", strict=True), SETTLE, STATUS]
        assert [driver.call(call) for call in calls] == [None, None, "settled"]
        assert figures(url, ids) == {(0, 0)}

    clients.each(test)


def test_keys_that_release_050_has_used_stay_used(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        [id] = stocked(url, f"old:{driver.name}", 1)
        with Client(url) as old:
            old.ledger(id).reserve({"hold": "random", "by": -100})
            old.ledger(id).settle({"hold": "random", "by": 0}, key="settle:paid")
            with pytest.raises(Refused):
                old.ledger(id).settle({"hold": "gone", "by": -1}, key="settle:refused")
        calls = [client(url), reserve(id, key="paid"), STATUS, reserve(id, key="refused")]
        assert [driver.call(call) for call in calls] == [
            None,
            None,
            "duplicate",
            "HoldfastError 409 request-id-conflict",
        ]
        assert figures(url, [id]) == {(100, 0)}

    clients.each(test)


@pytest.mark.parametrize("seed", range(10))
def test_attempts_at_the_same_time_charge_each_ledger_once(url: str, seed: int) -> None:
    ids = stocked(url, f"race:{seed}", 3)
    dice = random.Random(seed)

    def attempt(order: list[str], end: str) -> None:
        held = own.open_reservation({id: {"by": -100, "min": 0} for id in order}, key="order")
        held.cost = 100
        getattr(held, end)()

    ends = ["settle", *dice.choices(["settle", "release"], k=5)]
    with Client(url) as own, ThreadPoolExecutor(3) as threads:
        list(threads.map(attempt, [dice.sample(ids, 3) for _ in ends], ends))
    assert figures(url, ids) == {(0, 0)}
