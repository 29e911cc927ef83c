"""Compare cheaply what two nodes store of an owner's claims, using sums of block ids as checksums.

For each claim part, a node adds up the ids of the blocks that it has. These sums are combined into 256 group sums, by
the first byte of the parts' digests. A sum shows what an honest node has lost. Only a proof shows what a dishonest node
has (`capsa.core.copies.proofs`).
"""

from __future__ import annotations

import struct
from collections.abc import Collection, Container, Mapping
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.core.claims import ClaimPart
from capsa.core.ids import ClaimId
from capsa.errors import ProtocolError

GROUPS: Final = 256
ADDED_SIZE: Final = 8
"""The number of leading bytes of each block id that a checksum adds up, as little-endian numbers modulo 2^64."""
SUM_SIZE: Final = 8
ROOT_SIZE: Final = 16
_MODULUS: Final = 1 << 8 * SUM_SIZE


def sum_of(ids: Collection[bytes]) -> int:
    """Return an order-independent checksum of block ids: the sum of their first `ADDED_SIZE` bytes."""
    return sum(struct.unpack(f"<{len(ids)}Q", b"".join([block[:ADDED_SIZE] for block in ids]))) % _MODULUS


class BlockPrefixes(Struct, frozen=True, array_like=True):
    """As much of a claim part (signed block list) as is needed to compute the checksum of any holder's blocks."""

    claims: tuple[tuple[ClaimId, bytes], ...]
    """For each claim, in the claim part's order: its id, and the first `ADDED_SIZE` bytes of each block id."""

    @classmethod
    def of(cls, part: ClaimPart) -> BlockPrefixes:
        """Extract the prefixes from a claim part."""
        return cls(tuple((item.claim, b"".join([block[:ADDED_SIZE] for block in item.ids])) for item in part.items))

    @property
    def count(self) -> int:
        """The number of blocks in the claim part."""
        return sum(len(packed) for _, packed in self.claims) // ADDED_SIZE

    def checksum(self, held: int, released: Container[ClaimId]) -> int:
        """Return the checksum that a holder should report, given a bitmask of the blocks that it holds.

        The blocks of released claims are left out, and a block that a claim lists several times counts once for it.
        """
        total = 0
        for claim, packed in self.claims:
            prefixes = struct.unpack_from(f"<{len(packed) // ADDED_SIZE}Q", packed)
            if claim not in released:
                total += sum({prefix for index, prefix in enumerate(prefixes) if held >> index & 1})
            held >>= len(prefixes)
        return total % _MODULUS


def pack_sums(sums: Collection[int]) -> bytes:
    """Encode 64-bit checksums for a message."""
    return struct.pack(f"<{len(sums)}Q", *sums)


def unpack_sums(packed: bytes, count: int) -> tuple[int, ...]:
    """Decode 64-bit checksums from a message. Raises `ProtocolError` unless there are exactly `count`."""
    if len(packed) != count * SUM_SIZE:
        raise ProtocolError("A node sent a list of sums of the wrong length.")
    return struct.unpack(f"<{count}Q", packed)


class GroupSums:
    """Builds 256 checksums of the blocks that a node stores for an owner, so that nodes can compare them cheaply."""

    def __init__(self) -> None:
        self._sums = [0] * GROUPS

    def add(self, part: bytes, added: int) -> None:
        """Add the checksum (`added`) of one signed list of blocks to one of the 256 checksums of a node's inventory.

        `part` is the digest of that list (claim part), and selects the checksum.
        """
        self._sums[group_of(part)] = (self._sums[group_of(part)] + added) % _MODULUS

    def packed(self) -> bytes:
        """Encode the 256 checksums that summarize a node's stored blocks, to send them to another node."""
        return pack_sums(self._sums)


def group_of(part: bytes) -> int:
    """Return which of a node's 256 inventory checksums covers a signed list of blocks, given that list's digest."""
    return part[0]


def root_of(packed: bytes) -> bytes:
    """Hash the 256 encoded checksums of an owner's stored blocks to one short value, which shows if any has changed."""
    return blake3(packed).digest(ROOT_SIZE)


def changed_groups(before: bytes, after: bytes) -> set[int]:
    """Return the indexes at which two encoded lists of 256 checksums of a node's stored blocks differ.

    All indexes are returned if `before` is empty. Raises `ProtocolError` if a list has the wrong length.
    """
    sums = unpack_sums(after, GROUPS)
    known = unpack_sums(before, GROUPS) if before else (None,) * GROUPS
    return {group for group, one in enumerate(sums) if one != known[group]}


def parts_of_unequal_groups(expected: Mapping[bytes, int], reported: bytes) -> list[bytes]:
    """Return the claim parts in those groups whose expected checksums do not add up to a node's reported group sum.

    `expected` has the checksums by the parts' digests, and `reported` is the node's encoded list of 256 checksums.
    """
    sums = GroupSums()
    for part, checksum in expected.items():
        sums.add(part, checksum)
    unequal = changed_groups(sums.packed(), reported)
    return [part for part in expected if group_of(part) in unequal]
