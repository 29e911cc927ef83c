"""Retention does not rest on one clock."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest

from capsa.api.files.moves import copy_or_move
from capsa.api.files.remove import remove
from capsa.core.backup.settings import DAY
from capsa.core.catalog.histories import RetainedError
from capsa.core.store.collection import compute_clock_lead
from capsa.node.peers.clocks import Clocks
from capsa.testing.world.world import simulate
from tests.scenarios.household import Household, take_inventory


@pytest.mark.parametrize(
    ("ahead", "lead"),
    [([], 0), ([-1.5], 0), ([-60.2], 61), ([60], 0), ([-60, 0], 0), ([-60, -30], 30), ([-1e9, -60, 0], 60)],
)
def test_a_clock_leads_only_if_more_than_half_of_the_others_are_behind_it(ahead, lead):
    assert compute_clock_lead(ahead) == lead


async def cluster_with_retained_record(world, folder, hosts=("second", "third")):
    ann = Household(world, folder)
    await ann.grid.gather()
    for name in hosts:
        ann.add_computer(name)
        await ann.grid.wait_connected("ann", name)
    await ann.put("record", size=100, wait=True, retain_until=int(ann.grid.host("ann").clock.now()) + DAY)
    await asyncio.sleep(30)
    ann.grid.host("second").clock.offset += 2 * DAY
    return ann


async def remove_record(ann, at="second"):
    await ann.at(at, remove, "record", version=None, recursive=False, expected=None)


@pytest.mark.safety
def test_a_host_whose_clock_is_ahead_removes_a_retained_file_only_once_the_other_clocks_agree(tmp_path):
    async def main(world):
        ann = await cluster_with_retained_record(world, tmp_path)
        with pytest.raises(RetainedError) as refusal:
            await remove_record(ann)
        assert "most other computers" in refusal.value.hint
        assert "record" in (await ann.at("ann", take_inventory)).files

        ann.pass_days(2)
        await asyncio.sleep(90)
        await remove_record(ann)
        assert not (await ann.at("second", take_inventory)).files

    simulate(main, 0)


@pytest.mark.full
def test_a_host_whose_clock_is_ahead_does_not_move_a_retained_file(tmp_path):
    async def main(world):
        ann = await cluster_with_retained_record(world, tmp_path)
        with pytest.raises(RetainedError):
            await ann.at("second", copy_or_move, "record", "moved", move=True)
        assert [*(await ann.at("second", take_inventory)).files] == ["record"]

    simulate(main, 0)


@pytest.mark.gate
def test_peers_that_claim_a_time_before_1970_do_not_stop_changes_to_files_without_retention(tmp_path, monkeypatch):
    async def main(world):
        ann = await cluster_with_retained_record(world, tmp_path, ["second"])
        monkeypatch.setattr(Clocks, "find_lead", AsyncMock(return_value=compute_clock_lead([-1e12])))
        await ann.put("note", size=100, at="second")
        await ann.at("second", remove, "note", version=None, recursive=False, expected=None)
        assert [*(await ann.at("second", take_inventory)).files] == ["record"]

    simulate(main, 0)


@pytest.mark.full
def test_a_host_that_reaches_no_other_goes_by_its_own_clock(tmp_path):
    async def main(world):
        ann = await cluster_with_retained_record(world, tmp_path, ["second"])
        await ann.at("second", take_inventory)
        await ann.grid.cut_power("ann")
        await asyncio.sleep(120)
        await remove_record(ann)
        assert not (await ann.at("second", take_inventory)).files

    simulate(main, 0)
