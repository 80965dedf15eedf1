"""Everything that steps and claims share."""

import random
import threading
from dataclasses import dataclass, field

from harness.ports import PortBlock

from .cluster import Cluster, Node
from .customers import Customers
from .model import Cut, Entity, Model
from .plan import Settings
from .processes import Result
from .receiver import Receiver
from .verdict import Judge
from .workers import Worker


@dataclass(frozen=True)
class Moment:
    """A time at which nothing but timers went on."""

    time: str
    cut: Cut
    # Of some entities that nobody erases, and that do not expire.
    balances: dict[Entity, int]


@dataclass
class Backup:
    path: str
    cut: Cut
    # The moments that `--until` may name.
    moments: list[Moment]
    is_paused: bool
    has_pins: bool
    said: Result
    is_checked: bool = False


@dataclass
class Crowd:
    """The threads of one step's traffic and trouble."""

    is_over: threading.Event = field(default_factory=threading.Event)
    customers: list[threading.Thread] = field(default_factory=list)
    trouble: threading.Thread | None = None

    def await_trouble(self) -> None:
        if self.trouble:
            self.trouble.join()

    def end(self) -> None:
        """The customers stay as long as the trouble."""
        self.await_trouble()
        self.is_over.set()
        for thread in self.customers:
            thread.join()


class Life:
    def __init__(self, judge: Judge, settings: Settings) -> None:
        ports = PortBlock()
        self.judge = judge
        self.settings = settings
        self.model = Model()
        self.cluster = Cluster(judge, settings, ports)
        self.customers = Customers(self.cluster, self.model)
        self.receiver = Receiver(ports.take())
        self.workers = [Worker(self.cluster, name) for name in settings.workers]
        self.has_read_models = settings.retain is None
        self.crowd = Crowd()
        # Decides the details of the present step.
        self.dice = random.Random()
        self.is_troubled = False
        # Whether the step stops no node, and moves and pauses no shard.
        self.is_calm = False
        # An account in each shard.
        self.probes: dict[str, Entity] = {}
        # Both are of the present cluster, so a restore empties them.
        self.backups: list[Backup] = []
        self.moments: list[Moment] = []
        # The old and new number of shards of the kinds that the next restore multiplies.
        self.more_shards: dict[str, tuple[int, int]] = {}
        # What the operator has set.
        self.pins: dict[str, Node] = {}
        self.pinning = threading.Lock()
        self.is_paused = False
        # Whether receipts cannot arrive, so that a paid order cannot be erased.
        self.are_receipts_held = False
        # Payments whose receipts an operator has dropped or paused.
        self.forbidden_receipts: set[int] = set()
