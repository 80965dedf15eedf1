"""Atomic transfers between the counters of a team. Each sums to zero, and no part of one does.

The model treats a request's commands like any others, so the claims on counters, feeds and copies cover them too.
"""

import json
import random
from pathlib import Path

from .customers import atomic_body, receipt_of
from .gateway import Answer
from .life import Life
from .model import POOL_PREFIX, Command, Entity, Outcome

TEAMS = ["@red", "@green", "@blue"]
POOL_MIN = -40


def _pools(team: str) -> list[Entity]:
    return [Entity("counter", f"{POOL_PREFIX}{number}:{team}") for number in range(5)]


def _begin_transfer(life: Life, dice: random.Random, team: str, key: str, limit: dict[str, int]) -> list[Command]:
    sender, *receivers = dice.sample(_pools(team), dice.randint(2, 5))
    credits = [life.customers.begin(each, "add", {"by": dice.randint(1, 9)}, key) for each in receivers]
    debit = {"by": -sum(each.body["by"] for each in credits), **limit}
    return [life.customers.begin(sender, "add", debit, key), *credits]


def transfer(life: Life, dice: random.Random) -> Entity | None:
    """Returns the counter of a witness, if one has taken part. It is in no sum, so it can be erased."""
    customers, team, key = life.customers, dice.choice(TEAMS), life.customers.new_key()
    commands = _begin_transfer(life, dice, team, key, {"min": POOL_MIN})
    witness = Entity("counter", f"witness{customers.number()}-:{team}") if dice.random() < 0.2 else None
    if witness:
        commands.append(customers.begin(witness, "add", {"by": 1}, key))
    dice.shuffle(commands)
    response = customers.atomically(commands, insists=dice.random() < 0.5)
    for position, command in enumerate(commands):
        if response.status == 200:
            customers.conclude(command, Answer(200, response.body["results"][position]))
        elif response.status == 422 and position != response.body["error"]["index"]:
            command.outcome = Outcome.NOTHING
        else:
            customers.conclude(command, response)
    if response.status != 200:
        return None
    if dice.random() < 0.2:
        _repeat(life, commands[::-1])
    return witness


def _repeat(life: Life, commands: list[Command]) -> None:
    response = life.customers.atomically(commands, insists=True)
    results = response.body["results"] if response.status == 200 else []
    is_same = [(receipt_of(each), each["reply"]) for each in results] == [(c.receipt, c.reply) for c in commands]
    life.judge.expect("commands-answered", is_same, f"the request with {commands[0]}, sent again: {response}")
    life.judge.expect("replays", response.is_replayed, f"the request with {commands[0]}, sent again: {response}")


def transfer_on_the_command_line(life: Life, dice: random.Random) -> None:
    key, path = life.customers.new_key(), Path(f"atomic{life.customers.number()}.json")
    commands = _begin_transfer(life, dice, dice.choice(TEAMS), key, {})
    path.write_text(json.dumps(atomic_body(commands)))
    for command, line in zip(
        commands, life.cluster.look("entity atomic", path, "--request-id", key).lines, strict=True
    ):
        life.customers.conclude(command, Answer(200, line))


def read(life: Life, team: str) -> None:
    queries = [{"id": each.id, "query": "balance"} for each in _pools(team)]
    results = life.cluster.get("/v1/atomic", body={"kind": "counter", "commands": queries})["results"]
    life.judge.expect("atomic", sum(each["reply"] for each in results) == 0, f"an atomic read has found {results}")


def expect_rejection(life: Life) -> None:
    """Accounts have no tags. The model does not know these two, so an audit fails if either gets its deposit."""
    deposits = [{"id": f"{name}:@untagged", "command": "deposit", "payload": {"cents": 1}} for name in "ab"]
    body = json.dumps({"kind": "account", "commands": deposits})
    for node in life.cluster.nodes:
        response = node.gateway.call("POST", "/v1/atomic", body, {})
        is_undecided = response.says_nothing_happened or response.is_in_doubt
        is_right = response.code == "kind-not-tagged" or is_undecided
        life.judge.expect("atomic", is_right, f"an atomic request for accounts gets {response}")
