"""Checks what the cluster says about itself: settled, nothing is left, and what an operator has set."""

import contextlib
import functools
import os
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from .cluster import Node
from .gateway import Answer
from .life import Life
from .model import Entity
from .processes import at_once


def _replicas(status: Any) -> dict[str, list[int]]:
    return {shard["shard"]: shard["voters"] for shard in status["shards"]}


def settle(life: Life) -> dict[str, list[int]]:
    """Returns where the replicas are."""
    life.cluster.look("cluster wait", len(life.cluster.nodes), "--settled")
    return _replicas(life.cluster.status())


def nothing_has_moved(life: Life, replicas: dict[str, list[int]]) -> None:
    moved = {shard: (replicas.get(shard), now) for shard, now in _replicas(life.cluster.status()).items()}
    moved = {shard: places for shard, places in moved.items() if places[0] != places[1]}
    life.judge.expect("settled", not moved, f"after `cluster wait --settled`, replicas moved from, to: {moved}")


def not_settled_without(life: Life, dead: Node) -> None:
    count = len(life.cluster.nodes)
    if life.cluster.is_upgraded and dead in life.cluster.nodes:
        result = life.cluster.run("cluster wait", count, "--settled", "--timeout", 1, *life.cluster.connection())
        is_wrong = result.code == 0 and count >= len(life.cluster.nodes)
        life.judge.expect("settled", not is_wrong, f"{dead.name} is dead, and {result}")


def every_node_answers(life: Life) -> None:
    """A command for each shard of the accounts, and a list of the orders, which asks all their shards."""

    def ask(node: Node) -> None:
        open_shards, replayed = dict(life.probes), list[Answer]()

        def problem() -> str | None:
            for shard, account in list(open_shards.items()):
                key = life.customers.new_key()
                answer = life.customers.send_once(account, "deposit", {"cents": 1}, key, node.gateway)
                if answer.status != 200:
                    return f"the cluster is settled, and {node.name} answers for {shard}: {answer}"
                # Only a node's own retry explains it, so it must not go on.
                if answer.is_replayed:
                    replayed.append(answer)
                    life.judge.expect("replays", len(replayed) < 3, f"{node.name} answers new keys with {answer}")
                    return f"{node.name} has retried a command for {shard}"
                del open_shards[shard]
            answer = node.gateway.get("/v1/entities/order?prefix=none")
            return None if answer.status == 200 else f"the cluster is settled, and {node.name} lists orders: {answer}"

        # A busy machine causes an election now and then.
        life.judge.eventually("any-node-answers", problem, life.judge.patience / 3)

    at_once(*[functools.partial(ask, node) for node in life.cluster.nodes])


def traces(entities: Sequence[Entity], folders: Sequence[str]) -> list[str]:
    """Lines of the form FILE:ID."""
    if not entities or not folders:
        return []
    ids = "\n".join(entity.id for entity in entities)
    words = ["grep", "-raoFH", "-m", "1", "-f", "-", *folders]
    found = subprocess.run(
        words, input=ids.encode(), capture_output=True, env={**os.environ, "LC_ALL": "C"}, check=False
    )
    return sorted(set(found.stdout.decode().splitlines()))


def nothing_is_left_of(life: Life, entity: Entity) -> None:
    """An erasure has just been answered, with no node pending."""
    if not life.cluster.is_upgraded or life.model.may_be_named(entity):
        return
    nodes = [node for node in life.cluster.nodes if node.must_run]
    found = traces([entity], [node.folder for node in nodes])
    # Another customer may have used the id meanwhile.
    if not life.model.may_be_named(entity):
        life.judge.expect("nothing-is-left", not found, f"nothing is said to be left of {entity}, but: {found}")


def erased_ids_are_gone(life: Life, *more_folders: str) -> None:
    erased = [entity for entity in life.model.erasures if not life.model.may_be_named(entity)]
    erased += [entity for load in life.model.loads for entity in load.erased]

    def problem() -> str | None:
        found = traces(erased, [*(node.folder for node in life.cluster.nodes), *more_folders])
        return f"files still have erased ids: {found[:5]}" if found else None

    life.judge.eventually("nothing-is-left", problem)


def choices_are_kept(life: Life) -> None:
    def problem() -> str | None:
        status = life.cluster.status()
        members = {member["address"]: member for member in status["members"] if member["status"] != "removed"}
        if set(members) != {node.address for node in life.cluster.nodes}:
            return f"the members are {list(members.values())}, and the nodes are at {life.cluster.addresses}"
        for node in life.cluster.nodes:
            member = members[node.address]
            if member.get("zone") != node.zone or (member["name"] != node.name and node.is_named):
                return f"a node runs with --name {node.name} in the zone {node.zone}, and is listed as {member}"
        owners = {shard["shard"]: shard.get("owner") for shard in status["shards"]}
        for shard, node in life.pins.items():
            if owners[shard] != members[node.address]["node"]:
                return f"{shard} was moved to {node.name}, and node {owners[shard]} owns it"
        handlers = life.cluster.get("/v1/effects")["handlers"]
        if [handler["paused"] for handler in handlers] != [life.is_paused]:
            return f"receipts were {'paused' if life.is_paused else 'not paused'}, and the list has {handlers}"
        for kind in life.cluster.get("/v1/kinds")["kinds"] if life.cluster.is_upgraded else []:
            windows = {shard.get("keys", {}).get("rememberSeconds") for shard in kind["shards"]}
            if not windows <= (possible := life.model.possible_key_windows(kind["kind"])):
                return f"keys of {kind['kind']} must be remembered for {possible} seconds, and its shards say {windows}"
        return None

    life.judge.eventually("operator-choices", problem)


def ends_with(life: Life, node: Node, code: int) -> None:
    life.judge.eventually("processes-live", lambda: f"{node.name} runs on" if node.is_running else None)
    life.judge.expect("processes-live", node.exit_code == code, f"instead of {code}, {node.last_words}")


def watch_processes(life: Life) -> None:
    """Runs for the whole life. It starts workers again, as their supervisor would."""
    position_gone = 66
    while True:
        time.sleep(0.3)
        for node in life.cluster.nodes:
            # In this order, because a node that the test ends loses the flag first, and gets it back last.
            process = node.process
            if process and process.poll() is not None and node.must_run and node.process is process:
                life.judge.fail("processes-live", node.last_words)
        for worker in life.workers:
            for reader in worker.readers:
                if reader.lock.acquire(blocking=False):
                    if reader.must_run and not reader.is_running:
                        life.judge.expect("consumers", reader.exit_code != position_gone, reader.last_words)
                        worker.start_reader(reader)
                    reader.lock.release()


def _archiver_bytes(life: Life, node: Node) -> int:
    """Seven times the largest piece, if the node has archived."""
    archive = life.cluster.archive
    if not archive or " archiving archive=" not in Path(f"{node.name}.log").read_text(errors="replace"):
        return 0
    largest = 0
    for piece in Path(archive.folder).glob("*/*"):
        # The archiver replaces pieces meanwhile.
        with contextlib.suppress(FileNotFoundError):
            largest = max(largest, piece.stat().st_size)
    return 7 * largest


def memory_is_bounded(life: Life) -> None:
    """By the sizing page: an empty node, the budget for entities, SQLite's caches, and the archiver."""
    budget = life.settings.entity_memory_bytes
    for node in life.cluster.nodes:
        status = Path(f"/proc/{node.process and node.process.pid}/status")
        if budget and status.exists():
            used = int(status.read_text().split("RssAnon:")[1].split()[0]) << 10
            predicted = (5 << 20) + budget + (80 << 20) + _archiver_bytes(life, node)
            life.judge.expect(
                "sizes", used <= predicted, f"{node.name} uses {used:,} bytes, of {predicted:,} predicted"
            )
