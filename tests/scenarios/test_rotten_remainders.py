"""No copy is given up for another one that has rotted unnoticed, however it is given up."""

from __future__ import annotations

import asyncio
from unittest import mock

import pytest

from capsa.api.copies.departure import leave
from capsa.api.copies.eviction import evict
from capsa.api.copies.local_copy import drop_local_copy
from capsa.api.members.revoke import revoke
from capsa.api.network_change.going_alone import secure_own_data
from capsa.api.targets.tasks import remove_target
from capsa.client.files.blocks import block_ids
from capsa.client.needs.offload import FileOffloader
from capsa.core.control.targets import AddTarget
from capsa.core.ids import block_id
from capsa.core.targets.state import state_key
from capsa.errors import CapsaError, NoSpaceError, RefusedError
from capsa.stores.segments import SegmentStore
from capsa.stores.wrappers.quota import SpaceGuard
from capsa.testing.world.places import SimDrive, address_of
from capsa.testing.world.world import simulate
from tests.scenarios.household import LARGE, USB, Household, take_inventory
from tests.scenarios.targets import damage, flipped

pytestmark = pytest.mark.safety


async def offload_film(home, *, undo=False):
    offloader = FileOffloader(home.link, await home.contents(), home=home.home.node, undo=undo, small=60_000)
    return [one async for one in offloader.offload(["docs/film"])]


async def add_drive_without_parity(home):
    await home.link.ask(AddTarget(address_of(USB), state_key(home.keys), in_its_place=True, parity=False))


class Film(Household):
    """Ann has stored one file, of whose only chunk the tests spoil one byte."""

    async def store_film(self):
        async def read_blocks(home):
            version = (await (await home.contents()).look_up("docs/film")).current
            return [bytes(await home.link.fetch(block)) async for block in block_ids(home.link, version)]

        await self.put("docs/film", wait=len(self.grid.members) > 1)
        self.chunk = max(await self.at("ann", read_blocks), key=len)
        assert len(self.chunk) >= LARGE

    def holders(self):
        """Return the names of the computers whose disks have the chunk intact."""
        disks = {name: self.grid.host(name).disk.contents() for name in self.grid.members}
        return {name for name, files in disks.items() if any(self.chunk in data for data in files.values())}

    def rot(self, name):
        disk = self.grid.host(name).disk
        assert name in self.holders()
        for file, data in disk.contents().items():
            if self.chunk in data:
                # A sample begins at a random offset, so it almost never includes the first byte.
                disk.rot(file, data.rindex(self.chunk))
        disk.drop_caches()

    def rot_on(self, drive):
        [name] = [name for name, data in drive.objects.items() if self.chunk in data]
        damage(drive, name, lambda data: flipped(data, data.index(self.chunk) + len(self.chunk) // 2))

    async def give_both_friends_a_copy(self):
        await self.at("ann", offload_film)
        await self.at("ann", offload_film, undo=True)
        await asyncio.sleep(120)

    def watch_deletions(self, monkeypatch):
        """Return a list that gets the computers with an intact copy whenever a node deletes its copy of the chunk."""
        seen, give_up = [], SegmentStore.give_up

        async def watched(store, blocks, *arguments):
            if block_id(self.chunk) in blocks:
                seen.append(self.holders())
            await give_up(store, blocks, *arguments)

        monkeypatch.setattr(SegmentStore, "give_up", watched)
        return seen

    async def add_second_drive(self):
        await self.add(self.usb)
        await self.add(second := SimDrive(), "/media/second")
        await self.update()
        return second

    async def check_readable(self, *, without=()):
        for name in without:
            await self.grid.cut_power(name)
        assert (await self.at("ann", take_inventory)).files == self.now.files


@pytest.fixture
def film(tmp_path):
    """Run the decorated function in a network of Ann, who has stored a file, and these friends."""

    def among(*friends):
        def run(story):
            async def main(world):
                ann = Film(world, tmp_path, friends)
                await ann.grid.gather()
                await ann.store_film()
                await story(ann)

            simulate(main, 0)

        return run

    return among


def test_going_alone_replaces_a_rotten_local_copy_with_the_friends(film):
    @film("ben")
    async def _(ann):
        ann.rot("ann")
        assert (await ann.at("ann", secure_own_data)).is_safe
        await ann.check_readable(without=["ben"])


def test_going_alone_with_a_rotten_local_copy_is_unsafe_while_the_friend_sleeps(film):
    @film("ben")
    async def _(ann):
        ann.rot("ann")
        await ann.grid.cut_power("ben")
        await asyncio.sleep(60)
        own = await ann.at("ann", secure_own_data)
        assert (own.is_safe, own.loss.names) == (False, ("docs/film",))


def test_going_alone_does_not_rely_on_a_rotten_target_for_a_file_without_a_local_copy(film):
    @film("ben")
    async def _(ann):
        # Without parity, an update reads none of the data that the target has already.
        ann.places.plug(ann.usb, USB)
        await ann.at("ann", add_drive_without_parity)
        await ann.update()
        assert await ann.at("ann", drop_local_copy, "docs") == 0
        assert (await ann.at("ann", secure_own_data)).loss.targets == ("usb",)
        ann.rot_on(ann.usb)
        assert (await ann.at("ann", secure_own_data)).is_safe
        await ann.check_readable(without=["ben"])


def test_revoking_the_only_holder_first_replaces_a_rotten_local_copy(film):
    @film("ben")
    async def _(ann):
        ann.rot("ann")
        assert (await ann.at("ann", revoke, "ben", lose=0)).loss.safe
        await ann.check_readable(without=["ben"])


def test_a_sleeping_holder_of_the_only_intact_copy_is_not_revoked_as_if_that_were_safe(film):
    @film("ben")
    async def _(ann):
        ann.rot("ann")
        await ann.grid.cut_power("ben")
        await asyncio.sleep(60)
        with pytest.raises(RefusedError, match="docs/film"):
            await ann.at("ann", revoke, "ben", lose=0)


def test_a_computer_leaves_only_when_the_holders_rotten_copy_of_its_file_is_replaced(film):
    @film("ben")
    async def _(ann):
        ann.rot("ben")
        assert (await ann.at("ann", leave))[-1].left
        assert "ben" in ann.holders()


def test_a_local_copy_is_not_dropped_for_a_holders_rotten_copy(film):
    @film("ben")
    async def _(ann):
        ann.rot("ben")
        await ann.at("ann", drop_local_copy, "docs")
        await asyncio.sleep(120)
        await ann.check_readable()


def test_a_file_is_not_offloaded_to_a_rotten_copy(film, monkeypatch):
    @film("ben", "cid")
    async def _(ann):
        await ann.give_both_friends_a_copy()
        ann.rot("cid")
        deletions = ann.watch_deletions(monkeypatch)
        await ann.at("ann", offload_film)
        await asyncio.sleep(120)
        await ann.at("ann", offload_film)
        assert deletions
        assert {"ben", "cid"} <= deletions[0]


@pytest.mark.parametrize("how", ["evict", "leave"])
def test_a_holder_does_not_give_up_its_copy_for_another_holders_rotten_copy(film, monkeypatch, how):
    @film("ben", "cid")
    async def _(ann):
        await ann.give_both_friends_a_copy()
        ann.rot("cid")
        deletions = ann.watch_deletions(monkeypatch)
        await (ann.at("ben", evict, ["ann"]) if how == "evict" else ann.at("ben", leave))
        await asyncio.sleep(120)
        assert deletions or how == "leave"
        assert "cid" in (*deletions, ann.holders())[0]


def test_removing_a_target_first_replaces_a_rotten_local_copy(film):
    @film()
    async def _(ann):
        await ann.add(ann.usb)
        await ann.update()
        ann.rot("ann")
        await ann.at("ann", remove_target, "usb")
        await ann.check_readable()


def test_removing_a_target_does_not_rely_on_a_rotten_copy_on_another_target(film):
    @film()
    async def _(ann):
        second = await ann.add_second_drive()
        assert await ann.at("ann", drop_local_copy, "docs") == 0
        ann.rot_on(second)
        await ann.at("ann", remove_target, "usb")
        await ann.check_readable()


def test_removing_a_target_does_not_rely_on_a_members_rotten_copy(film):
    @film("ben")
    async def _(ann):
        await ann.add(ann.usb)
        await ann.update()
        assert await ann.at("ann", drop_local_copy, "docs") == 0
        ann.rot("ben")
        await ann.at("ann", remove_target, "usb")
        await ann.check_readable()


def test_an_unplugged_target_with_the_only_intact_copy_is_removed_only_by_force(film):
    @film()
    async def _(ann):
        await ann.add(ann.usb)
        await ann.update()
        ann.rot("ann")
        ann.places.pull(ann.usb)
        with pytest.raises(CapsaError) as refusal:
            await ann.at("ann", remove_target, "usb")
        assert "--force" in refusal.value.hint
        await ann.at("ann", remove_target, "usb", force=True)


def test_a_target_is_removed_without_copying_anything_if_another_one_can_be_read(film):
    @film()
    async def _(ann):
        await ann.add_second_drive()
        assert await ann.at("ann", drop_local_copy, "docs") == 0
        await ann.at("ann", remove_target, "usb")
        assert (await ann.status()).size_bytes < LARGE
        await ann.check_readable()


def test_a_target_stays_while_the_other_one_is_unplugged_and_its_data_does_not_fit_on_the_computer(film, monkeypatch):
    @film()
    async def _(ann):
        second = await ann.add_second_drive()
        assert await ann.at("ann", drop_local_copy, "docs") == 0
        ann.places.pull(second)
        monkeypatch.setattr(SpaceGuard, "room_to_spare", mock.AsyncMock(return_value=LARGE // 2))
        with pytest.raises(NoSpaceError, match="cannot be read now"):
            await ann.at("ann", remove_target, "usb")
        assert len(await ann.lines()) == 2
