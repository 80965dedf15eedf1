"""Restores that multiply the shards of some kinds. The nodes go on asking for their first number."""

import collections

from ..life import Life
from ..model import Entity
from . import archives, copies

# More would make every audit slow.
SHARDS_MAX = 12


def _counts(life: Life) -> collections.Counter[str]:
    return collections.Counter(shard["shard"].partition("/")[0] for shard in life.cluster.status()["shards"])


def multiply_shards(life: Life) -> None:
    """From a backup or the archive, with all the choices of an ordinary restore."""
    counts = _counts(life)
    for kind in life.dice.sample(["account", "order", "counter", "ledger"], life.dice.randint(1, 3)):
        if choices := [new for new in (2 * counts[kind], 3 * counts[kind]) if 0 < new <= SHARDS_MAX]:
            life.more_shards[kind] = counts[kind], life.dice.choice(choices)
    wanted = {kind: new for kind, (_, new) in life.more_shards.items()}
    if life.cluster.archive and life.dice.random() < 0.5:
        archives.restore_from_the_archive(life)
    else:
        copies.restore(life)
    life.more_shards, counts = {}, _counts(life)
    is_right = all(counts[kind] == new for kind, new in wanted.items())
    life.judge.expect("operator-choices", is_right, f"the restore was to make {wanted} shards, and there are {counts}")
    while len(life.probes) < counts["account"]:
        account = Entity("account", f"probe{life.customers.number()}")
        if receipt := life.customers.send(account, "deposit", {"cents": 1}).receipt:
            life.probes.setdefault(receipt.shard, account)
