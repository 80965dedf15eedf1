"""Sends commands, batches and reads to HOST:PORT until there is a file `stop`, without keys and without retries.

Fails unless every request succeeds, and every command takes effect once. Needs proxy-ca/ca.pem and admin.token.
"""

import http.client
import itertools
import json
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

TLS = ssl.create_default_context(cafile="proxy-ca/ca.pem")
FIELDS = {"Authorization": f"Bearer {Path('admin.token').read_text().strip()}", "Content-Type": "application/json"}


def call(name: str) -> int:
    """Returns the number of requests."""
    connection = http.client.HTTPSConnection(sys.argv[1], context=TLS, timeout=120)

    def request(method: str, path: str, body: object = None) -> Any:
        connection.request(method, path, None if body is None else json.dumps(body).encode(), FIELDS)
        answer = connection.getresponse()
        text = answer.read()
        assert answer.status == 200, f"{method} {path}: {answer.status} {text!r}"
        return json.loads(text)

    batch = {"requests": [{"kind": "counter", "id": name, "command": "increment", "payload": {"by": 1}}]}
    for turn in itertools.count(1):
        request("POST", f"/v1/entities/counter/{name}/increment", {"by": 1})
        answers = request("POST", "/v1/batch", batch)
        balance = request("GET", f"/v1/entities/counter/{name}")["state"]["balance"]
        assert balance == 2 * turn, f"{name} has {balance} after {2 * turn} commands; the last batch got {answers}"
        if Path("stop").exists():
            break
    return 3 * turn


with ThreadPoolExecutor(8) as pool:
    print(sum(pool.map(call, "abcdefgh")), "requests have succeeded")
