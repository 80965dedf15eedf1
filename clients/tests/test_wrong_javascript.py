"""Every public method of the TypeScript client, called from plain JavaScript with wrong arguments."""

import json
import subprocess
from pathlib import Path

import pytest
from drivers import ANSWER_SECONDS, APPLICATION
from wrong_arguments import AS_STRING, NOTHING, OMITTED, REJECTED, RIGHT, Role, Table, mistakes

WRONG_VALUES = {
    "undefined": "undefined",
    "null": "null",
    "empty": '""',
    "word": '"word"',
    "number": "7",
    "NaN": "NaN",
    "false": "false",
    "true": "true",
    "array": "[]",
    "object": "{}",
    "function": "() => 7",
    "promise": "Promise.resolve(7)",
    "date": "new Date(0)",
    "map": 'new Map([["max", 7]])',
}
# JSON has a form for these, so the node checks their type.
NO_NUMBER = "empty word false true array object date"
NO_STRING = "number false true array object"
NO_OBJECT = "empty word number false true array date"

ROLES = {
    "id": Role('"a:@t"', {RIGHT: "word date", AS_STRING: "number false true", REJECTED: "empty array"}),
    # JavaScript converts it before the client sees it.
    "objectKey": Role('"a:@t"', {RIGHT: " ".join(WRONG_VALUES.keys() - {"undefined"})}),
    "increment": Role("5", {RIGHT: "number", REJECTED: f"{NO_NUMBER}"}),
    # A missing amount or body is left to the node, so that it does not stop the rest of a batch.
    "amount": Role("5", {RIGHT: "number", REJECTED: f"{NO_NUMBER} undefined null"}),
    "field": Role("5", {RIGHT: "number", REJECTED: f"{NO_NUMBER} undefined null"}),
    "estimate": Role("-5", {RIGHT: "number", REJECTED: f"{NO_NUMBER}"}),
    "cost": Role("4", {RIGHT: "number"}),
    "period": Role('"day"', {OMITTED: "undefined null", REJECTED: f"{NO_STRING} empty word date"}),
    "receiver": Role('"b"', {RIGHT: "word date", REJECTED: f"{NO_STRING} empty undefined null"}),
    "limit": Role("9", {RIGHT: "number", OMITTED: "undefined null", REJECTED: NO_NUMBER}),
    "reserveBody": Role('{ hold: "h", by: 5 }', {REJECTED: f"{NO_OBJECT} object undefined null"}),
    "releaseBody": Role('{ hold: "h" }', {REJECTED: f"{NO_OBJECT} object undefined null"}),
    "hold": Role('"h"', {RIGHT: "word date", REJECTED: f"{NO_STRING} empty undefined null"}),
    # A query that needs no field may skip its body, as in `balance(undefined, options)`.
    "queryBody": Role("{}", {RIGHT: "object", "{}": "undefined null"}),
    "options": Role("{}", {RIGHT: "object", "{}": "undefined false"}),
    "surplus": Role("undefined", {"undefined": "undefined false object"}),
    # `map` passes an index to its callback.
    "index": Role("undefined", {"undefined": "undefined false object number NaN"}),
    "key": Role('"k"', {RIGHT: "word date", AS_STRING: "number", OMITTED: "undefined null"}),
    "preparedKey": Role(
        '"k"', {RIGHT: "word date", AS_STRING: "number", OMITTED: "undefined null", REJECTED: "empty array"}
    ),
    "callKey": Role('"k"', {RIGHT: "word", OMITTED: "undefined"}),
    "ifRevision": Role("3", {RIGHT: "number", OMITTED: "undefined", REJECTED: f"{NO_NUMBER} function promise map"}),
    "preparedRevision": Role("3", {RIGHT: "number", OMITTED: "undefined null", REJECTED: NO_NUMBER}),
    "wait": Role("3", {RIGHT: "number", OMITTED: "undefined null"}),
    "at": Role(
        "new Date()",
        {RIGHT: "date", OMITTED: "undefined", REJECTED: "null word number NaN false true object function promise map"},
    ),
    "revision": Role(
        "0",
        {RIGHT: "number", OMITTED: "undefined", REJECTED: "null word NaN false true object function promise date map"},
    ),
    "after": Role(
        "0",
        {
            RIGHT: "number",
            "0": "undefined empty array",
            REJECTED: "null word NaN false true object function promise date map",
        },
    ),
    "position": Role('"now"', {OMITTED: "undefined null", REJECTED: f"{NO_STRING} empty word date"}),
    "count": Role("9", {RIGHT: "number", OMITTED: "undefined null"}),
    "filter": Role(
        '"true"', {RIGHT: "word", AS_STRING: "number true date array", OMITTED: "undefined null false empty"}
    ),
    "tag": Role('"@a"', {OMITTED: "undefined null false", REJECTED: "empty word number true array date"}),
    "expression": Role('"balance"', {'""': "undefined", AS_STRING: " ".join(WRONG_VALUES.keys() - {"undefined"})}),
    "parameter": Role("1", {RIGHT: "null empty word number false true array object date", REJECTED: "undefined"}),
    "requests": Role("[counter.prepare.add(1)]", {NOTHING: "empty array"}),
    "atomicRequests": Role("[counter.prepare.add(1)]"),
    "request": Role("counter.prepare.add(1)"),
    "estimates": Role('{ "a:@t": { by: -5 } }'),
    "work": Role("(hold) => { hold.cost = 1; }", {RIGHT: "function"}),
    "setting": Role("9_000", {RIGHT: "number", OMITTED: "undefined null"}),
}

SEND = "{ <key key> <ifRevision ifRevision> <wait waitSeconds> <stray> }"
PREPARE = "{ <preparedKey key> <preparedRevision ifRevision> <stray> }"
LIMITS = "<limit min> <limit max>"
FILTERS = "<filter where> <filter prefix> <tag tag>"
ALSO = "also: [{ <receiver id> <field by> }]"
HOLD_OPTIONS = "{ <callKey key> <limit releaseIn> <wait waitSeconds> <stray> }"

# The forms of the first argument of each command.
COMMANDS = {
    "counter.increment": ["<increment>", "{ <field by> <stray> }"],
    "counter.add": ["<amount>", f"{{ <field by> {LIMITS} <limit expiresIn> <stray> }}"],
    "counter.set": ["<amount>", "{ <field to> <stray> }"],
    "ledger.increment": ["<increment>"],
    "ledger.add": ["<amount>", f"{{ <field by> {LIMITS} {ALSO}, <stray> }}"],
    "ledger.reserve": ["<reserveBody>", f"{{ <hold hold> <field by> {LIMITS} <limit releaseIn> <stray> }}"],
    "ledger.settle": ["<reserveBody>", f"{{ <hold hold> <field by> {ALSO}, <stray> }}"],
    "ledger.release": ["<releaseBody>", "{ <hold hold> <stray> }"],
}
RIGHT_BODIES = dict.fromkeys(COMMANDS, "5") | {
    "ledger.reserve": '{ hold: "h", by: 5 }',
    "ledger.settle": '{ hold: "h", by: 5 }',
    "ledger.release": '{ hold: "h" }',
}
QUERIES = ["counter.balance", "ledger.balance", "ledger.holds", "ledger.undelivered", "ledger.attempts"]


def prepared(method: str) -> str:
    return method.replace(".", ".prepare.")


def in_requests(call: str) -> list[str]:
    return [f"client.batch([{call}])", f"client.atomic([{call}])"]


def endings(beginning: str, options: str) -> list[str]:
    """The forms of a call whose last parameter is its options."""
    return [f"{beginning}{ending})" for ending in (options, "<options>", "{}, <surplus>", "{}, { <stray> }")]


def forms() -> dict[str, list[str]]:
    table: dict[str, list[str]] = {}
    for method, firsts in COMMANDS.items():
        right = RIGHT_BODIES[method]
        table[method] = [*(f"{method}({first})" for first in firsts), *endings(f"{method}({right}, ", SEND)]
        calls = endings(f"{prepared(method)}({right}, ", PREPARE)
        table[prepared(method)] = [f"client.batch([{call}])" for call in calls]
        table[prepared(method)] += [form for first in firsts for form in in_requests(f"{prepared(method)}({first})")]
    for method in QUERIES:
        table[method] = [*endings(f"{method}(<queryBody>, ", "{ <stray> }"), f"{method}({{ <stray> }})"]
        table[prepared(method)] = in_requests(f"{prepared(method)}(<queryBody>, <index>)")
        table[prepared(method)] += in_requests(f"{prepared(method)}({{}}, {{ <stray> }})")
    for method in ("counter.increment", "counter.add", "counter.set"):
        table[method] += [
            f"{method}({COMMANDS[method][0]}, {{}})",
            *endings(f"{method}({{ {'to' if 'set' in method else 'by'}: 5 }}, ", SEND),
        ]
    for method in ("counter.increment", "counter.add", "ledger.increment", "ledger.add"):
        table[method] += [f"{method}(5, {{ {LIMITS} <limit expiresIn> }})", f"{method}(5, {{ max: 9, <period per> }})"]
        table[prepared(method)] += in_requests(f"{prepared(method)}(5, {{ {LIMITS} <limit expiresIn> }})")
    for name in ("counter", "ledger"):
        table[f"{name}.ttl"] = endings(f"{name}.ttl(", "{ <stray> }")
        table[f"{name}.get"] = endings(f"{name}.get(", "{ <stray> }")
        table[f"{name}.prepare.get"] = in_requests(f"{name}.prepare.get(<index>)")
        table[f"{name}.prepare.get"] += in_requests(f"{name}.prepare.get({{ <stray> }})")
        kind = f"client.{name}"
        table[kind] = [f"{kind}(<id>, <index>).erase()", f"{kind}(<id>, {{ <stray> }}).state()"]
        table[kind] += in_requests(f"{kind}(<id>).prepare.balance()")
        table[f"{name}.state"] = [
            *endings(f"{name}.state(", "{ <at at> }"),
            f"{name}.state({{ <revision revision> <stray> }})",
        ]
        table[f"{name}.events"] = endings(f"{name}.events(", "{ <after after> <stray> }")
        table[f"{name}.erase"] = endings(f"{name}.erase(", "{ <key key> <stray> }")
        table[f"{kind}.entities"] = endings(f"{kind}.entities(", f"{{ {FILTERS} <count limit> <stray> }}")
        table[f"{kind}.entities"] += [f'{kind}.entities({{ where: "balance = :a", params: {{ <parameter a> }} }})']
        table[f"{kind}.select"] = endings(f"{kind}.select(<expression>, ", f"{{ {FILTERS} <count limit> <stray> }}")
        table[f"{kind}.aggregate"] = endings(f"{kind}.aggregate(", f"{{ {FILTERS} <expression sum> <stray> }}")
        table[f"{kind}.aggregate"] += [f'{kind}.aggregate({{ groupBy: "balance", <stray> }})']
        for feed in ("events", "follow"):
            table[f"{kind}.{feed}"] = endings(f"{kind}.{feed}(", "{ <position after> <stray> }")
    for method, work in (("client.reserve", "<work>, "), ("client.openReservation", "")):
        table[method] = endings(f"{method}(<estimates>, {work}", HOLD_OPTIONS)
        table[method] += [
            f"{method}({{ [<objectKey>]: {{ <estimate by> {LIMITS} <stray> }} }}, {work}{{}})",
            f"{method}(new Map([[<id>, {{ by: -5 }}]]), {work}{{}})",
        ]
    table["client.batch"] = [
        *endings("client.batch(<requests>, ", "{ <wait waitSeconds> <stray> }"),
        "client.batch([<request>])",
    ]
    table["client.atomic"] = endings("client.atomic(<atomicRequests>, ", "{ <key key> <wait waitSeconds> <stray> }")
    table["client.atomic"] += ["client.atomic([<request>])"]
    table["hold.cost"] = ["settled(client, { <cost cost> })", "settled(client, { cost: { <cost a> } })"]
    table["hold.also"] = [f"settled(client, {{ cost: 1, {ALSO} }})"]
    table["client.constructor"] = [
        'new Client(url, <options>).counter("a").get()',
        'new Client(url, { <setting timeoutMilliseconds> <setting connectionsMax> <stray> }).counter("a").get()',
    ]
    return table


TABLE = Table(
    forms(),
    ROLES,
    WRONG_VALUES,
    strays=["min", "max", "limit", "expiresIn", "expires_in", "releaseIn", "at", "ifRevision", "idempotencyKey"],
    named=lambda name, value: f"{name}: {value}",
    to_string="String",
)
# These take no argument that could be wrong. A note may be anything.
WITHOUT_ARGUMENTS = {
    "client.close",
    "hold.settle",
    "hold.release",
    "hold.get",
    "hold.state",
    "hold.name",
    "hold.receipt",
    "hold.note",
}

RUN = """
    console.warn = () => {};
    async function settled(client, fields) {
      return Object.assign(await client.openReservation({ a: { by: -5 } }), fields).settle();
    }
    const raised = [];
    for (const [number, call] of calls.entries()) {
      const url = `${process.argv[2]}/${number}`;
      const client = new Client(url);
      try {
        const result = await call(url, client, client.counter("a:@t"), client.ledger("a:@t"));
        if (result?.[Symbol.asyncIterator]) for await (const _ of result);
        raised.push(false);
      } catch {
        raised.push(true);
      }
    }
    console.log(JSON.stringify(raised));"""

LIST_METHODS = """
    function names(owner, object) {
      const found = [];
      for (; ![null, Object.prototype, Function.prototype].includes(object); object = Object.getPrototypeOf(object)) {
        found.push(...Object.getOwnPropertyNames(object));
      }
      const ignored = owner.startsWith("client.") ? ["length", "name", "prototype"] : ["constructor", "prepare"];
      return found.filter((name) => name[0] !== "_" && !ignored.includes(name)).map((name) => `${owner}.${name}`);
    }
    const client = new Client(process.argv[2]);
    const found = ["client.constructor", ...names("client", client)];
    found.push(...names("hold", await client.openReservation({ methods: { by: 1 } }, { releaseIn: 1 })));
    for (const kind of ["counter", "ledger"]) {
      const entity = client[kind]("a");
      found.push(...names(`client.${kind}`, client[kind]), ...names(kind, entity));
      found.push(...names(`${kind}.prepare`, entity.prepare));
    }
    console.log(JSON.stringify(found));"""


@pytest.fixture(scope="module", params=["package", "generated"])
def module(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    if request.param == "package":
        return APPLICATION / "node_modules/holdfast/dist/index.js"
    source = tmp_path_factory.mktemp("generated") / "client.mts"
    program = request.config.getoption("--holdfast-program")
    source.write_bytes(subprocess.check_output([program, "client", "typescript"]))
    subprocess.check_call(["tsc", "--strict", "--skipLibCheck", "--target", "es2022", "--module", "node16", source])
    return source.with_suffix(".mjs")


def output_of(program: str, module: Path, url: str, directory: Path) -> str:
    file = directory / "program.mjs"
    file.write_text(f'import {{ Client }} from "{module}";\n{program}')
    return subprocess.check_output(["node", file, url], text=True, timeout=ANSWER_SECONDS)


def test_a_wrong_argument_has_only_its_listed_effect(module: Path, url: str, tmp_path: Path) -> None:
    def run(sources: list[str], mock: str) -> list[bool]:
        calls = "".join(f"(url, client, counter, ledger) => {source},\n" for source in sources)
        raised: list[bool] = json.loads(output_of(f"const calls = [{calls}];{RUN}", module, mock, tmp_path))
        return raised

    found = mistakes(TABLE, run, url)
    assert not found, "\n".join(found)


def test_the_table_has_every_public_method(module: Path, url: str, tmp_path: Path) -> None:
    assert set(json.loads(output_of(LIST_METHODS, module, url, tmp_path))) == TABLE.forms.keys() | WITHOUT_ARGUMENTS


def test_increment_fits_the_interfaces_and_mocks_of_programs(module: Path, tmp_path: Path) -> None:
    source = tmp_path / "meter.mts"
    source.write_text(f"""
        import {{ Client }} from "{module}";
        const counter = new Client("").counter("a");
        counter.increment();
        [{{}}].map(counter.prepare.balance);
        const meter: {{ increment(by?: number): Promise<unknown> }} = counter;
        const mock: Pick<typeof counter, "increment"> = {{ increment: (by?: number | object) => counter.add(1) }};
        counter.increment.bind(counter, 1)({{ key: "k" }});""")
    options = ["--strict", "--skipLibCheck", "--noEmit", "--target", "es2022", "--module", "node16"]
    subprocess.check_call(["tsc", *options, source])
