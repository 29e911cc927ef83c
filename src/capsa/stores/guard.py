"""Check that the store's files are still where a restart will look for them, before the store confirms anything.

If the index or the folder is gone, the store confirms and changes nothing until they are back or it is reopened. If a
single segment is missing or truncated, its lost blocks are marked as damaged, as at startup, and the store continues.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Mapping

import apsw

from capsa.core.control.status import MISPLACED
from capsa.core.store.segments import SEGMENT_HEADER_SIZE
from capsa.errors import NoSpaceError, OverstrainedError
from capsa.stores.disk import Disk, file_status
from capsa.stores.index import Index, SegmentState
from capsa.stores.log import SegmentLog, segment_name, segment_numbers
from capsa.stores.pins import PinnedFiles
from capsa.stores.tables.queries import Queries

_log = logging.getLogger(__name__)


class FileGuard:
    """Detects files of an open store that were deleted, moved, replaced or truncated."""

    def __init__(self, disk: Disk, folder: str, log: SegmentLog, index: Index, pins: PinnedFiles) -> None:
        self._disk = disk
        self._folder = folder
        self._log = log
        self._index = index
        self._pins = pins
        self._folder_status = file_status(disk, folder)
        self.taken_out: deque[int] = deque()
        """The numbers of the segments that were found lost, and whose open files the store has yet to close."""

    def check_pins(self) -> None:
        """Raise `DiskError` if the index, or another essential file, was deleted, moved or replaced. Thread-safe."""
        self._pins.check()

    def unlisted(self, index: Queries) -> dict[int, int]:
        """Return the indexed segment files that are missing from the store's folder, as sizes by segment number.

        Any thread may call this.
        """
        loads = index.loads()
        listed = set(segment_numbers(self._disk, self._folder))
        return {load.number: load.size for load in loads if load.number not in listed}

    def lost(self, needed: Mapping[int, int]) -> dict[int, int]:
        """Return the segments whose files are missing or truncated, each with the number of bytes that remain.

        `needed` maps segment numbers to the sizes that they must have. The active segment is always checked. Any thread
        may call this, but the result is only certain on the disk thread, because compaction removes files. Raises
        `DiskError` if the index is no longer in its place.
        """
        self._pins.check()
        try:
            left = {number: self._size_of(number, size) for number, size in needed.items()}
            lost = {number: size for number, size in left.items() if size < needed[number]}
            return lost | self._log.lost()
        except OSError as error:
            raise OverstrainedError(f"The store's files cannot be found ({error}).", "Check the disk.") from error

    def _size_of(self, number: int, assumed: int) -> int:
        status = file_status(self._disk, segment_name(self._folder, number))
        if status is None:
            return 0
        return assumed if status.size is None else status.size

    def check(self, needed: Mapping[int, int]) -> None:
        """Mark the blocks of missing or truncated segment files as damaged.

        Runs on the disk thread, between batches.

        `needed` maps segment numbers to the sizes that they must have. Raises `DiskError` if the store's index or
        folder is gone, so that it must not confirm any write.
        """
        lost = self.lost(needed)
        if not lost:
            return
        # The folder is only checked after a loss. It is not kept open, so its identity may also change harmlessly.
        if self._folder_status is not None:
            self._pins.pin(self._folder, self._folder_status.identity)
            self._pins.check()
        for state in self._index.segments():
            if state.number in lost and lost[state.number] < state.frontier:
                self._record_lost_segment(state, lost[state.number])

    def _record_lost_segment(self, state: SegmentState, left: int) -> None:
        left = left if left > SEGMENT_HEADER_SIZE else 0
        try:
            self._index.cut(state.number, left)
            self._log.give_up(state.number)
            if left:
                self._index.commit([], [SegmentState(state.number, state.secret, left, sealed=True)])
        except apsw.FullError as error:
            raise NoSpaceError("The disk is full.", "Free some space on it.") from error
        self.taken_out.append(state.number)
        _log.warning("%s %s: its blocks count as damaged", segment_name(self._folder, state.number), MISPLACED)
