"""One table of what the guides promise about charges. Every client runs each case against a real node."""

import json
import threading
import uuid
from pathlib import Path
from typing import Any

import pytest
from conftest import Clients
from drivers import Call, Driver, block, client, hold, opened, reserve, transfer
from holdfast import BlockingLedgerReservation, Client, Refused
from holdfast.testing import LocalCluster

# Each run replaces the @ with a tag of its own. A and B begin with 1,000 credits, and C with none.
A, B, C = IDS = "@a/ü", "@b", "@c"
CREDIT = {"by": -100, "min": 0}
ALL_CREDIT = {"by": -1_000, "min": 0}
QUOTA = {"by": 100, "max": 150}
RATE = {"by": 1, "max": 2, "expiresIn": 3_600}
AB = {A: CREDIT, B: CREDIT}
BA = {B: CREDIT, A: CREDIT}
RECEIPT = hold("receipt")
STATUS = hold("status")
ORDER = {A: CREDIT, B: {"by": 100}}
REFUND = {B: CREDIT, A: {"by": 100}}
LIMITS = {C: RATE, A: CREDIT}
STANDINGS = hold("standing", id=C), hold("standing", id=A)
CONFLICT = "HoldfastError 409 request-id-conflict"
UNDELIVERED = "Undelivered 202 undelivered"
UNCHANGED = [1000, 1000, 0]


def cost(amount: Any) -> Call:
    return hold("assign", cost=amount)


def also(**change: Any) -> Call:
    return hold("assign", also=[{"id": C, "by": 1, **change}])


def keyed(estimates: dict[str, Any], *work: Call) -> Call:
    return block(estimates, *work, key="call")


# The calls, their results, and the final balances. No case may leave a hold open.
CASES: dict[str, tuple[list[Call], list[Any], list[int]]] = {
    "the cost gets the sign of each estimate": ([block({A: CREDIT, C: QUOTA}, cost(37))], ["settled"], [963, 1000, 37]),
    "no cost is guessed": ([block(AB) | {"commands": []}, STATUS], ["invalid", "failed"], UNCHANGED),
    "the costs name every ledger": ([block(AB, cost({B: 1}))], ["invalid"], UNCHANGED),
    "one cost does not fit limits of different sizes": ([block(LIMITS, cost(37))], ["invalid"], UNCHANGED),
    "a cost may be zero": ([block(AB, cost(0))], ["settled"], UNCHANGED),
    "a cost may exceed the limit": ([block({C: QUOTA}, cost(200))], ["settled"], [1000, 1000, 200]),
    "a strict cost may not exceed an estimate": ([block(AB, cost(101), strict=True)], ["invalid"], UNCHANGED),
    "it says that it is atomic": (
        [block(AB, atomic=False), block(AB, atomic=True)],
        ["invalid", "settled"],
        [900, 900, 0],
    ),
    "ledgers need one tag": ([block({A: CREDIT, "other": QUOTA})], ["HoldfastError 400 malformed"], UNCHANGED),
    "the receipt is the first ledger's": ([keyed(BA, cost({A: 2, B: 1})), RECEIPT], ["settled", 999], [998, 999, 0]),
    "an exception releases": ([block(AB, cost(37), also(), hold("fail"))], ["invalid"], UNCHANGED),
    "a refusal holds nothing": ([block({A: CREDIT, C: CREDIT})], ["Refused 422 0"], UNCHANGED),
    "an invalid settlement releases, and leaves the key unused": (
        [keyed(AB, also(kind="counter", hold="h")), keyed(AB)],
        ["HoldfastError 400 malformed", "settled"],
        [900, 900, 0],
    ),
    "a refused change is an error": (
        [block(AB, also(hold="unknown")), STATUS, RECEIPT],
        [UNDELIVERED, "settled", 900],
        [900, 900, 0],
    ),
    "a transfer waits for its receiver": ([transfer(A, {"id": C, "by": 1})], [999], [999, 1000, 1]),
    "a refused transfer is a final error": (
        [transfer(A, {"id": C, "by": 1, "hold": "unknown"}, key="k")] * 2,
        [UNDELIVERED] * 2,
        [999, 1000, 0],
    ),
    "a block may settle early": ([block(AB, hold("settle"), hold("fail"))], ["invalid"], [900, 900, 0]),
    "a block may release early": ([block(AB, hold("release"))], ["released"], UNCHANGED),
    "a late cost is an error": ([block(AB), cost(1)], ["settled", "invalid"], [900, 900, 0]),
    "without a key, each call pays": ([block(AB), block(AB)], ["settled"] * 2, [800, 800, 0]),
    "a paid call needs no credit, and no cost": (
        [keyed({A: ALL_CREDIT}), keyed({A: ALL_CREDIT}) | {"commands": []}, RECEIPT],
        ["settled", "duplicate", None],
        [0, 1000, 0],
    ),
    "a failed attempt leaves the key unused": (
        [keyed(AB, hold("fail")), keyed(AB)],
        ["invalid", "settled"],
        [900, 900, 0],
    ),
    "an abandoned attempt does not block the next": (
        [reserve(A, key="call"), keyed({A: ALL_CREDIT})],
        [None, "settled"],
        [0, 1000, 0],
    ),
    "the same ledgers in another order are the same call": (
        [keyed(AB, also()), keyed(BA, also())],
        ["settled", "duplicate"],
        [900, 900, 1],
    ),
    "another limit is the same call": (
        [keyed({C: QUOTA}), keyed({C: QUOTA | {"max": 900}})],
        ["settled", "duplicate"],
        [1000, 1000, 100],
    ),
    "another estimate is another call": (
        [keyed({A: CREDIT}), keyed({A: {"by": -5}})],
        ["settled", CONFLICT],
        [900, 1000, 0],
    ),
    "so is one of several": ([keyed(AB), keyed(AB | {B: {"by": -5}})], ["settled", CONFLICT], [900, 900, 0]),
    "a retry with other ledgers is not charged": (
        [keyed(ORDER), keyed({C: QUOTA, A: CREDIT}), keyed({A: CREDIT})],
        ["settled", CONFLICT, CONFLICT],
        [900, 1100, 0],
    ),
    "a refund needs its own key": ([keyed(ORDER), keyed(REFUND)], ["settled", CONFLICT], [900, 1100, 0]),
    "it says what remains of each limit": (
        [opened(LIMITS), *STANDINGS, cost({C: 1, A: 30}), hold("settle"), *STANDINGS, block(LIMITS), block(LIMITS)],
        [None, [1, True], [900, False], None, None, [1, True], [970, False], "settled", "Refused 422 2"],
        [870, 1000, 2],
    ),
    "so does a duplicate that a limit would refuse": (
        [keyed(LIMITS), block(LIMITS), keyed(LIMITS), *STANDINGS],
        ["settled", "settled", "duplicate", [0, True], [800, False]],
        [800, 1000, 2],
    ),
}


class Ledgers:
    def __init__(self, url: str) -> None:
        self.prefix = f"@{uuid.uuid4().hex}:"
        self.client = Client(url)
        self.each = [self.client.ledger(id.replace("@", self.prefix)) for id in IDS]
        self.client.batch(ledger.prepare.add(1_000) for ledger in self.each[:2])

    def run(self, driver: Driver, *calls: Call) -> list[Any]:
        return [driver.call(call) for call in json.loads(json.dumps(calls).replace("@", self.prefix))]

    def open(self, estimates: dict[str, Any]) -> BlockingLedgerReservation:
        """An attempt by another process than the driver."""
        own = {id.replace("@", self.prefix): estimate for id, estimate in estimates.items()}
        attempt = self.client.open_reservation(own, key="call")
        attempt.cost = 100
        return attempt

    def balances(self) -> list[int]:
        with self.client:
            replies = [ledger.balance() for ledger in self.each]
        assert [reply["held"] for reply in replies] == [0, 0, 0]
        return [reply["balance"] for reply in replies]


@pytest.fixture(autouse=True)
def connected(clients: Clients, url: str) -> None:
    clients.each(lambda driver: driver.call(client(url)))


@pytest.mark.parametrize("name", CASES)
def test_charge(clients: Clients, url: str, name: str) -> None:
    calls, results, balances = CASES[name]

    def test(driver: Driver) -> None:
        ledgers = Ledgers(url)
        assert (ledgers.run(driver, *calls), ledgers.balances()) == (results, balances)

    clients.each(test)


NOTES = {
    "at the limit": ("x" * 256, "x" * 256),
    "Japanese": ("請" * 100, "請" * 85),
    "emoji": ("x" + "😀" * 64, "x" + "😀" * 63),
    "half a character": ("a\ud83d", "a\ufffd"),
    "invisible characters": ("\ufeff\0\n", "\ufeff\0\n"),
    "a number": (42, "42"),
}


@pytest.mark.parametrize("name", NOTES)
def test_a_note_never_prevents_a_charge(clients: Clients, url: str, name: str) -> None:
    note, stored = NOTES[name]

    def test(driver: Driver) -> None:
        ledgers = Ledgers(url)
        assert ledgers.run(driver, block(AB, hold("assign", note=note)), block(AB, note=note)) == ["settled"] * 2
        assert [each["data"]["note"] for each in ledgers.each[0].events() if each["type"] == "settled"] == [stored] * 2
        assert ledgers.balances() == [800, 800, 0]

    clients.each(test)


@pytest.mark.parametrize("retry", [AB, BA, AB | {A: {"by": -5}}], ids=["equal", "reversed", "another estimate"])
def test_a_call_that_the_previous_release_has_paid_is_a_duplicate(clients: Clients, url: str, retry: Any) -> None:
    def test(driver: Driver) -> None:
        """It settled on the first ledger, used up the key on the other, and recorded no estimates."""
        ledgers = Ledgers(url)
        attempt = ledgers.open(AB)
        attempt.release()
        start, _, shape = attempt.name.split(".")
        name, (a, b, _) = f"{start}.0.{shape}", ledgers.each
        ledgers.client.batch(each.prepare.reserve({"hold": name, "by": -100}) for each in (a, b))
        with pytest.raises(Refused):
            b.release({"hold": "attempt~fence"}, key="settle:call")
        forwarded: Any = {"id": B.replace("@", ledgers.prefix), "by": -1, "hold": name}
        a.settle({"hold": name, "by": -1, "also": [forwarded]}, key="settle:call")
        assert (ledgers.run(driver, keyed(retry)), ledgers.balances()) == (["duplicate"], [999, 999, 0])

    clients.each(test)


def test_the_digests_of_the_previous_release_stay(url: str) -> None:
    with Client(url) as own, own.reserve({"a:@t": {"by": -1}, "b:@t": {"by": 1}}, key="call") as attempt:
        attempt.release()
    assert attempt.name.startswith("attempt~582d1b8c1fc74bef14143c5e105ea8f1~") and attempt.name.endswith(
        ".a2a94185e5c09279"
    )


@pytest.mark.parametrize("overlaps", [False, True])
@pytest.mark.parametrize(
    ("retry", "result"), [(BA, "duplicate"), ({C: QUOTA, A: CREDIT}, CONFLICT), (AB | {A: {"by": -5}}, CONFLICT)]
)
def test_a_changed_retry_is_not_charged(clients: Clients, url: str, retry: Any, result: str, overlaps: bool) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url)
        payer = ledgers.open(AB)
        if not overlaps:
            payer.settle()
        [error] = ledgers.run(driver, opened(retry, key="call"))
        payer.settle()
        assert (error or driver.call(hold("settle")) or driver.call(STATUS)) == result
        assert ledgers.balances() == [900, 900, 0]

    clients.each(test)


def test_a_kind_without_tags_reserves_on_one_ledger(
    clients: Clients, tmp_path: Path, pytestconfig: pytest.Config
) -> None:
    def test(driver: Driver) -> None:
        driver.call(client(cluster.urls[0]))
        ledgers = Ledgers(cluster.urls[0])
        results = ledgers.run(driver, keyed(AB), keyed({A: CREDIT}), keyed({A: CREDIT}))
        assert results == ["HoldfastError 400 kind-not-tagged", "settled", "duplicate"]
        assert ledgers.balances() == [900, 1000, 0]

    older = tmp_path / "without-tags"
    program = pytestconfig.getoption("--holdfast-program")
    older.write_text(f'#!/bin/sh\nHOLDFAST_KINDS_WITHOUT_TAGS=1 exec "{program}" "$@"\n')
    older.chmod(0o755)
    with LocalCluster(tmp_path, nodes=1, program=str(older), arguments=["--shards", "2"]) as cluster:
        clients.each(test)


@pytest.mark.parametrize(("erased", "retry"), [(1, "duplicate"), (2, CONFLICT)])
def test_a_refund_is_not_taken_for_its_erased_order(clients: Clients, url: str, erased: int, retry: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url)
        ledgers.run(driver, keyed(ORDER))
        for ledger in ledgers.each[:erased]:
            ledger.erase()
        assert ledgers.run(driver, keyed({A: {"by": 100}, B: CREDIT}), keyed(ORDER)) == [CONFLICT, retry]

    clients.each(test)


@pytest.mark.parametrize("reverser", ["python", "asyncio", "typescript"])
def test_simultaneous_attempts_in_different_orders_count_once(clients: Clients, url: str, reverser: str) -> None:
    ledgers = Ledgers(url)
    together = threading.Barrier(len(clients.drivers), timeout=120)

    def attempt(driver: Driver) -> Any:
        ledgers.run(driver, reserve(*(BA if driver.name == reverser else AB), key="call"), also())
        together.wait()
        # The loser may learn of the winner before that has committed, and must then repeat its settlement.
        ledgers.run(driver, hold("settle"))
        together.wait()
        return ledgers.run(driver, hold("settle"), STATUS)[-1]

    assert sorted(clients.each(attempt).values()) == ["duplicate"] * 3 + ["settled"]
    assert ledgers.balances() == [900, 900, 1]


def test_a_settlement_needs_every_hold(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url)
        ledgers.run(driver, reserve(A, B, key="call", strict=True))
        [first], [second] = (ledger.holds({})["holds"] for ledger in ledgers.each[:2])
        assert first == second
        ledgers.each[1].release({"hold": second["hold"]})
        assert ledgers.run(driver, hold("settle")) == ["Refused 422 1000"]
        assert ledgers.balances() == [1000, 1000, 0]
        assert (ledgers.run(driver, keyed(BA)), ledgers.balances()) == (["settled"], [900, 900, 0])

    clients.each(test)
