"""Plays several nodes under `/NAME`, and prints for each request the name, the caller's port, and the ids of a
batch. The node `down` hangs up. An item's id says what goes wrong, and how often."""

import collections
import http.client
import http.server
import json
import sys

attempts = collections.Counter()
node = http.client.HTTPConnection(sys.argv[1].removeprefix("http://"))


class Recorder(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        name, path = self.path[1:].split("/", 1)
        print(name, self.client_address[1], *(item["id"] for item in body.get("requests", [])), flush=True)
        if name == "down":
            self.close_connection = True
            return
        answer = (
            {"results": [self.item(each) for each in body["requests"]]}
            if "requests" in body
            else self.forward(path, body)
        )
        text = json.dumps(answer).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def item(self, item):
        attempts[item["key"]] += 1
        fault, _, times = item["id"].partition("-")
        is_struck = attempts[item["key"]] <= float(times or 0)
        if not (is_struck and fault == "busy"):
            [result] = self.forward("v1/batch", {"requests": [item]})["results"]
        status, code = (503, "overloaded") if fault == "busy" else (504, "outcome-unknown")
        return (
            {"status": status, "body": {"error": {"code": code, "message": "no", "requestID": "a"}}}
            if is_struck
            else result
        )

    def forward(self, path, body):
        node.request("POST", "/" + path, json.dumps(body), {"Content-Type": "application/json"})
        return json.load(node.getresponse())


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Recorder)
print(f"http://127.0.0.1:{server.server_port}", flush=True)
server.serve_forever()
