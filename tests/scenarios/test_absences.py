"""Announced absences: nothing is copied because of them, and no file is lost to one that never ends."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.control.status import Peers
from capsa.core.peers.absences import Absent
from capsa.testing.world.sources import START
from capsa.testing.world.world import World, simulate
from tests.scenarios.departures import NAMES, REPAIR_AFTER, Members

WEEK = 7 * 86400


async def go_away(members: Members, name: str) -> None:
    """Announce a week's absence, and switch the machine off."""
    reply = await members.grid.run(name, lambda client: client.link.ask(Absent(int(START) + WEEK)))
    assert reply.told == len(members.here) - 1
    await members.grid.cut_power(name)


def on_disks(members: Members, names: list[str]) -> dict[str, int]:
    """How many blocks lie on each of these disks."""
    return {name: len(members.disk_records.records(members.grid.host(name))) for name in names}


@pytest.mark.full
@pytest.mark.parametrize("absent", ["ann", "ben"], ids=["home", "holder"])
def test_others_make_no_copies_for_a_node_that_announced_its_absence(absent: str) -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES[:6], copies=3)
        await members.grid.gather()
        await members.put("ann")
        others = [name for name in members.here if name != absent]
        await go_away(members, absent)
        before = on_disks(members, others)
        await asyncio.sleep(10 * REPAIR_AFTER)
        assert on_disks(members, others) == before
        members.grid.start(absent)
        await members.grid.wait_connected()
        await asyncio.sleep(60.0)
        reply = await members.grid.run("cat", lambda client: client.link.ask(Peers()))
        assert not any(line.away_until for line in reply.nodes), "a node that runs again is back"

    simulate(main, 0)


@pytest.mark.full
def test_who_never_comes_back_from_an_absence_takes_no_last_copy_along() -> None:
    """Two announce one, and do not return; of the others, one after another is lost for good, the home first."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:7], copies=2)
        await members.grid.gather()
        await members.put("ann")
        for name in ("ben", "cat"):
            await go_away(members, name)
            members.here.remove(name)
        for name in ("ann", "dan", "eve"):
            await asyncio.sleep(8 * REPAIR_AFTER)
            assert min(members.counts().values()) >= 2
            await members.leave(name)
        await asyncio.sleep(8 * REPAIR_AFTER)
        assert min(members.counts().values()) >= 2

    simulate(main, 0)
