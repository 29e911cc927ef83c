"""How much of the data directory's disk is kept free."""

from __future__ import annotations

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
