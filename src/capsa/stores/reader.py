"""Read blocks and claims from a store's segment files.

Readers do not share their connections to the index or their open files, so that they can run in different threads.
"""

from __future__ import annotations

import errno
from collections import OrderedDict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final, TypeAlias

import apsw
from blake3 import blake3

from capsa.core.ids import BlockId, Buffer, ClaimId, NetworkId, OwnerId, format_block_id
from capsa.core.signatures import decode_signed
from capsa.core.store.segments import PAYLOAD_SIZE_MAX, RECORD_HEADER_SIZE
from capsa.errors import CapsaError, IntegrityError, NotFoundError, OverstrainedError
from capsa.stores.base import take_up_to_size
from capsa.stores.disk import TRANSIENT_ERRORS, Disk, DiskFile, file_status, hint_of
from capsa.stores.log import segment_name
from capsa.stores.tables.queries import Place, Queries
from capsa.suppression import suppress_and_log

FILES_MAX: Final = 64
"""The maximum number of segment files that a reader keeps open."""
INDEX_NAME: Final = "index.db"
"""The file name of the index database, which is next to the folder of segments."""
_OFFSET_MAX: Final = 2**62
_HINT: Final = "Fetch its blocks from other holders."
_SAMPLES_MAX: Final = 1024
"""How many damaged records may be passed over to find out to which network a store belongs."""
_STRETCH_SIZE: Final = 1024 * 1024
_GAP_MAX: Final = 16 * 1024
"""The largest gap in bytes between two records that are still fetched in a single read."""

RawRecord: TypeAlias = tuple[bytes, bytes]
"""The unverified bytes of a record's header and payload. They may be cut short, and are empty after a read error."""


class SegmentReader:
    """Reads blocks and claim parts by their ids, and keeps the most recently used segment files open."""

    def __init__(self, disk: Disk, folder: str, connection: apsw.Connection) -> None:
        connection.pragma("query_only", True)
        self.index = Queries(connection)
        self._disk = disk
        self._folder = folder
        self._files: OrderedDict[int, DiskFile] = OrderedDict()
        self._identities: dict[int, Hashable] = {}

    def close(self) -> None:
        """Close the connection to the index, and all segment files."""
        self.index.close()
        for file in self._files.values():
            file.close()
        self._files.clear()

    def block(self, block: BlockId) -> Buffer:
        """Return a block's bytes without verifying them. Raises `NotFoundError`, or `IntegrityError` if unreadable."""
        place, file = self._find(partial(self._place_of, block))
        return _read(file, place, 0, place.length)

    def blocks(self, blocks: Sequence[BlockId], size_max: int) -> dict[BlockId, Buffer]:
        """Read the leading blocks, up to `size_max` bytes in total, and skip those that cannot be read.

        A block that compaction has just moved may be skipped, too. The method `block` finds it.
        """

        def read() -> Iterator[tuple[BlockId, Buffer]]:
            places = self.index.places(blocks)
            for block in blocks:
                if (place := places.get(block)) is not None:
                    with suppress_and_log(CapsaError, OSError, reason="Reading the block alone reports its error."):
                        yield block, _read(self.file(place.segment), place, 0, place.length)

        return take_up_to_size(read(), size_max)

    def sample(self, block: BlockId, offset: int, size: int) -> tuple[bytes, int]:
        """Return up to `size` bytes of a block, from `offset` modulo its length, and the block's length."""
        place, file = self._find(partial(self._place_of, block))
        start = offset % place.length if place.length else 0
        return bytes(_read(file, place, start, min(size, place.length - start))), place.length

    def part(self, digest: bytes) -> bytes:
        """Return a claim part's signed bytes. Raises `NotFoundError`, or `IntegrityError` if they are damaged."""
        place, file = self._find(partial(self._place_of_part, digest))
        signed = bytes(_read(file, place, 0, place.length))
        if blake3(signed).digest() != digest:
            raise IntegrityError("A stored claim part is damaged.", "Fetch it from another holder.")
        return signed

    def releases(self, owner: OwnerId, claims: Sequence[ClaimId], limit: int) -> list[bytes]:
        """Return up to `limit` signed releases that end the given claims of an owner. Damaged ones are left out."""
        places = map(self.index.note_place, digests := self.index.notes_ending(owner, claims, limit))
        found = (place and self.verified(place, digest) for place, digest in zip(places, digests, strict=True))
        return [signed for signed in found if signed]

    def find_unrecorded_network(self) -> NetworkId | None:
        """Return the network of the records that an earlier release has indexed; None if none of them is intact."""
        for digest, place in self.index.records_without_network(_SAMPLES_MAX):
            if (signed := self.verified(place, digest)) is not None:
                return NetworkId(decode_signed(signed).network)
        return None

    def verified(self, place: Place, identifier: bytes) -> bytes | None:
        """Read a payload, and return it if its BLAKE3 hash is `identifier`; None if it is damaged or unreadable.

        A payload only counts as damaged after a second read, which bypasses the page cache. Raises `OSError` for
        failures that do not indicate damage, such as too many open files.
        """
        if not is_plausible_place(place):
            return None
        for _ in range(2):
            try:
                file = self.file(place.segment)
                if blake3(payload := file.read(place.offset, place.length)).digest() == identifier:
                    return payload
                file.forget(place.offset, place.offset + place.length)
            except OSError as error:
                if error.errno in TRANSIENT_ERRORS:
                    raise
        return None

    def file(self, segment: int) -> DiskFile:
        """Return a segment's open file, from a cache of the most recently used files. Raises `OSError`."""
        if segment not in self._files:
            identity = self._identity(segment)
            self._files[segment] = self._open(segment_name(self._folder, segment))
            self._identities[segment] = identity
            if len(self._files) > FILES_MAX:
                self.close_segment(next(iter(self._files)))
        self._files.move_to_end(segment)
        return self._files[segment]

    def _open(self, name: str) -> DiskFile:
        """Open a segment file. If both it and the index are missing, raise `ESTALE` instead of `FileNotFoundError`.

        In that case the store was moved or its disk was unplugged, so the blocks must not count as lost.
        """
        try:
            return self._disk.open(name)
        except FileNotFoundError:
            folder, _, _ = self._folder.rpartition("/")
            if INDEX_NAME in self._disk.names(folder):
                raise
            raise OSError(errno.ESTALE, "the store is no longer in its folder") from None

    def close_segment(self, segment: int) -> None:
        """Close a segment's file: the space of a removed file is free only when no process has it open."""
        if (file := self._files.pop(segment, None)) is not None:
            del self._identities[segment]
            file.close()

    def close_replaced_segments(self, segments: Iterable[int]) -> None:
        """Close the given segments' files if they were replaced on the disk, so that the new files are read."""
        for segment in segments:
            if segment in self._files and self._identity(segment) != self._identities[segment]:
                self.close_segment(segment)

    def _identity(self, segment: int) -> Hashable:
        status = file_status(self._disk, segment_name(self._folder, segment))
        return status and status.identity

    def _place_of(self, block: BlockId) -> Place:
        place = self.index.place(block)
        if place is None:
            raise NotFoundError(f"Block {format_block_id(block)} is not in this store.")
        return place

    def _place_of_part(self, digest: bytes) -> Place:
        place = self.index.part_place(digest)
        if place is None:
            raise NotFoundError("This claim part is not in this store.")
        return place

    def _find(self, look_up: Callable[[], Place]) -> tuple[Place, DiskFile]:
        """Look up a record's location, and return it with its segment's file.

        If the file is gone, the lookup is repeated, because compaction may just have moved the record.
        """
        place = look_up()
        try:
            return place, self.file(place.segment)
        except FileNotFoundError:
            place = look_up()
        except OSError as error:
            raise unreadable(place, error) from error
        try:
            return place, self.file(place.segment)
        except OSError as error:
            raise unreadable(place, error) from error


def unreadable(place: Place, error: OSError) -> IntegrityError | OverstrainedError:
    """Convert a failed read of a segment into the error for lost data, or for a temporary lack of resources."""
    message = f"Segment {place.segment} cannot be read ({error})."
    if error.errno in TRANSIENT_ERRORS:
        return OverstrainedError(message, hint_of(error))
    return IntegrityError(message, _HINT)


def is_plausible_place(place: Place) -> bool:
    """Whether a location's offset and length are plausible. A damaged index could otherwise cause a huge allocation."""
    return 0 <= place.offset < _OFFSET_MAX and 0 <= place.length <= PAYLOAD_SIZE_MAX


def _read(file: DiskFile, place: Place, start: int, size: int) -> Buffer:
    if not is_plausible_place(place):
        raise IntegrityError(f"The index does not match segment {place.segment}.", _HINT)
    try:
        data = _read_twice(file, place.offset + start, size)
    except OSError as error:
        raise unreadable(place, error) from error
    if len(data) != size:
        raise IntegrityError(f"Segment {place.segment} is too short.", _HINT)
    return data


def _read_twice(file: DiskFile, offset: int, size: int) -> Buffer:
    """Read bytes with one retry, so that a transient error does not make a block count as damaged."""
    try:
        return file.read_once(offset, size)
    except OSError:
        return file.read(offset, size)


def read_records(reader: SegmentReader, places: Sequence[Place]) -> Iterator[RawRecord]:
    """Yield the unverified header and payload at each of some locations in one segment, which should be sorted.

    Neighbouring records are fetched in one read, which costs little more than a short one. A caller that finds a wrong
    record should read it again alone (`SegmentReader.verified`), so that a bad sector costs only the records in it.
    Raises `OSError` for failures that do not indicate damage, such as too many open files.
    """
    for run in group_adjacent(places):
        start = run[0].offset - RECORD_HEADER_SIZE
        data = _read_stretch(reader, run[0].segment, start, _end(run[-1]) - start) if _is_readable(run[0]) else b""
        for place in run:
            at = place.offset - start
            yield data[at - RECORD_HEADER_SIZE : at], data[at : at + place.length]


def group_adjacent(places: Iterable[Place]) -> Iterator[list[Place]]:
    """Group consecutive record locations into runs that are close enough together for a single read."""
    run: list[Place] = []
    for place in places:
        if run and not (
            0 <= place.offset - _end(run[-1]) <= _GAP_MAX
            and _end(place) - run[0].offset <= _STRETCH_SIZE
            and _is_readable(run[0])
            and _is_readable(place)
        ):
            yield run
            run = []
        run.append(place)
    if run:
        yield run


def _is_readable(place: Place) -> bool:
    return place.offset >= RECORD_HEADER_SIZE and is_plausible_place(place)


def _end(place: Place) -> int:
    return place.offset + place.length


def _read_stretch(reader: SegmentReader, segment: int, start: int, size: int) -> bytes:
    try:
        return reader.file(segment).read(start, size)
    except OSError as error:
        if error.errno in TRANSIENT_ERRORS:
            raise
        return b""
