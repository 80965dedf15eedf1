"""Lives one plan, in the folder of this process: `python3 -m lifetime.living PATIENCE [IGNORED-CLAIM…]`."""

import functools
import os
import random
import shlex
import sys
import threading
import time
import traceback
from pathlib import Path

from . import archive, claims
from .audit import audit, audit_followers, last_audit
from .chores import CHORES, do_chore, set_key_window
from .life import Crowd, Life
from .model import CLOSED, Entity
from .operations import CALM, OPERATIONS, UNTROUBLED
from .operations.copies import check_backups
from .operations.entities import pause_or_resume_effects
from .plan import Plan, Repertoire, Step
from .processes import in_background, shell
from .traffic import VISITS, keep_visiting
from .troubles import TROUBLES
from .verdict import Judge

REPERTOIRE = Repertoire(
    operations={each.__name__: weight for each, weight in OPERATIONS.items()},
    traffic={each.__name__: weight for each, weight in VISITS.items()},
    troubles={each.__name__: weight for each, weight in TROUBLES.items()},
    chores={each.__name__: weight for each, weight in CHORES.items()},
)
CUSTOMERS_OF_EACH_KIND = 2
STEP_SECONDS_MIN = 1.0


def found(life: Life) -> None:
    cluster, settings = life.cluster, life.settings
    variables = {
        "HOLDFAST_BANK_COUNTERS": "1",
        "HOLDFAST_EXAMPLES_WEBHOOK": life.receiver.url,
        "HOLDFAST_EXAMPLES_READ_MODELS": "models" if life.has_read_models else "",
    }
    if settings.has_small_steps:
        variables["HOLDFAST_SMALL_STEPS"] = "1"
    if not settings.begins_with_tags:
        variables["HOLDFAST_KINDS_WITHOUT_TAGS"] = "1"
    life.judge.note(shlex.join(["export", *(f"{name}={value}" for name, value in variables.items())]))
    os.environ.update(variables)
    if settings.archiver:
        archive.prepare(life, is_by_nodes=settings.archiver == "nodes")
    for _ in range(settings.nodes):
        cluster.nodes = [*cluster.nodes, cluster.new_node()]
    for node in cluster.nodes:
        if settings.is_founded_together:
            cluster.start(node, "--found", seeds=cluster.nodes)
        else:
            cluster.start(node, seeds=[] if node is cluster.nodes[0] else cluster.nodes[:1])
    in_background(lambda: claims.watch_processes(life))
    in_background(lambda: archive.keep_supervising(life))
    if "web" in settings.workers:
        shell(
            life.judge,
            shlex.join(cluster.line("client", "python", program=cluster.program(bank_version=2))) + " >bank.py",
        )
    for node in cluster.nodes:
        cluster.await_ready(node)
    archive.begin(life)
    for worker in life.workers:
        worker.begin()
    if settings.key_window and cluster.is_upgraded:
        set_key_window(life, "counter", settings.key_window)
    life.customers.send(Entity("account", CLOSED), "close", {})
    while len(life.probes) < settings.shards:
        account = Entity("account", f"probe{life.customers.number()}")
        if receipt := life.customers.send(account, "deposit", {"cents": 1}).receipt:
            life.probes.setdefault(receipt.shard, account)
    audit(life)


def take(life: Life, step: Step) -> None:
    [operation] = [each for each in OPERATIONS if each.__name__ == step.operation]
    troubles = [each for each in TROUBLES if each.__name__ == step.trouble and operation not in UNTROUBLED]
    visits = [each for each in VISITS if each.__name__ in step.traffic] * CUSTOMERS_OF_EACH_KIND
    life.dice, life.crowd, life.is_troubled = random.Random(step.seed), Crowd(), bool(troubles)
    life.is_calm = operation in CALM and not troubles
    began = time.monotonic()
    for number, visit in enumerate(visits):
        life.crowd.customers.append(
            in_background(functools.partial(keep_visiting, life, visit, step.seed + number + 1))
        )
    for chore in [each for each in CHORES if each.__name__ == step.chore]:
        life.crowd.customers.append(in_background(functools.partial(do_chore, life, chore, step.seed - 2)))
    for trouble in troubles:
        life.crowd.trouble = in_background(functools.partial(trouble, life, random.Random(step.seed - 1)))
    time.sleep(0.2)
    operation(life)
    if visits:
        life.crowd.is_over.wait(began + STEP_SECONDS_MIN - time.monotonic())
    audit(life)
    check_backups(life)
    if life.dice.random() < 0.15:
        audit_followers(life)


def live(judge: Judge, plan: Plan) -> None:
    life = Life(judge, plan.settings)
    found(life)
    for judge.step, step in enumerate(plan.steps, 1):
        judge.note(f"\n# Step {judge.step}: {step}")
        take(life, step)
    judge.note("\n# The end")
    if life.is_paused:
        pause_or_resume_effects(life)
    last_audit(life)


def main() -> None:
    judge = Judge(Path.cwd(), float(sys.argv[1]), sys.argv[2:])

    def fail(error: BaseException | None) -> None:
        judge.fail("test-works", "".join(traceback.format_exception(error)))

    threading.excepthook = lambda thrown: fail(thrown.exc_value)
    sys.excepthook = lambda _type, error, _trace: fail(error)
    # Standard input is a pipe from the parent, so the life ends with it.
    in_background(lambda: os.read(0, 1) or judge.fail("test-works", "interrupted"))
    live(judge, Plan.from_json(Path("plan.json").read_text()))
    judge.end()


if __name__ == "__main__":
    main()
