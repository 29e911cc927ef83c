"""What the attributes and reparse tags of Windows mean for a backup ([MS-FSCC] 2.1.2.1 and 2.6).

This module makes no system calls, so that it is tested on every system.
"""

from __future__ import annotations

import re
import stat
import struct
from collections.abc import Iterator
from typing import Final, NamedTuple

RECALL_ON_OPEN: Final = 0x40000
"""The attribute of a cloud placeholder in a listing. Elsewhere, this bit marks a file with extended attributes."""
RECALL_ON_DATA_ACCESS: Final = 0x400000
_NAME_SURROGATE: Final = 0x20000000
_SYMLINK: Final = 0xA000000C
_WITHOUT_CONTENT: Final = frozenset({0x8000001B, 0x80000023, 0x80000024, 0x80000025, 0x80000026})
"""The tags of an app's execution alias, a Unix socket, and WSL's FIFOs and devices. Windows cannot open them."""
_PROTECTED: Final = stat.FILE_ATTRIBUTE_HIDDEN | stat.FILE_ATTRIBUTE_SYSTEM
_OF_THE_VOLUME: Final = frozenset(
    {"system volume information", "$recycle.bin", "pagefile.sys", "swapfile.sys", "hiberfil.sys", "dumpstack.log.tmp"}
)
_ALWAYS_LOCKED: Final = re.compile(
    r"(ntuser|usrclass)\.dat(\.log[12]?|\{[-0-9a-f]{36}\}\..+\.(blf|regtrans-ms))?"
    r"|\.849c9593-d756-4e56-8d6e-42412f2a707b"
)
"""The lower-case names of a user's registry files with their logs, and of OneDrive's marker.

These files are hidden, but not all of them have the system attribute.
"""
_RECORD: Final = struct.Struct("<I20xqqq8xIII28xQ")
"""The binary layout of an entry in a Windows folder listing (FILE_ID_BOTH_DIR_INFO), up to the file name."""
_RECORD_WITHOUT_ID: Final = struct.Struct("<I20xqqq8xIII")
"""The binary layout of an entry in a folder listing without file ids (FILE_FULL_DIR_INFO), up to the file name."""


class Record(NamedTuple):
    """An entry as its folder lists it. Times are FILETIMEs. Times and size may lag behind those of the file itself."""

    name: str
    attributes: int
    tag: int
    size: int
    written: int
    changed: int
    file_id: int = 0


def parse_listing(data: bytes, *, has_ids: bool = True) -> Iterator[Record]:
    """Yield the entries in a chain of FILE_ID_BOTH_DIR_INFO, or else of FILE_FULL_DIR_INFO, except `.` and `..`."""
    start, step, layout = 0, -1, _RECORD if has_ids else _RECORD_WITHOUT_ID
    while step:
        step, written, changed, size, attributes, name_size, extra, *file_id = layout.unpack_from(data, start)
        name = data[start + layout.size : start + layout.size + name_size].decode("utf-16-le", "surrogatepass")
        tag = extra if attributes & stat.FILE_ATTRIBUTE_REPARSE_POINT else 0
        # Without a reparse point, `extra` is the size of the extended attributes, and this bit only marks their
        # presence.
        if extra and not tag:
            attributes &= ~RECALL_ON_OPEN
        if name not in (".", ".."):
            yield Record(name, attributes, tag, size, written, changed, *file_id)
        start += step


def is_link_tag(tag: int) -> bool:
    """Whether a reparse point leads to another name. Others, such as OneDrive's files, are ordinary files."""
    return bool(tag & _NAME_SURROGATE)


def is_placeholder(attributes: int) -> bool:
    """Whether reading a file, or listing a folder, would fetch it from remote storage."""
    offline = 0 if attributes & stat.FILE_ATTRIBUTE_DIRECTORY else stat.FILE_ATTRIBUTE_OFFLINE
    return bool(attributes & (RECALL_ON_OPEN | RECALL_ON_DATA_ACCESS | offline))


def system_kind(name: str, attributes: int, tag: int) -> str | None:
    """Return "junction" or "system" for an entry that only has meaning on this installation of Windows; else None."""
    if is_link_tag(tag) and tag != _SYMLINK:
        return "junction"
    is_of_volume = attributes & _PROTECTED == _PROTECTED and name.lower() in _OF_THE_VOLUME
    is_hidden_file = attributes & stat.FILE_ATTRIBUTE_HIDDEN and not attributes & stat.FILE_ATTRIBUTE_DIRECTORY
    is_locked = is_hidden_file and _ALWAYS_LOCKED.fullmatch(name.lower())
    return "system" if is_of_volume or is_locked or tag in _WITHOUT_CONTENT else None


def portable_target(target: str) -> str:
    """Return a link's target with `/` between its names, and without the prefix that Windows adds if it is absolute."""
    target = target.replace("\\", "/")
    if target.startswith("//?/UNC/"):
        return "/" + target.removeprefix("//?/UNC")
    return target.removeprefix("//?/") if target[5:6] == ":" else target
