"""Relays a proxy's requests to two nodes, and loses the response to the first command together with its node.

Arguments: the relay's port, the nodes' HTTP port, and the process ids of the nodes on 127.0.0.1 and 127.0.0.2. The
third node must be down already. The status of each attempt is printed on a line of its own.
"""

import http.client
import os
import signal
import ssl
import sys
import threading
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
from harness.servers import Handler, Server

PORT, NODE_PORT, *PIDS = map(int, sys.argv[1:])
running = dict(zip(["127.0.0.1", "127.0.0.2"], PIDS, strict=True))


def node_at(host: str) -> http.client.HTTPSConnection:
    return http.client.HTTPSConnection(host, NODE_PORT, context=ssl.create_default_context(cafile="ca.pem"))


class Relay(Handler):
    def do_GET(self) -> None:
        """Health checks pass, as they do until the proxy has noticed a failure."""
        self.respond(200)

    def do_PUT(self) -> None:
        """Stands for an application's own route, whose first attempt gets no response."""
        if first_put.acquire(blocking=False):
            return
        self.respond(503, b"nothing happened")

    def do_POST(self) -> None:
        host = self.connection.getsockname()[0]
        body = self.read_body()
        if len(running) == 2:
            print(self.forward(node_at(host), body)[0], flush=True)
            os.kill(running.pop(host), signal.SIGKILL)
            return
        # A node responds like this if it has lost its majority, and its log lacks the first attempt.
        print(503, flush=True)
        self.respond(503, b'{"error": {"code": "no-majority"}}')


first_put = threading.Lock()
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("certificates/node1.pem", "certificates/node1.key")
for address in running:
    Server(Relay, address, PORT, tls).serve_in_background()
signal.pause()
