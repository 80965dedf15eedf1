"""What customers do while an operator works. Each function is one visit, which is repeated until a step ends."""

import functools
import itertools
import json
import random
import time
import unicodedata
from collections.abc import Callable

from . import atomic, claims, ledgers, views
from .customers import batch_body, receipt_of
from .life import Life
from .model import CLOSED, METERS, MORE_THAN_ANYBODY_HAS, NEVER_MILLISECONDS, Command, Entity, Outcome
from .processes import at_once

VETERAN = Entity("account", "veteran")
RATES = [Entity("counter", f"rate{name}") for name in "ab"]
Action = Callable[[], object]


def twins(life: Life, kind: str, name: str) -> list[Entity]:
    """Two ids that Unicode calls equal."""
    forms = [unicodedata.normalize("NFC", f"{name}-josé"), unicodedata.normalize("NFD", f"{name}-josé")]
    return [Entity(kind, form) for form in forms]


def regulars(life: Life) -> list[Entity]:
    return [account for number in range(4) for account in twins(life, "account", f"regular{number}")]


def _pay_in(life: Life, dice: random.Random, account: Entity) -> None:
    body = {"cents": dice.randint(1, 1_000)}
    if dice.random() < 0.15:
        life.customers.send_once(account, "deposit", body, None, life.cluster.any_gateway())
    else:
        life.customers.send(account, "deposit", body, insists=dice.random() < 0.5)


def _withdraw(life: Life, dice: random.Random, account: Entity) -> None:
    cents = dice.choice([dice.randint(1, 300), MORE_THAN_ANYBODY_HAS])
    life.customers.send(account, "withdraw", {"cents": cents}, insists=cents > 300 or dice.random() < 0.5)


def _transfer(life: Life, dice: random.Random, account: Entity, others: list[Entity]) -> None:
    # The bank itself compares ids as texts, and refuses a transfer to a twin.
    receiver = CLOSED if dice.random() < 0.1 else dice.choice(others).id
    life.customers.send(
        account, "transfer", {"cents": dice.randint(1, 100), "to": receiver}, insists=dice.random() < 0.5
    )


def _repeat(life: Life, dice: random.Random, entity: Entity) -> None:
    answered = [each for each in life.model.commands.get(entity, [])[-50:] if each.key and each.outcome is Outcome.DONE]
    erasures = [each for each in life.model.erasures.get(entity, []) if each.key]
    if erasures and dice.random() < 0.5:
        life.customers.repeat_erasure(dice.choice(erasures))
    elif answered:
        life.customers.repeat(dice.choice(answered))


def _erase(life: Life, dice: random.Random, entity: Entity) -> None:
    if entity.kind == "order" and life.are_receipts_held:
        return
    is_clean = life.customers.erase(entity, insists=dice.random() < 0.5 or not life.cluster.is_upgraded)
    if is_clean and dice.random() < 0.3:
        claims.nothing_is_left_of(life, entity)


def _visit(life: Life, dice: random.Random, actions: list[Action], length: int) -> None:
    """Does some of the actions, often several within a few milliseconds."""

    def soon(action: Action) -> None:
        time.sleep(dice.uniform(0, dice.choice([0.002, 0.01, 0.04])))
        action()

    for _ in range(length):
        count = dice.choice([1, 1, 2, 3, 6]) if life.cluster.is_upgraded else 1
        at_once(*(functools.partial(soon, action) for action in dice.choices(actions, k=count)))


def payments(life: Life, dice: random.Random) -> None:
    accounts = regulars(life)
    account = dice.choice(accounts)
    actions: list[Action] = [functools.partial(each, life, dice, account) for each in (_pay_in, _withdraw, _repeat)]
    # The return of a transfer is a command with two events.
    for receivers in (accounts, [Entity("account", CLOSED)]):
        actions.append(functools.partial(_transfer, life, dice, account, receivers))
    _visit(life, dice, actions, 1)


def guests(life: Life, dice: random.Random) -> None:
    """Accounts that are used for a moment, erased, and used again."""
    account = dice.choice(twins(life, "account", f"guest{life.customers.number()}"))
    # Transfers to a guest are rare, because the sender's events keep its id.
    lodger = Entity("account", f"lodger{dice.randrange(3)}")
    account, receivers = (lodger, regulars(life)) if dice.random() < 0.1 else (account, [*regulars(life), lodger])
    transfer = functools.partial(_transfer, life, dice, account, receivers)
    actions: list[Action] = [
        functools.partial(each, life, dice, account) for each in (_pay_in, _withdraw, _repeat, _erase)
    ]
    _pay_in(life, dice, account)
    _visit(life, dice, [*actions, transfer, transfer], dice.randint(1, 6))


def orders(life: Life, dice: random.Random) -> None:
    totals: dict[Entity, int] = {}

    def place(order: Entity) -> None:
        item = {"sku": "0" * min(life.settings.event_bytes, 2_000), "quantity": 1, "cents": life.customers.number()}
        milliseconds = dice.choice([dice.randint(0, 50), dice.randint(0, 5_000), NEVER_MILLISECONDS])
        placed = life.customers.send(order, "place", {"items": [item], "expiresAfterMilliseconds": milliseconds})
        if placed.outcome is Outcome.DONE:
            totals[order] = placed.reply

    def pay(order: Entity) -> None:
        if order in totals:
            life.customers.send(order, "pay", {"cents": totals[order]}, insists=dice.random() < 0.5)

    pair = twins(life, "order", f"order{life.customers.number()}")
    actions: list[Action] = [functools.partial(each, order) for order in pair for each in (place, pay, pay)]
    actions += [functools.partial(each, life, dice, pair[0]) for each in (_erase, _repeat)]
    for order in pair:
        place(order)
    _visit(life, dice, actions, dice.randint(0, 3))


def long_history(life: Life, dice: random.Random) -> None:
    """One account gets many events, and large ones where the bank's version allows them."""
    size = life.settings.event_bytes if life.cluster.bank_version == 2 else 0
    body: dict[str, object] = {"cents": 1, "reference": "0" * size} if size else {"cents": 1}
    for _ in range(10 if size < 10_000 else 1):
        life.customers.send(VETERAN, "deposit", body)
    time.sleep(dice.random() * size / 500_000)


def _counter_command(dice: random.Random, counter: Entity) -> tuple[str, dict[str, int]]:
    """Each `add` to a rate has an expiry, so that the model knows whether one is pending."""
    if dice.random() < 0.15:
        return "set", {"to": dice.randint(-20, 20)}
    body = {"by": dice.randint(-10, 10)}
    if counter in METERS and dice.random() < 0.3:
        return "increment", body
    limits = {name: limit for name, limit in (("min", -10), ("max", 10)) if dice.random() < 0.7}
    # A single limit that cannot apply is an error.
    body |= limits if ("max" if body["by"] > 0 else "min") in limits else {}
    return "add", body | ({} if counter in METERS else {"expiresIn": dice.randint(1, 2)})


def _count(life: Life, dice: random.Random, counter: Entity) -> None:
    life.customers.send(counter, *_counter_command(dice, counter), insists=dice.random() < 0.5)


def _race_for_a_quota(life: Life, dice: random.Random) -> None:
    quota, most, sent = Entity("counter", f"quota{life.customers.number()}-"), dice.randint(1, 5), list[Command]()
    at_once(*[lambda: sent.append(life.customers.send(quota, "add", {"by": 1, "max": most}))] * 6)
    grants = sum(command.outcome is Outcome.DONE for command in sent)
    life.judge.expect("counters", grants == most, f"{quota} has granted {grants} of a quota of {most} to 6 callers")


def meters(life: Life, dice: random.Random) -> None:
    """Counters that last, rates that expire and are erased, and quotas. The earlier bank has none."""
    if not life.cluster.is_upgraded:
        return
    counter = dice.choice([*METERS, *twins(life, "counter", f"rate{life.customers.number()}"), *RATES])
    actions = [_count, _count, _count, _repeat, *([] if counter in METERS + RATES else [_erase])]
    _count(life, dice, counter)
    _visit(life, dice, [functools.partial(each, life, dice, counter) for each in actions], dice.randint(1, 3))
    if dice.random() < 0.2:
        _race_for_a_quota(life, dice)


def credits(life: Life, dice: random.Random) -> None:
    """Paid calls side by side, and ledgers that are erased with an open hold. The earlier bank has none."""
    if not life.cluster.is_upgraded:
        return
    actions = [ledgers.paid_call, ledgers.paid_call, ledgers.top_up_or_transfer, ledgers.transfers_in_a_batch]
    _visit(life, dice, [functools.partial(each, life, dice) for each in actions], 1)
    if dice.random() < 0.2:
        purse = Entity("ledger", f"purse{life.customers.number()}-")
        ledgers.reserve(life, dice, purse, "last", -1)
        _erase(life, dice, purse)


def batches(life: Life, dice: random.Random) -> None:
    """Of counters and accounts together, and now and then the same again, or after a disconnection."""
    if not life.cluster.is_upgraded:
        return
    customers, commands = life.customers, list[Command]()
    for entity in dice.choices([*METERS, *RATES, *regulars(life)[:2]], k=dice.choice([1, 5, 30])):
        name, body = _counter_command(dice, entity) if entity.kind == "counter" else ("deposit", {"cents": 1})
        commands.append(customers.begin(entity, name, body, customers.new_key()))
    terms = life.cluster.terms() if life.is_calm else {}
    is_retry = dice.random() < 0.2
    if is_retry:
        life.cluster.any_gateway().send_and_leave("/v1/batch", json.dumps(batch_body(commands)))
    is_settled_at_once = customers.send_together(commands) and not is_retry
    done = [(command, command.receipt) for command in commands if command.receipt]
    for (first, one), (second, other) in itertools.combinations(done, 2):
        # A failover may change the order, and a busy machine causes one now and then.
        if is_settled_at_once and first.entity == second.entity and one.revision > other.revision:
            is_excused = terms.get(one.shard) is None or terms[one.shard] != life.cluster.terms().get(one.shard)
            life.judge.expect("batches", is_excused, f"in one batch, {first} came before {second}")
    if dice.random() < 0.3:
        for (command, receipt), answer in zip(done, customers.batch([each for each, _ in done]), strict=True):
            if not answer.is_in_doubt and not answer.says_nothing_happened:
                is_same = answer.status == 200 and receipt_of(answer.body) == receipt
                life.judge.expect("batches", is_same, f"{command}, sent again in a batch: {answer}")
                life.judge.expect("replays", answer.is_replayed, f"{command}, sent again in a batch: {answer}")


def atomic_transfers(life: Life, dice: random.Random) -> None:
    """Each of the two customers also reads while the other one writes."""
    if not life.cluster.has_tags:
        atomic.expect_rejection(life)
    elif dice.random() < 0.05:
        atomic.transfer_on_the_command_line(life, dice)
    elif witness := atomic.transfer(life, dice):
        _erase(life, dice, witness)
    # An open journal would get in the way of an operator who handles a node's files.
    elif life.is_calm and dice.random() < 0.1:
        views.check_running(life, dice.choice(life.cluster.nodes))
    else:
        atomic.read(life, dice.choice(atomic.TEAMS))


VISITS: dict[Callable[[Life, random.Random], None], int] = {
    payments: 3,
    guests: 4,
    meters: 2,
    credits: 3,
    batches: 1,
    orders: 2,
    long_history: 2,
    # The plan adds these to all other traffic.
    atomic_transfers: 0,
}


def keep_visiting(life: Life, visit: Callable[[Life, random.Random], None], seed: int) -> None:
    """Ever less often, so that a slow machine does not get more work because its steps take longer."""
    dice, crowd, began = random.Random(seed), life.crowd, time.monotonic()
    while not crowd.is_over.wait(dice.uniform(0, max(0.12, (time.monotonic() - began - 2) / 5))):
        visit(life, dice)
