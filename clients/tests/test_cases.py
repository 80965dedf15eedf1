"""One table of faults, proxies and odd arguments, for which all clients must do the same."""

import json
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import mocks
import pytest
from conftest import Clients
from drivers import (
    A_SET,
    APPLICATION,
    ERROR_KEY,
    INFINITY,
    NAN,
    NO_KEY,
    Call,
    Driver,
    add,
    batch,
    client,
    entity,
    kind,
    together,
)
from mocks import (
    LATER,
    Answer,
    Seen,
    cut_off,
    cut_off_briefly,
    cut_short,
    error,
    fall_silent,
    fall_silent_in_answer,
    hang_up,
    hang_up_when_idle,
    limited_to,
    never,
    ok,
    pending_erasure,
    results,
    slowly,
    status,
    stream,
)


@dataclass
class Case:
    name: str
    answers: Sequence[Answer]
    calls: Sequence[Call]
    results: list[Any]
    # What the mocks must have got: a number of requests, or a condition.
    requests: int | Callable[[list[Seen]], bool]
    nodes: Sequence[str] = ("mock",)
    options: dict[str, Any] = field(default_factory=dict)


def one_key(count: int) -> Callable[[list[Seen]], bool]:
    return lambda seen: len(seen) == count and all(each.key and each.key == seen[0].key for each in seen)


def first_node_once(seen: list[Seen]) -> bool:
    return [each.node for each in seen].count(seen[0].node) == 1


def parts(*ids: str) -> Callable[[list[Seen]], bool]:
    return lambda seen: ["".join(each.ids) for each in seen] == list(ids)


def adds(ids: str, **options: Any) -> list[Call]:
    return [add(id=id, **options) for id in ids]


BUSY = error(503, "overloaded")
DOWN = error(503, "no-majority", LATER)
UNKNOWN = error(504, "outcome-unknown", LATER)
NOT_COMMITTED = "NotCommitted 503 no-majority"
IN_DOUBT = "OutcomeUnknown 504 outcome-unknown"
STILL_IN_DOUBT = "OutcomeUnknown 503 no-majority"
# The test puts in the port of a node that refuses connections.
KILLED = "http://127.0.0.1:PORT"
THREE = ["mock"] * 3
LOCAL_READS = [entity("state", is_local=True), entity("balance", is_local=True)] * 3
EVENT_A = 'data: {"id": "a"}\nid: first\n\n'
UNFINISHED = 'data: {"id": "without a position"}\n'
EVENT_B = 'data: {"id": "b"}\nid: second\n\n'
# Shorter than the 12 s for a node that is ready. So a call succeeds only if it finds out that its node is not.
SHORT = {"timeout": 11}

# fmt: off
OUTCOMES = [
    Case("a receipt", [ok], [add()], [1], one_key(1)),
    Case("each call has its own key", [ok], [add(), add()], [1, 1], lambda seen: seen[0].key != seen[1].key),
    Case("a refusal", [error(422, "refused")], [add()], ["Refused 422 7"], 1),
    Case("an invalid command", [error(400, "malformed")], [add()], ["HoldfastError 400 malformed"], 1),
    Case("retries keep the key", [BUSY, hang_up, cut_short, status(502), ok], [add()], [1], one_key(5)),
    Case("no majority", [DOWN], [add()], [NOT_COMMITTED], 1),
    Case("no node runs", [ok], [add()], ["NotCommitted 0 unavailable"], 0, ["killed"] * 2, {"timeout": 0.2}),
    Case("a read is never in doubt", [hang_up, DOWN], [entity("balance")], [NOT_COMMITTED], 2),
    Case("an unknown CA ends the call at once", [ok], [add()], ["NotCommitted 0 unavailable"], 0,
         ["untrusted"] * 2, {"timeout": 3600}),
    Case("one node with an unknown CA is passed over", [ok], [add(), add()], [1, 1], 2, ["untrusted", "mock"]),
]

DOUBT = [
    Case("a lost answer", [hang_up, DOWN], [add()], [STILL_IN_DOUBT], one_key(2)),
    Case("a lost answer to an erasure", [ok, hang_up, DOWN], [add(), entity("erase")], [1, STILL_IN_DOUBT], 3),
    Case("a pending erasure is neither in doubt nor retried", [pending_erasure], [entity("erase")], [2], 1),
    Case("a later error keeps it", [hang_up, error(401, "unauthorized")], [add()],
         ["OutcomeUnknown 401 unauthorized"], 2),
    Case("a refusal ends it", [hang_up, error(422, "refused")], [add()], ["Refused 422 7"], 2),
    Case("a wrong revision ends it", [hang_up, error(412, "revision-mismatch")], [add(if_revision=3)],
         ["HoldfastError 412 revision-mismatch"], 2),
    Case("it stays with the key", [UNKNOWN, DOWN, ok], [add(), add(key=ERROR_KEY), add(key=ERROR_KEY)],
         [IN_DOUBT, STILL_IN_DOUBT, 1], one_key(3)),
    Case("it belongs to one entity", [UNKNOWN, DOWN], adds("ab", key="k"), [IN_DOUBT, NOT_COMMITTED], 2),
    Case("a key that another command has used ends it", [UNKNOWN, error(409, "request-id-conflict")],
         adds("aa", key="k"), [IN_DOUBT, "HoldfastError 409 request-id-conflict"], 2),
    Case("it stays with a prepared command", [UNKNOWN, DOWN, ok], [batch(add()), batch(), batch()],
         [[IN_DOUBT], [STILL_IN_DOUBT], [1]], lambda seen: len({each.text for each in seen}) == 1),
    Case("it goes from a batch to a single call", [UNKNOWN, DOWN], [batch(add()), add(key=ERROR_KEY)],
         [[IN_DOUBT], STILL_IN_DOUBT], 2),
    Case("a prepared command that has counted is never called not committed", [ok, DOWN], [batch(add()), batch()],
         [[1], [STILL_IN_DOUBT]], 2),
    Case("it goes to another client, also for parts that are not sent", [UNKNOWN],
         [batch(*adds("ab")), client(KILLED, timeout=0, batch_count_max=1), batch()],
         [[IN_DOUBT] * 2, None, ["OutcomeUnknown 0 unavailable"] * 2], 1),
]

WITHOUT_KEYS = [
    Case("none is sent", [ok], [add(key=NO_KEY)], [1], lambda seen: seen[0].key is None),
    Case("what did not happen is repeated", [BUSY, status(429), ok], [add(key=NO_KEY)], [1], 3),
    Case("what may have happened is not", [hang_up, ok], [add(key=NO_KEY), add(key=ERROR_KEY)],
         ["OutcomeUnknown 0 unavailable", "invalid"], 1, THREE),
    Case("nor after a silent node", [fall_silent, ok], [add(key=NO_KEY, wait=60)], ["OutcomeUnknown 0 unavailable"], 1,
         THREE, {"timeout": 3600}),
    Case("nor if the node has forgotten its session", [error(503, "session-expired"), ok], [add(key=NO_KEY)],
         ["OutcomeUnknown 503 session-expired"], 1),
    Case("nor in a batch", [hang_up, ok], [batch(add(id="a", key=NO_KEY), add(id="b"))],
         [["OutcomeUnknown 0 unavailable", 1]],
         lambda seen: parts("ab", "b")(seen) and "key" not in seen[0].body["requests"][0]),
    Case("a broken connection ends only its part of a batch", [hang_up, ok], [batch(*adds("abc", key=NO_KEY))],
         [["OutcomeUnknown 0 unavailable", 1, 1]], parts("a", "b", "c"), THREE, {"batch_count_max": 1}),
    Case("a time-out ends the batch", [never], [batch(*adds("ab", key=NO_KEY))],
         [["OutcomeUnknown 0 unavailable", "NotCommitted 0 unavailable"]], parts("a"),
         options={"batch_count_max": 1, "timeout": 1}),
    Case("a prepared command is a new one each time", [ok, DOWN], [batch(add(key=NO_KEY)), batch()],
         [[1], [NOT_COMMITTED]], 2),
]

PROXIES = [
    *(Case(f"{code} is repeated", [status(code), ok], [add()], [1], one_key(2)) for code in (200, 429, 502, 503, 504)),
    *(Case(f"{code} may follow a commit", [status(code, LATER | {"Location": "/other"})], [add()],
           [f"OutcomeUnknown {code} unavailable"], 1) for code in (302, 307, 403, 500, 502, 503, 504)),
    Case("429 means that nothing happened", [status(429, LATER)], [add(), batch(add())],
         ["NotCommitted 429 overloaded", ["NotCommitted 429 overloaded"]], 2),
    Case("413 means that nothing happened", [status(413)], [add()], ["HoldfastError 413 too-large"], 1),
    Case("413 does not end a doubt", [hang_up, status(413)], [add()], ["OutcomeUnknown 413 too-large"], 2),
    Case("Retry-After is not in seconds", [status(503, {"Retry-After": "1e9"}), ok], [add()], [1], 2),
]

BATCHES = [
    Case("only what is unsettled is repeated", [results("ok", "overloaded", "refused", "outcome-unknown"), ok],
         [batch(*adds("abcd"))], [[1, 1, "Refused 422 7", 1]], parts("abcd", "bd")),
    Case("nothing overtakes a request that is not repeated",
         [results("outcome-unknown", "overloaded", "overloaded"), ok],
         [batch(add(id="a", key=NO_KEY), *adds("abab"))],
         [["OutcomeUnknown 504 outcome-unknown", "NotCommitted 503 overloaded", 1, "NotCommitted 0 unavailable", 1]],
         parts("aab", "b", "b"), options={"batch_count_max": 3}),
    Case("results are missing", [results("ok"), ok], [batch(*adds("ab"))], [[1, 1]], parts("ab", "ab")),
    Case("parts of so many requests", [ok], [batch(*adds("abcde"))], [[1] * 5], parts("ab", "cd", "e"),
         options={"batch_count_max": 2}),
    Case("parts of so many bytes", [ok], [batch(*adds("abcde"))], [[1] * 5], parts("ab", "cd", "e"),
         options={"batch_bytes_max": 300}),
    Case("after 413, the parts get smaller and keep their order", [limited_to(500)], [batch(*adds("abcdefghij"))],
         [[1] * 10],
         lambda seen: "".join(id for each in seen if len(each.text) <= 500 for id in each.ids) == "abcdefghij"),
    Case("one request that is too large fails alone", [limited_to(500)], [batch(add(), add(id="x" * 500), add())],
         [[1, "HoldfastError 413 too-large", 1]], lambda seen: len(seen) < 8),
]

NODES = [
    Case("calls are spread", [ok], [add()] * 3, [1] * 3, lambda seen: len({each.node for each in seen}) == 3, THREE),
    *(Case(f"a {node} node", [ok], [add(wait=60)] * 2, [1] * 2, 2, [node, "mock"], SHORT)
      for node in ("killed", "paused", "unreachable")),
    *(Case(f"{fault.__name__} is left, also during a wait, and gets no further call", [fault, ok],
           [add(wait=60), *[add()] * 9], [1] * 10, first_node_once, THREE, SHORT)
      for fault in (fall_silent, fall_silent_in_answer, cut_off)),
    Case("a sum leaves a silent node", [fall_silent, ok], [kind("aggregate")], [1], first_node_once, THREE, SHORT),
    Case("a dead connection is left", [never, ok], [add()], [1], first_node_once, THREE, SHORT),
    Case("a silent node is not asked while others answer", [fall_silent, BUSY, BUSY, BUSY, BUSY, ok], [add(wait=60)],
         [1], first_node_once, THREE, SHORT),
    Case("a long wait is no silence", [slowly], [add(wait=60)], [1], 1, THREE),
    Case("a slow sum is no silence", [slowly], [kind("aggregate")], [1], 1, THREE),
    Case("local reads stay with the first node", [ok], [add(), *LOCAL_READS], [1] * 7,
         lambda seen: {each.node for each in seen[1:]} == {0}, THREE),
    Case("local reads stay with the node that took over", [hang_up, ok], LOCAL_READS, [1] * 6,
         lambda seen: [each.node for each in seen] == [0] + [1] * 6, THREE),
    *(Case(f"a feed goes on after {end.__name__}", [stream(EVENT_A + UNFINISHED, end), stream(EVENT_B, never)],
           [kind("follow")], [["a", "b"]], lambda seen: [each.body["after"] for each in seen] == [None, "first"], THREE)
      for end in (hang_up_when_idle, fall_silent)),
]

QUEUE = [
    # `fetch` takes a second connection while it puts the first one back.
    Case("calls share few connections", [ok], [together(*[add()] * 30)], [[1] * 30],
         lambda seen: len({each.client_port for each in seen}) <= 4, options={"connections_max": 2}),
    Case("a wait in it is no silence", [slowly, ok], [together(*[add(key=NO_KEY)] * 9)], [[1] * 9], 9, THREE,
         {"connections_max": 1, "timeout": 3600}),
    Case("failed calls make room", [DOWN, DOWN, ok], [add(), batch(add()), add()], [NOT_COMMITTED, [NOT_COMMITTED], 1],
         3, options={"connections_max": 1}),
]

INVALID = {
    "NaN as a limit": add({"by": 1, "max": NAN}),
    "a limit that nothing can meet": add({"by": 1, "min": INFINITY}),
    "a set": add({"by": 1, "max": A_SET}),
    "NaN in a batch": batch(add({"by": 1, "expiresIn": NAN})),
    "NaN as the revision in a batch": batch(add(if_revision=NAN)),
    "an infinite revision in a batch": batch(add(if_revision=INFINITY)),
    "no connection": client(KILLED, connections_max=0),
    "a wait in a batch": batch(add(wait=1)),
    "NaN as the wait": add(wait=NAN),
    "an empty key": add(key=""),
    "an empty time": entity("state", at=""),
    "an empty key for an erasure": entity("erase", key=""),
    "a revision for an erasure": entity("erase", if_revision=1),
    "a key of spaces": add(key=" "),
    "a key of two lines": add(key="k\nl"),
    "NaN as the key": add(key=NAN),
    "no id": add(id=None),
    "NaN as the id": add(id=NAN),
    "NaN as a list's limit": kind("entities", limit=NAN),
    "a negative limit": kind("entities", limit=-1),
    "NaN as the time-out": client(KILLED, timeout=NAN),
    "parts of no request": client(KILLED, batch_count_max=0),
    "parts that no node takes": client(KILLED, batch_bytes_max=2 << 20),
    "no URL": client([]),
    "a URL without a scheme": client(KILLED.replace("http://", "")),
}

ARGUMENTS = [
    *(Case(f"{name} is refused", [ok], [call], ["invalid"], 0) for name, call in INVALID.items()),
    Case("zero is sent", [ok], [add(key=0, if_revision=0, wait=0), entity("state", revision=0)], [1, 1],
         lambda seen: (seen[0].key, seen[0].headers["If-Match"], seen[0].path[-6:], seen[1].path[-10:])
         == ("0", '"0"', "wait=0", "revision=0")),
    Case("an empty key and revision 0 are sent in a batch", [ok], [batch(add(key="", if_revision=0))], [[1]],
         lambda seen: seen[0].body["requests"][0].items() >= {("key", ""), ("ifRevision", 0)}),
    Case("a number as the key is the same text in a batch", [ok], [batch(add(key=7))], [[1]],
         lambda seen: seen[0].body["requests"][0]["key"] == "7"),
    Case("an empty text is no choice", [ok],
         [kind("aggregate", sum="", min="", max="", where="", prefix="", group_by=None),
          kind("entities", order_by="", where="")],
         [1, []], lambda seen: [each.path.partition("?")[2] for each in seen] == ["", "limit=1024"]),
    Case("an empty tag is sent, for the node to reject", [ok],
         [kind("aggregate", tag=""), kind("entities", tag=""), kind("aggregate", tag=None)],
         [1, [], 1], lambda seen: [each.path.partition("?")[2] for each in seen] == ["tag=", "tag=&limit=1024", ""]),
    Case("white space around a key is no part of it", [UNKNOWN, DOWN], [add(key=key) for key in ("k ", "\tk", "k\n")],
         [IN_DOUBT, STILL_IN_DOUBT, STILL_IN_DOUBT], lambda seen: [each.key for each in seen] == ["k"] * 3),
    Case("one type stands for a list", [DOWN], [kind("events", types="added")], [NOT_COMMITTED],
         lambda seen: seen[0].body["type"] == ["added"]),
    Case("a deadline may have passed", [ok], [add()], ["NotCommitted 0 unavailable"], 0, ["killed"], {"timeout": -1}),
    Case("an id is sent as it is", [ok], [add(id="../a b%2F?ü")], [1],
         lambda seen: seen[0].path == "/v1/entities/counter/..%2Fa%20b%252F%3F%C3%BC/add"),
    Case("the token is sent", [ok], [add()], [1], lambda seen: seen[0].headers["Authorization"] == "Bearer secret",
         options={"token": "secret\n"}),
]
# fmt: on

TABLE = {
    "outcomes": OUTCOMES,
    "doubt": DOUBT,
    "without keys": WITHOUT_KEYS,
    "proxies": PROXIES,
    "batches": BATCHES,
    "nodes": NODES,
    "queue": QUEUE,
    "arguments": ARGUMENTS,
}


@pytest.mark.parametrize(
    "case", [pytest.param(case, id=f"{topic}: {case.name}") for topic, cases in TABLE.items() for case in cases]
)
def test_case(case: Case, clients: Clients, certificate: Path) -> None:
    def test(driver: Driver) -> None:
        script = mocks.Script(case.answers)
        with mocks.running([*case.nodes, "killed"], script, certificate) as (*urls, killed):
            calls = json.loads(json.dumps(case.calls).replace("PORT", killed.rpartition(":")[2]))
            assert driver.call(client(",".join(urls), **case.options)) is None
            assert [driver.call(call) for call in calls] == case.results
        seen = script.seen
        is_right = len(seen) == case.requests if isinstance(case.requests, int) else case.requests(seen)
        assert is_right, [(each.node, each.path, each.key, each.text[:200]) for each in seen]

    clients.each(test)


def test_in_a_browser_any_answer_may_be_that_of_a_second_attempt() -> None:
    program = """
        globalThis.document = {};
        const { Client, NO_KEY } = await import("holdfast");
        const counter = new Client(process.argv[1], { timeoutMilliseconds: 500 }).counter("a");
        const show = (error) => console.log(error.name);
        for (const key of [NO_KEY, "k"]) await counter.add({ by: 1 }, { key }).catch(show);
        """
    with mocks.running(["mock"], mocks.Script([DOWN])) as urls:
        command = ["node", "--input-type=module", "--eval", program, urls[0]]
        output = subprocess.run(command, cwd=APPLICATION, capture_output=True, text=True, check=True).stdout
    assert output.split() == ["RangeError", "OutcomeUnknown"]


def test_a_node_gets_calls_again_when_it_is_ready(clients: Clients) -> None:
    def test(driver: Driver) -> None:
        script = mocks.Script([cut_off_briefly, ok])
        with mocks.running(["mock"] * 2, script) as urls:
            driver.call(client(urls))
            assert driver.call(add(wait=60)) == 1
            for _ in range(20_000):
                assert driver.call(add()) == 1
                if script.seen[-1].node == script.seen[0].node:
                    return
            pytest.fail("the node has got no further call")

    clients.each(test)
