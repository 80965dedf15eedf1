"""One table of a reservation's states and events, for which all clients must do the same."""

import pickle
import re
import uuid
from collections import Counter
from collections.abc import Generator, Sequence
from typing import Any

import mocks
import pytest
from conftest import Clients
from drivers import Call, Driver, client, hold, javascript, reserve
from holdfast import Client
from mocks import LATER, Answer, Seen, error, ok, results

SETTLE = hold("settle")
RELEASE = hold("release")
DOWN = error(503, "no-majority", LATER)
REFUSED = "Refused 422 7"

# The way from `open` to each state: the calls, the node's answers, and the calls' results.
WAYS: dict[str, tuple[list[Call], list[Answer], list[Any]]] = {
    "open": ([], [], []),
    "settling": ([SETTLE], [error(504, "outcome-unknown", LATER)], ["OutcomeUnknown 504 outcome-unknown"]),
    "settled": ([SETTLE], [ok], [None]),
    "duplicate": ([SETTLE], [error(409, "request-id-conflict"), ok], [None]),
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
    ("open", [SETTLE], None, ["settle a"], "settled"),
    ("open", [RELEASE], None, ["release a b"], "released"),
    ("open", CHANGES, None, [], "open"),
    ("open", [hold("assign", cost=-1), hold("assign", cots=1), hold("assign", price=1)], "invalid", [], "open"),
    ("settling", [EMPTY, SETTLE], None, ["settle a"], "settled"),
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
            reserve("a", "b"),
            hold("assign", cost={"a": 37, "b": 37}),
            *way,
            hold("status"),
            *events,
            hold("status"),
        ]
        found, seen = perform(driver, [ok, *answers, ok], calls)
        assert found == [None, None, *ends, state, *[result] * len(events), next_state]
        assert len(seen) == 1 + len(answers) + len(sent)
        assert [each.summary for each in seen[1 + len(answers) :]] == sent
        settlements = [each for each in seen if each.summary == "settle a"]
        for each in settlements:
            assert (each.key, each.text) == (settlements[0].key, settlements[0].text)
            assert (each.body["by"], each.body["also"][0]["by"]) == (-37, -37)

    clients.each(test)


def test_python_leaves_the_callers_objects_alone() -> None:
    cost = Counter(a=3)
    with mocks.running(["mock"], mocks.Script([ok])) as urls, Client(urls).reserve({"a": {"by": -100}}) as held:
        held.cost = cost
    held.also.clear()
    assert held.cost is cost


def test_a_list_that_was_kept_takes_no_late_change() -> None:
    program = """
        const also = await client.reserve({ a: { by: -1 } }, (hold) => hold.also);
        assert.throws(() => also.push({ id: "b", by: 1 }), TypeError);"""
    with mocks.running(["mock"], mocks.Script([ok])) as [url]:
        javascript(program, url)
        with Client(url).reserve({"a": {"by": -1}}) as held:
            also = held.also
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
        (outcomes("unused"), "NotCommitted 409 request-id-conflict", None, "settled"),
        (DOWN, "NotCommitted 503 no-majority", None, "settled"),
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


def test_javascript_keeps_the_key_that_a_call_began_with() -> None:
    program = """
        const [shared, late] = [{}, {}];
        const call = (options, work = () => {}) => client.reserve({ a: { by: -1 } }, work, options);
        await Promise.all(["one", "two"].map((key) => call(Object.assign(shared, { key }))));
        await call(late, () => { late.key = "three"; });"""
    script = mocks.Script([ok])
    with mocks.running(["mock"], script) as [url]:
        javascript(program, url)
    assert {each.key for each in script.seen if each.key} == {"settle:one", "settle:two", "settle:three"}


def test_python_takes_numbers_and_uuids_as_the_key_and_in_also() -> None:
    script = mocks.Script([ok, outcomes("unused"), ok])
    user: Any = uuid.uuid4()
    options: Any = {"key": 42, "wait": None}
    with mocks.running(["mock"], script) as urls, Client(urls).reserve({"a": {"by": -1}}, **options) as held:
        held.also.append({"id": user, "by": 1})
    assert (script.seen[-1].key, script.seen[-1].body["also"]) == ("settle:42", [{"id": str(user), "by": 1}])


def test_a_reservation_that_is_dropped_while_it_is_open_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    program = """
        (await import("node:v8")).setFlagsFromString("--expose-gc");
        const collect = (await import("node:vm")).runInNewContext("gc");
        const open = (id) => client.openReservation({ [id]: { by: -1 } });
        await open("ended").then((hold) => hold.settle());
        await open("dropped").then(() => {});
        const warn = console.warn;
        const timer = setInterval(collect, 10);
        console.warn = (text) => (warn(text), clearInterval(timer));"""
    with mocks.running(["mock"], mocks.Script([ok])) as [url], Client(url) as own:
        logged = javascript(program, url)
        own.open_reservation({"ended": {"by": -1}}).settle()
        # Another process may settle the copy.
        pickle.dumps(own.open_reservation({"copied": {"by": -1}}))
        own.open_reservation({"dropped": {"by": -1}})
    for text in (logged, caplog.text):
        assert text.count("the reservation") == text.count("on dropped is left in the state open") == 1


def test_javascript_logs_a_reservation_that_is_open_when_its_client_closes() -> None:
    program = """
        const open = (id) => client.openReservation({ [id]: { by: -1 } });
        const holds = [await open("settled"), await open("released"), await open("forgotten")];
        holds[0].settle();
        holds[1].release();
        await client.close();
        await client.close();"""
    with mocks.running(["mock"], mocks.Script([ok])) as [url]:
        [line] = javascript(program, url).splitlines()
    assert line.endswith("on forgotten is left in the state open: its client is being closed")


def test_a_pickled_reservation_can_be_settled_and_keeps_its_fences() -> None:
    script = mocks.Script([ok])
    with mocks.running(["mock"], script) as [url], Client(url) as own:
        held = own.open_reservation({"a": {"by": -1}})
        # The previous release left an empty list out.
        del held._to_fence
        pickle.loads(pickle.dumps(held)).settle()
        held._to_fence = ["b"]
        assert pickle.loads(pickle.dumps(held))._to_fence == ["b"]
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


@pytest.mark.parametrize(
    ("answer", "logged"),
    [
        (error(409, "request-id-conflict"), "is not charged"),
        (lambda exchange: exchange.send(202, mocks.RECEIPT | {"unfinished": "b has refused"}), "b has refused"),
    ],
)
def test_work_that_is_not_charged_in_full_is_logged(
    caplog: pytest.LogCaptureFixture, answer: Answer, logged: str
) -> None:
    script = mocks.Script([lambda exchange: (answer if "settle" in exchange.path else ok)(exchange)])
    program = 'await client.reserve({ a: { by: -1 } }, (hold) => { hold.note = "😀".slice(0, 1); });'
    with mocks.running(["mock"], script) as [url]:
        assert logged in javascript(program, url)
        Client(url).open_reservation({"a": {"by": -1}}).settle()
    assert logged in caplog.text
    assert script.seen[1].body["note"] == "\ufffd"


def test_javascript_charges_whatever_members_are_set() -> None:
    program = """
        const call = (members) => client.reserve({ a: { by: -100 } }, (hold) => Object.assign(hold, members));
        assert.equal((await call({ host: "gpt" })).host, "gpt");
        assert.equal((await call({ cost: 3, costs: 9, state: "mine", settle: true })).state, "mine");
        await assert.rejects(call({ costs: 5 }), /the estimate was charged.*costs/);
        await assert.rejects(call({ cots: 5 }), /the estimate was charged.*cots/);"""
    script = mocks.Script([ok])
    with mocks.running(["mock"], script) as [url]:
        assert "“host” has no effect" in javascript(program, url)
    assert [each.body["by"] for each in script.seen if each.summary == "settle a"] == [-100, -3, -100, -100]


# The node's answers to one call after another, and what each call sends.
REFUSALS: dict[str, list[tuple[list[Answer], list[str]]]] = {
    "a refusing ledger is asked first, until it accepts": [
        ([results("ok", "refused"), ok], ["reserve credit quota", "release credit"]),
        ([results("refused")], ["reserve quota"]),
        ([ok, ok], ["reserve quota", "reserve credit"]),
        ([ok], ["reserve credit quota"]),
    ],
    "of two, the one that goes on refusing ends up first": [
        ([results("refused", "refused")], ["reserve credit quota"]),
        ([ok, results("refused"), ok], ["reserve credit", "reserve quota", "release credit"]),
        ([results("refused")], ["reserve quota"]),
    ],
}


@pytest.mark.parametrize("name", REFUSALS)
def test_refusals(clients: Clients, name: str) -> None:
    calls = REFUSALS[name]

    def test(driver: Driver) -> None:
        answers = [answer for own, _ in calls for answer in own]
        _, seen = perform(driver, answers, [reserve("credit", "quota")] * len(calls))
        assert [each.summary for each in seen] == [request for _, sent in calls for request in sent]

    clients.each(test)


# The pauses after these responses take more than a second on the client's clock.
DELAY = [error(504, "outcome-unknown", {"Retry-After": "1"})] * 2
UNUSED = outcomes("unused")
# The options, the node's responses, the result, and the number of distinct `reserve` commands.
LATE: dict[str, tuple[dict[str, Any], list[Answer], str | None, int]] = {
    "a long hold is not renewed": ({"release_in": 3_600}, [*DELAY, ok], None, 1),
    "a late response": ({}, [*DELAY, ok], None, 2),
    "a late lookup": ({"key": "call"}, [ok, *DELAY, UNUSED, ok, UNUSED], None, 2),
    "the credit was spent meanwhile": ({}, [*DELAY, ok, results("refused"), ok], REFUSED, 2),
    "the renewal fails": ({}, [*DELAY, ok, DOWN, ok], "NotCommitted 503 no-majority", 2),
    "every response is late": ({}, [*DELAY, ok] * 4, "NotCommitted 0 timed-out", 4),
}


@pytest.mark.parametrize("name", LATE)
def test_a_hold_that_may_have_expired_is_renewed_before_the_work(clients: Clients, name: str) -> None:
    options, answers, result, count = LATE[name]

    def test(driver: Driver) -> None:
        found, seen = perform(driver, answers, [reserve("a", **{"release_in": 1, **options})])
        sent = [each.body["requests"][0] for each in seen if each.summary == "reserve a"]
        assert found == [result]
        assert len({each["key"] for each in sent}) == count
        assert len({each["payload"]["hold"] for each in sent}) == 1
        assert (seen[-1].summary == "release a") == bool(result)

    clients.each(test)


def reserved_on_both(exchange: mocks.Exchange) -> None:
    exchange.send(200, {"results": [{"status": 200, "body": mocks.RECEIPT | {"reply": {"held": 100}}}] * 2})


def no_holds(exchange: mocks.Exchange) -> None:
    exchange.send(200, {"reply": {"holds": []}})


@pytest.mark.parametrize(("oldest", "result"), [(701, None), (702, "HoldfastError 409 request-id-conflict")])
def test_a_settlement_is_found_up_to_the_edge_of_trimmed_history(
    clients: Clients, oldest: int, result: str | None
) -> None:
    settled = {"type": "settled", "requestID": "settle:call", "data": {"hold": "h", "estimate": -1}}

    def history(exchange: mocks.Exchange) -> None:
        if exchange.command == "POST":
            return ok(exchange)
        if "/events" not in exchange.path:
            return exchange.send(200, {"revision": 1_000})
        after, limit = map(int, re.findall(r"=(\d+)", exchange.path))
        if after + 1 < oldest:
            return error(410, "history-trimmed")(exchange)
        revisions = range(after + 1, after + 1 + min(limit, 100))
        events = [{"revision": each, "type": "added", **(settled if each == 701 else {})} for each in revisions]
        return exchange.send(200, {"events": events})

    def test(driver: Driver) -> None:
        answers = [reserved_on_both, no_holds, outcomes("unused", "accepted"), history]
        found, seen = perform(driver, answers, [reserve("a", "b", key="call")])
        assert (found, seen[-1].summary) == ([result], "release a b" if result else "events b")

    clients.each(test)


def test_javascript_does_not_charge_the_estimate_for_a_generator_that_has_not_started() -> None:
    program = """
        const call = (work) => client.reserve({ a: { by: -100 } }, work);
        const unread = [async function* () {}, function* () {}, () => unread[0](), async () => unread[0]()];
        for (const work of unread) await assert.rejects(call(work), /unread stream/);
        for (const result of [[1], [1].values(), new Response("a"), null]) await call(() => result);
        await call((hold) => ((hold.cost = 5), unread[0]()));"""
    script = mocks.Script([ok])
    with mocks.running(["mock"], script) as [url]:
        assert javascript(program, url).count("nothing was charged") == 4
    assert [each.summary for each in script.seen[:8]] == ["reserve a", "release a"] * 4
    assert [each.body["by"] for each in script.seen if each.summary == "settle a"] == [*[-100] * 4, -5]


@pytest.mark.parametrize("stream", ['Readable.from(["a"])', 'new Response("a").body'])
def test_javascript_charges_the_estimate_for_a_stream_and_warns_once(stream: str) -> None:
    program = f"""
        const {{ Readable }} = await import("node:stream");
        const {{ text }} = await import("node:stream/consumers");
        const call = (work) => client.reserve({{ a: {{ by: -100 }} }}, work);
        await call((hold) => ((hold.cost = 5), {stream}));
        console.warn("so far nothing");
        for (const work of [() => {stream}, async () => {stream}]) assert.equal(await text(await call(work)), "a");"""
    script = mocks.Script([ok])
    with mocks.running(["mock"], script) as [url]:
        first, second = javascript(program, url).splitlines()
    assert first == "so far nothing" and "returned a stream without setting a cost" in second
    assert [each.body["by"] for each in script.seen if each.summary == "settle a"] == [-5, -100, -100]


def test_javascript_charges_for_a_result_that_may_have_been_read() -> None:
    program = """
        const { PassThrough, Readable } = await import("node:stream");
        const call = async (result, read) => {
          const work = async () => (await read?.(), result);
          assert.equal(await client.reserve({ a: { by: -100 } }, work), result);
        };
        async function* words() { yield "a"; }
        for (const stream of [words(), (function* () {})(), new Response("a").body, Readable.from([])]) {
          await call(stream, async () => { for await (const _ of stream); });
        }
        const [begun, locked] = [words(), new ReadableStream()];
        await call(begun, () => begun.next());
        locked.getReader();
        const page = { data: ["a"], [Symbol.asyncIterator]: words };
        for (const result of [locked, page, new PassThrough().end("a")]) await call(result);"""
    script = mocks.Script([ok])
    with mocks.running(["mock"], script) as [url]:
        assert "returned a generator" in javascript(program, url)
    assert [each.body["by"] for each in script.seen if each.summary == "settle a"] == [-100] * 8


def test_a_shortened_note_and_a_late_cost_are_logged(caplog: pytest.LogCaptureFixture) -> None:
    program = """
        const hold = await client.reserve({ a: { by: -1 } }, (hold) => Object.assign(hold, { note: "x".repeat(257) }));
        assert.throws(() => { hold.cost = 1; }, /has ended/);"""
    with mocks.running(["mock"], mocks.Script([ok])) as [url]:
        logged = javascript(program, url)
        with Client(url).reserve({"a": {"by": -1}}) as held:
            held.note = "x" * 257
    with pytest.raises(RuntimeError, match="has ended"):
        held.cost = 1
    for text in (logged, caplog.text):
        assert "257 bytes was shortened" in text and "would not be charged" in text
