"""Compare what two nodes hold of an owner's claims, by sums of block ids.

A claim part has the sum of those of its blocks that a node holds, and an owner 256 sums, by the first byte of the
parts' digests. A sum shows what an honest node lost; what a liar holds shows only by proof
(`capsa.core.copies.proofs`).
"""

from __future__ import annotations

import struct
from collections.abc import Collection
from typing import Final

from blake3 import blake3

from capsa.errors import ProtocolError

GROUPS: Final = 256
ADDED_SIZE: Final = 8
"""Bytes of an id that are added up: its first ones, little-endian, modulo 2^64."""
SUM_SIZE: Final = 8
ROOT_SIZE: Final = 16
_MODULUS: Final = 1 << 8 * SUM_SIZE


def sum_of(ids: Collection[bytes]) -> int:
    """Return the sum of block ids, or of their first `ADDED_SIZE` bytes."""
    return sum(struct.unpack(f"<{len(ids)}Q", b"".join([block[:ADDED_SIZE] for block in ids]))) % _MODULUS


def pack_sums(sums: Collection[int]) -> bytes:
    """Return sums as they travel."""
    return struct.pack(f"<{len(sums)}Q", *sums)


def unpack_sums(packed: bytes, count: int) -> tuple[int, ...]:
    """Return `count` sums; `ProtocolError` if there are more or fewer."""
    if len(packed) != count * SUM_SIZE:
        raise ProtocolError("A node sent a list of sums of the wrong length.")
    return struct.unpack(f"<{count}Q", packed)


class GroupSums:
    """The sums of an owner's groups of claim parts, while they are added up."""

    def __init__(self) -> None:
        self._sums = [0] * GROUPS

    def add(self, part: bytes, added: int) -> None:
        """Add the sum of a claim part, given by its digest."""
        self._sums[group_of(part)] = (self._sums[group_of(part)] + added) % _MODULUS

    def packed(self) -> bytes:
        """Return the sums as they travel."""
        return pack_sums(self._sums)


def group_of(part: bytes) -> int:
    """Return the group of a claim part: the first byte of its digest."""
    return part[0]


def root_of(packed: bytes) -> bytes:
    """Return the hash that stands for all sums of an owner."""
    return blake3(packed).digest(ROOT_SIZE)


def changed_groups(before: bytes, after: bytes) -> set[int]:
    """Return the groups whose sums differ; all of them if there were none before. `ProtocolError` as `unpack_sums`."""
    sums = unpack_sums(after, GROUPS)
    known = unpack_sums(before, GROUPS) if before else (None,) * GROUPS
    return {group for group, one in enumerate(sums) if one != known[group]}
