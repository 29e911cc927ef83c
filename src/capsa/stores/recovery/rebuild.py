"""Rebuild a store's index from its segments, while no process has the store open."""

from __future__ import annotations

from msgspec import Struct

from capsa.runtime import Entropy
from capsa.stores.disk import Disk
from capsa.stores.log import SEGMENT_SIZE, SegmentLog, segment_name, segment_numbers
from capsa.stores.recovery.startup import Progress, open_error, open_index, open_store, remove_index
from capsa.stores.tables.schema import ERRORS


class Rebuilt(Struct, frozen=True):
    """The numbers of segments, blocks and claims that a store has after its index was rebuilt."""

    segments: int
    blocks: int
    claims: int
    damaged: int
    """The number of blocks that were once stored, but are damaged or lost."""


def segments_size(disk: Disk, folder: str = "store") -> int:
    """Return the total size in bytes of the segment files that can be opened."""
    size = 0
    for number in segment_numbers(disk, f"{folder}/segments"):
        try:
            file = disk.open(segment_name(f"{folder}/segments", number))
        except OSError:
            continue
        size += file.size()
        file.close()
    return size


def rebuild(disk: Disk, entropy: Entropy, progress: Progress = lambda size: None, folder: str = "store") -> Rebuilt:
    """Rebuild the index from the segments. If this ends early, the next opening of the store continues.

    Raises `HomeError`, and the index stays, if a newer capsa wrote it; `NoSpaceError`, `DiskError`.
    """
    index_name, segments = f"{folder}/index.db", f"{folder}/segments"
    try:
        disk.make_folder(segments)
        open_index(disk, index_name).close()
        remove_index(disk, index_name)
        disk.sync_folder(folder)
        log = SegmentLog(disk, segments, entropy, SEGMENT_SIZE)
        index = open_store(disk, index_name, segments, log, SEGMENT_SIZE, progress)
        try:
            stats = index.stats(None)
            return Rebuilt(len(index.segments()), stats.blocks, stats.claims, len(index.damaged()))
        finally:
            log.close()
            index.close()
    except (OSError, *ERRORS) as error:
        raise open_error(error) from error
