"""The contract of reading, writing, syncing, renaming and removing files, on every operating system."""

from __future__ import annotations

import os
import random
import stat
from concurrent.futures import ThreadPoolExecutor

import pytest

from capsa.platform import durable_files
from capsa.platform.direct_io.transfers import UncachedReader
from capsa.platform.durable_files import LARGE, read_at, read_into, remove_file, replace_file, write_at
from capsa.platform.files import open_file


@pytest.fixture
def descriptor(tmp_path):
    opened = open_file(tmp_path / "file", os.O_RDWR | os.O_CREAT)
    yield opened
    os.close(opened)


def test_buffers_of_any_kind_are_written_and_read_at_a_position(descriptor):
    write_at(descriptor, 2, [b"a\n", bytearray(b"\x1a"), b"", memoryview(b"xbc")[1:]])
    write_at(descriptor, 99, [])
    assert [read_at(descriptor, *at) for at in ((0, 99), (3, 2), (7, 1), (99, 1), (1, 0))] == [
        *(b"\0\0a\n\x1abc", b"\n\x1a", b"", b"", b"")
    ]
    buffer = bytearray(b"....")
    assert (read_into(descriptor, 5, memoryview(buffer)[1:]), read_into(descriptor, 7, buffer)) == (2, 0)
    assert buffer == b".bc."


def test_an_offset_has_more_than_32_bits(descriptor):
    write_at(descriptor, 0, [b"start"])
    assert read_at(descriptor, 2**32, 5) == b""


def test_a_long_transfer_is_complete(descriptor):
    data = bytes(range(251)) * 70_000
    write_at(descriptor, 1, [data])
    assert read_at(descriptor, 1, len(data) + 1) == data


def test_readers_do_not_disturb_a_writer(descriptor):
    write_at(descriptor, 0, [b"first"])
    with ThreadPoolExecutor(2) as pool:
        reads = pool.map(lambda _: read_at(descriptor, 0, 5), range(200))
        for number in range(200):
            write_at(descriptor, 5 + number, [bytes([number])])
        assert set(reads) == {b"first"}
    assert read_at(descriptor, 5, 300) == bytes(range(200))


def test_allocating_appends_zeros_and_never_shortens(descriptor):
    write_at(descriptor, 0, [b"abc"])
    for size in (10, 5):
        durable_files.allocate(descriptor, size)
        assert read_at(descriptor, 0, 99) == b"abc" + bytes(7)


def test_cache_hints_do_not_change_the_content(descriptor):
    data = random.Random(0).randbytes(LARGE + 9)
    write_at(descriptor, 0, [data])
    durable_files.sync_file(descriptor)
    durable_files.drop_cached_range(descriptor, 0, LARGE)
    assert UncachedReader().read(descriptor, 9, LARGE) in (b"", data[9:])
    assert read_at(descriptor, 0, len(data)) == data


@pytest.mark.parametrize("mode", [stat.S_IREAD, stat.S_IREAD | stat.S_IWRITE])
def test_folders_and_files_that_are_open_for_reading_can_be_synced(tmp_path, mode):
    (tmp_path / "file").touch()
    (tmp_path / "file").chmod(mode)
    with os.fdopen(open_file(tmp_path / "file"), "rb") as file:
        durable_files.sync_file(file.fileno())
        durable_files.sync_with_metadata(file.fileno())
    durable_files.sync_folder(tmp_path)
    with pytest.raises(FileNotFoundError):
        durable_files.sync_folder(tmp_path / "missing")


def test_read_only_files_are_replaced_and_removed(tmp_path):
    old, new = tmp_path / "old", tmp_path / "Grüße 日本"
    for content in (b"first", b"second"):
        old.write_bytes(content)
        old.chmod(stat.S_IREAD)
        replace_file(old, new)
        assert new.read_bytes() == content and not old.exists()
    remove_file(new)
    assert not list(tmp_path.iterdir())


def test_missing_files_and_folders_are_not_replaced_or_removed(tmp_path):
    (tmp_path / "folder").mkdir()
    (tmp_path / "file").touch()
    remove_file(tmp_path / "missing", missing_ok=True)
    with pytest.raises(FileNotFoundError):
        remove_file(tmp_path / "missing")
    with pytest.raises(FileNotFoundError):
        replace_file(tmp_path / "missing", tmp_path / "file")
    with pytest.raises((IsADirectoryError, PermissionError)):
        remove_file(tmp_path / "folder")
    with pytest.raises(IsADirectoryError):
        replace_file(tmp_path / "file", tmp_path / "folder")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["file", "folder"]


def test_a_removed_file_stays_readable_while_it_is_open(tmp_path):
    (tmp_path / "file").write_bytes(b"text")
    with os.fdopen(open_file(tmp_path / "file"), "rb") as file:
        remove_file(tmp_path / "file")
        assert file.read() == b"text"
    assert not list(tmp_path.iterdir())


def test_a_file_is_cut(descriptor):
    write_at(descriptor, 0, [b"abc"])
    durable_files.truncate(descriptor, 1)
    assert read_at(descriptor, 0, 9) == b"a"


def test_nothing_is_waited_for_or_repeated_unless_a_file_is_held(tmp_path):
    attempts = []
    with pytest.raises(FileNotFoundError):
        durable_files.retry_while_held(lambda: attempts.append(1) or open_file(tmp_path / "missing"))
    durable_files.wait_until_free(tmp_path / "missing")
    assert attempts == [1] and not list(tmp_path.iterdir())
