"""Holds aggregates, sorted lists and earlier states against the lists that the audits have checked."""

import urllib.parse

from . import books
from .gateway import path_of
from .life import Life
from .model import METERS, Entity


def _totals_and_order(life: Life, kind: str, prefix: str, balances: dict[Entity, int]) -> None:
    least, limit, sign = life.dice.choice([-1_000, 0, 5, 500]), life.dice.choice([1, 3, 10]), life.dice.choice([1, -1])
    chosen = {each.id: value for each, value in balances.items() if each.id.startswith(prefix) and value >= least}
    filters = {"where": f"state->>'balance' >= {least}"} | ({"prefix": prefix} if prefix else {})
    if prefix and life.dice.random() < 0.5:
        pattern = life.dice.choice([f"GLOB '{prefix}*'", f"LIKE '{prefix.upper()}%'"])
        filters = {"where": f"id {pattern} AND {filters['where']}"}
    values = chosen.values()

    path = f"/v1/aggregates/{kind}?sum=balance&min=balance&max=balance&{urllib.parse.urlencode(filters)}"
    totals = life.cluster.get(path)
    expected = {"count": len(values), "sum": sum(values), "min": min(values, default=None)}
    expected["max"] = max(values, default=None)
    life.judge.expect("questions", totals == expected, f"{path} must be {expected}, and is {totals}")

    path = f"/v1/aggregates/{kind}?sum=balance&group-by=substr(id,-1)&{urllib.parse.urlencode(filters)}"
    grouped = life.cluster.get(path)["groups"]
    parts = {key: [value for name, value in chosen.items() if name[-1] == key] for key in {name[-1] for name in chosen}}
    groups = [{"key": key, "count": len(parts[key]), "sum": sum(parts[key])} for key in sorted(parts)]
    life.judge.expect("questions", grouped == groups, f"{path} must be {groups}, and is {grouped}")

    order = {"order-by": "balance asc" if sign == 1 else "balance desc", "limit": limit}
    path = f"/v1/entities/{kind}?{urllib.parse.urlencode(filters | order)}"
    top = [(row["id"], row["state"]["balance"]) for row in life.cluster.get(path)["entities"]]
    first = sorted(chosen.items(), key=lambda each: (sign * each[1], each[0].encode()))[:limit]
    life.judge.expect("questions", top == first, f"{path} must be {first}, and is {top}")


def _earlier_state(life: Life) -> None:
    moment = life.dice.choice(life.moments)
    for entity, balance in life.dice.sample(sorted(moment.balances.items()), min(2, len(moment.balances))):
        path = f"{path_of(entity)}?at={moment.time}"
        found = life.cluster.get(path, unless="history-trimmed" if life.settings.retain else None)
        is_right = found is None or found["state"]["balance"] == balance
        life.judge.expect("questions", is_right, f"{path} must have {balance}, and is {found}")


def check(life: Life) -> dict[Entity, int]:
    """Returns the balances that later audits may ask for."""
    balances = {
        kind: {entity: state["balance"] for entity, state in books.states(life, kind).items()}
        for kind in ("account", "counter")
    }
    # Rates may expire meanwhile.
    for kind, prefixes in (("account", ["", "regular", "guest"]), ("counter", ["meter", "file", "quota"])):
        _totals_and_order(life, kind, life.dice.choice(prefixes), balances[kind])
    if life.moments:
        _earlier_state(life)
    lasting = {each: value for each, value in balances["account"].items() if each.id.startswith(("regular", "probe"))}
    return lasting | {meter: balances["counter"].get(meter, 0) for meter in METERS}
