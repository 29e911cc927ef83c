"""Read and write files at a position, allocate, rename and remove them, and make all that survive power loss."""

from __future__ import annotations

import errno
import os
import re
import stat
import struct
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, TypeAlias

from capsa.platform.files import open_file, open_folder

if sys.platform == "win32":
    from capsa.platform.windows import durable_files as windows
else:
    import fcntl

Buffer: TypeAlias = bytes | bytearray | memoryview

TAKES_CACHE_HINTS: Final[bool] = sys.platform == "linux"
LARGE: Final = 256 * 1024
"""The size in bytes from which a buffer is read and written without staying in the page cache."""
_BUFFERS_MAX: Final = 1024  # IOV_MAX on Linux and macOS
_PAGE_SIZE: Final = 4096
_RWF_DONTCACHE: Final = 0x80
"""The flag of pwritev2(2), since Linux 6.14, that drops written pages from the page cache so that they are reused."""
_UNSUPPORTED: Final = (errno.EOPNOTSUPP, errno.ENOTSUP, errno.EINVAL, errno.ENOSYS)
_NO_FOLDER_SYNC: Final = (*_UNSUPPORTED, errno.ENOENT)
"""The errors with which network drives refuse to sync a folder. Some SMB mounts of macOS answer ENOENT."""
_SYNCFS_REPORTS_SINCE: Final = (5, 17)
"""The first Linux whose syncfs(2) reports a failure to write metadata. Failed writes of data are reported since 5.8."""
_MEMORY_STATUS: Final = Path("/proc/meminfo")
_UNWRITTEN: Final = re.compile(rb"^(?:Dirty|Writeback): +(\d+) kB", re.MULTILINE)
_UNWRITTEN_KIB_MAX: Final = 64 * 1024
"""The most unwritten data of all programs for which a sync of a whole file system may have to wait."""
_FULL_SYNC: Final = 51
"""F_FULLFSYNC of macOS, which flushes the drive's cache. A plain fsync does not do that there."""
_PREALLOCATE: Final = 42
_ALLOCATE_ALL: Final = 4
_FROM_PHYSICAL_END: Final = 3
_FSTORE: Final = struct.Struct("@Iiqqq")
"""The layout of `fstore_t` on macOS: flags, position mode, offset, length, and the number of bytes allocated."""
_NO_FULL_SYNC: Final = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY, errno.ENOSYS)
_CACHE_UNIT_SIZE: Final = 2 * 1024 * 1024
"""The largest unit in which Linux caches a file. A unit is only evicted if the given range covers all of it."""


def read_at(descriptor: int, offset: int, size: int) -> bytes:
    """Return `size` bytes from `offset`; fewer only at the end of the file."""
    if sys.platform == "win32":
        return windows.retry_while_held(lambda: windows.read_at(descriptor, offset, size))
    else:
        data = os.pread(descriptor, size, offset)
        while len(data) < size and (more := os.pread(descriptor, size - len(data), offset + len(data))):
            data += more
        return data


def read_into(descriptor: int, offset: int, buffer: bytearray | memoryview) -> int:
    """Read once from `offset` into a buffer, and return the number of bytes, which is 0 at the end of the file."""
    if sys.platform == "win32":
        return windows.read_into(descriptor, offset, buffer)
    else:
        return os.preadv(descriptor, [buffer], offset)


def write_at(descriptor: int, offset: int, buffers: Sequence[Buffer]) -> None:
    """Write buffers consecutively at `offset`. After an `OSError`, any part of the data may have been written.

    A write that includes a large buffer bypasses the page cache where possible: such data is seldom read again soon,
    and allocating cache pages costs more than copying into them. Writes of only small buffers stay cached, because
    reading many of them back from the disk is slow.
    """
    if sys.platform == "win32":
        windows.retry_while_held(lambda: windows.write_at(descriptor, offset, b"".join(buffers)))
    else:
        if sys.platform == "linux" and max(map(len, buffers), default=0) >= LARGE:
            # The last, partial page stays cached. Otherwise the next append would have to read it from the disk.
            size = sum(map(len, buffers))
            passing, buffers = _split(buffers, size - (offset + size) % _PAGE_SIZE)
            offset = _write_all(descriptor, offset, passing, _RWF_DONTCACHE)
        _write_all(descriptor, offset, buffers, 0)


def sync_file(descriptor: int) -> None:
    """Make what was written survive power loss. After an error, what it covered may be lost for good."""
    if sys.platform == "darwin":
        _sync_on_macos(descriptor)
    elif sys.platform == "win32":
        windows.sync(descriptor)
    else:
        os.fdatasync(descriptor)


def sync_with_metadata(descriptor: int) -> None:
    """Make a file with its times and permissions, or the names in a folder, survive power loss."""
    if sys.platform == "win32":
        windows.sync(descriptor)
    else:
        with _folder_may_refuse(descriptor):
            (_sync_on_macos if sys.platform == "darwin" else os.fsync)(descriptor)


@contextmanager
def _folder_may_refuse(descriptor: int) -> Iterator[None]:
    """Ignore the errors of a file system that cannot sync folders. For a regular file, they are still raised."""
    try:
        yield
    except OSError as error:
        if error.errno not in _NO_FOLDER_SYNC or not stat.S_ISDIR(os.fstat(descriptor).st_mode):
            raise


def sync_to_drive(descriptor: int) -> None:
    """Sync a file or folder with its metadata. On macOS, the data is only durable after `flush_drives`."""
    if sys.platform == "darwin":
        with _folder_may_refuse(descriptor):
            os.fsync(descriptor)
    else:
        sync_with_metadata(descriptor)


def flush_drives(descriptors: Iterable[int]) -> None:
    """On macOS, flush the write caches of the drives with the given synced files, to make the files durable.

    Call this after `sync_to_drive`. Each drive is flushed only once, because a flush takes 5 ms.
    """
    if sys.platform == "darwin":
        for descriptor in {os.fstat(one).st_dev: one for one in descriptors}.values():
            with _folder_may_refuse(descriptor):
                _sync_on_macos(descriptor)


def sync_entries(folder: int) -> None:
    """Sync an open folder's entries to the drive, even if Linux opened the folder without read permission.

    On macOS, they are only durable after `flush_drives`.
    """
    try:
        sync_to_drive(folder)
    except OSError as error:
        if sys.platform == "linux" and error.errno == errno.EBADF:
            os.sync()
        else:
            raise


def may_sync_file_system() -> bool:
    """Whether `sync_file_system` reports errors on this system, and would not wait long for other programs' data."""
    if sys.platform != "linux":
        return False
    else:
        version = re.match(r"(\d+)\.(\d+)", os.uname().release)
        if version is None or (int(version[1]), int(version[2])) < _SYNCFS_REPORTS_SINCE:
            return False
        try:
            unwritten = _UNWRITTEN.findall(_MEMORY_STATUS.read_bytes())
        except OSError:
            return False
        return bool(unwritten) and sum(map(int, unwritten)) <= _UNWRITTEN_KIB_MAX


def sync_file_system(descriptor: int) -> bool:
    """Make all files and names on the file system of an open file survive power loss, with syncfs(2).

    Returns False, with nothing synced, if the call is not available. Raises `OSError` if any write to that file system
    has failed since the file was opened, even a write of another program. So the file must have been opened before the
    writes that matter. An earlier failure is raised too, however old it is, if no such sync has reported it yet.

    Ask `may_sync_file_system` first, and use this only on ext4, XFS and tmpfs. FUSE does not pass the call on to most
    of its servers, and network file systems need not make their servers sync.
    """
    if sys.platform != "linux":
        return False
    else:
        failure = _syncfs(descriptor)
        # A sandbox may forbid the call.
        if failure in (errno.ENOSYS, errno.EPERM):
            return False
        if failure:
            raise OSError(failure, os.strerror(failure))
        # ext4 without a journal writes its metadata only after syncfs has flushed the drive's cache. This flushes the
        # cache again, and also fails if the file system has been shut down, which syncfs does not always report.
        os.fsync(descriptor)
        return True


def start_writeback(descriptor: int, size: int = 0) -> None:
    """Start to write a file's first `size` bytes, or all, and drop those that are on the disk from the cache.

    This is a hint, which only Linux takes. It does not wait.
    """
    if sys.platform == "linux":
        with suppress(OSError):
            os.posix_fadvise(descriptor, 0, size, os.POSIX_FADV_DONTNEED)


def sync_folder(path: Path) -> None:
    """Make the files made, renamed and removed in a folder survive power loss, as far as its file system can."""
    descriptor = open_folder(path)
    try:
        sync_open_folder(descriptor)
    finally:
        os.close(descriptor)


def sync_open_folder(descriptor: int) -> None:
    """Make the changes to an open folder's entries survive power loss, as far as its file system can."""
    try:
        sync_with_metadata(descriptor)
    except OSError as error:
        # On Windows, a refusal with an unknown error code arrives as EINVAL.
        if error.errno not in _UNSUPPORTED:
            raise


def allocate(descriptor: int, size: int) -> None:
    """Make a file at least `size` bytes long, with zeros and with disk space reserved for them. Raises ENOSPC."""
    present = os.fstat(descriptor).st_size
    if present >= size:
        return
    if sys.platform == "darwin":
        fcntl.fcntl(descriptor, _PREALLOCATE, _FSTORE.pack(_ALLOCATE_ALL, _FROM_PHYSICAL_END, 0, size - present, 0))
        os.ftruncate(descriptor, size)
    elif sys.platform == "win32":
        windows.retry_while_held(lambda: windows.set_size(descriptor, size))
    else:
        os.posix_fallocate(descriptor, present, size - present)


def truncate(descriptor: int, size: int) -> None:
    """Cut a file to `size` bytes. On Windows, raises EBUSY if another program keeps holding the file."""
    if sys.platform == "win32":
        windows.retry_while_held(lambda: windows.set_size(descriptor, size))
    else:
        os.ftruncate(descriptor, size)


def drop_cached_range(descriptor: int, start: int, stop: int) -> None:
    """Release the memory that caches a synced range of a file. This is a hint, which only Linux takes."""
    if sys.platform == "linux" and start < stop:
        start, stop = start // _CACHE_UNIT_SIZE * _CACHE_UNIT_SIZE, -(-stop // _CACHE_UNIT_SIZE) * _CACHE_UNIT_SIZE
        os.posix_fadvise(descriptor, start, stop - start, os.POSIX_FADV_DONTNEED)


def read_from_drive(descriptor: int, offset: int, size: int) -> bytes:
    """Read up to `size` bytes of a synced file from the drive itself, bypassing the page cache.

    `offset` and `size` must be multiples of 4096. A file system that keeps very small files in its metadata, as NTFS
    and Btrfs do, may still read such files from memory.
    """
    if sys.platform == "win32":
        return windows.retry_while_held(lambda: windows.read_unbuffered(descriptor, offset, size))
    else:
        if sys.platform == "darwin":
            from capsa.platform.macos.cache import evict

            evict(descriptor, offset + size)
        else:
            drop_cached_range(descriptor, offset, offset + size)
        return read_at(descriptor, offset, size)


def retry_while_held[R](operation: Callable[[], R]) -> R:
    """Run an operation on a file. On Windows, repeat it for 2.5 seconds while another program holds the file.

    Virus scanners and indexers do that briefly. A file that is still held then raises EBUSY, which is no disk failure.
    """
    if sys.platform == "win32":
        return windows.retry_while_held(operation)
    else:
        return operation()


def wait_until_free(path: Path) -> None:
    """On Windows, wait briefly until no other program holds a file. Raises only EBUSY, if the file stays held.

    SQLite would open a held file read-only, or report it like a failing disk.
    """
    # On other systems, closing the file would release the locks that SQLite has on it.
    if sys.platform == "win32":
        try:
            os.close(windows.retry_while_held(lambda: open_file(path, os.O_RDWR)))
        except OSError as error:
            if error.errno == errno.EBUSY:
                raise


def replace_file(old: Path, new: Path) -> None:
    """Rename a file atomically, replacing even a read-only file of the new name. `sync_folder` makes that durable.

    On Windows, raises EBUSY if another program keeps holding either file. On FAT and on network drives, Windows cannot
    replace an open file at all.
    """
    if sys.platform == "win32":
        windows.retry_while_held(lambda: windows.replace(os.fspath(old), os.fspath(new)))
    else:
        old.replace(new)


def replace_file_in(old: str, new: str, *, folder: int, folder_path: Path) -> None:
    """Rename a file atomically within an open folder, replacing any file that has the new name.

    Windows uses the folder's path instead, because SMB allows no rename that is relative to an open folder.
    """
    if sys.platform == "win32":
        replace_file(folder_path / old, folder_path / new)
    else:
        os.rename(old, new, src_dir_fd=folder, dst_dir_fd=folder)


def remove_file(path: Path, *, missing_ok: bool = False) -> None:
    """Remove a file, even a read-only one. On Windows, raises EBUSY if another program keeps holding it.

    On FAT and on network drives, Windows keeps the name of an open file until the file is closed.
    """
    try:
        if sys.platform == "win32":
            windows.retry_while_held(lambda: windows.remove(os.fspath(path)))
        else:
            path.unlink()
    except FileNotFoundError:
        if not missing_ok:
            raise


if sys.platform != "win32":

    def _sync_on_macos(descriptor: int) -> None:
        """Make what was written survive power loss, as far as the file system can; only local ones fully do."""
        try:
            fcntl.fcntl(descriptor, _FULL_SYNC)
        except OSError as error:
            if error.errno not in _NO_FULL_SYNC:
                raise
            os.fsync(descriptor)

    def _syncfs(descriptor: int) -> int:
        """Call syncfs(2), which Python lacks, and return its error number; 0 if it has succeeded."""
        import ctypes

        call = getattr(ctypes.CDLL(None, use_errno=True), "syncfs", None)
        if call is None:
            return errno.ENOSYS
        return (ctypes.get_errno() or errno.EIO) if call(descriptor) else 0

    def _split(buffers: Sequence[Buffer], size: int) -> tuple[Sequence[Buffer], Sequence[Buffer]]:
        """Split a sequence of buffers into its first `size` bytes and the remainder."""
        for index, buffer in enumerate(buffers):
            if size < len(buffer):
                view = memoryview(buffer)
                return [*buffers[:index], view[:size]], [view[size:], *buffers[index + 1 :]]
            size -= len(buffer)
        return buffers, []

    def _write_all(descriptor: int, offset: int, buffers: Sequence[Buffer], flags: int) -> int:
        """Write all buffers at `offset`, and return the offset after the last byte."""
        for start in range(0, len(buffers), _BUFFERS_MAX):
            rest = list(buffers[start : start + _BUFFERS_MAX])
            while rest:
                written = _write(descriptor, offset, rest, flags)
                offset += written
                while rest and written >= len(rest[0]):
                    written -= len(rest.pop(0))
                if written:
                    rest[0] = memoryview(rest[0])[written:]
        return offset

    def _write(descriptor: int, offset: int, buffers: Sequence[Buffer], flags: int) -> int:
        if flags:
            try:
                return os.pwritev(descriptor, buffers, offset, flags)
            except NotImplementedError:  # This Python was built with a C library that has no pwritev2.
                pass
            except OSError as error:
                if error.errno not in _UNSUPPORTED:
                    raise
        os.lseek(descriptor, offset, os.SEEK_SET)
        return os.writev(descriptor, buffers)
