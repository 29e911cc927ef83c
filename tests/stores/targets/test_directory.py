"""A folder as a bucket, on file systems that can do little, and on disks that go away."""

from __future__ import annotations

import asyncio
import errno
import os
from threading import Event
from types import SimpleNamespace

import pytest

from capsa.errors import NoSpaceError
from capsa.stores.bucket.base import BucketError
from capsa.stores.targets.directory import AbsentError, DirectoryBucket


def failing(number):
    def fail(*arguments, **keywords):
        raise OSError(number, os.strerror(number))

    return fail


async def test_objects_are_written_read_listed_and_deleted_without_modes_links_or_syncs_of_folders(
    tmp_path, monkeypatch
):
    for name in ("chmod", "fchmod", "link", "symlink", "utime"):
        monkeypatch.setattr(os, name, failing(errno.EOPNOTSUPP), raising=False)
    monkeypatch.setattr("capsa.platform.durable_files.sync_with_metadata", failing(errno.EINVAL))
    bucket = DirectoryBucket(tmp_path)
    bucket.page_size = 2
    for name in "cab":
        await bucket.put(f"one/two/{name}", [b"01", b"234"])
    assert [(one.name, one.size) for one in await bucket.page("one/two", "")] == [("one/two/a", 5), ("one/two/b", 5)]
    assert [one.name for one in await bucket.page("one/two", "one/two/b")] == ["one/two/c"]
    assert [(await bucket.get("one/two/a", *at))[0] for at in ((1, 3), (3, 2**40), (9, 10))] == [b"12", b"34", b""]
    for _ in range(2):
        await bucket.delete("one/two/a")
    assert await bucket.get("one/two/a", 0, 1) is None and await bucket.page("other", "") == []


async def test_a_missing_root_is_never_created_and_is_no_loss_of_objects(tmp_path):
    bucket = DirectoryBucket(tmp_path / "usb")
    for call in (bucket.put("a/b", [b"x"]), bucket.get("a/b", 0, 1), bucket.page("a", ""), bucket.delete("a/b")):
        with pytest.raises(AbsentError):
            await call
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("number", "kind", "said"),
    [
        (errno.ENOSPC, NoSpaceError, "full"),
        (errno.EROFS, BucketError, "read-only"),
        (errno.EACCES, BucketError, "may not"),
        (errno.EIO, BucketError, "Input/output error"),
    ],
)
async def test_a_write_that_cannot_be_synced_leaves_no_file(tmp_path, monkeypatch, number, kind, said):
    monkeypatch.setattr("capsa.stores.targets.directory.sync_file", failing(number))
    with pytest.raises(kind, match=said):
        await DirectoryBucket(tmp_path).put("a", [b"x"])
    assert not list(tmp_path.iterdir())


async def test_a_write_that_hangs_can_be_cancelled_and_holds_up_no_read(tmp_path, monkeypatch):
    bucket, hangs, answers = DirectoryBucket(tmp_path), Event(), Event()
    await bucket.put("old", [b"x"])
    monkeypatch.setattr("capsa.stores.targets.directory.sync_file", lambda _: (hangs.set(), answers.wait()))
    writing = asyncio.create_task(bucket.put("new", [b"x"]))
    await asyncio.to_thread(hangs.wait)
    writing.cancel()
    await asyncio.wait([writing])
    assert (await bucket.get("old", 0, 1))[0] == b"x" and await bucket.get("new", 0, 1) is None
    answers.set()


async def test_a_disk_that_macos_protects_is_reported_with_the_setting(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.errors.sys", SimpleNamespace(platform="darwin", executable="python"))
    monkeypatch.setattr("capsa.stores.targets.directory.open_folder", failing(errno.EPERM))
    with pytest.raises(BucketError, match="Full Disk Access"):
        await DirectoryBucket(tmp_path).put("a", [b"x"])
