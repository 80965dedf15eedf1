"""What a colleague does with the command line while the operator works: load files, erase many, set key windows."""

import json
import math
import random
import signal
import time
from collections.abc import Callable
from pathlib import Path

from harness.waiting import attempts

from .cluster import IN_DOUBT, PENDING, REFUSED, UNAVAILABLE, USAGE
from .gateway import Answer
from .ledgers import charge_on_the_command_line
from .life import Life
from .model import METERS, Entity, KeyWindow, Load
from .plan import KEY_WINDOWS
from .processes import Interruption, Result

Chore = Callable[[Life, random.Random], None]


def _until_decided(life: Life, attempt: Callable[[], Result]) -> Result:
    for _ in attempts(life.judge.patience, pause=0.2):
        if (result := attempt()).code not in (UNAVAILABLE, IN_DOUBT, -signal.SIGKILL):
            return result
    return life.judge.fail("operations-succeed", str(result))


def _write_a_file(life: Life, dice: random.Random) -> Load:
    """Many of its lines are equal. Those in JSON are `add` commands, some of which must be refused."""
    name, is_json, has_keys = f"file{life.customers.number()}", dice.random() < 0.4, dice.random() < 0.5
    rows: list[dict[str, object]] = []
    amounts, refused = dict[Entity, list[int]](), 0
    for number in range(dice.choice([20, 200, 1_500])):
        counter, amount = Entity("counter", f"{name}-{dice.randrange(8)}-"), dice.randint(1, 3)
        rows.append({"id": counter.id, "by": amount} | ({"key": f"line{number}"} if has_keys else {}))
        if is_json and dice.random() < 0.02:
            rows[-1]["max"], refused = 0, refused + 1
        else:
            amounts.setdefault(counter, []).append(amount)
    load = Load(f"{name}.{'jsonl' if is_json else 'csv'}", f"{name}-", len(rows), refused, amounts)
    table = [",".join(rows[0]), *(",".join(map(str, row.values())) for row in rows)]
    Path(load.path).write_text("\n".join(map(json.dumps, rows) if is_json else table) + "\n")
    life.model.loads.append(load)
    return load


def _load(life: Life, load: Load, interruption: Interruption | None = None) -> Result:
    words = (load.path, *life.cluster.connection(), "--json")
    if load.path.endswith(".csv"):
        return life.cluster.run("counter load", *words, interruption=interruption)
    return life.cluster.run("entity load", "counter", "add", *words, interruption=interruption)


def _load_to_the_end(life: Life, load: Load) -> None:
    result = _until_decided(life, lambda: _load(life, load))
    if result.code not in (0, REFUSED) or not result.output:
        life.judge.fail("loads", str(result))
    said, is_again = result.json, load.finished < math.inf
    is_true = said["lines"] == said["applied"] + said["repeated"] + said["refused"] == load.lines
    # After a restore or recovery, the loader may send the whole file again. An erased counter then refuses its lines.
    erased = sum(len(load.amounts[counter]) for counter in load.erased) if load.is_rewound else 0
    is_true &= said["refused"] in (load.refused, load.refused + erased) and bool(result.code) == bool(said["refused"])
    is_true &= not (is_again and said["applied"])
    facts = f"{load.lines} lines, {load.refused} of them to be refused{', and was loaded before' * is_again}"
    life.judge.expect("loads", is_true, f"{load.path} has {facts}; {result}")
    load.finished = min(load.finished, time.monotonic())


def complete_loads(life: Life) -> None:
    """Those of which a restore may have undone some lines."""
    for load in life.model.loads:
        if load.finished == math.inf:
            _load_to_the_end(life, load)


def load_a_file(life: Life, dice: random.Random) -> None:
    """The loader is killed or paused on the way. Then any file is loaded again."""
    load = _write_a_file(life, dice)
    for _ in range(dice.randint(0, 2)):
        _load(life, load, Interruption(dice.uniform(0.1, dice.choice([0.3, 0.8])), dice.choice([None, None, 1])))
    _load_to_the_end(life, load)
    _load_to_the_end(life, dice.choice(life.model.loads))


def erase_many(life: Life, dice: random.Random) -> None:
    load = _write_a_file(life, dice)
    _load_to_the_end(life, load)
    least = sum(dice.choice(list(load.amounts.values())))
    load.finished, load.erased = math.inf, [counter for counter, each in load.amounts.items() if sum(each) >= least]
    words = ("counter", "--prefix", load.prefix, "--where", "state->>'balance' >= :n", "--param", f"n:={least}")
    attempts: list[Result] = []

    def attempt(*more: str) -> Result:
        attempts.append(life.cluster.run("entity erase", *words, *more, *life.cluster.connection(), "--json"))
        return attempts[-1]

    asked = _until_decided(life, attempt)
    life.judge.expect("erasing-many", asked.code == USAGE, f"without --yes, {asked}")
    attempts.clear()
    result = _until_decided(life, lambda: attempt("--yes"))
    is_true = result.code in (0, PENDING) and result.json["counted"] == result.json["erased"]
    is_true = is_true and (len(attempts) > 1 or result.json["erased"] == len(load.erased))
    life.judge.expect("erasing-many", is_true, f"{len(load.erased)} counters match, and {result}")
    load.finished = time.monotonic()


def set_key_window(life: Life, kind: str, text: str) -> None:
    window = KeyWindow(KEY_WINDOWS[text], time.monotonic())
    life.model.key_windows[kind].append(window)
    life.cluster.look("kinds set", kind, "--remember-keys", text)
    window.finished = time.monotonic()


def change_a_key_window(life: Life, dice: random.Random) -> None:
    set_key_window(life, dice.choice(["counter", "counter", "account"]), dice.choice(list(KEY_WINDOWS)))


def correct_a_meter(life: Life, dice: random.Random) -> None:
    meter, customers = dice.choice(METERS), life.customers
    reset = customers.begin(meter, "set", {"to": dice.randint(-9, 9)}, customers.new_key())
    said = life.cluster.look("counter set", meter.id, reset.body["to"], "--request-id", reset.key)
    customers.conclude(reset, Answer(200, {**said.json, "reply": said.json["value"]}))
    step = customers.begin(meter, "add", {"by": 1, "max": 10**9}, customers.new_key())
    said = life.cluster.look("counter increment", meter.id, "--max", step.body["max"], "--request-id", step.key)
    customers.conclude(step, Answer(200, {**said.json, "reply": said.json["value"]}))
    customers.repeat(step)


CHORES: dict[Chore, int] = {
    load_a_file: 4,
    erase_many: 2,
    change_a_key_window: 2,
    correct_a_meter: 1,
    charge_on_the_command_line: 1,
}


def do_chore(life: Life, chore: Chore, seed: int) -> None:
    """All of them need a cluster that is finalized."""
    dice = random.Random(seed)
    time.sleep(dice.uniform(0, 0.8))
    if life.cluster.is_upgraded:
        chore(life, dice)
