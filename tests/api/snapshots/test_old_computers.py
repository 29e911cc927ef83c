"""The snapshots of a revoked computer: they keep its name, and its owner's other computers change and forget them."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from capsa.api.files.get import get_file
from capsa.api.files.remove import Removal
from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import revoke
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.api.snapshots.listing import find_snapshots, list_snapshots
from capsa.api.snapshots.point_in_time import catalog_at
from capsa.client.claim.again import Claimer
from capsa.client.copies.counts import ask_copies
from capsa.client.listings.snapshots import open_snapshot, read_snapshots
from capsa.client.scan.jobs import ignore_progress
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.core.control.catalog import FindReleased, SyncWithMembers
from capsa.core.control.commands import EmptyBin
from capsa.core.ids import format_id
from capsa.core.snapshots.record import SnapshotState
from capsa.core.snapshots.rules import KeepRules
from capsa.errors import UnreachableError
from capsa.frontends.cli.commands.snapshots import names_of_devices
from tests.api.household import fill, household, put
from tests.node.network import noise, until

pytestmark = pytest.mark.gate
DAY = 86400
LARGE = noise(1_200_000)


class Earlier:
    def __init__(self, clock, days):
        self.now = lambda: clock.now() - days * DAY


@asynccontextmanager
async def after_the_loss(tmp_path):
    """The lost computer made snapshots 41 and 40 days ago; only they have `docs/gone`."""
    async with household(tmp_path) as house:
        ann, docs = await house.connect("ann"), fill(tmp_path / "docs", "diary", "letter")
        (docs / "gone").write_bytes(LARGE)
        await put(ann, docs)
        for days in (41, 40):
            await make_snapshot(replace(ann, clock=Earlier(ann.clock, days)), "docs")
        await remove(ann, "docs/gone")
        await house.network.up("cleo")
        await house.connect("cleo")
        await house.lose("ann")
        yield house, await house.recover("new"), format_id(ann.home.node)


async def remove(connection, path, **how):
    return [one async for one in Removal([path], version=None, recursive=False, **how).run(connection)]


async def shown(connection):
    opened = [open_snapshot(connection.link, one) for one in await find_snapshots(connection)]
    return [" ".join([view.path.removeprefix("docs/") async for view in one.scan()]) for one in opened]


async def claims_of(connection):
    opened = [open_snapshot(connection.link, one) for one in await find_snapshots(connection)]
    return tuple({view.versions[0].claim for one in opened async for view in one.scan()})


async def until_released(connection, claims):
    async def are_released():
        return len((await connection.link.ask(FindReleased(claims))).indexes) == len(claims)

    await until(are_released)


async def read_gone(house, connection, snapshot, target):
    """What a snapshot has of the large file, once the friend has deleted all that nothing claims."""
    await (await house.connect("bob")).link.ask(EmptyBin())
    then = await catalog_at(connection, snapshot, "docs")
    await get_file(then, "docs/gone", target, version=None, overwrite=True, progress=ignore_progress)
    return target.read_bytes()


@pytest.mark.full
async def test_rules_take_the_snapshots_of_both_computers_for_one_series(tmp_path):
    async with after_the_loss(tmp_path) as (_, new, _):
        await make_snapshot(new, "docs")

        async def kept(rules, **choice):
            judged = (await forget_snapshots(new, SnapshotChoice(**choice), rules, preview=True)).judged
            return [bool(reasons) for _, reasons in judged]

        assert await kept(KeepRules(last=1)) == [False, True, True]
        assert await kept(KeepRules(last=1), own=True) == [True]
        await replace_computer(new, "ann")
        assert await kept(KeepRules(last=1), own=True) == [False, False, True]
        assert await kept(KeepRules(within=30 * DAY)) == [True, True, True]  # the time without a computer is a pause


@pytest.mark.full
async def test_forgetting_frees_the_space_though_the_old_list_was_merged(tmp_path):
    async with after_the_loss(tmp_path) as (_, new, _):
        await revoke(new, "ann")
        await put(new, fill(tmp_path / "more", "note"))
        claims = await claims_of(new)
        await forget_snapshots(new, SnapshotChoice(ids=[one.id for one in await list_snapshots(new)]))
        assert not await read_snapshots(new.link, await new.contents(), SnapshotState.ENDING)
        await until_released(new, claims)


@pytest.mark.full
async def test_a_file_is_taken_out_of_them_and_they_keep_their_name_time_and_other_files(tmp_path):
    async with after_the_loss(tmp_path) as (house, new, old):
        await revoke(new, "ann")
        before, claims = await list_snapshots(new), await claims_of(new)
        await remove(new, "docs/diary", from_snapshots=True)
        after = await list_snapshots(new)
        assert await shown(new) == ["gone letter"] * 2
        assert [(one.device, one.created) for one in after] == [(old, one.created) for one in before]
        assert (await names_of_devices(new))[old] == "ann"

        await until_released(new, claims)
        await make_snapshot(new, "docs")
        await forget_snapshots(new, SnapshotChoice(ids=[after[1].id]))
        assert await read_gone(house, new, after[0], tmp_path / "back") == LARGE


@pytest.mark.full
@pytest.mark.parametrize("copies", [1, 3], ids=["they had their copies", "the network is too small"])
async def test_they_stay_as_they_are_while_new_claims_have_fewer_copies(tmp_path, copies):
    async with household(tmp_path) as house:
        docs = fill(tmp_path / "docs", "diary", "letter", "note")
        await put(await house.connect("ann"), docs, snapshot=True, copies=copies)
        await house.lose("ann")
        new = await house.recover("new")
        await revoke(new, "ann")

        async def has_own_copies():
            [snapshot] = await find_snapshots(new)
            versions = [view.versions[0] async for view in open_snapshot(new.link, snapshot).scan()]
            counts = await ask_copies(new.link, versions, home=new.home.node, prove=False)
            return all(one.durable == 2 for one in counts)

        for path, left in (("docs/diary", "letter note"), ("docs/note", "letter")):
            await until(has_own_copies)
            before = await list_snapshots(new)
            await house.lose("bob")
            with pytest.raises(UnreachableError, match="was not changed"):
                await remove(new, path, from_snapshots=True)
            assert await list_snapshots(new) == before
            await house.network.up("bob", bootstrap=(house.network.address("new"),))
            await house.connect("bob")
            await remove(new, path, from_snapshots=True)
            assert await shown(new) == [left]


@pytest.mark.full
async def test_two_computers_that_take_files_out_at_once_lose_no_other(tmp_path, monkeypatch):
    async with after_the_loss(tmp_path) as (house, new, _):
        other = await house.recover("other")
        await revoke(new, "ann")
        await other.link.ask(SyncWithMembers())
        claims, both, claim = await claims_of(new), asyncio.Barrier(2), Claimer.claim

        async def in_step(claimer, requests):
            await both.wait()
            monkeypatch.undo()
            return await claim(claimer, requests)

        monkeypatch.setattr(Claimer, "claim", in_step)
        await asyncio.gather(*(remove(one, "docs/diary", from_snapshots=True) for one in (new, other)))
        await new.link.ask(SyncWithMembers())
        await make_snapshot(new, "docs")
        *old, _ = await list_snapshots(new)
        assert {*(await shown(new))[:-1]} == {"gone letter"} and len({one.created for one in old}) == 2
        await until_released(new, claims)
        for snapshot in old:
            assert await read_gone(house, new, snapshot, tmp_path / "back") == LARGE


@pytest.mark.full
async def test_a_forgotten_snapshot_does_not_come_back_with_a_late_change_by_its_maker(tmp_path):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        await put(ann, fill(tmp_path / "docs", "diary"), snapshot=True)
        await house.network.up("cleo")
        await house.connect("cleo")
        new = await house.recover("new")
        for name in ("bob", "new"):
            await house.lose(name)
        [made], files = await find_snapshots(ann), ann.files()
        await SnapshotFiles(files.recorder, files.journal).write(changed(made.record, lacking=1), made)
        for name in ("ann", "cleo"):  # only Cleo has heard of it
            await house.lose(name)

        await house.network.up("bob")
        await house.network.up("new", bootstrap=(house.network.address("bob"),))
        await replace_computer(await house.connect("new"), "ann")
        await forget_snapshots(new, SnapshotChoice(ids=[made.record.batch.hex()]))
        await house.network.up("cleo", bootstrap=(house.network.address("bob"),))

        async def has_heard():
            return (await (await new.contents()).look_up(made.entry.key)).snapshots and not (
                await new.contents()
            ).awaited

        await until(has_heard)
        assert await list_snapshots(new) == []


@pytest.mark.full
async def test_they_are_listed_while_the_others_are_off_or_said_to_be_hidden(tmp_path):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        await put(ann, fill(tmp_path / "docs", "diary"))
        early = await house.recover("early")
        await make_snapshot(ann, "docs")
        await house.lose("ann")
        await replace_computer(await house.recover("new"), "ann")
        await early.link.ask(SyncWithMembers())
        await early.contents()
        for name in ("bob", "new"):
            await house.lose(name)
        hidden = await house.command("early", "snapshots")
        assert (hidden.code, "no snapshots" in hidden.stderr, "from ann" in hidden.stderr) == (6, False, True)
        await house.lose("early")
        listed = await house.command("new", "snapshots")
        assert (listed.code, len(listed.documents)) == (0, 1)
