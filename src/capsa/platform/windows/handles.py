"""Open files and folders on Windows, by path or relative to an open folder.

Unlike `os.open`, these functions let other programs rename or delete the file meanwhile, open folders, accept paths of
any length, and can refuse to follow a link.
"""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
import errno
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from ctypes import wintypes
from typing import Final

from capsa.platform.windows.attributes import is_link_tag as is_link_tag  # noqa: PLC0414
from capsa.platform.windows.attributes import is_placeholder
from capsa.platform.windows.bindings import (
    ERROR_SHARING_VIOLATION,
    STATUS_DELETE_PENDING,
    check,
    check_status,
    close_handle,
    declare,
    descriptor_for,
    error_of,
    handle_of,
    kernel32,
    ntdll,
)

FILE_READ_ATTRIBUTES: Final = 0x80
FILE_WRITE_ATTRIBUTES: Final = 0x100
DELETE: Final = 0x10000
SYNCHRONIZE: Final = 0x100000
FILE_GENERIC_READ: Final = 0x120089
FILE_GENERIC_WRITE: Final = 0x120116

FILE_OPEN: Final = 1
FILE_CREATE: Final = 2
FILE_OPEN_IF: Final = 3

FILE_DIRECTORY_FILE: Final = 0x1
FILE_SYNCHRONOUS_IO_NONALERT: Final = 0x20
FILE_OPEN_FOR_BACKUP_INTENT: Final = 0x4000
FILE_OPEN_REPARSE_POINT: Final = 0x200000

HELD_ERRORS: Final = frozenset({32, 33, 1224})
"""ERROR_SHARING_VIOLATION, ERROR_LOCK_VIOLATION and ERROR_USER_MAPPED_FILE."""

_SHARE_ALL: Final = 0x7
_OBJ_CASE_INSENSITIVE: Final = 0x40
_FILE_BASIC_INFO: Final = 0
_FILE_ATTRIBUTE_TAG_INFO: Final = 9
_PATH_LENGTH_MAX: Final = 32_768
_PATH_SIZE_MAX: Final = 0xFFFE
_STATUS_FILE_IS_A_DIRECTORY: Final = ctypes.c_long(0xC00000BA).value
_ACCESS: Final = {
    os.O_RDONLY: FILE_GENERIC_READ,
    os.O_WRONLY: FILE_GENERIC_WRITE,
    os.O_RDWR: FILE_GENERIC_READ | FILE_GENERIC_WRITE,
}


class UnicodeString(ctypes.Structure):
    """UNICODE_STRING; its lengths count bytes."""

    _fields_ = (("Length", wintypes.USHORT), ("MaximumLength", wintypes.USHORT), ("Buffer", ctypes.c_char_p))


class _ObjectAttributes(ctypes.Structure):
    _fields_ = (
        ("Length", wintypes.ULONG),
        ("RootDirectory", wintypes.HANDLE),
        ("ObjectName", ctypes.POINTER(UnicodeString)),
        ("Attributes", wintypes.ULONG),
        ("SecurityDescriptor", wintypes.LPVOID),
        ("SecurityQualityOfService", wintypes.LPVOID),
    )


class IoStatusBlock(ctypes.Structure):
    """IO_STATUS_BLOCK, which the functions of ntdll fill in."""

    _fields_ = (("Status", wintypes.LPVOID), ("Information", ctypes.c_size_t))


class FileBasicInfo(ctypes.Structure):
    """FILE_BASIC_INFO: the four times of a file, and its attributes."""

    _fields_ = (
        ("CreationTime", wintypes.LARGE_INTEGER),
        ("LastAccessTime", wintypes.LARGE_INTEGER),
        ("LastWriteTime", wintypes.LARGE_INTEGER),
        ("ChangeTime", wintypes.LARGE_INTEGER),
        ("FileAttributes", wintypes.DWORD),
    )


class _FileAttributeTagInfo(ctypes.Structure):
    _fields_ = (("FileAttributes", wintypes.DWORD), ("ReparseTag", wintypes.DWORD))


_NtCreateFile = declare(
    ntdll,
    "NtCreateFile",
    wintypes.LONG,
    wintypes.PHANDLE,
    wintypes.DWORD,
    ctypes.POINTER(_ObjectAttributes),
    ctypes.POINTER(IoStatusBlock),
    wintypes.PLARGE_INTEGER,
    wintypes.ULONG,
    wintypes.ULONG,
    wintypes.ULONG,
    wintypes.ULONG,
    wintypes.LPVOID,
    wintypes.ULONG,
)
GetFileInformationByHandleEx = declare(
    kernel32,
    "GetFileInformationByHandleEx",
    wintypes.BOOL,
    wintypes.HANDLE,
    ctypes.c_int,
    wintypes.LPVOID,
    wintypes.DWORD,
)
_GetFinalPathNameByHandleW = declare(
    kernel32,
    "GetFinalPathNameByHandleW",
    wintypes.DWORD,
    *(wintypes.HANDLE, wintypes.LPWSTR, wintypes.DWORD, wintypes.DWORD),
)


def extended_path(path: str) -> str:
    r"""Return a path in the absolute form with the prefix `\\?\`, to which the limit of 260 characters does not apply.

    `os.path.abspath` would remove a final dot or space from a name, and take `nul` for the device.
    """
    if path.startswith(("\\\\?\\", "\\\\.\\")):
        return "\\\\?\\" + path[4:]
    drive, rest = os.path.splitdrive(path.replace("/", "\\"))
    root, rest = "\\" if rest.startswith("\\") else "", rest.lstrip("\\")
    start = drive + root if drive and root else os.path.abspath(drive + root)  # noqa: PTH100
    whole = os.path.normpath(os.path.join(start, rest))  # noqa: PTH118
    if whole.startswith("\\\\?\\"):
        return whole
    return "\\\\?\\UNC" + whole[1:] if whole.startswith("\\\\") else "\\\\?\\" + whole


def open_handle(
    path: str,
    access: int,
    *,
    folder: int | None,
    disposition: int = FILE_OPEN,
    options: int = 0,
    security: int | None = None,
) -> int:
    """Open a path, or one name in the open `folder`, with NtCreateFile. The caller closes the handle.

    `security` is the address of the security descriptor for a new file.
    """
    if folder is None:
        native, root = "\\??\\" + extended_path(path)[4:], None
    else:
        native, root = relative_name(path), handle_of(folder)
    encoded = native.encode("utf-16-le", "surrogatepass")
    if "\0" in native:
        raise ValueError("embedded null character")
    if len(encoded) > _PATH_SIZE_MAX:
        raise OSError(errno.ENAMETOOLONG, "The path is too long", path)
    name = UnicodeString(len(encoded), len(encoded), encoded)
    place = _ObjectAttributes(
        ctypes.sizeof(_ObjectAttributes), root, ctypes.pointer(name), _OBJ_CASE_INSENSITIVE, security
    )
    handle = wintypes.HANDLE()
    status = _NtCreateFile(
        handle,
        access | FILE_READ_ATTRIBUTES | SYNCHRONIZE,
        place,
        IoStatusBlock(),
        None,
        stat.FILE_ATTRIBUTE_NORMAL,
        _SHARE_ALL,
        disposition,
        options | FILE_SYNCHRONOUS_IO_NONALERT | FILE_OPEN_FOR_BACKUP_INTENT,
        None,
        0,
    )
    if status == _STATUS_FILE_IS_A_DIRECTORY:
        raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), path)
    # A deleted file keeps its name until it is closed. Reporting the file as held lets the caller retry.
    if status == STATUS_DELETE_PENDING and disposition != FILE_OPEN:
        raise error_of(ERROR_SHARING_VIOLATION, path)
    check_status(status, path)
    assert handle.value is not None
    return handle.value


@contextmanager
def opened(path: str, access: int, *, folder: int | None = None, options: int = 0) -> Iterator[int]:
    """Give the handle of an existing file or folder for the context, with the arguments of `open_handle`."""
    handle = open_handle(path, access, folder=folder, options=options)
    try:
        yield handle
    finally:
        close_handle(handle)


def declare_information(name: str) -> Callable[..., bytes]:
    """Return a function like NtSetInformationFile, which takes and returns the bytes of an information class."""
    status_block = ctypes.POINTER(IoStatusBlock)
    function = declare(
        ntdll, name, wintypes.LONG, wintypes.HANDLE, status_block, wintypes.LPVOID, *[wintypes.ULONG] * 2
    )

    def call(handle: int, information_class: int, data: bytes, path: str | None = None) -> bytes:
        buffer = ctypes.create_string_buffer(data, len(data))
        check_status(function(handle, IoStatusBlock(), buffer, len(data), information_class), path)
        return buffer.raw

    return call


def relative_name(name: str) -> str:
    """Return the name for NtCreateFile. Refuse separators, which lead to other folders, and the colon of a stream."""
    if name == ".." or any(character in name for character in "\\/:"):
        raise OSError(errno.EINVAL, "Windows does not allow this file name", name)
    return "" if name == "." else name


def path_of(name: str, folder: int) -> str:
    """Return the present path of a name in an open folder, for the calls that take no handle."""
    buffer = ctypes.create_unicode_buffer(_PATH_LENGTH_MAX)
    check(_GetFinalPathNameByHandleW(handle_of(folder), buffer, _PATH_LENGTH_MAX, 0), name)
    return buffer.value.removesuffix("\\") + "\\" + relative_name(name)


def read_attributes(handle: int) -> tuple[int, int]:
    """Return the attributes of an open file, and its reparse tag, which is 0 unless the file is a reparse point."""
    basic, tag = read_basic_info(handle)
    return basic.FileAttributes, tag


def read_basic_info(handle: int) -> tuple[FileBasicInfo, int]:
    """Return an open file's times and attributes, and its reparse tag.

    Only a reparse point is asked for its tag, because FAT and exFAT refuse that query.
    """
    basic, info = FileBasicInfo(), _FileAttributeTagInfo()
    check(GetFileInformationByHandleEx(handle, _FILE_BASIC_INFO, ctypes.byref(basic), ctypes.sizeof(basic)))
    if not basic.FileAttributes & stat.FILE_ATTRIBUTE_REPARSE_POINT:
        return basic, 0
    check(GetFileInformationByHandleEx(handle, _FILE_ATTRIBUTE_TAG_INFO, ctypes.byref(info), ctypes.sizeof(info)))
    return basic, info.ReparseTag


def open_file(path: str, flags: int, *, follow: bool, folder: int | None) -> int:
    """Open a file with the flags of `os.open`, and return its descriptor.

    A link is refused unless `follow` is set. `folder` is an open folder in which to look up the name, like `dir_fd`.
    """
    disposition = FILE_OPEN if not flags & os.O_CREAT else FILE_CREATE if flags & os.O_EXCL else FILE_OPEN_IF
    access = _ACCESS[flags & (os.O_WRONLY | os.O_RDWR)]
    follow = follow and disposition != FILE_CREATE  # As in POSIX, a dangling link counts as an existing file.
    descriptor = _open(path, access, disposition, 0, follow=follow, folder=folder, flags=flags & os.O_APPEND)
    try:
        if access != FILE_GENERIC_READ and read_attributes(handle_of(descriptor))[0] & stat.FILE_ATTRIBUTE_DIRECTORY:
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), path)
        # The file is truncated only now. Truncating it while opening would also empty a link that is then refused.
        if flags & os.O_TRUNC:
            os.ftruncate(descriptor, 0)
    except BaseException:
        os.close(descriptor)
        raise
    return descriptor


def open_folder(path: str, *, follow: bool, folder: int | None) -> int:
    """Open a folder for reading, and return its descriptor.

    A link is refused unless `follow` is set. `folder` is an open folder in which to look up the name, like `dir_fd`.
    """
    return _open(path, FILE_GENERIC_READ, FILE_OPEN, FILE_DIRECTORY_FILE, follow=follow, folder=folder)


def _open(
    path: str, access: int, disposition: int, options: int, *, follow: bool, folder: int | None, flags: int = 0
) -> int:
    def open_with(more_options: int) -> int:
        handle = open_handle(path, access, folder=folder, disposition=disposition, options=options | more_options)
        return descriptor_for(handle, flags)

    if follow:
        return open_with(0)
    itself = open_with(FILE_OPEN_REPARSE_POINT)
    try:
        attributes, tag = read_attributes(handle_of(itself))
        if is_link_tag(tag):
            raise OSError(errno.ELOOP, "It is a link or a junction", path)
        if not tag and not is_placeholder(attributes):  # Windows hides the tags of cloud files from most programs
            return os.dup(itself)
        # The content of a deduplicated or synchronised file is only readable through its filter driver.
        content = open_with(0)
        if not os.path.sameopenfile(itself, content):
            os.close(content)
            raise OSError(errno.ELOOP, "It was replaced while it was being opened", path)
        return content
    finally:
        os.close(itself)


def open_for_status(path: str, *, follow: bool, folder: int | None) -> int:
    """Return a descriptor that only serves to read a status. No lock prevents this, and it downloads no cloud file."""
    itself = open_handle(path, 0, folder=folder, options=FILE_OPEN_REPARSE_POINT)
    try:
        is_followed = follow and is_link_tag(read_attributes(itself)[1])
    except BaseException:
        close_handle(itself)
        raise
    if not is_followed:
        return descriptor_for(itself)
    close_handle(itself)
    return descriptor_for(open_handle(path, 0, folder=folder))
