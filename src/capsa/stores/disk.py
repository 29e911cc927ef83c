"""The `Disk` interface: files, folders and databases under one root. The simulated disk implements it, too.

Names are relative, `/`-separated, and always our own, never a peer's. Everything here is synchronous and runs on
a lane; errors are `OSError`s, and `apsw.Error`s from databases.
"""

from __future__ import annotations

import errno
import os
from collections import deque
from collections.abc import Hashable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache, partial
from pathlib import Path
from typing import Final, Protocol

import apsw
from msgspec import Struct

from capsa.core.ids import Buffer
from capsa.errors import DiskError
from capsa.platform.durable_files import (
    UncachedReader,
    allocate,
    forget_cached,
    read_at,
    remove_file,
    replace_file,
    retry_while_held,
    sync_file,
    sync_folder,
    truncate,
    wait_until_free,
    write_at,
)
from capsa.platform.files import open_file
from capsa.platform.space import SpaceMeter, disk_space
from capsa.platform.status import read_status
from capsa.shell import worded
from capsa.stores.ownership import create_file, make_folder, write_unsynced

OVERSTRAINED: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ESTALE, errno.EBUSY})
"""Errors that say nothing about the stored data: a resource is short, the disk was moved, or a program holds a file."""
OVERSTRAINED_HINT: Final = worded(
    "Close other programs on this computer, or raise its limit of open files ('ulimit -n').",
    on_windows="Close other programs on this computer.",
)
HELD_HINT: Final = "Try again. If this keeps happening, exclude the folder from virus scans and from synchronisation."
_STALE_HINT: Final = "Move the store back to where it was, or restart the node where it is now."
_BORROWED: Final = ".borrowed"
_LATELY: Final = 16
_BUSY_MS: Final = 5000
_CACHE_KIB: Final = 4096
_PAGES_BEFORE_CHECKPOINT: Final = 1000


def hint_of(error: OSError) -> str:
    """What to do about an error that says nothing about what lies on the disk."""
    return {errno.ESTALE: _STALE_HINT, errno.EBUSY: HELD_HINT}.get(error.errno or 0, OVERSTRAINED_HINT)


def check_shared_memory(error: apsw.Error) -> None:
    """Raise `DiskError` if a database failed since files cannot be mapped into memory, as on some FUSE mounts."""
    if getattr(error, "extendedresult", 0) == apsw.SQLITE_IOERR_SHMMAP:
        raise DiskError(
            "The data directory's file system cannot map files into memory, which databases need.",
            "Move the data directory to a disk of this computer.",
        ) from None


class ReadableFile(Protocol):
    """An open file for reading only."""

    def read(self, offset: int, size: int) -> bytes:
        """Up to `size` bytes from `offset`; fewer only at the end of the file."""
        ...

    def size(self) -> int:
        """The file's size in bytes."""
        ...


class DiskFile(ReadableFile, Protocol):
    """An open file; used by one lane only."""

    def read_once(self, offset: int, size: int) -> bytes:
        """As `read`, for synced bytes that are seldom read again soon."""
        ...

    def write(self, offset: int, buffers: Sequence[Buffer]) -> None:
        """Write the buffers, one after the other, from `offset` on. An error leaves any part of them written."""
        ...

    def sync(self) -> None:
        """Make what was written survive power loss. After an error, what it covered may be lost for good."""
        ...

    def allocate(self, size: int) -> None:
        """Make the file at least `size` bytes long, with zeros and with room on the disk for them; `ENOSPC`."""
        ...

    def forget(self, start: int, stop: int) -> None:
        """Let the memory that caches these synced bytes go; they stay on the disk. A hint, which cannot fail."""
        ...

    def truncate(self, size: int) -> None:
        """Cut the file to `size` bytes."""
        ...

    def close(self) -> None:
        """Let go, without syncing. A repeat does nothing."""
        ...


class FileStatus(Struct, frozen=True):
    """What a name leads to: an `identity` that no other file has while this one is open, its size in bytes, and
    when it was `modified`, in nanoseconds. None where the disk does not tell."""

    identity: Hashable
    size: int | None
    modified: int | None = None


class Disk(Protocol):
    """A folder on a disk.

    It may also have `file_status(name)`, as `SystemDisk` does. Without that, a store notices that one of its files was
    deleted, but not that it was replaced.
    """

    def open(self, name: str, *, create: bool = False) -> DiskFile:
        """Open a file for reading and writing. `FileNotFoundError`, or with `create` `FileExistsError`.

        One that we may only read can be read; whatever would change it raises `OSError` then.
        """
        ...

    def names(self, folder: str) -> list[str]:
        """What lies in a folder, sorted; empty if there is no such folder."""
        ...

    def make_folder(self, name: str) -> None:
        """Make a folder and those above it; a repeat does nothing."""
        ...

    def rename(self, old: str, new: str) -> None:
        """Rename a file, replacing what bore the new name."""
        ...

    def remove(self, name: str) -> None:
        """Remove a file; `FileNotFoundError`."""
        ...

    def sync_folder(self, name: str) -> None:
        """Make the files made, renamed and removed in a folder survive power loss."""
        ...

    def space(self) -> tuple[int, int]:
        """Free and total bytes of the disk, as far as we may use it."""
        ...

    def database(self, name: str, *, durable: bool) -> apsw.Connection:
        """Open or make an SQLite database; each call is a connection of its own, for one lane.

        With `durable`, a committed transaction survives power loss; without, the newest ones may be lost, never
        a part of one. `DiskError` where databases cannot be used at all.
        """
        ...


def file_status(disk: Disk, name: str) -> FileStatus | None:
    """Return what a name leads to, without opening it; None if there is no such file or folder."""
    if (status := getattr(disk, "file_status", None)) is not None and isinstance(found := status(name), FileStatus):
        return found
    # Also where the disk knows no such file: a subclass may keep files elsewhere, without having that method follow.
    folder, _, last = name.rpartition("/")
    return FileStatus(None, None) if last in disk.names(folder) else None


class SystemFile:
    """A `DiskFile` of the operating system."""

    def __init__(self, descriptor: int, *, writable: bool = True, uncached: UncachedReader | None = None) -> None:
        self._uncached = uncached or UncachedReader()
        self._descriptor = descriptor
        self._writable = writable
        self._read_lately: deque[int] = deque(maxlen=_LATELY)

    def _check_writable(self) -> None:
        if not self._writable:
            raise OSError(errno.EROFS, os.strerror(errno.EROFS))

    def write(self, offset: int, buffers: Sequence[Buffer]) -> None:
        self._check_writable()
        write_at(self._descriptor, offset, buffers)

    def read(self, offset: int, size: int) -> bytes:
        return read_at(self._descriptor, offset, size)

    def read_once(self, offset: int, size: int) -> bytes:
        if offset in self._read_lately:  # so it is worth caching after all
            return self.read(offset, size)
        self._read_lately.append(offset)
        data = self._uncached.read(self._descriptor, offset, size)
        return data if len(data) == size else self.read(offset, size)

    def size(self) -> int:
        return os.fstat(self._descriptor).st_size

    def sync(self) -> None:
        sync_file(self._descriptor)

    def allocate(self, size: int) -> None:
        self._check_writable()
        allocate(self._descriptor, size)

    def forget(self, start: int, stop: int) -> None:
        forget_cached(self._descriptor, start, stop)

    def truncate(self, size: int) -> None:
        self._check_writable()
        truncate(self._descriptor, size)

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


class SystemDisk:
    """A `Disk` of the operating system, rooted at an existing folder."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._space = SpaceMeter(self._root)
        self._join = lru_cache(_LATELY)(root.joinpath)  # the same few files are checked after every write
        self._file = partial(SystemFile, uncached=UncachedReader())

    def open(self, name: str, *, create: bool = False) -> SystemFile:
        path = self._root / name
        if create:
            return self._file(create_file(path))
        try:
            return self._file(retry_while_held(lambda: open_file(path, os.O_RDWR)))
        except OSError as error:
            if error.errno not in (errno.EROFS, errno.EACCES, errno.EPERM):
                raise
            return self._file(retry_while_held(lambda: open_file(path)), writable=False)

    def names(self, folder: str) -> list[str]:
        path = self._root / folder
        return sorted(os.listdir(path)) if path.is_dir() else []  # noqa: PTH208 - a path for each name is slow

    def _path(self, name: str) -> Path:
        return self._join(name)

    def file_status(self, name: str) -> FileStatus | None:
        """Return what a name leads to, through links; None if there is no such file or folder."""
        try:
            found = read_status(self._path(name))
        except (FileNotFoundError, NotADirectoryError):
            return None
        return FileStatus((found.st_dev, found.st_ino), found.st_size, found.st_mtime_ns)

    def make_folder(self, name: str) -> None:
        make_folder(self._root / name)

    def rename(self, old: str, new: str) -> None:
        replace_file(self._root / old, self._root / new)

    def remove(self, name: str) -> None:
        remove_file(self._root / name)

    def sync_folder(self, name: str) -> None:
        sync_folder(self._root / name)

    def space(self) -> tuple[int, int]:
        return self._space.read()

    def database(self, name: str, *, durable: bool) -> apsw.Connection:
        try:
            connection = self._connect(name, durable=durable)
        except (apsw.CantOpenError, apsw.ReadOnlyError, apsw.IOError) as error:
            if disk_space(self._root).read_only:
                raise OSError(errno.EROFS, os.strerror(errno.EROFS), name) from error
            check_shared_memory(error)
            raise
        return connection

    def _connect(self, name: str, *, durable: bool) -> apsw.Connection:
        with suppress(OSError):  # it is there, or SQLite says what is wrong; the files that it adds have the same owner
            os.close(create_file(self._root / name))
        for suffix in ("", "-wal", "-shm"):
            wait_until_free(self._root / (name + suffix))
        with closed_on_failure(apsw.Connection(str(self._root / name))) as connection:
            self._configure(connection, durable=durable)
        return connection

    def _configure(self, connection: apsw.Connection, *, durable: bool) -> None:
        connection.set_busy_timeout(_BUSY_MS)
        connection.pragma("cache_size", -_CACHE_KIB)
        connection.pragma("journal_mode", "wal")
        connection.pragma("wal_autocheckpoint", _PAGES_BEFORE_CHECKPOINT)
        connection.pragma("synchronous", "full" if durable else "normal")
        connection.pragma("fullfsync", durable)  # on macOS, where syncing else stops at the drive's cache
        connection.pragma("checkpoint_fullfsync", True)
        connection.pragma("user_version")  # the first look into it shows whether it can be used


@contextmanager
def closed_on_failure(connection: apsw.Connection) -> Iterator[apsw.Connection]:
    """Close a database if the context raises, and leave it open otherwise."""
    try:
        yield connection
    except BaseException:
        connection.close()
        raise


def borrow(file: Path, name: Path) -> None:
    """Make a file of another disk appear under a name of a `BorrowingDisk`. Raises `OSError`."""
    write_unsynced(name.with_name(name.name + _BORROWED), os.fsencode(file.absolute()))


class BorrowingDisk(SystemDisk):
    """A disk on which some names stand for another disk's files, which are only read.

    Each such name is a small file with the other file's path, since symbolic links need a privilege on Windows.
    Renaming or removing it leaves the other file alone.
    """

    def _suffix(self, name: str) -> str:
        return _BORROWED if (self._root / (name + _BORROWED)).exists() else ""

    def _path(self, name: str) -> Path:
        if not self._suffix(name):
            return self._root / name
        return Path(os.fsdecode((self._root / (name + _BORROWED)).read_bytes()))

    def open(self, name: str, *, create: bool = False) -> SystemFile:
        if not self._suffix(name):
            return super().open(name, create=create)
        if create:
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), name)
        return SystemFile(retry_while_held(lambda: open_file(self._path(name))), writable=False)

    def names(self, folder: str) -> list[str]:
        return sorted(name.removesuffix(_BORROWED) for name in super().names(folder))

    def rename(self, old: str, new: str) -> None:
        suffix = self._suffix(old)
        with suppress(FileNotFoundError):  # the new name's file of the other kind is replaced, too
            super().remove(new + ("" if suffix else _BORROWED))
        super().rename(old + suffix, new + suffix)

    def remove(self, name: str) -> None:
        super().remove(name + self._suffix(name))
