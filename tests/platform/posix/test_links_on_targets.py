"""Links and special files on a target lead capsa nowhere else."""

from __future__ import annotations

import os

import pytest

from capsa.api.targets.addresses import is_on_same_disk
from capsa.core.control.targets import TargetAddress
from capsa.platform import files
from capsa.stores.bucket.base import BucketRefusedError
from capsa.stores.targets.directory import AbsentError, DirectoryBucket

ROOT = "capsa-target/id"


@pytest.fixture
def documents(tmp_path):
    """A folder outside the target, which no test may change."""
    (folder := tmp_path / "documents").mkdir()
    (folder / "0").write_bytes(b"thesis")
    yield folder
    assert {path.name: path.read_bytes() for path in folder.iterdir()} == {"0": b"thesis"}


@pytest.mark.parametrize("link", [ROOT, f"{ROOT}/prefix", f"{ROOT}/prefix/reserve"])
async def test_a_link_in_place_of_a_folder_is_refused_by_its_name(tmp_path, documents, link):
    (tmp_path / link).parent.mkdir(parents=True)
    (tmp_path / link).symlink_to(documents)
    bucket, name = DirectoryBucket(tmp_path, ROOT), "prefix/reserve/0"
    for call in (bucket.put(name, [b"x"]), bucket.get(name, 0, 9), bucket.page(name[:-2], ""), bucket.delete(name)):
        with pytest.raises(BucketRefusedError, match=f"{link} is a link"):
            await call


@pytest.mark.parametrize("kind", ["link", "fifo", "folder"])
async def test_only_regular_files_are_objects(tmp_path, documents, kind):
    (path := tmp_path / ROOT / "states" / "0").parent.mkdir(parents=True)
    {"link": lambda: path.symlink_to(documents / "0"), "fifo": lambda: os.mkfifo(path), "folder": path.mkdir}[kind]()
    bucket = DirectoryBucket(tmp_path, ROOT)
    await bucket.delete("states/0")
    assert await bucket.get("states/0", 0, 9) is None and await bucket.page("states", "") == []
    if kind == "folder":
        with pytest.raises(BucketRefusedError, match="states/0 is a folder"):
            await bucket.put("states/0", [b"x"])
    else:
        await bucket.put("states/0", [b"x"])
        assert (await bucket.get("states/0", 0, 9))[0] == b"x"


async def test_links_under_the_names_of_unfinished_files_are_not_written_through(tmp_path, documents):
    (root := tmp_path / ROOT).mkdir(parents=True)
    (root / f"new.{os.getpid()}-0.part").symlink_to(documents / "0")
    (root / f"new.{os.getpid()}-1.part").hardlink_to(documents / "0")
    await DirectoryBucket(tmp_path, ROOT).put("new", [b"x"])
    assert (root / "new").read_bytes() == b"x"


def test_a_file_that_becomes_a_fifo_after_its_check_is_not_read(tmp_path, monkeypatch):
    os.mkfifo(tmp_path / "name")
    monkeypatch.setattr(files, "read_status", lambda *arguments, **keywords: os.stat(__file__))  # noqa: PTH116
    folder = files.open_folder(tmp_path)
    try:
        assert files.open_regular_file("name", folder=folder) is None
    finally:
        os.close(folder)


async def test_the_target_folder_itself_may_be_a_link_and_is_absent_if_that_leads_nowhere(tmp_path):
    (tmp_path / "capsa-target").symlink_to(tmp_path / "disk")
    bucket = DirectoryBucket(tmp_path)
    for call in (bucket.get(f"{ROOT}/a", 0, 1), bucket.put(f"{ROOT}/a", [b"x"])):
        with pytest.raises(AbsentError):
            await call
    (tmp_path / "disk").mkdir()
    await bucket.put(f"{ROOT}/a", [b"x"])
    assert (tmp_path / "disk" / "id" / "a").read_bytes() == b"x"


async def test_the_disk_of_a_target_is_that_of_its_folder(tmp_path, documents, monkeypatch):
    monkeypatch.setattr("capsa.api.targets.addresses.disk_of", lambda path: "usb" in path.resolve().parts)
    (usb := tmp_path / "usb").mkdir()
    assert not await is_on_same_disk(TargetAddress(bytes(usb)), documents)
    (usb / "capsa-target").symlink_to(tmp_path)
    assert await is_on_same_disk(TargetAddress(bytes(usb)), documents)
