"""A proxy between client and node that loses requests and answers."""

import collections
import http.client
import http.server
import sys

attempts = collections.Counter()


class Front(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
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
        node.request("POST", "/" + path, body, dict(self.headers))
        answer = node.getresponse()
        text = answer.read()
        if way == "lost":
            self.close_connection = True
        elif way == "late":
            self.answer(504, b"<html>a proxy's page</html>")
        elif way == "mesh":
            self.answer(503, b"upstream connect error or disconnect/reset before headers")
        elif way == "wall":
            self.answer(403, b'{"error": "this is not for you"}')
        else:
            self.answer(answer.status, text)
        return None

    def answer(self, status, text):
        self.send_response(status)
        self.send_header("Retry-After", "0")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Front)
print(f"http://127.0.0.1:{server.server_port}", flush=True)
server.serve_forever()
