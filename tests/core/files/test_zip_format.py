"""What `ZipLayout` writes, read by Python's `zipfile`."""

from __future__ import annotations

import io
import struct
import tracemalloc
import zipfile
import zlib
from datetime import UTC

import pytest

from capsa.core.files.zip_format import Member, ZipLayout, deflate_blocks

FILE, NOON = 0o100640, 1_750_075_200
WIDE = 4_294_312_026
"""The smallest size that takes 2**32 bytes as deflate blocks."""


def small(layout, name, data=b"", mtime=NOON):
    return layout.header(Member(name, len(data), FILE, mtime), zlib.crc32(data)) + data


def opened(layout, body):
    return zipfile.ZipFile(io.BytesIO(body + b"".join(layout.directory())))


def test_a_small_archive_needs_neither_zip64_nor_descriptors():
    layout = ZipLayout(UTC)
    archive = opened(layout, small(layout, "größe/写真.txt".encode(), b"hello") + small(layout, b"caf\xe9"))
    first, second = archive.infolist()
    assert (first.filename, archive.read(first)) == ("größe/写真.txt", b"hello")
    assert (first.date_time, first.external_attr >> 16) == ((2025, 6, 16, 12, 0, 0), FILE)
    assert (first.extract_version, first.flag_bits, second.flag_bits) == (20, 1 << 11, 0)


@pytest.mark.parametrize(("mtime", "year"), [(0, 1980), (-(2**33), 1980), (2**31, 2038), (2**33, 2107)])
def test_a_time_that_the_format_lacks_is_the_nearest(mtime, year):
    layout = ZipLayout(UTC)
    assert opened(layout, small(layout, b"a", mtime=mtime)).getinfo("a").date_time[0] == year


def streamed(data):
    """Read a member with a data descriptor as streaming readers do; return it, if its CRC fits, and the rest."""
    flags, method, name, extra = struct.unpack_from("<6xHH16xHH", data)
    assert (flags & 8, method) == (8, zipfile.ZIP_DEFLATED)
    inflater = zlib.decompressobj(-15)
    content = inflater.decompress(data[30 + name + extra :])
    mark, crc, *sizes = struct.unpack_from("<4sIII", rest := inflater.unused_data)
    assert (mark, sizes) == (b"PK\7\x08", [len(data) - 30 - name - extra - len(rest), len(content)])
    return content, crc == zlib.crc32(content), rest[16:]


@pytest.mark.parametrize("size", [2**16 + 1, 3 * 2**15, 200_000])
def test_a_streaming_reader_finds_the_end_of_a_large_member_and_rejects_an_abandoned_one(size):
    layout, data = ZipLayout(), (b"PK\7\x08" * size)[:size]
    broken, film, first = Member(b"broken", size, FILE, NOON), Member(b"film", size, FILE, NOON), data[: 2**16]
    body = layout.header(broken) + deflate_blocks(first) + layout.abandon(broken, zlib.crc32(first), len(first))
    body += layout.header(film) + deflate_blocks(first) + deflate_blocks(data[2**16 :])
    body += layout.descriptor(film, zlib.crc32(data))
    content, is_intact, rest = streamed(body)
    assert (content, is_intact, streamed(rest)) == (first, False, (data, True, b""))
    archive = opened(layout, body)
    assert (archive.namelist(), archive.read("film")) == (["film"], data)


def test_a_member_that_is_abandoned_does_not_shift_the_others():
    layout, broken = ZipLayout(), Member(b"broken", 100, FILE, NOON)
    body = small(layout, b"a", b"first") + layout.header(broken) + deflate_blocks(b"half")
    body += layout.abandon(broken, zlib.crc32(b"half"), 4)
    archive = opened(layout, body + small(layout, b"b", b"last"))
    assert {name: archive.read(name) for name in archive.namelist()} == {"a": b"first", "b": b"last"}


@pytest.mark.parametrize("size", [WIDE - 1, WIDE, 2**32 - 2, 2**32 - 1, 5 * 2**30])
def test_members_of_four_gigabytes_and_those_behind_them(tmp_path, size):
    layout, film = ZipLayout(), Member(b"film", size, FILE, NOON)
    with (tmp_path / "sparse.zip").open("w+b") as file:
        file.write(layout.header(film))
        file.seek(size // 2**20 * len(deflate_blocks(bytes(2**20))), io.SEEK_CUR)
        file.write(deflate_blocks(bytes(size % 2**20)))
        end = layout.descriptor(film, 0)
        assert len(end.partition(b"PK\7\x08")[2]) == (20 if size >= WIDE else 12)
        file.write(end + small(layout, b"behind", b"found"))
        file.writelines(layout.directory())
        archive = zipfile.ZipFile(file)
        assert (archive.getinfo("film").file_size, archive.read("behind")) == (size, b"found")


@pytest.mark.full
def test_more_members_than_the_old_format_counts_take_little_memory():
    layout = ZipLayout()
    tracemalloc.start()
    body = b"".join(small(layout, b"Pictures/2026/IMG_%06d.jpg" % number, b"%d" % number) for number in range(70_000))
    kept = tracemalloc.get_traced_memory()[0] - len(body)
    tracemalloc.stop()
    archive = opened(layout, body)
    assert (len(archive.namelist()), archive.read("Pictures/2026/IMG_069999.jpg")) == (70_000, b"69999")
    assert kept < 30 * 70_000
