"""Files of a running node are deleted or replaced: its lost copies stop counting, it says so, and a restart heals."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.control.status import Status, StatusReply
from capsa.errors import DiskError
from capsa.testing.world.members import Circle
from capsa.testing.world.world import simulate

pytestmark = pytest.mark.full


async def status_of(circle, name):
    return await circle.run(name, lambda client: client.link.ask(Status(), StatusReply))


async def restart(circle, name):
    await circle.cut_power(name)
    circle.start(name)
    await circle.met()


@pytest.mark.parametrize(("name", "replaced"), [("store", False), ("store", True), ("store/index.db", False)])
def test_a_holder_without_its_store_counts_for_nothing_until_it_is_restarted(name, replaced, caplog):
    async def main(world):
        circle = Circle(world, ["ann", "ben"], copies=1)
        await circle.gather()
        disk, files = circle.host("ben").disk, {path: world.chance.randbytes(5_000) for path in ("old", "new")}
        backup = disk.contents()
        old = (await circle.put("ann", {"old": files["old"]}))["old"]
        disk.replace(name, backup if replaced else None)
        await asyncio.sleep(120)  # nothing is written, and no audit is due
        assert (await status_of(circle, "ann")).underreplicated
        assert "deleted, moved or replaced" in (await status_of(circle, "ben")).failure
        assert "deleted, moved or replaced" in caplog.text
        new = (await circle.put("ann", {"new": files["new"]}))["new"]
        assert new.durable == 1

        await restart(circle, "ben")
        await circle.completed("ann", within=120)
        assert not (await status_of(circle, "ben")).failure
        await circle.cut_power("ann")
        assert {"old": await circle.get("ben", old.cap), "new": await circle.get("ben", new.cap)} == files

    simulate(main, 1)


def test_a_holder_gets_back_what_lay_in_a_deleted_segment_while_it_runs():
    async def main(world):
        circle = Circle(world, ["ann", "ben"], copies=1)
        await circle.gather()
        content = world.chance.randbytes(50_000)
        stored = (await circle.put("ann", {"key": content}))["key"]
        circle.host("ben").disk.replace("store/segments/0000000001.segment")
        assert (await status_of(circle, "ben")).damaged
        await asyncio.sleep(120)
        assert not (await status_of(circle, "ben")).damaged
        await circle.cut_power("ann")
        await circle.cut_power("ben")
        circle.start("ben")
        assert await circle.get("ben", stored.cap) == content

    simulate(main, 1)


@pytest.mark.parametrize("name", ["", "store", "state.db"])
def test_a_home_whose_files_were_replaced_reports_no_success(name):
    async def main(world):
        circle = Circle(world, ["ann", "ben"], copies=1)
        await circle.gather()
        await circle.put("ann", {"old": b"old"})
        disk = circle.host("ann").disk
        disk.replace(name, disk.contents())
        failed = await circle.attempt("ann", lambda client: client.put({"new": b"new"}))
        assert isinstance(failed, DiskError)
        assert "replaced" in failed.message
        await asyncio.sleep(120)
        assert (await status_of(circle, "ann")).failure

        await restart(circle, "ann")
        assert (await circle.put("ann", {"new": b"new"}))["new"].durable == 2
        assert await circle.get_path("ann", "old") == b"old"

    simulate(main, 1)
