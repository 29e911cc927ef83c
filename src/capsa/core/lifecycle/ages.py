"""Tell since when a catalog entry exists, whatever the clock of its writer showed.

The modification time of a version cannot give its age: a restored or moved version keeps that time, a command stores
the time of the local file, and the writer's clock may have been behind. So ages follow from the marks in the catalog
(`capsa.core.lifecycle.marks`).
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable
from typing import Final, NamedTuple

from capsa.core.catalog.chains import first_number
from capsa.core.catalog.entries import Dot
from capsa.core.catalog.heads import Head
from capsa.core.catalog.histories import HistoryItem
from capsa.core.catalog.labels import labels_of, stable_version_id
from capsa.core.catalog.removals import Marker
from capsa.core.catalog.view import PathView
from capsa.core.ids import NodeId
from capsa.core.lifecycle.marks import (
    DAY_SECONDS,
    DayMark,
    Mark,
    MergeMark,
    StartMark,
    sequences_of,
    writer_of,
)
from capsa.core.store.collection import STEP_SECONDS_MAX, UPKEEP_SECONDS

_CHAIN_LENGTH_MAX: Final = 2**32
"""More heads than a computer ever signs under one device id."""


def next_midnight(time: float) -> int:
    """Return the first midnight UTC after a Unix time."""
    return _last_midnight(time) + DAY_SECONDS


def _last_midnight(time: float) -> int:
    return int(time // DAY_SECONDS) * DAY_SECONDS


class Arrival(NamedTuple):
    """The position of a catalog entry among the marks, from which its age follows. Older entries sort first."""

    first_mark: int
    """The index of the first day mark that certainly includes the entry; `Timeline.unmarked` if none does."""
    follows_rules: bool = True
    """False if the entry certainly existed when a lifecycle rule was set while no bucket had one."""


class Timeline:
    """The day marks of a catalog, from which the ages of its entries follow."""

    def __init__(self, marks: Iterable[Mark], heads: Iterable[Head], now: float) -> None:
        """`marks` must be in the order in which they were written, and `heads` are those of the current catalog."""
        self.now = now
        self._marks: list[DayMark] = []
        self._begins = 0
        """The time before which no modification time is believed, even for the entries of the first mark."""
        self._start = StartMark(-1, ())
        """The newest start mark, which names the entries that are older than all current lifecycle rules."""
        self._progress = defaultdict[bytes, list[tuple[int, int]]](list)
        """For each device, its sequence number in each mark that names it, with the index of the day mark."""
        self._after_fork: dict[bytes, int] = {}
        """For each device whose catalog has forked, the index of the first day mark after the last merge."""
        for mark in marks:
            self._add(mark)
        self._current = sequences_of(heads)
        newest = {writer: progress[-1][0] for writer, progress in self._progress.items()} | self._current
        self._chains = [writer for writer, sequence in newest.items() if _is_in_chain(writer, sequence)]

    def _add(self, mark: Mark) -> None:
        match mark:
            case DayMark():
                self._add_day(mark)
            case MergeMark():
                self._note_progress(mark.writer, mark.sequence)
                if mark.is_fork:
                    self._after_fork[mark.writer] = self.unmarked
            case StartMark():
                self._start = mark

    def _add_day(self, mark: DayMark) -> None:
        """Append a mark, unless its time shows that the clock was wrong. Leaving one out only makes entries younger."""
        last = self._marks[-1] if self._marks else None
        if mark.time > self.now + DAY_SECONDS or (last is not None and mark.time < last.time):
            return
        if last and mark.time - last.time > STEP_SECONDS_MAX and not (last.is_confirmed and mark.is_confirmed):
            # So long a step is more likely the correction of a clock that was behind than real time.
            for earlier in (self._marks, self._progress, self._after_fork):
                earlier.clear()
            self._begins = _last_midnight(mark.time)
        for writer, sequence in mark.sequences:
            self._note_progress(writer, sequence)
        self._marks.append(mark)

    def _note_progress(self, writer: bytes, sequence: int) -> None:
        """Record that the next day mark includes a device's entries up to a sequence number."""
        earlier = self._progress[writer]
        earlier.append((max(sequence, earlier[-1][0]) if earlier else sequence, self.unmarked))

    @property
    def unmarked(self) -> int:
        """The number of day marks. It is the `Arrival.first_mark` of an entry that no day mark includes yet."""
        return len(self._marks)

    @property
    def lacks_todays_mark(self) -> bool:
        return not self._marks or self._marks[-1].time < _last_midnight(self.now)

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

    def arrival_of(self, dot: Dot, lamport: int) -> Arrival:
        """Return the position among the marks of the entry with this dot and Lamport time."""
        in_chains = (writer for writer in self._chains if _is_in_chain(writer, dot.sequence))
        writer = next(in_chains, writer_of(dot.device))
        follows_rules = not self._precedes_rules(writer, dot, lamport)
        return Arrival(self._first_mark_with(writer, dot, lamport), follows_rules)

    def _precedes_rules(self, writer: bytes, dot: Dot, lamport: int) -> bool:
        if lamport > self._start.lamport or writer in self._after_fork:
            return False
        if (sequence := dict(self._start.sequences).get(writer)) is not None:
            return dot.sequence <= sequence
        # A device that no head and no mark names was merged into another before the marks began.
        return writer not in self._current and writer not in self._progress

    def _first_mark_with(self, writer: bytes, dot: Dot, lamport: int) -> int:
        progress = self._progress.get(writer, [])
        if (place := bisect_left(progress, (dot.sequence, 0))) < len(progress):
            # Both branches of a fork use the same sequence numbers, and the earlier marks have seen only one of them.
            return max(progress[place][1], self._after_fork.get(writer, 0))
        if dot.sequence <= self._current.get(writer, -1):
            return self.unmarked
        # The entry was merged before the marks began, or got a new id when a fork was merged.
        later = range(max([progress[-1][1] if progress else 0, *self._after_fork.values()]), self.unmarked)
        return next((index for index in later if self._marks[index].lamport >= lamport), self.unmarked)

    def after_days(self, days: int, arrival: Arrival, stamped: float, *, is_upload_time: bool) -> int:
        """Return the Unix time at which an entry has existed for some days, rounded up to midnight UTC as S3 does.

        `stamped` is the time that the writer has recorded. That time shortens the wait only if it is meant as the time
        of the upload, and the marks do not contradict it.
        """
        first_mark = arrival.first_mark
        is_marked = first_mark < self.unmarked
        latest = self._marks[first_mark].time if is_marked else next_midnight(self.now)
        earliest = _last_midnight(self._marks[first_mark - 1].time) if first_mark else self._begins
        if latest < stamped <= self.now:
            # A computer that was restored from a disk image has used the entry's sequence number a second time.
            start = next_midnight(stamped)
        elif not (is_upload_time and earliest <= stamped <= latest):
            start = next_midnight(latest)
        elif not arrival.follows_rules:
            # As in S3, a new rule applies to the existing objects by the times that their listing shows.
            start = next_midnight(stamped)
        else:
            # The writer's clock may have been behind, so only the mark is certain.
            start = max(next_midnight(stamped), latest)
        end = start + days * DAY_SECONDS
        return end if is_marked else max(end, next_midnight(self.now))


class Ages:
    """The ages of the versions and delete markers of one path."""

    def __init__(self, timeline: Timeline, view: PathView) -> None:
        self._timeline = timeline
        self._arrivals: dict[bytes, Arrival] = {}
        """By the id of each version, the earliest arrival of its entries: compaction or a longer retention records a
        version again."""
        self._ids_by_time = defaultdict[int, set[bytes]](set)
        for version in (*view.versions, *view.removed):
            identifier = stable_version_id(version, labels_of(version))
            arrival = timeline.arrival_of(version.dot, version.lamport)
            self._arrivals[identifier] = min(arrival, self._arrivals.get(identifier, arrival))
            self._ids_by_time[version.mtime_ns].add(identifier)

    def after_days(self, item: HistoryItem, days: int) -> int:
        """Return the Unix time at which one of the path's versions or delete markers has existed for some days."""
        if isinstance(item, Marker):
            arrival, is_upload_time = self._timeline.arrival_of(item.dot, item.lamport), True
        else:
            labels = labels_of(item)
            arrival = self._arrivals[stable_version_id(item, labels)]
            # No two uploads have the same time, so another version with this time shows that one was restored.
            is_upload_time = bool(labels.md5) and len(self._ids_by_time[item.mtime_ns]) == 1
        return self._timeline.after_days(days, arrival, item.mtime_ns // 10**9, is_upload_time=is_upload_time)


def _is_in_chain(writer: bytes, sequence: int) -> bool:
    """Whether a sequence number is one of those that a computer uses under a device id that it took after a fork."""
    return 0 < sequence - first_number(NodeId(writer)) < _CHAIN_LENGTH_MAX
