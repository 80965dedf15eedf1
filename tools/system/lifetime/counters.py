"""Holds the counters against the model. Each reply gives the balances before and after, which must form a chain."""

import math
import time
from typing import Any

from . import books
from .life import Life
from .model import Command, Entity, Model, Outcome

# A shard's time is that of a majority's clocks as it last heard them.
CLOCK_SLACK_SECONDS = 0.4


def _crossed(balance: int, body: dict[str, Any]) -> dict[str, int]:
    """The limit that an `add` to this balance would cross."""
    if body["by"] > 0 and balance + body["by"] > body.get("max", math.inf):
        return {"max": body["max"]}
    if body["by"] < 0 and balance + body["by"] < body.get("min", -math.inf):
        return {"min": body["min"]}
    return {}


def _wrong_decision(command: Command) -> str | None:
    if command.outcome is Outcome.REFUSED:
        balance = command.reply["balance"]
        limit = _crossed(balance, command.body)
        decided = {name: value for name, value in command.reply.items() if name != "expiresAt"}
        if not limit or decided != {"balance": balance, "by": command.body["by"], **limit}:
            return f"{command} has {command.body}, and the refusal is {command.reply}"
    if command.outcome is Outcome.DONE and command.name == "add" and _crossed(command.balances[0], command.body):
        return f"{command} has {command.body}, and the reply is {command.reply}"
    return None


def _in_order(model: Model, counter: Entity) -> list[tuple[int, Command]] | None:
    """Its commands with their revisions; None if nobody knows whether one has happened."""
    history = model.history(counter)
    answered = [(command.receipt.revision, command) for command in history if command.receipt]
    return sorted(answered, key=lambda each: each[0]) if len(answered) == len(history) else None


def _end(command: Command) -> float:
    """The earliest end of a window that this command starts."""
    return command.sent + float(command.body.get("expiresIn", math.inf)) - CLOCK_SLACK_SECONDS


def _broken_chain(model: Model, counter: Entity, row: Any) -> str | None:
    commands = _in_order(model, counter)
    if commands is None:
        return None
    if not commands:
        return f"{counter} has had no command, and is {row}" if row and row["state"]["balance"] else None
    # The revision of an erasure in a restored copy is not known.
    revision, balance = commands[0][0] - 1 if model.last_erasure(counter) else 0, 0
    refusals = [each for each in model.commands[counter] if each.outcome is Outcome.REFUSED and "max" in each.reply]
    # The earliest time at which it may expire, and when the previous command was sent.
    due, previous = min(map(_end, refusals), default=math.inf), -math.inf

    def follows(next_revision: int, next_balance: int, by_time: float) -> bool:
        has_expired = balance != 0 and (next_revision, next_balance) == (revision + 1, 0)
        return (next_revision, next_balance) == (revision, balance) or (has_expired and by_time >= due)

    for after, command in commands:
        if not follows(after - 1, command.balances[0], command.answered):
            return (
                f"{counter} had {balance} at revision {revision}; {command} found {command.balances[0]} at {after - 1}"
            )
        if command.name == "set" or after - 1 > revision:
            # A refusal can have started the next window.
            since = command.sent if command.name == "set" else previous
            due = min((_end(each) for each in refusals if each.answered >= since), default=math.inf)
        due, previous = min(due, _end(command)), command.sent
        revision, balance = after, command.balances[1]
    if not row or not follows(row["revision"], row["state"]["balance"], time.monotonic()):
        return f"{counter} had {balance} at revision {revision}, and is {row}"
    return None


def _wrong_total(model: Model, served: dict[Entity, Any]) -> tuple[str, str] | None:
    """The claim and the problem."""
    for load in model.loads:
        found = {each: row["state"]["balance"] for each, row in served.items() if each.id.startswith(load.prefix)}
        expected = {counter: sum(each) for counter, each in load.amounts.items() if counter not in load.erased}
        for counter in sorted({*found, *expected}):
            if found.get(counter) != expected.get(counter):
                problem = f"by {load.path}, {counter} must have {expected.get(counter)}, and has {found.get(counter)}"
                return "erasing-many" if load.erased else "loads", problem
    return None


def check(life: Life) -> None:
    model, served = life.model, books.listed(life, "counter")
    for counter in model.entities("counter"):
        problems = [*map(_wrong_decision, model.commands[counter]), _broken_chain(model, counter, served.get(counter))]
        for problem in filter(None, problems):
            life.judge.expect("counters", False, problem)
    if wrong := _wrong_total(model, served):
        life.judge.expect(wrong[0], False, wrong[1])


def unexpired(life: Life) -> str | None:
    """A counter whose last command asked for an expiry must return to 0."""
    for counter, state in books.states(life, "counter").items():
        commands = _in_order(life.model, counter)
        if commands and "expiresIn" in commands[-1][1].body and state["balance"]:
            return f"{counter} does not expire, and has {state['balance']} after {commands[-1][1]}"
    return None
