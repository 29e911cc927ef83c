"""Targets beside members: what they add to the counts, and what they never take away."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.drill.run import drill
from capsa.api.health.assessment import ask_health
from capsa.api.members.loss import predict_loss
from capsa.api.members.revoke import revoke
from capsa.api.targets.listing import list_targets
from capsa.api.targets.tasks import remove_target
from capsa.core.control.targets import AddTarget, TargetAddress
from capsa.core.targets.state import state_key
from capsa.errors import CapsaError
from capsa.testing.world.bucket import RequestFault
from capsa.testing.world.world import simulate
from tests.scenarios.household import USB, Household, take_inventory

pytestmark = pytest.mark.full
BUCKET = "s3://backups/ann"


@pytest.fixture
def tell(tmp_path):
    def run(story, friends=()):
        async def main(world):
            ann = Household(world, tmp_path, friends)
            await ann.grid.gather()
            await story(ann)

        simulate(main, 0)

    return run


async def health(ann, at="ann"):
    return await ann.at(at, ask_health)


async def add_bucket(ann):
    ann.places.buckets[BUCKET] = ann.usb
    request = AddTarget(TargetAddress(BUCKET.encode()), state_key(ann.grid.members["ann"].keys), in_its_place=True)
    await ann.at("ann", lambda home: home.link.ask(request))


def test_a_disk_is_not_said_to_have_the_files_of_another_computer(tell):
    @tell
    async def story(ann):
        ann.add_computer("laptop")
        await ann.grid.wait_connected("ann", "laptop")
        await ann.add(ann.usb)
        await ann.put("note", wait=True)
        await ann.put("song", at="laptop", wait=True)
        await asyncio.sleep(30)
        assert (await ann.update()).lacks_other_computers
        assert "1 of 2 files is also on usb, as of" in (await health(ann)).sentence
        done = await ann.at("ann", drill, everything=True)
        assert (done.targets, done.partial_targets) == ((), ("usb",))
        assert set((await ann.recovered()).files) == {"note"}

        await ann.add(ann.usb, at="laptop")
        await ann.update("laptop")
        await asyncio.sleep(30)
        await ann.update()
        assert "Also on usb, as of" in (await health(ann)).sentence
        await ann.check()


def test_the_files_of_another_computer_do_not_count_on_a_disk_that_has_lost_their_catalog(tell):
    @tell
    async def story(ann):
        ann.add_computer("laptop")
        await ann.grid.wait_connected("ann", "laptop")
        await ann.add(ann.usb, at="laptop")
        await ann.put("song", at="laptop", wait=True)
        await ann.update("laptop")
        earlier = set(ann.usb.objects)
        await ann.put("letter", at="laptop", wait=True)
        await ann.update("laptop")
        for name in set(ann.usb.objects) - earlier:
            if "/segments/" in name:
                del ann.usb.objects[name]
        await ann.add(ann.usb)
        await ann.put("note", wait=True)
        await asyncio.sleep(30)
        await ann.update()
        await health(ann)
        assert (await ann.at("ann", drill, everything=True)).outcome == "lost"
        await ann.update()
        await asyncio.sleep(30)
        assert "1 of 3 files is also on usb" in (await health(ann)).sentence

        await ann.update("laptop")
        await ann.update()
        await asyncio.sleep(30)
        assert "Also on usb" in (await health(ann)).sentence


def test_a_target_does_not_lower_the_copies_that_members_should_have(tell):
    async def story(ann):
        await ann.grid.cut_power("ben")
        await ann.add(ann.usb)
        await ann.put("note")
        await ann.update()
        found = await health(ann)
        assert (found.safety != "safe", found.complete) == (True, 0)
        assert "Also on usb" in found.sentence
        assert (await ann.at("ann", predict_loss, {ann.grid.members["ann"].device.node})).lost == 0

    tell(story, friends=["ben"])


def test_a_disk_is_a_second_copy_of_the_files_that_it_has(tell):
    async def story(ann):
        await ann.add(ann.usb)
        await ann.put("photo", wait=True)
        await ann.update()
        await ann.put("later", wait=True)
        for name in ("ann", "ben"):
            loss = await ann.at("ann", predict_loss, {ann.grid.members[name].device.node})
            assert (loss.files, loss.one_copy, loss.fewer, loss.targets) == (2, 1, 2, ("usb",))

    tell(story, friends=["ben"])


def test_a_disk_that_stands_for_the_local_copy_does_not_count_twice(tell):
    async def story(ann):
        await ann.add(ann.usb)
        await ann.put("photo", local_copy=False)
        await ann.update()
        assert (await ann.at("ann", predict_loss, set())).one_copy == 1

    tell(story)


async def lose_the_only_holder(ann):
    await ann.add(ann.usb)
    await ann.put("photo", local_copy=False, wait=True)
    await ann.snapshot()
    await ann.update()
    await ann.grid.cut_power("ben")
    assert (await ann.at("ann", predict_loss, {ann.grid.members["ben"].device.node})).safe
    await ann.at("ann", revoke, "ben", now=True)
    await asyncio.sleep(10)


def test_the_disk_takes_over_what_only_a_lost_friend_had(tell):
    async def story(ann):
        await lose_the_only_holder(ann)
        await ann.update()
        assert (await health(ann)).safety == "safe"
        await ann.invite("cleo")

        async def is_safe():
            return "safe at cleo's" in (await health(ann)).sentence

        await ann.until(is_safe, within=400)
        ann.places.pull(ann.usb)
        assert await ann.at("ann", take_inventory) == ann.now

    tell(story, friends=["ben"])


def test_a_disk_with_the_last_copies_of_a_lost_friend_is_not_removed_unasked(tell):
    async def story(ann):
        await lose_the_only_holder(ann)
        ann.places.pull(ann.usb)
        assert (await health(ann)).lost == 0
        with pytest.raises(CapsaError, match=r"Only usb has 1 file \(photo\)"):
            await ann.at("ann", remove_target, "usb")
        ann.places.plug(ann.usb, USB)
        await asyncio.sleep(3)
        await ann.at("ann", remove_target, "usb")
        ann.places.pull(ann.usb)
        assert await ann.at("ann", take_inventory) == ann.now

    tell(story, friends=["ben"])


def test_an_emptied_bucket_is_reported_and_filled_again(tell):
    @tell
    async def story(ann):
        await add_bucket(ann)
        await ann.put("note")
        await ann.update()
        ann.usb.objects.clear()
        assert (await ann.at("ann", drill)).absent_targets == ("ann",)
        assert [(one.condition, one.files in (0, None)) for one in await ann.at("ann", list_targets)] == [
            ("emptied", True)
        ]
        assert (await health(ann)).safety == "risk"
        assert "had been emptied" in (await ann.update()).warnings[0]
        assert (await health(ann)).safety == "safe"
        await ann.check()


def test_adding_an_emptied_bucket_again_ends_its_green_status(tell):
    @tell
    async def story(ann):
        await add_bucket(ann)
        await ann.put("note")
        await ann.update()
        ann.usb.objects.clear()
        await add_bucket(ann)
        assert (await health(ann)).safety == "risk"


def test_a_bucket_whose_requests_fail_has_lost_nothing(tell):
    @tell
    async def story(ann):
        await add_bucket(ann)
        await ann.put("note", local_copy=False)
        await ann.update()
        ann.usb.choose_fault = lambda method, name: RequestFault.HANGS
        with pytest.raises(CapsaError):
            await ann.at("ann", take_inventory)
        assert [one.state for one in await ann.sync()] == ["failed"]
        found = await health(ann)
        assert (found.lost, found.complete) == (0, 1)
        assert [(one.condition, one.files) for one in await ann.at("ann", list_targets)] == [("unreadable", 1)]
        ann.usb.choose_fault = lambda method, name: None
        await ann.update()
        assert (await health(ann)).safety == "safe"
