"""Cancellations, signals and aborts end a call, but not a settlement or release that has begun."""

import asyncio
import signal
import threading
import time
from collections.abc import Callable, Iterator
from types import SimpleNamespace

import mocks
import pytest
from conftest import Clients
from drivers import Driver, add, javascript, together
from holdfast import AsyncClient, Client, NotCommitted
from mocks import Answer, Exchange, Script, hang_up, never, ok

DOWN = mocks.error(503, "no-majority", mocks.LATER)


def after(action: Callable[[], object], answer: Answer) -> Answer:
    def both(exchange: Exchange) -> None:
        action()
        answer(exchange)

    return both


async def paid_call(client: AsyncClient, fails: bool = False) -> None:
    async with client.reserve({"a": {"by": -100}}) as hold:
        hold.cost = 37
        if fails:
            raise LookupError


@pytest.mark.parametrize(
    ("fails", "answered", "last", "sent"),
    [
        (False, 0, ok, "reserve reserve release"),
        (False, 1, ok, "reserve settle settle"),
        (False, 1, DOWN, "reserve settle settle"),
        (True, 1, ok, "reserve release release"),
        (True, 1, DOWN, "reserve release release"),
    ],
)
def test_the_client_goes_on_for_a_cancelled_task(
    caplog: pytest.LogCaptureFixture, fails: bool, answered: int, last: Answer, sent: str
) -> None:
    cancelled = threading.Event()
    script = Script([*[ok] * answered, after(lambda: cancelled.wait(mocks.WAIT_SECONDS), hang_up), last, ok])

    async def main(urls: list[str]) -> None:
        async with AsyncClient(urls) as client:
            task = asyncio.create_task(paid_call(client, fails))
            await asyncio.to_thread(script.wait_for, answered + 1)
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task
            cancelled.set()
        # Closing the client has sent an open settlement again.
        assert [each.summary for each in script.seen[:3]] == [f"{command} a" for command in sent.split()]

    with mocks.running(["mock"], script) as urls:
        asyncio.run(main(urls))
    assert [record.name for record in caplog.records] == (["holdfast"] if last is DOWN else [])


def test_a_cancelled_reservation_and_its_release_share_one_time_out(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = Script([never, hang_up, ok])
    monotonic = time.monotonic

    async def main(urls: list[str]) -> None:
        async with AsyncClient(urls, timeout=3600) as client:
            task = asyncio.create_task(paid_call(client))
            await asyncio.to_thread(script.wait_for, 1)
            task.cancel()
            await asyncio.wait([task])
            monkeypatch.setattr(time, "monotonic", lambda: monotonic() + 3600)

    with mocks.running(["mock"], script) as urls:
        asyncio.run(main(urls))
    assert "is left in the state releasing" in caplog.text


def test_the_end_of_the_event_loop_waits_for_a_settlement(caplog: pytest.LogCaptureFixture) -> None:
    is_ending = threading.Event()
    script = Script([ok, after(lambda: is_ending.wait(mocks.WAIT_SECONDS), hang_up), ok])

    async def main(client: AsyncClient) -> asyncio.Task[None]:
        task = asyncio.create_task(paid_call(client))
        task.add_done_callback(lambda _: is_ending.set())
        await asyncio.to_thread(script.wait_for, 2)
        return task

    with mocks.running(["mock"], script) as urls:
        assert asyncio.run(main(AsyncClient(urls))).cancelled()
    assert [each.summary for each in script.seen] == ["reserve a", "settle a", "settle a"]
    assert not caplog.records


def test_calls_leave_the_queue_when_they_time_out_or_are_cancelled() -> None:
    script = Script([never, ok])

    async def main(urls: list[str]) -> None:
        async with AsyncClient(urls, connections_max=1, timeout=3600) as client:
            counter = client.counter("a")
            # So that the first call never counts as slow.
            client._patience = 3600
            first, second, third = (asyncio.create_task(counter.add({"by": 1})) for _ in range(3))
            await asyncio.to_thread(script.wait_for, 1)
            client._timeout = 0
            with pytest.raises(NotCommitted, match="connections were in use"):
                await counter.add({"by": 1})
            first.cancel()
            second.cancel()
            assert (await third).reply == 1

    with mocks.running(["mock"], script) as urls:
        asyncio.run(main(urls))
    assert len(script.seen) == 2


@pytest.mark.parametrize(("timeout", "last"), [(None, "int"), (30, "NotCommitted")])
def test_only_the_default_time_out_pauses_while_the_queue_moves(
    monkeypatch: pytest.MonkeyPatch, timeout: int | None, last: str
) -> None:
    # Each request takes 10 s, and the fifth needs a second attempt.
    answers = [*[ok] * 4, hang_up, ok]
    script = Script(answers)
    clock = SimpleNamespace(monotonic=lambda: 10.0 * len(script.seen))
    for module in ("_attempts", "_queue", "_retries"):
        monkeypatch.setattr(f"holdfast.{module}.time", clock)

    async def main(urls: list[str]) -> object:
        async with AsyncClient(urls, connections_max=1, timeout=timeout) as client:
            client._patience = 3600
            calls = [client.counter("a").balance() for _ in range(5)]
            return (await asyncio.gather(*calls, return_exceptions=True))[-1]

    with mocks.running(["mock"], script) as urls:
        assert type(asyncio.run(main(urls))).__name__ == last
    program = f"""
        let [seconds, send] = [0, fetch];
        performance.now = () => seconds * 1000;
        globalThis.fetch = (...all) => send(...all).finally(() => {{ seconds += 10; }});
        globalThis.setInterval = () => {{}};
        const timeoutMilliseconds = {timeout * 1_000 if timeout else "undefined"};
        const narrow = new Client(url, {{ connectionsMax: 1, timeoutMilliseconds, transport: "fetch" }});
        const all = await Promise.allSettled([1, 2, 3, 4, 5].map(() => narrow.counter("a").balance()));
        console.log(all[4].reason?.name ?? "int");"""
    with mocks.running(["mock"], Script(answers)) as [url]:
        assert javascript(program, url).strip() == last


def test_calls_that_wait_leave_room_in_the_queue(clients: Clients) -> None:
    def test(driver: Driver) -> None:
        script: Script = Script([after(lambda: script.wait_for(3), ok)])
        command = {"call": "add", "id": "a", "body": {"by": 1}}
        waiting = {**command, "options": {"wait": 1}}
        with mocks.running(["mock"], script) as urls:
            driver.call({"call": "client", "urls": urls, "options": {"connections_max": 1}})
            assert driver.call({"call": "together", "commands": [waiting, waiting, command]}) == [1, 1, 1]
        assert len({each.key for each in script.seen[:3]}) == 3

    clients.each(test)


def test_calls_to_a_failed_shard_make_room_for_others(clients: Clients) -> None:
    def test(driver: Driver) -> None:
        def answer(exchange: Exchange) -> None:
            """The shard returns only after the other call has got through."""
            exchange.wait_for(lambda: any("other" in each.path for each in script.seen))
            ok(exchange)

        script = Script([answer])
        with mocks.running(["mock"], script) as urls:
            # Too short for the 12 s after which a request is given up anyway.
            driver.call({"call": "client", "urls": urls, "options": {"connections_max": 4, "timeout": 11}})
            assert driver.call(together(*[add(id="failed")] * 6, add(id="other"))) == [1] * 7
        assert len({each.key for each in script.seen}) == 7

    clients.each(test)


def test_a_wait_for_further_changes_does_not_change_what_counts_as_slow() -> None:
    with mocks.running(["mock"], Script([ok])) as urls, Client(urls) as client:
        with client.reserve({"a": {"by": -100}}) as hold:
            hold.cost, hold.also = 1, [{"id": "b", "by": 1}]
            before = client._progress.slow_seconds
        assert client._progress.slow_seconds == before > 0


@pytest.fixture
def alarm() -> Iterator[Answer]:
    """Does not answer, and interrupts the caller as its own time limit would."""

    def ring(*_: object) -> None:
        raise TimeoutError("the task timed out")

    before = signal.signal(signal.SIGUSR1, ring)
    caller = threading.get_ident()
    yield after(lambda: signal.pthread_kill(caller, signal.SIGUSR1), never)
    signal.signal(signal.SIGUSR1, before)


def test_an_alarm_ends_a_blocking_call_but_not_its_settlement(alarm: Answer, caplog: pytest.LogCaptureFixture) -> None:
    script = Script([ok, alarm, hang_up, ok])
    with mocks.running(["mock"], script) as urls:
        client = Client(urls)
        with pytest.raises(TimeoutError, match="the task"), client.reserve({"a": {"by": -100}}) as hold:
            hold.cost = 37
        client.close()
        assert hold.state == "settled"
    assert [each.summary for each in script.seen] == ["reserve a", *["settle a"] * 3]
    # The process may end before the thread does.
    assert "TimeoutError has interrupted it" in caplog.text


def test_closing_waits_for_the_settlement_of_another_thread() -> None:
    closing = threading.Event()
    script = Script([ok, after(lambda: closing.wait(mocks.WAIT_SECONDS), hang_up), ok])
    with mocks.running(["mock"], script) as urls:
        client = Client(urls)
        hold = client.open_reservation({"a": {"by": -100}})
        hold.cost = 1
        # As the threads of http.server are, which the end of the process stops.
        threading.Thread(target=hold.settle, daemon=True).start()
        script.wait_for(2)
        closing.set()
        client.close()
        assert hold.state == "settled"


def test_a_signal_handler_can_close_the_client_during_a_settlement() -> None:
    caller = threading.get_ident()
    script = Script([ok, after(lambda: signal.pthread_kill(caller, signal.SIGUSR1), hang_up), ok])
    with mocks.running(["mock"], script) as urls:
        client = Client(urls)
        before = signal.signal(signal.SIGUSR1, lambda *_: client.close())
        with client.reserve({"a": {"by": -100}}) as hold:
            hold.cost = 1
        signal.signal(signal.SIGUSR1, before)
    assert hold.state == "settled"


@pytest.mark.parametrize("last", [ok, DOWN])
def test_javascript_need_not_await_a_settlement(last: Answer) -> None:
    program = """
        const hold = await client.openReservation({ a: { by: -100 } });
        hold.cost = 1;
        hold.settle();
        await client.close();
        assert.equal(hold.state, "settled");"""
    with mocks.running(["mock"], Script([ok, hang_up, last, ok])) as [url]:
        assert ("is left in the state settling" in javascript(program, url)) == (last is DOWN)


@pytest.mark.parametrize("transport", ["fetch", "node:http"])
def test_a_signal_aborts_every_call_of_javascript(transport: str) -> None:
    program = """
        const narrow = new Client(url, { connectionsMax: 1, transport: "TRANSPORT" });
        const { counter } = narrow;
        const one = counter("a");
        const abort = new AbortController();
        const options = { signal: abort.signal };
        const calls = () => [
          one.add({ by: 1 }, options), one.erase(options), one.balance({}, options), one.state(options),
          one.events(options).next(), counter.entities(options).next(), counter.select("id", options).next(),
          counter.aggregate(options), counter.events(options).next(), counter.follow(options).next(),
          narrow.batch([one.prepare.add({ by: 1 })], options),
        ];
        // So that the first call never counts as slow.
        performance.now = () => 0;
        const sent = one.add({ by: 1 }, { ...options, key: "k" }).catch((error) => error);
        const waiting = calls();
        await client.counter("both").balance();
        abort.abort("enough");
        for (const { reason } of await Promise.allSettled([...waiting, ...calls()])) assert.equal(reason, "enough");
        assert.deepEqual([(await sent).name, (await sent).key], ["OutcomeUnknown", "k"]);
        await counter("both").balance();"""

    def answer(exchange: Exchange) -> None:
        script.wait_for(2)
        (ok if "both" in exchange.path else never)(exchange)

    script = Script([answer])
    with mocks.running(["mock"], script) as [url]:
        assert javascript(program.replace("TRANSPORT", transport), url) == ""
    assert len(script.seen) == 3


def test_a_signal_aborts_a_reservation_but_not_its_settlement() -> None:
    program = """
        const abort = new AbortController();
        const open = (id) => client.openReservation({ [id]: { by: -1 } }, { signal: abort.signal });
        const hold = await open("a");
        const opening = open("b");
        abort.abort();
        await assert.rejects(opening, { name: "AbortError" });
        await assert.rejects(open("c"), { name: "AbortError" });
        await client.close();
        await Object.assign(hold, { cost: 1 }).settle();"""
    script = Script([ok])
    with mocks.running(["mock"], script) as [url]:
        [line] = javascript(program, url).splitlines()
    assert "on a is left in the state open" in line
    assert [each.summary for each in script.seen] == ["reserve a", "reserve b", "release b", "settle a"]


@pytest.mark.parametrize("transport", ["fetch", "node:http"])
def test_a_signal_aborts_a_feed_that_waits_for_events(transport: str) -> None:
    program = """
        const abort = new AbortController();
        const feed = new Client(url, { transport: "TRANSPORT" }).counter.follow({ signal: abort.signal });
        await feed.next();
        setImmediate(() => abort.abort());
        await assert.rejects(feed.next(), { name: "AbortError" });"""
    script = Script([mocks.stream('data: {"id": "a"}\nid: first\n\n', never)])
    with mocks.running(["mock"], script) as [url]:
        javascript(program.replace("TRANSPORT", transport), url)
    assert len(script.seen) == 1
