"""Lay out a ZIP archive from front to back, without compression (PKWARE's APPNOTE.TXT, sections 4.3 to 4.5).

`zipfile` keeps an object of half a kilobyte for each member until the end; here the directory waits compressed. Data
descriptors and ZIP64 are used only where they must be, since some extractors stumble over them. A member with a data
descriptor is wrapped in uncompressed deflate blocks (RFC 1951, section 3.2.4): streaming readers such as Java's
`ZipInputStream` cannot find its end otherwise.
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
"""The value of a 16-bit count field which says that the real count is in the ZIP64 record."""
_HAS_DESCRIPTOR: Final = 1 << 3
_IS_UTF8: Final = 1 << 11
_PLAIN, _ZIP64 = 20, 45
"""Versions of the format that an extractor needs."""
_MADE_BY: Final = 3 << 8 | _ZIP64
"""ZIP's field "version made by". It names Unix as the system, so that extractors apply the files' modes."""
_DOS_FOLDER: Final = 0x10
_DOS_TIMES: Final = (315_619_200, 4_354_646_400)
"""The range of Unix times that a DOS timestamp can represent in every time zone: from 1980 to 2107."""
_DIRECTORY_PIECE: Final = 256 * 1024
_STORED, _DEFLATED = 0, 8
_BLOCK_SIZE: Final = 32 * 1024
_BLOCK_HEADER: Final = struct.Struct("<?HH")
_LAST_BLOCK: Final = _BLOCK_HEADER.pack(True, 0, 0xFFFF)


class Member(Struct, frozen=True):
    """A file, link or folder in a ZIP archive."""

    name: bytes
    """The path within the archive. A folder's path ends with `/`."""
    size: int
    mode: int
    """The Unix mode, including the file type bits."""
    mtime: int
    """The modification time in Unix seconds."""


def deflate_blocks(data: bytes) -> bytes:
    """Wrap part of a streamed ZIP member in uncompressed deflate blocks.

    All parts but the last must be multiples of 32 KiB.
    """
    blocks = (memoryview(data)[start : start + _BLOCK_SIZE] for start in range(0, len(data), _BLOCK_SIZE))
    return b"".join(part for one in blocks for part in (_BLOCK_HEADER.pack(False, len(one), len(one) ^ 0xFFFF), one))


def _deflated_size(size: int) -> int:
    return size + _BLOCK_HEADER.size * -(-size // _BLOCK_SIZE) + len(_LAST_BLOCK)


def _has_wide_descriptor(member: Member) -> bool:
    """Whether a member's data descriptor has sizes of 64 bits. Java 17 expects them only if 32 bits are too few."""
    return _deflated_size(member.size) > _SIZE_MARK


class ZipLayout:
    """Generates the headers, data descriptors and central directory of a ZIP archive that is streamed."""

    def __init__(self, zone: tzinfo | None = None) -> None:
        """Start an archive whose timestamps are in the given time zone, by default the system's."""
        self._zone = zone
        self._offset = 0
        self._count = 0
        self._records = bytearray()
        self._packed: list[bytes] = []

    def header(self, member: Member, crc: int | None = None) -> bytes:
        """Return a ZIP member's local header.

        If the CRC is not known yet, the content must follow as `deflate_blocks`, and then `descriptor` or `abandon`.
        """
        header = self._header(member, crc)
        if crc is not None:
            self._list(member, crc, 0, member.size)
            self._offset += len(header) + member.size
        return header

    def descriptor(self, member: Member, crc: int) -> bytes:
        """Return the trailer with the CRC and sizes that follows a ZIP member whose header had no CRC."""
        self._list(member, crc, _HAS_DESCRIPTOR, _deflated_size(member.size))
        return self._end(member, crc, member.size)

    def abandon(self, member: Member, crc: int, written: int) -> bytes:
        """Return the trailer that aborts a partly written ZIP member, given the CRC and number of its bytes so far.

        The directory leaves it out. Streaming readers see a wrong CRC, so they do not take it for the whole file.
        """
        return self._end(member, crc ^ 0xFFFF_FFFF, written)

    def directory(self) -> Iterator[bytes]:
        """Yield the central directory and the end records of the ZIP archive."""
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
        is_large = _has_wide_descriptor(member) if crc is None else size >= _SIZE_MARK
        fields, tail = self._fields(member, flags, crc or 0, (size, size), (size, size) if is_large else ())
        return b"PK\3\4" + fields + tail

    def _end(self, member: Member, crc: int, size: int) -> bytes:
        """Return the last deflate block and the data descriptor after `size` bytes of a member, and move past it."""
        form = "<4sIQQ" if _has_wide_descriptor(member) else "<4sIII"
        descriptor = struct.pack(form, b"PK\7\x08", crc, _deflated_size(size), size)
        self._offset += len(self._header(member, None)) + _deflated_size(size) + len(descriptor)
        return _LAST_BLOCK + descriptor

    def _list(self, member: Member, crc: int, flags: int, compressed_size: int) -> None:
        """Add the member that begins at the current offset to the directory."""
        large = (member.size, compressed_size, self._offset) if max(compressed_size, self._offset) >= _SIZE_MARK else ()
        fields, tail = self._fields(member, flags, crc, (compressed_size, member.size), large)
        attributes = member.mode << 16 | _DOS_FOLDER * (member.name[-1:] == b"/")
        place = struct.pack("<HHHII", 0, 0, 0, attributes, _SIZE_MARK if large else self._offset)
        self._records += struct.pack("<4sH", b"PK\1\2", _MADE_BY) + fields + place + tail
        self._count += 1
        if len(self._records) >= _DIRECTORY_PIECE:
            self._packed.append(zlib.compress(self._records, 1))
            self._records.clear()

    def _fields(
        self, member: Member, flags: int, crc: int, sizes: tuple[int, int], large: tuple[int, ...]
    ) -> tuple[bytes, bytes]:
        """Encode the bytes that a ZIP member's local header and its central directory entry have in common.

        Returns the fixed-size fields, and the name followed by the extra fields. `sizes` has the compressed and the
        original size, and `large` has the 64-bit values for the ZIP64 extra field, if that is needed.
        """
        name, sizes = member.name, (_SIZE_MARK, _SIZE_MARK) if large else sizes
        method = _DEFLATED if flags & _HAS_DESCRIPTOR else _STORED
        extra = struct.pack(f"<HH{len(large)}Q", 1, 8 * len(large), *large) if large else b""
        if -(2**31) <= member.mtime < 2**31:
            # Unlike the DOS timestamp, this extended timestamp is in UTC, and is exact to the second.
            extra += struct.pack("<2sHBi", b"UT", 5, 1, member.mtime)
        flags |= _IS_UTF8 * (name.decode(errors="replace").encode() == name)
        at = datetime.fromtimestamp(min(max(member.mtime, _DOS_TIMES[0]), _DOS_TIMES[1]), UTC).astimezone(self._zone)
        time, day = at.hour << 11 | at.minute << 5 | at.second // 2, at.year - 1980 << 9 | at.month << 5 | at.day
        fields = (_ZIP64 if large else _PLAIN, flags, method, time, day, crc, *sizes, len(name), len(extra))
        return struct.pack("<HHHHHIIIHH", *fields), name + extra
