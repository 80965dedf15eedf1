"""One table of a reservation's states and events, for which all clients must do the same."""

import os
import pickle
import subprocess
import sys
import time
import uuid
from collections import Counter
from collections.abc import Generator, Sequence
from typing import Any

import mocks
import pytest
from conftest import Clients
from drivers import Call, Driver, client, hold, javascript, reserve, transfer
from holdfast import Client, NotCommitted, OutcomeUnknown
from mocks import LATER, Answer, Seen, error, ok, results

SETTLE = hold("settle")
RELEASE = hold("release")
DOWN = error(503, "no-majority", LATER)
REFUSED = "Refused 422 7"


def paid(exchange: mocks.Exchange) -> None:
    exchange.send(409, {"error": mocks.error_of("request-id-conflict")["error"] | {"payment": {"outcome": "paid"}}})


def unpaid(exchange: mocks.Exchange) -> None:
    exchange.send(200, mocks.RECEIPT | {"results": [mocks.RECEIPT] * 2, "payment": {"outcome": "unpaid"}})


# The way from `open` to each state: the calls, the node's answers, and the calls' results.
WAYS: dict[str, tuple[list[Call], list[Answer], list[Any]]] = {
    "open": ([], [], []),
    "settling": ([SETTLE], [error(504, "outcome-unknown", LATER)], ["OutcomeUnknown 504 outcome-unknown"]),
    "settled": ([SETTLE], [ok], [None]),
    "duplicate": ([SETTLE], [paid, ok], [None]),
    "failed": ([SETTLE], [error(422, "refused"), results("refused", "ok")], [REFUSED]),
    "releasing": ([RELEASE], [DOWN], ["NotCommitted 503 no-majority"]),
    "released": ([RELEASE], [ok], [None]),
}
CHANGES = [
    *(hold("count"), hold("append")),
    *(hold("assign", cost=5), hold("assign", note="chat"), hold("assign", also=[{"id": "other", "by": 1}])),
]
# A repeated settlement does not change with the list.
EMPTY = hold("assign", also=[])

# The state, the events, their result, what they send, and the next state.
TABLE: list[tuple[str, list[Call], str | None, list[str], str]] = [
    ("open", [SETTLE], None, ["settle a b"], "settled"),
    ("open", [RELEASE], None, ["release a b"], "released"),
    ("open", CHANGES, None, [], "open"),
    ("open", [hold("assign", cost=-1), hold("assign", cots=1), hold("assign", price=1)], "invalid", [], "open"),
    ("settling", [EMPTY, SETTLE], None, ["settle a b"], "settled"),
    ("settling", [RELEASE, *CHANGES], "invalid", [], "settling"),
    ("settled", [EMPTY, SETTLE], None, [], "settled"),
    ("settled", [RELEASE, *CHANGES], "invalid", [], "settled"),
    ("duplicate", [SETTLE, RELEASE], None, [], "duplicate"),
    ("duplicate", CHANGES, "invalid", [], "duplicate"),
    ("failed", [SETTLE], REFUSED, [], "failed"),
    ("failed", [RELEASE], None, [], "failed"),
    ("failed", CHANGES, "invalid", [], "failed"),
    ("releasing", [RELEASE], None, ["release a b"], "released"),
    ("releasing", CHANGES, "invalid", [], "releasing"),
    ("releasing", [SETTLE], "invalid", [], "releasing"),
    ("released", [RELEASE], None, [], "released"),
    ("released", CHANGES, "invalid", [], "released"),
    ("released", [SETTLE], "invalid", [], "released"),
]


def perform(driver: Driver, answers: Sequence[Answer], calls: Sequence[Call]) -> tuple[list[Any], list[Seen]]:
    script = mocks.Script(answers)
    with mocks.running(["mock"], script) as urls:
        driver.call(client(urls))
        return [driver.call(call) for call in calls], script.seen


@pytest.mark.parametrize(("state", "events", "result", "sent", "next_state"), TABLE)
def test_state(
    clients: Clients, state: str, events: list[Call], result: str | None, sent: list[str], next_state: str
) -> None:
    way, answers, ends = WAYS[state]

    def test(driver: Driver) -> None:
        calls = [
            reserve("a", "b", key="call"),
            hold("assign", cost={"a": 37, "b": 37}),
            *way,
            hold("status"),
            *events,
            hold("status"),
        ]
        found, seen = perform(driver, [unpaid, *answers, *([ok] if next_state != "settling" else [])], calls)
        assert found == [None, None, *ends, state, *[result] * len(events), next_state]
        # A settlement without a response is also sent in the background.
        if state != "settling":
            assert [each.summary for each in seen[1 + len(answers) :]] == sent
        settlements = [each for each in seen if each.summary == "settle a b"]
        for each in settlements:
            assert (each.key, each.text) == (settlements[0].key, settlements[0].text)
            assert [part["payload"]["by"] for part in each.body["commands"]] == [-37, -37]

    clients.each(test)


def test_python_leaves_the_callers_objects_alone() -> None:
    cost = Counter(a=3)
    with mocks.running(["mock"], mocks.Script([ok])) as urls, Client(urls).reserve({"a": {"by": -100}}) as held:
        held.cost = cost
    held.also.clear()
    assert held.cost is cost


def test_a_list_that_was_kept_takes_no_late_change() -> None:
    program = """
        const also = await client.reserve({ a: { by: -1 } }, (hold) => ((hold.cost = 1), hold.also));
        assert.throws(() => also.push({ id: "b", by: 1 }), TypeError);"""
    with mocks.running(["mock"], mocks.Script([ok])) as [url]:
        javascript(program, url)
        with Client(url).reserve({"a": {"by": -1}}) as held:
            also, held.cost = held.also, 1
    with pytest.raises(RuntimeError, match="has ended"):
        also.append({"id": "b", "by": 1})


def test_a_change_after_a_failed_block_is_logged_and_hides_no_error(caplog: pytest.LogCaptureFixture) -> None:
    program = "await client.reserve({ a: { by: -1 } }, (hold) => { throw hold; }).catch((hold) => { hold.cost = 1; });"
    with mocks.running(["mock"], mocks.Script([ok])) as [url]:
        assert "would not be charged" in javascript(program, url)
        with pytest.raises(LookupError), Client(url).reserve({"a": {"by": -1}}) as held:
            raise LookupError
    held.cost = 1
    assert "would not be charged" in caplog.text


@pytest.mark.parametrize(
    ("lookup", "result"),
    [(results("malformed"), "HoldfastError 400 malformed"), (DOWN, "NotCommitted 503 no-majority")],
    ids=["a rejection", "an outage"],
)
def test_a_key_that_cannot_be_looked_up(clients: Clients, lookup: Answer, result: str) -> None:
    def test(driver: Driver) -> None:
        found, seen = perform(driver, [ok, lookup, ok], [reserve("a", key="call")])
        assert (found, [each.summary for each in seen]) == ([result], ["reserve a", "look up a", "release a"])

    clients.each(test)


def outcomes(*found: str) -> Answer:
    """A node's answer to the lookup of keys."""
    each = [{"status": 200, "body": {"outcome": outcome}} for outcome in found]
    return lambda exchange: exchange.send(200, {"results": each})


@pytest.mark.parametrize(
    ("lookup", "first", "second", "state"),
    [
        (outcomes("accepted"), None, None, "duplicate"),
        (outcomes("unused"), "OutcomeUnknown 409 request-id-conflict", None, "settled"),
        (DOWN, "OutcomeUnknown 503 no-majority", None, "settled"),
        (outcomes("refused"), *["HoldfastError 409 request-id-conflict"] * 2, "failed"),
    ],
    ids=["it has paid", "it was lost", "an outage", "it was refused"],
)
def test_another_settlement_under_the_key_counts_only_once_it_is_accepted(
    clients: Clients, lookup: Answer, first: str | None, second: str | None, state: str
) -> None:
    def test(driver: Driver) -> None:
        answers = [ok, outcomes("unused"), error(409, "request-id-conflict"), lookup, ok]
        found, _ = perform(driver, answers, [reserve("a", key="call"), SETTLE, SETTLE, hold("status")])
        assert found == [None, first, second, state]

    clients.each(test)


def test_python_takes_numbers_and_uuids_as_the_key_and_in_also() -> None:
    script = mocks.Script([ok, outcomes("unused"), ok])
    user: Any = uuid.uuid4()
    options: Any = {"key": 42, "wait": None}
    with mocks.running(["mock"], script) as urls, Client(urls).reserve({"a": {"by": -1}}, **options) as held:
        held.cost = 1
        held.also.append({"id": user, "by": 1})
    assert (script.seen[-1].key, script.seen[-1].body["also"]) == ("settle:42", [{"id": str(user), "by": 1}])


def test_a_reservation_that_is_dropped_while_it_is_open_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    program = """
        (await import("node:v8")).setFlagsFromString("--expose-gc");
        const collect = (await import("node:vm")).runInNewContext("gc");
        const open = (id) => client.openReservation({ [id]: { by: -1 } });
        await open("ended").then((hold) => hold.release());
        await open("dropped").then(() => {});
        const warn = console.warn;
        const timer = setInterval(collect, 10);
        console.warn = (text) => (warn(text), clearInterval(timer));"""
    with mocks.running(["mock"], mocks.Script([ok])) as [url], Client(url) as own:
        logged = javascript(program, url)
        own.open_reservation({"ended": {"by": -1}}).release()
        # Another process may settle the copy.
        pickle.dumps(own.open_reservation({"copied": {"by": -1}}))
        own.open_reservation({"dropped": {"by": -1}})
    for text in (logged, caplog.text):
        assert text.count("the reservation") == text.count("on dropped is left in the state open") == 1


def test_javascript_logs_a_reservation_that_is_open_when_its_client_closes() -> None:
    program = """
        const open = (id) => client.openReservation({ [id]: { by: -1 } });
        const holds = [await open("settled"), await open("released"), await open("forgotten")];
        Object.assign(holds[0], { cost: 1 }).settle();
        holds[1].release();
        await client.close();
        await client.close();"""
    with mocks.running(["mock"], mocks.Script([ok])) as [url]:
        [line] = javascript(program, url).splitlines()
    assert line.endswith("on forgotten is left in the state open: its client is being closed")


def test_a_pickled_reservation_can_be_settled() -> None:
    script = mocks.Script([ok])
    with mocks.running(["mock"], script) as [url], Client(url) as own:
        held = own.open_reservation({"a": {"by": -1}})
        held.cost = 1
        pickle.loads(pickle.dumps(held)).settle()
    assert script.seen[-1].summary == "settle a"


def test_a_cost_that_a_closed_generator_drops_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    def words(url: str) -> Generator[None, None, None]:
        with Client(url).reserve({"a": {"by": -100}}) as held:
            held.cost = 1
            yield

    with mocks.running(["mock"], mocks.Script([ok])) as [url]:
        stream = words(url)
        next(stream)
        stream.close()
    assert "dropped by GeneratorExit" in caplog.text


def test_a_settlement_is_sent_until_it_has_a_response(clients: Clients) -> None:
    def test(driver: Driver) -> None:
        is_down = True
        script = mocks.Script([ok, lambda exchange: (DOWN if is_down else ok)(exchange)])
        with mocks.running(["mock"], script) as urls:
            found = [driver.call(call) for call in (client(urls, timeout=1), reserve("a"), SETTLE, hold("close"))]
            assert found == [None, None, "OutcomeUnknown 503 no-majority", "OutcomeUnknown 0 outcome-unknown"]
            is_down = False
            deadline = time.monotonic() + mocks.WAIT_SECONDS
            while driver.call(hold("status")) != "settled":
                assert time.monotonic() < deadline
            assert driver.call(hold("close")) is None
        assert len({(each.key, each.text) for each in script.seen[1:]}) == 1

    clients.each(test)


def test_settlements_without_a_response_are_bounded_and_stay_with_their_process(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("holdfast._resending._UNSETTLED_MAX", 1)
    script = mocks.Script([ok, DOWN])
    with mocks.running(["mock"], script) as urls:
        own = Client(urls, timeout=0)
        with pytest.raises(OutcomeUnknown), own.reserve({"a": {"by": -1}}) as held:
            held.cost = 1
        with pytest.raises(NotCommitted, match="earlier settlements"), own.reserve({"b": {"by": -1}}):
            pytest.fail("the block has run")
        with pytest.raises(OutcomeUnknown, match=f'"a": {{"hold": "{held.name}".*"by": -1'):
            own.close()
        with monkeypatch.context() as child:
            child.setattr(os, "getpid", lambda: 0)
            own.close()
        # A day after its holds have run out, a ledger would refuse it.
        held._late_at = 0
        with pytest.raises(OutcomeUnknown, match="too late"):
            held.settle()
        own.close()
    assert (held.state, {each.summary for each in script.seen}) == ("failed", {"reserve a", "settle a", "release a"})


def test_resending_keeps_no_process_alive() -> None:
    python = """import holdfast, sys
with holdfast.Client(sys.argv[1]).reserve({"a": {"by": -1}}) as hold:
    hold.cost = 1"""
    program = "await client.reserve({ a: { by: -1 } }, (hold) => { hold.cost = 1; }).catch(() => {});"
    script = mocks.Script([lambda exchange: (DOWN if "settle" in exchange.path else ok)(exchange)])
    with mocks.running(["mock"], script) as [url]:
        ended = subprocess.run([sys.executable, "-c", python, url], capture_output=True, text=True, timeout=120)
        assert "keeps sending it" in ended.stderr and "keeps sending it" in javascript(program, url)


def test_a_pending_transfer_has_an_unknown_outcome(clients: Clients) -> None:
    def pending(exchange: mocks.Exchange) -> None:
        exchange.send(202, mocks.RECEIPT | {"reply": {"balance": 5}, "unfinished": "it is under way"})

    def test(driver: Driver) -> None:
        change = {"id": "b", "by": 1}
        calls = [transfer("a", change, key="k"), transfer("a", change, key="k"), transfer("a", change, wait=0)]
        calls += [reserve("a"), hold("append"), SETTLE, hold("status"), SETTLE]
        found, seen = perform(driver, [pending, DOWN, pending, ok, pending, ok], calls)
        unknown = "OutcomeUnknown 202 unfinished"
        assert found == [unknown, "OutcomeUnknown 503 no-majority", 5, None, None, unknown, "settled", None]
        assert [each.path.partition("wait=")[2] for each in seen] == ["10", "10", "0", "", "10", "10"]

    clients.each(test)


# The pauses after these responses take more than a second on the client's clock.
DELAY = [error(504, "outcome-unknown", {"Retry-After": "1"})] * 2
UNUSED = outcomes("unused")
# The options, the node's responses, the result, and the number of distinct `reserve` commands.
LATE: dict[str, tuple[dict[str, Any], list[Answer], str | None, int]] = {
    "a long hold is not renewed": ({"release_in": 3_600}, [*DELAY, ok], None, 1),
    "a late response": ({}, [*DELAY, ok], None, 2),
    "a late lookup": ({"key": "call"}, [ok, *DELAY, UNUSED, ok, UNUSED], None, 2),
    "the credit was spent meanwhile": ({}, [*DELAY, ok, error(422, "refused"), ok], REFUSED, 2),
    "the renewal fails": ({}, [*DELAY, ok, DOWN, ok], "NotCommitted 503 no-majority", 2),
    "every response is late": ({}, [*DELAY, ok] * 4, "NotCommitted 0 timed-out", 4),
}


@pytest.mark.parametrize("name", LATE)
def test_a_hold_that_may_have_expired_is_renewed_before_the_work(clients: Clients, name: str) -> None:
    options, answers, result, count = LATE[name]

    def test(driver: Driver) -> None:
        found, seen = perform(driver, answers, [reserve("a", **{"release_in": 1, **options})])
        sent = [each for each in seen if each.summary == "reserve a"]
        assert found == [result]
        assert len({each.key for each in sent}) == count
        assert len({each.body["hold"] for each in sent}) == 1
        assert (seen[-1].summary == "release a") == bool(result)

    clients.each(test)


def test_a_shortened_note_and_a_late_cost_are_logged(caplog: pytest.LogCaptureFixture) -> None:
    program = """
        const fields = { cost: 1, note: "x".repeat(257) };
        const hold = await client.reserve({ a: { by: -1 } }, (hold) => Object.assign(hold, fields));
        assert.throws(() => { hold.cost = 1; }, /has ended/);"""
    with mocks.running(["mock"], mocks.Script([ok])) as [url]:
        logged = javascript(program, url)
        with Client(url).reserve({"a": {"by": -1}}) as held:
            held.cost, held.note = 1, "x" * 257
    with pytest.raises(RuntimeError, match="has ended"):
        held.cost = 1
    for text in (logged, caplog.text):
        assert "257 bytes was shortened" in text and "would not be charged" in text
