"""Clients that do what clients should not. Called by the cases of http.sh: http_clients.py WHAT PORT [ARGUMENT…]"""

import os
import resource
import socket
import sys
import time


def connect(port: int, receive_buffer: int | None = None) -> socket.socket:
    client = socket.socket()
    if receive_buffer:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
    client.connect(("127.0.0.1", port))
    client.settimeout(30)
    return client


def ask(client: socket.socket, path: str) -> tuple[int, str]:
    """The status and the body of one answer."""
    client.sendall(f"GET {path} HTTP/1.1\r\nHost: a\r\n\r\n".encode())
    received = b""
    while b"\r\n\r\n" not in received:
        received += client.recv(65536)
    head, body = received.split(b"\r\n\r\n", 1)
    length = int(head.lower().split(b"content-length: ")[1].split(b"\r\n")[0])
    while len(body) < length:
        body += client.recv(65536)
    return int(head.split(b" ")[1]), body.decode()


def resident(process: str) -> int:
    with open(f"/proc/{process}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmRSS")) >> 10


def processor_seconds(process: str) -> float:
    with open(f"/proc/{process}/stat") as stat:
        fields = stat.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def hold(port: int, path: str) -> None:
    """Holds connections of every unpleasant kind until this process ends; says so on standard output."""
    clients = []
    for start in (
        f"GET {path} HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n",
        "POST /v1/entities/counter/a/increment HTTP/1.1\r\nHost: a\r\n"
        "Content-Type: application/json\r\nContent-Length: 9\r\n\r\n{",
        "GET /healthz HTTP/1.1\r\nHo",
        "GET / HTTP/1.1\r\nHost: a\r\n\r\n" * 500,
        "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n",
        "",
    ):
        for _ in range(5):
            clients.append(connect(port, 4096))
            clients[-1].sendall(start.encode())
    time.sleep(1)
    print("held", flush=True)
    time.sleep(600)


def flood(port: int, process: str) -> None:
    """Sends what nobody wants, hundreds of megabytes each, and looks at the process's memory."""
    before = resident(process)
    for start in (
        "GET /healthz HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
        "CONNECT a:443 HTTP/1.1\r\nHost: a:443\r\n\r\n",
        "POST /nowhere HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000000\r\n\r\n",
        "POST /nowhere HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3fffffff\r\n",
        "POST /v1/entities/counter/a/increment HTTP/1.1\r\nHost: a\r\n"
        "Content-Type: application/json\r\nContent-Length: 1000000000\r\n\r\n",
        "GET /healthz HTTP/1.1\r\nHost: a\r\nX: ",
    ):
        client = connect(port)
        client.sendall(start.encode())
        sent, begun = 0, time.monotonic()
        try:
            while sent < 400 << 20 and time.monotonic() - begun < 20:
                sent += client.send(b"x" * (1 << 20))
        except (BrokenPipeError, ConnectionResetError):
            pass
        grown = resident(process) - before
        assert grown < 100, f"{grown} MiB more after {sent >> 20} MiB behind {start!r}"
        try:
            answer = client.recv(4096)
        except ConnectionResetError:
            answer = b"lost"
        assert answer.startswith(b"HTTP/1.1 "), f"{answer!r} after {start!r}"
        client.close()
    assert ask(connect(port), "/healthz")[0] == 200


def exhaust(port: int, process: str, other: int) -> None:
    """Takes every file descriptor that the process gives to connections, at one listener and then at the other."""
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    keeper = connect(port)
    for target in (port, other):
        assert ask(keeper, "/readyz")[0] == 200
        clients = [connect(target) for _ in range(300)]
        time.sleep(1)
        begun = processor_seconds(process)
        time.sleep(2)
        spent = processor_seconds(process) - begun
        assert spent < 1, f"{spent} s of the processor in 2 s without descriptors"
        status, body = ask(keeper, "/readyz")
        assert status == 503 and "no room for more connections" in body, body
        assert "open-files" in body, body
        assert ask(keeper, "/v1/entities/counter/a")[0] == 200
        for client in clients:
            client.close()
        end = time.monotonic() + 15
        while ask(keeper, "/readyz")[0] != 200:
            assert time.monotonic() < end, "no recovery"
            time.sleep(0.2)
        assert ask(connect(port), "/healthz")[0] == 200


def probe(port: int, other: int) -> None:
    """Probes on new connections, while clients keep every connection that the process lets them keep."""
    for target in (port, other):
        clients = []
        for _ in range(300):
            clients.append(connect(target))
            if target == port:
                clients[-1].sendall(b"GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n")
                if b"connection: close" in clients[-1].recv(4096).lower():
                    clients.pop().close()
        end = time.monotonic() + 15
        while "no room for more connections" not in ask(connect(port), "/readyz")[1]:
            assert time.monotonic() < end, "no shortage"
            time.sleep(0.2)
        for path in ["/healthz", "/metrics"] * 20:
            assert ask(connect(port), path)[0] == 200
        for client in clients:
            client.close()


what, port, *rest = sys.argv[1:]
if what == "hold":
    hold(int(port), *rest)
elif what == "flood":
    flood(int(port), *rest)
elif what == "probe":
    probe(int(port), int(rest[0]))
elif what == "exhaust":
    exhaust(int(port), rest[0], int(rest[1]))
else:
    sys.exit(__doc__)
