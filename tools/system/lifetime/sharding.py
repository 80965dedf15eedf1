"""Which shard has an entity, and what becomes of the model's receipts when a restore multiplies the shards."""

import struct

from .life import Life
from .model import Entity, Receipt

_MASK = 2**64 - 1
_P1, _P2, _P3, _P4, _P5 = (
    0x9E3779B185EBCA87,
    0xC2B2AE3D27D4EB4F,
    0x165667B19E3779F9,
    0x85EBCA77C2B2AE63,
    0x27D4EB2F165667C5,
)


def _rotated(value: int, bits: int) -> int:
    value &= _MASK
    return (value << bits | value >> 64 - bits) & _MASK


def _round(value: int, word: int) -> int:
    return _rotated(value + word * _P2, 31) * _P1 & _MASK


def _xxh64(data: bytes) -> int:
    """With seed 0. The model computes it itself, as it never asks the cluster."""
    value, end = _P5, len(data) - len(data) % 32
    if end:
        lanes = [_P1 + _P2, _P2, 0, -_P1]
        for words in struct.iter_unpack("<4Q", data[:end]):
            lanes = [_round(lane, word) for lane, word in zip(lanes, words, strict=True)]
        value = sum(_rotated(lane, bits) for lane, bits in zip(lanes, (1, 7, 12, 18), strict=True))
        for lane in lanes:
            value = (value ^ _round(0, lane)) * _P1 + _P4
    value, rest = value + len(data), data[end:]
    while len(rest) >= 8:
        value, rest = _rotated(value ^ _round(0, int.from_bytes(rest[:8], "little")), 27) * _P1 + _P4, rest[8:]
    if len(rest) >= 4:
        value, rest = _rotated(value ^ int.from_bytes(rest[:4], "little") * _P1, 23) * _P2 + _P3, rest[4:]
    for byte in rest:
        value = _rotated(value ^ byte * _P5, 11) * _P1
    value &= _MASK
    for shift, factor in (33, _P2), (29, _P3), (32, 1):
        value = (value ^ value >> shift) * factor & _MASK
    return value


def options(life: Life) -> list[str]:
    """For the next restore."""
    return [word for kind, (_, new) in life.more_shards.items() for word in ("--shards", f"{kind}={new}")]


def _shard(life: Life, entity: Entity, old: str) -> str:
    # The receipt of an erasure by a restore names no shard.
    if entity.kind not in life.more_shards or not old:
        return old
    # Only ids of a kind with tags have such a part.
    hashed = next((part for part in entity.id.split(":") if part.startswith("@")), entity.id)
    return f"{entity.kind}/{_xxh64(hashed.encode()) % life.more_shards[entity.kind][1]}"


def note_restore(life: Life) -> None:
    """Each entry keeps its index, in its entity's new shard. Nobody may be sending."""

    def moved(entity: Entity, receipt: Receipt) -> Receipt:
        return receipt._replace(shard=_shard(life, entity, receipt.shard))

    for command in life.model.all_commands():
        command.receipt = command.receipt and moved(command.entity, command.receipt)
    for erasures in life.model.erasures.values():
        for erasure in erasures:
            erasure.receipt = moved(erasure.entity, erasure.receipt)
    life.probes = {_shard(life, account, shard): account for shard, account in life.probes.items()}
    omitted = life.cluster.omitted_by_earlier
    for kind, (old, new) in life.more_shards.items():
        omitted.update({f"{kind}/{number}": omitted.get(f"{kind}/{number % old}", 0) for number in range(old, new)})
