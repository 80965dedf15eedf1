"""Restarts, and new versions of the bank and of Holdfast."""

import itertools
import time
from pathlib import Path

from .. import archive, atomic, claims
from ..cluster import KINDS, Node, query
from ..life import Life
from ..model import Entity
from .copies import take_backup
from .members import grow_to


def restart(life: Life, node: Node, program: str) -> None:
    with node.lock:
        life.cluster.stop(node)
        node.program = program
        life.cluster.start(node)
        life.cluster.await_ready(node)


def _in_any_order(life: Life) -> list[Node]:
    return life.dice.sample(life.cluster.nodes, len(life.cluster.nodes))


def roll_out(life: Life) -> None:
    """Restarts the nodes one by one, with the bank's newest version."""
    program, nodes = life.cluster.program(bank_version=2), _in_any_order(life)
    is_new = life.cluster.bank_version == 1
    if is_new:
        life.cluster.look("check", program=program)
    for node in nodes:
        restart(life, node, program)
        # From then on, only the nodes with that version answer.
        if is_new and node is nodes[0] and len(nodes) <= 3 and life.dice.random() < 0.3:
            life.cluster.operate("kinds activate", "account", 2)
    life.cluster.bank_version = 2


def change_a_message(life: Life) -> None:
    """Transfers cross between nodes that cannot read each other's deposits, until all get a bank that reads both."""
    if life.cluster.bank_version == 1:
        roll_out(life)
    program, nodes = life.cluster.program(), _in_any_order(life)
    for node, variant in zip(nodes, itertools.cycle(["./Bank-old", "./Bank-new"])):
        if not Path(variant).exists():
            life.judge.note(f"ln -s {program} {variant}")
            Path(variant).symlink_to(program)
        restart(life, node, variant)
    claims.settle(life)
    accounts = [Entity("account", f"mover{life.customers.number()}") for _ in range(8)]
    for account in accounts:
        life.customers.send(account, "deposit", {"cents": 100})
    # Different amounts, so that two lost transfers do not cancel each other out.
    for cents, (one, other) in enumerate(itertools.pairwise(accounts), start=1):
        life.customers.send(one, "transfer", {"cents": cents, "to": other.id})
        life.customers.send(other, "transfer", {"cents": 3 * cents, "to": one.id})
    for node in nodes:
        restart(life, node, program)


def lose_and_regain_a_kind(life: Life) -> None:
    """One node runs without ledgers for a while. The audit checks the views of all nodes, and of both backups."""
    grow_to(life, 3)
    node = life.dice.choice(life.cluster.nodes)

    def placeholders() -> int:
        return int(query(node.journal, "SELECT placeholders FROM journal_status")[0][0])

    node.kinds = [kind for kind in KINDS if kind != "ledger"]
    restart(life, node, node.program)
    _erase_beside_a_new_ledger(life)
    # With retention the node writes no checkpoint, and with a spare node its replicas move away.
    if life.settings.retain is None and len(life.cluster.nodes) == 3:
        life.judge.eventually("test-works", lambda: None if placeholders() else f"{node.name} stores no placeholder")
    claims.settle(life)
    take_backup(life)
    node.kinds = KINDS
    restart(life, node, node.program)
    life.judge.eventually("placeholders", lambda: f"{node.name} still has some" if placeholders() else None)
    claims.settle(life)
    take_backup(life)


def _erase_beside_a_new_ledger(life: Life) -> None:
    """An erasure makes every replica of its shard write a checkpoint, which includes the other ledger."""
    shards: set[str] = set()
    while True:
        ledger = Entity("ledger", f"newcomer{life.customers.number()}-")
        if receipt := life.customers.send(ledger, "add", {"by": 100}).receipt:
            if receipt.shard in shards:
                life.customers.erase(ledger, insists=True)
                return
            shards.add(receipt.shard)


def upgrade_holdfast(life: Life) -> None:
    """From the earlier release, node by node. One node may go back for a while."""
    time.sleep(2)
    earlier, newer = (life.cluster.program(is_upgraded=each) for each in (False, True))
    nodes = _in_any_order(life)
    for node in nodes:
        restart(life, node, newer)
        claims.settle(life)
        atomic.expect_rejection(life)
    if life.dice.random() < 0.5:
        restart(life, nodes[0], earlier)
        time.sleep(1)
        restart(life, nodes[0], newer)
    life.crowd.end()
    claims.settle(life)
    if life.cluster.archive:
        archive.note_trimmed(life, life.cluster.archive)
    life.cluster.operate("cluster finalize")
    life.cluster.is_upgraded = True
    archive.begin(life)
