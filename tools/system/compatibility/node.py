"""One node of the program under test, on free ports, with a few known entities."""

import json
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness import nodes

from .calls import ANSWERS, JSON, Failed, parsed

BALANCES = {"alice": [4, 6], "bob": [5], "acme-1": [500], "42": [-3], "007": [9], "balance": [1, -1]}

# Ends a call that hangs. No result depends on it.
PATIENCE_SECONDS = 300


@dataclass
class Node:
    program: Path
    folder: Path
    address: str = ""
    http: str = ""

    @property
    def environment(self) -> dict[str, str]:
        return nodes.environment_without_settings() | ({"HOLDFAST_CONNECT": self.address} if self.address else {})

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self.program, *words],
            cwd=self.folder,
            env=self.environment,
            input="",
            capture_output=True,
            encoding="utf-8",
            timeout=PATIENCE_SECONDS,
        )

    def output(self, *words: str) -> str:
        done = self.run(*words)
        if done.returncode != 0:
            raise Failed(f"exit code {done.returncode}", done.stderr.strip())
        return done.stdout

    def command(self, *words: str) -> JSON:
        """The exit code, and the lines of standard output."""
        done = self.run(*words)
        if done.returncode != 0 and _error_code(parsed(done.stderr)) not in ANSWERS:
            raise Failed(f"exit code {done.returncode}", done.stderr.strip())
        return [done.returncode, *map(parsed, done.stdout.splitlines())]

    def request(self, method: str, path: str, body: str = "", headers: dict[str, str] | None = None) -> JSON:
        """The status, the body, and the headers that have a meaning in the API."""
        headers = {"Content-Type": "application/json"} | (headers or {})
        response = nodes.request(self.http, method, path, body.encode(), headers, timeout=PATIENCE_SECONDS)
        document = parsed(response.body.decode())
        if response.status >= 400 and _error_code(document) not in ANSWERS:
            raise Failed(f"status {response.status} {_error_code(document)}", str(document))
        fields = {name: response.headers[name] for name in ("ETag", "Idempotent-Replayed") if name in response.headers}
        return {"status": response.status, "body": document} | fields

    def get(self, path: str, headers: dict[str, str] | None = None) -> JSON:
        """Joins the pages of a list, as a page also ends after some time."""
        answer = self.request("GET", path, headers=headers)
        whole = answer["body"]
        while isinstance(whole, dict) and "entities" in whole and whole["next"]:
            page = self.request("GET", f"{path}{'&' if '?' in path else '?'}after={whole['next']}")["body"]
            whole.update(entities=whole["entities"] + page["entities"], next=page["next"])
        return answer

    def balances(self, prefix: str) -> JSON:
        entities = self.get(f"/v1/entities/counter?prefix={prefix}")["body"]["entities"]
        return [[entity["id"], entity["state"]["balance"]] for entity in entities]

    def ledgers(self, prefix: str) -> JSON:
        path = "/v1/entities/ledger"
        ids = [entity["id"] for entity in self.get(f"{path}?prefix={prefix}")["body"]["entities"]]
        return [[ledger, self.get(f"{path}/{ledger}/balance")["body"]] for ledger in ids]

    def increment(self, counter: str, by: int) -> None:
        self.request("POST", f"/v1/entities/counter/{counter}/increment", json.dumps({"by": by}))

    def create(self, own: str, call: str) -> None:
        """Makes the entity that a call changes: a counter of 10, or a ledger of 10 with the hold `h`."""
        if "ledger" in call:
            self.request("POST", f"/v1/entities/ledger/{own}/add", '{"by": 10}')
            self.request("POST", f"/v1/entities/ledger/{own}/reserve", '{"by": -3, "hold": "h", "releaseIn": 86400}')
        else:
            self.increment(own, 10)


def _error_code(document: JSON) -> str | None:
    return document.get("error", {}).get("code") if isinstance(document, dict) else None


@contextmanager
def _serving(node: Node, kinds: list[str]) -> Iterator[None]:
    # Only within one shard do events have an order.
    options = ["--shards", "1", "--log-level", "error", *kinds]
    try:
        with nodes.on_any_ports(
            node.program, Path("data"), options, signal.SIGKILL, cwd=node.folder, env=node.environment
        ) as (process, node.address, node.http):
            node.output("cluster", "wait", "1", "--settled", "--timeout", str(PATIENCE_SECONDS))
            yield
            process.terminate()
            process.wait(PATIENCE_SECONDS)
    except nodes.NotStarted:
        raise SystemExit("The node did not start, for the reasons above.") from None


@contextmanager
def running(program: Path, folder: Path) -> Iterator[Node]:
    node = Node(program, folder)
    kinds = ["--kinds", "counter,ledger"] if "--kinds" in node.output("node", "--help") else []
    with _serving(node, kinds):
        for counter, amounts in BALANCES.items():
            for amount in amounts:
                node.increment(counter, amount)
        if kinds:
            node.create("credit", "ledger")
    # The stop has written a checkpoint, which some views need.
    with _serving(node, kinds):
        # Unlike the node's own journal, this has every answered command marked as committed.
        node.output("cluster", "backup", "--to", "backup")
        node.output("journal", "restore", "--from", "backup", "--data", "restored")
        yield node
