"""Open a segment store, and make its index agree with the segments after a crash or a disk failure.

**What is read.** A segment's frontier is the end of the records that the index has committed. Recovery reads only the
tail after the frontier, and indexes its intact records, whether or not they were acknowledged. The rest is a torn
write, and is cut off the active segment. Preallocated space reads as zeros, which are not a record.

A segment that the index does not know is read in full. Unless it is the newest, a valid header with a wrong payload is
bit rot, because a segment is synced before the next one is begun. In a tail that may be torn, such a block only counts
as damaged if a claim covers it.

A tail is written again before it is synced. After a failed sync, the kernel keeps showing bytes that it has marked as
clean and will never write ("Can Applications Recover from fsync Failures?", USENIX ATC 2020).

**Why unacknowledged records do no harm.** A failed batch can reappear if a power failure has undone the sealing or
truncation of its segment. It is then indexed although records in later segments were acknowledged in the meantime.

- A block, a hold and a claim part only ever protect data. A release is final and signed by the claim's owner, so
  applying it late is correct.
- A discard could delete a block that was put or claimed later, when the store answered that it already had the block.
  Discards are therefore applied last, and only to blocks that precede them in the log and that nothing protects at the
  discard's timestamp. The store made the same check before it wrote the discard, so acknowledged discards have the same
  effect as before. Only a block's entry in the bin, and its expired pending entries, are removed in log order.
- A move to the bin is undone by any later claim in the log, and is ignored for protected blocks.
- If later segments are already in the index, a segment's discards and moves to the bin are ignored altogether.

At worst, an unprotected block reappears and is collected again. The tail of a segment that the index knows as sealed is
never read, so a batch that was rolled back there stays rolled back.

**Unreadable and missing segments.** A segment may fail to open because of its permissions, a failing disk, or a folder
with its name. Its blocks are then marked as damaged, so that they are fetched from other nodes, and its claims stay in
effect. Once it is readable again, its blocks that are still marked return to service, and its tail is indexed as usual.
If a segment is gone, its claim parts and releases are also marked as lost, but stay in effect as far as the index knows
them. If it comes back, it is read in full.

**Claims that are lost without a trace.** An index that is rebuilt or out of date cannot know the claims in a missing or
damaged segment. Wherever that is possible, recovery sets a flag. At its end, it then restarts the grace periods of all
blocks that seem unclaimed or are in the bin (`capsa.stores.tables.lost_claims`).
"""

from __future__ import annotations

import errno
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final, TypeAlias

import apsw

from capsa.advice import at_terminal
from capsa.core.ids import BlockId
from capsa.core.store.segments import (
    SEGMENT_HEADER_SIZE,
    RecordKind,
    SegmentHeader,
    decode_segment_header,
    encode_segment_header,
)
from capsa.errors import CapsaError, DiskError, FormatError, NoSpaceError, OverstrainedError, reason_of
from capsa.stores.disk import Disk, DiskFile, closed_on_failure, hint_of
from capsa.stores.index import Index, SegmentState
from capsa.stores.log import OpenSegment, SegmentLog, segment_name, segment_numbers
from capsa.stores.preallocation import FULL_ERRORS
from capsa.stores.recovery.discards import DeferredDiscards
from capsa.stores.recovery.tails import Batch, Tail, decode_found_record
from capsa.stores.scan import SummarisedFile, UnreadableBytes, headers, scan
from capsa.stores.tables.schema import CORRUPTION_ERRORS, ERRORS

_UNREADABLE_FILE_ERRORS: Final = (
    errno.EACCES,
    errno.EPERM,
    errno.EIO,
    # A dangling symbolic link causes ENOENT.
    errno.ENOENT,
    errno.ELOOP,
    errno.EISDIR,
    # A named pipe in place of the file causes ENXIO or ESPIPE.
    errno.ENXIO,
    errno.ESPIPE,
)
"""The errno values that mean that one particular file is unreadable, rather than that a resource is exhausted."""
_PIECE_SIZE: Final = 1024 * 1024

Progress: TypeAlias = Callable[[int], None]
"""A progress callback, which receives the number of bytes read since its last call."""


def open_index(disk: Disk, name: str) -> Index:
    """Open the index, or create an empty one if it is missing, damaged or of an older format.

    Raises `HomeError` if a newer capsa has written it.
    """
    try:
        with closed_on_failure(disk.database(name, durable=False)) as connection:
            return Index(connection)
    except (*CORRUPTION_ERRORS, FormatError):
        remove_index(disk, name)
        return Index(disk.database(name, durable=False))


def open_store(
    disk: Disk,
    index_name: str,
    folder: str,
    log: SegmentLog,
    size_max: int,
    progress: Progress = lambda size: None,
    now: int | None = None,
) -> Index:
    """Open the index, and bring it up to date with the segments in `folder`. A damaged index is rebuilt once.

    If claims may have been lost, the grace periods of unclaimed blocks restart at the Unix time `now`. If `now` is
    None, that is left to the next opening.
    """
    index = open_index(disk, index_name)
    try:
        try:
            recover(disk, folder, index, log, size_max, progress, now)
        except CORRUPTION_ERRORS:
            index.close()
            remove_index(disk, index_name)
            index = open_index(disk, index_name)
            recover(disk, folder, index, log, size_max, progress, now)
    except BaseException:
        index.close()
        raise
    return index


def closed_error() -> DiskError:
    """Return the error for a call to a store that is closed."""
    return DiskError("The store is closed.")


def index_error(error: Exception) -> DiskError:
    """Convert an exception from the index into a `DiskError` with advice for the user."""
    if isinstance(error, CORRUPTION_ERRORS):
        return DiskError(
            "The store's index is damaged.", at_terminal("Stop the node, then run `capsa doctor --rebuild`.")
        )
    return DiskError(f"The store's index cannot be read ({error}).", "Check the data directory's disk.")


@contextmanager
def translating_store_errors() -> Iterator[None]:
    """Convert the database errors and OS errors of the body into capsa's errors, with advice for the user."""
    try:
        yield
    except ERRORS as error:
        raise index_error(error) from error
    except OSError as error:
        raise OverstrainedError(f"The store cannot be read at the moment ({error}).", hint_of(error)) from error


def open_error(error: Exception) -> CapsaError:
    """Convert an exception from opening a store into an error with advice for the user."""
    if is_disk_full(error):
        return NoSpaceError("The disk is full, and the store cannot be opened.", "Free some space on it.")
    if isinstance(error, OSError) and error.errno == errno.EROFS:
        return DiskError(
            "The store cannot be opened: its disk is mounted read-only.",
            "Mount it for writing again. The system log shows whether the disk failed.",
        )
    if isinstance(error, OSError) and error.errno == errno.EBUSY:
        return OverstrainedError(f"The store cannot be opened at the moment ({error}).", hint_of(error))
    said = reason_of(error) if isinstance(error, OSError) and error.strerror else str(error)
    return DiskError(f"The store cannot be opened: {said}.", "Check the data directory's disk.")


def is_disk_full(error: Exception) -> bool:
    """Whether an SQLite error or OS error means that the disk is full."""
    return isinstance(error, apsw.FullError) or (isinstance(error, OSError) and error.errno in FULL_ERRORS)


def remove_index(disk: Disk, name: str) -> None:
    """Remove the index's files."""
    for suffix in ("", "-wal", "-shm", "-journal"):
        with suppress(FileNotFoundError):
            disk.remove(name + suffix)


def recover(
    disk: Disk,
    folder: str,
    index: Index,
    log: SegmentLog,
    size_max: int,
    progress: Progress = lambda size: None,
    now: int | None = None,
) -> None:
    """Bring the index up to date with the segments in `folder`, and prepare `log` for appending."""
    # A killed process may not have synced the folder.
    disk.sync_folder(folder)
    numbers = segment_numbers(disk, folder)
    known = {state.number: state for state in index.segments()}
    last = max(known, default=0)
    newer = [number for number in numbers if number > last]
    if newer and len(newer) != newer[-1] - last:
        # Compaction never removes a segment that is newer than the index, so a gap in the numbers is a loss.
        index.suspect_lost_claims()
    # The number of a missing segment is not reused, because its file may come back.
    next_number = max([0, *numbers, *known]) + 1
    for number in known.keys() - set(numbers):
        index.cut(number, 0)
        del known[number]
    recovery = _Recovery(disk, folder, index, known, numbers, size_max, progress)
    current: OpenSegment | None = None
    for number in numbers:
        current = recovery.segment(number)
    recovery.discards.apply(disk, folder, index)
    if now is not None:
        index.restart_grace_periods(now)
    for ask_first in (partial(index.stats, None), index.damaged, index.loads, lambda: index.network):
        # These queries reveal damage in the index while it can still be rebuilt.
        ask_first()
    log.resume(next_number, current)


@dataclass(slots=True)
class _Recovery:
    """Brings a block store's index up to date at startup, by replaying its log segments in order."""

    disk: Disk
    folder: str
    index: Index
    known: dict[int, SegmentState]
    numbers: Sequence[int]
    size_max: int
    progress: Progress
    discards: DeferredDiscards = field(default_factory=DeferredDiscards)
    from_nothing: bool = field(init=False)
    """Whether the index knows no segment at all. Rewriting all unindexed data would then take too long."""

    def __post_init__(self) -> None:
        self.from_nothing = not self.known

    def segment(self, number: int) -> OpenSegment | None:
        """Index one segment's new records. Return the open segment if the log should append to it, otherwise None."""
        file: DiskFile | None = None
        current: OpenSegment | None = None
        try:
            file = self.disk.open(segment_name(self.folder, number))
            current = self._recover_file(number, file)
        except OSError as error:
            if error.errno not in _UNREADABLE_FILE_ERRORS:
                raise
            self.index.unreadable_segments.append(number)
            state = self.known.get(number)
            if state is None:
                self.index.suspect_lost_claims()
            elif not _is_marked_unreadable(state):
                self.index.mark_unreadable(number)
        finally:
            if current is None and file is not None:
                file.close()
        return current

    def _recover_file(self, number: int, file: DiskFile) -> OpenSegment | None:
        is_here = not isinstance(file, SummarisedFile)
        known, size, newest = self.known.get(number), file.size(), is_here and number == self.numbers[-1]
        header = _header(file, number, known)
        # A file that was emptied or replaced, for example from an old backup, is treated as an unknown segment.
        if known is not None and (size < SEGMENT_HEADER_SIZE or (header and header.secret != known.secret)):
            self.index.cut(number, 0)
            del self.known[number]
            known = None
        if header is None and known is not None:
            header = SegmentHeader(number, known.secret)
            _write_header(file, header, abs(known.frontier))
        if header is None:
            if _is_blank(file):
                self.disk.remove(segment_name(self.folder, number))
                return None
            self.index.suspect_lost_claims()
            _set_aside(self.disk, self.folder, number)
            return None
        if known is not None and _is_marked_unreadable(known):
            known = self._reinstate_segment(header, file, known)
        segment = OpenSegment(header, file, SEGMENT_HEADER_SIZE, SEGMENT_HEADER_SIZE, length=size)
        if known is not None:
            segment.frontier = segment.end = known.frontier
            segment.sealed = known.sealed
        if size < segment.frontier:
            self.index.cut(number, size)
            self.index.commit([], [SegmentState(number, header.secret, size, sealed=True)])
            return None
        if not segment.sealed and (known is None or not newest or size > segment.frontier):
            tail = Tail(
                segment,
                newest=newest,
                whole=known is None and not newest,
                late=next(reversed(self.known), 0) > number,
                doubtful=is_here and (newest or not self.from_nothing),
            )
            if not tail.index_records(self.index, self.discards, self.progress):
                return None
        if newest and not segment.sealed and segment.end < self.size_max:
            return segment
        # The segment is full. Nothing else would seal it, and only sealed segments can be compacted.
        if not segment.sealed:
            segment.sealed = True
            self.index.commit([], [segment.state(segment.end)])
        return None

    def _reinstate_segment(self, header: SegmentHeader, file: DiskFile, out: SegmentState) -> SegmentState:
        """Return the blocks of a segment that is readable again to service, and return the segment's restored state.

        Blocks that were put again meanwhile keep their new location. The index still knows the segment's other
        committed records. The caller must index the tail, which may never have been read.
        """
        back = replace(out, frontier=-out.frontier)
        batch, reached = Batch(self.index), 0
        for found in scan(file, header, SEGMENT_HEADER_SIZE, UnreadableBytes()):
            if found.offset >= back.frontier:
                break
            if found.intact and found.header.kind is RecordKind.BLOCK:
                batch.add(decode_found_record(header, found), found)
            if batch.full:
                self._commit_damaged(batch, out)
                self.progress(found.end - reached)
                reached = found.end
        self._commit_damaged(batch, back)
        return back

    def _commit_damaged(self, batch: Batch, state: SegmentState) -> None:
        damaged = set(self.index.damaged_among([BlockId(record[0].id) for record in batch.records]))
        batch.records = [record for record in batch.records if record[0].id in damaged]
        batch.commit([state])


def _is_marked_unreadable(state: SegmentState) -> bool:
    """Whether a segment was marked as unreadable when the store was last opened."""
    return state.frontier < 0


def _header(file: DiskFile, number: int, known: SegmentState | None) -> SegmentHeader | None:
    """Read a segment file's header; None if it is damaged. A read error is only raised for an unknown segment."""
    try:
        header = decode_segment_header(file.read(0, SEGMENT_HEADER_SIZE))
    except FormatError:
        return None
    except OSError:
        if known is None:
            raise
        return None
    return header if header.number == number else None


def _write_header(file: DiskFile, header: SegmentHeader, frontier: int) -> None:
    """Restore a segment's damaged header from the index, provided that a record in the file is valid under it.

    Without the header, the segment's records would be lost when the index is rebuilt.
    """
    # A failure is ignored, because the repair is tried again when the store is next opened.
    with suppress(OSError):
        if next(headers(file, header, SEGMENT_HEADER_SIZE, frontier), None) is not None:
            file.write(0, [encode_segment_header(header)])
            file.sync()


def _is_blank(file: DiskFile) -> bool:
    """Whether a segment file without a valid header has never contained a record.

    A power failure just after its creation may leave nothing but preallocated zeros.
    """
    size = file.size()
    pieces = (file.read(offset, _PIECE_SIZE) for offset in range(0, size, _PIECE_SIZE))
    return size <= SEGMENT_HEADER_SIZE or all(piece.count(0) == len(piece) for piece in pieces)


def _set_aside(disk: Disk, folder: str, number: int) -> None:
    """Rename a segment to `*.damaged`, because its records cannot be read without the secret in its lost header."""
    name = segment_name(folder, number)
    taken = set(disk.names(folder))
    aside = f"{name}.damaged"
    while aside.rpartition("/")[2] in taken:
        aside += ".damaged"
    disk.rename(name, aside)
