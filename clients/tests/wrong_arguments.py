"""Replaces each argument of a call with each kind of wrong value, and judges what the client does.

A form is the source of a call, with slots for its arguments: `<role>` for a positional one, and `<role name>` for a
named one. With a wrong value in a slot, the call must raise an error and send nothing, unless its role lists another
outcome. `<stray>` marks a place where a caller might put an option or a field, which must never be dropped.
"""

import contextlib
import http.client
import json
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from urllib.parse import urlsplit

import mocks

# The outcomes. Any other string is the source of a right value, which must give the same requests.
OMITTED = "sends what the call sends without the argument"
REJECTED = "sends the value, and a node rejects the request"
AS_STRING = "sends what the call sends for the value's string"
RIGHT = "is no wrong value here"
NOTHING = "has nothing to send"
RAISES = "raises an error and sends nothing"
KEPT = "raises an error and sends nothing, or sends the value for a node to use or reject"

SLOT = re.compile(r"<(\w+)(?: (\S+?))?>")
STRAY_VALUE = "7731"
# A form that begins with this opens a reservation before it uses its arguments.
ON_HOLD = "settled("


class Role:
    """An argument's right value, and for each outcome the names of the wrong values that have it."""

    def __init__(self, right: str, outcomes: dict[str, str] | None = None) -> None:
        self.right = right
        self.outcomes = {name: outcome for outcome, names in (outcomes or {}).items() for name in names.split()}


@dataclass(frozen=True)
class Case:
    source: str
    outcome: str
    # The call whose requests it must equal. For REJECTED, the right call, which a node must not reject.
    reference: str
    # The role and the name of the wrong value.
    subject: str


@dataclass(frozen=True)
class Table:
    # The forms of each public method, by a name such as "Counter.add".
    forms: dict[str, list[str]]
    roles: dict[str, Role]
    wrong_values: dict[str, str]
    # The names of options that a call may lack.
    strays: list[str]
    # Writes a named argument.
    named: Callable[[str, str], str]
    # The name of the function that converts a value to a string.
    to_string: str

    def _filled(self, form: str, slot: re.Match[str] | None = None, text: str = "") -> str:
        def fill(each: re.Match[str]) -> str:
            if slot and each.start() == slot.start():
                return text
            return "" if each[1] == "stray" else self._argument(each, self.roles[each[1]].right)

        return SLOT.sub(fill, form)

    def _argument(self, slot: re.Match[str], value: str) -> str:
        return f"{self.named(slot[2], value)}," if slot[2] else value

    def _cases(self, form: str, slot: re.Match[str]) -> Iterator[Case]:
        right = self._filled(form)
        if slot[1] == "stray":
            for name in self.strays:
                if self.named(name, "") not in right:
                    source = self._filled(form, slot, f"{self.named(name, STRAY_VALUE)},")
                    yield Case(source, KEPT, right, f"stray {name}")
            return
        for name, value in self.wrong_values.items():
            source = self._filled(form, slot, self._argument(slot, value))
            outcome = self.roles[slot[1]].outcomes.get(name, RAISES)
            if outcome in (RAISES, REJECTED, NOTHING):
                yield Case(source, outcome, right, f"{slot[1]} {name}")
            elif outcome != RIGHT:
                equivalent = f"{self.to_string}({value})" if outcome == AS_STRING else outcome
                replacement = "" if outcome == OMITTED else self._argument(slot, equivalent)
                yield Case(source, OMITTED, self._filled(form, slot, replacement), f"{slot[1]} {name}")

    def cases(self) -> list[Case]:
        forms = [form for each in self.forms.values() for form in each]
        return [case for form in forms for slot in SLOT.finditer(form) for case in self._cases(form, slot)]


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    headers: dict[str, str]
    body: bytes

    def meaning(self) -> str:
        """Without generated keys and names, and without what a node treats as absent: null, and `after=0`."""
        body = json.loads(self.body or b"{}", object_hook=lambda each: {k: v for k, v in each.items() if v is not None})
        text = json.dumps([self.method, self.path.replace("after=0&", ""), self.headers, body], sort_keys=True)
        return re.sub(r"[0-9a-f-]{18,}", "RANDOM", text)

    def is_rejected(self, node: http.client.HTTPConnection) -> bool:
        node.request(self.method, self.path, self.body, {"Content-Type": "application/json", **self.headers})
        response = node.getresponse()
        document = json.loads(response.read())
        parts = document.get("results", []) if self.path.startswith("/v1/batch") else []
        return 400 in [response.status, *(part["status"] for part in parts)]


def succeed(exchange: mocks.Exchange) -> None:
    """Its fields serve every call, except for a stream, which it ends with an error."""
    if "event-stream" in exchange.headers.get("Accept", ""):
        return exchange.send(403, mocks.error_of("forbidden"))
    fields = mocks.RECEIPT | {"reply": {"held": 1, "holds": []}, "payment": {"outcome": "unpaid"}}
    parts = exchange.seen.body if re.search("/v1/(batch|atomic)", exchange.path) else {}
    results = [fields | {"status": 200, "body": fields} for _ in parts.get("requests", parts.get("commands", []))]
    pages: dict[str, object] = {"entities": [], "next": None, "events": [], "more": False, "position": "p"}
    if parts:
        fields = fields | {"results": results}
    return exchange.send(200, fields | pages | {"state": {}, "revision": 1, "count": 1, "timers": []})


def mistakes(table: Table, run: Callable[[list[str], str], list[bool]], node_url: str) -> list[str]:
    """`run` makes the call number N with the URL `…/N`, and returns for each call whether it has raised an error."""
    cases = table.cases()
    sources = sorted({source for case in cases for source in (case.source, case.reference)})
    script = mocks.Script([succeed])
    with mocks.running(["mock"], script) as [url]:
        has_raised = dict(zip(sources, run(sources, url), strict=True))

    sent: dict[str, list[Request]] = defaultdict(list)
    for seen in script.seen:
        _, number, path = seen.path.split("/", 2)
        source = sources[int(number)]
        if source.startswith(ON_HOLD) and path.endswith(("/reserve", "v1/batch")):
            continue
        names = ("Idempotency-Key", "If-Match", "Authorization")
        headers = {name: seen.headers[name] for name in names if name in seen.headers}
        sent[source].append(Request(seen.method, "/" + path, headers, seen.text))

    def meaning(source: str) -> list[str]:
        return [request.meaning() for request in sent[source]]

    def is_rejected(source: str) -> bool:
        return any(request.is_rejected(node) for request in sent[source])

    def holds(case: Case) -> bool:
        is_stopped = has_raised[case.source] and not sent[case.source]
        if not sent[case.reference]:
            return False
        if case.outcome == OMITTED:
            return meaning(case.source) == meaning(case.reference)
        if case.outcome == REJECTED:
            return is_rejected(case.source) and not is_rejected(case.reference)
        if case.outcome == NOTHING:
            return not has_raised[case.source] and not sent[case.source]
        return is_stopped or (case.outcome == KEPT and STRAY_VALUE in "".join(meaning(case.source)))

    with contextlib.closing(http.client.HTTPConnection(urlsplit(node_url).netloc)) as node:
        # One example for each role and wrong value.
        failed = {case.subject: case for case in cases if not holds(case)}
    return [
        f"{subject}: {case.source}\n  expected: {case.outcome}\n"
        f"  raised: {has_raised[case.source]}, sent: {meaning(case.source)}"
        for subject, case in failed.items()
    ]
