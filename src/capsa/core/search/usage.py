"""Add up what is stored in folders, from the lines of the index."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.files.names import SEPARATOR
from capsa.core.files.restore_paths import Selection
from capsa.core.search.lines import HIDDEN, ID_PART, REMOVED, UNKNOWN, Part

DISTINCT_MAX: Final = 100_000
"""Contents that are remembered to count equal ones once. Of more, a sample is: the sum is then off by about 1 %."""

Name: TypeAlias = tuple[bytes, int, int]
"""What names a version: its device, sequence and number, as a `Row` has them."""


class FolderUsage(Struct):
    """What is stored in a folder, with all below: bytes of the current versions, of older ones that are not removed,
    and of removed ones that only snapshots show."""

    files: int = 0
    versions: int = 0
    size: int = 0
    older: int = 0
    snapshots: int = 0


class DistinctSize:
    """Sums up sizes, equal contents once, in a bounded memory: the larger a content, the likelier it is remembered."""

    def __init__(self, most: int = DISTINCT_MAX) -> None:
        self._most = most
        self._step = 1
        """Contents of this size or more are all remembered, and smaller ones stand for so many bytes."""
        self._sizes: dict[bytes, int] = {}

    @property
    def exact(self) -> bool:
        """Whether all contents are remembered."""
        return self._step == 1

    @property
    def size(self) -> int:
        """Return the sum."""
        return sum(self._sizes.values() if self.exact else (max(size, self._step) for size in self._sizes.values()))

    def add(self, content: bytes, size: int) -> None:
        """Add a content by a random name of eight bytes."""
        if self._keeps(content, size):
            self._sizes[content] = size
            while len(self._sizes) > self._most:
                self._step = max(2 * self._step, sum(self._sizes.values()) // self._most)
                self._sizes = {one: size for one, size in self._sizes.items() if self._keeps(one, size)}

    def _keeps(self, content: bytes, size: int) -> bool:
        return size >= self._step or int.from_bytes(content, "big") * self._step < size << 64


class Usage:
    """Adds up part after part; `folders` go `depth` levels down from the selected one, whose own name is empty."""

    def __init__(self, selection: Selection, depth: int, device: bytes) -> None:
        """`device` is the one that has what it stored itself."""
        self.folders = {"": FolderUsage()}
        self.here = DistinctSize()
        self.elsewhere = DistinctSize()
        """The copies that other nodes shall have."""
        self.removed: dict[str, dict[Name, int]] = {}
        """The removed versions of each key, and their sizes: snapshots may show them."""
        self._selection = selection
        self._start = len(selection.prefix)
        self._depth = depth
        self._device = device[:ID_PART]

    def add(self, part: Part) -> None:
        """Add the lines of a part, as far as they are selected."""
        prefix, alone, start = self._selection.prefix, self._selection.path, self._start
        path, folder, selected, sums = "", None, False, FolderUsage()
        for text, row in zip(part.text.split("\n"), part.all_rows(), strict=True):
            state, _, copies, _, size, _, content, _, device, sequence, number = row
            if text:
                path, selected = text, text.startswith(prefix) or text == alone
                if selected and (folder is None or not path.startswith(folder) or SEPARATOR in path[len(folder) :]):
                    self._add_sums(folder, sums)
                    folder, sums = path[: path.rfind(SEPARATOR, start) + 1], FolderUsage()
            if not selected or state & UNKNOWN:
                continue
            if state & REMOVED:
                self.removed.setdefault(path, {})[device, sequence, number] = size
                continue
            if own := device == self._device:
                self.here.add(content, size)
            self.elsewhere.add(content, size * (copies + (not own)))
            sums.versions += 1
            if text and state != HIDDEN:
                sums.files += 1
                sums.size += size
            else:
                sums.older += size
        self._add_sums(folder, sums)

    def _add_sums(self, folder: str | None, sums: FolderUsage) -> None:
        """Add what lies directly in one folder to that and to those above it."""
        for place in self._places(folder or ""):
            place.files += sums.files
            place.versions += sums.versions
            place.size += sums.size
            place.older += sums.older

    def add_shown(self, path: str, size: int) -> None:
        """Add a removed version that a snapshot shows."""
        for place in self._places(path):
            place.snapshots += size

    def _places(self, path: str) -> Iterator[FolderUsage]:
        yield self.folders[""]
        end = self._start
        for _ in range(self._depth):
            end = path.find(SEPARATOR, end) + 1
            if not end:
                return
            yield self.folders.setdefault(path[:end], FolderUsage())
