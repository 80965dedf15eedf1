"""What a seed chooses: the settings of a cluster, and the steps of its life. A plan is plain data."""

import dataclasses
import json
import random
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Self

WORKERS = ("alone", "crew", "piped", "shared", "web")
KEY_WINDOWS = {"1s": 1, "10m": 600, "1h": 3_600, "35d": 35 * 86_400}
MANY_SHARDS = 32


@dataclass(frozen=True)
class Settings:
    """Small enough that everything ages within seconds. None leaves a setting at its default."""

    nodes: int
    shards: int
    retain: int | None
    retain_unread: int | None
    checkpoint_entries: int | None
    entity_memory_bytes: int | None
    copy_bytes_per_second: int | None
    down_after_seconds: int
    replace_after_seconds: int | None
    zones: str
    preferred_zone: str | None
    is_founded_together: bool
    bank_version: int
    begins_with_earlier_release: bool
    event_bytes: int
    key_bytes: int
    workers: list[str]
    # That of the counters.
    key_window: str | None = None
    keys_max: int | None = None
    # "nodes" or "process", if the cluster is archived from the beginning.
    archiver: str | None = None
    is_archive_pruned: bool = False
    # Whether the journals index, slice and copy as they otherwise do only at large sizes.
    has_small_steps: bool = False
    # Whether the operator repeats commands without waiting for the first.
    is_impatient: bool = False
    # Whether counters and ledgers have tags from the beginning. Otherwise the first restore adds them.
    begins_with_tags: bool = False
    # Whether `retain` is set for each kind, so that the directory and the system's kinds keep their history.
    retains_by_kind: bool = False
    # Whether it is then set only for the counters, as in the guide to charging.
    trims_only_counters: bool = False

    @property
    def trimmed_kinds(self) -> tuple[str, ...]:
        return ("counter",) if self.trims_only_counters else ("account", "order", "counter", "ledger")

    @classmethod
    def choose(cls, dice: random.Random, has_earlier_release: bool) -> Self:
        retain = dice.choice([None, None, None, 30, 100, 400])
        zones = dice.choice(["", "", "abc", "abc", "ab"])
        # A reader that keeps its own position is not waited for, so it needs the whole history.
        workers = [name for name in WORKERS if name != "web" or retain is None]
        return cls(
            nodes=dice.choice([1, 1, 2, 3, 3, 3, 3, 4]),
            shards=dice.choice([1, 2, 3, 4, 6]),
            retain=retain,
            retain_unread=dice.choice([None, None, 50_000]) if retain else None,
            checkpoint_entries=dice.choice([8, 32, 200] if retain else [8, 32, 200, None]),
            entity_memory_bytes=dice.choice([None, 1 << 20]),
            copy_bytes_per_second=dice.choice([None, None, 4 << 20]),
            down_after_seconds=dice.choice([3, 10]),
            replace_after_seconds=dice.choice([None, None, 12]),
            zones=zones,
            preferred_zone=dice.choice([None, None, "a"]) if zones else None,
            is_founded_together=dice.random() < 0.3,
            # The state of version 2 can only be made from all events, so it cannot follow trimmed ones of version 1.
            bank_version=dice.choice([1, 1, 2] if retain is None else [2]),
            begins_with_earlier_release=dice.random() < 0.3 and has_earlier_release,
            event_bytes=dice.choice([0, 0, 300, 4_000, 50_000]),
            key_bytes=dice.choice([12, 36, 255]),
            workers=dice.sample(workers, 2),
        )

    def archive_options(self, prefix: str) -> list[str]:
        """For a node or for `archive run`. No life is as long as the reach, so nothing may be pruned."""
        words = ["--archive-erase-within", "8s"]
        words += ["--archive-reach", "1d", "--archive-prune"] if self.is_archive_pruned else []
        return [word.replace("--archive-", prefix) for word in words]

    def retention_options(self, is_current_release: bool) -> list[str]:
        if self.retain is None:
            return []
        if not (self.retains_by_kind and is_current_release):
            return ["--retain", str(self.retain)]
        return ["--retain-kind", ",".join(f"{kind}={self.retain}" for kind in self.trimmed_kinds)]

    def options(self) -> list[str]:
        """The options that all nodes have in common."""
        values = {
            "--shards": self.shards,
            "--retain-unread": self.retain_unread,
            "--checkpoint-entries": self.checkpoint_entries,
            "--entity-memory-bytes": self.entity_memory_bytes,
            "--copy-bytes-per-second": self.copy_bytes_per_second,
            "--down-after-seconds": self.down_after_seconds,
            "--replace-after-seconds": self.replace_after_seconds,
            "--preferred-zone": self.preferred_zone,
            "--keys-max": self.keys_max,
        }
        return [word for option, value in values.items() if value is not None for word in (option, str(value))]


@dataclass(frozen=True)
class Step:
    """An operator does one thing, while customers send `traffic`, a colleague does a `chore`, and `trouble` strikes."""

    operation: str
    traffic: list[str]
    trouble: str | None
    # Decides the details, so that they stay the same when other steps are left out.
    seed: int
    chore: str | None = None

    def __str__(self) -> str:
        traffic = f", during {' and '.join(self.traffic)}" if self.traffic else ""
        trouble = f", with {self.trouble}" if self.trouble else ""
        chore = f"; also {self.chore}" if self.chore else ""
        return f"{self.operation}{traffic}{trouble}{chore}".replace("_", " ")


@dataclass(frozen=True)
class Repertoire:
    """The names that steps are made of, with their weights."""

    operations: Mapping[str, int]
    traffic: Mapping[str, int]
    troubles: Mapping[str, int]
    chores: Mapping[str, int]


@dataclass(frozen=True)
class Plan:
    seed: int
    settings: Settings
    steps: list[Step]

    @classmethod
    def choose(cls, seed: int, length: int, repertoire: Repertoire, has_earlier_release: bool) -> Self:
        dice = random.Random(seed)
        settings = replace(Settings.choose(dice, has_earlier_release), has_small_steps=seed % 3 != 1)

        def draw(weights: Mapping[str, int], count: int) -> list[str]:
            return dice.choices(list(weights), list(weights.values()), k=count)

        def step(operation: str) -> Step:
            traffic = sorted(set(draw(repertoire.traffic, dice.choice([0, 2, 3, 3, 4, 4]))))
            trouble = draw(repertoire.troubles, 1)[0] if dice.random() < 0.5 else None
            return Step(operation, traffic, trouble, dice.getrandbits(32))

        operations = draw(repertoire.operations, length)
        if settings.begins_with_earlier_release:
            operations[0] = "upgrade_holdfast"
        steps = [step(operation) for operation in operations]
        # These have dice of their own, so that a change of them leaves a seed's operations and troubles as they are.
        dice = random.Random(f"keys {seed}")
        keys_max = dice.choice([None, None if settings.begins_with_earlier_release else 1_000_000])
        settings = dataclasses.replace(settings, key_window=dice.choice([None, *KEY_WINDOWS]), keys_max=keys_max)
        dice = random.Random(f"archive {seed}")
        archiver = dice.choice([None, None, "nodes", "nodes", "process"])
        settings = dataclasses.replace(settings, archiver=archiver, is_archive_pruned=dice.random() < 0.5)
        dice = random.Random(f"chores {seed}")
        chores = [draw(repertoire.chores, 1)[0] if dice.random() < 0.5 else None for _ in steps]
        steps = [dataclasses.replace(step, chore=chore) for step, chore in zip(steps, chores, strict=True)]
        dice = random.Random(f"sizes {seed}")
        shards = MANY_SHARDS if dice.random() < 0.2 else settings.shards
        settings = dataclasses.replace(settings, shards=shards, is_impatient=dice.random() < 0.5)
        if seed % 5 == 3:
            steps.append(Step("change_a_message", traffic=[], trouble=None, seed=seed))
        if seed % 5 == 1:
            steps.append(Step("lose_and_regain_a_kind", traffic=[], trouble=None, seed=seed))
        if seed % 5 == 0:
            steps.append(Step("meet_another_cluster", traffic=[], trouble=None, seed=seed))
        if dice.random() < 0.4:
            steps.append(step("run_on_a_small_disk"))
        settings = replace(settings, begins_with_tags=seed % 5 != 0 and not settings.begins_with_earlier_release)
        settings = replace(settings, retains_by_kind=seed % 2 == 1, trims_only_counters=seed % 10 in (7, 9))
        if seed % 5 in (2, 4):
            steps.insert(length // 2 + 1, step("serve_two_payers"))
        # Every operation that meets any traffic also meets atomic requests.
        steps = [replace(step, traffic=[*step.traffic, "atomic_transfers"]) if step.traffic else step for step in steps]
        return cls(seed, settings, steps)

    def to_json(self) -> str:
        return json.dumps(dataclasses.asdict(self), indent=1)

    @classmethod
    def from_json(cls, text: str) -> Self:
        fields = json.loads(text)
        return cls(fields["seed"], Settings(**fields["settings"]), [Step(**step) for step in fields["steps"]])
