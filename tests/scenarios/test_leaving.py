"""A node that leaves its network: no file has fewer copies at any moment, and whoever was interrupted goes on."""

from __future__ import annotations

import asyncio

import pytest

from capsa.client.members import read_roster
from capsa.core.claims import make_release
from capsa.core.control.commands import EndClaims
from capsa.core.copies.departure import Leave, LeaveReply, LeaveStep, Readiness, judge_readiness
from capsa.core.members.statements import revoke
from capsa.core.signatures import encode_signed
from capsa.errors import CapsaError
from capsa.node.copies.releases import PendingReleases
from capsa.testing.world.sources import START
from capsa.testing.world.world import World, simulate
from tests.scenarios.departures import NAMES, REPAIRED_SECONDS, Members
from tests.scenarios.removals import claim_of
from tests.scenarios.retention import held, put_and_release


async def ask(
    members: Members, step: LeaveStep = LeaveStep.ASK, revocation: bytes = b"", *, name: str = "ben"
) -> LeaveReply:
    return await members.grid.run(name, lambda client: client.link.ask(Leave(step, revocation)))


async def ready(members: Members, name: str) -> None:
    """Wait until a node that leaves could go."""
    async with asyncio.timeout(REPAIRED_SECONDS):
        while judge_readiness(await ask(members, name=name)) is not Readiness.READY:  # noqa: ASYNC110 (nodes tell nobody)
            await asyncio.sleep(1)


@pytest.mark.safety
@pytest.mark.parametrize("crash", [False, True], ids=["in peace", "with a crash"])
def test_leave_hands_all_copies_to_other_nodes_first(crash: bool) -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES[:6], copies=2)
        await members.grid.gather()
        await members.put("ann")
        await members.put("ben", "own")
        reply = await ask(members, LeaveStep.BEGIN)
        assert reply.leaving and judge_readiness(reply) is Readiness.MOVING
        if crash:
            await asyncio.sleep(1.0)
            await members.grid.cut_power("ben")
            members.grid.start("ben")
            await members.grid.wait_connected()
        async with asyncio.timeout(REPAIRED_SECONDS):
            while judge_readiness(reply := await ask(members)) is not Readiness.READY:
                assert min(members.counts().values()) >= 3
                await asyncio.sleep(1)
        assert reply.leaving
        ben, network = members.grid.members["ben"], members.grid.network
        statement = revoke(ben.keys.signing, network, subject=ben.device.node, created=int(START))
        reply = await ask(members, LeaveStep.END, encode_signed(statement))
        assert reply.left and reply.told
        refused = await members.grid.attempt("ben", lambda client: client.put({"late": b"late"}))
        assert isinstance(refused, CapsaError) and "left" in refused.message
        await members.leave("ben")
        roster = await members.grid.run("cat", lambda client: read_roster(client.link, network))
        assert roster.owner_of(ben.device.node) is None and roster.is_member(ben.keys.owner)
        assert min(members.counts().values()) >= 2  # Ben's own files had one copy more at his home
        await members.repaired()

    simulate(main, 0)


@pytest.mark.full
def test_where_others_take_nothing_it_is_said_and_can_be_undone() -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES[:3], copies=2)
        await members.grid.gather()
        await members.put("ann")
        await ask(members, LeaveStep.BEGIN)
        async with asyncio.timeout(REPAIRED_SECONDS):
            while (reply := await ask(members)).moving:  # noqa: ASYNC110 (nodes tell nobody)
                await asyncio.sleep(1)
        assert judge_readiness(reply) is Readiness.STUCK
        assert not (await ask(members, LeaveStep.UNDO)).leaving
        await members.put("ann", "second")

    simulate(main, 0)


@pytest.mark.safety
def test_leave_hands_over_retained_data_even_if_its_claim_was_released() -> None:
    """The home is gone, and its only other holder leaves before anybody repairs that."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:5], copies=1, repair_after=100_000.0)
        await members.grid.gather()
        film = await put_and_release(members)
        await members.leave("ann")
        for name in NAMES[1:3]:
            await ask(members, LeaveStep.BEGIN, name=name)
        for name in NAMES[1:3]:
            await ready(members, name)
            await members.leave(name)
        assert film <= held(members, "dan") | held(members, "eve")

    simulate(main, 0)


@pytest.mark.full
def test_of_an_owners_computers_the_last_to_leave_takes_nothing_of_a_lost_one_along() -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES[:2], copies=1, repair_after=100_000.0)
        grid = members.grid
        grid.change("ben", capacity=0)
        await grid.gather()
        grid.add(grid.new_device("laptop", of="ann", via="ben"))
        grid.change("laptop", timing=grid.members["ann"].config.timing)
        grid.start("laptop")
        members.here.append("laptop")
        await grid.wait_connected()
        stored = await grid.put("ann", {"film": world.rng.randbytes(60_000)})
        assert stored["film"].durable == 2
        await members.leave("ann")
        await ask(members, LeaveStep.BEGIN, name="laptop")
        async with asyncio.timeout(REPAIRED_SECONDS):
            while (reply := await ask(members, name="laptop")).moving:  # noqa: ASYNC110 (nodes tell nobody)
                await asyncio.sleep(1)
        assert judge_readiness(reply) is Readiness.STUCK

    simulate(main, 0)


@pytest.mark.safety
def test_leave_waits_while_the_only_other_copy_is_on_an_offline_node() -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES[:3], copies=1, repair_after=100_000.0)
        await members.grid.gather()
        await members.put("ann")
        await ask(members, LeaveStep.BEGIN, name="ann")
        await ready(members, "ann")
        await members.grid.cut_power("cat")
        await asyncio.sleep(60.0)
        assert judge_readiness(await ask(members, name="ann")) is Readiness.ALONE
        members.grid.start("cat")
        await members.grid.wait_connected()
        await ready(members, "ann")

    simulate(main, 0)


@pytest.mark.full
def test_a_release_that_a_node_has_missed_does_not_keep_it_from_leaving(monkeypatch) -> None:
    """A node that joins later can get a claim without its release. No other node takes those blocks any more."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:4], copies=2)
        grid = members.grid
        await grid.gather()
        await grid.put("ann", {"film": world.rng.randbytes(60_000)})
        ben, deliver = grid.members["ben"].device.node, PendingReleases._deliver_to
        monkeypatch.setattr(
            PendingReleases, "_deliver_to", lambda self, node: asyncio.sleep(0) if node == ben else deliver(self, node)
        )
        note = make_release(grid.members["ann"].keys.signing, grid.network, [await claim_of(grid, "ann", "film")])
        await grid.run("ann", lambda client: client.link.ask(EndClaims(note.signed)))
        await asyncio.sleep(30)
        await ask(members, LeaveStep.BEGIN)
        async with asyncio.timeout(REPAIRED_SECONDS):
            while (reply := await ask(members)).moving:  # noqa: ASYNC110 (nodes tell nobody)
                await asyncio.sleep(1)
        assert judge_readiness(reply) is Readiness.READY

    simulate(main, 0)
