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
from capsa.platform.direct_io.transfers import UncachedReader
from capsa.platform.durable_files import (
    allocate,
    drop_cached_range,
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
from capsa.platform.status import is_directory, path_exists, read_status
from capsa.shell import platform_wording
from capsa.stores.ownership import create_file, make_folder, write_unsynced

TRANSIENT_ERRORS: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ESTALE, errno.EBUSY})
"""The errno values that do not indicate damage: a resource is exhausted, the disk was moved, or a file is in use."""
OVERSTRAINED_HINT: Final = platform_wording(
    "Close other programs on this computer, or raise its limit of open files ('ulimit -n').",
    on_windows="Close other programs on this computer.",
)
FILE_IN_USE_HINT: Final = (
    "Try again. If this keeps happening, exclude the folder from virus scans and from synchronisation."
)
_STALE_HINT: Final = "Move the store back to where it was, or restart the node where it is now."
_BORROWED: Final = ".borrowed"
_LATELY: Final = 16
_BUSY_MS: Final = 5000
_CACHE_KIB: Final = 4096
_PAGES_BEFORE_CHECKPOINT: Final = 1000


def hint_of(error: OSError) -> str:
    """Return advice for the user on an OS error that does not indicate damage, such as too many open files."""
    return {errno.ESTALE: _STALE_HINT, errno.EBUSY: FILE_IN_USE_HINT}.get(error.errno or 0, OVERSTRAINED_HINT)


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
        """Read up to `size` bytes from `offset`. Fewer are returned only at the end of the file."""
        ...

    def size(self) -> int:
        """Return the file's size in bytes."""
        ...


class DiskFile(ReadableFile, Protocol):
    """A file that is open for reading and writing. Only one worker thread may use it."""

    def read_once(self, offset: int, size: int) -> Buffer:
        """Read synced bytes that will not be needed again soon, bypassing the system's page cache if possible."""
        ...

    def write(self, offset: int, buffers: Sequence[Buffer]) -> None:
        """Write the buffers, one after the other, from `offset` on. An error leaves any part of them written."""
        ...

    def sync(self) -> None:
        """Make what was written survive power loss. After an error, what it covered may be lost for good."""
        ...

    def allocate(self, size: int) -> None:
        """Extend the file with zeros to at least `size` bytes, and allocate their disk space. May raise `ENOSPC`."""
        ...

    def forget(self, start: int, stop: int) -> None:
        """Ask the system to drop a synced byte range from its page cache. This is only a hint, and cannot fail."""
        ...

    def truncate(self, size: int) -> None:
        """Cut the file to `size` bytes."""
        ...

    def close(self) -> None:
        """Close the file without syncing it. Closing it again does nothing."""
        ...


class FileStatus(Struct, frozen=True):
    """The metadata by which a store notices that a file was replaced. Fields that the disk cannot report are None."""

    identity: Hashable
    """A value, such as the device and inode number, that no other file has while this file is open."""
    size: int | None
    modified: int | None = None
    """The modification time in nanoseconds."""


class Disk(Protocol):
    """The file system operations that a store needs, on names relative to one root folder.

    It may also have `file_status(name)`, as `SystemDisk` does. Without that, a store notices that one of its files was
    deleted, but not that it was replaced.
    """

    def open(self, name: str, *, create: bool = False) -> DiskFile:
        """Open an existing file for reading and writing, or create a new one if `create` is set.

        Raises `FileNotFoundError` or `FileExistsError`. A read-only file is opened too, but writes to it raise
        `OSError`.
        """
        ...

    def names(self, folder: str) -> list[str]:
        """Return the sorted names in a folder; empty if the folder does not exist."""
        ...

    def make_folder(self, name: str) -> None:
        """Create a folder and its parents, unless they exist."""
        ...

    def rename(self, old: str, new: str) -> None:
        """Rename a file, replacing any file that has the new name."""
        ...

    def remove(self, name: str) -> None:
        """Remove a file. Raises `FileNotFoundError` if it does not exist."""
        ...

    def sync_folder(self, name: str) -> None:
        """Make the files made, renamed and removed in a folder survive power loss."""
        ...

    def space(self) -> tuple[int, int]:
        """Return the bytes that are available to this process, and the disk's total size."""
        ...

    def database(self, name: str, *, durable: bool) -> apsw.Connection:
        """Open or create an SQLite database, and return a new connection for use by one worker thread.

        If `durable` is set, every committed transaction survives power loss. Otherwise, the newest transactions may be
        lost, but only as a whole. Raises `DiskError` if the file system cannot hold databases.
        """
        ...


def file_status(disk: Disk, name: str) -> FileStatus | None:
    """Return the metadata of a file or folder without opening it; None if it does not exist."""
    if (status := getattr(disk, "file_status", None)) is not None and isinstance(found := status(name), FileStatus):
        return found
    # The folder is also listed if the method found nothing, because a subclass may keep files elsewhere without
    # overriding that method.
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

    def read_once(self, offset: int, size: int) -> Buffer:
        # Data that is read a second time is worth caching after all.
        if offset in self._read_lately:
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
        drop_cached_range(self._descriptor, start, stop)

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
        # Paths are cached, because the same few files are checked after every write.
        self._join = lru_cache(_LATELY)(root.joinpath)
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
        return sorted(os.listdir(path)) if is_directory(path) else []  # noqa: PTH208 - a path for each name is slow

    def _path(self, name: str) -> Path:
        return self._join(name)

    def file_status(self, name: str) -> FileStatus | None:
        """Return the metadata of a file or folder, following symbolic links; None if it does not exist."""
        try:
            found = read_status(self._path(name))
        except FileNotFoundError, NotADirectoryError:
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
        # The file is created here so that it gets the right owner, whom SQLite also gives to the files that it adds. If
        # this fails, either the file exists, or SQLite will report the problem.
        with suppress(OSError):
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
        # Without this, a sync on macOS only reaches the drive's cache.
        connection.pragma("fullfsync", durable)
        connection.pragma("checkpoint_fullfsync", True)
        # Otherwise SQLite compiles some statements again for each new parameter, which takes longer than running them.
        connection.config(apsw.SQLITE_DBCONFIG_ENABLE_QPSG, 1)
        # Reading from the database reveals now whether it can be used.
        connection.pragma("user_version")


@contextmanager
def closed_on_failure(connection: apsw.Connection) -> Iterator[apsw.Connection]:
    """Close a database if the context raises, and leave it open otherwise."""
    try:
        yield connection
    except BaseException:
        connection.close()
        raise


def borrow(file: Path, name: Path) -> None:
    """Create a read-only link to a file at `name`, in the form of a pointer file that a `BorrowingDisk` follows.

    Raises `OSError`.
    """
    write_unsynced(name.with_name(name.name + _BORROWED), os.fsencode(file.absolute()))


class BorrowingDisk(SystemDisk):
    """A disk on which some names stand for another disk's files, which are only read.

    Each such name is a small file with the other file's path, since symbolic links need a privilege on Windows.
    Renaming or removing it leaves the other file alone.
    """

    def _suffix(self, name: str) -> str:
        return _BORROWED if path_exists(self._root / (name + _BORROWED)) else ""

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
        # A borrowed file must also replace an ordinary file of the new name, and vice versa.
        with suppress(FileNotFoundError):
            super().remove(new + ("" if suffix else _BORROWED))
        super().rename(old + suffix, new + suffix)

    def remove(self, name: str) -> None:
        super().remove(name + self._suffix(name))
