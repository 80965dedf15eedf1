"""Sends commands and erasures over HTTP, finds out what became of each, and tells the model."""

import itertools
import json
import random
import re
import shlex
import time
from typing import Any

from .cluster import Cluster
from .gateway import Answer, Gateway, path_of
from .model import Command, Entity, Erasure, Model, Outcome, Receipt


def receipt_of(body: Any) -> Receipt:
    return Receipt(body["receipt"]["shard"], body["receipt"]["index"], body["receipt"]["revision"])


def atomic_body(commands: list[Command]) -> dict[str, Any]:
    parts = [{"id": each.entity.id, "command": each.name, "payload": each.body} for each in commands]
    return {"kind": commands[0].entity.kind, "commands": parts}


def batch_body(commands: list[Command]) -> dict[str, Any]:
    requests = [
        {**each.entity._asdict(), "command": each.name, "payload": each.body, "key": each.key} for each in commands
    ]
    return {"requests": requests}


class Customers:
    def __init__(self, cluster: Cluster, model: Model) -> None:
        self.cluster = cluster
        self.judge = cluster.judge
        self.model = model
        self._numbers = itertools.count(1)

    def number(self) -> int:
        return next(self._numbers)

    def new_key(self) -> str:
        """Every third one has the mark of a generated key, which shards store apart from the others."""
        number = self.number()
        mark = "" if number % 3 else f"auto~{int(time.time())}-"
        return f"{mark}k{number}-".ljust(self.cluster.settings.key_bytes, "k")

    def begin(self, entity: Entity, name: str, body: dict[str, Any], key: str | None) -> Command:
        command = Command(entity, name, body, key, time.monotonic())
        self.model.add(command)
        return command

    def send(self, entity: Entity, name: str, body: dict[str, Any], *, insists: bool = True) -> Command:
        """With a key. A customer who does not insist believes that nothing happened, if every answer says so."""
        command = self.begin(entity, name, body, self.new_key())
        self.conclude(command, self._until_certain("POST", self._path(command), body, command.key, insists))
        return command

    def send_once(self, entity: Entity, name: str, body: dict[str, Any], key: str | None, via: Gateway) -> Answer:
        command = self.begin(entity, name, body, key)
        answer = self._call(via, "POST", self._path(command), body, key)
        self.conclude(command, answer)
        return answer

    def conclude(self, command: Command, answer: Answer) -> None:
        if answer.status == 200:
            command.receipt, command.reply, command.outcome = (
                receipt_of(answer.body),
                answer.body["reply"],
                Outcome.DONE,
            )
        elif answer.status == 422:
            command.reply, command.outcome = answer.body["error"]["refusal"], Outcome.REFUSED
            self.judge.expect("commands-answered", command.name != "deposit", f"{command}: {answer}")
        elif answer.says_nothing_happened:
            command.outcome = Outcome.NOTHING
        elif not answer.is_in_doubt and answer.code != "erased":
            self.judge.fail("commands-answered", f"{command}: {answer}")
        command.answered = time.monotonic()

    def repeat(self, command: Command) -> None:
        """Sends an answered command again."""
        is_upgraded = self.cluster.is_upgraded
        answer = self._until_certain("POST", self._path(command), command.body, command.key, insists=True)
        is_same = answer.status == 200 and (receipt_of(answer.body), answer.body["reply"]) == (
            command.receipt,
            command.reply,
        )
        self.judge.expect("commands-answered", is_same or answer.code == "erased", f"{command}, sent again: {answer}")
        if is_same and is_upgraded:
            self.judge.expect("replays", answer.is_replayed, f"{command}, sent again: {answer}")

    def atomically(self, commands: list[Command], *, insists: bool) -> Answer:
        """The commands share their key. The caller concludes them."""
        return self._until_certain("POST", "/v1/atomic", atomic_body(commands), commands[0].key, insists)

    def insist(self, path: str, body: object, key: str) -> Answer:
        """Repeats a request that the model does not follow, until it is decided."""
        return self._until_certain("POST", path, body, key, insists=True)

    def batch(self, commands: list[Command]) -> list[Answer]:
        """One attempt. If it fails as a whole, that is the answer to each command."""
        answer = self._call(self.cluster.any_gateway(), "POST", "/v1/batch", batch_body(commands), None)
        if answer.status != 200:
            return [answer] * len(commands)
        results = answer.body["results"]
        if len(results) != len(commands):
            self.judge.fail("batches", f"{len(commands)} requests have {len(results)} results")
        return [Answer(result["status"], result["body"], result.get("replayed", False)) for result in results]

    def send_together(self, commands: list[Command]) -> bool:
        """Repeats the unsettled ones in further batches. Returns whether the first batch has settled all."""
        limit, is_first = time.monotonic() + self.judge.patience, True
        while True:
            answers = list(zip(commands, self.batch(commands), strict=True))
            commands = []
            for command, answer in answers:
                if answer.is_in_doubt or answer.says_nothing_happened:
                    self.judge.expect("batches", time.monotonic() < limit, f"{command} is still answered with {answer}")
                    commands.append(command)
                else:
                    self.conclude(command, answer)
            if not commands:
                return is_first
            is_first = False
            time.sleep(random.uniform(0.02, 0.2))

    def erase(self, entity: Entity, *, insists: bool) -> bool:
        """Returns whether the answer says that nothing is left."""
        sent, key, is_upgraded = time.monotonic(), self.new_key(), self.cluster.is_upgraded
        answer = self._until_certain("DELETE", path_of(entity), None, key, insists)
        if answer.status in (200, 202):
            is_true = bool(answer.body["pending"]) == (answer.status == 202) or not is_upgraded
            self.judge.expect("nothing-is-left", is_true, f"erasing {entity}: {answer}")
            self.note_erasure(entity, answer.body, sent, key)
            return not answer.body["pending"]
        if not answer.says_nothing_happened and answer.code != "not-found":
            self.judge.fail("operations-succeed", f"erasing {entity}: {answer}")
        return False

    def repeat_erasure(self, erasure: Erasure) -> None:
        answer = self._until_certain("DELETE", path_of(erasure.entity), None, erasure.key, insists=True)
        is_same = answer.status in (200, 202) and receipt_of(answer.body) == erasure.receipt
        self.judge.expect(
            "erasures-once", is_same, f"{erasure.entity} was erased at {erasure.receipt}; again: {answer}"
        )
        if answer.status in (200, 202) and not is_same:
            self.note_erasure(erasure.entity, answer.body, erasure.answered)

    def note_erasure(self, entity: Entity, body: Any, sent: float, key: str | None = None) -> None:
        with self.model.lock:
            self.model.erasures[entity].append(Erasure(entity, receipt_of(body), sent, time.monotonic(), key))

    @staticmethod
    def _path(command: Command) -> str:
        return f"{path_of(command.entity)}/{command.name}"

    def _until_certain(self, method: str, path: str, body: object, key: str | None, insists: bool) -> Answer:
        limit = time.monotonic() + self.judge.patience
        while True:
            answer = self._call(self.cluster.any_gateway(), method, path, body, key)
            insists = insists or answer.is_in_doubt or answer.status == 0
            if not answer.is_in_doubt and not (insists and answer.says_nothing_happened):
                return answer
            if time.monotonic() > limit:
                self.judge.fail("commands-answered", f"{method} {path} is still answered with {answer}")
            time.sleep(random.uniform(0.02, 0.2))

    def _call(self, via: Gateway, method: str, path: str, body: object, key: str | None) -> Answer:
        text = None if body is None else json.dumps(body)
        headers = {"Idempotency-Key": key} if key else {}
        words = ["curl", "-X", method, via.url + path, *(["-H", f"Idempotency-Key: {key}"] if key else [])]
        answer = via.call(method, path, text, headers)
        line = shlex.join([*words, "--json", text] if text else words)
        line = re.sub("0{100,}", lambda zeros: f"'$(printf %0{len(zeros[0])}d 0)'", line)
        self.judge.note(f"{line}   # {answer.status} {answer.code or ''}".rstrip())
        return answer
