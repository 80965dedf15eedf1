"""The systems under test. Within a `with`, each runs on loopback in a folder of its own."""

import abc
import contextlib
import dataclasses
import http.client
import json
import os
import pathlib
import shutil
import signal
import tempfile
import uuid
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, Self

from harness.nodes import Node, read_only, request, says_ready
from harness.ports import accepts, free_ports
from harness.processes import Process
from harness.waiting import wait_until
from processes import Usage, captures, output_of

if TYPE_CHECKING:
    from report import Run

KEYS = 1000
HERE = pathlib.Path(__file__).parent
ETCD_LOAD = HERE.parents[1] / ".build/bench/load"
DEPOSIT = ("account", "deposit", '{"cents":1}')


def percentiles(values: Iterable[float]) -> tuple[float, float]:
    """p50 and p99."""
    values = sorted(values)
    p50, p99 = [values[len(values) * percent // 100] if values else float("nan") for percent in (50, 99)]
    return p50, p99


@dataclasses.dataclass
class Sample:
    operations: int
    rate: float
    p50: float = 0
    p99: float = 0
    errors: int = 0
    p999: float = 0
    used: Usage = dataclasses.field(default_factory=Usage)

    @property
    def cpu(self) -> float:
        """The servers' processor seconds per operation."""
        return (self.used["servers", "user"] + self.used["servers", "kernel"]) / self.operations

    @staticmethod
    def of(found: dict[str, Any]) -> "Sample":
        errors = found.get("errors", 0)
        return Sample(
            found.get("operations", 0), found["operations_per_second"], found["p50_milliseconds"],
            found["p99_milliseconds"], errors if isinstance(errors, int) else sum(errors.values()),
            found.get("p999_milliseconds", 0))


class System(abc.ABC):
    def __init__(self, run: "Run", name: str) -> None:
        self.run, self.name = run, name
        self.processes: list[Process] = []

    @abc.abstractmethod
    def start(self) -> None:
        """Returns when the system answers."""

    @abc.abstractmethod
    def load(self, callers: int, seconds: float) -> Sample:
        """Sends increments."""

    def __enter__(self) -> Self:
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=self.run.folder))
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.discard()
        shutil.rmtree(self.folder)

    def spawn(self, *arguments: object, **options: Any) -> None:
        log = self.folder / f"{len(self.processes)}.log"
        self.processes.append(Process(arguments, log, start_new_session=True, **options))

    def stop(self, kind: signal.Signals = signal.SIGTERM) -> None:
        while self.processes:
            self.processes.pop().stop(kind)

    def discard(self) -> None:
        """Stops without waiting for handovers and checkpoints."""
        self.stop(signal.SIGKILL)

    def measure(self, name: str, callers: int = 256, seconds: float | None = None, **work: Any) -> Sample:
        return self.run.measure(name, self, lambda: self.load(callers, seconds or self.run.seconds, **work))


class Etcd(System):
    def __init__(self, run: "Run", nodes: int) -> None:
        super().__init__(run, f"etcd {output_of('etcd', '--version').split()[2]} × {nodes}")
        self.nodes = nodes

    def start(self) -> None:
        ports = free_ports(2 * self.nodes)
        urls = [f"http://127.0.0.1:{port}" for port in ports]
        cluster = ",".join(f"n{i}={peer}" for i, peer in enumerate(urls[self.nodes:]))
        for i, (client, peer) in enumerate(zip(urls[:self.nodes], urls[self.nodes:], strict=True)):
            self.start_member(i, client, peer, cluster)
        self.endpoints = ",".join(f"127.0.0.1:{port}" for port in ports[:self.nodes])
        wait_until("etcd's first put", lambda: all(map(accepts, ports)) and self.load(1, 0.1).operations)

    def start_member(self, number: int, client: str, peer: str, cluster: str, *options: str) -> None:
        self.spawn(
            "etcd", "--name", f"n{number}", "--data-dir", self.folder / str(number), "--listen-client-urls", client,
            "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
            "--initial-cluster", cluster, "--logger", "zap", "--log-level", "error", *options)

    def load(self, callers: int, seconds: float) -> Sample:
        return Sample.of(json.loads(output_of(
            ETCD_LOAD, "-endpoints", self.endpoints, "-callers", callers, "-keys", KEYS, "-seconds", seconds)))


class Redis(System):
    def __init__(self, run: "Run") -> None:
        super().__init__(run, "Redis " + captures(r" v=(\S+)", output_of("redis-server", "--version"))[0])

    def start(self) -> None:
        (self.port,) = free_ports(1)
        self.spawn(
            "redis-server", "--bind", "127.0.0.1", "--port", self.port, "--dir", self.folder, "--save", "",
            "--appendonly", "yes", "--appendfsync", "always")
        wait_until(self.name, lambda: accepts(self.port))

    def measure(self, name: str, callers: int = 256, seconds: float | None = None, **work: Any) -> Sample:
        # redis-benchmark takes a number of requests, not of seconds.
        rate = self.load(callers, 1, rate=200 + 30 * callers, **work).rate
        return super().measure(name, callers, seconds, rate=rate, **work)

    def load(
        self,
        callers: int,
        seconds: float,
        rate: float = 10_000,
        command: Sequence[object] | None = None,
        keys: int = KEYS,
    ) -> Sample:
        requests = int(rate * seconds)
        text = output_of(
            "redis-benchmark", "-h", "127.0.0.1", "-p", self.port, "-c", callers,
            "-n", requests, "-r", keys, "--precision", 3, "--csv",
            *(command or ["INCR", "bench-__rand_int__"]))
        found = dict(zip(*[line.replace('"', "").split(",") for line in text.strip().splitlines()[-2:]], strict=False))
        return Sample(requests, float(found["rps"]), float(found["p50_latency_ms"]), float(found["p99_latency_ms"]))


class Postgres(System):
    # pgbench opens its connections again for every run, and each is a process with caches to fill.
    WARM_UP_SECONDS = 2
    SETTINGS: tuple[str, ...] = ()

    def __init__(self, run: "Run") -> None:
        self.bin = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: float(path.parent.name))
        super().__init__(run, "PostgreSQL " + output_of(self.bin / "postgres", "--version").split()[2])

    def start(self) -> None:
        (port,) = free_ports(1)
        self.address = f"host=127.0.0.1 port={port} user=bench dbname=postgres"
        options: dict[str, Any] = {"cwd": self.folder}
        # PostgreSQL refuses to run as root.
        if os.geteuid() == 0:
            shutil.chown(self.folder, "postgres")
            options.update(user="postgres", group="postgres", extra_groups=[])
        output_of(
            self.bin / "initdb", "-D", "data", "-A", "trust", "-U", "bench", "--no-sync", "-E", "UTF8", "--locale", "C",
            **options)
        self.spawn(
            self.bin / "postgres", "-D", "data", "-h", "127.0.0.1", "-p", port, "-k", "", "-c", "max_connections=300",
            "-c", "synchronous_commit=on", "-c", "fsync=on", *[f"--{each}" for each in self.SETTINGS], **options)
        wait_until(self.name, lambda: "ready to accept connections" in self.processes[0].check())

    def discard(self) -> None:
        # SIGKILL would leave its children and shared memory behind.
        self.stop(signal.SIGQUIT)

    def load(self, callers: int, seconds: float, script: str = "keyed-increment", keys: int = KEYS) -> Sample:
        output_of(
            self.bin / "pgbench", "-n", "-M", "prepared", "-f", HERE / f"postgres/{script}.sql",
            "-D", f"keys={keys}", "-c", callers, "-j", min(2, callers), "-T", seconds + self.WARM_UP_SECONDS, "-l",
            self.address, cwd=self.folder)
        # When each transaction ended, and its milliseconds.
        found = []
        for log in self.folder.glob("pgbench_log.*"):
            lines = map(str.split, log.read_text().splitlines())
            found += [(int(line[4]) + int(line[5]) / 1e6, int(line[2]) / 1e3) for line in lines]
            log.unlink()
        start = min(found, default=(0, 0))[0] + (0 if self.run.options.quick else self.WARM_UP_SECONDS)
        times = [time for end, time in found if end > start]
        if not times:
            raise RuntimeError("PostgreSQL answered nothing after its warm-up; give it more --seconds")
        return Sample(len(found), len(times) / (max(found)[0] - start), *percentiles(times))


class Holdfast(System):
    def __init__(
        self,
        run: "Run",
        nodes: int,
        shards: int | None = None,
        program: str | pathlib.Path = "holdfast",
        has_http: bool = False,
    ) -> None:
        super().__init__(run, f"Holdfast × {nodes}")
        self.nodes, self.shards, self.has_http = nodes, shards, has_http
        self.program = run.programs / program
        self.environment = dict(os.environ)
        # With a token, HTTP has TLS.
        self.token: str | None = None

    def start(self) -> None:
        self.data = self.folder / "0"
        self.ports: list[list[int]] = []
        # Increments of the counters `bench-…`: those that were acknowledged, and those that may have taken effect.
        self.acknowledged = self.unknown = 0
        for _ in range(self.nodes):
            self.start_node()
        self.command("cluster", "wait", self.nodes, "--settled", "--timeout", 120)

    def node_options(self) -> Sequence[object]:
        return []

    def start_node(self) -> None:
        """Starts the first node that is not running."""
        number = len(self.processes)
        if number == len(self.ports):
            self.ports.append(free_ports(2))
        address, http_address = [f"127.0.0.1:{port}" for port in self.ports[number]]
        node = Node(
            [self.program], self.folder / str(number), address, http_address if self.has_http else None,
            [f"127.0.0.1:{self.ports[0][0]}"] if number else [],
            ["--log-level", "warning", *(["--shards", self.shards] if self.shards else []), *self.node_options()])
        self.spawn(*node.command, env=self.environment)
        wait_until("a node's `ready`", lambda: says_ready(self.processes[number].check()))

    def command(self, *arguments: object) -> str:
        addresses = ",".join(f"127.0.0.1:{port}" for port, _ in self.ports)
        return output_of(self.program, *arguments, "--connect", addresses, env=self.environment)

    def load(
        self,
        callers: int,
        seconds: float,
        reads: int = 0,
        keys: int = KEYS,
        send: Sequence[str] = (),
        once: bool = False,
    ) -> Sample:
        """`reads`: their percentage. `send`: kind, command and payload. `once`: ends after one for each key."""
        sample = Sample.of(json.loads(self.command(
            "bench", "--keep", "--json", "--callers", callers, "--entities", keys,
            "--seconds", 3600 if once else seconds, "--reads", reads,
            *[word for pair in zip(["--kind", "--command", "--payload"], send, strict=False) for word in pair],
            *(["--once"] if once else []))))
        if once and sample.errors:
            raise RuntimeError(f"{sample.errors:,} of {keys:,} commands failed")
        if not send and not reads:
            self.acknowledged += sample.operations
            self.unknown += sample.errors
        return sample

    def post(
        self, connections: int, seconds: int, has_keys: bool = False, pause: int = 0, keys: int = KEYS,
        nodes: tuple[int, ...] = (0,),
    ) -> Sample:
        """Increments over HTTP, with a thread for each of `nodes`. A connection waits `pause` ms after an answer."""
        # With its number, a key is about as long as a UUID.
        prefix = uuid.uuid4().hex[:29] if has_keys else ""
        sample = Sample.of(json.loads(output_of(
            "wrk", "--threads", len(nodes), "--connections", connections, "--duration", seconds, "--timeout", 30,
            *(["--header", f"Authorization: Bearer {self.token}"] if self.token else []), "--script",
            HERE / "increments.lua", f"{'https' if self.token else 'http'}://127.0.0.1:{self.ports[0][1]}", "--", keys,
            prefix, pause, env=os.environ | {"PORTS": " ".join(str(self.ports[node][1]) for node in nodes)},
        ).splitlines()[-1]))
        if not sample.operations:
            raise RuntimeError(f"the node accepted no request of {connections:,} connections")
        self.acknowledged += sample.operations
        # wrk ends without waiting for the last answers.
        self.unknown += sample.errors + connections
        return sample

    def measure_http(self, name: str, seconds: int = 0, **work: Any) -> Sample:
        return self.run.measure(name, self, lambda: self.post(seconds=seconds or self.run.seconds, **work))

    def check_counters(self) -> None:
        """Fails if an increment was lost, took effect twice, or only repeated the answer to an earlier key."""
        stored = int(self.command("counter", "sum", "--prefix", "bench-", "--timeout", 120))
        if not self.acknowledged <= stored <= self.acknowledged + self.unknown:
            raise RuntimeError(
                f"the counters sum to {stored:,} after {self.acknowledged:,} acknowledged increments "
                f"and {self.unknown:,} without an answer")

    def touch(self, keys: int, send: Sequence[str] = (), callers: int = 256) -> Sample:
        return self.load(callers, 0, keys=keys, send=send, once=True)

    def query(self, sql: str, node: int = 0) -> list[Any]:
        with read_only(self.folder / f"{node}/journal.db") as journal:
            return journal.execute(sql).fetchall()

    def connection(self, node: int = 0) -> contextlib.closing[http.client.HTTPConnection]:
        return contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.ports[node][1], timeout=30))

    def get(self, path: str, node: int = 0) -> str:
        return request(f"127.0.0.1:{self.ports[node][1]}", "GET", path, timeout=30).body.decode()

    def disk_bytes(self) -> int:
        return sum(file.stat().st_size for file in self.data.iterdir())

    def mebibytes(self, field: str = "VmRSS") -> float:
        return self.processes[0].figure("status", field) / 1024
