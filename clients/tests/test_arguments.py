"""Odd arguments that only one of the languages has."""

import asyncio
import uuid
from datetime import UTC, datetime
from decimal import Decimal
from fractions import Fraction
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import mocks
import pytest
from drivers import javascript
from holdfast import AsyncClient, Client, HoldfastError, Refused


def test_python_takes_bytes_as_a_key() -> None:
    script = mocks.Script([mocks.ok])
    keys: list[Any] = [b"id", bytearray(b"id ")]
    with mocks.running(["mock"], script) as urls, Client(urls) as client:
        for key in keys:
            client.counter("a").add({"by": 1}, key=key)
    assert [each.key for each in script.seen] == ["id", "id"]


def test_python_counts_with_short_calls(url: str) -> None:
    async def count() -> list[int]:
        async with AsyncClient(url) as client:
            counter = client.counter("short:@python")
            receipts = [await counter.increment(), await counter.add(5, max=9), await counter.set(2)]
            return [*(receipt.reply for receipt in receipts), await counter.get()]

    with Client(url) as client:
        counter = client.counter("short:@python")
        receipts = [counter.increment(), counter.increment(5), counter.add(by=2), counter.increment(body={"by": 1})]
        assert [receipt.reply for receipt in receipts] == [1, 6, 8, 9]
        assert counter.add(1, min=0, max=10, expires_in=600, key="k").reply == 10
        assert counter.add({"by": 1, "min": 0, "max": 10, "expiresIn": 600}, key="k").replayed
        with pytest.raises(Refused):
            counter.add({"by": 1}, max=10)
        assert client.atomic([counter.prepare.set(0)])[0].reply == 10
        assert client.batch([counter.prepare.get()]) == [counter.get()] == [0]
        assert [(event["cause"], event["balance"]) for event in counter.events(after=4)] == [("add", 10), ("set", 0)]
    assert asyncio.run(count()) == [1, 6, 6, 2]


def test_python_increments_within_limits_and_says_when_they_reset(url: str) -> None:
    async def again() -> int | None:
        async with AsyncClient(url) as client:
            with pytest.raises(Refused):
                await client.counter("limited/python").increment(max=3)
            return await client.counter("limited/python").ttl()

    with Client(url) as client:
        counter = client.counter("limited/python")
        assert counter.ttl() is None
        assert [counter.increment(max=3, expires_in=600).reply, counter.increment(2, max=3).reply] == [1, 3]
        assert isinstance(client.batch([counter.prepare.increment(-4, min=0)])[0], Refused)
        assert 300 < (asyncio.run(again()) or 0) <= 600 and 300 < (counter.ttl() or 0) <= 600


def test_the_recipe_tells_a_caller_its_quota_and_when_to_retry(url: str) -> None:
    page = (Path(__file__).parents[1] / "counters.md").read_text()
    recipe: dict[str, Any] = {"Client": Client, "Refused": Refused}
    exec(page.partition("```python")[2].partition("```")[0].replace("=60", "=600"), recipe)
    with Client(url) as client:
        client.counter("rate:recipe").set(99)
        assert recipe["admit"](client, "recipe") == (200, {"X-RateLimit-Remaining": "0"})
        status, headers = recipe["admit"](client, "recipe")
        assert status == 429 and 300 < int(headers["Retry-After"]) <= 600


def test_javascript_counts_with_short_calls(url: str) -> None:
    program = """
        const counter = client.counter("short:@javascript");
        assert.equal((await counter.increment()).reply, 1);
        assert.equal((await counter.increment(5n)).reply, 6);
        assert.equal((await counter.add(4, { min: 0, max: 10, expiresIn: 600, key: "k" })).reply, 10);
        assert.ok((await counter.add({ by: 4, min: 0, max: 10, expiresIn: 600 }, { key: "k" })).replayed);
        await assert.rejects(counter.add(1, { max: 10 }), { code: "refused" });
        await assert.rejects(counter.add(undefined), { status: 400 });
        await assert.rejects(counter.add(1, { maximum: 10 }), TypeError);
        const refused = await counter.increment(1, { max: 10 }).catch((error) => error);
        assert.ok(isRefused(refused, "counter", "increment") && refused.refusal.max === 10);
        const [inBatch] = await client.batch([counter.prepare.increment(1, { max: 10 })]);
        assert.ok(isRefused(inBatch, "counter", "increment"));
        assert.ok((await counter.ttl()) > 300 && (await counter.ttl()) <= 600);
        await assert.rejects(counter.increment(1, "key"), TypeError);
        await assert.rejects(counter.get({ at: new Date() }), TypeError);
        assert.equal((await counter.set(0)).reply, 10);
        assert.equal(await counter.ttl(), null);
        assert.equal((await client.atomic([counter.prepare.add(2, { max: 2 })]))[0].reply, 2);
        assert.deepEqual([await counter.get(), ...(await client.batch([counter.prepare.get()]))], [2, 2]);"""
    assert javascript(program, url) == ""


def test_a_receipt_is_never_compared_in_silence(url: str) -> None:
    program = """
        const counter = client.counter("compared:@javascript");
        const receipts = [await counter.increment(4), ...(await client.atomic([counter.prepare.increment()]))];
        assert.deepEqual(receipts.map((each) => [each > 4, each == 4, each - 1]), [[false, true, 3], [true, false, 4]]);
        assert.deepEqual(receipts[0], JSON.parse(JSON.stringify(receipts[0])));
        const figures = await client.ledger("compared:@javascript").add({ by: 4 });
        assert.throws(() => figures > 3, TypeError);
        assert.equal(`${figures}` + figures, "[object Object][object Object]");"""
    javascript(program, url)
    with Client(url) as client:
        counter = client.counter("compared:@python")
        receipt: Any = counter.increment(key="k")
        assert len({receipt, counter.increment(key="k")}) == 1
        with pytest.raises(TypeError):
            assert receipt > 0
        with pytest.warns(UserWarning, match="compare its `reply`"):
            assert receipt != 1


def test_a_history_goes_on_after_the_revision_in_its_error(url: str) -> None:
    program = """
        const counter = client.counter("reused");
        const { status, details } = await counter.events().next().catch((error) => error);
        for await (const each of counter.events({ after: details.resumeAfter })) console.log(status, each.revision);"""
    with Client(url) as client:
        counter = client.counter("reused")
        counter.increment()
        counter.erase()
        counter.increment()
        with pytest.raises(HoldfastError) as caught:
            list(counter.events())
        assert [event["revision"] for event in counter.events(after=caught.value.details["resumeAfter"])] == [3]
    assert javascript(program, url) == "410 3\n"


def test_python_refuses_a_url_with_a_password() -> None:
    with pytest.raises(ValueError, match="no user, password") as raised:
        Client("http://user:secret@127.0.0.1:1")
    assert "secret" not in str(raised.value)


def test_parameters_are_sent_as_their_types_are_stored() -> None:
    program = """
        const params = { n: 2n ** 62n + 1n, due: new Date(0), data: Buffer.from([255]), name: "O'Brien" };
        await client.counter.aggregate({ params });
        await assert.rejects(client.counter.aggregate({ params: { n: Infinity } }), RangeError);"""
    script = mocks.Script([mocks.ok])
    with mocks.running(["mock"], script) as [url], Client(url) as client:
        javascript(program, url)
        values = {"n": Decimal("0.10000000000000000001"), "due": datetime.fromtimestamp(0, UTC), "data": b"\xff"}
        client.counter.aggregate(params={**values, "set": {2, 1}})
        with pytest.raises(ValueError, match="no time zone"):
            client.counter.aggregate(params={"due": datetime.fromisoformat("2026-03-01T12:00")})
    assert [parse_qs(urlsplit(each.path).query)["params"][0] for each in script.seen] == [
        '{"n":4611686018427387905,"due":"1970-01-01T00:00:00.000Z","data":"/w==","name":"O\'Brien"}',
        '{"n":0.10000000000000000001,"due":"1970-01-01T00:00:00+00:00","data":"/w==","set":[1, 2]}',
    ]


def test_javascript_sends_what_has_a_meaning_in_json() -> None:
    program = """
        const id = { toString: () => "id", toJSON: () => "id" };
        const counter = client.counter(id);
        await counter.add({ by: 1, max: Infinity, min: -Infinity, expiresIn: Infinity }, { key: Buffer.from("k") });
        await counter.add({ by: 1, list: [undefined], map: new Map() }, false);
        await assert.rejects(counter.add({ by: 1, method() {} }), RangeError);
        await client.batch([counter.prepare.add({ by: 1 }, { key: id, ifRevision: null })]);
        await client.counter.aggregate({ where: false });
        await assert.rejects(counter.add({ by: 1, max: -Infinity }), RangeError);
        await assert.rejects(counter.add({ by: 1, expiresIn: -Infinity }), RangeError);
        assert.throws(() => client.counter({}), TypeError);
        assert.throws(() => new Client(url.replace("//", "//user:secret@")), RangeError);"""
    script = mocks.Script([mocks.ok])
    with mocks.running(["mock"], script) as [url]:
        javascript(program, url)
    unlimited, odd, batch, total = script.seen
    assert (unlimited.path, unlimited.key) == ("/v1/entities/counter/id/add", "k")
    assert unlimited.body == {"by": 1, "max": None, "min": None, "expiresIn": None}
    assert odd.body == {"by": 1, "list": [None], "map": {}}
    assert (batch.ids, batch.body["requests"][0]["key"]) == (["id"], "id")
    assert total.path == "/v1/aggregates/counter"


def test_javascript_takes_a_large_floating_point_maximum() -> None:
    script = mocks.Script([lambda exchange: exchange.send(200, {"count": 1, "max": 1e300})])
    with mocks.running(["mock"], script) as [url]:
        assert javascript('console.log((await client.counter.aggregate({ max: "a" })).max)', url) == "1e+300\n"


@pytest.mark.parametrize("five", [Decimal(5), Fraction(5), 5.0])
def test_python_takes_whole_numbers_of_any_type(five: Any) -> None:
    script = mocks.Script([mocks.ok])
    with (
        mocks.running(["mock"], script) as urls,
        Client(urls) as client,
        client.reserve({"a": {"by": -2 * five}}) as hold,
    ):
        with pytest.raises(ValueError):
            hold.cost = five / 2
        hold.cost = five
    assert script.seen[0].body["by"] == -10
    assert b'"by": -5,' in script.seen[1].text


@pytest.mark.parametrize("five", [Decimal(5), Fraction(5), 5.0])
def test_a_node_takes_them_as_amounts_and_limits(url: str, five: Any) -> None:
    id = str(uuid.uuid4())
    with Client(url) as client:
        assert client.counter(id).add({"by": five, "max": five}).reply == 5
        with client.reserve({id: {"by": -five, "min": -five}}, release_in=100 * five, strict=True) as hold:
            hold.cost = five
        assert client.ledger(id).balance()["balance"] == -5


def test_python_takes_numbers_and_uuids_as_ids() -> None:
    script = mocks.Script([mocks.ok])
    id = uuid.uuid4()
    with mocks.running(["mock"], script) as urls, Client(urls) as client:
        client.batch([client.counter(42).prepare.balance(), client.counter(id).prepare.balance()])
    assert script.seen[0].ids == ["42", str(id)]


def test_javascript_sends_bigints_exactly() -> None:
    program = """
        await client.reserve({ a: { by: -10n } }, (hold) => { hold.cost = 5n; });
        await client.reserve({ a: { by: -10n } }, (hold) => { hold.cost = 2n ** 53n + 1n; });
        await assert.rejects(client.counter("a").add({ by: 2 ** 53 }), /pass a bigint/);"""
    script = mocks.Script([mocks.ok])
    with mocks.running(["mock"], script) as [url]:
        javascript(program, url)
    assert script.seen[3].body["by"] == -(2**53 + 1)
    assert (script.seen[0].body["by"], script.seen[1].body["by"]) == (-10, -5)


def test_javascript_never_rounds(url: str) -> None:
    program = """
        const counter = client.counter("large:@js");
        const [read, changed] = [{ code: "inexact-integer" }, { code: "inexact-integer", message: /took effect/ }];
        assert.equal((await counter.add(Number.MAX_SAFE_INTEGER)).reply, Number.MAX_SAFE_INTEGER);
        await assert.rejects(counter.add(2), changed);
        await assert.rejects(client.atomic([counter.prepare.add(0)]), changed);
        const requests = [counter.prepare.add(0), client.counter("small").prepare.get()];
        const { results } = await client.batch(requests).catch((error) => error);
        assert.deepEqual([results[0].code, results[1]], ["inexact-integer", 0]);
        const options = { tag: "@js" };
        const reads = [counter.get(), counter.state(), counter.events().next()];
        reads.push(client.counter.entities(options).next());
        await Promise.all(reads.map((call) => assert.rejects(call, read)));
        await new Client(url, { exactIntegers: true }).counter("large:@js").erase();"""
    javascript(program, url)


def test_javascript_reads_integers_exactly_if_asked(url: str) -> None:
    program = r"""
        const exact = new Client(url, { exactIntegers: true });
        const [ledger, by, note] = [exact.ledger("exact"), -(2n ** 63n) + 1n, '\\":9007199254740993'];
        assert.deepEqual((await ledger.add({ by, note })).reply, { balance: by, held: 0, available: by });
        assert.equal((await exact.batch([ledger.prepare.balance()]))[0].balance, by);
        assert.equal((await exact.ledger.aggregate({ sum: "balance", prefix: "exact" })).sum, by);
        assert.equal((await ledger.add({ by: -2 }).catch((error) => error)).refusal.balance, by);
        for await (const { id, data } of exact.ledger.follow()) {
          if (id !== "exact") continue;
          assert.deepEqual(data, { by, balance: by, note });
          break;
        }"""
    assert javascript(program, url) == ""


def test_javascript_keeps_a_framework_from_caching_its_reads() -> None:
    program = """
        const send = fetch;
        globalThis.fetch = (target, options) => (console.log(options.cache), send(target, options));
        await new Client(url, { transport: "fetch" }).counter("a").balance();"""
    with mocks.running(["mock"], mocks.Script([mocks.ok])) as [url]:
        assert javascript(program, url) == "no-store\n"


def test_no_logger_of_javascript_finds_the_token_in_an_object() -> None:
    program = """
        const secured = new Client(url, { token: "secret" });
        for (const each of [secured, secured.counter("a"), await secured.openReservation({ a: { by: -1 } })]) {
          console.dir(each, { depth: null });
          console.log(JSON.stringify(each));
        }"""
    with mocks.running(["mock"], mocks.Script([mocks.ok])) as [url]:
        assert "secret" not in javascript(program, url)


def test_no_error_shows_a_token() -> None:
    program = r"""try { new Client(url, { token: "secret\nsecret" }); } catch (error) { console.log(error); }"""
    with mocks.running(["killed"], mocks.Script([])) as [url]:
        with pytest.raises(ValueError) as caught:
            Client(url, token="secret\nsecret")
        for message in (str(caught.value), javascript(program, url)):
            assert "on one line" in message and "secret" not in message
