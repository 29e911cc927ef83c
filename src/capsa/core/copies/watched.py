"""Track the copies of claim parts that the owner's other computers stored, and share this among those computers.

Each computer asks the online nodes directly. For offline nodes, it uses the receipts of the computer that stored the
part. If that is offline too, it combines what the owner's computers remember. So all of them count from the same facts.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping, Sequence
from typing import Self

from msgspec import Struct, field

from capsa.core.copies.holder_status import SILENT, ClaimRange, HolderStatus
from capsa.core.ids import ClaimId, NodeId
from capsa.core.messages import PartReport


class WatchedPart(Struct):
    """What this node knows about the holders of a claim part that another of the owner's computers stored.

    Sets of blocks are bit masks, by the blocks' indexes in the part. `home` is the computer that stored it.
    """

    home: NodeId
    claimed: dict[int, int] = field(default_factory=dict)
    """Bit masks of the blocks of unreleased claims, keyed by the number of copies that those claims want."""
    released: int = -1
    """How many released claims `claimed` leaves out."""
    held: dict[NodeId, int] = field(default_factory=dict)
    sums: dict[NodeId, int | None] = field(default_factory=dict)
    """Each node's checksum of its blocks of this part, from the time when it last listed them."""
    offloaded: int = 0
    without_local_copy: int = 0
    has_receipts: bool = False
    """Whether this information includes the receipts of the computer that stored the part (see `PartReport`)."""
    receipts: dict[NodeId, int] = field(default_factory=dict)
    """For each node, a bit mask of the blocks for which the storing computer last reported having its receipt."""

    @classmethod
    def at_home(cls, home: NodeId, claims: Sequence[ClaimRange], receipts: Mapping[NodeId, int]) -> Self:
        """Build the record for a claim part that this computer stored itself, from its own receipts."""
        offloaded = sum(claim.bits for claim in claims if claim.offloaded)
        without_local_copy = sum(claim.bits for claim in claims if claim.without_local_copy)
        return cls(
            home, held=dict(receipts), offloaded=offloaded, without_local_copy=without_local_copy, has_receipts=True
        )

    def report(self, nodes: Sequence[bytes]) -> PartReport:
        """Return a report, for another of the owner's computers, of which blocks the given nodes store."""
        held = tuple(_pack(self.held.get(NodeId(node), 0)) for node in nodes)
        return PartReport(held, _pack(self.offloaded), _pack(self.without_local_copy), self.has_receipts)

    def learn(self, report: PartReport, nodes: Sequence[NodeId], *, sender: NodeId, silent: Container[NodeId]) -> None:
        """Merge another computer's report on which blocks the given nodes store.

        For offline nodes (`silent`), a report from the computer that stored the part replaces what was known. Any other
        report adds to it.
        """
        is_from_home = sender == self.home
        if is_from_home:
            self.offloaded = self.without_local_copy = 0
        self.offloaded |= _unpack(report.offloaded)
        self.without_local_copy |= _unpack(report.without_local_copy) & self.offloaded
        self.has_receipts |= report.has_receipts
        for node, packed in zip(nodes, report.held, strict=False):
            if is_from_home and node != self.home:
                self.receipts[node] = _unpack(packed)
            if node not in silent:
                continue
            known = self.held.pop(node, 0)
            # Without its checksum, the node is asked directly once it is back online.
            self.sums.pop(node, None)
            if bits := _unpack(packed) | (0 if is_from_home else known):
                self.held[node] = bits

    def assume_no_local_copy(self) -> None:
        """Assume that the computer which stored this claim part has dropped its missing blocks on purpose.

        This is for a computer that answers, but sends no report.
        """
        self.receipts.clear()
        self.offloaded = self.without_local_copy = sum(self.claimed.values()) & ~self.held.get(self.home, 0)

    def holders(self, statuses: Mapping[NodeId, HolderStatus]) -> Mapping[NodeId, int]:
        """Return, for each node, a bit mask of the blocks that count as copies there.

        While the storing computer is online and has a block, only the copies for which it has receipts count, and no
        cached copies. If it is offline and was never asked, it is assumed to have the blocks that it has uploaded.
        """
        if statuses.get(self.home) is HolderStatus.PRESENT:
            at_home = self.held.get(self.home, 0)
            return {node: bits & (self.receipts.get(node, bits) | ~at_home) for node, bits in self.held.items()}
        if self.home in self.held or statuses.get(self.home) not in SILENT:
            return self.held
        sent = 0
        for bits in self.held.values():
            sent |= bits
        return {**self.held, self.home: sent & ~self.offloaded}

    def range_of(self, claim: ClaimId, first: int, blocks: int, copies: int) -> ClaimRange:
        """Return a claim's range of blocks, with the offloading state that it has on the computer that stored it."""
        return self._kept_as(ClaimRange(claim, first, blocks, copies).bits, claim, first, blocks, copies)

    def groups(self, claimed: int, copies: int) -> Iterator[tuple[int, ClaimRange]]:
        """Split a bit mask of blocks by their offloading state. Yield each group's mask, with a range that spans it."""
        for kept in (~self.offloaded, self.offloaded & ~self.without_local_copy, self.without_local_copy):
            if bits := claimed & kept:
                yield bits, self._kept_as(bits, ClaimId(b""), 0, bits.bit_length(), copies)

    def _kept_as(self, bits: int, claim: ClaimId, first: int, blocks: int, copies: int) -> ClaimRange:
        return ClaimRange(
            claim, first, blocks, copies, bool(bits & self.offloaded), bool(copies and bits & self.without_local_copy)
        )


def _pack(bits: int) -> bytes:
    return bits.to_bytes((bits.bit_length() + 7) // 8, "little")


def _unpack(packed: bytes) -> int:
    return int.from_bytes(packed, "little")
