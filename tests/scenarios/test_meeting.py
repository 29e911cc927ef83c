"""How members find each other: one address suffices, and any member admits a newcomer, once."""

from __future__ import annotations

import asyncio

import pytest

from capsa.client.members import publish
from capsa.core.control.commands import Greet, Greeted
from capsa.core.members.statements import revoke
from capsa.testing.world.members import PEER_PORT, Grid, SimulatedClient
from capsa.testing.world.sources import START
from capsa.testing.world.world import World, simulate

NAMES = ["ann", "ben", "cat", "dan", "eve", "fay"]


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_one_address_suffices_to_learn_all_members_and_they_the_newcomer(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES)
        await grid.gather()
        grid.add(grid.newcomer("gus", grid.invite(), via=world.rng.choice(NAMES)))
        grid.start("gus")
        assert await grid.wait_connected() < 10

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_members_who_each_know_one_other_meet_again_after_a_power_cut(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, NAMES)
        await grid.gather()
        for name, other in zip(NAMES[1:], NAMES, strict=False):
            grid.change(name, bootstrap=(f"sim://{other}:{PEER_PORT}",))
        for name in NAMES:
            await grid.cut_power(name)
        grid.start()
        assert await grid.wait_connected() < 10

    simulate(main, seed)


@pytest.mark.gate
@pytest.mark.parametrize("named", [(), (f"sim://laptop:{PEER_PORT}",)], ids=["dialled", "dialling"])
def test_two_new_devices_that_found_each_other_first_still_find_the_others(named: tuple[str, ...]) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann"])
        grid.add(grid.new_device("desktop", of="ann", via="ann"))
        grid.add(grid.new_device("laptop", of="ann", via="desktop"))
        grid.change("desktop", bootstrap=(*named, f"sim://ann:{PEER_PORT}"), named=named)
        grid.start("desktop", "laptop")
        await grid.wait_connected("desktop", "laptop")
        await asyncio.sleep(30)
        grid.start("ann")
        assert await grid.wait_connected() < 10

    simulate(main, 1)


@pytest.mark.gate
@pytest.mark.parametrize("there", [["ann", "cat"], ["cat"]], ids=["the other answers", "the other is a member's"])
def test_a_given_address_that_is_dead_is_left_in_peace_once_the_network_is_found(there: list[str]) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"])
        await grid.gather()
        for name in grid.members:
            await grid.host(name).stop()
        grid.change("ann", advertise=())  # from her next start on, no record has her address
        grid.change("ben", bootstrap=(f"sim://moved:{PEER_PORT}", f"sim://ann:{PEER_PORT}"))
        grid.start("ben", *there)
        await grid.wait_connected("ben", *there)
        assert not await keeps_dialling(world, "ben", "moved")

    simulate(main, 1)


@pytest.mark.gate
def test_a_given_address_at_which_a_revoked_member_answers_is_left_in_peace() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "eve"])
        await grid.gather()
        ann, eve = grid.members["ann"].keys, grid.members["eve"].keys
        revocation = revoke(ann.signing, grid.network, subject=eve.owner, created=int(START))
        await grid.run("ann", lambda client: publish(client.link, [revocation]))
        await asyncio.sleep(5)
        await grid.host("ben").stop()
        grid.change("ben", bootstrap=(f"sim://eve:{PEER_PORT}",))
        grid.start("ben")
        await grid.wait_connected("ann", "ben")
        assert not await keeps_dialling(world, "ben", "eve")

    simulate(main, 1)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_a_member_admits_for_an_inviter_who_is_away(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"])
        await grid.gather()
        invitation = grid.invite()
        await grid.host("ann").stop()
        grid.add(grid.newcomer("dan", invitation, via="ben"))
        grid.start("dan")
        await grid.wait_connected("ben", "cat", "dan")
        grid.start("ann")
        assert await grid.wait_connected() < 20

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_an_invite_admits_one_owner(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"])
        await grid.gather()
        invitation = grid.invite()
        for name in ("dan", "eve"):
            grid.add(grid.newcomer(name, invitation, via="ben"))
        grid.start("dan")
        await grid.wait_connected("ann", "ben", "cat", "dan")
        grid.start("eve")
        await asyncio.sleep(20)
        reply = await grid.run("eve", greet)
        assert not reply.admitted
        assert reply.refusal
        assert (await grid.run("ann", greet)).members == 4

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(5))
def test_members_agree_on_whom_an_invite_shown_to_two_of_them_at_once_let_in(seed: int) -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"])
        await grid.gather()
        invitation = grid.invite()
        for name, via in (("dan", "ben"), ("eve", "cat")):
            grid.add(grid.newcomer(name, invitation, via=via))
        grid.start("dan", "eve")
        await asyncio.sleep(30)
        members = {(await grid.run(name, greet)).members for name in ("ann", "ben", "cat")}
        admitted = [(await grid.run(name, greet)).admitted for name in ("dan", "eve")]
        assert members == {3 + sum(admitted)}
        assert any(admitted)

    simulate(main, seed)


async def keeps_dialling(world: World, source: str, target: str) -> bool:
    await asyncio.sleep(10)
    before = len(world.trace)
    await asyncio.sleep(10)
    return any(f"dial {source} {target}:" in event for event in world.trace.events[before - len(world.trace) :])


async def greet(client: SimulatedClient) -> Greeted:
    return await client.link.ask(Greet())
