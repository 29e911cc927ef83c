"""A revoked computer's lost catalog is reported until it is found, or until the owner accepts the loss."""

from __future__ import annotations

import asyncio
import dataclasses

import msgspec
import pytest

from capsa.api.copies.reconciliation import repair_copies, verify_and_count
from capsa.api.drill.run import drill
from capsa.api.drill.unattended import UnattendedDrill
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.assessment import ask_health, assess
from capsa.api.members.lost_catalogs import acknowledge_lost_catalogs
from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import revoke
from capsa.core.health.alarms import Problem
from capsa.core.health.files import Safety
from capsa.core.ids import format_id
from capsa.errors import NoSpaceError, UnreachableError
from capsa.node.copies.last_count import LastFileCount
from capsa.testing.world.inspection import lose_store
from capsa.testing.world.places import SimDrive
from capsa.testing.world.world import simulate
from tests.scenarios.household import USB, Household
from tests.scenarios.lost_catalog import SECOND, lose_the_catalog

pytestmark = pytest.mark.gate

WARNING = "Files from your revoked computer ann may be missing"


async def health_of(ann, at="new", *, locked=False):
    return await ann.at(at, lambda home: ask_health(dataclasses.replace(home, opened=None) if locked else home))


async def replace(ann, old, by):
    return await ann.at(by, replace_computer, format_id(ann.grid.members[old].device.node))


async def restart(ann):
    await ann.restart("new")
    await ann.grid.wait_connected("new", "ben")
    await asyncio.sleep(60)


@pytest.mark.parametrize("replaces", [True, pytest.param(False, marks=pytest.mark.full)])
def test_nothing_reports_success_until_the_loss_is_acknowledged(tmp_path, replaces):
    async def main(world):
        ann = await lose_the_catalog(world, tmp_path, replaces=replaces)
        assert WARNING in (await health_of(ann, locked=True)).sentence
        await ann.add(SimDrive(), SECOND, at="new")
        assert (await ann.update("new", locked=True)).may_lack_inherited
        assert (await ann.at("new", verify_and_count)).lost_catalogs == ("ann",)
        assert (await ann.at("new", repair_copies)).lost_catalogs == ("ann",)
        assert WARNING in (await ann.at("new", assess)).health_status.problems[Problem.DAMAGE]
        await ann.at("new", acknowledge)
        await restart(ann)
        health = await health_of(ann, locked=True)
        assert health.safety is Safety.WORKING and WARNING in health.sentence
        assert [line.may_lack_inherited for line in await ann.lines("new")] == [True]

        assert await ann.at("new", acknowledge_lost_catalogs) == ["ann"]
        await restart(ann)
        assert (await health_of(ann, locked=True)).safety is Safety.SAFE
        assert not (await ann.at("new", repair_copies)).lost_catalogs
        assert not (await ann.update("new")).may_lack_inherited
        assert await ann.at("new", acknowledge_lost_catalogs) == []

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("unattended", [False, True])
def test_no_drill_is_recorded_as_passed_until_the_loss_is_acknowledged(tmp_path, unattended):
    async def run_drill(home):
        return await (UnattendedDrill(home, 10**6, 1.0, lambda: False).try_once() if unattended else drill(home))

    async def main(world):
        ann = await lose_the_catalog(world, tmp_path)
        assert (await ann.at("new", run_drill)).lost_catalogs == ("ann",)
        assert (await health_of(ann)).drilled is None

        await ann.at("new", acknowledge_lost_catalogs)
        assert (await health_of(ann)).safety is Safety.SAFE
        await ann.at("new", run_drill)
        assert (await health_of(ann)).drilled is not None

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("command", [ask_health, drill])
@pytest.mark.parametrize("alone", [False, True])
def test_the_count_of_an_earlier_release_does_not_hide_the_loss(tmp_path, monkeypatch, alone, command):
    save = LastFileCount._save_value

    async def save_as_before(self, name, kept):
        count = kept.count and msgspec.structs.replace(kept.count, lost_catalogs=())
        await save(self, name, msgspec.structs.replace(kept, count=count, reports_lost_catalogs=False))

    async def main(world):
        with monkeypatch.context() as patch:
            patch.setattr(LastFileCount, "_save_value", save_as_before)
            ann = await lose_the_catalog(world, tmp_path)
            if alone:
                await ann.at("new", revoke, "ben")
            await ann.add(SimDrive(), SECOND, at="new")
            await ann.update("new")
            await health_of(ann)
        await ann.restart("new")
        await asyncio.sleep(120)
        assert (await ann.update("new", locked=True)).may_lack_inherited
        assert "have not been counted" in (await health_of(ann, locked=True)).sentence
        await ann.at("new", command)
        assert WARNING in (await health_of(ann, locked=True)).sentence

    simulate(main, 0)


@pytest.mark.full
def test_the_warning_ends_by_itself_when_the_drive_is_found(tmp_path):
    async def main(world):
        ann = await lose_the_catalog(world, tmp_path)
        assert WARNING in (await health_of(ann)).sentence
        await ann.add(ann.usb, at="new")
        report = await ann.at("new", repair_copies)
        assert not report.lost_catalogs and not any(one.may_lack_inherited for one in report.targets)
        assert (await health_of(ann)).safety is Safety.SAFE

    simulate(main, 0)


@pytest.mark.full
def test_the_status_asks_for_the_found_drive_if_it_is_pulled_before_the_copies_are_made(tmp_path):
    async def main(world):
        ann = await lose_the_catalog(world, tmp_path, replaces=True)
        await ann.grid.cut_power("ben")
        await ann.add(ann.usb, at="new")
        await ann.update("new")
        ann.grid.places("new").pull(ann.usb)
        ann.grid.start("ben")
        await restart(ann)
        assert (await health_of(ann)).advice == "Plug in usb until the copies are made."
        ann.grid.places("new").plug(ann.usb, USB)

        async def is_safe():
            return (await health_of(ann)).safety is Safety.SAFE

        await ann.until(is_safe, within=600)

    simulate(main, 0)


@pytest.mark.full
def test_a_catalog_is_not_acknowledged_while_an_offline_member_may_have_it(tmp_path):
    async def main(world):
        ann = await lose_the_catalog(world, tmp_path, absent=["cat"])
        with pytest.raises(UnreachableError, match="Nothing was acknowledged"):
            await ann.at("new", acknowledge_lost_catalogs)

    simulate(main, 0)


@pytest.mark.full
def test_each_computer_warns_until_the_loss_is_acknowledged_there(tmp_path):
    async def main(world):
        ann = await lose_the_catalog(world, tmp_path)
        await ann.at("new", acknowledge_lost_catalogs)
        ann.add_computer("laptop", via="ben")
        await ann.grid.wait_connected("laptop", "new", "ben")
        await asyncio.sleep(60)
        await ann.add(SimDrive(), SECOND, at="laptop")
        assert (await ann.update("laptop", locked=True)).may_lack_inherited
        assert WARNING in (await health_of(ann, "laptop")).sentence
        await ann.grid.cut_power("new")
        await asyncio.sleep(400)
        for _ in range(2):  # the first one counts again
            assert (await ann.at("laptop", verify_and_count)).lost_catalogs == ("ann",)
        assert await ann.at("laptop", acknowledge_lost_catalogs) == ["ann"]

    simulate(main, 0)


@pytest.mark.full
def test_an_acknowledgement_does_not_cover_a_later_loss(tmp_path):
    async def main(world):
        ann = await lose_the_catalog(world, tmp_path)
        await ann.at("new", acknowledge_lost_catalogs)
        await ann.grid.cut_power("new")
        ann.add_computer("laptop", via="ben")
        await ann.grid.wait_connected("laptop", "ben")
        await ann.put("later", at="laptop", wait=True)
        for name in ("laptop", "ben"):
            await ann.grid.cut_power(name)
        lose_store(ann.grid.host("ben"))
        for name in ("new", "ben"):
            ann.grid.start(name)
        await ann.grid.wait_connected("new", "ben")
        await asyncio.sleep(60)
        [note] = [one for one in (await replace(ann, "laptop", by="new")).notes if "catalog" in one]
        assert "revoked computer " in note
        assert len(await ann.at("new", acknowledge_lost_catalogs)) == 1

    simulate(main, 0)


@pytest.mark.full
def test_the_warning_stays_while_the_friend_sleeps_and_if_the_disk_refuses_the_acknowledgement(tmp_path, monkeypatch):
    async def refuse(*_):
        raise NoSpaceError("The disk is full.")

    async def main(world):
        ann = await lose_the_catalog(world, tmp_path)
        await ann.grid.cut_power("ben")
        await asyncio.sleep(60)
        monkeypatch.setattr("capsa.node.copies.last_count.LastFileCount._save_value", refuse)
        with pytest.raises(NoSpaceError):
            await ann.at("new", acknowledge_lost_catalogs)
        assert WARNING in (await health_of(ann)).sentence

    simulate(main, 0)


@pytest.mark.full
def test_computers_that_replace_each_other_from_new_drives_report_no_loss(tmp_path):
    async def main(world):
        ann = Household(world, tmp_path)
        await ann.grid.gather()
        for old, new in (("ann", "second"), ("second", "third"), ("third", "fourth")):
            await ann.put(old, at=old)
            await ann.add(drive := SimDrive(), at=old)
            await ann.update(old)
            await ann.outlast_bin(old)
            await ann.update(old)
            await ann.grid.cut_power(old)
            await ann.recover(new, drive)
            await asyncio.sleep(1)
            await replace(ann, old, by=new)
            assert not (await ann.at(new, repair_copies)).lost_catalogs

    simulate(main, 0)


@pytest.mark.full
def test_a_damaged_count_does_not_hide_the_loss(tmp_path, monkeypatch):
    async def save_damaged(self, name, kept):
        await self._on_disk(self._state.set_value, name, b"\xc1")

    async def main(world):
        with monkeypatch.context() as patch:
            patch.setattr(LastFileCount, "_save_value", save_damaged)
            ann = await lose_the_catalog(world, tmp_path)
            await ann.add(SimDrive(), SECOND, at="new")
        await restart(ann)
        assert (await ann.update("new", locked=True)).may_lack_inherited
        assert (await health_of(ann, locked=True)).safety is Safety.WORKING
        assert WARNING in (await health_of(ann)).sentence

    simulate(main, 0)
