"""The life of a paying customer, as in docs/guides/charge-a-customer.md.

Each customer has a tag of its own, and keeps its own count of what it owes. The model does not know these entities.
"""

import json
import os
from collections import Counter
from pathlib import Path
from typing import Any

from .. import claims
from ..cluster import query
from ..gateway import path_of
from ..life import Backup, Life
from ..model import Entity
from ..processes import shell
from ..views import Views
from .copies import NO_LIST, erased_between, go_on_with, make, rest, save_erasures, take_backup

CREDITS, ESTIMATE = 10_000, 100
DAYS = ["2026-12-30", "2026-12-31", "2027-01-01"]


class Payer:
    def __init__(self, life: Life) -> None:
        self.life = life
        self.tag = f"@payer{life.customers.number()}-"
        self.credit = f"credit:{self.tag}"
        # It has a window, so refunds and bills leave it alone.
        self.calls = f"calls:{self.tag}"
        self.rate = Entity("counter", f"rate:{self.tag}")
        # By month.
        self.bills = Counter[str]()

    def _key(self) -> str:
        return f"billing{self.life.customers.number()}"

    def _send(self, command: str, payloads: dict[str, dict[str, Any]], status: int, key: str | None = None) -> None:
        parts = [{"id": ledger, "command": command, "payload": payload} for ledger, payload in payloads.items()]
        answer = self.life.customers.insist("/v1/atomic", {"kind": "ledger", "commands": parts}, key or self._key())
        self.life.judge.expect("bills", answer.status == status, f"{parts} must get status {status}, and gets {answer}")

    def _amounts(self, day: str, cost: int) -> dict[str, int]:
        return {self.credit: -cost, f"quota:{self.tag}:{day[:7]}": cost, f"usage:{self.tag}:{day}": cost}

    def _add_once(self, record: str, amounts: dict[str, int]) -> None:
        """The second request has another key, like a notification that is repeated after the first key has expired."""
        payloads = {record: {"by": 1, "max": 1}}
        for ledger, by in amounts.items():
            payloads[ledger] = {"by": by, "min": 0} if by < 0 else {"by": by}
        for status in (200, 422):
            self._send("add", payloads, status)

    def buy(self) -> None:
        self._add_once(f"invoice:{self.tag}:{self.life.customers.number()}", {self.credit: CREDITS})

    def attempt(self) -> None:
        self.life.customers.insist(f"{path_of(self.rate)}/add", {"by": 1, "expiresIn": 1}, self._key())

    def reserve(self, day: str) -> str:
        """Returns the call's ID."""
        call = self._key()
        self.attempt()
        # A restore may bring the hold back, and it must run out before the life ends. It can still be settled late.
        hold = {"hold": f"attempt~{call}~1", "releaseIn": 2}
        payloads = {ledger: {**hold, "by": by} for ledger, by in self._amounts(day, ESTIMATE).items()}
        self._send("reserve", payloads | {self.calls: {**hold, "by": 1, "max": CREDITS, "expiresIn": 1}}, 200)
        return call

    def settle(self, call: str, day: str, cost: int, status: int) -> None:
        payloads = {ledger: {"hold": f"attempt~{call}~1", "by": by} for ledger, by in self._amounts(day, cost).items()}
        payloads[self.calls] = {"hold": f"attempt~{call}~1", "by": 1}
        self._send("settle", payloads, status, key=f"settle:{call}")

    def give_up(self, call: str, day: str) -> None:
        """Sends what the clients send when a settlement finds its holds gone."""
        payloads = {ledger: {"hold": f"attempt~{call}~1"} for ledger in self._amounts(day, 0)}
        self._send("release", payloads, 422)
        for ledger, payload in payloads.items():
            self.life.customers.insist(f"{path_of(Entity('ledger', ledger))}/release", payload, self._key())

    def live_through_the_end_of_a_month(self) -> None:
        self.buy()
        for day in DAYS * 2:
            call, cost = self.reserve(day), self.life.dice.randint(1, ESTIMATE)
            self.settle(call, day, cost, 200)
            if self.life.dice.random() < 0.4:
                self._add_once(f"refund:{self.tag}:{call}", self._amounts(day, -cost))
            else:
                self.bills[day[:7]] += cost
        expected = {f"{name}:{self.tag}:{day[:7]}": self.bills[day[:7]] for name in ("quota", "usage") for day in DAYS}
        expected[self.credit] = CREDITS - self.bills.total()
        found = {prefix: self.life.cluster.look("ledger sum", "--prefix", prefix).json["sum"] for prefix in expected}
        self.life.judge.expect("bills", found == expected, f"the sums must be {expected}, and are {found}")

        def problem() -> str | None:
            look = self.life.cluster.look
            found = (look("ledger ttl", self.calls).json["ttl"], look("ledger get", self.calls).json["value"])
            return f"the window of {self.calls} has not ended: {found}" if found != (None, 0) else None

        self.life.judge.eventually("bills", problem)


def _leave_during_a_call(life: Life, payer: Payer) -> None:
    call = payer.reserve(DAYS[-1])
    erased = life.cluster.operate("entity erase", "--tag", payer.tag, "--yes")
    life.judge.expect("erasing-many", "otherKinds" not in erased.json, f"{payer.tag} has no other kinds, and {erased}")
    payer.settle(call, DAYS[-1], 1, 422)
    payer.give_up(call, DAYS[-1])

    def problem() -> str | None:
        found = claims.traces([Entity("ledger", payer.tag)], [node.folder for node in life.cluster.nodes])
        return f"files still have the erased tag: {found}" if found else None

    life.judge.eventually("nothing-is-left", problem)


def _undo_a_sale(life: Life, payer: Payer) -> None:
    """Restores a copy in which all kinds but the counters go back to before the sale. The cluster goes on as it is."""
    moment = rest(life)
    payer.buy()
    for _ in range(min(life.settings.retain or 1, 100)):
        payer.attempt()
    take_backup(life)
    backup, folder = life.backups[-1].path, f"undone{life.customers.number()}"
    words = ["--from", backup, "--data", folder, "--until", moment.time, "--except-kinds", "counter", "--json"]
    result = life.cluster.run("journal restore", *words, *NO_LIST)
    if result.code:
        others = "SELECT 1 FROM shard_status WHERE first_index > 1 AND shard NOT GLOB 'counter/*'"
        is_right = result.error_code == "too-early" and bool(query(f"{backup}/shards.db", others))
        life.judge.expect("backup-complete", is_right, str(result))
        return
    before, after = Views(f"{backup}/shards.db"), Views(f"{folder}/journal.db")
    [credits] = [balance for ledger, _, balance, *_ in after.rows["ledger"] if ledger == payer.credit]
    is_right = credits == CREDITS - payer.bills.total() and set(before.rows["counter"]) == set(after.rows["counter"])
    is_right &= result.json["kindsAsOf"]["ledger"] == moment.time < result.json["kindsAsOf"]["counter"]
    life.judge.expect("views-of-copies", is_right, f"in {folder}, {payer.credit} has {credits}, after {result}")
    shell(life.judge, f"rm -r {folder}")


def _leave_after_a_restore(life: Life, payer: Payer, gone: Payer, early: Backup, late: Backup) -> None:
    """Goes on from a backup that has neither payer, and erases one there. The list must cover both in the later one."""
    rest(life)
    node, erased = life.cluster.new_node(), erased_between(life, early.cut, None)
    said = make(life, node, "journal restore", ["--from", early.path, *save_erasures(life)])
    go_on_with(life, node, early.cut, erased, was_paused=early.is_paused, said=said)
    life.cluster.operate("entity erase", "--tag", payer.tag, "--yes")
    folder = f"revived{life.customers.number()}"
    words = ["--from", late.path, "--data", folder, *save_erasures(life), "--json"]
    asked = life.cluster.run("journal restore", *words)
    is_right = asked.error_code == "erasures-undecided" and not os.path.exists(folder)
    life.judge.expect("operator-choices", is_right, f"the list is another cluster's, and {asked}")
    successor = json.loads(Path("erasures.json").read_text())["cluster"]
    result = life.cluster.run("journal restore", *words, "--apply-erasures", successor)
    life.judge.expect("backup-complete", result.code == 0, str(result))
    found = claims.traces([Entity("ledger", each.tag) for each in (payer, gone)], [folder])
    life.judge.expect("nothing-is-left", not found, f"the newest list has left erased tags in a restore: {found}")
    shell(life.judge, f"rm -r {folder}")


def serve_two_payers(life: Life) -> None:
    """One is erased after its bills. The other one gets credits by mistake, and is erased after a restore."""
    if not (life.cluster.has_tags and life.cluster.is_upgraded):
        return
    take_backup(life)
    early, leaving, staying = life.backups[-1], Payer(life), Payer(life)
    for payer in (leaving, staying):
        payer.live_through_the_end_of_a_month()
    take_backup(life)
    late = life.backups[-1]
    _leave_during_a_call(life, leaving)
    _undo_a_sale(life, staying)
    _leave_after_a_restore(life, staying, leaving, early, late)
