"""What people do to a node's files. The node must refuse them with a reason, or have everything that it answered."""

import json
import shutil
import signal
import time
from pathlib import Path

from harness.nodes import read_only

from .. import claims, views
from ..audit import audit, await_copies
from ..cluster import DAMAGED, Node
from ..life import Life
from ..processes import may_mount, shell
from .members import grow_to, repair


def _is_accepted(life: Life, node: Node) -> bool:
    life.cluster.launch(node)
    life.judge.eventually(
        "processes-live",
        lambda: f"{node.name} neither starts nor ends" if node.is_running and not node.is_ready else None,
    )
    return node.is_running


def _copy(life: Life, node: Node, target: str) -> None:
    """As a snapshot of its disk would be."""
    node.send(signal.SIGSTOP)
    shell(life.judge, f"rm -rf {target}; cp -a {node.folder} {target}")
    node.send(signal.SIGCONT)


def remove_side_files(life: Life) -> None:
    # Without both the WAL and the lock, which has a note of it, a folder is an old copy that nothing can recognize.
    names = life.dice.choice([["journal.db-wal"], ["journal.db-wal", "journal.db-shm"], ["journal.db-shm", "lock"]])
    names += ["deciding"] * life.dice.randint(0, 1)
    node = life.dice.choice(life.cluster.nodes)
    with node.lock:
        time.sleep(life.dice.uniform(0, 1))
        views.end_and_read(life, [node], life.dice.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGTERM]))
        shell(life.judge, f"rm -rf intact; cp -a {node.folder} intact; (cd {node.folder}; rm -f {' '.join(names)})")
        verified = life.cluster.run("journal verify", "--data", node.folder)
        is_accepted = _is_accepted(life, node)
        life.judge.expect("verified", is_accepted == (verified.code == 0), f"the node runs: {is_accepted}; {verified}")
        if is_accepted:
            node.must_run = True
            return
        claims.ends_with(life, node, DAMAGED)
        shell(life.judge, f"rm -r {node.folder}; mv intact {node.folder}")
        life.cluster.start(node)
        life.cluster.await_ready(node)


def put_back_a_copy(life: Life) -> None:
    """The peers can only know that it is old if the node has started since. The operator repairs it in either case."""
    grow_to(life, 3)
    node = life.dice.choice(life.cluster.nodes)
    has_started_since = life.dice.random() < 0.5
    _copy(life, node, "snapshot")
    if has_started_since:
        life.cluster.stop(node)
        life.cluster.start(node)
    time.sleep(1)
    # A node that has forgotten what it acknowledged must not be part of a majority for it.
    audit(life)
    await_copies(life)
    views.end_and_read(life, [node])
    shell(life.judge, f"rm -r {node.folder}; mv snapshot {node.folder}")
    life.cluster.launch(node)
    time.sleep(1.5)
    if has_started_since or not node.is_running:
        claims.ends_with(life, node, DAMAGED)
    node.end()
    repair(life, node)


def start_a_copy(life: Life) -> None:
    """Somebody wants to look at the data. The original must go on, which `watch_processes` checks."""
    grow_to(life, 2)
    copy = life.cluster.new_node()
    _copy(life, life.dice.choice(life.cluster.nodes), copy.folder)
    words = life.cluster.line("node", "--data", copy.folder, "--listen", copy.address)
    copy.launch(words, {"HOLDFAST_EXAMPLES_READ_MODELS": ""})
    time.sleep(2.5)
    life.judge.expect("processes-live", copy.exit_code in (None, DAMAGED), copy.last_words)
    copy.end()


def compact(life: Life) -> None:
    node = life.dice.choice(life.cluster.nodes)
    with node.lock:
        views.end_and_read(life, [node], life.dice.choice([signal.SIGKILL, signal.SIGTERM]))
        life.cluster.operate_on_files("journal compact", "--data", node.folder)
        life.cluster.start(node)
        life.cluster.await_ready(node)


def run_on_a_small_disk(life: Life) -> None:
    """Another program takes most of the space, while a reader holds the WAL. Afterwards the node recovers by itself."""
    if not (may_mount() and life.cluster.is_upgraded):
        life.judge.note("# Left out: the node is not upgraded, or this system has no mount namespaces.")
        return
    cluster, node = life.cluster, life.dice.choice(life.cluster.nodes)
    folder = node.folder
    # Below the reserve of 64 MiB, just above it, and low.
    left = life.dice.choice([56, 68, 100]) << 20

    def problems() -> set[str]:
        status = json.dumps(cluster.status())
        return {code for code in ("disk-full", "wal-held", "maintenance-behind") if f'"{code}"' in status}

    def restart(between: str) -> None:
        cluster.stop(node)
        shell(life.judge, between)
        cluster.start(node)
        cluster.await_ready(node)

    with node.lock:
        size = sum(file.stat().st_blocks * 512 for file in Path(folder).glob("journal.db*")) + (512 << 20)
        mount = f"mount -t tmpfs -o size={size} small {folder}"
        restart(f"mv {folder} spacious && mkdir {folder} && {mount} && cp -a spacious/. {folder} && rm -r spacious")
        with read_only(node.journal, timeout=30) as reader:
            life.judge.note(f"(echo 'BEGIN; SELECT count(*) FROM events;'; sleep 4) | sqlite3 {node.journal} &")
            reader.execute("BEGIN")
            reader.execute("SELECT count(*) FROM journal").fetchall()
            time.sleep(1)
            shell(life.judge, f"fallocate -l {shutil.disk_usage(folder).free - left} {folder}/filler")
            time.sleep(3)
        time.sleep(2)
        shell(life.judge, f"rm {folder}/filler")
        audit(life)
        life.judge.eventually("sizes", lambda: f"there is space again, and still {problems()}" if problems() else None)
        restart(f"cp -a {folder} spacious && umount --lazy {folder} && rmdir {folder} && mv spacious {folder}")
