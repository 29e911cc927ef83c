"""Make, rename and remove the entries of an open folder on Windows, through handles that follow no link.

The information classes and their structures are those of [MS-FSCC] 2.4.
"""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
import errno
import os
import stat
import struct
from contextlib import AbstractContextManager, suppress
from ctypes import wintypes
from typing import Final

from capsa.platform.windows import durable_files, handles
from capsa.platform.windows.attributes import portable_target
from capsa.platform.windows.bindings import check_status, close_handle, declare, handle_of, ntdll
from capsa.platform.windows.status import UNIX_EPOCH_TICKS, read_status

_BASIC: Final = 4
_RENAME: Final = 10
_LINK: Final = 11
_NAMES: Final = 12

_SETTABLE_ATTRIBUTES: Final = 0x183127
"""The mask of the file attributes that FileBasicInformation replaces, including the pins of cloud files."""
_SPARE_LINK: Final = ".link-{}.capsa-part"
_NO_LINKS: Final = "Windows makes symbolic links only on NTFS, and only in Developer Mode or for an administrator"

_STATUS_BLOCK = ctypes.POINTER(handles.IoStatusBlock)
_set = handles.declare_information("NtSetInformationFile")
_NtQueryDirectoryFile = declare(
    ntdll,
    "NtQueryDirectoryFile",
    wintypes.LONG,
    *(wintypes.HANDLE, wintypes.HANDLE, wintypes.LPVOID, wintypes.LPVOID, _STATUS_BLOCK, wintypes.LPVOID),
    *(wintypes.ULONG, ctypes.c_int, wintypes.BOOLEAN, ctypes.POINTER(handles.UnicodeString), wintypes.BOOLEAN),
)


def _opened(name: str, folder: int | None, access: int) -> AbstractContextManager[int]:
    """Give the handle of an entry itself. This neither follows a link nor downloads a cloud file."""
    return handles.opened(name, access, folder=folder, options=handles.FILE_OPEN_REPARSE_POINT)


def has_name(name: str, folder: int) -> bool:
    """Whether an open folder has an entry with this name. A dangling link counts."""
    with suppress(OSError), _opened(name, folder, 0):
        return True
    return False


def listed_name(name: str, folder: int) -> str:
    """Return the name under which an entry is listed, given its name in any case, or its short name."""
    encoded, found = name.encode("utf-16-le", "surrogatepass"), ctypes.create_string_buffer(1024)
    pattern = handles.UnicodeString(len(encoded), len(encoded), encoded)
    # The folder is opened again, because a handle keeps the search pattern of its first query.
    with _opened(".", folder, handles.FILE_GENERIC_READ) as handle:
        block = handles.IoStatusBlock()
        check_status(_NtQueryDirectoryFile(handle, None, None, None, block, found, 1024, _NAMES, 1, pattern, 1), name)
    (size,) = struct.unpack_from("<8xI", found)
    return found.raw[12 : 12 + size].decode("utf-16-le", "surrogatepass")


def listed_last_name(path: str) -> str:
    """Return a path's last component as its folder lists it, in full and in its true case; `OSError` if missing."""
    parent, name = os.path.split(path)
    folder = handles.open_folder(parent or ".", follow=True, folder=None)
    try:
        # Opening the entry rejects a name with a wildcard, for which the listing would return any match.
        with _opened(name, folder, 0):
            return listed_name(name, folder)
    finally:
        os.close(folder)


def read_link(name: str, folder: int) -> str:
    """Return the target of a symbolic link in an open folder, with `/` as its separator."""
    return portable_target(os.readlink(handles.path_of(name, folder)))  # noqa: PTH115 - a Path is normalised


def make_folder(name: str, folder: int) -> None:
    """Create a subfolder in an open folder. Raises EEXIST if it exists."""
    options = handles.FILE_DIRECTORY_FILE | handles.FILE_OPEN_REPARSE_POINT
    close_handle(handles.open_handle(name, 0, folder=folder, disposition=handles.FILE_CREATE, options=options))


def make_link(name: str, target: str, folder: int, *, replace: bool) -> None:
    """Create a symbolic link in an open folder. With `replace`, it takes the place of an existing file or link.

    CreateSymbolicLinkW deals with the privilege and with Developer Mode. Raises ENOTSUP if links cannot be made.
    """
    first_name = _SPARE_LINK.format(os.getpid()) if replace else name
    path, target = handles.path_of(first_name, folder), target.replace("/", "\\")
    # Windows must be told whether the link leads to a folder. A target on a share is not checked, because that would
    # send the user's credentials to its server.
    leads_to = os.path.normpath(os.path.join(path, "..", target))  # noqa: PTH118
    is_folder = target.endswith("\\") or (not target.startswith("\\\\") and os.path.isdir(leads_to))
    try:
        os.symlink(target, path, is_folder)  # noqa: PTH211
    except OSError as error:
        if error.winerror not in (1, 50, 1314):  # INVALID_FUNCTION, NOT_SUPPORTED, PRIVILEGE_NOT_HELD
            raise
        raise OSError(errno.ENOTSUP, _NO_LINKS, name) from error
    # Wine reports success without creating a link.
    if not has_name(first_name, folder):
        raise OSError(errno.ENOTSUP, _NO_LINKS, name)
    if replace:
        try:
            remove(name, folder, is_folder=False)
            rename(first_name, name, folder, replace=False)
        except OSError:
            remove(first_name, folder, is_folder=False)
            raise


def make_hard_link(name: str, first_name: str, folder: int, first_folder: int) -> None:
    """Create `name` in `folder` as a hard link to the file `first_name` in `first_folder`."""
    # CreateHardLinkW requests the same access right.
    with _opened(first_name, first_folder, handles.FILE_WRITE_ATTRIBUTES) as handle:
        durable_files.set_name(handle, _LINK, name, folder)


def rename(old: str, new: str, folder: int, *, replace: bool) -> None:
    """Rename a file within an open folder, retrying while another program holds it. `replace` allows overwriting."""

    def attempt() -> None:
        if replace:
            durable_files.replace(old, new, folder=folder)
        else:
            with _opened(old, folder, handles.DELETE) as handle:
                durable_files.set_name(handle, _RENAME, new, folder)

    durable_files.retry_while_held(attempt)


def remove(name: str, folder: int, *, is_folder: bool) -> None:
    """Remove a file, a link or an empty subfolder from an open folder.

    For Windows, a junction and a link to a folder are folders themselves.
    """
    with _opened(name, folder, 0) as handle:
        attributes, tag = handles.read_attributes(handle)
    is_folder |= bool(attributes & stat.FILE_ATTRIBUTE_DIRECTORY) and handles.is_link_tag(tag)
    durable_files.retry_while_held(lambda: durable_files.remove(name, folder=folder, is_folder=is_folder))


def set_time(target: int | str, mtime_ns: int) -> None:
    """Set the modification and access times of a file, given by descriptor or path."""
    # Zero and negative times have special meanings for Windows, such as "leave unchanged".
    ticks = max(1, mtime_ns // 100 + UNIX_EPOCH_TICKS)
    _set_basic(target, struct.pack("<8xqq16x", ticks, ticks))


def set_read_only(target: int | str, *, is_read_only: bool) -> None:
    """Set or clear the read-only attribute of a file, given by descriptor or path. A folder stays as it is."""
    before = read_status(target, follow=False, folder=None).st_file_attributes
    if not before & stat.FILE_ATTRIBUTE_DIRECTORY and bool(before & stat.FILE_ATTRIBUTE_READONLY) != is_read_only:
        after = before & _SETTABLE_ATTRIBUTES ^ stat.FILE_ATTRIBUTE_READONLY
        _set_basic(target, struct.pack("<32xI4x", after or stat.FILE_ATTRIBUTE_NORMAL))


def _set_basic(target: int | str, information: bytes) -> None:
    """Set a file's times or attributes.

    The file's own handle is preferred, because closing it could otherwise set the modification time again.
    """
    if isinstance(target, int):
        with suppress(PermissionError):
            _set(handle_of(target), _BASIC, information)
            return
    name, folder = (".", target) if isinstance(target, int) else (target, None)
    with _opened(name, folder, handles.FILE_WRITE_ATTRIBUTES) as handle:
        _set(handle, _BASIC, information)
