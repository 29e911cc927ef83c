"""Scrubbing: read stored records again, so that damage is found while other nodes still have copies."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from blake3 import blake3
from msgspec import Struct, field

from capsa.core.ids import BlockId, format_block_id
from capsa.core.store.segments import (
    NO_CLAIM,
    RECORD_HEADER_SIZE,
    SEGMENT_HEADER_SIZE,
    RecordHeader,
    RecordKind,
    SegmentHeader,
    decode_record_header,
    decode_segment_header,
)
from capsa.errors import IntegrityError, NoSpaceError
from capsa.runtime import Clock, Lane, Workers
from capsa.stores.base import Scrubbed
from capsa.stores.reader import SegmentReader, read_records
from capsa.stores.relocation import IntactRecord, RecordMover
from capsa.stores.tables.queries import ListedRecord

_STEP_SIZE: Final = 8 * 1024 * 1024
_STEP_RECORDS: Final = 4096

_log = logging.getLogger(__name__)


class _BatchResult(Struct):
    """The findings of one batch of a scrub."""

    position: int = 0
    """The position at which the next batch continues; 0 at the end."""
    blocks: int = 0
    blocks_size: int = 0
    size: int = 0
    """The payload bytes that were read, including those of claim parts and releases."""
    damaged: list[ListedRecord] = field(default_factory=list)
    headless: list[tuple[ListedRecord, bytes]] = field(default_factory=list)
    """The records whose header is damaged, each with its intact payload."""


class Scrub:
    """Verifies all indexed records, quarantines the damaged ones, and rewrites those with a damaged header."""

    def __init__(self, reader: SegmentReader, mover: RecordMover, workers: Workers, clock: Clock) -> None:
        self._reader = reader
        self._mover = mover
        self._workers = workers
        self._clock = clock

    async def scrub(self, position: int, size: int) -> Scrubbed:
        """Verify about `size` bytes of records from `position` on, and quarantine the damaged ones.

        Raises `OSError` for failures that do not indicate damage, such as too many open files.
        """
        blocks = blocks_size = 0
        damaged: list[BlockId] = []
        while True:
            look = await self._workers.run(Lane.CARE, _scrub_batch, self._reader, position, min(size, _STEP_SIZE))
            damaged += await self._take_out_of_service(look.damaged)
            await self._write_again(look.headless)
            blocks, blocks_size = blocks + look.blocks, blocks_size + look.blocks_size
            position, size = look.position, size - look.size
            if position == 0 or size <= 0:
                return Scrubbed(position, blocks, blocks_size, tuple(damaged))

    async def _take_out_of_service(self, damaged: Sequence[ListedRecord]) -> list[BlockId]:
        """Mark records as damaged, so that they are fetched again, and return the ids of the blocks among them."""
        for listed in damaged:
            if listed.kind is not RecordKind.BLOCK:
                _log.warning("the %s %s is damaged", listed.kind.name.lower(), listed.id.hex())
        if not damaged:
            return []
        wrong = [(listed.kind, listed.id, listed.place) for listed in damaged]
        lost = await self._workers.run(Lane.DISK, self._mover.quarantine, wrong)
        for block in lost:
            _log.warning("block %s is damaged", format_block_id(block))
        return lost

    async def _write_again(self, headless: Sequence[tuple[ListedRecord, bytes]]) -> None:
        """Rewrite intact payloads whose record headers are damaged, because a rebuild of the index would miss them.

        The header named the claim (pin) for which a block was stored. Since that is lost, the new record is kept for
        seven days from now even if nothing claims it.
        """
        came = int(self._clock.now())
        found = [
            IntactRecord(RecordHeader(at.kind, at.place.length, at.id, NO_CLAIM, came), payload, at.place)
            for at, payload in headless
        ]
        for segment, records in groupby(found, key=lambda record: record.place.segment):
            try:
                await self._workers.run(Lane.DISK, self._mover.relocate, list(records))
            except NoSpaceError as error:
                _log.warning("damaged headers in segment %d could not be rewritten: %s", segment, error)


def _scrub_batch(reader: SegmentReader, position: int, size: int) -> _BatchResult:
    """Read and verify about `size` bytes of stored records after `position` in the index, to detect bit rot.

    Runs in the worker thread for maintenance.
    """
    look = _BatchResult(position)
    listed = reader.index.listed(position, _STEP_RECORDS)
    for segment, some in groupby(_up_to(listed, size), key=lambda one: one.place.segment):
        batch = list(some)
        header = _prepare(reader, segment, batch)
        for one, (head, read) in zip(batch, read_records(reader, [one.place for one in batch]), strict=True):
            look.position = one.position
            look.size += one.place.length
            if one.kind is RecordKind.BLOCK:
                look.blocks += 1
                look.blocks_size += one.place.length
            payload = read if _is_whole(read, one) else reader.verified(one.place, one.id)
            if payload is None:
                if one.kind is RecordKind.BLOCK or not _cannot_be_opened(reader, segment):
                    look.damaged.append(one)
            elif header is not None and not (
                _is_valid_header(header, head, one) or _has_valid_header_on_disk(reader, header, one)
            ):
                look.headless.append((one, payload))
    if not listed or (len(listed) < _STEP_RECORDS and look.position == listed[-1].position):
        look.position = 0
    return look


def _up_to(listed: Sequence[ListedRecord], size: int) -> Iterator[ListedRecord]:
    """Yield the leading records until their payloads add up to at least `size` bytes."""
    for one in listed:
        yield one
        size -= one.place.length
        if size <= 0:
            return


def _prepare(reader: SegmentReader, segment: int, batch: Sequence[ListedRecord]) -> SegmentHeader | None:
    """Drop records from the page cache, so that they are read from the disk, and return their segment's header.

    Returns None if the header is damaged or unreadable.
    """
    start = min(one.place.offset for one in batch) - RECORD_HEADER_SIZE
    stop = max(one.place.offset + one.place.length for one in batch)
    try:
        file = reader.file(segment)
        file.forget(start, stop)
        return decode_segment_header(file.read(0, SEGMENT_HEADER_SIZE))
    except OSError, IntegrityError:
        return None


def _cannot_be_opened(reader: SegmentReader, segment: int) -> bool:
    """Whether a segment's file exists but cannot be opened, perhaps only temporarily.

    Its claim parts and releases are then not marked as lost. They may be the only copies, and the index knows their
    content anyway.
    """
    try:
        reader.file(segment)
    except FileNotFoundError:
        return False
    except OSError:
        return True
    return False


def _is_whole(payload: bytes, one: ListedRecord) -> bool:
    return len(payload) == one.place.length and blake3(payload).digest() == one.id


def _is_valid_header(segment: SegmentHeader, read: bytes, one: ListedRecord) -> bool:
    """Whether the bytes in `read` are a valid header for the given record, as a rebuild of the index needs it."""
    header = decode_record_header(segment, one.place.offset - RECORD_HEADER_SIZE, read)
    return header is not None and (header.kind, header.id, header.length) == (one.kind, one.id, one.place.length)


def _has_valid_header_on_disk(reader: SegmentReader, segment: SegmentHeader, one: ListedRecord) -> bool:
    """Read a record's header again on its own, and return whether it is valid."""
    file = reader.file(one.place.segment)
    try:
        read = file.read(one.place.offset - RECORD_HEADER_SIZE, RECORD_HEADER_SIZE)
    except OSError:
        return False
    return _is_valid_header(segment, read, one)
