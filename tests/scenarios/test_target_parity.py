"""A node corrects damage on a disk, rewrites it, keeps the parity complete, and gives its space to backups."""

from __future__ import annotations

import pytest

from capsa.core.bucket.objects import OBJECTS
from capsa.core.control.targets import Task
from capsa.core.targets.layout import RESERVE, SIDECARS, SPARES, STATES
from capsa.testing.world.bucket import RequestFault
from tests.scenarios.household import take_inventory
from tests.scenarios.targets import ROT, change_file, flipped, names_in, remove_old, tell, work
from tests.stores.targets.parity_files import size_without_parity

__all__ = ["tell"]
pytestmark = pytest.mark.full


def files_in(drive, *folders):
    return {name: drive.objects[name] for folder in folders for name in names_in(drive, folder)}


def damage_all(drive, rot, *folders):
    """Damage each file in some folders, and return these files as they were."""
    for name in (before := files_in(drive, *folders)):
        change_file(drive, name, ROT[rot])
    return before


def has_exact_parity(drive):
    expected = {one.replace(OBJECTS, SIDECARS).replace(STATES, SPARES) for one in files_in(drive, OBJECTS, STATES)}
    return files_in(drive, SIDECARS, SPARES).keys() == expected


def largest_object(drive):
    return max(names_in(drive, OBJECTS), key=lambda name: len(drive.objects[name]))


async def parity_of(ann, at="ann"):
    return (await ann.lines(at))[0].parity


@pytest.mark.parametrize("rot", ["flipped", "flipped at its start", "flipped at its end"])
def test_damage_in_every_file_is_corrected_in_a_recovery_and_rewritten_by_a_check(tell, rot):
    async def story(ann):
        before = damage_all(ann.usb, rot, OBJECTS, STATES)
        await ann.check()
        await ann.update(check=True)
        assert before.items() <= ann.usb.objects.items()
        assert ((parity := await parity_of(ann)).corrected, parity.unrepaired) == (len(before), 0)

    tell(story, local_copy=False)


@pytest.mark.parametrize("is_full", [False, True])
def test_the_next_update_of_another_process_rewrites_what_a_restore_has_corrected(tell, is_full):
    async def story(ann):
        await ann.put("more", "and more", local_copy=False)
        await ann.update()
        right = ann.usb.objects[name := largest_object(ann.usb)]
        change_file(ann.usb, name, ROT["flipped"])
        assert await ann.at("ann", take_inventory) == ann.now and ann.usb.objects[name] != right
        if is_full:
            ann.usb.quota = ann.usb.size + 5000
        await ann.restart()
        await ann.update()
        assert ann.usb.objects[name] == right and has_exact_parity(ann.usb) and names_in(ann.usb, RESERVE)

    tell(story, local_copy=False)


@pytest.mark.parametrize("rot", ROT)
def test_a_check_writes_damaged_and_missing_parity_again(tell, rot):
    @tell
    async def story(ann):
        before = damage_all(ann.usb, rot, SIDECARS, SPARES)
        await ann.update(check=True)
        assert before.items() <= ann.usb.objects.items()
        assert ((parity := await parity_of(ann)).unprotected, parity.unrepaired) == (0, 0)


def test_the_daily_scrub_rewrites_objects_and_adds_the_parity_that_is_too_much_for_an_update(tell, monkeypatch):
    monkeypatch.setattr("capsa.node.targets.parity_upkeep._CATCH_UP_SIZE", 0)

    @tell
    async def story(ann):
        async def is_repaired():
            return before.items() <= ann.usb.objects.items() and not (await parity_of(ann)).unprotected

        before = files_in(ann.usb, OBJECTS, SIDECARS)
        change_file(ann.usb, names_in(ann.usb, OBJECTS)[0], ROT["flipped"])
        change_file(ann.usb, names_in(ann.usb, SIDECARS)[1], ROT["deleted"])
        await ann.update()
        assert (await parity_of(ann)).unprotected == 1
        ann.pass_days(1)
        await ann.until(is_repaired, within=900)


def test_a_damaged_object_gets_no_sidecar_and_is_not_read_by_every_update(tell):
    @tell
    async def story(ann):
        damage_all(ann.usb, "deleted", SIDECARS)
        change_file(ann.usb, name := largest_object(ann.usb), ROT["flipped"])
        assert (await work(ann, Task.UPDATE)).repaired
        asked = []
        ann.usb.choose_fault = lambda method, name: asked.append(name)
        await work(ann, Task.UPDATE)
        assert name not in asked and name.replace(OBJECTS, SIDECARS) not in ann.usb.objects
        await ann.check()


def test_corrected_blocks_leave_an_object_that_is_damaged_beyond_its_parity(tell):
    @tell
    async def story(ann):
        ann.grid.change("ann", segment_size=1024 * 1024)
        await ann.restart()
        await ann.put(*"abcdef")
        await ann.update()
        data = ann.usb.objects[name := largest_object(ann.usb)]
        assert len(data) // 4096 // 45 == 2
        for sector in (2, 4, 6, 51):
            ann.usb.objects[name] = data = flipped(data, sector * 4096)
        assert (await work(ann, Task.CHECK)).repaired == 1
        assert not (await parity_of(ann)).unrepaired
        damage_all(ann.usb, "deleted", SIDECARS)
        await ann.check()


def test_parity_that_could_not_be_written_is_reported_and_added_by_the_next_update(tell):
    @tell
    async def story(ann):
        ann.usb.choose_fault = lambda method, name: RequestFault.REFUSED if SIDECARS in name or SPARES in name else None
        await ann.put("new")
        await ann.update()
        assert (parity := await parity_of(ann)).unprotected and not parity.lacks_space
        ann.usb.choose_fault = lambda method, name: None
        await ann.update()
        assert has_exact_parity(ann.usb) and not (await parity_of(ann)).unprotected


def test_a_backup_that_fits_only_without_parity_succeeds_and_says_so(tell):
    async def measure(ann):
        await ann.put(*"abc")
        await ann.update()
        return size_without_parity(ann.usb)

    async def story(ann):
        ann.usb.quota = needed
        await measure(ann)
        await ann.check()
        assert (parity := await parity_of(ann)).unprotected and parity.lacks_space
        ann.usb.quota *= 2
        await ann.update(check=True)
        assert has_exact_parity(ann.usb) and not (await parity_of(ann)).lacks_space

    needed = tell(measure)
    tell(story)


def test_a_spare_does_not_bring_back_a_deleted_state(tell):
    @tell
    async def story(ann):
        before = ann.now
        await ann.put("new")
        await ann.update()
        del ann.usb.objects[names_in(ann.usb, STATES)[-1]]
        assert await ann.recovered() == before


def test_a_collection_deletes_the_parity_that_a_writer_without_parity_has_left(tell):
    @tell
    async def story(ann):
        stale = files_in(ann.usb, SIDECARS, SPARES)
        await remove_old(ann)
        await ann.outlast_bin()
        await ann.update()
        assert has_exact_parity(ann.usb) and stale.keys() - ann.usb.objects.keys()
        ann.usb.objects |= stale | {f"{name}.1-0.part": b"half" for name in stale}
        await ann.check()
        await work(ann, Task.COLLECT)
        assert has_exact_parity(ann.usb)


def test_a_computer_corrects_the_objects_of_another_but_leaves_rewriting_to_that_one(tell):
    @tell
    async def story(ann):
        await ann.grid.cut_power("ann")
        change_file(ann.usb, name := largest_object(ann.usb), ROT["flipped"])
        damaged = ann.usb.objects[name]
        await ann.recover("next", ann.usb)
        await ann.update("next", check=True)
        assert ann.usb.objects[name] == damaged
        assert ((parity := await parity_of(ann, "next")).corrected, parity.unrepaired) == (1, 0)


@pytest.mark.parametrize("is_damage_known", [False, True])
def test_a_failed_request_for_a_sidecar_does_not_cost_the_blocks_that_it_corrects(tell, is_damage_known):
    async def story(ann):
        change_file(ann.usb, largest_object(ann.usb), ROT["flipped"])
        if is_damage_known:
            assert await ann.at("ann", take_inventory) == ann.now
        await ann.restart()
        ann.usb.choose_fault = lambda method, name: (
            RequestFault.BUSY if method == "get" and f"/{SIDECARS}/" in name else None
        )
        await ann.sync(check=not is_damage_known)
        ann.usb.choose_fault = lambda method, name: None
        for _ in range(2):
            ann.pass_days(2)
            await ann.sync()
        await ann.restart()
        await ann.update(check=True)
        await ann.check()

    tell(story, local_copy=False)
