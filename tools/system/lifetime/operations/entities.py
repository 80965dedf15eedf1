"""Operations on entities, their timers and effects, and their readers."""

import json
import time

from .. import books, claims
from ..audit import await_copies
from ..gateway import Answer
from ..life import Life
from ..model import NEVER_MILLISECONDS, Command, Entity
from ..receiver import GONE, TAKEN
from ..traffic import VETERAN


def wait(life: Life) -> None:
    """The operator does nothing."""
    time.sleep(life.dice.uniform(1, 3))


def erase(life: Life) -> None:
    """Through the command line. The veteran's customers go on meanwhile."""
    account = life.dice.choice([VETERAN, Entity("account", f"leaver{life.customers.number()}-")])
    time.sleep(life.dice.uniform(0, 1))
    deposit = life.customers.begin(account, "deposit", {"cents": 7}, life.customers.new_key())
    answer = life.cluster.operate(
        "entity send", *account, "deposit", json.dumps(deposit.body), "--request-id", deposit.key
    )
    life.customers.conclude(deposit, Answer(200, answer.json))
    # An impatient operator erases again while the nodes still overwrite the entity.
    for wait in [["--no-wait"], []] if life.settings.is_impatient else [[]]:
        sent = time.monotonic()
        erased = life.cluster.operate("entity erase", *account, "--yes", *wait)
        life.customers.note_erasure(account, erased.json, sent)
    life.cluster.operate("entity erasure", *account, "--wait")
    claims.nothing_is_left_of(life, account)


def rebuild(life: Life) -> None:
    kind = life.dice.choice(["account", "account", "order"])
    one = (
        life.dice.sample(life.model.entities(kind), 1) if life.model.entities(kind) and life.dice.random() < 0.5 else []
    )
    words = [kind, *(entity.id for entity in one)]
    if life.settings.retain is None:
        # An entity that is erased, or has had only refusals, has no state.
        may_lack_state = any(life.model.last_erasure(each) or not life.model.history(each) for each in one)

        def problem() -> str | None:
            result = life.cluster.attempt("entity rebuild", *words, *life.cluster.connection(), "--json")
            return None if result.code == 0 or result.error_code == "not-found" else str(result)

        if may_lack_state:
            life.judge.eventually("operations-succeed", problem)
        else:
            life.cluster.operate("entity rebuild", *words)
    else:
        # It may refuse, as events are trimmed. The states must be right in any case.
        life.cluster.attempt("entity rebuild", *words, *life.cluster.connection())


def rebuild_a_read_model(life: Life) -> None:
    if life.has_read_models:
        life.cluster.operate_on_files("projection rebuild", life.dice.choice(["balances", "revenue"]))


def replace_a_consumer(life: Life) -> None:
    """It begins again with the oldest event that is kept."""
    worker = life.dice.choice([worker for worker in life.workers if worker.is_consumer])
    life.crowd.end()
    worker.stop()
    life.cluster.operate("consumer delete", worker.name, is_done=lambda: not worker.is_known())
    worker.begin()


def pause_a_consumer(life: Life) -> None:
    """Its readers must miss nothing of what happens meanwhile."""
    if not life.cluster.is_upgraded:
        return
    worker = life.dice.choice([worker for worker in life.workers if worker.is_consumer])
    life.cluster.operate("consumer pause", worker.name)
    wait(life)
    life.cluster.operate("consumer resume", worker.name)


def _place(life: Life) -> tuple[Entity, int]:
    total = life.customers.number()
    order = Entity("order", f"special{total}-")
    items = [{"sku": "tea", "quantity": 1, "cents": total}]
    life.customers.send(order, "place", {"items": items, "expiresAfterMilliseconds": NEVER_MILLISECONDS})
    return order, total


def _buy(life: Life) -> Command:
    order, total = _place(life)
    return life.customers.send(order, "pay", {"cents": total})


def cancel_a_timer(life: Life) -> None:
    order, total = _place(life)
    began = time.monotonic()
    life.cluster.operate(
        "entity timers", *order, "--cancel", "expiry", is_done=lambda: not books.timers_of(life, order)
    )
    life.model.cancelled[total] = (began, time.monotonic())


def pause_or_resume_effects(life: Life) -> None:
    life.crowd.end()
    life.forbidden_receipts.clear()
    life.cluster.operate("effects resume" if life.is_paused else "effects pause", "receipt")
    life.is_paused = life.are_receipts_held = not life.is_paused
    if life.is_paused:
        # Each node learns it from its own copy of the directory.
        await_copies(life)
        life.forbidden_receipts.add(_buy(life).cents)


def park_and_drop_effects(life: Life) -> None:
    """The receiver gives up on receipts for a while. The operator drops one, and retries the others."""
    if life.is_paused:
        pause_or_resume_effects(life)
    life.are_receipts_held, began = True, time.monotonic()
    life.crowd.await_trouble()
    life.judge.note("# The webhook's receiver answers 410.")
    life.receiver.statuses = [GONE]
    payment = _buy(life)

    def parked() -> list[str]:
        items = life.cluster.get("/v1/outbox?kind=order&parked=true")["items"]
        return [item["id"] for item in items if item["entity"] == payment.entity.id]

    life.judge.eventually("receipts", lambda: None if parked() else f"the receipt of {payment} is not parked")
    life.cluster.operate("outbox drop", parked()[0], "--yes", is_done=lambda: not parked())
    life.model.receipts_waived.add(payment.cents)
    life.forbidden_receipts.add(payment.cents)
    life.judge.note("# The webhook's receiver answers 204.")
    life.receiver.statuses = [TAKEN]

    def retry() -> str | None:
        """A 410 may still be on its way to the log."""
        life.cluster.operate("outbox retry", "--all")
        return books.receipts(life) if life.crowd.is_over.is_set() else None

    retry()
    life.crowd.end()
    life.model.waive_receipts_erased_since(began)
    life.judge.eventually("receipts", retry)
    life.are_receipts_held = False
