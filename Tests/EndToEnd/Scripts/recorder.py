"""Plays several nodes under `/NAME`, and prints for each request the name, the caller's port, and the ids of a
batch. The node `down` hangs up. An item's id says what goes wrong, and how often."""

import collections
import http.client
import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "tools"))
from harness.servers import Handler, Server

attempts = collections.Counter()
node = http.client.HTTPConnection(sys.argv[1].removeprefix("http://"))


class Recorder(Handler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = json.loads(self.read_body())
        name, path = self.path[1:].split("/", 1)
        print(name, self.client_address[1], *(item["id"] for item in body.get("requests", [])), flush=True)
        if name == "down":
            self.close_connection = True
            return
        answer = (
            {"results": [self.item(each) for each in body["requests"]]}
            if "requests" in body
            else self.call_node(path, body)
        )
        self.respond(200, json.dumps(answer).encode())

    def item(self, item):
        attempts[item["key"]] += 1
        fault, _, times = item["id"].partition("-")
        is_struck = attempts[item["key"]] <= float(times or 0)
        if not (is_struck and fault == "busy"):
            [result] = self.call_node("v1/batch", {"requests": [item]})["results"]
        status, code = (503, "overloaded") if fault == "busy" else (504, "outcome-unknown")
        return (
            {"status": status, "body": {"error": {"code": code, "message": "no", "requestID": "a"}}}
            if is_struck
            else result
        )

    def call_node(self, path, body):
        node.request("POST", "/" + path, json.dumps(body), {"Content-Type": "application/json"})
        return json.load(node.getresponse())


server = Server(Recorder)
print(server.url, flush=True)
server.serve_forever()
