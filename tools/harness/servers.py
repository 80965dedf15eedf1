"""The parts of HTTP servers that tests put around nodes: proxies that lose responses, and mocks."""

import http.client
import http.server
import ssl
import threading
from collections.abc import Mapping

from .ports import LOOPBACK


class Handler(http.server.BaseHTTPRequestHandler):
    """A subclass decides what happens to each request. A response is lost by returning without `respond`."""

    def read_body(self) -> bytes:
        return self.rfile.read(int(self.headers["Content-Length"]))

    def forward(self, node: http.client.HTTPConnection, body: bytes, path: str | None = None) -> tuple[int, bytes]:
        """Sends this request to a node, by default with the same path. Returns the status and body of its response."""
        node.request(self.command, path or self.path, body, dict(self.headers))
        with node.getresponse() as response:
            return response.status, response.read()

    def respond(self, status: int, body: bytes = b"", headers: Mapping[str, str] | None = None) -> None:
        self.send_response(status)
        for name, value in {**(headers or {}), "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        # An empty write would fail if the client has left already.
        if body:
            self.wfile.write(body)


class Server(http.server.ThreadingHTTPServer):
    """Has a thread for each connection. With port 0, the system chooses a port."""

    def __init__(
        self, handler: type[Handler], host: str = LOOPBACK, port: int = 0, tls: ssl.SSLContext | None = None
    ) -> None:
        super().__init__((host, port), handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://{host}:{self.server_port}"

    def serve_in_background(self) -> None:
        """Serves until this process ends."""
        threading.Thread(target=self.serve_forever, daemon=True).start()
