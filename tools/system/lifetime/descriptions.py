"""Asks about one thing in several ways. Each function returns the answers, which must be equal."""

from collections.abc import Callable
from typing import Any

from . import books
from .cluster import query
from .gateway import path_of
from .life import Life
from .model import METERS

Answers = dict[str, Any]


def _only(lines: list[Any], *names: str) -> list[tuple[Any, ...]]:
    return [tuple(line.get(name) for name in names) for line in lines]


def members(life: Life) -> Answers:
    names = ("node", "name", "address", "status", "zone", "replicas")
    return {
        "cluster status": _only(life.cluster.look("cluster status").json["members"], *names),
        "cluster members": _only(life.cluster.look("cluster members").lines, *names),
        "GET /v1/cluster": _only(life.cluster.status()["members"], *names),
    }


def replicas(life: Life) -> Answers:
    shards = [shard for shard in life.cluster.look("cluster shards").lines if shard["shard"] != "directory"]
    node = life.dice.choice(life.cluster.nodes)
    number = life.cluster.number(node)
    held = life.cluster.run("journal status", "--data", node.folder, "--json").json["shards"]
    return {
        "cluster shards": sorted(shard["shard"] for shard in shards if number in shard["voters"]),
        "journal status": sorted(shard["shard"] for shard in held if shard["shard"] != "directory"),
    }


def log_extents(life: Life) -> Answers:
    node = life.dice.choice(life.cluster.nodes)
    lines = life.cluster.run("journal retention", "--data", node.folder, "--json").lines
    rows = query(node.journal, "SELECT shard, first_index, last_index FROM shard_status")
    return {
        "journal retention": sorted(each for each in _only(lines, "shard", "first", "last") if "account" in each[0]),
        "sqlite3": sorted(row for row in rows if "account" in row[0]),
    }


def one_balance(life: Life) -> Answers:
    account = life.dice.choice(sorted(books.states(life, "account")))
    listed = life.cluster.look("entity list", "account", "--prefix", account.id).lines
    local = life.cluster.get(f"{path_of(account)}?consistency=local")
    return {
        "entity get": life.cluster.look("entity get", *account).json["state"]["balance"],
        "entity ask": life.cluster.look("entity ask", *account, "balance").json["reply"],
        "entity list": next((line["state"]["balance"] for line in listed if line["id"] == account.id), None),
        "a local read": local["state"]["balance"],
    }


def counter_sums(life: Life) -> Answers:
    if not life.cluster.is_upgraded:
        return {}
    meters = [meter.id for meter in METERS]
    prefix = ("--prefix", "meter")
    return {
        "the list": sum(each["balance"] for meter, each in books.states(life, "counter").items() if meter in METERS),
        "counter get": sum(line["value"] for line in life.cluster.look("counter get", *meters).lines),
        "counter sum": life.cluster.look("counter sum", *prefix).json["sum"],
        "counter list": sum(line["balance"] for line in life.cluster.look("counter list", *prefix).lines),
        "entity aggregate": life.cluster.look("entity aggregate", "counter", "--sum", "balance", *prefix).json["sum"],
    }


def counter_history(life: Life) -> Answers:
    """Each balance is stored in its own entry, so it is independent of the sum of the amounts."""
    meters = sorted(meter.id for meter in books.states(life, "counter") if meter in METERS)
    if not life.cluster.is_upgraded or not meters:
        return {}
    meter = life.dice.choice(meters)
    lines = life.cluster.look("counter history", meter).lines
    balance = life.cluster.look("counter get", meter).json["value"]
    from_state = []
    for line in reversed(lines):
        from_state.append(balance)
        balance -= line["amount"]
    return {"counter history": [line["balance"] for line in reversed(lines)], "the state and the amounts": from_state}


def meter_expiry(life: Life) -> Answers:
    """A meter may share its shard with rate limits, but has no expiry of its own."""
    if not life.cluster.is_upgraded:
        return {}
    return {"counter ttl": life.cluster.look("counter ttl", life.dice.choice(METERS).id).json["ttl"], "the model": None}


def one_history(life: Life) -> Answers:
    if life.settings.retain is not None:
        return {}
    shard, account = life.dice.choice(sorted(life.probes.items()))
    voters = next(each["voters"] for each in life.cluster.status()["shards"] if each["shard"] == shard)
    node = next(node for node in life.cluster.nodes if life.cluster.number(node) in voters)
    stored = life.cluster.run("journal events", "--data", node.folder, "--entity", "/".join(account), "--json").lines
    names = ("revision", "index", "requestID", "recordedAt")
    return {
        "events list": _only(life.cluster.look("events list", *account).lines, *names),
        "journal events": _only(stored, *names),
        "the feed": _only([event for event in books.feed(life, "account") if event["id"] == account.id], *names),
    }


def consumers(life: Life) -> Answers:
    return {
        "consumer list": sorted(_only(life.cluster.look("consumer list").lines, "name", "kind")),
        "the workers": sorted((worker.name, worker.kind) for worker in life.workers if worker.is_consumer),
    }


def waiting_effects(life: Life) -> Answers:
    return {
        "effects list": life.cluster.look("effects list").json["waiting"],
        "outbox list": len(life.cluster.look("outbox list", "--kind", "order").lines),
    }


def versions(life: Life) -> Answers:
    [kind] = [kind for kind in life.cluster.look("kinds list").lines if kind["kind"] == "account"]
    return {
        "the programs": {life.cluster.bank_version},
        "kinds list, for members": {member["version"] for member in kind["members"]},
        "kinds list, for shards": {shard["version"] for shard in kind["shards"]},
    }


def acts(life: Life) -> Answers:
    return {"cluster log": life.cluster.look("cluster log").lines, "HTTP": life.cluster.get("/v1/cluster/log")["acts"]}


def health(life: Life) -> Answers:
    """Paused effects are a problem; so are two zones. Both must say so, or neither."""
    doctor = life.cluster.run("doctor", *life.cluster.connection(), "--json")
    failed = [check for line in doctor.lines for check in line["checks"] if not check["well"]]
    # The life's own switch is a problem of the doctor's environment, not of the cluster.
    switches = ("HOLDFAST_SMALL_STEPS", "HOLDFAST_KINDS_WITHOUT_TAGS")
    found = {check["check"] for check in failed if not any(name in check["message"] for name in switches)}
    problems = {problem["name"] for problem in life.cluster.status()["problems"]}
    return {"doctor finds problems": bool(found), "GET /v1/cluster has problems": bool(problems)}


def read_models(life: Life) -> Answers:
    if not life.has_read_models:
        return {}
    return {
        "projection list": sorted(_only(life.cluster.look("projection list").lines, "name", "state")),
        "the program": [("balances", "follows"), ("revenue", "follows")],
    }


DESCRIPTIONS: list[Callable[[Life], Answers]] = [
    members,
    replicas,
    log_extents,
    one_balance,
    counter_sums,
    counter_history,
    meter_expiry,
    one_history,
    consumers,
    waiting_effects,
    versions,
    acts,
    health,
    read_models,
]


def difference(life: Life, description: Callable[[Life], Answers]) -> str | None:
    """The answers are not of one moment, so only a lasting difference counts."""
    answers = description(life)
    if all(answer == next(iter(answers.values())) for answer in answers.values()):
        return None
    return "; ".join(f"{source}: {str(answer)[:400]}" for source, answer in answers.items())
