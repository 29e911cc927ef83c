"""Lay out a ZIP archive from front to back, without compression (PKWARE's APPNOTE.TXT, sections 4.3 to 4.5).

`zipfile` keeps an object of half a kilobyte for each member until the end; here the directory waits compressed. Data
descriptors and ZIP64 are used only where they must be, since some extractors stumble over them.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator
from datetime import UTC, datetime, tzinfo
from typing import Final

from msgspec import Struct

_SIZE_MARK: Final = 0xFFFF_FFFF
_COUNT_MARK: Final = 0xFFFF
"""A field with these values says that ZIP64 has the real one."""
_HAS_DESCRIPTOR: Final = 1 << 3
_IS_UTF8: Final = 1 << 11
_PLAIN, _ZIP64 = 20, 45
"""Versions of the format that an extractor needs."""
_MADE_BY: Final = 3 << 8 | _ZIP64  # on Unix, so that modes count
_DOS_FOLDER: Final = 0x10
_DOS_TIMES: Final = (315_619_200, 4_354_646_400)
"""From 1980 to 2107, in every time zone."""
_DIRECTORY_PIECE: Final = 256 * 1024


class Member(Struct, frozen=True):
    """A file, link or folder. `mode` includes its type, `mtime` is in Unix seconds; a folder's `name` ends in `/`."""

    name: bytes
    size: int
    mode: int
    mtime: int


class ZipLayout:
    """Returns the bytes that surround the members' contents."""

    def __init__(self, zone: tzinfo | None = None) -> None:
        """Write times as they are in a `zone`, by default the system's."""
        self._zone = zone
        self._offset = 0
        self._count = 0
        self._records = bytearray()
        self._packed: list[bytes] = []

    def header(self, member: Member, crc: int | None = None) -> bytes:
        """Return what comes before a member's bytes. Without their `crc`, `descriptor` or `abandon` must follow."""
        header = self._header(member, crc)
        if crc is not None:
            self._list(member, crc, 0, len(header))
        return header

    def descriptor(self, member: Member, crc: int) -> bytes:
        """Return what comes after the bytes of a member whose header had no CRC."""
        form = "<4sIQQ" if member.size >= _SIZE_MARK else "<4sIII"
        descriptor = struct.pack(form, b"PK\7\x08", crc, member.size, member.size)
        self._list(member, crc, _HAS_DESCRIPTOR, len(self._header(member, None)) + len(descriptor))
        return descriptor

    def abandon(self, member: Member, written: int) -> None:
        """Leave a member out of the directory after its header and so many of its bytes."""
        self._offset += len(self._header(member, None)) + written

    def directory(self) -> Iterator[bytes]:
        """Yield the end of the archive."""
        size, count, start = 0, self._count, self._offset
        for records in map(zlib.decompress, (*self._packed, zlib.compress(self._records, 0))):
            size += len(records)
            yield records
        if count >= _COUNT_MARK or max(size, start) >= _SIZE_MARK:
            yield struct.pack("<4sQHHIIQQQQ", b"PK\6\6", 44, _MADE_BY, _ZIP64, 0, 0, count, count, size, start)
            yield struct.pack("<4sIQI", b"PK\6\7", 0, start + size, 1)
        count = min(count, _COUNT_MARK)
        yield struct.pack("<4sHHHHIIH", b"PK\5\6", 0, 0, count, count, min(size, _SIZE_MARK), min(start, _SIZE_MARK), 0)

    def _header(self, member: Member, crc: int | None) -> bytes:
        flags, size = (_HAS_DESCRIPTOR, 0) if crc is None else (0, member.size)
        large = (size, size) if member.size >= _SIZE_MARK else ()
        fields, tail = self._fields(member, flags, crc or 0, size, large)
        return b"PK\3\4" + fields + tail

    def _list(self, member: Member, crc: int, flags: int, around: int) -> None:
        """Add a member to the directory; it has so many bytes `around` its content."""
        large = (member.size, member.size, self._offset) if max(member.size, self._offset) >= _SIZE_MARK else ()
        fields, tail = self._fields(member, flags, crc, member.size, large)
        attributes = member.mode << 16 | _DOS_FOLDER * (member.name[-1:] == b"/")
        place = struct.pack("<HHHII", 0, 0, 0, attributes, _SIZE_MARK if large else self._offset)
        self._records += struct.pack("<4sH", b"PK\1\2", _MADE_BY) + fields + place + tail
        self._count, self._offset = self._count + 1, self._offset + around + member.size
        if len(self._records) >= _DIRECTORY_PIECE:
            self._packed.append(zlib.compress(self._records, 1))
            self._records.clear()

    def _fields(self, member: Member, flags: int, crc: int, size: int, large: tuple[int, ...]) -> tuple[bytes, bytes]:
        """Return the fields that a header and the directory have in common, and the name with the extra fields."""
        name, size = member.name, _SIZE_MARK if large else size
        extra = struct.pack(f"<HH{len(large)}Q", 1, 8 * len(large), *large) if large else b""
        if -(2**31) <= member.mtime < 2**31:
            extra += struct.pack("<2sHBi", b"UT", 5, 1, member.mtime)  # to the second, and in UTC
        flags |= _IS_UTF8 * (name.decode(errors="replace").encode() == name)
        at = datetime.fromtimestamp(min(max(member.mtime, _DOS_TIMES[0]), _DOS_TIMES[1]), UTC).astimezone(self._zone)
        time, day = at.hour << 11 | at.minute << 5 | at.second // 2, at.year - 1980 << 9 | at.month << 5 | at.day
        fields = (_ZIP64 if large else _PLAIN, flags, 0, time, day, crc, size, size, len(name), len(extra))
        return struct.pack("<HHHHHIIIHH", *fields), name + extra
