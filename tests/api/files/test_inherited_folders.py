"""`--mirror` on the computer that replaces a lost one: a file goes only if it was in the folder here."""

from __future__ import annotations

import shutil
from contextlib import aclosing, asynccontextmanager

import pytest

from capsa.api.copies.wait import wait_for_copies
from capsa.api.members.replacement import replace_computer
from capsa.api.snapshots.listing import list_snapshots
from capsa.api.snapshots.point_in_time import catalog_at
from tests.api.household import fill, household, mirror, put, restore, restored
from tests.node.network import PATIENCE_SECONDS, noise

pytestmark = pytest.mark.gate
NAMES = ("a", "b", "in/c", "in/d", "é e")
PATHS = [f"docs/{name}" for name in NAMES]


@asynccontextmanager
async def after_the_loss(tmp_path, *, replaced=True, large=False):
    async with household(tmp_path) as house:
        docs = fill(tmp_path / "old" / "docs", *NAMES)
        if large:
            (docs / "a").write_bytes(noise(1_500_000))
            (docs / "empty").mkdir()
            (docs / "link").symlink_to("b")
        await put(await house.connect("ann"), docs, snapshot=True)
        await house.lose("ann")
        new = await house.recover("new")
        if replaced:
            await replace_computer(new, "ann")
            assert await wait_for_copies(new, (), PATIENCE_SECONDS) == 0
        yield house, new


@pytest.mark.full
async def test_what_is_deleted_after_a_restore_leaves_the_view_and_nothing_is_stored_again(tmp_path):
    async with after_the_loss(tmp_path, large=True) as (_, new):
        docs = await restored(new, "docs", tmp_path / "new")
        (docs / "in" / "c").unlink()
        (docs / "é e").unlink()
        (docs / "empty").rmdir()
        assert all(one.unchanged and not one.new_bytes for one in await put(new, docs, new_version=True))
        assert await mirror(new, docs) == (["docs/empty", "docs/in/c", "docs/é e"], {})

        (docs / "b").write_text("edited")
        await mirror(new, docs)
        for name in ("a", "b"):
            (docs / name).unlink()
        assert await mirror(new, docs) == (["docs/a", "docs/b"], {})


@pytest.mark.full
async def test_an_empty_or_half_restored_folder_removes_nothing(tmp_path):
    async with after_the_loss(tmp_path) as (house, new):
        docs = tmp_path / "new" / "docs"
        docs.mkdir(parents=True)
        assert await mirror(new, docs) == ([], dict.fromkeys(PATHS, "unrestored"))
        fill(docs, *NAMES[:-1])
        said = await house.command("new", "put", "-r", "--mirror", "--snapshot", str(docs))
        assert (said.code, "still listed: docs/é e, from the computer that this one replaces" in said.stderr) == (
            0,
            True,
        )
        assert (await list_snapshots(new))[-1].size == len("".join(NAMES[:-1]).encode())  # as it is on the disk
        (docs / "a").unlink()
        assert await mirror(new, docs) == (["docs/a"], {"docs/é e": "unrestored"})


async def test_a_second_restore_that_is_interrupted_makes_no_file_deleted(tmp_path):
    async with after_the_loss(tmp_path) as (_, new):
        docs = await restored(new, "docs", tmp_path / "new")
        await mirror(new, docs)
        shutil.rmtree(docs)
        async with aclosing(restore(new, "docs", tmp_path / "new")) as files:
            await anext(files)
        (docs / "in" / "d").unlink(missing_ok=True)  # the restore may have come that far
        removed, staying = await mirror(new, docs)
        assert (removed, staying["docs/in/d"]) == ([], "unrestored")


@pytest.mark.full
async def test_only_a_restore_to_this_very_place_counts_and_one_from_a_snapshot_does(tmp_path):
    async with after_the_loss(tmp_path) as (_, new):
        elsewhere = await restored(new, "docs", tmp_path / "elsewhere")
        (elsewhere / "a").unlink()
        assert await mirror(new, elsewhere.rename(tmp_path / "docs")) == ([], {"docs/a": "unrestored"})
        docs = await restored(await catalog_at(new, "latest", "docs"), "docs", tmp_path / "new")
        (docs / "a").unlink()
        assert await mirror(new, docs) == (["docs/a"], {})


@pytest.mark.full
async def test_files_of_a_computer_that_is_not_replaced_stay_until_it_is(tmp_path):
    async with after_the_loss(tmp_path, replaced=False) as (_, new):
        docs = await restored(new, "docs", tmp_path / "new")
        (docs / "a").unlink()
        assert await mirror(new, docs) == ([], {"docs/a": "another computer's"})
        await replace_computer(new, "ann")
        assert await wait_for_copies(new, (), PATIENCE_SECONDS) == 0
        assert await mirror(new, docs) == (["docs/a"], {})


@pytest.mark.full
async def test_a_look_at_the_files_in_another_place_does_not_end_the_mirror(tmp_path):
    async with after_the_loss(tmp_path) as (_, new):
        docs = await restored(new, "docs", tmp_path / "new")
        await mirror(new, docs)
        await restored(new, "docs", tmp_path / "elsewhere")
        await mirror(new, docs)
        (docs / "a").unlink()
        assert await mirror(new, docs) == (["docs/a"], {})
