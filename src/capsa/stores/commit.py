"""Group commit: write a batch of requests to the log, then update the index. Runs on the disk lane."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, TypeAlias

import apsw
from blake3 import blake3
from msgspec import Struct, field

from capsa.core.batches import batched
from capsa.core.claims import ClaimPart, ReleaseNote
from capsa.core.ids import BlockId, Buffer, ClaimId
from capsa.core.store.segments import NO_CLAIM, PAYLOAD_SIZE_MAX, RecordHeader, RecordKind
from capsa.errors import CapsaError, NoSpaceError, RefusedError
from capsa.runtime import Clock
from capsa.stores.guard import FileGuard
from capsa.stores.index import DecodedPayload, Index
from capsa.stores.log import SegmentLog
from capsa.stores.reserve import Reserve
from capsa.stores.tables.queries import Place
from capsa.stores.tables.schema import ERRORS

_IDS_MAX: Final = 1024


class PutBlocks(Struct, frozen=True):
    """A request to store blocks, given as (id, data). They are kept provisionally until their claim (pin) arrives."""

    claim: ClaimId
    blocks: Sequence[tuple[BlockId, Buffer]]

    @property
    def size(self) -> int:
        """Return the number of bytes that this request counts towards the size limit of a batch."""
        return sum(len(data) for _, data in self.blocks)


class StoreSigned(Struct, frozen=True):
    """A request to store a signed claim part or release, byte for byte."""

    value: ClaimPart | ReleaseNote

    @property
    def size(self) -> int:
        """Return the number of bytes that this request counts towards the size limit of a batch."""
        return len(self.value.signed)


class DropBlocks(Struct, frozen=True):
    """A request to move unclaimed blocks to the bin, or to delete them."""

    kind: RecordKind
    """`RecordKind.BIN` to move the blocks to the bin, or `RecordKind.DISCARD` to delete them."""
    blocks: Sequence[BlockId]
    now: float
    """The Unix time at which no claim may protect any of the blocks. Otherwise, the request is refused."""

    @property
    def size(self) -> int:
        """Return the number of bytes that this request counts towards the size limit of a batch."""
        return 32 * len(self.blocks)


class AbandonBlocks(Struct, frozen=True):
    """A request to clean up after abandoned uploads, by deleting the blocks that only their claims protected."""

    claims: Sequence[ClaimId]
    blocks: Sequence[BlockId]
    forgotten: dict[BlockId, int] = field(default_factory=dict)
    """The result, which the committer fills in: the deleted blocks, with their sizes in bytes."""

    @property
    def size(self) -> int:
        """Return the number of bytes that this request counts towards the size limit of a batch."""
        return 32 * len(self.blocks)


Request: TypeAlias = PutBlocks | StoreSigned | DropBlocks | AbandonBlocks


class _Batch(Struct):
    """The log records that a batch of requests has produced so far."""

    came: int
    """The Unix time that is written into the records' headers."""
    records: list[tuple[RecordHeader, Buffer]] = field(default_factory=list)
    values: list[DecodedPayload] = field(default_factory=list)
    ids: set[tuple[RecordKind, bytes]] = field(default_factory=set)
    """The kind and id of each record. The id alone is ambiguous, because a block may have the bytes of a claim part."""
    held: set[tuple[ClaimId, BlockId]] = field(default_factory=set)
    """The (claim, block) pairs for which this batch already records that the block is kept until the claim arrives."""

    def add(
        self, kind: RecordKind, identifier: bytes, payload: Buffer, value: DecodedPayload, claim: bytes = NO_CLAIM
    ) -> None:
        self.records.append((RecordHeader(kind, len(payload), identifier, claim, self.came), payload))
        self.values.append(value)
        self.ids.add((kind, identifier))

    def add_ids(self, kind: RecordKind, blocks: Sequence[BlockId], claim: bytes = NO_CLAIM) -> None:
        for identifier, packed, some in id_lists(blocks):
            self.add(kind, identifier, packed, some, claim)


def still_claimed_error(kept: int) -> RefusedError:
    """Return the error that refuses a deletion. `kept` is the number of blocks that are still claimed."""
    return RefusedError(f"{kept} of these blocks are still claimed.", "Release their claims first.")


def _is_binning(request: Request) -> bool:
    return isinstance(request, DropBlocks) and request.kind is RecordKind.BIN


def id_lists(blocks: Sequence[BlockId]) -> Iterator[tuple[bytes, bytes, tuple[BlockId, ...]]]:
    """Pack block ids into record payloads, and yield each payload's hash, its bytes, and the ids that it contains."""
    for some in batched(blocks, _IDS_MAX):
        packed = b"".join(some)
        yield blake3(packed).digest(), packed, tuple(some)


class Committer:
    """Turns batches of requests into durable records and index rows."""

    def __init__(self, log: SegmentLog, index: Index, clock: Clock, reserve: Reserve, guard: FileGuard) -> None:
        self._guard = guard
        self._log = log
        self._index = index
        self._clock = clock
        self._reserve = reserve

    def commit(self, requests: Sequence[Request]) -> list[CapsaError | None]:
        """Execute requests in order and durably, and return for each one its error, or None if it succeeded.

        If the batch does not fit on the disk, it is split up. The requests other than puts run first, and may use the
        reserved space, so that claims and releases keep working. Then each put is tried on its own.

        Moving blocks to the bin is refused on a nearly full disk. It frees nothing for days, and would use up the space
        that deletions need.
        """
        if any(_is_binning(request) for request in requests) and self._reserve.is_scarce():
            return [NoSpaceError("The disk is full.", "Empty the bin, or free some space on it.")] * len(requests)
        others = [request for request in requests if not isinstance(request, PutBlocks)]
        try:
            if len(others) == len(requests):
                self._reserve.release_held_if_low()
                return self._reserve.retrying(self._commit, requests)
            outcomes_of_all = self._commit(requests)
            self._reserve.make()
            return outcomes_of_all
        except NoSpaceError as error:
            if len(requests) == 1:
                return [error]
            # Each put is tried alone, so that one which does not fit cannot make the other requests fail.
            puts = [request for request in requests if isinstance(request, PutBlocks)]
            alone: list[Sequence[Request]] = [[request] for request in (puts if others and puts else requests)]
            groups = [others, *alone] if others and puts else alone
            outcomes = {
                id(request): outcome
                for group in groups
                for request, outcome in zip(group, self.commit(group), strict=True)
            }
            return [outcomes[id(request)] for request in requests]
        except CapsaError as error:
            return [error] * len(requests)
        except (OSError, *ERRORS) as error:
            return [self._log.fail(error)] * len(requests)

    def _commit(self, requests: Sequence[Request]) -> list[CapsaError | None]:
        self._guard.check(self._relied_on(requests))
        batch = _Batch(int(self._clock.now()))
        outcomes: list[CapsaError | None] = []
        for request in requests:
            try:
                self._plan(request, batch)
            except RefusedError as error:
                outcomes.append(error)
            else:
                outcomes.append(None)
        if batch.records:
            self._write(batch)
            self._guard.check_pins()
        return outcomes

    def _relied_on(self, requests: Sequence[Request]) -> dict[int, int]:
        """Return the segments that already store data of these requests, each with the offset where that data ends."""
        blocks: list[BlockId] = []
        places: list[Place | None] = []
        for request in requests:
            match request:
                case PutBlocks():
                    blocks += (block for block, _ in request.blocks)
                case StoreSigned(ClaimPart() as part):
                    blocks += part.sizes
                    places.append(self._index.part_place(part.digest))
                case StoreSigned(ReleaseNote() as note):
                    places.append(self._index.note_place(note.digest))
        extents = self._index.extents(blocks)
        for place in filter(None, places):
            extents[place.segment] = max(extents.get(place.segment, 0), place.offset + place.length)
        return extents

    def _plan(self, request: Request, batch: _Batch) -> None:
        match request:
            case PutBlocks(claim, blocks):
                self._plan_put(claim, blocks, batch)
            case StoreSigned(ClaimPart() as part):
                if (RecordKind.CLAIM, part.digest) not in batch.ids and self._index.part_place(part.digest) is None:
                    batch.add(RecordKind.CLAIM, part.digest, part.signed, part)
            case StoreSigned(ReleaseNote() as note):
                if (RecordKind.RELEASE, note.digest) not in batch.ids and self._index.note_place(note.digest) is None:
                    batch.add(RecordKind.RELEASE, note.digest, note.signed, note)
            case DropBlocks(kind, blocks, now):
                if kept := self._index.kept(blocks, now):
                    raise still_claimed_error(len(kept))
                gone = set(self._index.missing(blocks))
                if here := [block for block in dict.fromkeys(blocks) if block not in gone]:
                    batch.came = int(now)
                    batch.add_ids(kind, here)

            case AbandonBlocks(claims, blocks, forgotten):
                alone = self._abandon(claims, blocks)
                kept = self._index.kept(list(alone), batch.came)
                forgotten.update((block, size) for block, size in alone.items() if block not in kept)
                batch.add_ids(RecordKind.DISCARD, list(forgotten))

    def _abandon(self, claims: Sequence[ClaimId], blocks: Sequence[BlockId]) -> dict[BlockId, int]:
        try:
            return self._index.abandon(claims, blocks)
        except apsw.FullError as error:
            raise NoSpaceError("The disk is full.", "Free some space on it.") from error

    def _plan_put(self, claim: ClaimId, blocks: Sequence[tuple[BlockId, Buffer]], batch: _Batch) -> None:
        if any(len(data) > PAYLOAD_SIZE_MAX for _, data in blocks):
            raise RefusedError("A block is larger than allowed.")
        ids = [block for block, _ in blocks]
        missing = set(self._index.missing(ids))
        for block, data in blocks:
            if block in missing and (RecordKind.BLOCK, block) not in batch.ids:
                batch.add(RecordKind.BLOCK, block, data, None, claim)
                batch.held.add((claim, block))
        others = [block for block in dict.fromkeys(ids) if (claim, block) not in batch.held]
        to_hold = self._index.needing_hold(claim, others, batch.came)
        batch.add_ids(RecordKind.HOLD, to_hold, claim)
        batch.held.update((claim, block) for block in to_hold)

    def _write(self, batch: _Batch) -> None:
        places, states = self._log.append(batch.records)
        headers = (header for header, _ in batch.records)
        try:
            self._index.commit(list(zip(headers, places, batch.values, strict=True)), states)
        except apsw.FullError as error:
            self._log.undo()
            raise NoSpaceError("The disk is full.", "Free some space on it.") from error
        # Any other error of the index leaves open whether it will have the batch after a restart, so the records
        # stay where they are: `commit` turns the store read-only.
        self._log.commit()
