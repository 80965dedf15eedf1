"""Odd arguments that only one of the languages has."""

from typing import Any

import mocks
import pytest
from drivers import javascript
from holdfast import Client


def test_python_takes_bytes_as_a_key() -> None:
    script = mocks.Script([mocks.ok])
    keys: list[Any] = [b"id", bytearray(b"id ")]
    with mocks.running(["mock"], script) as urls, Client(urls) as client:
        for key in keys:
            client.counter("a").add({"by": 1}, key=key)
    assert [each.key for each in script.seen] == ["id", "id"]


def test_python_says_that_it_sends_no_password(caplog: pytest.LogCaptureFixture) -> None:
    with mocks.running(["mock"], mocks.Script([mocks.ok])) as [url]:
        assert Client(url.replace("//", "//user:secret@") + "/?a=b").counter("a").balance() == 1
    assert "are not sent" in caplog.text and "secret" not in caplog.text


def test_javascript_sends_what_has_a_meaning_in_json() -> None:
    program = """
        const id = { toString: () => "id", toJSON: () => "id" };
        const counter = client.counter(id);
        await counter.add({ by: 1, max: Infinity, min: -Infinity, expiresIn: Infinity }, { key: Buffer.from("k") });
        await counter.add({ by: 1, method() {}, list: [undefined], map: new Map() }, false);
        await client.batch([counter.prepare.add({ by: 1 }, { key: id, ifRevision: null, waitSeconds: 0 })]);
        await client.counter.aggregate({ where: false });
        await assert.rejects(counter.add({ by: 1, max: -Infinity }), RangeError);
        assert.throws(() => client.counter({}), TypeError);
        assert.throws(() => new Client(url.replace("//", "//user:secret@")), RangeError);"""
    script = mocks.Script([mocks.ok])
    with mocks.running(["mock"], script) as [url]:
        assert "“method” is a function" in javascript(program, url)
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
