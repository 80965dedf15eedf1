"""A proxy between client and node that loses requests and answers."""

import collections
import http.client
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "tools"))
from harness.servers import Handler, Server

attempts = collections.Counter()


class Front(Handler):
    def do_POST(self):
        body = self.read_body()
        way, path = self.path[1:].split("/", 1)
        key = self.headers["Idempotency-Key"]
        attempts[key] += 1
        if way == "unsteady":
            way = ["busy", "lost", "late", "mesh", "well"][min(attempts[key], 5) - 1]
        if way == "guarded" and self.headers["Authorization"] != "Bearer secret":
            return self.answer(401, b'{"error": {"code": "unauthorized", "message": "no", "requestID": "a"}}')
        if way == "busy":
            return self.answer(503, b'{"error": {"code": "overloaded", "message": "busy", "requestID": "a"}}')
        node = http.client.HTTPConnection(sys.argv[1].removeprefix("http://"))
        status, text = self.forward(node, body, "/" + path)
        if way == "lost":
            self.close_connection = True
        elif way == "late":
            self.answer(504, b"<html>a proxy's page</html>")
        elif way == "mesh":
            self.answer(503, b"upstream connect error or disconnect/reset before headers")
        elif way == "wall":
            self.answer(403, b'{"error": "this is not for you"}')
        else:
            self.answer(status, text)
        return None

    def answer(self, status, text):
        self.respond(status, text, {"Retry-After": "0"})


server = Server(Front)
print(server.url, flush=True)
server.serve_forever()
