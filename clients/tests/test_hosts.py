"""The clients where they run: nothing fails, no hold stays, and nothing is logged."""

import contextlib
import http.client
import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from drivers import APPLICATION
from holdfast import Client
from shell import Shell

HOSTS = Path(__file__).with_name("hosts")
EXAMPLES = Path(__file__).parents[1] / "examples"
STREAM = (EXAMPLES / "fastapi_stream.py").read_text()
FLASK_STREAM = (EXAMPLES / "flask_stream.py").read_text()
DJANGO_STREAM = (EXAMPLES / "django_stream.py").read_text()
# Shows connections and sessions that nobody has closed.
PYTHON = [sys.executable, "-W", "always::ResourceWarning"]
WORDS = 5
IS_LONG = os.environ.get("HOLDFAST_LONG") == "1"


@pytest.fixture(autouse=True)
def environment(url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("HOLDFAST_URLS", url)
    monkeypatch.setenv("PYTHONPATH", str(HOSTS), prepend=os.pathsep)
    monkeypatch.setenv("NODE_PATH", str(APPLICATION / "node_modules"))


@contextlib.contextmanager
def serving(*command: str) -> Iterator[int]:
    """Runs a server, and gives the port of the socket that it gets as {fd}. It must log nothing."""
    log = Path("server.log")
    with socket.create_server(("127.0.0.1", 0)) as listener, log.open("w") as errors:
        words = [word.format(fd=listener.fileno()) for word in command]
        server = subprocess.Popen(words, pass_fds=[listener.fileno()], stderr=errors)
        port = listener.getsockname()[1]
    with server:
        try:
            yield port
        finally:
            server.terminate()
            print(log.read_text())
    assert log.read_text() == ""


def read(port: int, path: str, count: int) -> tuple[int, bytes]:
    """Hangs up after so many lines."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        connection.request("POST", path)
        with connection.getresponse() as response:
            return response.status, b"".join(response.readline() for _ in range(count))


def leave_at_once(port: int, path: str, seconds: float) -> None:
    """Hangs up without waiting for the response's headers."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        connection.request("POST", path)
        time.sleep(seconds)


def figures(url: str, id: str) -> tuple[int, int]:
    with Client(url) as client:
        reply = client.ledger(id).balance()
    return reply["balance"], reply["held"]


UVICORN = [*PYTHON, "-m", "uvicorn", "--fd={fd}", "--log-level=warning"]
# gunicorn itself leaves a copy of its listening socket unclosed.
GUNICORN = [*PYTHON, "-W", "ignore::ResourceWarning:gunicorn.arbiter", "-m", "gunicorn"]
GUNICORN += ["--bind=fd://{fd}", "--preload", "--threads=4", "--timeout=0", "--log-level=warning"]
SERVERS = {
    "fastapi": [*UVICORN, "stream:app"],
    "flask-wsgi": [*GUNICORN, "streams:flask_wsgi"],
    "flask-asgi": [*UVICORN, "streams:flask_asgi"],
    "django-wsgi": [*GUNICORN, "streams:django_wsgi()"],
    "django-asgi": [*UVICORN, "--factory", "streams:django_asgi"],
    "node": ["node", str(HOSTS / "server.cjs"), "{fd}"],
}


@pytest.mark.parametrize("host", SERVERS)
def test_a_stream_is_charged_once_wherever_its_reader_hangs_up(url: str, host: str) -> None:
    Path("stream.py").write_text(STREAM)
    Path("flask_stream.py").write_text(FLASK_STREAM)
    Path("django_stream.py").write_text(DJANGO_STREAM)
    # From before the first word to after the response's end.
    counts = list(range(WORDS + 3)) * 5

    def call(number: int, org: str = host) -> tuple[int, bytes]:
        return read(port, f"/chat/{org}?call={number}&prompt={'+'.join('a' * WORDS)}", counts[number])

    with Client(url) as client:
        ledger = client.ledger(f"credit:@{host}")
        ledger.add({"by": 10_000})
        with serving(*SERVERS[host]) as port, ThreadPoolExecutor(8) as threads:
            assert call(0, "penniless")[0] == 402
            impatient = client.ledger(f"credit:@{host}-impatient")
            impatient.add({"by": 10_000})
            for number in range(10):
                leave_at_once(port, f"/chat/{host}-impatient?call={number}&prompt=a+a", number / 500)
            answers = list(threads.map(call, range(len(counts))))
            # This wait ends by itself, because a forgotten hold expires.
            while ledger.balance()["held"] or impatient.balance()["held"]:
                time.sleep(0.05)
        types = [event["type"] for event in impatient.events()]
        assert types.count("reserved") == types.count("settled") + types.count("released")
        charges = [event["data"] for event in ledger.events() if event["type"] == "settled"]
    costs = {charge["note"]: -charge["by"] for charge in charges}
    assert len(costs) == len(charges) == len(counts)
    for number, count in enumerate(counts):
        delivered = min(count, WORDS)
        assert answers[number] == (200, b"A\n" * delivered + b"[DONE]\n" * (count > WORDS))
        assert delivered <= costs[str(number)] <= WORDS
    assert figures(url, f"credit:@{host}") == (10_000 - sum(costs.values()), 0)


@pytest.mark.parametrize("seed", range(1, 11 if IS_LONG else 2))
@pytest.mark.xdist_group("services")
def test_a_stream_is_charged_once_while_nodes_and_server_are_killed(shell: Shell, seed: int) -> None:
    (shell.folder / "stream.py").write_text(STREAM)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    reading = f"python3 {Path(__file__).with_name('reading.py')}"
    report = shell.run(
        f"holdfast crash-test --serve 'uvicorn stream:app --port {port} --no-access-log'"
        f" --test '{reading} read {port} {seed}' --check '{reading} check' --setting shards=1 --seed {seed}"
        " --setting tagged-kinds=ledger --pace 10"
    )
    assert report["passed"], report
    print(report["faults"], report["workload"]["check"]["output"])


def test_a_stream_that_uvicorn_cuts_off_at_its_end_is_charged(url: str) -> None:
    Path("stream.py").write_text(STREAM.replace("sleep(0.01)", "sleep(0 if count < 3 else 3600)"))
    with Client(url) as client:
        client.ledger("credit:@cut").add({"by": 100})
    # uvicorn logs the cancellation as an error.
    command = [*SERVERS["fastapi"], "--timeout-graceful-shutdown=1", "--log-level=critical", "--no-access-log"]
    with contextlib.ExitStack() as readers, serving(*command) as port:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
        readers.callback(connection.close)
        connection.request("POST", "/chat/cut?call=1&prompt=a+b+c")
        assert connection.getresponse().read(4) == b"A\nB\n"
    assert figures(url, "credit:@cut") == (98, 0)


def test_django_under_gunicorn(url: str) -> None:
    with serving(*GUNICORN, "--workers=2", "views") as port, ThreadPoolExecutor(8) as threads:
        answers = list(threads.map(lambda path: read(port, path, 1), ["/blocking", "/asynchronous"] * 20))
    assert answers == [(200, b"settled")] * 40
    assert figures(url, "django") == (-40, 0)


def test_celery(url: str) -> None:
    # Celery itself warns of running as root.
    worker = [*PYTHON, "-W", "ignore:::celery.platforms", "-m", "celery", "--app=tasks", "worker", "--concurrency=1"]
    with subprocess.Popen([sys.executable, HOSTS / "tasks.py"], stdout=subprocess.PIPE, text=True) as sender:
        # A worker could read a message's file while it is written.
        assert sender.stdout and sender.stdout.readline() == "sent\n"
        with serving(*worker):
            assert sender.stdout.read().split() == ["settled", "settled", "settled", "Refused"]
    assert figures(url, "celery") == (-3, 0)


@pytest.mark.parametrize(
    ("runtime", "program"), [(sys.executable, "burst.py"), ("node", "burst.cjs")], ids=["asyncio", "node"]
)
def test_a_burst_counts_within_the_usual_limit_of_files(url: str, runtime: str, program: str) -> None:
    count = 10_000 if IS_LONG else 1_500
    subprocess.check_call(
        ["sh", "-c", 'ulimit -n 1024 && exec "$@"', "sh", runtime, HOSTS / program, str(count)], timeout=600
    )
    with Client(url) as client:
        assert client.counter(program).balance() == count


@pytest.mark.parametrize(
    ("runtime", "program"), [(sys.executable, "first_work.py"), ("node", "first_work.cjs")], ids=["asyncio", "node"]
)
def test_a_hold_does_not_wait_for_the_rest_of_a_burst(url: str, runtime: str, program: str) -> None:
    """It could run out meanwhile, so that its credit is reserved again."""
    subprocess.check_call([runtime, HOSTS / program], timeout=600)
    assert 1 <= figures(url, program)[1] < 50


def test_node_can_require_the_package_without_loading_es_modules() -> None:
    option = "--no-experimental-require-module"
    options = [option] if "require-module" in subprocess.check_output(["node", "--help"], text=True) else []
    assert subprocess.check_output(["node", *options, "--print", 'require("holdfast").Client.name']) == b"Client\n"
