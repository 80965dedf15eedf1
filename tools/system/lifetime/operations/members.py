"""Operations that change the members, or what they hold."""

import itertools
import json
import random
import signal
import time

from .. import claims, views
from ..audit import audit, audit_followers, await_copies
from ..chores import complete_loads
from ..cluster import NODES_MAX, REMOVED, Node
from ..life import Life
from ..model import Cut
from ..processes import shell


def grow_to(life: Life, count: int) -> None:
    if count > len(life.cluster.nodes):
        life.cluster.join(count - len(life.cluster.nodes))
        claims.settle(life)


def _drop(life: Life, node: Node) -> None:
    life.cluster.forget(node)
    _forget_pins(life, node)


def _forget_pins(life: Life, node: Node) -> None:
    with life.pinning:
        life.pins = {shard: owner for shard, owner in life.pins.items() if owner is not node}


def _remove(life: Life, node: Node) -> None:
    with node.lock:
        number = life.cluster.number(node)
        node.must_run = False
        _drop(life, node)
        remove_member(life, number)
        if node.is_running:
            claims.ends_with(life, node, REMOVED)


def remove_member(life: Life, number: int | None) -> None:
    life.cluster.operate("cluster remove", number, is_done=lambda: not life.cluster.is_member(number))


def grow(life: Life) -> None:
    count = len(life.cluster.nodes)
    grow_to(life, life.dice.randint(min(count + 1, NODES_MAX), min(count + 4, NODES_MAX)))


def shrink(life: Life) -> None:
    nodes = life.cluster.nodes
    for node in life.dice.sample(nodes, life.dice.randint(min(1, len(nodes) - 1), len(nodes) - 1)):
        _remove(life, node)


def move_to_new_machines(life: Life) -> None:
    old = life.dice.sample(life.cluster.nodes, min(len(life.cluster.nodes), 3, NODES_MAX - len(life.cluster.nodes)))
    grow_to(life, len(life.cluster.nodes) + len(old))
    for node in old:
        _remove(life, node)


def pin(life: Life, dice: random.Random, node: Node) -> None:
    shard = f"{dice.choice(['account', 'account', 'order'])}/{dice.randrange(life.settings.shards)}"
    with life.pinning:
        life.cluster.operate("cluster move", shard, life.cluster.number(node))
        life.pins[shard] = node
        if dice.random() < 0.5:
            life.cluster.operate("cluster move", shard, "any")
            del life.pins[shard]


def move_a_shard(life: Life) -> None:
    for _ in range(life.dice.randint(1, 2)):
        pin(life, life.dice, life.dice.choice(life.cluster.nodes))


def move_a_folder(life: Life) -> None:
    """A node goes on at another address."""
    old = life.dice.choice(life.cluster.nodes)
    with old.lock:
        life.cluster.stop(old)
        old.port = life.cluster.free_port()
        life.cluster.start(old)
        life.cluster.await_ready(old)


def meet_another_cluster(life: Life) -> None:
    """Somebody starts a new cluster at a member's seed. Both clusters report that, and go on serving."""
    cluster, member = life.cluster, life.dice.choice(life.cluster.nodes)
    stranger = cluster.new_node()

    def restart(*more: str) -> None:
        cluster.stop(member)
        cluster.start(member, *more)
        cluster.await_ready(member)

    def await_report(node: Node, is_expected: bool) -> None:
        def problem() -> str | None:
            answer = node.gateway.get("/v1/cluster")
            is_right = answer.status == 200 and ('"two-clusters"' in json.dumps(answer.body)) == is_expected
            return None if is_right else f"{node.name} {'lacks' if is_expected else 'still has'} the problem"

        life.judge.eventually("two-clusters", problem)

    with member.lock:
        restart("--seed", stranger.address)
        words = ["--data", stranger.folder, "--listen", stranger.address, "--shards", "1"]
        words += ["--http", f"127.0.0.1:{stranger.gateway.port}"]
        stranger.launch(cluster.line("node", *words), {"HOLDFAST_EXAMPLES_READ_MODELS": ""})
        await_report(member, True)
        await_report(stranger, True)
        audit(life)
        cluster.stop(stranger)
        await_report(member, False)
        restart()


def replace_a_node(life: Life) -> None:
    """A machine is gone for good, or only its disk."""
    grow_to(life, 3)
    old = life.dice.choice(life.cluster.nodes)
    with old.lock:
        number = life.cluster.number(old)
        views.end_and_read(life, [old])
        _drop(life, old)
        if life.dice.random() < 0.5:
            life.cluster.join(1)
            remove_member(life, number)
            return
    new = life.cluster.new_node()
    new.port, new.zone, new.is_named = old.port, old.zone, False
    with new.lock:
        life.cluster.start(new, "--heal")
        life.cluster.nodes = [*life.cluster.nodes, new]
        life.cluster.await_ready(new)
        life.judge.eventually(
            "operations-succeed", lambda: f"--heal leaves node {number}" if life.cluster.is_member(number) else None
        )


def repair(life: Life, node: Node) -> None:
    """The node is stopped, and its lock is held."""
    before = {member["node"] for member in life.cluster.members()} - {life.cluster.number(node)}
    killed = life.cluster.commands_killed
    said = life.cluster.operate_on_files("node repair", *life.cluster.options(node))
    life.cluster.start(node)
    life.cluster.await_ready(node)
    text = said.output + said.errors
    is_interrupted = life.cluster.commands_killed > killed
    if is_interrupted or (node.is_named and not life.cluster.is_upgraded and "--name" in text):
        node.is_named = False
    if "must be pinned again" in text or is_interrupted:
        _forget_pins(life, node)
    if is_interrupted:
        # The first attempt may have joined without removing its predecessor.
        for number in {member["node"] for member in life.cluster.members()} - before - {life.cluster.number(node)}:
            remove_member(life, number)


def repair_a_node(life: Life) -> None:
    grow_to(life, 3)
    node = life.dice.choice(life.cluster.nodes)
    with node.lock:
        views.end_and_read(life, [node], life.dice.choice([signal.SIGKILL, signal.SIGTERM]))
        if life.dice.random() < 0.3:
            shell(life.judge, f"truncate -s 0 {node.journal}")
        repair(life, node)


def _choose_lost(life: Life) -> list[Node]:
    """Nodes without which a shard has no majority, and each still has a replica."""
    numbers = {node: life.cluster.number(node) for node in life.cluster.nodes}
    groups = [set(shard["voters"]) for shard in life.cluster.status()["shards"]]
    choices = []
    for count in range(1, len(numbers)):
        for nodes in itertools.combinations(numbers, count):
            left = [len(voters - {numbers[node] for node in nodes}) / len(voters) for voters in groups]
            choices += [list(nodes)] if 0 < min(left) <= 0.5 else []
    return life.dice.choice(choices)


def recover(life: Life) -> None:
    """A majority is lost, with some deposits that only it has."""
    grow_to(life, 2)
    interruption = life.cluster.interruption
    audit(life)
    audit_followers(life)
    for worker in life.workers:
        worker.stop()
    await_copies(life)
    lost = _choose_lost(life)
    numbers = [life.cluster.number(node) for node in lost]
    absent = life.dice.choice([node for node in life.cluster.nodes if node not in lost])
    if len(life.cluster.nodes) > 2:
        views.end_and_read(life, [absent])
    for account in life.probes.values():
        life.customers.send(account, "deposit", {"cents": life.dice.randint(1, 1_000)})
    views.end_and_read(life, lost)
    for node in lost:
        _drop(life, node)
    if not absent.is_running:
        life.cluster.start(absent)

    def obstacle() -> str | None:
        report = life.cluster.run("cluster recover", *numbers, *life.cluster.connection())
        return str(report) if report.code else None

    life.judge.eventually("operations-succeed", obstacle)
    life.cluster.interruption = interruption
    report = life.cluster.operate("cluster recover", *numbers, "--yes").json
    kept = {shard["shard"]: shard["kept"] for shard in report["shards"] if not shard["complete"]}
    now = time.monotonic()
    life.model.rewind(Cut({**life.model.note_rest(now).entries, **kept}, now, now), [], now)
    life.cluster.launch(lost[0])
    claims.ends_with(life, lost[0], REMOVED)
    for node in life.cluster.nodes:
        life.cluster.await_ready(node)
    begin_again(life)


def begin_again(life: Life) -> None:
    """What the guides ask for once history is set back. The workers are stopped."""
    for worker in life.workers:
        worker.begin_again(life.dice.choice(["oldest", "now"]) if worker.is_consumer else "oldest")
        worker.start()
    for name in ("balances", "revenue") if life.has_read_models else ():
        life.cluster.operate_on_files("projection rebuild", name)
    complete_loads(life)
