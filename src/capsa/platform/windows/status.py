"""Read the status of a file on Windows, in the form of a POSIX `stat`."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import os
import stat
from typing import Final

from msgspec import Struct

from capsa.platform.windows import handles
from capsa.platform.windows.attributes import RECALL_ON_OPEN, Record
from capsa.platform.windows.bindings import handle_of

UNIX_EPOCH_TICKS: Final = 116_444_736_000_000_000
"""1970 as a FILETIME, which counts ticks of 100 nanoseconds since 1601."""


class WindowsStatus(Struct, frozen=True):
    """The fields of `os.stat_result` that capsa uses, with the meanings that they have in POSIX."""

    st_mode: int
    """Windows has no permission bits. A file counts as private to its owner, and is writable unless it is read-only."""
    st_ino: int
    st_dev: int
    st_nlink: int
    st_size: int
    st_mtime_ns: int
    st_ctime_ns: int
    """The time of the last change of any kind. In Python's own `stat`, this is the time of creation."""
    st_file_attributes: int
    st_reparse_tag: int
    st_uid: int = 0
    st_gid: int = 0
    st_rdev: int = 0

    @property
    def st_blocks(self) -> int:
        """The size in blocks of 512 bytes: no file counts as sparse."""
        return -(-self.st_size // 512)


def read_status(target: int | str, *, follow: bool, folder: int | None) -> WindowsStatus:
    """Return the POSIX-style `stat` result of a descriptor, a path, or a name in the open `folder`.

    `follow` says whether links are followed. This implements `capsa.platform.status.read_status`.
    """
    if isinstance(target, int):
        return _status_of_open(target)
    descriptor = handles.open_for_status(target, follow=follow, folder=folder)
    try:
        return _status_of_open(descriptor)
    finally:
        os.close(descriptor)


def _status_of_open(descriptor: int) -> WindowsStatus:
    found, times, attributes, tag = os.fstat(descriptor), handles.FileBasicInfo(), 0, 0
    mode = found.st_mode
    # Pipes and consoles have neither times nor attributes.
    if stat.S_IFMT(mode) in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK):
        times, tag = handles.read_basic_info(handle_of(descriptor))
        attributes = times.FileAttributes & ~RECALL_ON_OPEN
        mode = _mode_of(attributes, tag)
    # FAT keeps no change time, and reports 0.
    changed_ns = _unix_ns(times.ChangeTime) if times.ChangeTime else found.st_mtime_ns
    return WindowsStatus(
        mode, found.st_ino, found.st_dev, found.st_nlink, found.st_size, found.st_mtime_ns, changed_ns, attributes, tag
    )


def status_of_listed(record: Record, device: int) -> WindowsStatus:
    """Return the status of a file that must not be opened, or cannot be, from the listing of its folder."""
    _, attributes, tag, size, written, changed, file_id = record
    written_ns, changed_ns = _unix_ns(written), _unix_ns(changed or written)
    return WindowsStatus(_mode_of(attributes, tag), file_id, device, 1, size, written_ns, changed_ns, attributes, tag)


def _unix_ns(ticks: int) -> int:
    return (ticks - UNIX_EPOCH_TICKS) * 100


def _mode_of(attributes: int, tag: int) -> int:
    if handles.is_link_tag(tag):
        return stat.S_IFLNK | 0o777
    if attributes & stat.FILE_ATTRIBUTE_DIRECTORY:  # On a folder, "read-only" only marks a custom icon or name.
        return stat.S_IFDIR | 0o700
    return stat.S_IFREG | (0o400 if attributes & stat.FILE_ATTRIBUTE_READONLY else 0o600)
