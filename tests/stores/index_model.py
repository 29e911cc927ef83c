"""What the index of a segment store says, in dictionaries: all is counted and searched anew for each question."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.ids import BlockId, ClaimId, OwnerId
from capsa.core.store.segments import RecordHeader, RecordKind, record_size
from capsa.stores.base import PENDING_RENEWED_SECONDS, PENDING_SECONDS, StoreStats
from capsa.stores.tables.queries import Place, SegmentUsage

LOST = Place(0, 0, 0)
"""Where the record of a claim part or a release lies that is lost or damaged."""
DOUBTED = ClaimId(b"\0")


@dataclass
class Cover:
    """That a claim covers a block, in one part."""

    part: bytes
    owner: OwnerId
    claim: ClaimId
    retain_until: int


@dataclass
class IndexModel:
    """Follows an index through everything that it can be told."""

    blocks: dict[BlockId, Place] = field(default_factory=dict)
    rot: set[BlockId] = field(default_factory=set)
    bin: dict[BlockId, int] = field(default_factory=dict)
    pending: dict[tuple[BlockId, ClaimId], int] = field(default_factory=dict)
    parts: dict[bytes, tuple[ClaimPart, Place]] = field(default_factory=dict)
    notes: dict[bytes, tuple[ReleaseNote, Place]] = field(default_factory=dict)
    segments: dict[int, tuple[int, bool]] = field(default_factory=dict)
    doubt: bool = True
    recovered: int = 0

    def put(self, header: RecordHeader, place: Place) -> None:
        block = BlockId(header.id)
        old = self.blocks.get(block)
        if old is None or (place.segment, place.offset) > (old.segment, old.offset):
            self.blocks[block] = place
        self.rot.discard(block)
        self.hold([block], ClaimId(header.claim), header.came)

    def hold(self, blocks: Sequence[BlockId], claim: ClaimId, came: int) -> None:
        for block in blocks:
            if all(cover.claim != claim for cover in self.covers(block)):
                self.pending[block, claim] = max(came, self.pending.get((block, claim), 0))
            self.bin.pop(block, None)

    def claim(self, part: ClaimPart, place: Place) -> None:
        if part.digest in self.parts and self.parts[part.digest][1] != LOST:
            return
        self.parts[part.digest] = part, place
        for block, _, item in part.blocks:
            self.pending.pop((block, item.claim), None)
            self.bin.pop(block, None)

    def release(self, note: ReleaseNote, place: Place) -> None:
        if self.notes.get(note.digest, (note, LOST))[1] == LOST:
            self.notes[note.digest] = note, place

    def lay_in_bin(self, blocks: Sequence[BlockId], since: int) -> None:
        for block in blocks:
            if block in self.blocks:
                self.bin.setdefault(block, since)

    def discard(self, blocks: Sequence[BlockId]) -> None:
        for block in blocks:
            self.blocks.pop(block, None)
            self.bin.pop(block, None)
            self.rot.discard(block)
            self.pending = {key: came for key, came in self.pending.items() if key[0] != block}

    def expire(self, blocks: Sequence[BlockId], now: int) -> None:
        for block in blocks:
            self.bin.pop(block, None)
        self.pending = {
            key: came for key, came in self.pending.items() if key[0] not in blocks or came + PENDING_SECONDS > now
        }

    def spoil(self, blocks: Sequence[BlockId]) -> None:
        for block in blocks:
            if self.blocks.pop(block, None) is not None or any(self.covers(block)):
                self.rot.add(block)
                self.bin.pop(block, None)

    def spoil_at(self, block: BlockId, place: Place) -> None:
        if self.blocks.get(block, place) == place:
            self.spoil([block])
            self.rot.add(block)

    def cut(self, segment: int, size: int) -> None:
        def lost(place: Place) -> bool:
            return place.segment == segment and place.offset + place.length > size

        self.spoil([block for block, place in self.blocks.items() if lost(place)])
        in_doubt = any(lost(place) for _, _, place in self.pointed()) or not self.segments.get(segment, (0, False))[1]
        self.doubt |= in_doubt
        self.parts = {d: (part, LOST if lost(place) else place) for d, (part, place) in self.parts.items()}
        self.notes = {d: (note, LOST if lost(place) else place) for d, (note, place) in self.notes.items()}
        self.drop_spent()
        if size and segment in self.segments:
            frontier, sealed = self.segments[segment]
            self.segments[segment] = min(frontier, size), sealed
        elif not size:
            self.segments.pop(segment, None)

    def lose(self, records: Sequence[tuple[RecordKind, bytes, Place]]) -> None:
        for kind, digest, place in records:
            if kind is RecordKind.CLAIM and self.parts[digest][1] == place:
                self.parts[digest] = self.parts[digest][0], LOST
            elif kind is RecordKind.RELEASE and self.notes[digest][1] == place:
                self.notes[digest] = self.notes[digest][0], LOST
        self.drop_spent()

    def drop_spent(self) -> None:
        lost = [digest for digest, (_, place) in self.parts.items() if place == LOST]
        self.drop_parts(self.spent_parts(lost, 0))

    def restart_grace_periods(self, now: int) -> None:
        self.drop_spent()
        if not self.doubt:
            return
        self.doubt, self.recovered = False, now if self.segments else 0
        self.pending = {key: max(now, came) for key, came in self.pending.items()}
        self.bin = {block: max(now, since) for block, since in self.bin.items()}
        for block in self.blocks:
            if block not in self.bin and not self.is_claimed(block):
                self.pending[block, DOUBTED] = now

    def mark_unreadable(self, segment: int) -> None:
        self.spoil([block for block, place in self.blocks.items() if place.segment == segment])
        if segment in self.segments:
            frontier, sealed = self.segments[segment]
            self.segments[segment] = -abs(frontier), sealed
        self.doubt |= not self.segments.get(segment, (0, False))[1]

    def drop_parts(self, digests: Sequence[bytes]) -> None:
        for digest in digests:
            self.parts.pop(digest, None)

    def drop_segment(self, number: int) -> bool:
        if any(place.segment == number for _, _, place in self.pointed()):
            return False
        self.segments.pop(number, None)
        return True

    def covers(self, block: BlockId) -> list[Cover]:
        return [
            Cover(part.digest, part.owner, item.claim, item.retain_until)
            for part, _ in self.parts.values()
            for identifier, _, item in part.blocks
            if identifier == block
        ]

    def is_released(self, owner: OwnerId, claim: ClaimId) -> bool:
        return any(note.owner == owner and claim in note.claims for note, _ in self.notes.values())

    def is_claimed(self, block: BlockId) -> bool:
        return any(not self.is_released(cover.owner, cover.claim) for cover in self.covers(block))

    def is_kept(self, block: BlockId, now: float) -> bool:
        return (
            self.is_claimed(block)
            or any(cover.retain_until > now for cover in self.covers(block))
            or any(held == block and came + PENDING_SECONDS > now for (held, _), came in self.pending.items())
        )

    def was_retained(self, block: BlockId) -> bool:
        return any(cover.retain_until > 0 for cover in self.covers(block))

    def collectable(self, now: float, *, retained: bool) -> list[BlockId]:
        return sorted(
            block
            for block in self.blocks
            if block not in self.bin and not self.is_kept(block, now) and (retained or not self.was_retained(block))
        )

    def binned(self, before: float, *, retained: bool) -> list[BlockId]:
        return sorted(
            block for block, since in self.bin.items() if since <= before and (retained or not self.was_retained(block))
        )

    def needing_hold(self, claim: ClaimId, blocks: Sequence[BlockId], now: int) -> list[BlockId]:
        return [
            block
            for block in blocks
            if block in self.bin
            or (
                self.pending.get((block, claim), 0) + PENDING_RENEWED_SECONDS <= now
                and all(cover.claim != claim for cover in self.covers(block))
            )
        ]

    def spent_parts(self, digests: Sequence[bytes], now: float) -> list[bytes]:
        return [
            digest
            for digest in digests
            if digest in self.parts
            and all(
                self.is_released(self.parts[digest][0].owner, item.claim)
                and item.retain_until <= now
                and block not in self.blocks
                for block, _, item in self.parts[digest][0].blocks
            )
        ]

    def pointed(self) -> list[tuple[RecordKind, bytes, Place]]:
        return [
            *((RecordKind.BLOCK, bytes(block), place) for block, place in self.blocks.items()),
            *((RecordKind.CLAIM, digest, place) for digest, (_, place) in self.parts.items() if place != LOST),
            *((RecordKind.RELEASE, digest, place) for digest, (_, place) in self.notes.items() if place != LOST),
        ]

    def loads(self) -> list[SegmentUsage]:
        return [
            SegmentUsage(
                number,
                frontier,
                sum(record_size(place.length) for _, _, place in self.pointed() if place.segment == number),
                sealed=sealed,
            )
            for number, (frontier, sealed) in sorted(self.segments.items())
            if frontier > 0
        ]

    def stats(self, without: OwnerId | None) -> StoreStats:
        counted = [
            place.length
            for block, place in self.blocks.items()
            if without is None or all(cover.owner != without for cover in self.covers(block))
        ]
        claims = {
            (part.owner, item.claim)
            for part, _ in self.parts.values()
            for item in part.items
            if part.owner != without and not self.is_released(part.owner, item.claim)
        }
        parts_size = sum(place.length for part, place in self.parts.values() if part.owner != without)
        binned_size = sum(self.blocks[block].length for block in self.bin)
        return StoreStats(
            len(counted), sum(counted), len(claims), parts_size, len(self.bin), binned_size, self.recovered
        )
