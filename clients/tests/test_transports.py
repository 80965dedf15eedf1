"""The exchange below the retries: forms of responses, connections, proxies and TLS."""

import asyncio
import contextlib
import json
import shutil
import socket
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import holdfast
import mocks
import pytest
from conftest import Clients
from drivers import NO_KEY, Driver, add, batch, client, entity, javascript, kind
from holdfast import AsyncClient, Client, HoldfastError
from holdfast._wire import _Response
from mocks import Answer, Exchange, Script, ok

BODY = json.dumps(mocks.RECEIPT).encode()
SIZED = b"content-LENGTH:%d\r\n\r\n%b" % (len(BODY), BODY)
# The first chunk ends like a whole response.
CHUNKED = b"Transfer-Encoding: chunked\r\n\r\n2\r\n\r\n\r\n%x;a=b\r\n%b\r\n0\r\n" % (len(BODY), BODY)
OK = b"HTTP/1.1 200 OK\r\n"
# Each response, and whether it ends its connection.
FORMS = {
    "sized": (OK + SIZED, False),
    "chunked": (OK + CHUNKED + b"\r\n", False),
    "chunked with a trailer": (OK + CHUNKED + b"A: b\r\n\r\n", False),
    "after early hints": (b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" + OK + SIZED, False),
    "the last of its connection": (OK + b"Connection: Close\r\n" + SIZED, True),
    "HTTP 1.0": (b"HTTP/1.0 200 OK\r\n" + SIZED, True),
    "ended by closing": (OK + b"\r\n" + BODY, True),
}
BROKEN = {
    "not HTTP": b"SSH-2.0\r\n",
    "half a head": OK + b"Content-",
    "half a chunked body": OK + CHUNKED[:-9],
    "a chunk of no size": OK + b"Transfer-Encoding: chunked\r\n\r\nzz\r\n\r\n",
    "a chunk of absurd size": OK + b"Transfer-Encoding: chunked\r\n\r\n" + b"f" * 30 + b"\r\n\r\n",
    "a body of negative size": OK + b"Content-Length: -1\r\n\r\n",
    "a body of absurd size": OK + b"Content-Length: " + b"9" * 30 + b"\r\n\r\n",
}
EVENT = 'data: {"id": "a"}\nid: first\n\n'


def raw(response: bytes, is_last: bool) -> Answer:
    def answer(exchange: Exchange) -> None:
        exchange.wfile.write(response)
        exchange.close_connection = is_last

    return answer


@pytest.mark.parametrize("form", FORMS)
def test_a_response_is_read_in_any_form(clients: Clients, form: str) -> None:
    def test(driver: Driver) -> None:
        script = Script([raw(*FORMS[form])])
        with mocks.running(["mock"], script) as urls:
            driver.call(client(urls))
            assert [driver.call(add(key=NO_KEY)) for _ in range(3)] == [1] * 3
        assert (len({each.client_port for each in script.seen}) == 3) == FORMS[form][1]

    clients.each(test)


@pytest.mark.parametrize("form", FORMS)
def test_python_reads_a_response_however_it_is_split(form: str) -> None:
    data, is_last = FORMS[form]
    splits = [[data[:place], data[place:]] for place in range(1, len(data))]
    for chunks in [*splits, [bytes([byte]) for byte in data]]:
        response = _Response()
        *earlier, answer = map(response.take, chunks + [b""] * (form == "ended by closing"))
        assert not any(earlier) and answer
        assert (answer.status, bytes(answer.text).strip(), response.is_reusable) == (200, BODY, not is_last)
    stream = _Response(wants_stream=True)
    events = data.replace(b"200 OK\r\n", b"200 OK\r\nContent-Type: text/event-stream\r\n")
    parts = [stream.pop_text() for byte in events if stream.take(bytes([byte]))]
    assert (b"".join(parts).strip(), max(map(len, parts))) == (BODY, 1)


def test_python_waits_neither_for_a_body_that_cannot_come_nor_for_an_endless_line() -> None:
    assert _Response().take(b"HTTP/1.1 204 No Content\r\n\r\n")
    for start in (OK, OK + b"Transfer-Encoding: chunked\r\n\r\n"):
        with pytest.raises(ConnectionError, match="not HTTP"):
            _Response().take(start + b"0" * 100_000)


@pytest.mark.parametrize("form", BROKEN)
def test_a_broken_response_is_retried(clients: Clients, form: str) -> None:
    def test(driver: Driver) -> None:
        script = Script([raw(BROKEN[form], True), ok])
        with mocks.running(["mock"], script) as urls:
            driver.call(client(urls))
            assert driver.call(add()) == 1
        assert len(script.seen) == 2

    clients.each(test)


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("is_closed", [False, True])
def test_python_leaves_an_idle_connection_that_was_closed_or_written_to(is_async: bool, is_closed: bool) -> None:
    is_idle, has_changed = threading.Event(), threading.Event()

    def spoil(exchange: Exchange) -> None:
        ok(exchange)
        is_idle.wait(mocks.WAIT_SECONDS)
        if is_closed:
            exchange.connection.shutdown(socket.SHUT_RDWR)
        else:
            exchange.send(408, b"")
        has_changed.set()

    async def main(own: Any) -> None:
        for _ in range(2):
            assert (await resolved(own.counter("a").add({"by": 1}, key=holdfast.NO_KEY))).reply == 1
            is_idle.set()
            # It blocks the event loop, which therefore does not see the change.
            has_changed.wait(mocks.WAIT_SECONDS)

    with mocks.running(["mock"], Script([spoil, ok])) as urls:
        asyncio.run(main((AsyncClient if is_async else Client)(urls)))


async def resolved(result: Any) -> Any:
    return await result if asyncio.iscoroutine(result) else result


def balance(own: Client | AsyncClient) -> Any:
    """The balance, or the error's message."""
    try:
        return asyncio.run(resolved(own.counter("a").balance()))
    except HoldfastError as error:
        return str(error)


def test_python_needs_no_http_library() -> None:
    program = """if True:
        import sys
        sys.modules["aiohttp"] = sys.modules["http.client"] = None
        import asyncio, holdfast
        async def follow():
            return await anext(holdfast.AsyncClient(sys.argv[1]).counter.follow())
        print(next(holdfast.Client(sys.argv[1]).counter.follow())["id"], asyncio.run(follow())["id"])"""
    with mocks.running(["mock"], Script([mocks.stream(EVENT, mocks.never)])) as urls:
        assert subprocess.check_output([sys.executable, "-c", program, *urls], text=True) == "a a\n"


def test_a_stream_waits_for_a_slow_task() -> None:
    has_begun, has_sent = threading.Event(), threading.Event()

    def go_on(exchange: Exchange) -> None:
        has_begun.wait(mocks.WAIT_SECONDS)
        exchange.wfile.write(f"{len(EVENT):x}\r\n{EVENT}\r\n".encode())
        has_sent.set()
        mocks.never(exchange)

    async def main(own: AsyncClient) -> None:
        events = own.counter.follow()
        await anext(events)
        has_begun.set()
        await asyncio.to_thread(has_sent.wait, mocks.WAIT_SECONDS)
        await anext(events)

    script = Script([mocks.stream(EVENT, go_on)])
    with mocks.running(["mock"], script) as urls:
        asyncio.run(main(AsyncClient(urls)))
    assert len(script.seen) == 1


@pytest.mark.parametrize("client_type", [Client, AsyncClient])
def test_no_argument_of_python_changes_the_form_of_a_request(client_type: type[Client | AsyncClient]) -> None:
    script = Script([ok])
    with mocks.running(["mock"], script) as [url]:
        counter: Any = client_type(f"{url}/a b/ü%2F").counter("a")
        with pytest.raises(ValueError, match="control character"):
            asyncio.run(resolved(counter.add(1, if_revision="1\r\nA: b")))
        asyncio.run(resolved(counter.add(1)))
    assert [each.path for each in script.seen] == ["/a%20b/%C3%BC%2F/v1/entities/counter/a/add"]


def test_javascript_uses_fetch_only_on_request_or_outside_node() -> None:
    program = """
        const send = fetch;
        let count = 0;
        globalThis.fetch = (...all) => (count++, send(...all));
        const fetches = async (options) => {
          count = 0;
          await new Client(url, options).counter("a").balance();
          return count;
        };
        assert.equal(await fetches({}), process.getBuiltinModule ? 0 : 1);
        assert.equal(await fetches({ transport: "fetch" }), 1);
        for (const transport of ["fetch", "node:http"]) {
          await assert.rejects(new Client(url, { transport }).counter("a").add({ by: 1 }, { key: "ключ" }), TypeError);
        }
        Object.defineProperty(globalThis, "navigator", { value: { userAgent: "Cloudflare-Workers" } });
        assert.equal(await fetches({}), 1);
        delete process.getBuiltinModule;
        assert.equal(await fetches({ transport: "node:http" }), 1);"""
    with mocks.running(["mock"], Script([ok])) as [url]:
        assert javascript(program, url) == ""


@pytest.mark.parametrize(
    "end",
    [
        "now += 60_000",
        "await own().close()",
        "socket.end()",
        "socket.resetAndDestroy()",
        "socket.write('HTTP/1.1 408')",
    ],
)
def test_the_clients_of_node_share_a_connection_until_it_is_old_closed_or_written_to(end: str) -> None:
    program = """
        if (!process.getBuiltinModule) process.exit();
        const [{ NO_KEY }, { createServer }] = [await import("holdfast"), await import("node:http")];
        let [now, sockets] = [0, []];
        performance.now = () => now;
        const server = createServer((request, response) => (sockets.push(request.socket), response.end('BODY')));
        await new Promise((resume) => server.listen(0, "127.0.0.1", resume));
        const own = () => new Client(`http://127.0.0.1:${server.address().port}`);
        const add = () => own().counter("a").add(1, { key: NO_KEY });
        await add().then(add);
        const [socket] = sockets;
        END;
        for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate);
        await add();
        assert.deepEqual(sockets.map((each) => each === socket), [true, true, false]);
        process.exit();"""
    assert javascript(program.replace("BODY", BODY.decode()).replace("END", end), "http://127.0.0.1:1") == ""


def test_node_http_leads_past_a_paused_address() -> None:
    program = """
        if (!process.getBuiltinModule) process.exit();
        const dns = process.getBuiltinModule("node:dns");
        const lookup = dns.lookup;
        const both = ["127.0.0.2", "127.0.0.1"].map((address) => ({ address, family: 4 }));
        dns.lookup = (host, options, done) => (host === "nodes.test" ? done(null, both) : lookup(host, options, done));
        // If this process stalled while it connects, Node.js would go on to the second address by itself.
        process.getBuiltinModule("node:net").setDefaultAutoSelectFamilyAttemptTimeout(2 ** 30);
        const named = new Client(url.replace("127.0.0.1", "nodes.test"));
        // Spares the test the 12 s of a first attempt.
        named._caller.timeout = 0;
        await assert.rejects(named.counter("a").balance(), { name: "NotCommitted" });
        named._caller.timeout = 120_000;
        assert.equal(await named.counter("a").balance(), 1);"""
    script = Script([ok])
    with mocks.running(["mock"], script) as [url]:
        port = int(url.rpartition(":")[2])
        with socket.create_server(("127.0.0.2", port)):
            javascript(program, url)
    assert {each.headers["Host"] for each in script.seen} <= {f"nodes.test:{port}"}


NGINX = """
daemon off;
master_process off;
pid nginx.pid;
error_log stderr;
events {{}}
http {{
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server {{
        listen 127.0.0.1:{port} ssl;
        ssl_certificate {certificate};
        ssl_certificate_key {certificate};
        keepalive_requests 3;
        client_max_body_size 64k;
        location / {{
            proxy_pass http://{node};
            # A filter makes the responses chunked.
            sub_filter_types application/json;
            sub_filter unused unused;
        }}
    }}
}}
"""
HAPROXY = """
defaults
    mode http
    timeout connect 60s
    timeout client 60s
    timeout server 60s
listen node
    bind 127.0.0.1:{port} ssl crt {certificate}
    server node {node}
"""
PROXIES = {"nginx": (NGINX, ["-p", ".", "-c", "proxy.conf"]), "haproxy": (HAPROXY, ["-db", "-f", "proxy.conf"])}


@pytest.fixture(params=PROXIES)
def proxied(request: pytest.FixtureRequest, url: str, certificate: Path, tmp_path: Path) -> Iterator[str]:
    """The URL of a proxy with TLS in front of a node."""
    program = shutil.which(request.param) or shutil.which(request.param, path="/usr/sbin")
    if not program:
        pytest.skip(f"{request.param} is not installed")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    settings, arguments = PROXIES[request.param]
    node = url.removeprefix("http://")
    (tmp_path / "proxy.conf").write_text(settings.format(port=port, certificate=certificate, node=node))
    with subprocess.Popen([program, *arguments], cwd=tmp_path) as proxy, contextlib.ExitStack() as stack:
        stack.callback(proxy.kill)
        while True:
            assert proxy.poll() is None
            with contextlib.suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", port)):
                break
            time.sleep(0.02)
        yield f"https://127.0.0.1:{port}"


def test_calls_pass_through_a_proxy_with_tls(proxied: str, certificate: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
    monkeypatch.setenv("NODE_EXTRA_CA_CERTS", str(certificate))

    def test(driver: Driver) -> None:
        id = f"{proxied} {driver.name}".ljust(250, ".")
        driver.call(client(proxied))
        assert [driver.call(add(id=id, key=NO_KEY)) for _ in range(5)] == [1, 2, 3, 4, 5]
        assert [driver.call(add(id=id, key="once")) for _ in range(2)] == [6, "replayed 6"]
        assert driver.call(add({"by": 1, "max": 6}, id)) == "Refused 422 6"
        # Too large for one read, and for nginx to take at once. With a busy node, retries may change the order within
        # a batch, and get replayed responses.
        replies = [str(each).removeprefix("replayed ") for each in driver.call(batch(*[add(id=id)] * 200))]
        assert sorted(replies) == sorted(map(str, range(7, 207)))
        assert driver.call(entity("history", id)) == list(range(1, 207))
        assert len(driver.call(kind("follow"))) == 2

    with Clients.started() as clients:
        clients.each(test)


def new_certificate(file: Path, days: int = 1) -> Path:
    """With its key. It is self-signed, and has expired if `days` is negative."""
    words = "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -addext subjectAltName=IP:127.0.0.1"
    key = file.with_suffix(".key")
    request = subprocess.run([*words.split(), "-subj", f"/CN={file.stem}", "-keyout", key], capture_output=True).stdout
    sign: list[str | Path] = ["openssl", "x509", "-req", "-copy_extensions=copy", "-days", str(days), "-key", key]
    file.write_bytes(subprocess.run(sign, input=request, capture_output=True, check=True).stdout + key.read_bytes())
    return file


def failures(url: str, trusted: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The message of each client's error."""
    monkeypatch.setenv("NODE_EXTRA_CA_CERTS", str(trusted))
    program = """
        for (const transport of ["fetch", "node:http"]) {
          const counter = new Client(url, { transport, timeoutMilliseconds: 0 }).counter("a");
          const failure = () => counter.balance().catch((error) => error.message);
          let message;
          do message = await failure(); while (message.endsWith("timed out"));
          console.log(JSON.stringify(message));
        }"""
    messages = [json.loads(line) for line in javascript(program, url).splitlines()]
    for client_type in (Client, AsyncClient):
        own = client_type(url, context=ssl.create_default_context(cafile=trusted), timeout=0)
        # Each call makes one attempt, which a busy machine may not finish in time.
        while (message := balance(own)).endswith("timed out"):
            pass
        messages.append(message)
    return messages


@pytest.mark.parametrize(
    ("fault", "advice"),
    [("expired", "Renew the server's"), ("unknown CA", "Check the host's name"), ("plain HTTP", "serves HTTPS")],
)
def test_an_error_of_tls_is_reported_as_one(
    fault: str, advice: str, certificate: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    served = new_certificate(tmp_path / "served.pem", -1 if fault == "expired" else 1)
    if fault == "plain HTTP":
        monkeypatch.setattr(Exchange, "handle", lambda own: (own.rfile.read1(), own.wfile.write(OK + SIZED)))
    with mocks.running(["mock" if fault == "plain HTTP" else "untrusted"], Script([ok]), served) as [url]:
        messages = failures(url.replace("http:", "https:"), served if fault == "expired" else certificate, monkeypatch)
    assert len(messages) == 4 and all("TLS failed" in each and advice in each for each in messages), messages


def test_tls_names_the_host_and_checks_its_name(certificate: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    names: set[str | None] = set()
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(certificate)
    server.sni_callback = lambda _socket, name, _context: names.add(name)
    with mocks.running(["untrusted"], Script([ok]), server) as [url]:
        messages = failures(url.replace("127.0.0.1", "localhost"), certificate, monkeypatch)
    assert names == {"localhost"} and ["Check the host's name" in each for each in messages] == [True] * 4, messages


@pytest.mark.parametrize("client_type", [Client, AsyncClient])
def test_python_uses_the_certificates_that_are_loaded_into_its_context_later(
    client_type: type[Client | AsyncClient], certificate: Path, tmp_path: Path
) -> None:
    expired, renewed = new_certificate(tmp_path / "old.pem", -1), new_certificate(tmp_path / "new.pem")
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(certificate)
    server.verify_mode = ssl.CERT_REQUIRED
    # With TLS 1.3, a reset of the connection could overtake the reason.
    server.maximum_version = ssl.TLSVersion.TLSv1_2
    for each in (expired, renewed):
        server.load_verify_locations(each)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_cert_chain(expired)
    with mocks.running(["untrusted"], Script([ok]), server) as urls:
        own = client_type(urls, context=context, timeout=0)

        def failure() -> str:
            return next(each for each in iter(lambda: str(balance(own)), None) if not each.endswith("timed out"))

        assert "pass your CA" in failure()
        context.load_verify_locations(certificate)
        assert "requires a client certificate" in failure()
        context.load_cert_chain(renewed)
        assert failure() == "1"
