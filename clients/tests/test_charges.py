"""One table of what the guides promise about charges. Every client runs each case against a real node."""

import json
import threading
import time
import uuid
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

import mocks
import pytest
from conftest import Clients
from drivers import Call, Driver, block, client, hold, reserve
from holdfast import BlockingLedgerReservation, Client, HoldfastError, Refused
from holdfast.testing import LocalCluster

# Each run replaces the @ with a prefix of its own. A and B begin with 1,000 credits, and C with none.
A, B, C = IDS = "@a/ü", "@b", "@c"
CREDIT = {"by": -100, "min": 0}
ALL_CREDIT = {"by": -1_000, "min": 0}
QUOTA = {"by": 100, "max": 150}
AB = {A: CREDIT, B: CREDIT}
BA = {B: CREDIT, A: CREDIT}
RECEIPT = hold("receipt")
ORDER = {A: CREDIT, B: {"by": 100}}
REFUND = {B: CREDIT, A: {"by": 100}}
CONFLICT = "HoldfastError 409 request-id-conflict"


def cost(amount: Any) -> Call:
    return hold("assign", cost=amount)


def also(**change: Any) -> Call:
    return hold("assign", also=[{"id": C, "by": 1, **change}])


def keyed(estimates: dict[str, Any], *work: Call) -> Call:
    return block(estimates, *work, key="call")


def opened(estimates: dict[str, Any]) -> Call:
    return reserve(key="call", wait=60) | {"estimates": estimates}


# The calls, their results, and the final balances. No case may leave a hold open.
CASES: dict[str, tuple[list[Call], list[Any], list[int]]] = {
    "the cost gets the sign of each estimate": ([block({A: CREDIT, C: QUOTA}, cost(37))], ["settled"], [963, 1000, 37]),
    "a ledger without a cost pays its estimate": ([block(AB, cost({B: 1}))], ["settled"], [900, 999, 0]),
    "a cost may be zero": ([block(AB, cost(0))], ["settled"], [1000, 1000, 0]),
    "a cost may exceed the limit": ([block({C: QUOTA}, cost(200))], ["settled"], [1000, 1000, 200]),
    "a strict cost may not exceed an estimate": (
        [block(AB, cost({B: 101}), strict=True)],
        ["invalid"],
        [1000, 1000, 0],
    ),
    "the receipt is the first ledger's": (
        [keyed(BA, cost({B: 1})), RECEIPT],
        ["settled", [999, "finished"]],
        [900, 999, 0],
    ),
    "an exception releases": ([block(AB, cost(37), also(), hold("fail"))], ["invalid"], [1000, 1000, 0]),
    "a refusal releases the other holds": ([block({A: CREDIT, C: CREDIT})], ["Refused 422 0"], [1000, 1000, 0]),
    "an invalid settlement releases, and leaves the key unused": (
        [keyed(AB, also(kind="counter", hold="h")), keyed(AB)],
        ["HoldfastError 400 malformed", "settled"],
        [900, 900, 0],
    ),
    "a refused change is reported": (
        [block(AB, also(hold="unknown")), RECEIPT],
        ["settled", [900, "unfinished"]],
        [900, 900, 0],
    ),
    "a block may settle early": ([block(AB, hold("settle"), hold("fail"))], ["invalid"], [900, 900, 0]),
    "a block may release early": ([block(AB, hold("release"))], ["released"], [1000, 1000, 0]),
    "a late cost is an error": ([block(AB), cost(1)], ["settled", "invalid"], [900, 900, 0]),
    "without a key, each call pays": ([block(AB), block(AB)], ["settled"] * 2, [800, 800, 0]),
    "a paid call needs no credit": (
        [keyed({A: ALL_CREDIT}), keyed({A: ALL_CREDIT}), RECEIPT],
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
    "an overlapping attempt adopts the first ledger": (
        [reserve(A, B, key="call"), keyed(BA, cost({A: 1})), RECEIPT],
        [None, "settled", [999, "finished"]],
        [999, 900, 0],
    ),
    "the same ledgers in another order are the same call": (
        [keyed(AB, also()), keyed(BA, also())],
        ["settled", "duplicate"],
        [900, 900, 1],
    ),
    "the same first ledger means the same call": (
        [keyed(AB), keyed({A: {"by": 5}, C: QUOTA})],
        ["settled", "duplicate"],
        [900, 900, 0],
    ),
    "a retry with another month's quota is not charged": (
        [keyed(ORDER), keyed({A: CREDIT, C: QUOTA})],
        ["settled", "duplicate"],
        [900, 1100, 0],
    ),
    "an abandoned refund does not block the next": (
        [keyed(ORDER), opened(REFUND | {B: ALL_CREDIT}), keyed(REFUND | {B: ALL_CREDIT})],
        ["settled", None, "settled"],
        [1000, 100, 0],
    ),
    "a second step with more ledgers pays once": (
        [keyed({A: CREDIT}, cost(30)), *[keyed(BA, cost(150))] * 2],
        ["settled", "settled", "duplicate"],
        [820, 850, 0],
    ),
    "a second step with fewer ledgers pays": ([keyed(AB | {C: QUOTA}), keyed(BA)], ["settled"] * 2, [800, 800, 100]),
    "a second step needs credit": ([keyed({A: ALL_CREDIT}), keyed(BA)], ["settled", "Refused 422 0"], [0, 1000, 0]),
    "a refund with the other ledger first pays once": (
        [keyed(ORDER), *[keyed(REFUND)] * 2],
        ["settled", "settled", "duplicate"],
        [1000, 1000, 0],
    ),
}


# An atomic reservation stores its key on every ledger, so these cases have other results and balances.
ATOMIC_RESULTS: dict[str, tuple[list[Any], list[int]]] = {
    "an overlapping attempt adopts the first ledger": ([None, "settled", [900, "finished"]], [999, 900, 0]),
    "the same first ledger means the same call": (["settled", CONFLICT], [900, 900, 0]),
    "a retry with another month's quota is not charged": (["settled", CONFLICT], [900, 1100, 0]),
    "an abandoned refund does not block the next": (["settled", CONFLICT, CONFLICT], [900, 1100, 0]),
    "a second step with more ledgers pays once": (["settled", CONFLICT, CONFLICT], [970, 1000, 0]),
    "a second step with fewer ledgers pays": (["settled", CONFLICT], [900, 900, 100]),
    "a second step needs credit": (["settled", CONFLICT], [0, 1000, 0]),
    "a refund with the other ledger first pays once": (["settled", CONFLICT, CONFLICT], [900, 1100, 0]),
}
BOTH_PATHS = pytest.mark.parametrize("is_atomic", [False, True], ids=["separate", "atomic"])


class Ledgers:
    def __init__(self, url: str, is_atomic: bool) -> None:
        self.is_atomic = is_atomic
        self.prefix = f"@{uuid.uuid4().hex}:" if is_atomic else uuid.uuid4().hex
        self.client = Client(url)
        self.each = [self.client.ledger(id.replace("@", self.prefix)) for id in IDS]
        self.client.batch(ledger.prepare.add({"by": 1_000}) for ledger in self.each[:2])

    def run(self, driver: Driver, *calls: Call) -> list[Any]:
        copies = json.loads(json.dumps(calls).replace("@", self.prefix))
        for call in copies:
            if "estimates" in call and self.is_atomic:
                call["options"].setdefault("atomic", True)
        return [driver.call(call) for call in copies]

    def open(self, estimates: dict[str, Any], atomic: bool = False) -> BlockingLedgerReservation:
        """An attempt by another process than the driver."""
        own = {id.replace("@", self.prefix): estimate for id, estimate in estimates.items()}
        return self.client.open_reservation(own, key="call", wait=60, atomic=atomic)

    def balances(self) -> list[int]:
        with self.client:
            replies = [ledger.balance() for ledger in self.each]
        assert [reply["held"] for reply in replies] == [0, 0, 0]
        return [reply["balance"] for reply in replies]


@pytest.fixture(autouse=True)
def connected(clients: Clients, url: str) -> None:
    clients.each(lambda driver: driver.call(client(url)))


@pytest.mark.parametrize("name", CASES)
@BOTH_PATHS
def test_charge(is_atomic: bool, clients: Clients, url: str, name: str) -> None:
    calls, results, balances = CASES[name]
    if is_atomic:
        results, balances = ATOMIC_RESULTS.get(name, (results, balances))

    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic)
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
@BOTH_PATHS
def test_a_note_never_prevents_a_charge(is_atomic: bool, clients: Clients, url: str, name: str) -> None:
    note, stored = NOTES[name]

    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic)
        assert ledgers.run(driver, block(AB, hold("assign", note=note)), block(AB, note=note)) == ["settled"] * 2
        assert [each["data"]["note"] for each in ledgers.each[0].events() if each["type"] == "settled"] == [stored] * 2
        assert ledgers.balances() == [800, 800, 0]

    clients.each(test)


def test_a_payment_by_an_older_client_is_found_in_a_long_history(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        a, b, _ = ledgers.each
        ledgers.client.batch(each.prepare.reserve({"hold": "h", "by": -1}) for each in (a, b))
        other = B.replace("@", ledgers.prefix)
        a.settle({"hold": "h", "by": -1, "also": [{"id": other, "by": -1, "hold": "h"}]}, key="settle:call", wait=60)
        ledgers.client.batch(a.prepare.add({"by": 1}) for _ in range(300))
        assert (ledgers.run(driver, keyed(BA)), ledgers.balances()) == (["duplicate"], [1299, 999, 0])

    clients.each(test)


def test_an_atomic_refund_is_not_taken_for_its_order_in_a_long_history(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=True)
        order, refund = keyed({A: CREDIT}), keyed({A: {"by": 100}})
        ledgers.run(driver, order)
        ledgers.client.batch(ledgers.each[0].prepare.add({"by": 1}) for _ in range(300))
        assert ledgers.run(driver, refund, order) == [CONFLICT, "duplicate"]

    clients.each(test)


def test_an_erased_payment_does_not_make_another_call_free(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        ledgers.run(driver, keyed({C: QUOTA}))
        ledgers.each[2].erase()
        assert ledgers.run(driver, keyed({A: CREDIT, C: QUOTA})) == [CONFLICT]
        assert ledgers.balances() == [1000, 1000, 0]

    clients.each(test)


def test_an_erased_payment_is_found_on_the_other_ledgers(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        ledgers.run(driver, keyed(ORDER))
        ledgers.each[0].erase()
        assert ledgers.run(driver, keyed(dict(reversed(ORDER.items()))), keyed(REFUND)) == ["duplicate", "settled"]
        assert ledgers.balances() == [100, 1000, 0]

    clients.each(test)


@pytest.mark.parametrize("is_order_first", [False, True])
@pytest.mark.parametrize("fee", [{}, {C: {"by": 1}}], ids=["mirrored", "with a fee"])
def test_a_refund_may_overlap_its_order(clients: Clients, url: str, is_order_first: bool, fee: dict[str, Any]) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        order = ledgers.open(ORDER | fee)
        ledgers.run(driver, opened(REFUND | fee))
        retry = ledgers.open(dict(reversed((REFUND | fee).items())))
        if is_order_first:
            order.settle()
        assert ledgers.run(driver, hold("settle"), hold("status")) == [None, "settled"]
        order.settle()
        retry.settle()
        assert (order.state, retry.state, ledgers.balances()) == ("settled", "duplicate", [1000, 1000, 2 * len(fee)])

    clients.each(test)


def test_a_refund_may_overlap_the_order_of_an_older_client(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        order = ledgers.open(ORDER)
        order.release()
        # Release 0.6 has stored the same names, without the suffix.
        name = order.name.partition(".")[0]
        amounts = list(zip(ledgers.each[:2], (-100, 100), strict=True))
        ledgers.client.batch(ledger.prepare.reserve({"hold": name, "by": by}) for ledger, by in amounts)
        assert ledgers.run(driver, keyed(REFUND)) == ["settled"]
        ledgers.client.batch(ledger.prepare.settle({"hold": name, "by": by}) for ledger, by in amounts)
        assert ledgers.balances() == [1000, 1000, 0]

    clients.each(test)


@pytest.mark.parametrize(
    ("is_payer_atomic", "is_retry_atomic", "retry", "overlaps", "result"),
    [
        *[(atomic, not atomic, BA, overlaps, "duplicate") for atomic in (False, True) for overlaps in (False, True)],
        (True, True, {C: QUOTA, A: CREDIT}, True, CONFLICT),
        (False, True, {C: QUOTA, A: CREDIT}, True, CONFLICT),
        (True, False, {C: QUOTA, A: CREDIT}, False, CONFLICT),
    ],
)
def test_a_changed_retry_is_not_charged(
    clients: Clients, url: str, is_payer_atomic: bool, is_retry_atomic: bool, retry: Any, overlaps: bool, result: str
) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=True)
        payer = ledgers.open(AB, is_payer_atomic)
        if not overlaps:
            payer.settle()
        [error] = ledgers.run(driver, reserve(key="call", atomic=is_retry_atomic) | {"estimates": retry})
        payer.settle()
        assert (error or driver.call(hold("settle")) or driver.call(hold("status"))) == result
        assert ledgers.balances() == [900, 900, 0]

    clients.each(test)


@pytest.mark.parametrize("overlaps", [False, True])
@pytest.mark.parametrize("is_payer_atomic", [False, True])
def test_an_atomic_attempt_may_lack_the_first_ledger_of_another(
    clients: Clients, url: str, is_payer_atomic: bool, overlaps: bool
) -> None:
    def test(driver: Driver) -> None:
        for is_driver_payer in (False, True):
            ledgers = Ledgers(url, is_atomic=True)
            is_atomic = is_payer_atomic == is_driver_payer
            estimates: dict[bool, Any] = {True: AB, False: {C: QUOTA, A: CREDIT}}
            opening = reserve(key="call", wait=60, atomic=is_atomic) | {"estimates": estimates[is_atomic]}
            other = ledgers.open(estimates[not is_atomic], not is_atomic)
            if is_driver_payer:
                assert ledgers.run(driver, opening, hold("settle")) == [None, None]
                with pytest.raises(HoldfastError, match="the key 'call'"):
                    other.settle()
            else:
                if overlaps:
                    assert ledgers.run(driver, opening) == [None]
                other.settle()
                assert ledgers.run(driver, hold("settle") if overlaps else opening) == [CONFLICT]
            assert ledgers.balances() == ([900, 900, 0] if is_payer_atomic else [900, 1000, 100])

    clients.each(test)


def test_second_steps_on_tagged_ledgers_pay_without_atomic(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=True)
        steps = [block(each, key="call", atomic=False) for each in ({A: CREDIT}, BA, BA)]
        assert ledgers.run(driver, *steps) == ["settled", "settled", "duplicate"]
        assert ledgers.balances() == [800, 900, 0]

    clients.each(test)


def test_an_at_sign_means_nothing_in_a_kind_without_tags(
    clients: Clients, tmp_path: Path, pytestconfig: pytest.Config
) -> None:
    def test(driver: Driver) -> None:
        driver.call(client(cluster.urls[0]))
        ledgers = Ledgers(cluster.urls[0], is_atomic=True)
        steps = [block(each, key="call", atomic=False) for each in (ORDER, REFUND)]
        assert (ledgers.run(driver, *steps), ledgers.balances()) == (["settled"] * 2, [1000, 1000, 0])

    older = tmp_path / "without-tags"
    program = pytestconfig.getoption("--holdfast-program")
    older.write_text(f'#!/bin/sh\nHOLDFAST_KINDS_WITHOUT_TAGS=1 exec "{program}" "$@"\n')
    older.chmod(0o755)
    with LocalCluster(tmp_path, nodes=1, program=str(older), arguments=["--shards", "2"]) as cluster:
        clients.each(test)


@pytest.mark.parametrize(("erased", "retry"), [(1, "duplicate"), (2, CONFLICT)])
def test_an_atomic_refund_is_not_taken_for_its_erased_order(
    clients: Clients, url: str, erased: int, retry: str
) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=True)
        ledgers.run(driver, keyed(ORDER))
        for ledger in ledgers.each[:erased]:
            ledger.erase()
        assert ledgers.run(driver, keyed({A: {"by": 100}, B: CREDIT}), keyed(ORDER)) == [CONFLICT, retry]

    clients.each(test)


def test_an_atomic_retry_needs_the_history_of_only_one_ledger(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=True)
        ledgers.run(driver, keyed(AB))
        ledgers.each[0].erase()
        assert ledgers.run(driver, keyed(AB), keyed({A: {"by": -1}, C: QUOTA})) == ["duplicate", CONFLICT]
        assert ledgers.balances() == [0, 900, 0]

    clients.each(test)


@pytest.mark.parametrize("position", [0, 1])
def test_an_attempt_follows_the_oldest_of_two_that_disagree(clients: Clients, url: str, position: int) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        working = ledgers.open(AB)
        if f".{position}." not in working.name:
            working.release()
            working = ledgers.open(BA)
        # This attempt has stalled before it could notice the first one.
        stalled = working.name.replace(f".{position}.", f"0.{1 - position}.")
        for ledger in ledgers.each[:2]:
            ledger.reserve({"hold": stalled, "by": -100, "releaseIn": 301})
        assert ledgers.run(driver, keyed(AB)) == ["settled"]
        working.release()
        [name] = [event["data"]["hold"] for event in ledgers.each[0].events() if event["type"] == "settled"]
        assert (f".{position}." in name, ledgers.balances()) == (True, [900, 900, 0])

    clients.each(test)


def disagreeing(ledgers: Ledgers) -> BlockingLedgerReservation:
    """An attempt that is working, and seems younger than a stalled one with the other ledger first."""
    working = ledgers.open(AB)
    group, first, shape = working.name.split(".")
    for ledger in ledgers.each[:2]:
        ledger.reserve({"hold": f"{group}0.{1 - int(first)}.{shape}", "by": -100, "releaseIn": 200})
    return working


def test_an_attempt_with_another_first_ledger_cannot_settle_once_the_work_begins(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        working = disagreeing(ledgers)
        assert ledgers.run(driver, opened(AB), also()) == [None, None]
        assert [working.name in str(ledger.holds()) for ledger in ledgers.each[:2]] == [False, False]
        working.also = [{"id": C.replace("@", ledgers.prefix), "by": 1}]
        with pytest.raises(Refused):
            working.settle()
        ledgers.run(driver, hold("settle"))
        assert ledgers.balances() == [900, 900, 1]

    clients.each(test)


def test_attempts_that_keep_disagreeing_start_no_work_until_a_retry(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        working = disagreeing(ledgers)

        def forward(exchange: mocks.Exchange) -> None:
            """The other attempt reserves again whenever its holds are released."""
            seen = exchange.seen
            request = Request(url + seen.path, seen.text or None, {"Content-Type": "application/json"})
            with urlopen(request) as response:
                document = response.read()
            if working.name.encode() in seen.text:
                ledgers.client.batch(
                    each.prepare.reserve({"hold": working.name, "by": -100}) for each in ledgers.each[:2]
                )
            exchange.send(200, document)

        with mocks.running(["mock"], mocks.Script([forward])) as proxy:
            results = ledgers.run(driver, client(proxy), keyed(AB, also()), client(url), keyed(AB, also()))
        assert results == [None, "NotCommitted 0 unavailable", None, "settled"]
        working.release()
        assert ledgers.balances() == [900, 900, 1]

    clients.each(test)


def expired(ledgers: Ledgers, estimates: dict[str, Any]) -> BlockingLedgerReservation:
    """An attempt that has outlived its holds, and can still settle."""
    attempt = ledgers.open(estimates)
    for ledger, id in zip(ledgers.each, (A, B), strict=False):
        ledger.release({"hold": attempt.name})
        ledger.reserve({"hold": attempt.name, "by": estimates[id]["by"], "releaseIn": 1})
    deadline = time.monotonic() + 60
    while any(ledger.balance()["held"] for ledger in ledgers.each):
        assert time.monotonic() < deadline, "the holds did not expire"
        time.sleep(0.1)
    return attempt


def test_a_retry_settles_on_the_same_ledger_as_an_expired_attempt(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        slow = expired(ledgers, AB)
        slow.also.append({"id": C.replace("@", ledgers.prefix), "by": 1})
        assert ledgers.run(driver, keyed(BA, cost({A: 1}), also()), RECEIPT) == ["settled", [999, "finished"]]
        slow.settle()
        assert (slow.state, ledgers.balances()) == ("duplicate", [999, 900, 1])

    clients.each(test)


def test_a_refund_does_not_release_the_expired_holds_of_its_order(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=False)
        order = expired(ledgers, ORDER)
        assert ledgers.run(driver, keyed(REFUND)) == ["settled"]
        order.settle()
        assert (order.state, ledgers.balances()) == ("settled", [1000, 1000, 0])

    clients.each(test)


@pytest.mark.parametrize("reverser", ["python", "asyncio", "typescript"] * 3)
@BOTH_PATHS
def test_simultaneous_attempts_in_different_orders_count_once(
    is_atomic: bool, clients: Clients, url: str, reverser: str
) -> None:
    ledgers = Ledgers(url, is_atomic)
    together = threading.Barrier(len(clients.drivers), timeout=120)

    def attempt(driver: Driver) -> Any:
        ledgers.run(driver, reserve(*(BA if driver.name == reverser else AB), key="call", wait=60), also())
        together.wait()
        # The loser may learn of the winner before that has committed, and must then repeat its settlement.
        ledgers.run(driver, hold("settle"))
        together.wait()
        return ledgers.run(driver, hold("settle"), hold("status"))[-1]

    assert sorted(clients.each(attempt).values()) == ["duplicate"] * 3 + ["settled"]
    assert ledgers.balances() == [900, 900, 1]


def test_a_refused_atomic_reservation_never_holds_anything(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=True)
        assert ledgers.run(driver, keyed({A: CREDIT, C: CREDIT})) == ["Refused 422 0"]
        assert [event["type"] for event in ledgers.each[0].events()] == ["added"]
        assert ledgers.balances() == [1000, 1000, 0]

    clients.each(test)


def test_an_atomic_settlement_needs_every_hold(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=True)
        ledgers.run(driver, reserve(A, B, key="call", strict=True))
        [first], [second] = (ledger.holds({})["holds"] for ledger in ledgers.each[:2])
        assert first == second
        ledgers.each[1].release({"hold": second["hold"]})
        assert ledgers.run(driver, hold("settle")) == ["Refused 422 1000"]
        assert ledgers.balances() == [1000, 1000, 0]
        assert (ledgers.run(driver, keyed(BA)), ledgers.balances()) == (["settled"], [900, 900, 0])

    clients.each(test)


def test_an_atomic_refund_is_not_taken_for_an_order_that_is_erased_during_its_work(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=True)
        ledgers.run(driver, opened({A: {"by": 100}}))
        ledgers.open({A: CREDIT}, atomic=True).settle()
        ledgers.each[0].erase()
        assert ledgers.run(driver, hold("settle")) == [CONFLICT]

    clients.each(test)


def test_an_erased_fence_is_not_taken_for_a_payment(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        ledgers = Ledgers(url, is_atomic=True)
        ledgers.open(AB).settle()
        ledgers.each[1].erase()
        assert ledgers.run(driver, block({B: {"by": 100}}, key="call", atomic=False)) == [CONFLICT]

    clients.each(test)
