"""A file that is restored from the bin is written into its backed-up folder, and replaces nothing there."""

from __future__ import annotations

import shutil

import pytest

from capsa.api.desktop.bin_rows import take_back
from tests.api.backup.jobs.lost_computer import house, tree

pytestmark = pytest.mark.full
__all__ = ["house"]


@pytest.fixture
async def laptop(house):
    """A computer whose last backup found a photo and a private folder deleted; `before` is its folder with them."""
    laptop = await house.first()
    laptop.write(photo=b"sea", **{f"letter{number}": b"Dear Ben" for number in range(20)})
    (laptop.documents / "photo").chmod(0o640)
    (laptop.documents / "private").mkdir(0o700)
    for name in ("diary", "keys"):
        (laptop.documents / "private" / name).write_text(name)
    await laptop.night()
    laptop.before = tree(laptop.documents)
    (laptop.documents / "photo").unlink()
    shutil.rmtree(laptop.documents / "private")
    assert not (await laptop.night()).kept_back
    return laptop


async def restore(laptop, row, to_disk=True):
    async with laptop.connected() as connection:
        return await take_back(connection, row, to_disk=to_disk)


async def test_it_is_on_the_disk_as_it_was_and_a_recovery_has_it(house, laptop):
    for row in ("photo", "private/"):
        done = await restore(laptop, f"documents/{row}")
        assert (done.path, done.failed) == (str(laptop.documents / row), 0)
    assert tree(laptop.documents) | {".": None} == laptop.before | {".": None}
    await laptop.night()
    new = await house.next("new", "laptop")
    async with new.client() as client:
        assert not (await client.restore_backup("documents")).notes
    assert tree(new.documents) == tree(laptop.documents)


async def test_one_file_of_a_deleted_folder_gets_that_folder_with_its_permissions(laptop):
    await restore(laptop, "documents/private/diary")
    found = tree(laptop.documents)
    assert (found["private"][0], found["private/diary"]) == ("drwx------", laptop.before["private/diary"])
    assert "private/keys" not in found
    await restore(laptop, "documents/private/keys")
    assert sorted(path.name for path in (laptop.documents / "private").iterdir()) == ["diary", "keys"]


@pytest.mark.safety
@pytest.mark.parametrize("is_backed_up", [False, True])
async def test_a_restore_from_the_web_ui_does_not_overwrite_a_different_local_file(laptop, is_backed_up):
    laptop.write(**{"photo": b"mountains", "photo (restored)": b"lake"})
    if is_backed_up:
        await laptop.night()
    done = await restore(laptop, "documents/photo")
    assert (done.key, done.failed) == ("documents/photo (restored 2)", 0)
    names = ("photo", "photo (restored)", "photo (restored 2)")
    assert [(laptop.documents / name).read_bytes() for name in names] == [b"mountains", b"lake", b"sea"]


async def test_a_different_file_of_the_same_size_and_age_is_not_taken_for_it(laptop):
    laptop.write(photo=b"sky")
    done = await restore(laptop, "documents/photo")
    assert [(laptop.documents / name).read_bytes() for name in ("photo", "photo (restored)")] == [b"sky", b"sea"]
    assert done.path == str(laptop.documents / "photo (restored)")


async def test_a_different_file_in_a_folder_stays_and_is_reported(laptop):
    (laptop.documents / "private").mkdir()
    (laptop.documents / "private" / "diary").write_text("a new diary")
    done = await restore(laptop, "documents/private/")
    assert done.failed == 1 and f"A different file is at {laptop.documents}/private/diary" in done.failure
    assert [(laptop.documents / "private" / name).read_text() for name in ("diary", "keys")] == ["a new diary", "keys"]


async def test_a_file_that_never_left_the_disk_is_not_doubled(laptop):
    before = tree(laptop.documents)
    async with laptop.client() as client:
        await client.remove("documents/letter0")
    done = await restore(laptop, "documents/letter0")
    assert (done.key, done.failed, tree(laptop.documents)) == ("documents/letter0", 0, before)


async def test_nothing_is_written_in_place_of_a_disk_that_is_not_mounted(laptop):
    laptop.documents.rename(laptop.user / "unplugged")
    done = await restore(laptop, "documents/photo")
    assert "not on the disk" in done.failure and not laptop.documents.exists()


async def test_nothing_is_written_through_a_link(laptop):
    (elsewhere := laptop.user / "elsewhere").mkdir()
    (laptop.documents / "private").symlink_to(elsewhere)
    assert (await restore(laptop, "documents/private/diary")).failed == 1
    assert not list(elsewhere.iterdir())


async def test_a_caller_from_another_computer_writes_nothing(laptop):
    done = await restore(laptop, "documents/photo", to_disk=False)
    assert (done.files, done.path, (laptop.documents / "photo").exists()) == (1, "", False)
