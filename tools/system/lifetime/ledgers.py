"""Paid calls and transfers on the built-in ledgers, and what the ledgers must hold after them."""

import random
import time
from collections import Counter
from typing import Any

from . import books
from .gateway import Answer
from .life import Life
from .model import Command, Entity, Outcome

# These are never erased. Credits stay above their minimum, and quotas below their maximum.
CREDITS = [Entity("ledger", f"credit{number}") for number in range(3)]
QUOTAS = [Entity("ledger", f"allowance{number}") for number in range(3)]
CREDIT_MIN, QUOTA_MAX = -50, 2_000


def reserve(life: Life, dice: random.Random, ledger: Entity, hold: str, estimate: int) -> bool:
    limit = {"min": CREDIT_MIN} if estimate < 0 else {"max": QUOTA_MAX}
    body = {"hold": hold, "by": estimate, "releaseIn": dice.randint(1, 2), **limit}
    command = life.customers.send(ledger, "reserve", body)
    if command.outcome in (Outcome.DONE, Outcome.REFUSED):
        # All holds of a ledger go the same way, so `available` is what the limit is compared with.
        after = command.reply["available"] + (estimate if command.outcome is Outcome.REFUSED else 0)
        is_within = after >= CREDIT_MIN if estimate < 0 else after <= QUOTA_MAX
        is_right = is_within == (command.outcome is Outcome.DONE)
        life.judge.expect("ledgers", is_right, f"{command} has {body}, and the answer is {command.reply}")
    return command.outcome is Outcome.DONE


def paid_call(life: Life, dice: random.Random) -> None:
    """The caller may die, fail, settle late, or settle again under another key."""
    credit, quota, send = dice.choice(CREDITS), dice.choice(QUOTAS), life.customers.send
    hold, estimate = f"call{life.customers.number()}", dice.randint(1, 30)
    held = [each for each, by in ((credit, -estimate), (quota, estimate)) if reserve(life, dice, each, hold, by)]
    if dice.random() < 0.15:
        return
    if len(held) < 2 or dice.random() < 0.1:
        for ledger in held:
            send(ledger, "release", {"hold": hold})
        return
    time.sleep(dice.choice([0] * 9 + [1.2]))
    cost = dice.randint(0, estimate + 5)
    body = {"hold": hold, "by": -cost, "also": [{"id": quota.id, "by": cost, "hold": hold}]}
    settlements = [send(credit, "settle", body) for _ in range(dice.choice([1, 1, 2]))]
    outcomes = [each.outcome for each in settlements]
    is_right = outcomes == [Outcome.DONE, Outcome.REFUSED][: len(outcomes)]
    life.judge.expect("ledgers", is_right, f"{hold} of {credit}: {[each.reply for each in settlements]}")


def top_up_or_transfer(life: Life, dice: random.Random) -> None:
    (sender, receiver), amount = dice.sample(CREDITS, 2), dice.randint(1, 60)
    transfer = {"by": -amount, "min": CREDIT_MIN, "note": "gift", "also": [{"id": receiver.id, "by": amount}]}
    life.customers.send(sender, "add", dice.choice([transfer, {"by": amount}]))


def transfers_in_a_batch(life: Life, dice: random.Random) -> None:
    """Many messages from one ledger to another, which travel together."""
    (sender, receiver), customers = dice.sample(CREDITS, 2), life.customers
    amounts = [dice.randint(1, 3) for _ in range(dice.randint(2, 20))]
    bodies = [{"by": -each, "min": CREDIT_MIN, "also": [{"id": receiver.id, "by": each}]} for each in amounts]
    customers.send_together([customers.begin(sender, "add", body, customers.new_key()) for body in bodies])


def charge_on_the_command_line(life: Life, dice: random.Random) -> None:
    cluster, customers = life.cluster, life.customers
    ledger = Entity("ledger", f"desk{customers.number()}-")

    def run(command: str, body: dict[str, Any]) -> None:
        words = [*([body["hold"]] if "hold" in body else []), *(["--by", body["by"]] if "by" in body else [])]
        sent = customers.begin(ledger, command.split()[1].replace("increment", "add"), body, customers.new_key())
        customers.conclude(sent, Answer(200, cluster.look(command, ledger.id, *words, "--request-id", sent.key).json))

    cost = dice.randint(1, 9)
    run("ledger add", {"by": 9})
    run("ledger increment", {"by": 1})
    for hold in "ab":
        run("ledger reserve", {"hold": hold, "by": -5})
    run("ledger settle", {"hold": "a", "by": -cost})
    holds = [each["hold"] for each in cluster.look("ledger holds", ledger.id).lines]
    run("ledger release", {"hold": "b"})
    figures = cluster.look("ledger balance", ledger.id).json
    statement = cluster.look("ledger statement", ledger.id).lines
    lines = cluster.look("ledger list", "--prefix", ledger.id).lines
    lines += cluster.look("ledger history", ledger.id).lines[-1:]
    balances = {line["balance"] for line in lines}
    life.judge.expect("ledgers", balances == {10 - cost}, f"{ledger} has paid {cost}, and is listed as {lines}")
    # Retention may have taken the events.
    found = (holds, figures["available"], statement[-1]["data"]["balance"] if statement else 10 - cost)
    life.judge.expect("ledgers", found == (["b"], 10 - cost, 10 - cost), f"{ledger} has paid {cost}, and shows {found}")


def _expected(life: Life) -> tuple[Counter[str], list[Command]]:
    """The balances, and the settlements whose quota's hold a restore has undone."""
    done = [each for ledger in CREDITS + QUOTAS for each in life.model.history(ledger)]
    holds = {(each.entity.id, each.body["hold"]) for each in done if each.name == "reserve"}
    balances, refused = Counter[str](), list[Command]()
    for command in (each for each in done if each.name in ("add", "settle")):
        balances[command.entity.id] += command.body["by"]
        for change in command.body.get("also", []):
            if "hold" in change and (change["id"], change["hold"]) not in holds:
                refused.append(command)
            else:
                balances[change["id"]] += change["by"]
    return balances, refused


def wrong_balance(life: Life) -> str | None:
    """Nobody is sending."""
    if messages := life.cluster.get("/v1/outbox?kind=ledger")["items"]:
        return f"{len(messages)} changes do not arrive, such as {messages[0]}"
    served, (expected, refused) = books.states(life, "ledger"), _expected(life)
    for ledger in CREDITS + QUOTAS:
        state = served.get(ledger, {"balance": 0, "undelivered": []})
        count = sum(command.entity == ledger for command in refused)
        if (state["balance"], len(state["undelivered"])) != (expected[ledger.id], count):
            return f"{ledger} must have {expected[ledger.id]} and {count} undelivered changes, and is {state}"
    return None


def open_hold(life: Life) -> str | None:
    """Those of the command line last for minutes, if a restore has undone their end."""
    states = books.states(life, "ledger").items()
    return next((f"{each} is {state}" for each, state in states if state["held"] and "desk" not in each.id), None)
