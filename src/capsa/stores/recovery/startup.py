"""Opening a segment store: make the index agree with the segments, whatever a crash or a failing disk left.

Behind a segment's frontier lies what no committed transaction knows. Records there that are intact are taken in,
whoever was told or not; the rest is a torn tail, and cut from the segment that is written on. Before the frontier
nothing is looked at. A segment that the index does not know is read whole; there, a genuine header over wrong bytes
is rot if the segment is not the newest, since a segment is synced before the next one is begun. In a tail that may be
torn it counts as damage where a claim covers the block, which then should be here. Room that was taken ahead reads as
zeros, which are no record.

What no transaction knows is written again before it is synced. After a sync that failed, the kernel goes on showing
bytes that it will never write, and calls them clean ("Can Applications Recover from fsync Failures?", USENIX ATC 2020).

**Why a record that nobody was told of does no harm.** A batch that was not acknowledged can be found later: its
segment was sealed at the frontier after an error, and a power failure took the seal or the truncation back. Then it
is taken in although other records, of segments that were begun later, were acknowledged in between.

* A block, a hold and a claim only ever keep. A release is signed by whoever made the claim, and ends for good what it
  ends: whoever signed it meant it.
* A discard would lose a block that was claimed, or put, after it: the store said "here already" to that put, since
  the discard had not happened. So no discard found here counts before everything else was taken in, and then only
  for blocks whose record lies before it and that nothing keeps as of the time when it was judged. The store
  asked the same before it wrote it, so this changes nothing for those that did happen. Only the block's times in the
  bin and as pending end in the order of the log, where they had ended by then.
* To lay a block into the bin is undone by whatever claims it later in the log; and it does not count for blocks that
  anything keeps.
* Of a segment that is met out of order (records of later ones are in the index already), discards and the bin do not
  count at all.

What errs errs to one side: a block is known again that nothing keeps, and collected once more. And what the index
knows as sealed is never read behind its frontier, so that what was undone there stays undone.

**A segment that cannot be opened** (somebody else's, a failing disk, a folder of its name) is out: its blocks are
damaged, so that they are fetched elsewhere, while its claims hold on. When it is back, those of its blocks that are
still damaged are taken out of it again, and what lies behind its frontier is taken in as it would have been. One that
is gone is cut: its blocks are damaged, its claim parts and releases lost; what these say holds on, as far as the index
knows it. If it comes back, it is read whole.

**What may be lost without a trace.** An index that is made anew, or was behind, does not know the claims in a segment
that is gone or damaged. So it notes a doubt wherever that may be, and when all is read whatever nothing seems to keep
is kept, or lies in the bin, for as long as if that had begun now (`capsa.stores.tables.doubts`).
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
from capsa.stores.recovery.discards import Discards
from capsa.stores.recovery.tails import Batch, Tail, applied_of
from capsa.stores.scan import SummarisedFile, Unreadable, headers, scan
from capsa.stores.tables.schema import DAMAGES, ERRORS

_OUT: Final = (
    errno.EACCES,
    errno.EPERM,
    errno.EIO,
    errno.ENOENT,  # a link to nowhere
    errno.ELOOP,
    errno.EISDIR,
    errno.ENXIO,  # a pipe
    errno.ESPIPE,
)
"""What is said of one file, as opposed to our running out of something."""
_PIECE_SIZE: Final = 1024 * 1024

Progress: TypeAlias = Callable[[int], None]
"""Called with each number of further bytes that were read."""


def open_index(disk: Disk, name: str) -> Index:
    """The index, made anew if it is absent, damaged or of an older format; `HomeError` if a newer capsa wrote it."""
    try:
        with closed_on_failure(disk.database(name, durable=False)) as connection:
            return Index(connection)
    except (*DAMAGES, FormatError):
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
    """The index, brought up to date with the segments in `folder`; if damage shows meanwhile, it is made anew, once.

    With the Unix time `now`, doubts about lost claims are answered as of then; without it, at the next opening.
    """
    index = open_index(disk, index_name)
    try:
        try:
            recover(disk, folder, index, log, size_max, progress, now)
        except DAMAGES:
            index.close()
            remove_index(disk, index_name)
            index = open_index(disk, index_name)
            recover(disk, folder, index, log, size_max, progress, now)
    except BaseException:
        index.close()
        raise
    return index


def closed() -> DiskError:
    """Why a closed store does nothing."""
    return DiskError("The store is closed.")


def index_failed(error: Exception) -> DiskError:
    """Why the index cannot be used, and what to do."""
    if isinstance(error, DAMAGES):
        return DiskError(
            "The store's index is damaged.", at_terminal("Stop the node, then run `capsa doctor --rebuild`.")
        )
    return DiskError(f"The store's index cannot be read ({error}).", "Check the data directory's disk.")


@contextmanager
def reading() -> Iterator[None]:
    """Say what it means that the index, or the disk, cannot be read."""
    try:
        yield
    except ERRORS as error:
        raise index_failed(error) from error
    except OSError as error:
        raise OverstrainedError(f"The store cannot be read at the moment ({error}).", hint_of(error)) from error


def not_opened(error: Exception) -> CapsaError:
    """Why a store could not be opened, and what to do."""
    if is_full(error):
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


def is_full(error: Exception) -> bool:
    """Whether it says that the disk is full."""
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
    """Bring the index up to date with the segments in `folder`, and `log` to where it may go on appending."""
    disk.sync_folder(folder)  # a killed process may not have come to it
    numbers = segment_numbers(disk, folder)
    known = {state.number: state for state in index.segments()}
    last = max(known, default=0)
    newer = [number for number in numbers if number > last]
    if newer and len(newer) != newer[-1] - last:
        index.doubt()  # before what the index knew last, no file goes: one is missing of which it had not heard
    next_number = max([0, *numbers, *known]) + 1  # not that of one that is gone, and may be brought back
    for number in known.keys() - set(numbers):
        index.cut(number, 0)
        del known[number]
    recovery = _Recovery(disk, folder, index, known, numbers, size_max, progress)
    current: OpenSegment | None = None
    for number in numbers:
        current = recovery.segment(number)
    recovery.discards.apply(disk, folder, index)
    if now is not None:
        index.begin_anew(now)
    for ask_first in (partial(index.stats, None), index.damaged, index.loads):
        ask_first()  # so that damage there shows while the index can still be made anew
    log.resume(next_number, current)


@dataclass(slots=True)
class _Recovery:
    """One recovery of a store, segment by segment in their order."""

    disk: Disk
    folder: str
    index: Index
    known: dict[int, SegmentState]
    numbers: Sequence[int]
    size_max: int
    progress: Progress
    discards: Discards = field(default_factory=Discards)
    from_nothing: bool = field(init=False)
    """Whether all segments are unknown: more than can be written again."""

    def __post_init__(self) -> None:
        self.from_nothing = not self.known

    def segment(self, number: int) -> OpenSegment | None:
        """Bring one segment's records into the index; the segment, open, if it is the one to append to."""
        file: DiskFile | None = None
        current: OpenSegment | None = None
        try:
            file = self.disk.open(segment_name(self.folder, number))
            current = self._opened(number, file)
        except OSError as error:
            if error.errno not in _OUT:
                raise
            state = self.known.get(number)
            if state is None:
                self.index.doubt()
            elif not _is_out(state):
                self.index.take_out(number)
        finally:
            if current is None and file is not None:
                file.close()
        return current

    def _opened(self, number: int, file: DiskFile) -> OpenSegment | None:
        is_here = not isinstance(file, SummarisedFile)
        known, size, newest = self.known.get(number), file.size(), is_here and number == self.numbers[-1]
        header = _header(file, number, known)
        if known is not None and (size < SEGMENT_HEADER_SIZE or (header and header.secret != known.secret)):
            self.index.cut(
                number, 0
            )  # Emptied, or another file under a known name, as from an old backup: read it all.
            del self.known[number]
            known = None
        if header is None and known is not None:
            header = SegmentHeader(number, known.secret)
            _write_header(file, header, abs(known.frontier))
        if header is None:
            if _is_blank(file):
                self.disk.remove(segment_name(self.folder, number))
                return None
            self.index.doubt()
            _set_aside(self.disk, self.folder, number)
            return None
        if known is not None and _is_out(known):
            known = self._take_back(header, file, known)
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
            if not tail.take_in(self.index, self.discards, self.progress):
                return None
        if newest and not segment.sealed and segment.end < self.size_max:
            return segment
        if not segment.sealed:  # full: nothing else would seal it, and compaction needs that
            segment.sealed = True
            self.index.commit([], [segment.state(segment.end)])
        return None

    def _take_back(self, header: SegmentHeader, file: DiskFile, out: SegmentState) -> SegmentState:
        """A segment that was out can be read again: take its blocks back that nobody has put again meanwhile.

        All else that it says up to its frontier, the index remembers. What lies behind it may never have been read.
        """
        back = replace(out, frontier=-out.frontier)
        batch, reached = Batch(self.index), 0
        for found in scan(file, header, SEGMENT_HEADER_SIZE, Unreadable()):
            if found.offset >= back.frontier:
                break
            if found.intact and found.header.kind is RecordKind.BLOCK:
                batch.add(applied_of(header, found), found)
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


def _is_out(state: SegmentState) -> bool:
    """Whether it could not be read when the store was opened before."""
    return state.frontier < 0


def _header(file: DiskFile, number: int, known: SegmentState | None) -> SegmentHeader | None:
    """What the segment's file says of itself; None if that is damaged, or cannot be read of a known one."""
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
    """Write a damaged header again, if the records up to the frontier fit it: else the index alone could read them."""
    with suppress(OSError):  # the next opening tries again
        if next(headers(file, header, SEGMENT_HEADER_SIZE, frontier), None) is not None:
            file.write(0, [encode_segment_header(header)])
            file.sync()


def _is_blank(file: DiskFile) -> bool:
    """Whether nothing was ever stored in a segment without a header.

    Of one that was only begun when the power failed, the room may be left that was taken ahead.
    """
    size = file.size()
    pieces = (file.read(offset, _PIECE_SIZE) for offset in range(0, size, _PIECE_SIZE))
    return size <= SEGMENT_HEADER_SIZE or all(piece.count(0) == len(piece) for piece in pieces)


def _set_aside(disk: Disk, folder: str, number: int) -> None:
    """Keep a segment apart that is unreadable without its secret."""
    name = segment_name(folder, number)
    taken = set(disk.names(folder))
    aside = f"{name}.damaged"
    while aside.rpartition("/")[2] in taken:
        aside += ".damaged"
    disk.rename(name, aside)
