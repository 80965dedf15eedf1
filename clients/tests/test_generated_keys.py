"""A generated key carries a mark, and an old one is only looked up, for all clients alike, against a node."""

import http.server
import json
import pickle
import re
import threading
import time
import urllib.request
from pathlib import Path

import pytest
from conftest import Clients
from drivers import Driver, add, atomic, batch, client, entity, hold, javascript, reserve
from holdfast import Client, IncompleteBatch, OutcomeUnknown, Receipt
from holdfast.testing import LocalCluster

EXPIRED = "OutcomeUnknown 504 key-expired"
# The lowest limit that a node accepts.
KEYS_MAX = 262_144


def send_as_proxy(url: str, path: str, body: object, key: str) -> None:
    """A node never reads a key's time."""
    fields = {"Idempotency-Key": key, "Content-Type": "application/json"}
    urllib.request.urlopen(urllib.request.Request(url + path, json.dumps(body).encode(), fields)).close()


def keys_of(url: str, kind: str, id: str) -> list[str]:
    with urllib.request.urlopen(f"{url}/v1/entities/{kind}/{id}/events") as page:
        return [event["requestID"] for event in json.load(page)["events"]]


def test_every_key_that_a_client_makes_has_the_mark(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        id = f"marked:@{driver.name}"
        began = int(time.time())
        for call in [client(url), add(id=id), batch(add(id=id)), atomic(add(id=id))]:
            driver.call(call)
        keys = "\n".join(keys_of(url, "counter", id))
        seconds = [int(each) for each in re.findall(r"^auto~(\d+)-[0-9a-f]+$", keys, re.MULTILINE)]
        assert len(seconds) == 3
        assert began <= min(seconds) <= max(seconds) <= time.time()

        with Client(url) as own:
            own.ledger(id).add({"by": 1_000})
        for end in ("settle", "release"):
            assert [driver.call(call) for call in (reserve(id), hold(end))] == [None, None]
        assert [key[:5] for key in keys_of(url, "ledger", id)] == ["auto~"] * 5

    clients.each(test)


def test_an_old_key_is_replayed_or_fails_and_never_counts_twice(clients: Clients, url: str) -> None:
    def test(driver: Driver) -> None:
        id = f"old:@{driver.name}"
        used, together, unused = (f"auto~1000-{name}-{driver.name}" for name in ("used", "together", "unused"))
        send_as_proxy(url, f"/v1/entities/counter/{id}/add", {"by": 1}, used)
        commands = [{"id": id, "command": "add", "payload": {"by": 1}}]
        send_as_proxy(url, "/v1/atomic", {"kind": "counter", "commands": commands}, together)
        driver.call(client(url))

        assert driver.call(add(id=id, key=used)) == "replayed 1"
        assert driver.call(atomic(add(id=id), key=together)) == ["replayed 2"]
        assert driver.call(add(id=id, key=unused)) == EXPIRED
        assert driver.call(atomic(add(id=id), key=unused)) == EXPIRED
        assert driver.call(entity("erase", id, key=unused)) == EXPIRED
        assert driver.call(batch(add(id=id, key=unused))) == [EXPIRED]
        mixed = batch(add(id=id, key=used), add(id=id), add(id=id, key=unused), add(id=id))
        assert driver.call(mixed) == ["replayed 1", 3, EXPIRED, "NotCommitted 0 unavailable"]
        assert driver.call(add(id=id, key=f"auto~{int(time.time()) - 300}-recent-{driver.name}")) == 4

    clients.each(test)


def test_an_old_prepared_command_is_sent_unless_a_copy_may_have_been(url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with Client(url) as own:
        counter = own.counter("prepared:@python")
        with monkeypatch.context() as long_ago:
            long_ago.setattr(time, "time", lambda: 1_000)
            waiting, copied, together = (counter.prepare.add({"by": 1}) for _ in range(3))
        with pytest.raises(IncompleteBatch) as caught:
            own.batch([waiting, pickle.loads(pickle.dumps(copied))])
        assert [type(each) for each in caught.value.results] == [Receipt, OutcomeUnknown]
        [again] = own.batch([waiting])
        assert isinstance(again, Receipt) and again.replayed
        assert [own.atomic([together])[0].replayed for _ in range(2)] == [False, True]
        own.atomic([together, own.counter("other:@python").prepare.add({"by": 1})])
        assert counter.balance() == 3


def test_an_old_prepared_command_is_sent_once_in_javascript(url: str) -> None:
    program = """
        const counter = client.counter("prepared:@javascript");
        const { now } = Date;
        Date.now = () => 1_000_000;
        const [waiting, together] = [counter.prepare.add({ by: 1 }), counter.prepare.add({ by: 1 })];
        Date.now = now;
        for (const _ of [1, 2]) {
          assert.equal((await client.batch([waiting]))[0].reply, 1);
          assert.equal((await client.atomic([together]))[0].reply, 2);
        }"""
    assert javascript(program, url) == ""


def test_a_call_stops_retrying_once_its_key_may_be_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    now = [time.time()]
    attempts = []

    class Unknown(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            attempts.append(self.rfile.read(int(self.headers["Content-Length"])))
            now[0] += 250
            self.send_error(504)

    with http.server.HTTPServer(("127.0.0.1", 0), Unknown) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        with Client(url, timeout=3_600) as own, monkeypatch.context() as clock, pytest.raises(OutcomeUnknown):
            clock.setattr(time, "time", lambda: now[0])
            own.counter("a").add(1)
        assert len(attempts) == 3
        program = """
            let now = Date.now(), attempts = 0;
            Date.now = () => now;
            const { fetch } = globalThis;
            globalThis.fetch = (...request) => fetch(...request).finally(() => (now += 250_000, attempts++));
            const patient = new Client(url, { timeoutMilliseconds: 3_600_000, transport: "fetch" });
            await assert.rejects(patient.counter("a").add({ by: 1 }), { name: "OutcomeUnknown" });
            assert.equal(attempts, 3);"""
        assert javascript(program, url) == ""
        server.shutdown()


def test_without_room_for_keys_a_paid_call_is_still_known(
    clients: Clients, tmp_path: Path, pytestconfig: pytest.Config
) -> None:
    arguments = ["--shards", "1", "--keys-max", str(KEYS_MAX)]
    program = pytestconfig.getoption("--holdfast-program")
    with LocalCluster(tmp_path, nodes=1, program=program, arguments=arguments) as cluster, Client(cluster.urls) as own:
        own.ledger("a:@t").add({"by": 1_000})
        calls = {"one": ["a:@t"], "two": ["a:@t", "b:@t"]}
        for key, ids in calls.items():
            with own.reserve({id: {"by": -100} for id in ids}, key=key) as held:
                held.cost = 100
        both = own.open_reservation({id: {"by": -100} for id in ("b:@t", "c:@t")}, key="open")
        both.cost = 100
        own.ledger("b:@t").add(1_000)
        filler = own.ledger("filler").prepare
        with pytest.raises(IncompleteBatch, match="no room"):
            own.batch(filler.add({"by": 1}, key=f"k{number}") for number in range(KEYS_MAX))
        both.settle()
        assert both.state == "settled"

        def test(driver: Driver) -> None:
            driver.call(client(cluster.urls))
            for key, ids in calls.items():
                assert driver.call(reserve(*ids, key="new")) == "NotCommitted 503 keys-full"
                assert driver.call(reserve(*ids, key=key)) is None
                assert driver.call(hold("status")) == "duplicate"

        clients.each(test)
        assert own.ledger("a:@t").balance()["balance"] == 800
