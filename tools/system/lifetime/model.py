"""What the bank must hold, worked out from what its customers sent and were answered. It never asks the cluster.

Commands run side by side, so the model does not choose their order. Their receipts give it: a revision places a
command before or after an erasure, and a log index places it before or after a backup. Where nobody can know whether
something happened, the model allows both results.
"""

import enum
import itertools
import math
import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

# This account is closed at the beginning, so transfers to it come back.
CLOSED = "closed"
DEFAULT_KEY_WINDOW_SECONDS = 35 * 86_400
# An order with this time to pay outlives the test.
MORE_THAN_ANYBODY_HAS = 10**15
NEVER_MILLISECONDS = 86_400_000


class Entity(NamedTuple):
    kind: str
    id: str

    def __str__(self) -> str:
        return f"{self.kind}/{ascii(self.id)[1:-1]}"


# Counters that are never erased, and never expire.
METERS = [Entity("counter", f"meter{number}") for number in range(4)]
# Counters with this prefix change only by atomic transfers, so those with the same tag always sum to zero.
POOL_PREFIX = "pool"


class Receipt(NamedTuple):
    shard: str
    entry: int
    revision: int


class Outcome(enum.Enum):
    DONE = "answered"
    REFUSED = "refused"
    NOTHING = "answered with “nothing happened”"
    UNKNOWN = "not answered"


@dataclass
class Command:
    """Times are those of `time.monotonic`."""

    entity: Entity
    name: str
    body: dict[str, Any]
    key: str | None
    sent: float
    answered: float = math.inf
    # By then its messages had arrived.
    finished: float = math.inf
    outcome: Outcome = Outcome.UNKNOWN
    receipt: Receipt | None = None
    # Or the refusal.
    reply: Any = None

    @property
    def cents(self) -> int:
        return int(self.body.get("cents", 0))

    @property
    def gain(self) -> int:
        """What it adds to its own account in the end."""
        if self.name == "deposit":
            return self.cents
        return 0 if self.body.get("to") == CLOSED or self.cents == MORE_THAN_ANYBODY_HAS else -self.cents

    @property
    def balances(self) -> tuple[int, int]:
        """Of a counter before and after it, by its reply."""
        return (self.reply, self.body["to"]) if self.name == "set" else (self.reply - self.body["by"], self.reply)

    def __str__(self) -> str:
        place = f" at entry {self.receipt.entry} of {self.receipt.shard}" if self.receipt else ""
        return f"{self.name} of {self.entity} (key {(self.key or 'none')[:24]}, {self.outcome.value}{place})"


@dataclass
class Erasure:
    entity: Entity
    receipt: Receipt
    sent: float
    answered: float
    key: str | None = None


@dataclass
class Load:
    """A file of increments for counters of its own. Its lines have no receipts, so it is placed by time."""

    path: str
    prefix: str
    lines: int
    # The lines that ask for a limit which they cannot keep.
    refused: int
    # The amounts of the other lines, for each counter.
    amounts: dict[Entity, list[int]]
    erased: list[Entity] = field(default_factory=list)
    finished: float = math.inf
    is_rewound: bool = False


@dataclass
class KeyWindow:
    seconds: int
    sent: float
    finished: float = math.inf


@dataclass(frozen=True)
class Cut:
    """The last entry of each shard at some moment between `began` and `ended`."""

    entries: Mapping[str, int]
    began: float
    ended: float

    def has(self, receipt: Receipt) -> bool:
        return receipt.entry <= self.entries.get(receipt.shard, 0)


@dataclass
class Amounts:
    """The possible values of a sum, some of whose terms may be missing."""

    least: int = 0
    # Bit n is set if `least + n` is possible.
    bits: int = 1

    def add(self, cents: int, is_certain: bool) -> None:
        if is_certain or cents < 0:
            self.least += cents
        if not is_certain:
            self.bits |= self.bits << abs(cents)

    def __contains__(self, cents: int) -> bool:
        return cents >= self.least and bool(self.bits >> (cents - self.least) & 1)

    def __str__(self) -> str:
        most = self.least + self.bits.bit_length() - 1
        return str(most) if self.bits == 1 else f"one of {self.bits.bit_count()} amounts from {self.least} to {most}"


@dataclass
class Model:
    commands: defaultdict[Entity, list[Command]] = field(default_factory=lambda: defaultdict(list))
    transfers_to: defaultdict[str, list[Command]] = field(default_factory=lambda: defaultdict(list))
    erasures: defaultdict[Entity, list[Erasure]] = field(default_factory=lambda: defaultdict(list))
    # Payments are known by their amounts, which are never the same. These need no receipt.
    receipts_waived: set[int] = field(default_factory=set)
    # Orders whose timer an operator has cancelled, by their totals, with the times at which that began and ended.
    cancelled: dict[int, tuple[float, float]] = field(default_factory=dict)
    # Those that were being cancelled while a backup was taken that has since been restored.
    maybe_cancelled: set[int] = field(default_factory=set)
    # The amounts of payments that a restore or a recovery has undone.
    payments_undone: set[int] = field(default_factory=set)
    loads: list[Load] = field(default_factory=list)
    key_windows: defaultdict[str, list[KeyWindow]] = field(default_factory=lambda: defaultdict(list))
    lock: threading.Lock = field(default_factory=threading.Lock)

    def add(self, command: Command) -> None:
        with self.lock:
            self.commands[command.entity].append(command)
            if command.name == "transfer":
                self.transfers_to[command.body["to"]].append(command)

    def entities(self, kind: str) -> list[Entity]:
        with self.lock:
            receivers = {Entity("account", name) for name in self.transfers_to}
            return sorted(entity for entity in {*self.commands, *receivers} if entity.kind == kind)

    def all_commands(self) -> list[Command]:
        with self.lock:
            return [command for commands in self.commands.values() for command in commands]

    def last_erasure(self, entity: Entity) -> Erasure | None:
        erasures = self.erasures.get(entity, [])
        return max(erasures, key=lambda each: (each.receipt.revision, each.receipt.entry), default=None)

    def is_erased(self, command: Command) -> bool:
        erasure = self.last_erasure(command.entity)
        if erasure is None:
            return False
        if command.receipt:
            return command.receipt.revision <= erasure.receipt.revision
        return command.finished < erasure.sent

    def history(self, entity: Entity) -> list[Command]:
        """The commands since its last erasure that have taken effect, or may have."""
        possible = (Outcome.DONE, Outcome.UNKNOWN)
        return [each for each in self.commands.get(entity, []) if each.outcome in possible and not self.is_erased(each)]

    def recorded(self, kind: str) -> Iterator[tuple[Command, Receipt]]:
        """The commands whose events must be in the kind's feed, unless they are trimmed."""
        for entity in self.entities(kind):
            yield from ((command, command.receipt) for command in self.history(entity) if command.receipt)

    def balance(self, account: Entity) -> Amounts:
        """Once all messages have arrived."""
        amounts, erasure = Amounts(), self.last_erasure(account)
        for command in self.history(account):
            amounts.add(command.gain, command.outcome is Outcome.DONE)
        for transfer in self.transfers_to.get(account.id, []) if account.id != CLOSED else []:
            if transfer.outcome in (Outcome.REFUSED, Outcome.NOTHING) or (erasure and transfer.finished < erasure.sent):
                continue
            came_later = erasure is None or transfer.sent > erasure.answered
            amounts.add(transfer.cents, came_later and transfer.outcome is Outcome.DONE)
        return amounts

    def statuses(self, order: Entity) -> set[str | None]:
        """Once all timers that are due have fired."""
        history = self.history(order)
        if any(command.outcome is Outcome.UNKNOWN for command in history):
            return {None, "placed", "paid", "expired"}
        if not history:
            return {None}
        if any(command.name == "pay" for command in history):
            return {"paid"}
        return {"placed" if history[0].body["expiresAfterMilliseconds"] == NEVER_MILLISECONDS else "expired"}

    def timer_counts(self, order: Entity) -> set[int]:
        """For an order whose only possible status is `placed`."""
        total = self.history(order)[0].body["items"][0]["cents"]
        return {0, 1} if total in self.maybe_cancelled else {int(total not in self.cancelled)}

    def possible_key_windows(self, kind: str) -> set[int]:
        possible = {DEFAULT_KEY_WINDOW_SECONDS}
        for window in self.key_windows[kind]:
            possible = {window.seconds} | (possible if window.finished == math.inf else set())
        return possible

    def receipts_due(self) -> list[Command]:
        """Erased payments count, too: an erasure must wait for their effects."""
        payments = [each for each in self.all_commands() if each.name == "pay" and each.outcome is Outcome.DONE]
        return [payment for payment in payments if payment.cents not in self.receipts_waived]

    def waive_receipts_erased_since(self, time: float) -> None:
        """For a time in which receipts were parked: an erasure deletes those instead of waiting for them."""
        for payment in self.receipts_due():
            if any(erasure.answered > time for erasure in self.erasures.get(payment.entity, [])):
                self.receipts_waived.add(payment.cents)

    def payments_ever(self) -> set[int]:
        """The amounts for which a receipt may have been sent."""
        possible = (Outcome.DONE, Outcome.UNKNOWN)
        paid = {each.cents for each in self.all_commands() if each.name == "pay" and each.outcome in possible}
        return paid | self.payments_undone

    def may_be_named(self, entity: Entity) -> bool:
        """Whether a file may have the id, in spite of its erasure."""
        erasure = self.last_erasure(entity)
        if erasure is None or self.transfers_to.get(entity.id):
            return True
        # A refusal is logged, too, and has no revision by which to place it.
        return any(
            not self.is_erased(each)
            if each.receipt
            else each.outcome is Outcome.UNKNOWN or each.answered > erasure.sent
            for each in self.commands.get(entity, [])
        )

    def note_rest(self, now: float) -> Cut:
        """No message is on its way, and nobody is sending. Returns a cut with everything so far."""
        entries: dict[str, int] = defaultdict(int)
        receipts = [erasure.receipt for erasures in self.erasures.values() for erasure in erasures]
        for command in self.all_commands():
            if command.receipt:
                command.finished = min(command.finished, now)
                receipts.append(command.receipt)
        for receipt in receipts:
            entries[receipt.shard] = max(entries[receipt.shard], receipt.entry)
        return Cut(entries, now, now)

    def rewind(self, cut: Cut, erased: Iterable[Entity], now: float) -> None:
        """Forgets what came after the cut, except that the entities `erased` stay erased."""
        erased = set(erased)
        # An erasure may take effect before the entry in its receipt, and wipes entries that are being copied.
        doubtful = {
            entity
            for entity, erasures in self.erasures.items()
            if any(erasure.sent < cut.ended and not cut.has(erasure.receipt) for erasure in erasures)
        }
        kept = [
            each for each in self.all_commands() if (cut.has(each.receipt) if each.receipt else each.sent < cut.ended)
        ]
        self.payments_undone = self.payments_ever()
        self.commands.clear()
        self.transfers_to.clear()
        for erasures in self.erasures.values():
            erasures[:] = [erasure for erasure in erasures if cut.has(erasure.receipt)]
        self.cancelled = {total: times for total, times in self.cancelled.items() if times[0] < cut.ended}
        self.maybe_cancelled |= {total for total, (_, ended) in self.cancelled.items() if ended >= cut.began}
        for command in kept:
            self.add(command)
        # Nothing says which counters of an erasure under way are gone.
        self.loads = [load for load in self.loads if not load.erased or load.finished <= cut.began]
        for load in self.loads:
            load.is_rewound = True
        for windows in self.key_windows.values():
            windows[:] = [window for window in windows if window.sent < cut.ended]
        acts: list[Command | Load | KeyWindow] = [*kept, *self.loads, *itertools.chain(*self.key_windows.values())]
        for act in acts:
            if act.finished > cut.began:
                act.finished = math.inf
        for entity in doubtful | erased:
            self._erase_in_copy(entity, entity in erased, cut, now)

    def _erase_in_copy(self, entity: Entity, is_certain: bool, cut: Cut, now: float) -> None:
        history = self.history(entity)
        revision = max((each.receipt.revision for each in self.commands[entity] if each.receipt), default=0)
        for command in history:
            if command.name == "pay":
                self.receipts_waived.add(command.cents)
            # A message that had not left goes with its sender.
            if not is_certain or (command.name == "transfer" and command.finished == math.inf):
                command.outcome, command.receipt, command.finished = Outcome.UNKNOWN, None, math.inf
        if is_certain:
            revision = max([revision, *(erasure.receipt.revision for erasure in self.erasures[entity])])
            self.erasures[entity] = [Erasure(entity, Receipt("", 0, revision), math.nextafter(cut.began, now), now)]
        else:
            for transfer in self.transfers_to.get(entity.id, []):
                if transfer.outcome is Outcome.DONE:
                    transfer.outcome, transfer.receipt, transfer.finished = Outcome.UNKNOWN, None, math.inf
