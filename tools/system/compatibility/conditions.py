"""Conditions and values of lists, from a small grammar."""

from collections.abc import Iterator
from functools import partial
from itertools import product
from urllib.parse import quote

from .calls import JSON, Call
from .node import Node

BALANCE = "state->>'balance'"
NUMBERS = [BALANCE, "json_extract(state, '$.balance')", f"ifnull({BALANCE}, 0)", "revision", "balance"]
TEXTS = ["id", '"id"', "lower(id)", "substr(id, 1, 5)"]
TESTS = ["= {0}", "!= {0}", "IS NOT {0}", "IN ({0})", "> {0}", "BETWEEN {0} AND {0}"]
EQUALITIES = TESTS[:4]

# As scripts fill them in from variables.
OPTIONAL_FILTERS = [
    "{0} = '' OR id = {0}",
    '{0} = "" OR id = {0}',
    '{0} = "all" OR revision = 2',
    "{0} != '' AND id = {0}",
    "length({0}) = 0 OR id = {0}",
    "{0} IN ('', id)",
    "CASE WHEN {0} = '' THEN 1 ELSE id = {0} END",
]
SWITCHES = ["{0}", "revision = 2 OR {0}", "revision = 2 AND {0}", "{0} OR revision = 2", "revision = 2 OR NOT ({0})"]

UNUSUAL = [
    *(f"{BALANCE} {test}" for test in ("> 5 = 1", "= 5 = false", "> 5 != revision > 1", "IN (5, '5')", "LIKE '5%'")),
    *(f"state->>'tip' {test}" for test in ("IS NULL", "NOT NULL", "> 1 OR revision = 2")),
    *(f"coalesce({BALANCE}, state->>'tip') > 5", "typeof(state->>'tip') = 'null'", "state->'balance' = '5'"),
    *("'balance' = '' OR id = 'balance'", '"balance" = "" OR id = "balance"', 'state->>"balance" > 5 -- "x" > 1'),
    *('id GLOB "a*"', 'date("now") > "2020" AND revision = 2', "length(zeroblob(100000)) > revision"),
    *(f"'' = '' OR {BALANCE} > ''", f"'' != '' AND {BALANCE} > ''", f"'false' OR {BALANCE} > 5"),
    *('"a" = "" OR id GLOB "a*"', "state->>'tip' IS NULL OR state->>'tip' > 1"),
    "EXISTS (SELECT 1 FROM json_each(state) WHERE value > 5)",
]
MISTAKEN = [
    *('"balance" > 100', '"balanse" > 100', "\"status\" != 'open'", "'balance' > 100", "'balance > 100'"),
    *("id != 42", "id > 100", "id = 007", "substr(id, -2) = 42", "state->'balance' > 100", "state->>'balanse' > 1"),
    *(f"{BALANCE} {test}" for test in ("!= '5'", "< '10'", "< ''", "= 5 OR 500", "< 0 || revision > 1")),
    *(f"0 < {BALANCE} < 10", 'revision > 0 AND "balanse" NOT BETWEEN 1 AND 9', 'abs(revision) != "balance"'),
    *("id LIKE 'a%' AND \"status\" != 'open'", "state->>'balanse' > 1 AND (id = 'bob' OR id = 'alice')"),
    *(f"{BALANCE} > ''", f"'true' AND {BALANCE} > 5"),
]
VALUES = [
    *("balance", " balance ", '"balance"', "balanse", BALANCE, "state->'balance'", "revision", "id", "1", "2", "NULL"),
    *(f"-({BALANCE})", f"{BALANCE} != ''", "revision = 2 OR 1", "ifnull(state->>'tip', 0)", 'id || "x"'),
    *('iif("bob" = "" OR id = "bob", 1, 0)', 'CASE WHEN revision = 2 THEN "a" ELSE "b" END'),
]


def calls(node: Node) -> Iterator[Call]:
    for condition in _conditions():
        yield Call(f"where {condition}", partial(_ids, node, f"where={quote(condition)}"))
    for value in VALUES:
        yield Call(f"order-by {value}", partial(_ids, node, f"order-by={quote(value)}"))
        yield Call(f"select {value}", partial(_body, node, f"/v1/entities/counter?prefix=bo&select={quote(value)}"))
        for function in ("sum", "max", "group-by"):
            yield Call(f"{function} {value}", partial(_body, node, f"/v1/aggregates/counter?{function}={quote(value)}"))


def _conditions() -> Iterator[str]:
    comparisons = [
        *product(NUMBERS, TESTS, ["5", "-3", "2.0"]),
        *product(NUMBERS, EQUALITIES, ["''", '""', "'none'", "NULL"]),
        *product(TEXTS, TESTS, ["'alice'", '"alice"', '"42"', "''"]),
    ]
    for subject, test, constant in comparisons:
        yield f"{subject} {test.format(constant)}"
    for template, mark, text in product(OPTIONAL_FILTERS, "'\"", ["", "alice", "acme-1", "42", "all"]):
        yield template.format(mark + text + mark)
    for template, truth in product(SWITCHES, ["0", "1", "true", "NULL", "1 = 1", "'1'", '"1"', '"0"', "''"]):
        yield template.format(truth)
    yield from UNUSUAL + MISTAKEN


def _body(node: Node, path: str, _own: str) -> JSON:
    return node.get(path)["body"]


def _ids(node: Node, query: str, own: str) -> JSON:
    return [entity["id"] for entity in _body(node, f"/v1/entities/counter?{query}", own)["entities"]]
