"""The fixtures' proxy fails the next command, and what it answers is true."""

import uuid
from collections.abc import Iterator
from typing import Literal

import pytest
from holdfast import Client, NotCommitted, OutcomeUnknown, Receipt
from holdfast.testing import LocalCluster, LocalProxy


@pytest.fixture(scope="module")
def proxy(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[LocalProxy]:
    program = pytestconfig.getoption("--holdfast-program")
    arguments = ["--shards", "1", "--tagged-kinds", "counter"]
    with LocalCluster(tmp_path_factory.mktemp("proxy"), nodes=1, program=program, arguments=arguments) as nodes:
        yield nodes.nodes[0].proxy


@pytest.mark.parametrize("is_batch", [False, True])
@pytest.mark.parametrize(("status", "reaches_node"), [(0, True), (0, False), (503, False), (504, True), (504, False)])
def test_the_next_command_fails_once(
    proxy: LocalProxy, status: Literal[0, 503, 504], reaches_node: bool, is_batch: bool
) -> None:
    if status == 0:
        proxy.drop_next_answer(reaches_node=reaches_node)
    else:
        proxy.answer_next_with(status, reaches_node=reaches_node)
    before = proxy.failures
    with Client(proxy.urls) as client:
        counter = client.counter(uuid.uuid4())
        assert counter.balance() == 0 and proxy.failures == before
        result = client.batch([counter.prepare.add({"by": 1}, key="k")])[0] if is_batch else counter.add({"by": 1})
    assert isinstance(result, Receipt)
    assert (result.reply, result.replayed, proxy.failures) == (1, reaches_node, before + 1)


@pytest.mark.parametrize("status", [503, 504])
def test_retries_fail_until_the_proxy_heals(proxy: LocalProxy, status: Literal[503, 504]) -> None:
    name = uuid.uuid4()
    proxy.answer_next_with(status, with_retries=True)
    with Client(proxy.urls, timeout=0) as hasty, Client(proxy.urls) as patient:
        # On a slow machine an attempt can time out, so this goes on until two have got the status.
        seen = 0
        for _ in range(600):
            with pytest.raises((NotCommitted, OutcomeUnknown)) as failure:
                hasty.counter(name).add({"by": 1}, key="k")
            if (seen := seen + (failure.value.status == status)) == 2:
                break
        assert seen == 2
        assert patient.counter(name).add({"by": 10}).reply == (11 if status == 504 else 10)
        proxy.heal()
        patient.counter(name).add({"by": 1}, key="k")
        assert patient.counter(name).balance() == 11
        assert next(event for event in patient.counter.follow() if event["id"] == str(name))


def test_an_atomic_request_fails_only_if_it_has_commands(proxy: LocalProxy) -> None:
    proxy.drop_next_answer()
    before = proxy.failures
    with Client(proxy.urls) as client:
        counter = client.counter("a:@atomic").prepare
        assert (client.atomic([counter.balance()]), proxy.failures) == ((0,), before)
        [receipt] = client.atomic([counter.add({"by": 1})])
    assert (receipt.reply, receipt.replayed, proxy.failures) == (1, True, before + 1)


def test_503_after_a_commit_is_refused(proxy: LocalProxy) -> None:
    with pytest.raises(ValueError, match="use 504"):
        proxy.answer_next_with(503, reaches_node=True)
