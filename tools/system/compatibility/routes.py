"""HTTP: each parameter, member and header in odd forms."""

import json
import re
from collections.abc import Iterator
from functools import partial

from .calls import JSON, Call, shape
from .node import Node

COUNTERS = "/v1/entities/counter"
EARLIER = ["revision=1", "at=2020-01-01T00:00:00Z"]
FILTERS = ["prefix=a", "where=revision=1"]

READS = {
    COUNTERS: [*FILTERS, "select=balance", "order-by=balance", "limit=2"],
    "/v1/aggregates/counter": [*FILTERS, "sum=balance", "min=balance", "max=id", "group-by=revision"],
    f"{COUNTERS}/alice": [*EARLIER, "consistency=local"],
    f"{COUNTERS}/nobody": [],
    f"{COUNTERS}/alice/balance": [*EARLIER, "consistency=local", "_=123"],
    f"{COUNTERS}/alice/events": ["after=1", "limit=1"],
    "/v1/events/counter": ["after=now", "limit=2", "type=incremented", "type=Incremented", "type=other"],
    "/v1/outbox": ["kind=counter", "parked=true"],
    "/v1/timers/counter/alice": [],
    "/v1/entities/ledger/credit/balance": [],
    "/v1/entities/ledger/credit/holds": [],
}
REPORTS = ["/v1/cluster", "/v1/kinds", "/v1/consumers", "/v1/projections", "/v1/effects", "/healthz"]

BODIES: dict[str, dict[str, JSON]] = {
    f"{COUNTERS}/@/increment": {"by": 2},
    f"{COUNTERS}/@/add": {"by": 2, "min": 1, "max": 13, "expiresIn": 86400},
    f"{COUNTERS}/@/set": {"to": 2},
    f"{COUNTERS}/alice/balance": {},
    "/v1/entities/ledger/@/add": {"by": 2, "max": 13, "note": "a"},
    "/v1/entities/ledger/@/reserve": {"by": -2, "hold": "new", "min": 1},
    "/v1/entities/ledger/@/settle": {"by": -2, "hold": "h"},
    "/v1/events/counter": {"limit": 2, "type": ["incremented"]},
    "/v1/entity/timers": {"kind": "counter", "id": "alice"},
}
BATCH_ITEM = {"kind": "counter", "id": "@", "command": "increment", "payload": {"by": 2}, "key": "@"}

HEADERS = {
    "Idempotency-Key": ["@", "@ ", '"@"', ""],
    "If-Match": ['"1"', '"7"', '"7", "1"', "1", "*", ""],
    "If-None-Match": ["*", '"7"', ""],
    "Content-Type": ["Application/JSON; charset=UTF-8"],
    "Authorization": ["", "Bearer unused"],
    "traceparent": [""],
}


def calls(node: Node) -> Iterator[Call]:
    def call(method: str, path: str, body: str = "", header: str = "") -> Call:
        name = " ".join(filter(None, [method, path, body, header and f"[{header}]"]))
        return Call(name, partial(_send, node, method, path, body, header))

    for path, parameters in READS.items():
        yield call("GET", path)
        for given in parameters:
            name = given.split("=")[0]
            for query in (given, f"{given}&{given}", f"{given}%20", f"{name}=", f"{name}=0"):
                yield call("GET", f"{path}?{query}")
    for path in REPORTS:
        yield Call(f"GET {path}", partial(_report, node, path))
    for path, members in BODIES.items():
        for body in _variants(members):
            yield call("POST", path, json.dumps(body))
    yield call("POST", "/v1/events/counter", '{"Limit": 2}')
    for item in _variants(BATCH_ITEM):
        yield call("POST", "/v1/batch", json.dumps({"requests": [item]}))
    for header in (f"{name}: {value}" for name, values in HEADERS.items() for value in values):
        yield call("POST", f"{COUNTERS}/@/increment", '{"by": 2}', header)
        yield call("GET", f"{COUNTERS}/bob", header=header)
        yield call("DELETE", f"{COUNTERS}/@", header=header)
        yield call("DELETE", f"{COUNTERS}?prefix=@&count=1", header=header)
    yield Call("the names of all routes", partial(_routes, node))
    yield Call("the names of all metrics", partial(_metrics, node))


def _variants(members: dict[str, JSON]) -> Iterator[dict[str, JSON]]:
    yield members
    yield members | {"comment": "unused"}
    for name, value in members.items():
        yield {other: members[other] for other in members if other != name}
        for odd in (None, "", 0, *([float(value), str(value), 2**53 + 1] if isinstance(value, int) else [])):
            yield members | {name: odd}


def _send(node: Node, method: str, path: str, body: str, header: str, own: str) -> JSON:
    name, _, value = header.replace("@", own).partition(": ")
    headers = {name: value} if name else {}
    if method == "GET":
        return node.get(path, headers)
    send = partial(node.request, method, path.replace("@", own), body.replace("@", own), headers)
    if "@" not in path + body:
        return send()
    node.create(own, path)
    # A repetition shows whether a key counts.
    return [send(), *([send()] if "@" in header + body else []), node.balances(own)]


def _report(node: Node, path: str, _own: str) -> JSON:
    return shape(node.get(path)["body"])


def _routes(node: Node, _own: str) -> JSON:
    return {path: dict.fromkeys(methods) for path, methods in node.get("/openapi.json")["body"]["paths"].items()}


def _metrics(node: Node, _own: str) -> JSON:
    """From the manual, as a node shows some only after their first use."""
    return dict.fromkeys(re.findall(r"`(\w+_\w+)", node.output("manual", "metrics")))
