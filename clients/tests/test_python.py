"""What only the Python package has: cancellation, pickles, and the fixtures."""

import asyncio
import inspect
import multiprocessing
import pickle
import socket
import ssl
from collections.abc import Awaitable, Callable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

import holdfast
import mocks
import pytest
from holdfast import AsyncClient, Client, IncompleteBatch, OutcomeUnknown, Refused, key_of
from holdfast.testing import LocalCluster

DOWN = mocks.error(503, "no-majority", mocks.LATER)


def parameters(owner: type) -> dict[str, Any]:
    return {
        name: list(inspect.signature(member).parameters.values())[1:] if inspect.isfunction(member) else None
        for name, member in inspect.getmembers(owner)
        if not name.startswith("_") and name != "aclose"
    }


@pytest.mark.parametrize("name", ["Client", "Kind", "Counter", "Ledger"])
def test_the_asynchronous_client_has_the_same_calls(name: str) -> None:
    assert parameters(getattr(holdfast, "Async" + name)) == parameters(getattr(holdfast, name))


async def arrival(script: mocks.Script) -> None:
    await asyncio.to_thread(script.wait_for, 1)


async def cancel(call: Awaitable[Any], script: mocks.Script) -> None:
    task = asyncio.ensure_future(call)
    await arrival(script)
    task.cancel()
    await task


async def time_out(call: Awaitable[Any], script: mocks.Script) -> None:
    async with asyncio.timeout(None) as limit:
        expiry = asyncio.create_task(arrival(script))
        expiry.add_done_callback(lambda _: limit.reschedule(0))
        await call


async def wait_for(call: Awaitable[Any], script: mocks.Script) -> None:
    task = asyncio.ensure_future(call)
    await arrival(script)
    await asyncio.wait_for(task, 0.001)


@pytest.mark.parametrize("end", [cancel, time_out, wait_for])
def test_a_cancelled_command_keeps_its_key_and_its_doubt(end: Callable[..., Awaitable[None]]) -> None:
    script = mocks.Script([mocks.never, DOWN])

    async def main(urls: list[str]) -> None:
        async with AsyncClient(urls) as client:
            with pytest.raises((asyncio.CancelledError, TimeoutError)) as caught:
                await end(client.counter("a").add({"by": 1}), script)
            assert key_of(caught.value) == script.seen[0].key
            with pytest.raises(OutcomeUnknown):
                await client.counter("a").add({"by": 1}, key=key_of(caught.value))

    with mocks.running(["mock"], script) as urls:
        asyncio.run(main(urls))


def test_a_key_that_asyncio_has_dropped_is_not_replaced_by_a_new_one() -> None:
    script = mocks.Script([mocks.never])

    async def main(urls: list[str]) -> None:
        async with AsyncClient(urls) as client:
            command = asyncio.ensure_future(client.counter("a").add({"by": 1}))
            with pytest.raises(asyncio.CancelledError) as caught:
                await cancel(asyncio.shield(command), script)
            command.cancel()
            with pytest.raises(LookupError):
                key_of(caught.value)

    with mocks.running(["mock"], script) as urls:
        asyncio.run(main(urls))


def test_a_cancelled_batch_keeps_its_doubt() -> None:
    script = mocks.Script([mocks.never, DOWN])

    async def main(urls: list[str]) -> None:
        async with AsyncClient(urls) as client:
            requests = [client.counter("a").prepare.add({"by": 1})]
            with pytest.raises(asyncio.CancelledError):
                await cancel(client.batch(requests), script)
        with pytest.raises(IncompleteBatch) as caught:
            Client(urls).batch(pickle.loads(pickle.dumps(requests)))
        assert isinstance(caught.value.results[0], OutcomeUnknown)

    with mocks.running(["mock"], script) as urls:
        asyncio.run(main(urls))


def test_the_blocking_client_works_within_an_event_loop_and_both_trust_a_given_ca(certificate: Path) -> None:
    context = ssl.create_default_context(cafile=certificate)

    async def main(urls: list[str]) -> None:
        assert Client(urls, context=context).counter("a").balance() == 1
        async with AsyncClient(urls, context=context) as client:
            assert await client.counter("a").balance() == 1

    with mocks.running(["untrusted"], mocks.Script([mocks.ok]), certificate) as urls:
        asyncio.run(main(urls))


def test_the_blocking_client_leaves_a_node_that_reads_no_body() -> None:
    # More than the buffers of a socket hold. One of the two calls begins with the paused node.
    body: Any = {"by": 1, "note": "x" * 6_000_000}
    with mocks.running(["paused", "mock"], mocks.Script([mocks.ok])) as urls, Client(urls, timeout=11) as client:
        assert [client.counter("a").add(body, wait=60).reply for _ in range(2)] == [1, 1]


async def balance(client: Client | AsyncClient) -> int:
    reply = client.counter("a").balance()
    return reply if isinstance(reply, int) else await reply


@pytest.mark.parametrize("client_type", [Client, AsyncClient])
def test_a_name_leads_past_its_paused_address(
    client_type: type[Client | AsyncClient], monkeypatch: pytest.MonkeyPatch
) -> None:
    resolve = socket.getaddrinfo

    def both(host: str, *rest: Any, **named: Any) -> list[Any]:
        addresses = ["127.0.0.2", "127.0.0.1"] if host == "nodes.test" else [host]
        return [each for address in addresses for each in resolve(address, *rest, **named)]

    monkeypatch.setattr(socket, "getaddrinfo", both)
    script = mocks.Script([mocks.ok])
    with mocks.running(["mock"], script) as [url]:
        port = int(url.rpartition(":")[2])
        with socket.create_server(("127.0.0.2", port)):
            client = client_type(f"http://nodes.test:{port}")
            # Spares the test the 12 s of a first attempt.
            client._timeout = 0
            with pytest.raises(holdfast.NotCommitted):
                asyncio.run(balance(client))
            client._timeout = 120
            assert asyncio.run(balance(client)) == 1
    assert script.seen[0].headers["Host"] == f"nodes.test:{port}"


def add_one(client: Client) -> None:
    client.counter("a").add({"by": 1})


def test_a_client_goes_to_a_worker_and_its_refusal_comes_back() -> None:
    with (
        mocks.running(["mock"], mocks.Script([mocks.ok, mocks.error(422, "refused")])) as urls,
        Client(urls) as client,
        ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool,
    ):
        add_one(client)
        error = pool.submit(add_one, client).exception(mocks.WAIT_SECONDS)
    assert isinstance(error, Refused) and error.refusal == {"balance": 7}


@pytest.mark.parametrize(
    "nodes",
    [pytest.param(count, marks=pytest.mark.holdfast(nodes=count, arguments=["--shards", "1"])) for count in (2, 5)],
)
def test_a_cluster_keeps_its_data_when_all_nodes_restart(holdfast_cluster: LocalCluster, nodes: int) -> None:
    assert len(holdfast_cluster.nodes) == nodes
    with Client(holdfast_cluster.urls) as client:
        assert client.counter("a").add({"by": 3}).shard == "counter/0"
        for node in holdfast_cluster.nodes:
            node.kill()
        # The first nodes are likely to have the shard.
        for node in reversed(holdfast_cluster.nodes):
            node.restart()
        assert client.counter("a").balance() == 3


@pytest.mark.holdfast(nodes=5, arguments=["--shards", "1"])
class TestMarkers:
    @pytest.mark.holdfast(nodes=1)
    def test_the_closest_replaces_only_what_it_names(self, holdfast_cluster: LocalCluster) -> None:
        assert len(holdfast_cluster.nodes) == 1
        with Client(holdfast_cluster.urls) as client:
            assert {client.counter(name).add({"by": 1}).shard for name in "abcdef"} == {"counter/0"}


def test_a_node_that_cannot_start_says_why(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    cluster = LocalCluster(tmp_path, program=pytestconfig.getoption("--holdfast-program"), arguments=["--shards", "0"])
    with pytest.raises(RuntimeError, match=r"(?s)has ended with code 64.*shards"), cluster:
        pass
