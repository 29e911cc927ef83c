"""The segment log: appends records to segment files and makes them durable. Runs on the disk lane.

A batch is written in three steps: `append` writes and syncs it, the caller commits the index, and `commit` advances
each segment's frontier, which is the end of its committed records. Alternatively, `undo` rolls the files back to the
last commit.

A file whose sync has failed is never written again, because the kernel's cache may then differ from the disk. It is
sealed, and the batch goes to a new segment. That also happens if the file was deleted or replaced during the write.

The active segment's file is longer than its records, because space is allocated ahead (`capsa.stores.preallocation`).
The surplus is freed when the segment is sealed or the log is closed.
"""

from __future__ import annotations

import errno
import re
from collections.abc import Hashable, Sequence
from contextlib import closing, suppress
from typing import Final

from msgspec import Struct

from capsa.core.ids import Buffer
from capsa.core.store.segments import (
    RECORD_HEADER_SIZE,
    SECRET_SIZE,
    SEGMENT_HEADER_SIZE,
    RecordHeader,
    SegmentHeader,
    encode_record_header,
    encode_segment_header,
    padded_size,
    record_size,
)
from capsa.errors import DiskError, NoSpaceError, OverstrainedError
from capsa.runtime import Entropy
from capsa.stores.disk import Disk, DiskFile, file_status, hint_of
from capsa.stores.index import SegmentState
from capsa.stores.preallocation import FULL_ERRORS, PREALLOCATION, Preallocation
from capsa.stores.tables.queries import Place

SEGMENT_SIZE: Final = 256 * 1024 * 1024
_SEGMENT_SIZE_MIN: Final = 1024 * 1024
_SEGMENTS_A_DISK: Final = 32
CACHED_TAIL_SIZE: Final = 64 * 1024 * 1024
"""The number of synced bytes at the end of a segment that may stay in the system's page cache.

Other members' data is seldom read soon, and reusing memory pages is cheaper than filling new ones.
"""
_NO_FILES: Final = (errno.EMFILE, errno.ENFILE, errno.EBUSY)
"""Errors that say that no more files can be opened."""
_MARK_SIZE: Final = 64
_NAME: Final = re.compile(r"(\d{10})\.segment")


def segment_name(folder: str, number: int) -> str:
    """Return the path of a segment's file."""
    return f"{folder}/{number:010}.segment"


def segment_number(name: str) -> int | None:
    """Return the segment number in a file name without its folder; None if the file is not a segment."""
    return int(match[1]) if (match := _NAME.fullmatch(name)) else None


def segment_numbers(disk: Disk, folder: str) -> list[int]:
    """Return the sorted numbers of the segment files in a folder."""
    return [number for name in disk.names(folder) if (number := segment_number(name)) is not None]


class CommitMark(Struct, frozen=True):
    """A copy of a segment's last committed bytes, used to detect that an older version has overwritten the file."""

    offset: int
    data: bytes
    modified: int
    """The file's modification time after the commit, in nanoseconds."""


class OpenSegment(Struct, eq=False):
    """A segment file that this process has open for appending."""

    header: SegmentHeader
    file: DiskFile
    frontier: int
    """The offset up to which records are committed to the index."""
    end: int
    """The offset up to which records are written."""
    length: int
    """The size of the file, including its preallocated space."""
    sealed: bool = False
    forgotten: int = 0
    """The offset up to which the file was dropped from the system's page cache."""
    fresh: bool = False
    """Whether the segment was just created, and is not in the index yet."""
    identity: Hashable = None
    """The `FileStatus.identity` of the file, by which its replacement is detected."""
    mark: CommitMark | None = None

    def state(self, frontier: int) -> SegmentState:
        """Return this segment's entry for the index, with `frontier` as the end of its committed records."""
        return SegmentState(self.header.number, self.header.secret, frontier, self.sealed)


def segment_size_for(disk_size: int) -> int:
    """Return the segment size for a disk: a 32nd of its size, between 1 MiB and `SEGMENT_SIZE`.

    Compaction must copy a segment's live records before it frees any space. On a full disk, a segment that takes up
    most of the disk could therefore never be compacted.
    """
    return min(SEGMENT_SIZE, max(_SEGMENT_SIZE_MIN, disk_size // _SEGMENTS_A_DISK))


class SegmentLog:
    """The append-only log of a store, and the only writer of its segment files."""

    def __init__(
        self, disk: Disk, folder: str, entropy: Entropy, size_max: int, preallocation: int = PREALLOCATION
    ) -> None:
        """Set up a log whose segments are about `size_max` bytes long, and grow in steps of `preallocation` bytes."""
        self._disk = disk
        self._folder = folder
        self._entropy = entropy
        self._size_max = size_max
        self._preallocation = Preallocation(disk, preallocation)
        self._next_number = 1
        self._current: OpenSegment | None = None
        self._touched: list[OpenSegment] = []
        self._abandoned: list[SegmentState] = []
        self._failure: DiskError | None = None

    @property
    def failure(self) -> DiskError | None:
        """Return the error that has made the log read-only; None while it is writable. Thread-safe."""
        return self._failure

    @property
    def spare(self) -> int:
        """Return the number of preallocated bytes that are still unused. Thread-safe."""
        current = self._current
        return current.length - current.end if current is not None else 0

    @property
    def current(self) -> int | None:
        """Return the number of the active segment, to which records are appended; None if there is none."""
        return self._current.header.number if self._current is not None else None

    def resume(self, next_number: int, current: OpenSegment | None) -> None:
        """Continue the log after recovery.

        `current` is the segment to append to, and `next_number` is the number that the next new segment gets.
        """
        self._next_number = next_number
        if current is not None:
            self._identify(current)
            self._mark(current)
        self._current = current

    def next_header(self) -> SegmentHeader:
        """Use up the next number, and return the header of a new segment with that number."""
        header = SegmentHeader(self._next_number, self._entropy.take(SECRET_SIZE))
        self._next_number += 1
        return header

    def lost(self) -> dict[int, int]:
        """Check whether the active segment's file was deleted, replaced or truncated.

        Returns `{segment number: bytes that remain}` if so, and otherwise an empty dict. Any thread may call this, but
        a batch that is being undone may then look like a loss.
        """
        current = self._current
        if current is None or current.fresh:
            return {}
        frontier = current.frontier
        left = self._remaining_size(current, frontier)
        if left == frontier and self._is_overwritten(current):
            left = 0
        return {current.header.number: left} if left < frontier else {}

    def give_up(self, number: int) -> None:
        """Stop writing to a lost segment, and stop reporting its state to the index."""
        self._abandoned = [state for state in self._abandoned if state.number != number]
        if (current := self._current) is not None and current.header.number == number:
            self._current = None
            current.file.close()

    def append(self, records: Sequence[tuple[RecordHeader, Buffer]]) -> tuple[list[Place], list[SegmentState]]:
        """Append and sync records, and return the locations of their payloads and the new states of the segments.

        If the disk is full (`NoSpaceError`) or too many files are open (`DiskError`), the files stay unchanged. After
        any other `DiskError`, the log is read-only.
        """
        if self._failure is not None:
            raise self._failure
        try:
            places = self._append(records)
        except OSError as error:
            self._raise_if_exhausted(error)
            self._abandon()
            places = self._append_again(records)
        return places, [*self._abandoned, *(segment.state(segment.end) for segment in self._touched)]

    def seal(self) -> list[SegmentState]:
        """Close the active segment file to further writes, and return the updated index entries of the segments.

        The caller stores these entries in the index, and then calls `commit`.
        """
        if self._current is None:
            return []
        segment, self._current = self._current, None
        try:
            self._write(segment, [], segment.end, seal=True)
        except OSError:
            self._abandon()
        return [*self._abandoned, *(segment.state(segment.end) for segment in self._touched)]

    def commit(self) -> None:
        """Mark the appended batch as committed. Call this once the index has recorded it."""
        for segment in self._touched:
            segment.frontier, segment.fresh = segment.end, False
            if segment.sealed:
                segment.file.close()
            else:
                self._mark(segment)
        self._touched.clear()
        self._abandoned.clear()

    def undo(self) -> None:
        """Roll the segment files back to the last commit, discarding the unacknowledged batch."""
        self._current = None
        for segment in self._touched:
            try:
                if segment.fresh:
                    segment.file.close()
                    self._disk.remove(segment_name(self._folder, segment.header.number))
                    self._disk.sync_folder(self._folder)
                else:
                    segment.file.truncate(segment.frontier)
                    # Without this sync, the discarded records could reappear after a power failure.
                    segment.file.sync()
                    segment.end = segment.length = segment.frontier
                    segment.sealed, self._current = False, segment
            except OSError:
                self._seal_at_frontier(segment)
        self._touched.clear()

    def fail(self, error: Exception) -> DiskError:
        """Make the log read-only after a disk error, and return the error that every further append will raise."""
        self._failure = DiskError(
            f"The disk failed ({error}); the store is read-only.", "Check the disk, then restart the node."
        )
        return self._failure

    def close(self) -> None:
        """Close the segment files, and free the unused preallocated space."""
        current = self._current
        if current is not None and current.length > current.end == current.frontier and self._failure is None:
            # If this fails, the file is truncated when the store is next opened.
            with suppress(OSError):
                current.file.truncate(current.end)
                current.file.sync()
        for segment in [*self._touched, *([current] if current is not None else [])]:
            segment.file.close()
        self._touched.clear()
        self._current = None

    def _append_again(self, records: Sequence[tuple[RecordHeader, Buffer]]) -> list[Place]:
        try:
            return self._append(records)
        except OSError as error:
            self._raise_if_exhausted(error)
            self._abandon()
            raise self.fail(error) from error

    def _append(self, records: Sequence[tuple[RecordHeader, Buffer]]) -> list[Place]:
        places: list[Place] = []
        buffers: list[Buffer] = []
        segment = self._current
        end = segment.end if segment is not None else 0
        for header, payload in records:
            size = record_size(header.length)
            if segment is None or (end + size > self._size_max and end > SEGMENT_HEADER_SIZE):
                if segment is not None:
                    self._write(segment, buffers, end, seal=True)
                segment, buffers = self._create(), []
                end = segment.end
            padding = padded_size(header.length) - header.length
            buffers += (encode_record_header(segment.header, end, header), payload)
            if padding:
                buffers.append(bytes(padding))
            places.append(Place(segment.header.number, end + RECORD_HEADER_SIZE, header.length))
            end += size
        if segment is not None:
            self._write(segment, buffers, end)
        return places

    def _write(self, segment: OpenSegment, buffers: Sequence[Buffer], end: int, *, seal: bool = False) -> None:
        if segment not in self._touched:
            self._touched.append(segment)
        surplus = seal and segment.length > end
        if buffers:
            segment.length = self._preallocation.grow(
                segment.file, segment.length, end, self._size_max if not seal else end
            )
            segment.file.write(segment.end, buffers)
            segment.length = max(segment.length, end)
        if surplus:
            segment.file.truncate(end)
            segment.length = end
        if buffers or surplus:
            segment.file.sync()
            if self._remaining_size(segment, end) < end:
                raise OSError(errno.ESTALE, "a segment is no longer in its folder")
        segment.end = end
        segment.sealed = segment.sealed or seal
        if (stop := end - CACHED_TAIL_SIZE) > segment.forgotten:
            segment.file.forget(segment.forgotten, stop)
            segment.forgotten = stop

    def _create(self) -> OpenSegment:
        header = self.next_header()
        name = segment_name(self._folder, header.number)
        file = self._disk.open(name, create=True)
        segment = OpenSegment(header, file, SEGMENT_HEADER_SIZE, SEGMENT_HEADER_SIZE, length=0, fresh=True)
        self._touched.append(segment)
        self._current = segment
        segment.length = self._preallocation.grow(file, 0, SEGMENT_HEADER_SIZE, self._size_max)
        file.write(0, [encode_segment_header(header)])
        segment.length = max(segment.length, SEGMENT_HEADER_SIZE)
        file.sync()
        # The identity is read only now, because on FAT it may change when an empty file gets content.
        self._identify(segment)
        self._disk.sync_folder(self._folder)
        return segment

    def _identify(self, segment: OpenSegment) -> None:
        status = file_status(self._disk, segment_name(self._folder, segment.header.number))
        segment.identity = status and status.identity

    def _mark(self, segment: OpenSegment) -> None:
        # A failure does no harm, because the previous mark is still valid.
        with suppress(OSError):
            status = file_status(self._disk, segment_name(self._folder, segment.header.number))
            if status is not None and status.modified is not None:
                offset = max(0, segment.frontier - _MARK_SIZE)
                segment.mark = CommitMark(offset, segment.file.read(offset, segment.frontier - offset), status.modified)

    def _is_overwritten(self, segment: OpenSegment) -> bool:
        """Whether an older copy was written over the segment's file in place, as `cp` does.

        The file then has the same identity and length, but preallocated zeros where its last records were.
        """
        name, mark = segment_name(self._folder, segment.header.number), segment.mark
        if mark is None or (status := file_status(self._disk, name)) is None or status.modified == mark.modified:
            return False
        with suppress(OSError), closing(self._disk.open(name)) as file:
            return any(mark.data) and not any(file.read(mark.offset, len(mark.data)))
        return False

    def _remaining_size(self, segment: OpenSegment, size: int) -> int:
        """Return how many of a segment's first `size` bytes its file still has; 0 if it was deleted or replaced."""
        status = file_status(self._disk, segment_name(self._folder, segment.header.number))
        if status is None or status.identity != segment.identity:
            return 0
        return size if status.size is None else min(size, status.size)

    def _raise_if_exhausted(self, error: OSError) -> None:
        """Roll the batch back and raise if the error means a lack of disk space or file descriptors."""
        if error.errno in FULL_ERRORS:
            self.undo()
            raise NoSpaceError("The disk is full.", "Free some space on it.") from error
        if error.errno in _NO_FILES:
            self.undo()
            raise OverstrainedError(f"No new segment can be created ({error}).", hint_of(error)) from error

    def _abandon(self) -> None:
        """Seal the segments of a failed batch at their last commit, so that they are never written again."""
        for segment in self._touched:
            self._seal_at_frontier(segment)
        self._touched.clear()
        self._current = None

    def _seal_at_frontier(self, segment: OpenSegment) -> None:
        segment.sealed = True
        segment.file.close()
        self._abandoned.append(segment.state(segment.frontier))
