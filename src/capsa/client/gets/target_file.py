"""Write a downloaded file atomically: to a temporary file, which gets its final name once it is durable.

This code blocks, and runs in a worker thread. A part file (a partial download) outlives an interrupted get, so that the
next get resumes it.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.advice import at_terminal
from capsa.client.files.disk_paths import hint_on_name
from capsa.client.gets.attributes import FileMetadata
from capsa.core.files.restore_paths import PART_SUFFIX
from capsa.core.ids import BlockId, Buffer, to_base32
from capsa.errors import CapsaError, NoSpaceError, NotFoundError, RefusedError, from_os_error
from capsa.platform.accounts import own_account
from capsa.platform.direct_io.transfers import HAS_DIRECT_IO, write_direct
from capsa.platform.durable_files import (
    TAKES_CACHE_HINTS,
    flush_drives,
    read_into,
    start_writeback,
    sync_entries,
    sync_to_drive,
    write_at,
)
from capsa.platform.files import open_file
from capsa.platform.folders import HAS_UNNAMED_FILES, name_unnamed, open_parent, open_unnamed, remove, rename, set_mode
from capsa.platform.forks import stop_withholding, withhold_from_forks
from capsa.platform.locks import lock_file
from capsa.platform.machine.mounts import read_mounts
from capsa.platform.space import disk_space, purgeable_size
from capsa.platform.status import Status, is_directory, is_same_file, read_status

_NAME_SIZE_MAX: Final = 255
_CACHED_TAIL_SIZE: Final = 64 * 1024 * 1024
_ZEROS: Final = bytes(4096)
_OPEN_TRIES_MAX: Final = 8
_PRIVATE_MODE: Final = 0o600
_NOTHING_THERE: Final = {errno.ENOENT, errno.ENOTDIR, errno.ELOOP}
_SAFE: Final = {"ext4", "xfs", "tmpfs"}
"""The file systems on which `O_TMPFILE` and direct writes are used.

Btrfs may lose data that was synced before linking, and ZFS is slow.
"""


class OpenFolder(Struct, frozen=True):
    """A folder in which several files are being written."""

    path: Path
    """The folder's path, used only in messages."""
    descriptor: int
    has_unnamed_files: bool
    """Whether files in this folder can safely be created with `O_TMPFILE`."""
    is_new: bool = False
    """Whether this restore created the folder, which therefore contains no partial downloads."""


class OpenTarget(ABC):
    """An open temporary file that gets its destination's name once it is completely written."""

    _descriptor = -1
    _size = 0
    _synced = 0
    """Bytes that are known to be on the disk."""
    sparse = False
    """Whether blocks of zeros become holes."""

    @property
    @abstractmethod
    def target(self) -> Path:
        """The path that the finished file will have."""

    @property
    def descriptor(self) -> int:
        return self._descriptor

    def write(self, data: Buffer) -> None:
        """Append verified bytes; `NoSpaceError` on a full disk keeps what was written before."""
        try:
            if self.sparse:
                for start, stop in _without_zeros(bytes(data)):
                    write_at(self._descriptor, self._size + start, [memoryview(data)[start:stop]])
            else:
                write_at(self._descriptor, self._size, [data])
        except OSError as error:
            raise self._failed(error) from error
        self._size += len(data)

    def apply_metadata(self, metadata: FileMetadata) -> None:
        """Set the file's time, permissions and other attributes. Nothing may be written afterwards."""
        try:
            # A hole at the end was not written, so the file must be extended to its full size.
            if self.sparse:
                os.ftruncate(self._descriptor, self._size)
            metadata.apply_to(self._descriptor)
        except OSError as error:
            raise self._failed(error) from error

    def start_writing(self) -> None:
        """Ask the kernel to begin writing, without waiting: it then allocates space for many files at once."""
        start_writeback(self._descriptor)

    def sync(self) -> None:
        """Sync the file to the drive, whose cache `flush_all` then flushes. On failure, truncate the unsynced bytes."""
        size = self._size
        try:
            sync_to_drive(self._descriptor)
        except OSError as error:
            # fsync reports an error only once: the lost bytes may stay readable, and the next get would trust them.
            with contextlib.suppress(OSError):
                os.ftruncate(self._descriptor, self._synced)
            raise self._failed(error) from error
        self._synced = size

    @abstractmethod
    def take_name(self) -> None:
        """Give the file its final name. The name is durable once the folder is synced.

        Raises `RefusedError` if the target exists now and may not be overwritten.
        """

    def close(self) -> None:
        """Close the file. Further calls do nothing."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
        self._descriptor = -1

    def _failed(self, error: OSError, path: Path | None = None) -> CapsaError:
        path = path or self.target
        if error.errno == errno.ENOENT and not is_directory(path.parent):
            return NotFoundError(
                f"There is no folder {path.parent}.", at_terminal("Create it first, or choose another with -o.")
            )
        if error.errno == errno.EEXIST:
            return RefusedError(
                f"{path} exists already.", at_terminal("Use --force to replace it, or -o for another place.")
            )
        if error.errno == errno.ELOOP:
            return RefusedError(
                f"{path} is a symbolic link.", at_terminal("Remove it, or choose another place with -o.")
            )
        full = error.errno in {errno.ENOSPC, errno.EDQUOT}
        hint = "Free some space, then run 'get' again: it continues where it stopped." if full else hint_on_name(error)
        return from_os_error(error, f"{path} cannot be written", hint)


def flush_all(files: Sequence[OpenTarget]) -> CapsaError | None:
    """Make the bytes of synced files survive power loss; return the error if that fails, for all of them."""
    try:
        flush_drives(file.descriptor for file in files)
    except OSError as error:
        # Bytes that never reached the disk may stay readable, so they are removed before the next get trusts them.
        for file in files:
            with contextlib.suppress(OSError):
                os.ftruncate(file.descriptor, 0)
        return from_os_error(error, f"{files[0].target.parent} cannot be written")
    return None


def _without_zeros(data: bytes) -> Iterator[tuple[int, int]]:
    """Yield the start and end offsets of the ranges of `data` between its all-zero blocks of 4 KiB."""
    start = 0
    for at in range(0, len(data), len(_ZEROS)):
        if data.startswith(_ZEROS, at):
            if start < at:
                yield start, at
            start = at + len(_ZEROS)
    if start < len(data):
        yield start, len(data)


def part_name(target: str, root: BlockId, tag: str = "") -> str:
    """Return the name of the partial download for a file name. A hash replaces a name that would be too long."""
    name = f".{target}{tag}{PART_SUFFIX}"
    if len(encoded := os.fsencode(name)) <= _NAME_SIZE_MAX:
        return name
    # The name is hashed too, because all files in one pack have the same root block.
    return f".{to_base32(blake3(root + encoded).digest(10))}{tag}{PART_SUFFIX}"


def part_path(target: Path, root: BlockId, tag: str = "") -> Path:
    """Return the path of the temporary file, beside `target`, that holds its partial download."""
    return target.parent / part_name(target.name, root, tag)


class PartFile(OpenTarget):
    """A partial download: a locked, private temporary file beside the destination, which can be resumed.

    To resume, verify the existing bytes with `read_into`, `truncate` at the first wrong byte, `write` the rest, and
    call `finish`. To stop halfway, call `close`.
    """

    def __init__(
        self,
        target: Path,
        root: BlockId,
        *,
        overwrite: bool = False,
        may_replace: Callable[[], bool] = lambda: True,
        tag: str = "",
        folder: int | None = None,
    ) -> None:
        """Open or make the part file.

        With `overwrite`, `may_replace` is asked just before the target is replaced, which can be hours from now.

        `tag` distinguishes the part file of a range from that of the whole. `folder` is an open descriptor of the
        target's folder, for callers that have checked it; the path is then used only in messages. Raises `RefusedError`
        if the target exists and may not be overwritten, if another get uses the same part file, or if something else
        has its name; `NotFoundError` if there is no folder.
        """
        self._target = target
        self._folder = -1
        self._overwrite = overwrite
        self._may_replace = may_replace
        self.path = part_path(target, root, tag)
        self._name = self.path.name
        try:
            self._folder = open_parent(target.parent) if folder is None else os.dup(folder)
            self._refuse_existing()
            self._descriptor = descriptor = self._open_locked()
            withhold_from_forks(self, lambda: descriptor)
            self._size = read_status(self._descriptor).st_size
        except OSError as error:
            self.close()
            raise self._failed(error, self.path) from error
        except BaseException:
            self.close()
            raise

    @property
    def target(self) -> Path:
        return self._target

    @property
    def size(self) -> int:
        """The current size of the partial file, in bytes."""
        return self._size

    def write_aligned(self, data: memoryview) -> None:
        """Append verified bytes from `allocate_aligned`, bypassing the page cache if possible. Raises like `write`."""
        try:
            # On network and copy-on-write file systems, direct I/O is often slower.
            is_direct = HAS_DIRECT_IO and not self.sparse and _is_safe(read_status(self._descriptor).st_dev)
            count = write_direct(self._descriptor, self._size, data) if is_direct else 0
        except OSError as error:
            raise self._failed(error) from error
        self._size += count
        if count < len(data):
            self.write(data[count:])

    def read_into(self, buffer: memoryview, offset: int) -> int:
        """Fill the buffer from `offset`, and return how many bytes came: fewer than its length only at the end."""
        count = 0
        try:
            while count < len(buffer):
                got = read_into(self._descriptor, offset + count, buffer[count:])
                if got == 0:
                    break
                count += got
        except OSError as error:
            raise self._failed(error, self.path) from error
        return count

    def truncate(self, size: int) -> None:
        """Keep only the first `size` bytes."""
        try:
            os.ftruncate(self._descriptor, size)
        except OSError as error:
            raise self._failed(error, self.path) from error
        self._size = size

    def expect(self, size: int) -> None:
        """Raise `NoSpaceError`, before anything is fetched, if the disk cannot take the file up to `size` bytes."""
        try:
            free = disk_space(self._descriptor).free
        except OSError as error:
            raise self._failed(error, self.path) from error
        lacking = 0 if self.sparse else size - self._size - free
        if lacking > 0 and lacking > purgeable_size(self.path.parent, free):
            raise NoSpaceError(
                f"The disk is too full for {self._target}: {size - self._size:,} more bytes are needed.",
                at_terminal("Free some space, or choose another place with -o."),
            )

    def flush(self) -> None:
        """Sync what was written, and drop all but the last of it from the page cache.

        This runs beside `write` in another thread, so that little is left for `finish`. It raises like `sync`.
        """
        if TAKES_CACHE_HINTS and self._size > _CACHED_TAIL_SIZE:
            self.sync()
            start_writeback(self._descriptor, self._synced - _CACHED_TAIL_SIZE)

    def finish(self, *, mtime_ns: int, mode: int) -> None:
        """Set the file's time and permission bits, sync it, rename it to its final name, and close it.

        Raises `RefusedError`, and keeps the part file, if the target exists now and may not be overwritten.
        """
        self.apply_metadata(FileMetadata(mtime_ns, mode))
        self.sync()
        if failure := flush_all([self]):
            raise failure
        self.take_name()
        try:
            sync_entries(self._folder)
            flush_drives([self._folder])
        except OSError as error:
            raise self._failed(error) from error
        self.close()

    def discard(self) -> None:
        """Remove the part file and close."""
        with contextlib.suppress(FileNotFoundError):
            remove(self._name, folder=self._folder)
        self.close()

    def close(self) -> None:
        """Close the file. Unless it is empty, it stays on disk for the next get. Further calls do nothing."""
        if self._descriptor >= 0:
            self._remove_empty()
        stop_withholding(self)
        super().close()
        if self._folder >= 0:
            os.close(self._folder)
        self._folder = -1

    def _remove_empty(self) -> None:
        """Remove the part file if it is empty, unless another get has its name by now."""
        with contextlib.suppress(OSError):
            ours = read_status(self._descriptor)
            if ours.st_size == 0 and is_same_file(ours, self._there()):
                remove(self._name, folder=self._folder)

    def _there(self) -> Status:
        """Return the `stat` result of whichever file is at the partial download's path now."""
        return read_status(self._name, follow=False, folder=self._folder)

    def _open_locked(self) -> int:
        """Open and lock the partial download, retrying if it was renamed meanwhile, and return its descriptor.

        Between opening and locking, another get may have finished and renamed that very file, and a crash in the middle
        of `take_name` leaves it with both names. Writing to it would damage a finished file.
        """
        for _ in range(_OPEN_TRIES_MAX):
            descriptor = self._open_writable()
            try:
                if self._lock(descriptor):
                    return descriptor
            except BaseException:
                os.close(descriptor)
                raise
            os.close(descriptor)
        raise RefusedError(
            f"{self.path} is in use by other gets.",
            at_terminal("Wait until they end, or choose another place with -o."),
        )

    def _open_writable(self) -> int:
        """Open or create the partial download for writing, and return its descriptor.

        A download that stopped just before its final rename may have left the file read-only.
        """
        flags = os.O_RDWR | os.O_CREAT
        with contextlib.suppress(PermissionError):
            return open_file(self._name, flags, _PRIVATE_MODE, follow=False, folder=self._folder)
        # If this fails too, the last attempt below raises the error.
        with contextlib.suppress(OSError):
            descriptor = open_file(self._name, follow=False, folder=self._folder)
            try:
                # Locking also makes the file writable, unless another get is using it.
                self._lock(descriptor)
            finally:
                os.close(descriptor)
        return open_file(self._name, flags, _PRIVATE_MODE, follow=False, folder=self._folder)

    def _lock(self, descriptor: int) -> bool:
        """Lock an open part file, and give it the private mode; return False if it must be opened again."""
        opened = read_status(descriptor)
        if not stat.S_ISREG(opened.st_mode) or own_account() not in (opened.st_uid, 0):
            raise RefusedError(
                f"{self.path} is not a regular file, or not yours.",
                at_terminal("Remove it, or choose another place with -o."),
            )
        try:
            lock_file(descriptor)
        except BlockingIOError:
            raise RefusedError(f"Another get is fetching {self._target}.", "Wait until it ends.") from None
        try:
            there = self._there()
        except FileNotFoundError:
            return False
        if not is_same_file(there, opened):
            return False
        # A crashed get has already given the file its final name or, as root, its final owner. Start with a new file.
        if there.st_nlink > 1 or there.st_uid != own_account():
            remove(self._name, folder=self._folder)
            return False
        set_mode(descriptor, _PRIVATE_MODE)
        return True

    def _refuse_existing(self) -> None:
        """Raise `RefusedError` if the target may not be replaced. Devices never are, even with `overwrite`."""
        if not stat.S_ISREG(self._mode_there(follow=True) or stat.S_IFREG):
            raise RefusedError(
                f"{self._target} is not a regular file.", at_terminal("Choose another place with -o; - is stdout.")
            )
        if not self._overwrite and self._mode_there(follow=False) is not None:
            raise RefusedError(
                f"{self._target} exists already.", at_terminal("Use --force to replace it, or -o for another place.")
            )

    def _mode_there(self, *, follow: bool) -> int | None:
        """Return type and permission bits of the target, or of the file that it links to; None if there is none."""
        try:
            return read_status(self._target.name, follow=follow, folder=self._folder).st_mode
        except OSError as error:
            if error.errno in _NOTHING_THERE:
                return None
            raise

    def take_name(self) -> None:
        """Rename the file to its final name, which is durable once the folder is synced. Raises as `finish` does.

        If `may_replace` spares the target, the part file is removed: the user may well keep that file for good.
        """
        is_spared = self._overwrite and not self._may_replace()
        try:
            rename(self._name, self._target.name, folder=self._folder, replace=self._overwrite and not is_spared)
        except OSError as error:
            if is_spared:
                with contextlib.suppress(OSError):
                    remove(self._name, folder=self._folder)
            raise self._failed(error) from error


class UnnamedFile(OpenTarget):
    """A new file for `target`, which it never replaces. It takes half the system calls of a `PartFile`.

    It has no name until it is complete and durable, so that a crash leaves nothing behind (open(2), O_TMPFILE).
    """

    def __init__(self, folder: OpenFolder, name: str, mode: int = _PRIVATE_MODE) -> None:
        """Open a file in a folder that `has_unnamed_files`; the folder must stay open until the file has its name."""
        self._folder = folder
        self._name = name
        try:
            self._descriptor = open_unnamed(mode, folder=folder.descriptor)
        except OSError as error:
            raise self._failed(error) from error

    @property
    def target(self) -> Path:
        return self._folder.path / self._name

    def take_name(self) -> None:
        try:
            name_unnamed(self._descriptor, self._name, folder=self._folder.descriptor)
        except OSError as error:
            raise self._failed(error) from error


def may_be_unnamed(folder: int) -> bool:
    """Whether files can safely be created with `O_TMPFILE` in the folder with this open descriptor."""
    return HAS_UNNAMED_FILES and _is_safe(read_status(folder).st_dev)


@cache
def _is_safe(device: int) -> bool:
    return next((mount.kind in _SAFE for mount in read_mounts() if mount.device == device), False)
