"""Write to files at a position, and make files and folders survive power loss; macOS has its own calls for that."""

from __future__ import annotations

import errno
import fcntl
import os
import struct
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from capsa.core.ids import Buffer

LARGE: Final = 256 * 1024
"""Bytes of a buffer that does not stay in the machine's memory once it is on the disk."""
_BUFFERS_MAX: Final = 1024  # IOV_MAX on Linux and macOS
_PAGE_SIZE: Final = 4096
_RWF_DONTCACHE: Final = 0x80
"""Linux 6.14, pwritev2(2): memory pages that the write needs are given back, and taken again by the next write."""
_UNSUPPORTED: Final = (errno.EOPNOTSUPP, errno.ENOTSUP, errno.EINVAL, errno.ENOSYS)
_FULL_SYNC: Final = 51
"""F_FULLFSYNC of fcntl(2): fsync there stops at the drive's cache."""
_PREALLOCATE: Final = 42
_ALLOCATE_ALL: Final = 4
_FROM_PHYSICAL_END: Final = 3
_FSTORE: Final = struct.Struct("@Iiqqq")
"""`fstore_t`: flags, where from, offset, length, and how much there came to be."""
_NO_FULL_SYNC: Final = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY, errno.ENOSYS)


def write_at(descriptor: int, offset: int, buffers: Sequence[Buffer]) -> None:
    """Write buffers, one after the other, from `offset` on; an `OSError` leaves any part of them written.

    What is large is seldom read again soon, and ever new pages to cache it cost more than the copy into
    them: where the system can, it leaves its memory, and so does what is written with it. Small
    buffers among themselves stay, for to read many of them back from the disk takes long.
    """
    if sys.platform == "linux" and max(map(len, buffers), default=0) >= LARGE:
        # The last page stays: where the next write goes on, it would have to be read first.
        size = sum(map(len, buffers))
        passing, buffers = _split(buffers, size - (offset + size) % _PAGE_SIZE)
        offset = _write_all(descriptor, offset, passing, _RWF_DONTCACHE)
    _write_all(descriptor, offset, buffers, 0)


def sync_file(descriptor: int) -> None:
    """Make what was written survive power loss. After an error, what it covered may be lost for good."""
    if sys.platform == "darwin":
        _sync_on_macos(descriptor)
    else:
        os.fdatasync(descriptor)


def sync_whole(descriptor: int) -> None:
    """Make a file with its times and permissions, or the names in a folder, survive power loss."""
    if sys.platform == "darwin":
        _sync_on_macos(descriptor)
    else:
        os.fsync(descriptor)


def sync_folder(path: Path) -> None:
    """Make the files made, renamed and removed in a folder survive power loss, as far as its file system can."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        sync_whole(descriptor)
    except OSError as error:
        if error.errno not in _UNSUPPORTED:  # some network disks sync files alone
            raise
    finally:
        os.close(descriptor)


def _sync_on_macos(descriptor: int) -> None:
    """Make what was written survive power loss, as far as the file system can: only those of local disks fully do."""
    try:
        fcntl.fcntl(descriptor, _FULL_SYNC)
    except OSError as error:
        if error.errno not in _NO_FULL_SYNC:
            raise
        os.fsync(descriptor)


def allocate_on_macos(descriptor: int, size: int, more: int) -> None:
    """Make a file `size` bytes long, with room on the disk for the `more` bytes that it lacks; `ENOSPC`."""
    fcntl.fcntl(descriptor, _PREALLOCATE, _FSTORE.pack(_ALLOCATE_ALL, _FROM_PHYSICAL_END, 0, more, 0))
    os.ftruncate(descriptor, size)


def _split(buffers: Sequence[Buffer], size: int) -> tuple[Sequence[Buffer], Sequence[Buffer]]:
    """The first `size` bytes, and the others."""
    for index, buffer in enumerate(buffers):
        if size < len(buffer):
            view = memoryview(buffer)
            return [*buffers[:index], view[:size]], [view[size:], *buffers[index + 1 :]]
        size -= len(buffer)
    return buffers, []


def _write_all(descriptor: int, offset: int, buffers: Sequence[Buffer], flags: int) -> int:
    """Write them; where they end."""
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
        except NotImplementedError:  # this Python was built with a C library that has no pwritev2
            pass
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise
    os.lseek(descriptor, offset, os.SEEK_SET)
    return os.writev(descriptor, buffers)
