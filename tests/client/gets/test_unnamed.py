"""Small files without a name: whole and durable before they have one, and never in place of another."""

from __future__ import annotations

import os
from collections.abc import Iterator
from concurrent.futures import Executor, ThreadPoolExecutor
from pathlib import Path

import pytest

from capsa.client.gets import target_file
from capsa.client.gets.attributes import FileMetadata
from capsa.client.gets.batch import finish_all
from capsa.client.gets.target_file import OpenFolder, OpenTarget, UnnamedFile, may_be_unnamed
from capsa.errors import CapsaError, RefusedError

NOON_NS = 1_700_000_000_123_456_789


@pytest.fixture
def threads() -> Iterator[Executor]:
    with ThreadPoolExecutor(4) as executor:
        yield executor


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[int]:
    descriptor = os.open(tmp_path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        UnnamedFile(OpenFolder(tmp_path, descriptor, True), "any").close()
    except CapsaError:
        pytest.skip("The file system of the temporary folder has no files without names.")
    yield descriptor
    os.close(descriptor)


def begun(target: Path, folder: int, content: bytes) -> UnnamedFile:
    """A file with its content, time and mode, which still has no name."""
    file = UnnamedFile(OpenFolder(target.parent, folder, True), target.name)
    file.write(content)
    file.apply_metadata(FileMetadata(NOON_NS, 0o640))
    return file


def test_files_have_no_name_until_they_are_whole(tmp_path: Path, folder: int, threads: Executor) -> None:
    files = [begun(tmp_path / name, folder, name.encode()) for name in "abc"]
    assert list(tmp_path.iterdir()) == []
    assert finish_all(files, threads) == [None] * 3
    for file in files:
        file.close()
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"a": b"a", "b": b"b", "c": b"c"}
    found = (tmp_path / "a").stat()
    assert (found.st_mtime_ns, found.st_mode & 0o7777) == (NOON_NS, 0o640)


def test_one_that_is_given_up_leaves_nothing(tmp_path: Path, folder: int) -> None:
    begun(tmp_path / "a", folder, b"half").close()
    assert list(tmp_path.iterdir()) == []


def test_what_came_to_lie_there_meanwhile_stays(tmp_path: Path, folder: int, threads: Executor) -> None:
    files = [begun(tmp_path / name, folder, b"new") for name in "abc"]
    (tmp_path / "a").write_bytes(b"theirs")
    (tmp_path / "b").symlink_to("nowhere")
    one, other, none = finish_all(files, threads)
    assert isinstance(one, RefusedError) and isinstance(other, RefusedError) and none is None
    assert (tmp_path / "a").read_bytes() == b"theirs" and not (tmp_path / "nowhere").exists()
    for file in files:
        file.close()


def test_no_name_before_the_bytes_are_on_the_disk(
    tmp_path: Path, folder: int, threads: Executor, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(file: OpenTarget) -> None:
        raise CapsaError("The disk is broken.")

    file = begun(tmp_path / "a", folder, b"lost")
    monkeypatch.setattr(OpenTarget, "sync", fail)
    [outcome] = finish_all([file], threads)
    assert isinstance(outcome, CapsaError) and list(tmp_path.iterdir()) == []
    file.close()


@pytest.mark.parametrize(
    ("mounts", "safe"),
    [
        ("36 35 {device} / / rw,noatime master:1 - ext4 /dev/sda1 rw", True),
        ("35 1 0:1 / /proc rw - proc proc rw\n36 35 {device} /home /home rw - xfs /dev/sda1 rw,attr2", True),
        ("36 35 {device} / / rw - btrfs /dev/sda1 rw", False),
        ("36 35 {device} / / rw - zfs pool/home rw", False),
        ("36 35 0:1 / / rw - ext4 /dev/sda1 rw", False),
        ("", False),
    ],
)
def test_only_where_a_sync_without_a_name_lasts(
    folder: int, monkeypatch: pytest.MonkeyPatch, mounts: str, safe: bool
) -> None:
    device = os.fstat(folder).st_dev
    told = mounts.format(device=f"{os.major(device)}:{os.minor(device)}")
    monkeypatch.setattr(Path, "read_bytes", lambda path: told.encode())
    target_file._is_safe.cache_clear()
    assert may_be_unnamed(folder) is safe
    target_file._is_safe.cache_clear()
