"""The storage for the `limits` library, alone and below Flask-Limiter and slowapi."""

import contextlib
import random
import socket
import ssl
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import holdfast.limits
import mocks
import pytest
from holdfast import Client, HoldfastError, NotCommitted
from holdfast.testing import LocalCluster, LocalNode
from limits import parse
from limits.errors import ConfigurationError, StorageError
from limits.storage import MemoryStorage, storage_from_string
from limits.strategies import STRATEGIES, FixedWindowRateLimiter
from pages import on_free_ports
from shell import UNTIL_IT_ENDS, Shell

HOSTS = Path(__file__).parent / "hosts"
# The last four are no valid IDs as they are, and differ only in what an ID cannot hold.
CUSTOMERS = ["acme", "", "a/b?c#%", "@tag", "\0\n", "é" * 300, "é" * 301, "\udc80", "\udc81"]


def storage(*urls: str, **options: Any) -> holdfast.limits.HoldfastStorage:
    made = storage_from_string("holdfast://" + ",".join(url.removeprefix("http://") for url in urls), **options)
    assert isinstance(made, holdfast.limits.HoldfastStorage)
    return made


@pytest.mark.parametrize("seed", range(3))
def test_decisions_equal_those_of_the_memory_storage(url: str, seed: int) -> None:
    choice = random.Random(seed).choice
    ours, theirs = FixedWindowRateLimiter(storage(url, timeout=60)), FixedWindowRateLimiter(MemoryStorage())
    decisions = set()
    for step in range(200):
        limit, names = parse(choice(["3/hour", "5/day"])), (f"seed{seed}", choice(CUSTOMERS))
        method = choice(["hit"] * 5 + ["test"] * 2 + ["get_window_stats"] * 2 + ["clear"])
        options = {"cost": choice([1, 1, 2, 6])} if method in ("hit", "test") else {}
        began = time.time()
        found, expected = (getattr(each, method)(limit, *names, **options) for each in (ours, theirs))
        if method != "get_window_stats":
            assert found == expected, (step, method, limit, names)
            decisions.add(found)
        elif expected.reset_time <= time.time():
            assert found.remaining == expected.remaining and began <= found.reset_time <= time.time()
        else:
            # A minute tells the hours and days apart.
            assert found.remaining == expected.remaining and abs(found.reset_time - expected.reset_time) < 60
    assert decisions == {True, False, None}


def test_a_window_ends_when_the_storage_says(url: str) -> None:
    ours = storage(url, timeout=60)
    assert ours.incr("LIMITER/short", 1, 5) == 5
    time.sleep(max(0, ours.get_expiry("LIMITER/short") - time.time()) + 0.01)
    assert ours.incr("LIMITER/short", 3600) == 1


@pytest.mark.holdfast(arguments=["--shards", "1"])
def test_a_hit_counts_once_when_its_response_or_a_node_is_lost(holdfast_cluster: LocalCluster) -> None:
    ours = storage(*holdfast_cluster.proxy.urls, timeout=60)
    holdfast_cluster.proxy.fail_next_command("broken-after-commit")
    assert ours.incr("LIMITER/a", 3600) == 1 and holdfast_cluster.proxy.failures == 1
    with ThreadPoolExecutor(4) as threads:
        counts = threads.map(lambda _: ours.incr("LIMITER/a", 3600), range(100))
        holdfast_cluster.nodes[0].kill()
        assert sorted(counts) == list(range(2, 102))


@pytest.mark.holdfast(arguments=["--shards", "1"])
def test_an_outage_raises_the_error_that_the_library_expects(holdfast_node: LocalNode) -> None:
    assert storage(holdfast_node.url, timeout=60).check()
    holdfast_node.kill()
    assert not storage(holdfast_node.url, timeout=0).check()
    with pytest.raises(HoldfastError):
        storage(holdfast_node.url, timeout=0).incr("a", 1)
    with pytest.raises(StorageError):
        storage(holdfast_node.url, timeout=0, wrap_exceptions=True).get_expiry("a")


def test_in_an_outage_one_caller_probes_with_a_write(monkeypatch: pytest.MonkeyPatch) -> None:
    """The store serves reads throughout, as with a full disk."""
    now, is_full = 0.0, True
    monkeypatch.setattr("holdfast.limits.time", SimpleNamespace(monotonic=lambda: now, time=time.time))

    def respond(exchange: mocks.Exchange) -> None:
        (mocks.error(503, "disk-full", mocks.LATER) if is_full and "add" in exchange.path else mocks.ok)(exchange)

    def sent(call: Callable[[], object]) -> list[str]:
        script.seen.clear()
        with contextlib.suppress(HoldfastError):
            call()
        return [each.summary for each in script.seen]

    script = mocks.Script([respond])
    with mocks.running(["mock"], script) as urls:
        ours = storage(*urls, timeout=60)
        calls = [lambda: ours.incr("b", 60), lambda: ours.get("b"), lambda: ours.get_expiry("b"), ours.check]
        assert sent(lambda: ours.incr("a", 60)) == sent(ours.check) == ["add a"]
        for call in calls:
            assert [sent(each) for each in calls] == [[]] * 4 and not ours.check()
            now += 60
            assert sent(call) == ["add b"]
        now, is_full = now + 60, False
        assert ours.check() and sent(calls[1]) == ["balance b"]


def test_a_hit_with_headers_is_one_request_and_a_decision_is_never_cached() -> None:
    script = mocks.Script([lambda exchange: exchange.send(200, mocks.RECEIPT | {"expiresIn": 37})])
    with mocks.running(["mock"], script) as urls:
        limiter, limit = FixedWindowRateLimiter(storage(*urls, timeout=60)), parse("3/minute")
        with mock.patch("holdfast.limits._WINDOW_SECONDS", mocks.WAIT_SECONDS):
            began = time.time()
            assert limiter.hit(limit, "a")
            reset, remaining = limiter.get_window_stats(limit, "a")
            assert (remaining, len(script.seen)) == (2, 1) and began + 37 <= reset <= time.time() + 37
            assert limiter.hit(limit, "a") and limiter.test(limit, "a") and len(script.seen) == 3


def test_a_connection_that_took_too_long_serves_the_next_hit(monkeypatch: pytest.MonkeyPatch) -> None:
    delay, monotonic, look_up = 0.0, time.monotonic, socket.getaddrinfo

    def slowly(*arguments: Any) -> Any:
        nonlocal delay
        delay += 600
        return look_up(*arguments)

    script = mocks.Script([mocks.ok])
    with mocks.running(["mock"], script) as urls:
        monkeypatch.setattr(time, "monotonic", lambda: monotonic() + delay)
        monkeypatch.setattr(socket, "getaddrinfo", slowly)
        ours = storage(*urls, timeout=300)
        with pytest.raises(NotCommitted, match="while connecting"):
            ours.incr("a", 60)
        assert (ours.incr("a", 60), len(script.seen), delay) == (1, 1, 600)


def test_what_cannot_work_fails_at_the_start() -> None:
    for name, strategy in STRATEGIES.items():
        if name != "fixed-window":
            with pytest.raises(NotImplementedError, match="HoldfastStorage"):
                strategy(storage("127.0.0.1:1"))
    for nodes in ["", "a", "a:1,", "a:1/0", "a:1?timeout=1", "user:secret@a:1", ":secret@a"]:
        with pytest.raises(ConfigurationError, match="holdfast://a:7480") as raised:
            storage(nodes)
        assert "secret" not in str(raised.value)
    for option in ["socket_timeout", "context"]:
        with pytest.raises(ConfigurationError, match=option):
            storage("127.0.0.1:1", **{option: ssl.create_default_context()})
    with pytest.raises(ConfigurationError, match="number of seconds"):
        storage("127.0.0.1:1", timeout="2")


def test_a_restricted_token_is_enough_over_tls(shell: Shell) -> None:
    def run(line: str) -> str:
        return subprocess.check_output(line.split(), cwd=shell.folder, env=shell.environment, text=True).strip()

    run("holdfast certificates ca")
    run("holdfast certificates node one --host 127.0.0.1")
    token = run("holdfast token create limiter --role write --kind counter --prefix LIMITER/")
    listen, http = on_free_ports("127.0.0.1:7400 127.0.0.1:7480").split()
    line = f"holdfast node --data data --shards 1 --listen {listen} --http {http} --http-tokens tokens.json"
    line += " --tls-ca certificates/ca.pem --tls-certificate certificates/one.pem --tls-key certificates/one.key"
    ca = str(shell.folder / "certificates/ca.pem")
    with subprocess.Popen(line.split(), cwd=shell.folder, env=shell.environment) as node:
        try:
            secure: Any = storage_from_string(f"holdfast+https://:{token}@{http}", ca=ca, timeout=60)
            assert secure.incr("LIMITER/a", 3600) == 1 and secure.check()
            assert secure.get_expiry("LIMITER/a") > time.time() + 3000
            with Client(f"https://{http}", token=token, ca=ca) as client:
                assert 3000 < (client.counter("LIMITER/a").ttl() or 0) <= 3600
                with pytest.raises(HoldfastError, match="limited to"):
                    client.counter("another").ttl()
        finally:
            node.terminate()


@pytest.mark.parametrize(
    "server",
    [
        "gunicorn --bind 127.0.0.1:{} --threads 4 limited:flask_app",
        "uvicorn --port {} --no-access-log limited:fastapi_app",
    ],
    ids=["Flask-Limiter", "slowapi"],
)
@pytest.mark.xdist_group("services")
def test_a_framework_admits_exactly_its_limit_under_the_crash_test(shell: Shell, server: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as reserved:
        port = reserved.getsockname()[1]
    (shell.folder / "limited.py").write_text((HOSTS / "limited.py").read_text())
    report = shell.run(
        f"holdfast crash-test --faults kill,killall,errors --seconds {UNTIL_IT_ENDS} --setting shards=2"
        f" --serve '{server.format(port)}' --test 'python limited.py {port}'"
    )
    assert report["passed"] and not report.get("missed"), report
