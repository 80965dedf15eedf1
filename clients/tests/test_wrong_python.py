"""Every public method of the Python clients, called with wrong arguments."""

import asyncio
import importlib.util
import inspect
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from datetime import UTC, datetime
from typing import Any

import holdfast
import pytest
from wrong_arguments import AS_STRING, NOTHING, OMITTED, REJECTED, RIGHT, Role, Table, mistakes

WRONG_VALUES = {
    "None": "None",
    "empty": '""',
    "word": '"word"',
    "number": "7",
    "nan": 'float("nan")',
    "False": "False",
    "True": "True",
    "list": "[]",
    "dict": "{}",
    "function": "(lambda: 7)",
    "time": "NOW",
}
# JSON has a form for these, so the node checks their type.
NO_NUMBER = "empty word False True list dict"
NO_STRING = "number False True list dict"
NO_OBJECT = "empty word number False True list"

ROLES = {
    "id": Role('"a:@t"', {RIGHT: "word", AS_STRING: "number", REJECTED: "empty"}),
    # A missing amount or body is left to the node, so that it does not stop the rest of a batch.
    "amount": Role("5", {RIGHT: "number", REJECTED: f"{NO_NUMBER} None"}),
    "field": Role("5", {RIGHT: "number", REJECTED: f"{NO_NUMBER} None"}),
    "estimate": Role("-5", {RIGHT: "number"}),
    "period": Role('"day"', {OMITTED: "None", REJECTED: f"{NO_STRING} empty word"}),
    "addNote": Role('"n"', {RIGHT: "word empty", OMITTED: "None", REJECTED: NO_STRING}),
    "atomic": Role("True", {"True": "word number nan True function time"}),
    "cost": Role("4", {RIGHT: "number"}),
    "costs": Role("4", {RIGHT: "number"}),
    "receiver": Role('"b"', {RIGHT: "word", REJECTED: f"{NO_STRING} empty None"}),
    "holdReceiver": Role('"b"', {RIGHT: "word", AS_STRING: "number", REJECTED: "empty"}),
    "limit": Role("9", {RIGHT: "number", OMITTED: "None", REJECTED: NO_NUMBER}),
    "releaseIn": Role("9", {RIGHT: "number", OMITTED: "None", REJECTED: "empty False True list dict"}),
    "byBody": Role('{"by": 5}', {RIGHT: "number", REJECTED: f"{NO_NUMBER} None"}),
    "toBody": Role('{"to": 5}', {RIGHT: "number", REJECTED: f"{NO_NUMBER} None"}),
    "secondBody": Role("None", {RIGHT: "None"}),
    "reserveBody": Role('{"hold": "h", "by": 5}', {REJECTED: f"{NO_OBJECT} dict None"}),
    "releaseBody": Role('{"hold": "h"}', {REJECTED: f"{NO_OBJECT} dict None"}),
    "hold": Role('"h"', {RIGHT: "word", REJECTED: f"{NO_STRING} empty None"}),
    # The signature of a query that needs no field has always allowed None.
    "queryBody": Role("{}", {RIGHT: "dict", "{}": "None"}),
    "flag": Role("False", {"True": "word number nan True function time", "False": "None empty False list dict"}),
    "key": Role('"k"', {RIGHT: "word", AS_STRING: "number", OMITTED: "None"}),
    "preparedKey": Role('"k"', {RIGHT: "word", AS_STRING: "number", OMITTED: "None", REJECTED: "empty list dict"}),
    "ifRevision": Role("3", {RIGHT: "number", OMITTED: "None", REJECTED: f"{NO_NUMBER} nan function time"}),
    "preparedRevision": Role("3", {RIGHT: "number", OMITTED: "None", REJECTED: NO_NUMBER}),
    "wait": Role("3", {RIGHT: "number", OMITTED: "None"}),
    "holdWait": Role("3", {RIGHT: "number", OMITTED: "None False True"}),
    "note": Role('"n"', {RIGHT: " ".join(WRONG_VALUES)}),
    "at": Role("NOW", {RIGHT: "time", OMITTED: "None", REJECTED: "word number False True"}),
    "revision": Role("0", {RIGHT: "number", OMITTED: "None", REJECTED: "word False True time"}),
    "after": Role("0", {RIGHT: "number", OMITTED: "None empty", REJECTED: "word False True time"}),
    "position": Role('"now"', {OMITTED: "None", REJECTED: f"{NO_STRING} empty word"}),
    "types": Role('["incremented"]', {OMITTED: "empty list dict", '["word"]': "word"}),
    "count": Role("9", {RIGHT: "number", OMITTED: "None"}),
    "filter": Role('"true"', {RIGHT: "word", AS_STRING: "number True False time", OMITTED: "None empty"}),
    "tag": Role('"@a"', {OMITTED: "None", REJECTED: "empty word number False True time"}),
    "expression": Role('"balance"', {RIGHT: "word", AS_STRING: "number True False time", OMITTED: "None empty"}),
    # Without a value, `select` lists the states.
    "selection": Role('"balance"', {RIGHT: "word empty", AS_STRING: "number True False time", '""': "None"}),
    "params": Role("{}", {OMITTED: "None empty False list dict"}),
    "requests": Role("[counter.prepare.add(1)]", {NOTHING: "empty list dict"}),
    "atomicRequests": Role("[counter.prepare.add(1)]"),
    "request": Role("counter.prepare.add(1)"),
    "estimates": Role('{"a:@t": {"by": -5}}'),
    "setting": Role("9", {RIGHT: "number", OMITTED: "None"}),
}

SEND = "<key key> <ifRevision if_revision> <wait wait> <stray>"
PREPARE = "<preparedKey key> <preparedRevision if_revision> <stray>"
LIMITS = "<limit min> <limit max>"
WINDOWS = [f"<amount>, {LIMITS} <limit expires_in>", "5, max=9, <period per>"]
LIST = "<filter where> <filter prefix> <tag tag> <params params>"
ALSO = "also=[dict(<receiver id> <field by>)],"

# The forms of each command's amount or body.
COMMANDS = {
    "counter.increment": [
        "<amount>,",
        *WINDOWS,
        "<amount by>",
        "<byBody body>",
        "5, <secondBody body>",
        "dict(<field by> <stray>),",
    ],
    "counter.add": [
        *WINDOWS,
        "<byBody body>",
        "5, <secondBody body>",
        f"dict(<field by> {LIMITS} <limit expiresIn> <stray>),",
        "dict(by=5, <stray>), min=1, max=9,",
    ],
    "counter.set": ["<amount to>", "<toBody body>", "5, <secondBody body>", "dict(<field to> <stray>),"],
    "ledger.add": [*WINDOWS, "<byBody body>", "5, <addNote note>", f"dict(<field by> {LIMITS} {ALSO} <stray>),"],
    "ledger.increment": [*WINDOWS, "<byBody body>", "5, <addNote note>"],
    "ledger.reserve": ["<reserveBody body>", f"dict(<hold hold> <field by> {LIMITS} <limit releaseIn> <stray>),"],
    "ledger.settle": ["<reserveBody body>", f"dict(<hold hold> <field by> {ALSO} <stray>),"],
    "ledger.release": ["<releaseBody body>", "dict(<hold hold> <stray>),"],
}
RIGHT_BODIES = dict.fromkeys(COMMANDS, "5,") | {
    "ledger.reserve": 'dict(hold="h", by=5),',
    "ledger.settle": 'dict(hold="h", by=5),',
    "ledger.release": 'dict(hold="h"),',
}
QUERIES = ["counter.balance", "ledger.balance", "ledger.holds", "ledger.undelivered", "ledger.attempts"]


def prepared(method: str) -> str:
    return method.replace(".", ".prepare.")


def in_requests(call: str) -> list[str]:
    return [f"client.batch([{call}])", f"client.atomic([{call}])"]


def forms() -> dict[str, list[str]]:
    table: dict[str, list[str]] = {}
    for method, firsts in COMMANDS.items():
        right = RIGHT_BODIES[method]
        table[method] = [f"{method}({right} {SEND})", *(f"{method}({first})" for first in firsts)]
        table[prepared(method)] = [form for first in firsts for form in in_requests(f"{prepared(method)}({first})")]
        table[prepared(method)] += [f"client.batch([{prepared(method)}({right} {PREPARE})])"]
    for method in QUERIES:
        table[method] = [f"{method}(<queryBody body> <flag is_local> <stray>)", f"{method}(dict(<stray>))"]
        table[prepared(method)] = in_requests(f"{prepared(method)}(<queryBody body> <stray>)")
    for name in ("counter", "ledger"):
        table[f"{name}.get"] = [f"{name}.get(<flag is_local> <stray>)"]
        table[f"{name}.ttl"] = [f"{name}.ttl(<stray>)"]
        table[f"{name}.prepare.get"] = in_requests(f"{name}.prepare.get(<stray>)")
        kind = f"client.{name}"
        table[kind] = [f"{kind}(<id>).erase()", f"{kind}(<id>, <stray>).state()"]
        table[kind] += in_requests(f"{kind}(<id>).prepare.balance()")
        table[f"{name}.state"] = [
            f"{name}.state(<at at> <flag is_local>)",
            f"{name}.state(<revision revision> <stray>)",
        ]
        table[f"{name}.events"] = [f"{name}.events(<after after> <stray>)"]
        table[f"{name}.erase"] = [f"{name}.erase(<key key> <stray>)"]
        for method, value in (("entities", ""), ("select", "<selection value>")):
            table[f"{kind}.{method}"] = [
                f"{kind}.{method}({value} {LIST} <count limit> <stray>)",
                f"{kind}.{method}({value} <expression order_by> limit=1)",
            ]
        values = " ".join(f"<expression {each}>" for each in ("sum", "min", "max", "group_by"))
        table[f"{kind}.aggregate"] = [f"{kind}.aggregate({LIST} {values} <stray>)"]
        for feed in ("events", "follow"):
            table[f"{kind}.{feed}"] = [f"{kind}.{feed}(<position after> <stray>)"]
            table[f"{kind}.{feed}"] += [f"client.counter.{feed}(<types types>)"]
    for method in ("client.reserve", "client.open_reservation"):
        options = "<key key> <releaseIn release_in> <holdWait wait> <note note> <flag strict> <atomic atomic> <stray>"
        table[method] = [f"{method}(<estimates estimates> {options})"]
        estimates = f"{{<id>: dict(<estimate by> {LIMITS} <stray>)}}"
        table[method] += [f"{method}({estimates})"]
    table["client.batch"] = ["client.batch(<requests requests> <wait wait> <stray>)", "client.batch([<request>])"]
    table["client.atomic"] = ["client.atomic(<atomicRequests requests> <key key> <wait wait> <stray>)"]
    table["client.atomic"] += ["client.atomic([<request>])"]
    table["hold.cost"] = ["settled(client, <costs cost>)", "settled(client, cost=dict(<cost a>))"]
    table["hold.also"] = ["settled(client, cost=1, also=[dict(<holdReceiver id> <field by>)])"]
    table["client.__init__"] = ['connected(<setting timeout> <setting connections_max> <stray>).counter("a").get()']
    return table


TABLE = Table(
    forms(),
    ROLES,
    WRONG_VALUES,
    strays=["min", "max", "limit", "expiresIn", "expires_in", "releaseIn", "at", "ifRevision", "idempotencyKey"],
    named=lambda name, value: f"{name}={value}",
    to_string="str",
)
# These take no argument that could be wrong. A note may be anything.
WITHOUT_ARGUMENTS = {
    "client.close",
    "hold.settle",
    "hold.release",
    "hold.state",
    "hold.name",
    "hold.receipt",
    "hold.note",
}


@pytest.fixture(scope="module", params=["Client", "AsyncClient", "generated"])
def client_type(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Any:
    if request.param != "generated":
        return getattr(holdfast, request.param)
    file = tmp_path_factory.mktemp("generated") / "generated.py"
    file.write_bytes(subprocess.check_output([request.config.getoption("--holdfast-program"), "client", "python"]))
    specification = importlib.util.spec_from_file_location("generated", file)
    assert specification and specification.loader
    sys.modules["generated"] = module = importlib.util.module_from_spec(specification)
    specification.loader.exec_module(module)
    return module.Client


async def finish(result: Any) -> Any:
    """Runs a call of either client to its end."""
    if inspect.isawaitable(result):
        return await result
    if isinstance(result, AsyncIterator):
        return [each async for each in result]
    if hasattr(result, "gen") and hasattr(result, "__aenter__"):
        async with result as hold:
            hold.cost = 1
            return None
    if hasattr(result, "gen"):
        with result as hold:
            hold.cost = 1
            return None
    return list(result) if isinstance(result, Iterator) else result


async def settled(client: Any, **fields: Any) -> None:
    hold = await finish(client.open_reservation({"a": {"by": -5}}))
    for name, value in fields.items():
        setattr(hold, name, value)
    await finish(hold.settle())


async def has_raised(client_type: Any, source: str, url: str) -> bool:
    clients = []

    def connected(**options: Any) -> Any:
        clients.append(client_type(url, **options))
        return clients[-1]

    client = connected()
    names = {"client": client, "counter": client.counter("a:@t"), "ledger": client.ledger("a:@t")}
    code = compile(source, "case", "eval")
    try:
        now = datetime(2020, 1, 1, tzinfo=UTC)
        await finish(eval(code, names | {"connected": connected, "settled": settled, "NOW": now}))
    except Exception:
        return True
    finally:
        for each in clients:
            await finish(getattr(each, "aclose", None) and each.aclose() or each.close())
    return False


def test_a_wrong_argument_has_only_its_listed_effect(client_type: Any, url: str) -> None:
    async def run(sources: list[str], mock: str) -> list[bool]:
        return [await has_raised(client_type, source, f"{mock}/{number}") for number, source in enumerate(sources)]

    found = mistakes(TABLE, lambda sources, mock: asyncio.run(run(sources, mock)), url)
    assert not found, "\n".join(found)


def test_the_table_has_every_public_method_and_parameter(client_type: Any, url: str) -> None:
    async def owners() -> dict[str, Any]:
        client = client_type(url)
        hold = await finish(client.open_reservation({"methods": {"by": 1}}))
        await finish(hold.release())
        await finish(client.close())
        found = {"client": client, "hold": hold}
        for name in ("counter", "ledger"):
            kind = getattr(client, name)
            found |= {f"client.{name}": kind, name: kind("a"), f"{name}.prepare": kind("a").prepare}
        return found

    members = {
        f"{path}.{name}": getattr(owner, name)
        for path, owner in asyncio.run(owners()).items()
        for name in dir(owner)
        if not name.startswith("_") and name not in ("prepare", "aclose")
    }
    assert members.keys() | {"client.__init__"} == TABLE.forms.keys() | WITHOUT_ARGUMENTS
    for path, member in members.items():
        for name in inspect.signature(member).parameters if inspect.ismethod(member) else []:
            is_covered = any(f" {name}>" in form for form in TABLE.forms[path])
            assert is_covered or name == "filters" or (name == "by" and "(<amount>" in "".join(TABLE.forms[path])), (
                path,
                name,
            )
