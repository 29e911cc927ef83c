"""The data of a simulated disk: file contents, folder entries, and the changes of both that are not synced.

A file is a number here; folders give it names. `Files` is a whole tree at one moment; forks share what they do not
change.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, TypeAlias

from blake3 import blake3

SECTOR_SIZE: Final = 512
"""Bytes that a disk writes at once: larger writes may be torn between sectors."""


@dataclass(frozen=True, slots=True)
class Write:
    """Bytes written at an offset of a file. An empty write, as for allocating, extends the file up to there."""

    file: int
    offset: int
    data: bytes

    def apply(self, files: Files) -> None:
        """Apply this write to a file tree."""
        content = files.content(self.file).mutable()
        end = self.offset + len(self.data)
        if len(content) < end:
            content.extend(bytes(end - len(content)))
        content[self.offset : end] = self.data

    def sectors(self) -> Iterator[Write]:
        """Split this write at sector boundaries, into the parts that a disk writes atomically."""
        start = self.offset
        while start < self.offset + len(self.data):
            end = min((start // SECTOR_SIZE + 1) * SECTOR_SIZE, self.offset + len(self.data))
            yield Write(self.file, start, self.data[start - self.offset : end - self.offset])
            start = end


@dataclass(frozen=True, slots=True)
class Resize:
    """A file is cut, or extended with zeros, to a size in bytes."""

    file: int
    size: int

    def apply(self, files: Files) -> None:
        """Apply this change of size to a file tree."""
        content = files.content(self.file).mutable()
        del content[self.size :]
        content.extend(bytes(self.size - len(content)))


@dataclass(frozen=True, slots=True)
class Entries:
    """An atomic change of a folder's entries, which links each name to a file number, or unlinks it (None)."""

    names: tuple[tuple[str, int | None], ...]

    def apply(self, files: Files) -> None:
        """Name, rename or unlink files in a tree."""
        for name, file in self.names:
            if file is None:
                files.names.pop(name, None)
            else:
                files.names[name] = file


Change: TypeAlias = Write | Resize | Entries


@dataclass(frozen=True, slots=True, eq=False)
class Pending:
    """A change that readers already see, but that has not been synced."""

    place: int | str
    """The number of the file, or the name of the folder, whose sync makes the change durable."""
    landing: tuple[Change, ...]
    """The changes that reach the disk: normally the change itself, unless a fault loses or misdirects it."""


class Content:
    """A file's bytes, copied when first changed after a fork."""

    __slots__ = ("_data", "_digest", "_shared")

    def __init__(self, data: bytearray | None = None) -> None:
        self._data = data if data is not None else bytearray()
        self._shared = False
        self._digest: bytes | None = None

    def __len__(self) -> int:
        return len(self._data)

    def fork(self) -> Content:
        """Return a copy-on-write copy of the content."""
        other = Content(self._data)
        self._shared = other._shared = True
        other._digest = self._digest
        return other

    def mutable(self) -> bytearray:
        """Return the buffer for immediate modification, after copying it if it is shared."""
        if self._shared:
            self._data, self._shared = bytearray(self._data), False
        self._digest = None
        return self._data

    def read(self, offset: int, size: int) -> bytes:
        """Return up to `size` bytes from `offset`."""
        return bytes(self._data[offset : offset + size])

    def digest(self) -> bytes:
        """Return a hash of the bytes."""
        if self._digest is None:
            self._digest = blake3(self._data).digest()
        return self._digest


@dataclass(slots=True)
class Files:
    """A tree of files at one moment: contents by number, and numbers by name."""

    contents: dict[int, Content] = field(default_factory=dict)
    names: dict[str, int] = field(default_factory=dict)

    def content(self, file: int) -> Content:
        """Return a file's bytes; none if nothing was written yet."""
        if file not in self.contents:
            self.contents[file] = Content()
        return self.contents[file]

    def fork(self) -> Files:
        """Return a copy-on-write copy of the tree, without unlinked files."""
        forked = Files(names=dict(self.names))
        for file in self.names.values():
            if file not in forked.contents:
                forked.contents[file] = self.content(file).fork()
        return forked

    def size(self) -> int:
        """Return the total size in bytes of all files that are not unlinked."""
        return sum(len(self.content(file)) for file in set(self.names.values()))

    def digest(self) -> bytes:
        """Return a hash of all names and contents."""
        whole = blake3()
        for name in sorted(self.names):
            whole.update(blake3(name.encode()).digest())
            whole.update(self.content(self.names[name]).digest())
        return whole.digest()
