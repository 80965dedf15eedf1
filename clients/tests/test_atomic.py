"""Tables of atomic requests, for which all clients must do the same."""

import json
import uuid
from typing import Any, assert_type

import mocks
import pytest
from conftest import Clients
from drivers import ERROR_KEY, NO_KEY, Call, Driver, add, atomic, client, entity, hold, javascript, reserve
from holdfast import Client, LedgerAddReply, LedgerReserveReply, Refused
from mocks import LATER, error
from test_reservations import DOWN, perform

A, B = add({"by": 1}, "a:@"), add({"by": 2, "max": 3}, "b:@")
READ = atomic(entity("balance", "a:@"), entity("balance", "b:@"))
CASES: dict[str, tuple[list[Call], list[Any]]] = {
    "all or none": ([atomic(A, B, wait=5), atomic(A, B), READ], [[1, 2], "Refused 422 2", [1, 2]]),
    "a retry in another order": (
        [atomic(A, B, key="k"), atomic(B, A, key="k")],
        [[1, 2], ["replayed 2", "replayed 1"]],
    ),
    "other commands under a key": (
        [atomic(A, B, key="k"), atomic(A, key="k")],
        [[1, 2], "HoldfastError 409 request-id-conflict"],
    ),
    "no key": ([atomic(A, key=NO_KEY)] * 2, [[1], [2]]),
    "a revision": ([atomic(B, add(id="a:@", if_revision=7)), READ], ["HoldfastError 412 revision-mismatch", [0, 0]]),
    "a command's own key is not dropped": ([atomic(add(id="a:@", key="k"))], ["invalid"]),
    "too few or too many": ([atomic(), atomic(*[A] * 101)], ["invalid"] * 2),
}


@pytest.mark.parametrize("name", CASES)
def test_request(clients: Clients, url: str, name: str) -> None:
    calls, results = CASES[name]

    def test(driver: Driver) -> None:
        driver.call(client(url))
        tagged = json.loads(json.dumps(calls).replace("@", f"@{uuid.uuid4()}"))
        assert [driver.call(call) for call in tagged] == results

    clients.each(test)


UNKNOWN = error(504, "outcome-unknown", LATER)


def test_an_unknown_outcome_lasts_until_its_key_gets_a_result(clients: Clients) -> None:
    def test(driver: Driver) -> None:
        again = atomic(B, A, key=ERROR_KEY)
        found, seen = perform(driver, [UNKNOWN, DOWN, mocks.hang_up, mocks.ok], [atomic(A, B), again, again])
        assert found == ["OutcomeUnknown 504 outcome-unknown", "OutcomeUnknown 503 no-majority", [1, 1]]
        assert seen[0].key and [each.key for each in seen] == [seen[0].key] * 4

    clients.each(test)


@pytest.mark.parametrize(("outcome", "last"), [("unpaid", "settle"), ("paid", "release"), ("other-call", "release")])
def test_the_node_decides_whether_a_call_is_paid(clients: Clients, outcome: str, last: str) -> None:
    def decided(exchange: mocks.Exchange) -> None:
        exchange.send(200, {"results": [mocks.RECEIPT] * 2, "payment": {"outcome": outcome, "id": "a"}})

    def test(driver: Driver) -> None:
        calls = [reserve("a", "b", key="call"), *([hold("settle")] if outcome == "unpaid" else [])]
        found, seen = perform(driver, [decided, mocks.ok], calls)
        assert (found[0] == "HoldfastError 409 request-id-conflict") == (outcome == "other-call")
        assert [each.summary for each in seen[:2]] == ["reserve a b", f"{last} a b"]
        assert seen[0].headers["Settlement-Key"] == "settle:call"

    clients.each(test)


def test_a_refusal_has_its_wait_and_a_tag_selects_one_customer(url: str) -> None:
    with Client(url) as own:
        for id in ("rate:@wait", "rate:@wait2"):
            own.counter(id).add({"by": 1, "expiresIn": 86_400})
        with pytest.raises(Refused) as refused:
            own.counter("rate:@wait").add({"by": 1, "max": 1})
        assert 80_000 < (refused.value.retry_after or 0) <= 86_400
        assert [each["id"] for each in own.counter.entities(tag="@wait")] == ["rate:@wait"]
    program = """
        const limited = client.counter("rate:@wait").prepare.add({ by: 1, max: 1 });
        await assert.rejects(client.atomic([limited]), (error) => error.retryAfterSeconds > 80000);
        assert.equal((await client.counter.aggregate({ tag: "@wait" })).count, 1);"""
    javascript(program, url)


def test_python_types_each_result_and_names_the_refusing_command(url: str) -> None:
    with Client(url) as own:
        a, b = (own.ledger(f"{name}:@typed").prepare for name in "ab")
        added, reserved = own.atomic((a.add({"by": 2**60 + 1}), b.reserve({"hold": "h", "by": 2})))
        assert assert_type(added.reply, LedgerAddReply)["balance"] == 2**60 + 1
        assert assert_type(reserved.reply, LedgerReserveReply)["held"] == 2
        with pytest.raises(Refused) as refused:
            own.atomic([a.add({"by": 1}), b.add({"by": 1, "max": 2})])
        assert (refused.value.details["id"], refused.value.details["index"]) == ("b:@typed", 1)
        with pytest.raises(ValueError, match="one kind"):
            own.atomic((a.balance(), own.counter("c:@typed").prepare.balance()))


def test_javascript_sends_large_integers_exactly_and_rejects_two_kinds(url: str) -> None:
    program = """
        const large = client.counter("a:@large").prepare.add({ by: 2n ** 60n + 1n });
        await assert.rejects(client.atomic([large, client.ledger("b:@large").prepare.add({ by: 1 })]), /one kind/);
        await assert.rejects(client.atomic([large]), /took effect/);"""
    javascript(program, url)
    with Client(url) as own:
        assert own.counter("a:@large").balance() == 2**60 + 1
        # Other tests follow this node's feed in JavaScript.
        own.counter("a:@large").erase()


def test_the_same_prepared_commands_take_effect_once(url: str) -> None:
    program = """
        const [a, b, again] = ["a", "b", "b"].map((id) => client.counter(`${id}:@prepared`).prepare.add({ by: 1 }));
        for (const commands of [[a, b], [b, a], [a, again]]) await client.atomic(commands);"""
    javascript(program, url)
    with Client(url) as own:
        a, b, again = (own.counter(f"{name}:@prepared").prepare.add({"by": 1}) for name in "abb")
        assert [own.atomic(commands)[0].reply for commands in ((a, b), (b, a), (a, again))] == [3, 3, 4]


def test_a_command_without_prepare_gets_a_clear_error(url: str) -> None:
    program = """
        const sent = client.counter("a:@unprepared").add({ by: 1 });
        for (const each of [sent, await sent, null]) await assert.rejects(client.atomic([each]), /`prepare`/);"""
    javascript(program, url)
    with Client(url) as own, pytest.raises(TypeError, match="`prepare`"):
        sent: Any = own.counter("a:@unprepared").add({"by": 1})
        own.atomic([sent])
