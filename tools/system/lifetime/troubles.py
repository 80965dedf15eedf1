"""What goes wrong while an operator works. Each trouble is over when its function returns."""

import contextlib
import random
import signal
import time
from collections.abc import Callable, Iterator

from harness.nodes import read_only

from . import archive, claims, views
from .cluster import UNAVAILABLE, Node
from .life import Life
from .operations.copies import take_backup
from .operations.members import pin
from .processes import Interruption, Service
from .receiver import FAILED_AFTERWARDS, NOBODY_THERE, TAKEN
from .workers import JAM


@contextlib.contextmanager
def _victims(life: Life, dice: random.Random, count: int) -> Iterator[list[Node]]:
    """Ready nodes that the operator is not handling."""
    time.sleep(dice.uniform(0, 1))
    with contextlib.ExitStack() as held:
        found: list[Node] = []
        for node in dice.sample(life.cluster.nodes, len(life.cluster.nodes)):
            if len(found) < count and node.lock.acquire(blocking=False):
                held.callback(node.lock.release)
                found += [node] if node.must_run and node.is_ready else []
        yield found


def _restart(life: Life, nodes: list[Node]) -> None:
    for node in nodes:
        life.cluster.start(node)
    for node in nodes:
        life.cluster.await_ready(node)


def a_crash(life: Life, dice: random.Random) -> None:
    with _victims(life, dice, dice.choice([1, 1, 2])) as nodes:
        views.end_and_read(life, nodes)
        time.sleep(dice.choice([0, 0.5, 1.5, 4]))
        if nodes and dice.random() < 0.3:
            claims.not_settled_without(life, nodes[0])
        _restart(life, nodes)


def a_power_cut(life: Life, dice: random.Random) -> None:
    with _victims(life, dice, len(life.cluster.nodes)) as nodes:
        views.end_and_read(life, nodes)
        _restart(life, nodes)


def a_pause(life: Life, dice: random.Random) -> None:
    with _victims(life, dice, dice.choice([1, 1, 2])) as nodes:
        for node in nodes:
            node.send(signal.SIGSTOP)
        time.sleep(dice.choice([0.3, 1.5, 3, 6]))
        for node in nodes:
            node.send(signal.SIGCONT)


def an_interruption(life: Life, dice: random.Random) -> None:
    """The operator's command is killed or paused half-way."""
    life.cluster.interruption = Interruption(
        dice.uniform(0.1, dice.choice([0.3, 0.6, 1.5])), dice.choice([None, None, 3])
    )


def an_open_reader(life: Life, dice: random.Random) -> None:
    """Another program stands in the middle of a result."""
    with _victims(life, dice, 1) as nodes:
        for node in nodes:
            seconds = dice.choice([2, 4])
            life.judge.note(
                f"(echo 'BEGIN; SELECT count(*) FROM events;'; sleep {seconds}) | sqlite3 -readonly {node.journal} &"
            )
            with read_only(node.journal, timeout=30) as reader:
                reader.execute("BEGIN")
                reader.execute("SELECT count(*) FROM journal").fetchall()
                time.sleep(seconds)


def an_absent_worker(life: Life, dice: random.Random) -> None:
    """It stays away until somebody looks at what it has done."""
    worker = dice.choice(life.workers)
    # A shared reader that is killed keeps its shards for 30 seconds.
    worker.stop(signal.SIGTERM if worker.is_shared and dice.random() < 0.9 else signal.SIGKILL)


def a_hanging_worker(life: Life, dice: random.Random) -> None:
    reader = dice.choice(dice.choice(life.workers).readers)
    with reader.lock:
        reader.pause(dice.uniform(1, 3))


def failing_receivers(life: Life, dice: random.Random) -> None:
    if life.receiver.statuses != [TAKEN]:
        return
    life.judge.note(f"touch {JAM}   # and the webhook's receiver fails")
    JAM.touch()
    life.receiver.statuses = [TAKEN, FAILED_AFTERWARDS, NOBODY_THERE]
    time.sleep(dice.uniform(0.5, 2))
    life.receiver.statuses = [TAKEN]
    life.judge.note(f"rm {JAM}")
    JAM.unlink()


def a_backup(life: Life, dice: random.Random) -> None:
    """The daily one does not know what else is going on."""
    time.sleep(dice.uniform(0, 1.5))
    if life.cluster.is_upgraded:
        take_backup(life)


def a_second_operator(life: Life, dice: random.Random) -> None:
    """Who moves a shard, or compares the replicas."""
    with _victims(life, dice, 1) as nodes:
        if not nodes or not life.cluster.is_upgraded:
            return
        if dice.random() < 0.6:
            pin(life, dice, nodes[0])
            return
    verified = life.cluster.run("journal verify", *life.cluster.connection())
    life.judge.expect("verified", verified.code in (0, UNAVAILABLE), str(verified))


def a_store_that_is_away(life: Life, dice: random.Random) -> None:
    time.sleep(dice.uniform(0, 1))
    if (store := life.cluster.archive) and store.began:
        with archive.away(life, store):
            time.sleep(dice.choice([1, 3, 6]))


def a_killed_archiver(life: Life, dice: random.Random) -> None:
    """Or a paused one, which wakes up when another has taken over. Nodes that archive meet the other troubles."""
    time.sleep(dice.uniform(0, 2))
    archiver = life.cluster.archiver
    with archiver.lock:
        if not (archiver.must_run and (store := life.cluster.archive)):
            return
        if dice.random() < 0.7:
            archiver.end()
            archive.start_archiver(life, store)
            return
        second = Service(life.judge, "second_archiver")
        second.launch(archive.archiver_line(life, store))
        archiver.pause(6)
        time.sleep(dice.uniform(0, 1))
        second.end()


TROUBLES: dict[Callable[[Life, random.Random], None], int] = {
    a_crash: 5,
    a_power_cut: 1,
    a_pause: 3,
    an_interruption: 4,
    an_open_reader: 2,
    an_absent_worker: 4,
    a_hanging_worker: 1,
    failing_receivers: 1,
    a_backup: 3,
    a_second_operator: 3,
    a_store_that_is_away: 2,
    a_killed_archiver: 2,
}
