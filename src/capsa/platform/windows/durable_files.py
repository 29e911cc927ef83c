"""Read, write, sync, rename and remove files on Windows."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
import errno
import mmap
import os
import stat
import struct
import time
from collections.abc import Callable
from contextlib import suppress
from ctypes.wintypes import BOOL, DWORD, HANDLE, LPDWORD, LPVOID
from typing import Final

from capsa.platform.windows import handles
from capsa.platform.windows.bindings import (
    ERROR_DELETE_PENDING,
    ERROR_SHARING_VIOLATION,
    INVALID_HANDLE_VALUE,
    Overlapped,
    check,
    declare,
    descriptor_for,
    error_of,
    handle_of,
    kernel32,
    last_error,
)

PAUSES_SECONDS: Final = tuple(0.01 * 2**number for number in range(8))
"""The pauses between attempts to use a file that another program holds: 2.5 seconds in all, as in kopia."""
_TRANSFER_SIZE_MAX: Final = 16 * 1024 * 1024
"""The largest single read or write. Network drives refuse much larger ones with ERROR_NO_SYSTEM_RESOURCES."""
_ERROR_ACCESS_DENIED: Final = 5
_ERROR_HANDLE_EOF: Final = 38
_ERROR_INVALID_PARAMETER: Final = 87
_NO_POSIX_SEMANTICS: Final = (1, 50, 87, 124, 665)
"""The error codes with which FAT, exFAT, network drives and older systems refuse POSIX-style renames and deletes."""
_NO_FLUSH: Final = (1, 50, 87)
"""The error codes with which network drives refuse to flush a folder."""
_FILE_SHARE_ALL: Final = 0x7
_FILE_FLAG_NO_BUFFERING: Final = 0x20000000
_FILE_WRITE_DATA: Final = 0x2
_FILE_WRITE_THROUGH: Final = 0x2
_FILE_ITSELF: Final = handles.FILE_OPEN_REPARSE_POINT | 0x40  # FILE_NON_DIRECTORY_FILE
_FILE_BASIC_INFORMATION: Final = 4
_FILE_ACCESS_INFORMATION: Final = 8
_FILE_RENAME_INFORMATION: Final = 10
_FILE_DISPOSITION_INFORMATION: Final = 13
_FILE_END_OF_FILE_INFORMATION: Final = 20
_FILE_DISPOSITION_INFORMATION_EX: Final = 64
_FILE_RENAME_INFORMATION_EX: Final = 65
_POSIX_RENAME: Final = 0x43
"""The Windows flags that rename a file as POSIX does, replacing even an open or read-only file.

They are FILE_RENAME_REPLACE_IF_EXISTS, FILE_RENAME_POSIX_SEMANTICS and FILE_RENAME_IGNORE_READONLY_ATTRIBUTE.
"""
_POSIX_DELETE: Final = 0x13
"""The Windows flags that delete a file as POSIX does, even if it is open or read-only.

They are FILE_DISPOSITION_DELETE, FILE_DISPOSITION_POSIX_SEMANTICS and FILE_DISPOSITION_IGNORE_READONLY_ATTRIBUTE.
"""

_ReadFile = declare(kernel32, "ReadFile", BOOL, HANDLE, LPVOID, DWORD, LPDWORD, ctypes.POINTER(Overlapped))
_WriteFile = declare(kernel32, "WriteFile", BOOL, HANDLE, LPVOID, DWORD, LPDWORD, ctypes.POINTER(Overlapped))
_ReOpenFile = declare(kernel32, "ReOpenFile", HANDLE, HANDLE, DWORD, DWORD, DWORD)
_FlushFileBuffers = declare(kernel32, "FlushFileBuffers", BOOL, HANDLE)
_NtQueryInformationFile = handles.declare_information("NtQueryInformationFile")
_NtSetInformationFile = handles.declare_information("NtSetInformationFile")


def read_unbuffered(descriptor: int, offset: int, size: int) -> bytes:
    """Read up to `size` bytes of a synced file from the drive itself, bypassing the cache of Windows.

    `offset` and `size` must be multiples of 4096.
    """
    handle = _ReOpenFile(handle_of(descriptor), handles.FILE_GENERIC_READ, _FILE_SHARE_ALL, _FILE_FLAG_NO_BUFFERING)
    if handle == INVALID_HANDLE_VALUE:
        raise last_error()
    unbuffered = descriptor_for(handle)
    try:
        # An unbuffered read needs memory that is aligned to sectors, which a mapping is.
        buffer = memoryview(mmap.mmap(-1, size))
        return bytes(buffer[: read_into(unbuffered, offset, buffer)])
    finally:
        os.close(unbuffered)


def read_into(descriptor: int, offset: int, buffer: bytearray | memoryview) -> int:
    """Read once from `offset` into a buffer, and return the number of bytes, which is 0 at the end of the file."""
    count, size = DWORD(), min(len(buffer), _TRANSFER_SIZE_MAX)
    target = (ctypes.c_char * size).from_buffer(buffer)
    is_read = _ReadFile(handle_of(descriptor), target, size, count, Overlapped(Offset=offset))
    # A traceback would keep this view alive, and the buffer could then be neither resized nor closed.
    del target
    check(is_read or ctypes.get_last_error() == _ERROR_HANDLE_EOF)
    return count.value


def read_at(descriptor: int, offset: int, size: int) -> bytes:
    """Read `size` bytes of a file from `offset`; fewer only at the end of the file."""
    buffer, count = memoryview(bytearray(size)), 0
    while count < size and (more := read_into(descriptor, offset + count, buffer[count:])):
        count += more
    return bytes(buffer[:count])


def write_at(descriptor: int, offset: int, data: bytes) -> None:
    """Write all the data to a file at `offset`. After an `OSError`, any part of it may have been written."""
    count, done = DWORD(), 0
    while piece := data[done : done + _TRANSFER_SIZE_MAX]:
        check(_WriteFile(handle_of(descriptor), piece, len(piece), count, Overlapped(Offset=offset + done)))
        done += count.value


def sync(descriptor: int) -> None:
    """Flush a file or folder. That needs write access, so a read-only descriptor is reopened if this user may write."""
    handle = handle_of(descriptor)
    if _FlushFileBuffers(handle):
        return
    error = last_error()
    if _NtQueryInformationFile(handle, _FILE_ACCESS_INFORMATION, bytes(4))[0] & _FILE_WRITE_DATA:
        raise error
    try:
        with handles.opened(".", _FILE_WRITE_DATA, folder=descriptor) as writable:
            check(_FlushFileBuffers(writable))
    except OSError as refusal:
        is_folder = handles.read_attributes(handle)[0] & stat.FILE_ATTRIBUTE_DIRECTORY
        if refusal.errno not in (errno.EACCES, errno.EROFS) and not (is_folder and refusal.winerror in _NO_FLUSH):
            raise


def set_size(descriptor: int, size: int) -> None:
    """Cut a file, or extend it, which reserves its clusters. Unlike `os.ftruncate`, this does not write the zeros."""
    _NtSetInformationFile(handle_of(descriptor), _FILE_END_OF_FILE_INFORMATION, struct.pack("<q", size))


def retry_while_held[R](operation: Callable[[], R]) -> R:
    """Retry an operation while another program holds its file; raise EBUSY after 2.5 seconds."""
    pauses = list(PAUSES_SECONDS)
    while True:
        try:
            return operation()
        except OSError as error:
            if error.winerror not in handles.HELD_ERRORS:
                raise
            if not pauses:
                held = OSError(errno.EBUSY, "Another program is using the file", error.filename)
                held.winerror = error.winerror
                raise held from error
        time.sleep(pauses.pop(0))


def replace(old: str, new: str, *, folder: int | None = None) -> None:
    """Rename a file in one attempt. With an open `folder`, both are names in it."""
    request = _name_request(new, folder, _POSIX_RENAME)
    # With FILE_WRITE_THROUGH, NTFS flushes the rename before it returns.
    options = handles.FILE_OPEN_REPARSE_POINT | _FILE_WRITE_THROUGH
    with handles.opened(old, handles.DELETE, folder=folder, options=options) as handle:
        try:
            if not _set_if_supported(handle, _FILE_RENAME_INFORMATION_EX, request, new):
                _clear_read_only(new, folder)
                set_name(handle, _FILE_RENAME_INFORMATION, new, folder, replaces=True)
        except OSError as error:
            if error.winerror in (_ERROR_ACCESS_DENIED, ERROR_DELETE_PENDING) and _is_removable(new, folder):
                raise error_of(ERROR_SHARING_VIOLATION, new) from error
            raise


def set_name(handle: int, information_class: int, new: str, folder: int | None, *, replaces: bool = False) -> None:
    """Rename an open file, or make a hard link to it. `new` is a path, or a name in the open `folder`.

    SMB allows no name that is relative to an open folder ([MS-FSCC], FileRenameInformation). If a drive refuses such a
    name, the folder's present path is used instead.
    """
    try:
        _NtSetInformationFile(handle, information_class, _name_request(new, folder, replaces), new)
    except OSError as error:
        if folder is None or error.winerror != _ERROR_INVALID_PARAMETER:
            raise
        set_name(handle, information_class, handles.path_of(new, folder), None, replaces=replaces)


def _name_request(new: str, folder: int | None, flags: int) -> bytes:
    """Return a FILE_RENAME_INFORMATION, which has the same layout as a FILE_LINK_INFORMATION."""
    name = "\\??\\" + handles.extended_path(new)[4:] if folder is None else handles.relative_name(new)
    encoded = name.encode("utf-16-le", "surrogatepass")
    return struct.pack("@IPI", flags, 0 if folder is None else handle_of(folder), len(encoded)) + encoded + bytes(4)


def _is_removable(path: str, folder: int | None) -> bool:
    """Whether this user may delete a file; raises EISDIR for a folder.

    Windows reports the same error for a rename onto an open file as for a lack of permission. This tells them apart.
    """
    try:
        with handles.opened(path, handles.DELETE, folder=folder, options=_FILE_ITSELF):
            return True
    except FileNotFoundError as error:
        return error.winerror == ERROR_DELETE_PENDING


def remove(path: str, *, folder: int | None = None, is_folder: bool = False) -> None:
    """Remove a file or an empty folder in one attempt. With an open `folder`, the path is a name in it."""
    options = handles.FILE_OPEN_REPARSE_POINT | handles.FILE_DIRECTORY_FILE if is_folder else _FILE_ITSELF
    with handles.opened(path, handles.DELETE, folder=folder, options=options) as handle:
        if not _set_if_supported(handle, _FILE_DISPOSITION_INFORMATION_EX, struct.pack("<I", _POSIX_DELETE), path):
            _clear_read_only(path, folder)
            _NtSetInformationFile(handle, _FILE_DISPOSITION_INFORMATION, b"\1", path)


def _set_if_supported(handle: int, information_class: int, data: bytes, path: str) -> bool:
    try:
        _NtSetInformationFile(handle, information_class, data, path)
    except OSError as error:
        if error.winerror not in _NO_POSIX_SEMANTICS:
            raise
        return False
    return True


def _clear_read_only(path: str, folder: int | None) -> None:
    """Clear the attribute if possible; otherwise the operation that follows reports the problem."""
    access, options = handles.FILE_WRITE_ATTRIBUTES, handles.FILE_OPEN_REPARSE_POINT
    with suppress(OSError), handles.opened(path, access, folder=folder, options=options) as handle:
        attributes, _ = handles.read_attributes(handle)
        if attributes & stat.FILE_ATTRIBUTE_READONLY:
            kept = attributes & ~stat.FILE_ATTRIBUTE_READONLY or stat.FILE_ATTRIBUTE_NORMAL
            _NtSetInformationFile(handle, _FILE_BASIC_INFORMATION, struct.pack("<32xI4x", kept))
