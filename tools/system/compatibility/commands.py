"""The command line: each option once, twice and empty."""

import json
import shlex
from collections.abc import Iterator
from functools import partial

from .calls import JSON, Call, shape
from .node import Node

# An option's name and two values. The second overrides the first.
SENDING = ["request-id @a @b", "if-revision 7 1"]
READING = ["consistency local linearizable", "at 2999-01-01T00:00:00Z 2020-01-01T00:00:00Z"]
FILTERS = ["prefix b a", "where revision=2 revision=1"]
LIMITS = ["by 1 5", "min 100 0", "max 1 100"]

COMMANDS: dict[str, list[str]] = {
    "counter increment @": [*LIMITS, *SENDING, "expires-in 1d 2d"],
    "counter increment @ --by 5 --max 1": [],
    "counter increment @ --if-revision 7": [],
    "counter set @ 3": SENDING,
    "counter get alice": [*READING, "timeout 100 200"],
    "counter get alice nobody alice": [],
    "counter sum": [*FILTERS, "group-by id revision"],
    "entity send counter @ add '{\"by\":2}' --json": SENDING,
    "entity ask counter alice balance": READING[:1],
    "entity ask counter alice balance '{\"at\":null}'": [],
    "entity get counter alice": READING,
    "entity list counter": [*FILTERS, "select revision+1 balance", "limit 1 2"],
    "entity list counter --limit 3": ["order-by id 'balance desc'"],
    "entity aggregate counter --count": [*FILTERS, "sum revision balance", "min id balance", "max id balance"],
    "entity timers counter @ --json": ["cancel a b"],
    "entity erase counter @ --yes --json": SENDING[:1],
    "entity erase counter --prefix @ --yes --json": ["count 2 1", "where revision=2 revision=1"],
    "entity erase counter --where \"id='@'\" --yes --json": ["prefix @a @"],
    "events list counter alice --json": ["after 0 1", "limit 2 1"],
    "outbox list --json": ["kind other counter"],
    "outbox retry --all --json": ["kind other counter", "handler a b"],
    "consumer list --json": [],
    "journal events --data restored --entity alice --json": ["entity 42 bob"],
    "ledger add @ --by 5": [*LIMITS, "note a b"],
    "ledger reserve @ new --by 5 --json": [*LIMITS, "release-in 1h 2h"],
    "ledger settle @ h --by -2": ["by -1 -2", "note a b"],
    "ledger release @ h": SENDING[:1],
    "ledger balance credit": READING,
    "ledger holds credit --json": [],
    "ledger statement credit --json": ["after 0 1"],
}

# Their values vary, so only the names of the members are compared.
REPORTS: dict[str, list[str]] = {
    "cluster status --json": [],
    "cluster members --json": [],
    "cluster shards --json": [],
    "kinds list --json": [],
    "journal status --json": ["data other restored"],
    "journal verify --from backup --json": [],
    "journal backup --data restored --json": ["to @a.db @b.db"],
    "journal export --from backup --json": ["to @a.jsonl @b.jsonl"],
    "journal restore --from backup --data @ --json": ["shards counter=2 counter=3"],
    "token create t --role read --file @.json --json": ["role read write", "prefix a b", "kind a counter"],
}

SETTINGS = [
    *("name a b", "zone a b", "preferred-zone a b", "shards 2 3", "retain 1000 2000", "log-level debug error"),
    *("checkpoint-entries 1000 2000", "keys-max 100000 200000", "down-after-seconds 20 30", "archive a b"),
]


def calls(node: Node) -> Iterator[Call]:
    for table, perform in ((COMMANDS, _run), (REPORTS, _report)):
        for command, options in table.items():
            endings = ["", *([] if "--json" in command else [" --json"])]
            endings += [ending for option in options for ending in _variants(option)]
            for ending in endings:
                yield Call(f"holdfast {command}{ending}", partial(perform, node, command + ending))
    for setting in SETTINGS:
        for ending in _variants(setting):
            yield Call(f"holdfast node{ending}", partial(_setting, node, shlex.split(ending)))
    yield Call("the names of all commands and options", partial(_interface, node))


def _variants(option: str) -> list[str]:
    name, first, second = map(shlex.quote, shlex.split(option))
    return [f" --{name} {second}", f" --{name} {first} --{name}={second}", f" --{name} ''"]


def _run(node: Node, line: str, own: str) -> JSON:
    words = shlex.split(line.replace("@", own))
    if "@" not in line:
        return node.command(*words)
    node.create(own, line)
    return [node.command(*words), node.balances(own)]


def _report(node: Node, line: str, own: str) -> JSON:
    return shape(node.command(*shlex.split(line.replace("@", own)))[1:])


def _setting(node: Node, words: list[str], _own: str) -> JSON:
    rows = node.command("node", "--data", "unused", "--print-config", "--json", *words)[1:]
    return {"--" + row["setting"]: row for row in rows}[words[0]]


def _interface(node: Node, _own: str) -> JSON:
    def names(command: JSON) -> JSON:
        arguments = command.get("arguments", [])
        options = {"--" + name["name"]: each["kind"] for each in arguments for name in each.get("names", [])}
        return options | {below["commandName"]: names(below) for below in command.get("subcommands", [])}

    return names(json.loads(node.output("--experimental-dump-help"))["command"])
