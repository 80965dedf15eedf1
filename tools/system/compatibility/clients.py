"""The printed clients: each argument in odd forms."""

import dataclasses
import json
import re
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from pathlib import Path
from types import ModuleType

from .calls import ANSWERS, JSON, Call, Failed
from .node import Node

LANGUAGES = ["python", "typescript"]
EXPORTS = {
    "python": r"^(?:class |(?:async )?def |(?=\w+(?:: .*)? = ))([A-Za-z]\w*)",
    "typescript": r"^export (?:abstract |async )?\w+\*? ([A-Za-z]\w*)",
}

# One argument in angle brackets is varied at a time. Time-outs are not, as results would depend on speed.
PYTHON = [
    'c.counter(<"@">).increment({"by": <2>})',
    'c.counter("@").add({"by": 2, "min": <1>, "max": <13>, "expiresIn": <86400>})',
    'c.counter("@").set({"to": 2}, if_revision=<1>, wait=60)',
    'c.counter("@").set({"to": 2}, wait="")',
    'c.counter("@").add({"by": 2}, key=<"@">)',
    'c.counter("@").erase(key=<"@">)',
    'c.batch([c.counter("@").prepare.add({"by": 2}, key=<"@">)])',
    'c.batch([c.counter("@").prepare.add({"by": 2, "max": <13>}, if_revision=<1>)])',
    'c.batch([c.counter(<"42">).prepare.balance()])',
    "c.batch([])",
    'c.counter(<"42">).balance(is_local=<True>)',
    'c.counter("alice").state(revision=<1>)',
    'c.counter("alice").state(at=<"2020-01-01T00:00:00Z">)',
    'c.counter("alice").events(after=<1>)',
    'c.counter.entities(prefix=<"a">, where=<"revision=1">)',
    'c.counter.select(<"balance">, order_by=<"balance">, limit=<2>)',
    'c.counter.aggregate(sum=<"balance">, min=<"balance">, max=<"id">, prefix=<"a">)',
    'c.counter.aggregate(group_by=<"revision">)',
    'c.counter.events(after=<"now">, types=["other"])',
    'c.counter.events(types=[<"incremented">])',
    'c.ledger("@").reserve({"hold": <"new">, "by": -2, "min": <1>})',
    'c.ledger("@").settle({"hold": "h", "by": <2>, "note": <"a">})',
    'within(c.reserve({"@": {"by": <5>}})).receipt',
    'within(c.reserve({"@": {"by": -5}}), cost=<2>).receipt',
    'within(c.reserve({"@": {"by": 5}}), cost=2, fails=True).receipt',
    'within(c.reserve({"@": {"by": 5}}, key=<"@">), cost=2).receipt',
    'within(c.reserve({"@": {"by": -5}, "@b": {"by": 5, "max": <9>}}, wait=60), cost=2).cost',
    'within(c.reserve({"@": {"by": -5}, "@b": {"by": 5}}, wait=60), cost={"@b": 7}).cost',
    'within(c.reserve({"@": {"by": 5}}, wait=60), also=[{"kind": "counter", "id": "@", "by": 3}]).cost',
    'setattr(within(c.reserve({"@": {"by": 5}})), "cost", 2)',
    'setattr(within(c.reserve({"@": {"by": 5}})), "note", "a")',
    'setattr(within(c.reserve({"@": {"by": 5}})), "also", [{"id": "@b", "by": 3}])',
    'Client(url, token=<"unused">).counter("bob").balance()',
    'Client([url + "/", url]).counter("bob").balance()',
]
TYPESCRIPT = [
    'c.counter(<"@">).increment({by: <2>})',
    'c.counter("@").add({by: 2, min: <1>, max: <13>, expiresIn: <86400>})',
    'c.counter("@").set({to: 2}, {ifRevision: <1>, waitSeconds: 60})',
    'c.counter("@").add({by: 2}, {key: <"@">})',
    'c.counter("@").erase({key: <"@">})',
    'c.batch([c.counter("@").prepare.add({by: 2}, {key: <"@">})])',
    'c.batch([c.counter("@").prepare.add({by: 2, max: <13>}, {ifRevision: <1>})])',
    'c.batch([c.counter(<"42">).prepare.balance()])',
    "c.batch([])",
    'c.counter(<"42">).balance({}, {isLocal: <true>})',
    'c.counter("alice").state({revision: <1>})',
    'c.counter("alice").state({at: <"2020-01-01T00:00:00Z">})',
    'c.counter("alice").events({after: <1>})',
    'c.counter.entities({prefix: <"a">, where: <"revision=1">})',
    'c.counter.select(<"balance">, {orderBy: <"balance">, limit: <2>})',
    'c.counter.aggregate({sum: <"balance">, min: <"balance">, max: <"id">, prefix: <"a">})',
    'c.counter.aggregate({groupBy: "revision"})',
    'c.counter.events({after: <"now">, types: ["other"]})',
    'c.counter.events({types: [<"incremented">]})',
    'c.ledger("@").reserve({hold: <"new">, by: -2, min: <1>})',
    'c.ledger("@").settle({hold: "h", by: <2>, note: <"a">})',
    'c.reserve({"@": {by: <5>}}, h => h).then(h => h.receipt)',
    'c.reserve({"@": {by: -5}}, h => h.cost = <2>)',
    'c.reserve({"@": {by: 5}}, h => { h.cost = 2; throw "failed" })',
    'c.reserve({"@": {by: 5}}, h => h.cost = 2, {key: <"@">})',
    'c.reserve({"@": {by: -5}, "@b": {by: 5, max: <9>}}, h => h.cost = 2, {waitSeconds: 60})',
    'c.reserve({"@": {by: -5}, "@b": {by: 5}}, h => h.cost = {"@b": 7}, {waitSeconds: 60})',
    'c.reserve({"@": {by: 5}}, h => h.also.push({kind: "counter", id: "@", by: 3}), {waitSeconds: 60})',
    'c.reserve({"@": {by: 5}}, h => h.costs = 2)',
    'c.reserve({"@": {by: 5}}, h => h).then(h => h.cost = 2)',
    'c.reserve({"@": {by: 5}}, h => h).then(h => h.note = "a")',
    'c.reserve({"@": {by: 5}}, h => h).then(h => h.also = [{id: "@b", by: 3}])',
    'new Client(url, {token: <"unused">}).counter("bob").balance()',
    'new Client([url + "/", url]).counter("bob").balance()',
]

# Reads a client's path and an expression from each line, and prints the outcome.
EVALUATOR = """
import { createInterface } from "node:readline";
const described = (error) => ({ error: error.constructor.name, code: error.code, message: error.message });
for await (const line of createInterface({ input: process.stdin })) {
  const [path, url, expression] = JSON.parse(line);
  const { Client } = await import(path);
  let value;
  try {
    const call = new Function("Client", "url", "c", `"use strict"; return ${expression}`);
    value = await call(Client, url, new Client(url));
    if (value?.[Symbol.asyncIterator]) {
      const items = [];
      for await (const item of value) items.push(item);
      value = items;
    }
  } catch (error) {
    value = error;
  }
  console.log(JSON.stringify(value ?? null, (_, part) => (part instanceof Error ? described(part) : part)));
}
"""


@contextmanager
def calls(node: Node, sources: dict[str, dict[str, str]]) -> Iterator[list[Call]]:
    """`sources` has the clients' texts by `Call.client` and language."""
    url = f"http://{node.http}"
    scripts = _compile(node.folder, {release: texts["typescript"] for release, texts in sources.items()})
    command = ["node", "--input-type=module", "--eval", EVALUATOR]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8") as evaluator:
        lock = threading.Lock()

        def typescript(release: str, expression: str) -> JSON:
            assert evaluator.stdout
            with lock:
                print(json.dumps([scripts[release].as_uri(), url, expression]), file=evaluator.stdin, flush=True)
                return json.loads(evaluator.stdout.readline())

        names = [Call(f"the names that {each} exports", partial(_exports, each, sources[""])) for each in LANGUAGES]
        yield names + [
            Call(f"{language} {expression}", partial(_perform, node, evaluate, expression), release)
            for release, texts in sources.items()
            for language, templates, evaluate in [
                ("python", PYTHON, partial(_python, _imported(release, texts["python"]), url)),
                ("typescript", TYPESCRIPT, partial(typescript, release)),
            ]
            for template in templates
            for expression in _expressions(template, language)
        ]


def _exports(language: str, texts: dict[str, str], _own: str) -> JSON:
    return dict.fromkeys(re.findall(EXPORTS[language], texts[language], re.MULTILINE))


def _expressions(template: str, language: str) -> Iterator[str]:
    parts = re.split("<(.*?)>", template)
    yield "".join(parts)
    for position in range(1, len(parts), 2):
        for odd in _odd_forms(parts[position], language):
            expression = "".join([*parts[:position], odd, *parts[position + 1 :]])
            # A command must keep its own entity.
            if ("@" in expression) == ("@" in template):
                yield expression


def _odd_forms(value: str, language: str) -> list[str]:
    is_python = language == "python"
    forms = ['""', *(["None"] if is_python else ["undefined", "null"])]
    if value.isdigit():
        forms += ["inf", "-inf", "nan", f"{value}.0"] if is_python else ["Infinity", "-Infinity", "NaN"]
        forms.append(f'"{value}"')
    elif value.startswith('"'):
        forms += [f'{value[:-1]} "', f'{value[:-1]}\\n"', f"b{value}" if is_python else f"Buffer.from({value})"]
    # Several calls would share the key 0.
    return forms if "@" in value else [*forms, "0"]


def _perform(node: Node, evaluate: Callable[[str], JSON], expression: str, own: str) -> JSON:
    def outcome() -> JSON:
        value = evaluate(expression.replace("@", own))
        for part in value if isinstance(value, list) else [value]:
            if isinstance(part, dict) and "error" in part and part.get("code") not in ANSWERS:
                raise Failed(f"{part['error']} {part.get('code') or ''}".strip(), part["message"])
        return value

    if "@" not in expression:
        return outcome()
    node.create(own, expression)
    # A repetition shows whether a key counts.
    results = [outcome(), *([outcome()] if "key" in expression else []), node.balances(own)]
    return [*results, node.ledgers(own)] if "reserve" in expression else results


def _compile(folder: Path, texts: dict[str, str]) -> dict[str, Path]:
    paths = {release: folder / f"client{release}.mts" for release in texts}
    for release, path in paths.items():
        path.write_text(texts[release], encoding="utf-8")
    options = ["--skipLibCheck", "--target", "es2022", "--module", "es2022"]
    if subprocess.run(["tsc", *options, *paths.values()], cwd=folder).returncode != 0:
        sys.exit("A printed TypeScript client does not compile, for the reasons above.")
    return {release: path.with_suffix(".mjs") for release, path in paths.items()}


def _imported(release: str, text: str) -> ModuleType:
    module = ModuleType(f"client{release}")
    # Data classes look their module up.
    sys.modules[module.__name__] = module
    exec(text, vars(module))
    return module


def _within(reservation: AbstractContextManager[object], fails: bool = False, **members: JSON) -> object:
    """A `with` block as an expression: sets the members, and returns the reservation after its end."""
    with suppress(InterruptedError), reservation as hold:
        for name, value in members.items():
            setattr(hold, name, value)
        if fails:
            raise InterruptedError
    return hold


def _python(module: ModuleType, url: str, expression: str) -> JSON:
    def plain(value: JSON) -> JSON:
        if isinstance(value, Exception):
            return {"error": type(value).__name__, "code": getattr(value, "code", None), "message": str(value)}
        return list(value) if isinstance(value, Iterator) else dataclasses.asdict(value)

    names = {"Client": module.Client, "url": url, "c": module.Client(url), "inf": float("inf"), "nan": float("nan")}
    try:
        return json.loads(json.dumps(eval(expression, names | {"within": _within}), default=plain))
    except Exception as error:
        return plain(error)
