"""Tell since when a catalog entry exists, whatever the clock of its writer showed.

The modification time of a version cannot give its age: a restored or moved version keeps that time, a command stores
the time of the local file, and the writer's clock may have been behind. So while any bucket has lifecycle rules, the
catalog gets one *day mark* a day, which records how far each computer's catalog had got by then.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.catalog.chains import first_number
from capsa.core.catalog.entries import Count, Dot
from capsa.core.catalog.heads import Head
from capsa.core.catalog.histories import HistoryItem
from capsa.core.catalog.labels import labels_of, stable_version_id
from capsa.core.catalog.removals import Marker, Note
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView
from capsa.core.encoding import decode
from capsa.core.ids import NodeId
from capsa.core.store.collection import STEP_SECONDS_MAX, UPKEEP_SECONDS
from capsa.errors import FormatError

DAY_SECONDS: Final = 86400
DAY_MARK: Final = b"lday"
_FOLDER: Final = ".capsa-days/"
MARK_PATHS: Final = PathRange.under(_FOLDER)
_WRITER_SIZE: Final = 8
_WRITERS_MAX: Final = 256
_NOTE_SIZE_MAX: Final = 8192
_CHAIN_LENGTH_MAX: Final = 2**32
"""More heads than a computer ever signs under one device id."""

type _Writer = Annotated[bytes, Meta(min_length=_WRITER_SIZE, max_length=_WRITER_SIZE)]


class DayMark(Struct, frozen=True, array_like=True):
    """A record that the catalog had certain entries by a certain time. Later releases may append fields."""

    time: Count
    """The Unix time, by the latest of the clocks that agreed; 0 if the mark only records that they disagreed."""
    is_confirmed: bool
    """Whether other computers agreed on the time."""
    lamport: Count
    """The highest Lamport time in the catalog."""
    sequences: Annotated[tuple[tuple[_Writer, Count], ...], Meta(max_length=_WRITERS_MAX)]
    """The first bytes of each device's id, with the sequence number of its newest head."""

    @classmethod
    def of(cls, heads: Sequence[Head], time: int, *, is_confirmed: bool) -> DayMark:
        """Describe a catalog by its heads, which must have been read before the time."""
        sequences = sorted(_sequences_of(heads).items())[:_WRITERS_MAX]
        return cls(time, is_confirmed, max((head.lamport for head in heads), default=0), tuple(sequences))

    @property
    def path(self) -> str:
        """The catalog path of the mark's note, which is the same for a whole day."""
        return f"{_FOLDER}{self.time // DAY_SECONDS:08}"


DISPUTE: Final = DayMark(0, is_confirmed=False, lamport=0, sequences=())
"""The mark that a host writes instead of the day's mark while the others do not confirm its clock."""


def read_marks(notes: Iterable[Note]) -> list[DayMark]:
    """Return the day marks among some notes, in the order in which they were written."""
    marks = []
    for note in sorted(notes, key=lambda note: (note.lamport, note.dot)):
        try:
            if note.mark == DAY_MARK:
                marks.append(decode(DayMark, note.content, size_max=_NOTE_SIZE_MAX, grows=True))
        except FormatError:
            # The owner may have stored a file at this path, and its attributes are notes too.
            continue
    return marks


def next_midnight(time: float) -> int:
    """Return the first midnight UTC after a Unix time."""
    return _last_midnight(time) + DAY_SECONDS


def _last_midnight(time: float) -> int:
    return int(time // DAY_SECONDS) * DAY_SECONDS


class Timeline:
    """The day marks of a catalog, from which the ages of its entries follow."""

    def __init__(self, marks: Sequence[DayMark], heads: Iterable[Head], now: float) -> None:
        """`marks` must be in the order in which they were written, and `heads` are those of the current catalog."""
        self.now = now
        self._written = marks
        self._marks: list[DayMark] = []
        self._begins = 0
        """The time before which no modification time is believed, even for the entries of the first mark."""
        self._doubted = set[int]()
        """The indexes of the marks before which a clock is known to have been wrong."""
        for mark in marks:
            self._add(mark)
        self._current = _sequences_of(heads)
        self._progress = defaultdict[bytes, list[tuple[int, int]]](list)
        """For each device, its sequence number in each mark that names it, with the index of that mark."""
        for index, mark in enumerate(self._marks):
            for writer, sequence in mark.sequences:
                earlier = self._progress[writer]
                earlier.append((max(sequence, earlier[-1][0]) if earlier else sequence, index))
        newest = {writer: progress[-1][0] for writer, progress in self._progress.items()} | self._current
        self._chains = [writer for writer, sequence in newest.items() if _is_in_chain(writer, sequence)]

    def _add(self, mark: DayMark) -> None:
        """Append a mark, unless its time shows that the clock was wrong. Leaving one out only makes entries younger."""
        last = self._marks[-1] if self._marks else None
        if not 0 < mark.time <= self.now + DAY_SECONDS or (last is not None and mark.time < last.time):
            self._doubted.add(len(self._marks))
            return
        if last and mark.time - last.time > STEP_SECONDS_MAX and not (last.is_confirmed and mark.is_confirmed):
            # So long a step is more likely the correction of a clock that was behind than real time.
            self._marks.clear()
            self._doubted.clear()
            self._begins = _last_midnight(mark.time)
        self._marks.append(mark)

    def for_heads(self, heads: Iterable[Head]) -> Timeline:
        """Return the timeline for a later state of the catalog, to which another computer may have added its head."""
        return Timeline(self._written, heads, self.now)

    @property
    def unmarked(self) -> int:
        """What `first_mark_with` returns for an entry that is newer than all marks."""
        return len(self._marks)

    @property
    def lacks_todays_mark(self) -> bool:
        return not self._marks or self._marks[-1].time < _last_midnight(self.now)

    @property
    def ends_with_dispute(self) -> bool:
        return bool(self._written) and self._written[-1] == DISPUTE

    def proven_time(self) -> int:
        """Return the time that has passed for a computer whose clock nobody confirms.

        As for the bin, it is the time that the clock showed a day earlier, so a clock that jumps ahead and is corrected
        within that day expires nothing.
        """
        return max((mark.time for mark in self._marks if mark.time <= self.now - UPKEEP_SECONDS), default=0)

    def next_proof(self) -> float:
        """Return the Unix time at which `proven_time` next advances, or at which the next mark is due."""
        pending = (mark.time + UPKEEP_SECONDS for mark in self._marks)
        return min([next_midnight(self.now), *(time for time in pending if time > self.now)])

    def first_mark_with(self, dot: Dot, lamport: int) -> int:
        """Return the index of the first mark that includes an entry; `unmarked` if none does."""
        in_chains = (writer for writer in self._chains if _is_in_chain(writer, dot.sequence))
        writer = next(in_chains, dot.device[:_WRITER_SIZE])
        progress = self._progress.get(writer, [])
        if (place := bisect_left(progress, (dot.sequence, 0))) < len(progress):
            return progress[place][1]
        if dot.sequence <= self._current.get(writer, -1):
            return self.unmarked
        # The writer's catalog was merged into another one, so only the Lamport time tells which marks include it.
        later = range(progress[-1][1] + 1 if progress else 0, len(self._marks))
        return next((index for index in later if self._marks[index].lamport >= lamport), self.unmarked)

    def after_days(self, days: int, first_mark: int, stamped: float, *, is_upload_time: bool) -> int:
        """Return the Unix time at which an entry has existed for some days, rounded up to midnight UTC as S3 does.

        `first_mark` comes from `first_mark_with`, and `stamped` is the time that the writer has recorded. That time
        shortens the wait only if it is meant as the time of the upload, and the marks do not contradict it.
        """
        is_marked = first_mark < self.unmarked
        latest = self._marks[first_mark].time if is_marked else next_midnight(self.now)
        earliest = _last_midnight(self._marks[first_mark - 1].time) if first_mark else self._begins
        if latest < stamped <= self.now:
            # A computer that was restored from a disk image has used the entry's sequence number a second time.
            start = next_midnight(stamped)
        elif is_upload_time and earliest <= stamped <= latest:
            start = next_midnight(stamped)
            # The writer's clock may have been behind, so only the mark is certain. But if no host has run for days, and
            # no clock is in doubt, waiting for the mark would keep the last uploads for all those days longer.
            if first_mark and (latest < start + DAY_SECONDS or first_mark in self._doubted):
                start = max(start, latest)
        else:
            start = next_midnight(latest)
        end = start + days * DAY_SECONDS
        return end if is_marked else max(end, next_midnight(self.now))


class Ages:
    """The ages of the versions and delete markers of one path."""

    def __init__(self, timeline: Timeline, view: PathView) -> None:
        self._timeline = timeline
        self._first_marks: dict[bytes, int] = {}
        """By the id of each version, the first mark with any of its entries: compaction or a longer retention
        records a version again."""
        self._ids_by_time = defaultdict[int, set[bytes]](set)
        for version in (*view.versions, *view.removed):
            identifier = stable_version_id(version, labels_of(version))
            first_mark = timeline.first_mark_with(version.dot, version.lamport)
            self._first_marks[identifier] = min(first_mark, self._first_marks.get(identifier, first_mark))
            self._ids_by_time[version.mtime_ns].add(identifier)

    def after_days(self, item: HistoryItem, days: int) -> int:
        """Return the Unix time at which one of the path's versions or delete markers has existed for some days."""
        if isinstance(item, Marker):
            first_mark, is_upload_time = self._timeline.first_mark_with(item.dot, item.lamport), True
        else:
            labels = labels_of(item)
            first_mark = self._first_marks[stable_version_id(item, labels)]
            # No two uploads have the same time, so another version with this time shows that one was restored.
            is_upload_time = bool(labels.md5) and len(self._ids_by_time[item.mtime_ns]) == 1
        return self._timeline.after_days(days, first_mark, item.mtime_ns // 10**9, is_upload_time=is_upload_time)


def _sequences_of(heads: Iterable[Head]) -> dict[bytes, int]:
    # The empty heads that close a forked history have the highest possible numbers.
    return dict(sorted((head.device[:_WRITER_SIZE], head.sequence) for head in heads if head.entries))


def _is_in_chain(writer: bytes, sequence: int) -> bool:
    """Whether a sequence number is one of those that a computer uses under a device id that it took after a fork."""
    return 0 < sequence - first_number(NodeId(writer)) < _CHAIN_LENGTH_MAX
