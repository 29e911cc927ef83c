"""What one file of a target cannot give costs nothing else, and is reported."""

from __future__ import annotations

import pytest

from capsa.api.targets.tasks import import_target
from capsa.core.bucket.objects import OBJECTS
from capsa.core.targets.layout import StateName
from capsa.testing.world.bucket import RequestFault
from capsa.testing.world.places import address_of
from tests.scenarios.household import take_inventory
from tests.scenarios.targets import ROT, add_file, change_file, damage, names_in, prefix_of, tell

__all__ = ["tell"]
pytestmark = pytest.mark.full


@pytest.fixture
def import_at_ben(monkeypatch):
    """Lets Ben join, and import Ann's drive while her computer is off and after `spoil` has changed it."""

    async def parse_address(place, service):
        return address_of(place)

    async def run(ann, spoil):
        await ann.invite("ben", capacity=0)
        await ann.grid.cut_power("ann")
        ann.grid.change("ben", capacity=10**9)
        await ann.restart("ben")
        spoil()
        ann.grid.places("ben").plug(ann.usb, "/mnt/ann")
        return await ann.at("ben", import_target, "/mnt/ann", {})

    monkeypatch.setattr("capsa.api.targets.tasks.parse_address", parse_address)
    return run


def largest_object(drive):
    return max(names_in(drive, OBJECTS), key=lambda name: len(drive.objects[name]))


@pytest.mark.parametrize("rot", ["flipped", "truncated", "deleted"])
def test_an_import_reports_a_damaged_object(tell, import_at_ben, rot):
    @tell
    async def story(ann):
        done = await import_at_ben(ann, lambda: damage(ann.usb, largest_object(ann.usb), ROT[rot]))
        assert done.size and done.warnings


def test_an_import_corrects_an_object_with_its_parity(tell, import_at_ben):
    @tell
    async def story(ann):
        done = await import_at_ben(ann, lambda: change_file(ann.usb, largest_object(ann.usb), ROT["flipped"]))
        assert done.size and not done.unreadable and not done.warnings


def test_an_import_takes_everything_despite_stray_states(tell, import_at_ben):
    @tell
    async def story(ann):
        done = await import_at_ben(ann, lambda: [add_file(ann.usb, StateName(f"{n:016}", 1, 1)) for n in range(30)])
        assert done.size and not done.unreadable and done.warnings[0].startswith("30 files")


def test_a_check_fails_and_gives_up_nothing_while_requests_for_an_object_fail(tell):
    async def story(ann):
        failing = largest_object(ann.usb)
        ann.usb.choose_fault = lambda method, name: RequestFault.REFUSED if name == failing else None
        [done] = await ann.sync(check=True)
        assert (done.state, (await ann.status()).damaged) == ("failed", 0)
        ann.usb.choose_fault = lambda method, name: None
        assert not (await ann.update(check=True)).repaired
        await ann.check()

    tell(story, local_copy=False)


def test_a_refused_object_of_one_computer_does_not_hide_the_files_of_another(tell):
    @tell
    async def story(ann):
        await ann.grid.cut_power("ann")
        await ann.recover("next", ann.usb)
        await ann.put("new", at="next", local_copy=False)
        await ann.update("next")
        # Readers search the prefixes in order, so this one comes before the store that has most of the files.
        first = min(prefix_of(ann, "ann"), prefix_of(ann, "next"))
        real = next(name for name in names_in(ann.usb, OBJECTS) if f"/{first}/" in name)
        ann.usb.objects[stray := real[:-32] + "0" * 32] = b"junk"
        ann.usb.choose_fault = lambda method, name: RequestFault.REFUSED if name == stray else None
        await ann.recover("third", ann.usb)
        assert await ann.at("third", take_inventory) == ann.now
