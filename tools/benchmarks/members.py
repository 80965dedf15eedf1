"""The part of tools/measure that shows what many nodes cost: at rest, in a failover, and when one joins."""

import json
import pathlib
import re
import signal
import time
import uuid
from typing import Any

from harness.processes import Process
from harness.waiting import wait_until
from processes import timed
from report import Run
from systems import Holdfast


def nodes(run: Run) -> None:
    """Clusters of --nodes processes, with two shards for each: the cost of rest, a failover and a join."""
    for count in [3, 5] if run.options.quick else run.options.nodes:
        with Holdfast(run, 1, 2 * count, has_http=True) as cluster:
            name = f"{count} nodes"
            run.figure(f"{name}: growing from one until settled, s", [grow(cluster, count - 1)])
            began = time.monotonic()
            cluster.start_node()
            run.figure(f"{name}: the last one is ready, s", [time.monotonic() - began])
            settle(cluster)
            run.figure(f"{name}: it has its replicas, s", [time.monotonic() - began])
            rest(run, cluster, f"{name} at rest, each")
            run.figure(f"{name}: memory of each, MiB",
                       [sum(node.figure("status", "RssAnon") for node in cluster.processes) / count / 1024])
            run.figure(f"{name}: failover from a stopped process, s", [after_pause(cluster) for _ in run.rounds])
            run.figure(f"{name}: failover after `kill -9`, s", [failover(cluster, signal.SIGKILL)[0]])


def grow(cluster: Holdfast, count: int) -> float:
    began = time.monotonic()
    while len(cluster.processes) < count:
        cluster.start_node()
    settle(cluster)
    return time.monotonic() - began


def settle(cluster: Holdfast) -> None:
    cluster.command("cluster", "wait", len(cluster.processes), "--settled", "--timeout", 280)


def rest(run: Run, cluster: Holdfast, name: str) -> None:
    def sent() -> list[float]:
        texts = [cluster.get("/metrics", node) for node in range(len(cluster.processes))]
        return [sum(float(re.findall(rf"^holdfast_{metric}_total (\S+)", text, re.M)[0]) for text in texts)
                for metric in ("frames_sent", "network_sent_bytes")]

    began, before = time.monotonic(), sent()
    between = time.monotonic() - began
    # Between the scrapes, which cost more than the rest.
    used = [processor_seconds(node) for node in cluster.processes]
    seconds = timed(lambda: time.sleep(5 * run.seconds))
    shares = [100 * (processor_seconds(node) - then) / seconds
              for node, then in zip(cluster.processes, used, strict=True)]
    frames, size = [(now - then) / (between + seconds) / len(shares)
                    for now, then in zip(sent(), before, strict=True)]
    run.figure(f"{name}: frames sent/s", [frames])
    run.figure(f"{name}: bytes sent/s", [size])
    run.figure(f"{name}: % of a core; the range is that of the nodes", shares)


def processor_seconds(node: Process) -> float:
    """From the scheduler's statistics, as an idle node uses few clock ticks."""
    threads = pathlib.Path(f"/proc/{node.pid}/task").glob("*/schedstat")
    return sum(int(file.read_text().split()[0]) for file in threads) / 1e9


def after_pause(cluster: Holdfast) -> float:
    seconds, owner = failover(cluster, signal.SIGSTOP)
    owner.send_signal(signal.SIGCONT)
    settle(cluster)
    return seconds


def failover(cluster: Holdfast, fault: signal.Signals) -> tuple[float, Process]:
    """The time from a signal to a counter's owner until another node has answered a command for it; and that owner."""
    status = json.loads(cluster.command("cluster", "status", "--json"))
    shard = increment(cluster, 0, uuid.uuid4().hex)["receipt"]["shard"]
    (node,) = [state["owner"] for state in status["shards"] if state["shard"] == shard]
    (address,) = [member["address"] for member in status["members"] if member["node"] == node]
    owner = [f"127.0.0.1:{port}" for port, _ in cluster.ports].index(address)
    key, other = uuid.uuid4().hex, (owner + 1) % len(cluster.ports)
    cluster.processes[owner].send_signal(fault)
    seconds = timed(lambda: wait_until("a failover", lambda: "reply" in increment(cluster, other, key)))
    return seconds, cluster.processes[owner]


def increment(cluster: Holdfast, node: int, key: str) -> dict[str, Any]:
    with cluster.connection(node) as connection:
        connection.request("POST", "/v1/entities/counter/probe/increment", '{"by":1}',
                           {"Content-Type": "application/json", "Idempotency-Key": key})
        answer: dict[str, Any] = json.load(connection.getresponse())
        return answer
