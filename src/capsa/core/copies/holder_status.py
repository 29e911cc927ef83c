"""Decide when the copies on a node are lost, and how many copies a claim has without them.

Facts go in (who gave a receipt or a proof for which blocks, and how long each holder has been silent), copies come
out. `capsa.node.state.copies` keeps the facts, and `capsa.node.copies.audit` renews them: a block that a holder fails
to prove is struck from its receipt there.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.copies.redundancy import CopyStatus, Redundancy, worst
from capsa.core.ids import ClaimId, NodeId


class HolderStatus(StrEnum):
    """Whether the copies on a node count."""

    PRESENT = "present"
    OFFLINE = "offline"
    """The node does not answer. Since household computers sleep, its copies count for a while, shown as offline."""
    AWAY = "away"
    """The node has long been offline, but announced that. Its copies count if enough other copies are left."""
    LOST = "lost"
    """The node's copies must be replaced: it was offline too long, is no longer a member's, or keeps losing blocks."""


class ClaimRange(Struct, frozen=True, gc=False):
    """The consecutive blocks of one claim within a claim part, and how many copies they need."""

    claim: ClaimId
    first: int
    """The index of the claim's first block in the claim part."""
    blocks: int
    copies: int
    """The number of remote copies that the claim asks for."""
    offloaded: bool = False
    """Whether the local copy was deleted. Normally one more remote copy replaces it."""
    without_local_copy: bool = False
    """Whether the local copy was dropped without an additional remote copy to replace it."""
    local: int = 0
    """A bit mask of the blocks of an offloaded claim that this node stores anyway, and counts as their local copies.

    The computers of a cluster each hold a share of the blocks that they have inherited from a revoked computer.
    """

    @property
    def bits(self) -> int:
        """Return a bit mask of this claim's blocks, by their indexes in the claim part."""
        return ((1 << self.blocks) - 1) << self.first

    @property
    def redundancy(self) -> Redundancy:
        """Return the copies that each block should have."""
        return Redundancy(self.copies, at_home=not self.offloaded, without_local_copy=self.without_local_copy)

    def redundancy_at(self, index: int) -> Redundancy:
        """Return the copies that the block at an index of the claim part should have, which allows for `local`."""
        return Redundancy(self.copies) if self.local >> index & 1 else self.redundancy

    def split(self) -> list[tuple[int, ClaimRange]]:
        """Separate the blocks in `local` from the others; return each group's bit mask, and how to count its copies."""
        if not self.local:
            return [(self.bits, self)]
        groups = (
            (self.local, replace(self, offloaded=False, local=0)),
            (self.bits & ~self.local, replace(self, local=0)),
        )
        return [(bits, counted_as) for bits, counted_as in groups if bits]


def bits_of(indexes: Iterable[int]) -> int:
    """Return a number in which the bits of these indexes are set."""
    bits = 0
    for index in indexes:
        bits |= 1 << index
    return bits


def indexes_of(bits: int) -> list[int]:
    """Return the indexes whose bits are set."""
    return [index for index in range(bits.bit_length()) if bits >> index & 1]


SILENT: Final = frozenset((HolderStatus.OFFLINE, HolderStatus.AWAY))
"""The statuses of nodes that do not answer now, but whose copies still count."""
LONG_ABSENT: Final = frozenset((HolderStatus.AWAY, HolderStatus.LOST))
"""The statuses in which an owner's node has been offline so long that the holders repair its files instead."""
_LEFT_MIN: Final = 2
"""The number of other copies, including the local copy, that a block needs for copies on away nodes to count."""


def status_of_holder(
    *, member: bool, alive: bool, absent_s: float, repair_after_s: float, announced: bool = False
) -> HolderStatus:
    """Return whether a node's copies count; `absent_s` is how long it was silent while others answered."""
    if not member:
        return HolderStatus.LOST
    if not alive and absent_s > repair_after_s:
        return HolderStatus.AWAY if announced else HolderStatus.LOST
    return HolderStatus.PRESENT if alive else HolderStatus.OFFLINE


def counting_holders(
    holders: Iterable[NodeId], statuses: Mapping[NodeId, HolderStatus], *, at_home: bool
) -> set[NodeId]:
    """Return the holders of a block whose copies count. `at_home` says whether the owner's node has a copy too."""
    known = {node: statuses.get(node, HolderStatus.LOST) for node in holders}
    left = {node for node, status in known.items() if status in (HolderStatus.PRESENT, HolderStatus.OFFLINE)}
    away = {node for node, status in known.items() if status is HolderStatus.AWAY}
    return left | away if len(left) + at_home >= _LEFT_MIN else left


def count_copies(
    claims: Collection[ClaimRange],
    held: Mapping[NodeId, int],
    statuses: Mapping[NodeId, HolderStatus],
    damaged: int = 0,
) -> dict[ClaimId, CopyStatus]:
    """Count the copies of each claim in a claim part.

    `held` has a bit mask for each holder, of the blocks for which it gave a receipt. The owner's node has all blocks
    that are neither offloaded nor in the bit mask `damaged`. A node without a status counts as lost.
    """
    present = [bits for node, bits in held.items() if statuses.get(node) is HolderStatus.PRESENT]
    left = present + [bits for node, bits in held.items() if statuses.get(node) is HolderStatus.OFFLINE]
    away = [bits for node, bits in held.items() if statuses.get(node) is HolderStatus.AWAY]
    # This bit mask marks each block whose holders differ from those of the previous block.
    changes = 0
    for bits in held.values():
        changes |= bits ^ bits << 1
    found: dict[ClaimId, CopyStatus] = {}
    # Neighbouring claims usually have the same holders, so a result is reused until the holders change.
    kind, alike, status = None, range(0), CopyStatus(0, 0)
    for claim in claims:
        if claim.local:
            found[claim.claim] = _count_split(claim, held, statuses, damaged)
            continue
        last = claim.first + claim.blocks - 1
        if (
            kind != (claim.copies, claim.offloaded, claim.without_local_copy)
            or claim.first not in alike
            or last not in alike
        ):
            redundancy = claim.redundancy
            counting = left + away if away and _fewest_holders(left, claim) + redundancy.at_home >= _LEFT_MIN else left
            holders = _fewest_holders(counting, claim)
            online = holders if len(present) == len(counting) else _fewest_holders(present, claim)
            kind, status = (claim.copies, claim.offloaded, claim.without_local_copy), redundancy.status(holders, online)
            later = changes >> claim.first + 1 or 1 << len(claims)
            alike = range(claim.first, claim.first + (later & -later).bit_length())
        found[claim.claim] = status
        if not claim.offloaded and damaged >> claim.first & (1 << claim.blocks) - 1:
            durable = min(_fewest_holders([*left, ~damaged], claim), status.durable, claim.copies)
            online = min(_fewest_holders([*present, ~damaged], claim), durable)
            found[claim.claim] = CopyStatus(durable, status.wanted, durable - online)
    return found


def _count_split(
    claim: ClaimRange, held: Mapping[NodeId, int], statuses: Mapping[NodeId, HolderStatus], damaged: int
) -> CopyStatus:
    """Count the copies of a claim of which only some blocks have a local copy."""
    found = []
    for bits, counted_as in claim.split():
        # Only the group's holders are left, and they seem to have all blocks outside the group.
        holders = {node: theirs | claim.bits & ~bits for node, theirs in held.items() if theirs & bits}
        found.append(count_copies([counted_as], holders, statuses, damaged & bits)[claim.claim])
    return worst(found)


def _fewest_holders(holders: Iterable[int], claim: ClaimRange) -> int:
    """Return the number of holders of the claim's block that has the fewest."""
    if claim.blocks == 1:
        return sum(bits >> claim.first & 1 for bits in holders)
    every = (1 << claim.blocks) - 1
    # Entry n is a bit mask of the blocks that at least n + 1 of the holders seen so far have.
    on_at_least: list[int] = []
    for bits in holders:
        carried = bits >> claim.first & every
        for place, blocks in enumerate(on_at_least):
            on_at_least[place], carried = blocks | carried, blocks & carried
        on_at_least.append(carried)
    return next((number for number, blocks in enumerate(on_at_least) if blocks != every), len(on_at_least))
