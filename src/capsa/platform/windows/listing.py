"""List an open folder on Windows. `os.scandir` takes no descriptor there, and reports no change times."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
import os
import stat
from typing import Final

from capsa.platform.windows.attributes import Record, is_link_tag, is_placeholder, parse_listing
from capsa.platform.windows.bindings import handle_of, last_error
from capsa.platform.windows.handles import GetFileInformationByHandleEx, open_folder
from capsa.platform.windows.status import WindowsStatus, read_status, status_of_listed

_FILE_ID_BOTH_DIRECTORY_INFO: Final = 10
_FILE_FULL_DIRECTORY_INFO: Final = 14
_WITHOUT_IDS: Final = (1, 50, 87, 124)
"""How file systems without file ids, such as some network drives, refuse a listing that has them."""
_END_OF_LISTING: Final = (2, 18)
"""The error codes with which Windows reports that a folder's listing has no further entries.

They are ERROR_FILE_NOT_FOUND, for the empty root of a drive, which has no `.` either, and ERROR_NO_MORE_FILES.
"""
_BUFFER_SIZE: Final = 64 * 1024
"""The size of the buffer for listing a folder. Older SMB servers refuse larger requests."""


class WindowsEntry:
    """The part of `os.DirEntry` that capsa uses. Links are never followed."""

    def __init__(self, folder: int, record: Record) -> None:
        self.name = record.name
        self._folder = folder
        self._record = record

    def is_dir(self, *, follow_symlinks: bool) -> bool:
        assert not follow_symlinks
        return bool(self._record.attributes & stat.FILE_ATTRIBUTE_DIRECTORY) and not is_link_tag(self._record.tag)

    def stat(self, *, follow_symlinks: bool) -> WindowsStatus:
        """Return the entry's status, from the file if possible: NTFS listings lag for open files and hard links."""
        assert not follow_symlinks
        if not is_placeholder(self._record.attributes):
            try:
                return read_status(self.name, follow=False, folder=self._folder)
            except PermissionError:
                # Some files, such as the page file, cannot be opened at all. A backup reports that when it reads the
                # file.
                pass
        return status_of_listed(self._record, os.fstat(self._folder).st_dev)


def list_folder(folder: int) -> dict[str, WindowsEntry]:
    """Return the entries of an open folder by their names, with file ids if the file system has them."""
    try:
        return _list(folder, has_ids=True)
    except OSError as error:
        if error.winerror not in _WITHOUT_IDS:
            raise
        return _list(folder, has_ids=False)


def _list(folder: int, *, has_ids: bool) -> dict[str, WindowsEntry]:
    entries: dict[str, WindowsEntry] = {}
    information_class = _FILE_ID_BOTH_DIRECTORY_INFO if has_ids else _FILE_FULL_DIRECTORY_INFO
    buffer, own = ctypes.create_string_buffer(_BUFFER_SIZE), open_folder(".", follow=True, folder=folder)
    # The listing uses its own handle, because a handle has one position, which other threads must not move.
    try:
        while GetFileInformationByHandleEx(handle_of(own), information_class, buffer, _BUFFER_SIZE):
            entries.update((one.name, WindowsEntry(folder, one)) for one in parse_listing(buffer.raw, has_ids=has_ids))
        if (error := last_error()).winerror not in _END_OF_LISTING:
            raise error
    finally:
        os.close(own)
    return entries
