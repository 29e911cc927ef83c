"""Count the sectors of a target that parity has corrected, each one once however often it is read."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

UNREPAIRED_MAX: Final = 1024
"""How many damaged files are remembered. On a disk with more of them, a sector can be counted a second time."""


class DamagedFile(Struct, frozen=True, array_like=True):
    """A file on a target whose bad sectors parity has corrected in memory, but that has not been rewritten yet."""

    path: str
    """The file's path, relative to the target's folder."""
    sectors: tuple[int, ...]
    """The numbers of its bad sectors of 4 KiB, in ascending order."""


class Corrections(Struct, frozen=True, array_like=True):
    """The record of the bad sectors that this computer has corrected with parity on one target."""

    sectors: int = 0
    """How many bad sectors were found since the target was added."""
    acknowledged: int = 0
    """How many of the bad sectors the owner has acknowledged."""
    unrepaired: tuple[DamagedFile, ...] = ()
    """The files that have not been rewritten yet, in the order of their last new damage."""

    def with_damage(self, path: str, sectors: Collection[int]) -> Corrections:
        """Return the record after a read has corrected some sectors of a file."""
        known = {sector for one in self.unrepaired if one.path == path for sector in one.sectors}
        if not (new := set(sectors) - known):
            return self
        files = (*self.without([path]).unrepaired, DamagedFile(path, tuple(sorted(known | new))))
        return replace(self, sectors=self.sectors + len(new), unrepaired=files[-UNREPAIRED_MAX:])

    def without(self, paths: Collection[str]) -> Corrections:
        """Return the record after some files were rewritten or deleted. Later damage to these files is new damage."""
        return replace(self, unrepaired=tuple(one for one in self.unrepaired if one.path not in paths))

    def acknowledging(self, sectors: int) -> Corrections:
        """Return the record after the owner has acknowledged the first `sectors`, but none that were found later."""
        return replace(self, acknowledged=max(self.acknowledged, min(sectors, self.sectors)))
