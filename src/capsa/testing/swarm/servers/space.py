"""The oracle for the space that a host takes after months of writes and deletions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.core.control.status import Status
from capsa.testing.swarm.servers.cluster import SEGMENT_SIZE, Servers
from capsa.testing.swarm.violations import Invariant, violated

_MONTHS_IN_BIN: Final = 3
"""For how many months a write may take space: until it is deleted, then in the bin, and then until a collection."""
_PADDING: Final = 1.15
_BYTES_PER_ENTRY: Final = 250
"""What a catalog entry may take for ever."""
_BYTES_PER_WRITE: Final = 8_000
"""What the catalog pages that one write and its deletion replace may take in the bin."""
_RECORD_BYTES_PER_WRITE: Final = 1_000
"""What the releases of one write and its deletion may take in the log for ever."""


class SpaceOracle:
    """Bounds the bytes in each host's blocks, and in its segment files. A host needs at most one copy of anything."""

    def __init__(self, servers: Servers) -> None:
        self._servers = servers
        self._written_in_month = [0]
        self._excused = Counter(dict.fromkeys(servers.homes, _MONTHS_IN_BIN))
        """For how many more months a host may still have older data, because it could not delete that in time."""

    def note_write(self, size: int) -> None:
        """Record a write of this month."""
        self._written_in_month[-1] += int(size * _PADDING) + _BYTES_PER_WRITE

    def note_absence(self, *homes: str) -> None:
        """Record that hosts cannot delete in this month, for example because they are off or have wrong clocks."""
        for home in homes:
            self._excused[home] = _MONTHS_IN_BIN

    async def end_month(self) -> None:
        """Check the hosts that have been able to delete for long enough, and begin the next month."""
        for home in self._servers.homes:
            self._excused[home] = self._excused[home] - 1 if home in self._servers.running else _MONTHS_IN_BIN
        await self.check(home for home in self._servers.running if self._excused[home] < 0)
        self._written_in_month.append(0)

    async def check(self, homes: Iterable[str]) -> None:
        """Raise a `ViolationError` if one of these hosts takes more space than its data explains."""
        for home in homes:
            stored, needed, entries = await self._servers.command(home, _measure)
            allowed = needed + sum(self._written_in_month[-_MONTHS_IN_BIN - 1 :])
            disk = self._servers.host(home).disk
            in_files = sum(len(disk.content(f"store/segments/{name}")) for name in disk.names("store/segments"))
            if stored > allowed:
                violated(Invariant.SPACE_FOLLOWS_DATA, f"{home} stores {stored:,} bytes, and needs at most {allowed:,}")
            # Compaction leaves segments that are half live, and the newest one.
            if in_files > 2 * (stored + entries * _RECORD_BYTES_PER_WRITE) + SEGMENT_SIZE:
                violated(Invariant.SPACE_FOLLOWS_DATA, f"{home} takes {in_files:,} bytes for {stored:,} in blocks")


async def _measure(connection: CommandContext) -> tuple[int, int, int]:
    """Return the bytes in a host's blocks, those that the versions and the catalog need, and the catalog's entries."""
    contents = await connection.contents()
    sizes = [version.size async for view in contents.scan() for version in view.versions]
    needed = int(sum(sizes) * _PADDING) + (contents.entries + len(sizes)) * _BYTES_PER_ENTRY
    return (await connection.link.ask(Status())).size_bytes, needed, contents.entries
