"""How much of the data directory's disk is kept free."""

from __future__ import annotations

from collections.abc import Collection
from enum import IntEnum
from typing import Final

_COUNTED_SIZE_MAX: Final = 100 * 10**9
"""A disk of more bytes than this keeps only as much free as a disk of this size."""
_FLOOR_SIZE: Final = 64 * 1024 * 1024


class Margin(IntEnum):
    """An amount of free space at which a node changes its behaviour, in percent of a disk of up to 100 GB."""

    ROOMY = 30
    """The percentage of free disk space at which a host stops handing data to emptier hosts."""
    CROWDED = 20
    """The percentage of free disk space below which a host with `offload_when_full` hands data to emptier hosts.

    This margin and `ROOMY` are percentages of the whole disk, however large. A node stops accepting copies when a
    twentieth of its capacity is left, and must have deleted its surplus copies by then.
    """
    TIGHT = 10
    """The percentage of free disk space below which `capsa doctor` warns, and the node fetches no optional data.

    A node that was full counts as full until more than this is free.
    """
    FULL = 5
    """The percentage of free disk space below which the store refuses new blocks."""
    LAST = 1
    """The percentage of free disk space that is reserved for the claims and releases (pins, unpins) of this owner.

    Below it, the store refuses even the claims and releases of other owners.
    """
    FLOOR = 0
    """The free space below which the store refuses even the metadata of a backup whose content goes to a target.

    It is not a percentage, but 64 MiB, or `LAST` on a small disk.
    """

    def size_on(self, disk_size: int) -> int:
        """Return this margin in bytes for a disk of `disk_size` bytes."""
        if self is Margin.FLOOR:
            return min(_FLOOR_SIZE, Margin.LAST.size_on(disk_size))
        if self >= Margin.CROWDED:
            return disk_size * self // 100
        return min(disk_size, _COUNTED_SIZE_MAX) * self // 100


def is_bin_filling_disk(binned_size: int, *, free: int, disk_size: int) -> bool:
    """Whether a disk is getting full, and its bin holds more bytes than can still be stored on it."""
    room = free - Margin.FULL.size_on(disk_size)
    return free < Margin.ROOMY.size_on(disk_size) and binned_size >= max(room, Margin.LAST.size_on(disk_size), 1)


def room_for_files(rooms: Collection[int], copies: int) -> int:
    """Return how many bytes fit onto hosts with the given free bytes, if each byte is on `copies` different hosts.

    A host cannot take more than one copy of everything, so the space of a much emptier host counts only in part.
    """
    ascending = sorted(rooms)
    # Without the `n` emptiest hosts, the others must hold all but `n` of the copies.
    return min(sum(ascending[: max(0, len(ascending) - n)]) // (copies - n) for n in range(copies))
