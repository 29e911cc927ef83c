"""Add up how much of each pack is still needed, and choose the packs that are worth rewriting."""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections import Counter
from collections.abc import Container, Hashable, Iterable, Mapping
from math import inf
from typing import Any, Final

from msgspec import Struct

from capsa.core.files.pages import Shape
from capsa.core.ids import BlockId

_ALIVE_PERCENT_MAX: Final = 50
"""The percentage of live data below which compaction rewrites a pack.

Over a year, this gives a disk usage of 1.4 times the live data, for 0.85 times more traffic.
"""
_FILLER_PERCENT: Final = 4
_SHORT_PACKS: Final = 2
"""The number of partly filled packs that a rewrite leaves: one with files, and one with folders."""


class SavedUse[Series: Hashable](Struct, frozen=True, array_like=True):
    """A serializable record of which blobs in one pack are still needed, from which compaction is planned."""

    pack: BlockId
    size: int
    pinned: bool
    series: tuple[Series, ...]
    offsets: bytes
    """The offset of each needed blob within the pack, as an array of this machine's unsigned integers."""
    sizes: bytes
    """The stored size of each needed blob in the pack, as an array of this machine's unsigned integers."""


class PackUse:
    """Tracks which pieces of one pack are still needed, and by which series of snapshots."""

    __slots__ = ("_offsets", "_sizes", "alive", "pinned", "series", "size")

    def __init__(self, size: int) -> None:
        self.size = size
        self.alive = 0
        """The number of bytes in the pack that are still needed."""
        self.pinned = False
        """Whether something that cannot be moved needs the pack, so that rewriting it would free nothing."""
        self.series: tuple[Hashable, ...] = ()
        self._offsets = array("I")
        self._sizes = array("I")

    @property
    def pieces(self) -> int:
        return len(self._offsets)

    @property
    def is_sparse(self) -> bool:
        """Whether so little of the pack is still needed that compaction should rewrite it."""
        return 100 * self.alive < _ALIVE_PERCENT_MAX * self.size

    def add_piece(self, offset: int, stored: int) -> bool:
        """Count the blob of `stored` bytes at `offset` in the pack as needed; return False if it already was."""
        place = bisect_left(self._offsets, offset)
        if place < len(self._offsets) and self._offsets[place] == offset:
            return False
        self._offsets.insert(place, offset)
        self._sizes.insert(place, stored)
        self.alive = min(self.size, self.alive + stored)
        return True

    def save(self, pack: BlockId) -> SavedUse[Any]:
        return SavedUse(pack, self.size, self.pinned, self.series, self._offsets.tobytes(), self._sizes.tobytes())

    def add_user(self, series: Hashable | None, *, movable: bool) -> None:
        """Record who needs data in this pack: a series of snapshots, or the current files if `series` is None.

        If that data is not `movable` to another pack, compaction will not rewrite this pack.
        """
        self.pinned |= not movable
        if series is not None and series not in self.series:
            self.series += (series,)


class Rewrite(Struct, frozen=True):
    """A compaction plan: the packs to rewrite, the bytes moved and freed, and the affected snapshot series."""

    packs: frozenset[BlockId] = frozenset()
    moved: int = 0
    freed: int = 0
    series: frozenset[Hashable] = frozenset()
    is_all: bool = True
    """Whether the plan includes every pack worth rewriting, rather than stopping at the budget."""
    erases: bool = False
    """Whether the plan includes a pack with a removed shared file, which is worth it even if it frees no space."""


class Footprint(Struct, frozen=True):
    """A file version's stored size and its packs, for estimating pack usage without reading the file's chunk list."""

    path: str
    stored: int
    """The total stored size of the version's chunks and pages, in bytes."""
    packs: Mapping[BlockId, int]
    """The size of each pack that the version's claim covers."""


def estimate_use(footprints: Iterable[Footprint]) -> Counter[BlockId]:
    """Estimate the needed bytes of each pack: a version uses its packs evenly, and versions of one file overlap."""
    by_file, by_pack = Counter[tuple[str, BlockId]](), Counter[BlockId]()
    for one in footprints:
        total = sum(one.packs.values())
        for pack, size in one.packs.items():
            by_file[one.path, pack] = max(by_file[one.path, pack], one.stored * size // total)
    for (_, pack), estimate in by_file.items():
        by_pack[pack] += estimate
    return by_pack


class PackUsage:
    """Adds up the live data in each of an owner's packs, to choose the packs that compaction rewrites."""

    def __init__(self, exposing: Container[BlockId] = ()) -> None:
        """`exposing` are the packs in which a shared cap reads a removed file. They are rewritten however full."""
        self._exposing = exposing
        self.packs: dict[BlockId, PackUse] = {}
        self.pieces = 0

    def add(self, pack: BlockId, size: int, offset: int, stored: int) -> PackUse:
        """Record that the blob at `offset` in a pack is still needed, and return that pack's usage.

        `size` is the size of the pack, and `stored` is the size of the blob within it, both in bytes.
        """
        use = self.packs.get(pack) or self.packs.setdefault(pack, PackUse(size))
        self.pieces += use.add_piece(offset, stored)
        return use

    def save(self) -> list[SavedUse[Any]]:
        """Return the usage of each pack in a form that can be encoded. Estimated bytes are left out."""
        return [use.save(pack) for pack, use in self.packs.items()]

    def add_saved(self, uses: Iterable[SavedUse[Any]]) -> None:
        """Add saved records of which blobs in each pack are still needed. A blob that is already known counts once."""
        for saved in uses:
            use = self.packs.setdefault(saved.pack, PackUse(saved.size))
            self.pieces += sum(map(use.add_piece, array("I", saved.offsets), array("I", saved.sizes), strict=False))
            for series in (None, *saved.series):
                use.add_user(series, movable=not saved.pinned)

    def may_be_sparse(self, pack: BlockId, size: int, estimate: int) -> bool:
        """Whether compaction would rewrite a pack of `size` bytes even if `estimate` more of its bytes were in use."""
        use = self.packs.get(pack) or PackUse(size)
        return not use.pinned and (pack in self._exposing or 100 * (use.alive + estimate) < _ALIVE_PERCENT_MAX * size)

    def add_estimate(self, pack: BlockId, size: int, estimate: int) -> None:
        """Count bytes whose positions in a pack are unknown. Such a pack cannot be rewritten."""
        use = self.packs.setdefault(pack, PackUse(size))
        use.alive, use.pinned = min(size, use.alive + estimate), True

    def choose(self, moved_max: int, shape: Shape, pieces_max: float = inf) -> Rewrite:
        """Plan to rewrite the emptiest packs, within limits on the bytes and pieces to move.

        The plan is empty if it would neither free space nor erase a shared file.
        """
        sparse = [one for one in self.packs.items() if one[1].is_sparse or one[0] in self._exposing]
        chosen: dict[BlockId, PackUse] = {}
        moved, pieces, is_all = 0, 0, True
        for pack, use in sorted(sparse, key=lambda one: one[1].alive / one[1].size):
            if use.pinned:
                continue
            if moved + use.alive <= moved_max and pieces + use.pieces <= pieces_max:
                chosen[pack], moved, pieces = use, moved + use.alive, pieces + use.pieces
            else:
                is_all = False
        taken = moved + moved * _FILLER_PERCENT // 100 + _SHORT_PACKS * shape.pack_size_min
        freed = max(0, sum(use.size for use in chosen.values()) - taken)
        erases = any(pack in self._exposing for pack in chosen)
        if not (freed or erases):
            return Rewrite()
        series = frozenset(one for use in chosen.values() for one in use.series)
        return Rewrite(frozenset(chosen), moved, freed, series, is_all, erases)
