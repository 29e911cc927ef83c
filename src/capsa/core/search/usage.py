"""Add up the numbers and sizes of stored files by folder, like `du`, from the search index."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.files.names import SEPARATOR
from capsa.core.files.restore_paths import Selection
from capsa.core.search.lines import HIDDEN, ID_PART, REMOVED, UNKNOWN, Part

DISTINCT_MAX: Final = 100_000
"""The maximum number of content hashes that are tracked to count duplicates once.

Beyond this, a sample is tracked, and the total is off by about 1 %.
"""

Name: TypeAlias = tuple[bytes, int, int]
"""The id of a file version in the search index: its device, sequence number and index."""


class FolderUsage(Struct):
    """The numbers and sizes of the files that are stored in a folder and its subfolders."""

    files: int = 0
    versions: int = 0
    size: int = 0
    """The bytes of the current versions."""
    older: int = 0
    """The bytes of the earlier versions that are not removed."""
    snapshots: int = 0
    """The bytes of the removed versions that only snapshots contain."""


class DistinctSize:
    """Estimates the deduplicated size of many files in bounded memory, by sampling them in proportion to size."""

    def __init__(self, most: int = DISTINCT_MAX) -> None:
        self._most = most
        self._step = 1
        """The sampling threshold in bytes.

        Larger files are all tracked, and each sampled smaller file counts as this.
        """
        self._sizes: dict[bytes, int] = {}

    @property
    def exact(self) -> bool:
        """Whether the total is exact, because no sampling was needed."""
        return self._step == 1

    @property
    def size(self) -> int:
        """Return the total size in bytes, with equal contents counted once."""
        return sum(self._sizes.values() if self.exact else (max(size, self._step) for size in self._sizes.values()))

    def add(self, content: bytes, size: int) -> None:
        """Add a file, given its size and eight bytes of its content's hash."""
        if self._keeps(content, size):
            self._sizes[content] = size
            while len(self._sizes) > self._most:
                self._step = max(2 * self._step, sum(self._sizes.values()) // self._most)
                self._sizes = {one: size for one, size in self._sizes.items() if self._keeps(one, size)}

    def _keeps(self, content: bytes, size: int) -> bool:
        return size >= self._step or int.from_bytes(content, "big") * self._step < size << 64


class Usage:
    """Adds up disk usage by folder from the parts of the search index, like `du`.

    `folders` has the totals down to the given depth. The selected folder itself has the empty name.
    """

    def __init__(self, selection: Selection, depth: int, device: bytes) -> None:
        """Start with empty totals. `device` is this computer, which has local copies of the files that it stored."""
        self.folders = {"": FolderUsage()}
        self.here = DistinctSize()
        self.elsewhere = DistinctSize()
        """The total size of the copies that other nodes should store."""
        self.removed: dict[str, dict[Name, int]] = {}
        """The sizes of each path's removed versions, which snapshots may still contain."""
        self._selection = selection
        self._start = len(selection.prefix)
        self._depth = depth
        self._device = device[:ID_PART]

    def add(self, part: Part) -> None:
        """Add the selected files in one part of the search index to the totals."""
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
        """Add the totals of the files directly in one folder to that folder and to its parents."""
        for place in self._places(folder or ""):
            place.files += sums.files
            place.versions += sums.versions
            place.size += sums.size
            place.older += sums.older

    def add_shown(self, path: str, size: int) -> None:
        """Add the size of a removed version that a snapshot still contains to its folders' totals."""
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
