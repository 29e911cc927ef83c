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
    """How many of the claim part's claims were released (unpinned) at the last refresh, to detect new releases."""
    held: dict[NodeId, int] = field(default_factory=dict)
    sums: dict[NodeId, int | None] = field(default_factory=dict)
    """Each node's last checksum of which of these blocks it stores. They are listed again only if it changes."""
    offloaded: int = 0
    without_local_copy: int = 0
    has_receipts: bool = False
    """Whether the known holders include those that confirmed storage to the computer which uploaded the blocks."""
    receipts: dict[NodeId, int] = field(default_factory=dict)
    """For each node, a bit mask of the blocks whose storage it has confirmed, as last reported by their uploader."""
    moved: dict[NodeId, int] = field(default_factory=dict)
    """For each node, a bit mask of the blocks that the running poll has found missing there.

    These blocks may have moved to another node, so they stay in `held` until the poll has asked all nodes.
    """

    @classmethod
    def at_home(cls, home: NodeId, claims: Sequence[ClaimRange], receipts: Mapping[NodeId, int]) -> Self:
        """Build the record of which nodes hold a claim part's blocks, for data that this computer uploaded itself.

        `receipts` has, for each node, a bit mask of the blocks whose storage it has confirmed.
        """
        offloaded = sum(claim.bits for claim in claims if claim.offloaded)
        without_local_copy = sum(claim.bits for claim in claims if claim.without_local_copy)
        return cls(
            home, held=dict(receipts), offloaded=offloaded, without_local_copy=without_local_copy, has_receipts=True
        )

    def note_answer(self, node: NodeId, held: int, *, is_home_online: bool) -> None:
        """Record which blocks a node has now.

        A copy that has moved would seem to be missing after its old holder has answered, and before its new holder and
        the uploader have. So while the uploader is online, blocks that a holder no longer has count until `end_moves`.
        """
        may_have_moved = is_home_online and node != self.home
        self.moved[node] = self.held.get(node, 0) & ~held if may_have_moved else 0
        self.held[node] = held | self.moved[node]

    def end_moves(self) -> None:
        """Stop counting the blocks that a poll has found missing. Call this when the poll has ended."""
        for node in self.moved.keys() & self.held.keys():
            self.held[node] &= ~self.moved[node]
        self.moved.clear()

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
        """Treat the blocks that their uploading computer lacks as dropped on purpose (offloaded), rather than lost.

        This is for another computer of the owner that is online, but sends no report on its copies.
        """
        self.receipts.clear()
        self.offloaded = self.without_local_copy = sum(self.claimed.values()) & ~self.held.get(self.home, 0)

    def holders(self, statuses: Mapping[NodeId, HolderStatus]) -> Mapping[NodeId, int]:
        """Return, for each node, a bit mask of the blocks there that count as copies of another computer's data.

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
        """Describe a claim's blocks for counting their copies, including whether their uploader keeps a local copy.

        `first` is the index of the first block in the claim part, `blocks` their number, and `copies` the wanted
        copies.
        """
        plain = ClaimRange(claim, first, blocks, copies)
        if not (self.offloaded or self.without_local_copy):
            return plain
        return self._kept_as(plain.bits, claim, first, blocks, copies)

    def groups(self, claimed: int, copies: int) -> Iterator[tuple[int, ClaimRange]]:
        """Split the blocks in the bit mask `claimed` into groups whose replication is judged separately.

        Blocks either have a local copy on their uploading computer, were offloaded from it, or were stored without one.
        Yields each group's mask, with a block range that spans it and wants the given number of copies.
        """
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
