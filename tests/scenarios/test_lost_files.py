"""Files of a running node are deleted or replaced: its lost copies stop counting, it says so, and a restart heals."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.control.status import Status
from capsa.errors import DiskError
from capsa.testing.world.members import Grid
from capsa.testing.world.world import simulate

pytestmark = pytest.mark.full


async def status_of(grid, name):
    return await grid.run(name, lambda client: client.link.ask(Status()))


async def restart(grid, name):
    await grid.cut_power(name)
    grid.start(name)
    await grid.wait_connected()


@pytest.mark.parametrize(("name", "replaced"), [("store", False), ("store", True), ("store/index.db", False)])
def test_a_holder_without_its_store_counts_for_nothing_until_it_is_restarted(name, replaced, caplog):
    async def main(world):
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        disk, files = grid.host("ben").disk, {path: world.rng.randbytes(5_000) for path in ("old", "new")}
        backup = disk.contents()
        old = (await grid.put("ann", {"old": files["old"]}))["old"]
        disk.replace(name, backup if replaced else None)
        await asyncio.sleep(120)  # nothing is written, and no audit is due
        assert (await status_of(grid, "ann")).underreplicated
        assert "deleted, moved or replaced" in (await status_of(grid, "ben")).failure
        assert "deleted, moved or replaced" in caplog.text
        new = (await grid.put("ann", {"new": files["new"]}))["new"]
        assert new.durable == 1

        await restart(grid, "ben")
        await grid.wait_replicated("ann", within=120)
        assert not (await status_of(grid, "ben")).failure
        await grid.cut_power("ann")
        assert {"old": await grid.get("ben", old.cap), "new": await grid.get("ben", new.cap)} == files

    simulate(main, 1)


def test_a_holder_gets_back_what_lay_in_a_deleted_segment_while_it_runs():
    async def main(world):
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        content = world.rng.randbytes(50_000)
        stored = (await grid.put("ann", {"key": content}))["key"]
        grid.host("ben").disk.replace("store/segments/0000000001.segment")
        assert (await status_of(grid, "ben")).damaged
        await asyncio.sleep(120)
        assert not (await status_of(grid, "ben")).damaged
        await grid.cut_power("ann")
        await grid.cut_power("ben")
        grid.start("ben")
        assert await grid.get("ben", stored.cap) == content

    simulate(main, 1)


@pytest.mark.parametrize("name", ["", "store", "state.db"])
def test_a_home_whose_files_were_replaced_reports_no_success(name):
    async def main(world):
        grid = Grid(world, ["ann", "ben"], copies=1)
        await grid.gather()
        await grid.put("ann", {"old": b"old"})
        disk = grid.host("ann").disk
        disk.replace(name, disk.contents())
        failed = await grid.attempt("ann", lambda client: client.put({"new": b"new"}))
        assert isinstance(failed, DiskError)
        assert "replaced" in failed.message
        await asyncio.sleep(120)
        assert (await status_of(grid, "ann")).failure

        await restart(grid, "ann")
        assert (await grid.put("ann", {"new": b"new"}))["new"].durable == 2
        assert await grid.get_path("ann", "old") == b"old"

    simulate(main, 1)
