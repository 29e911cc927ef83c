"""Members that leave for good, sleep, or are cut off: the others keep every file in all its copies, and send little."""

from __future__ import annotations

import asyncio
from itertools import pairwise

import pytest
from msgspec.structs import replace

from capsa.core.control.copies import Evict, Evicted
from capsa.core.control.status import Status
from capsa.testing.world.lying.lies import Lie
from capsa.testing.world.lying.node import lying
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.scenarios.departures import NAMES, QUICK, REPAIR_AFTER, REPAIRED_SECONDS, Members
from tests.variants import few


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_three_leave_for_good_one_after_another(seed: int) -> None:
    """The home first: its owner does nothing, and every file is read by others."""

    async def main(world: World) -> None:
        members = Members(world, NAMES)
        await members.grid.gather()
        await members.put("ann")
        for name in ["ann", *world.rng.sample(NAMES[1:], 2)]:
            await members.leave(name)
            await members.repaired()
        assert max(members.counts().values()) <= members.copies + 2

    simulate(main, seed)


@pytest.mark.full
def test_machines_that_sleep_at_night_and_on_weekends_are_sent_next_to_nothing() -> None:
    """After the first week, under 1 % of what is stored each day.

    Ten minutes are a day here, and `repair_after` is half a day, as by default.
    """
    day = 600.0

    async def main(world: World) -> None:
        members, rng = Members(world, NAMES, repair_after=day / 2), world.rng
        await members.grid.gather()
        await members.put("ann")
        copies = list[int]()

        async def live(name: str) -> None:
            host = members.grid.host(name)
            for number in range(14):
                evening = day * (0.6 + rng.uniform(-0.04, 0.04))
                await asyncio.sleep(evening)
                await host.stop()
                night = day * (1 + 2 * (number % 7 == 4)) - evening
                await asyncio.sleep(night + day * rng.uniform(-0.04, 0.04))
                members.grid.start(name)

        async with asyncio.TaskGroup() as group:
            for name in NAMES:
                group.create_task(live(name))
            await asyncio.sleep(7 * day)
            for _ in range(10):
                copies.append(sum(members.counts().values()))
                await asyncio.sleep(day)
        assert all(after < 1.01 * before for before, after in pairwise(copies)), copies

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_halves_that_both_repair_meet_again(seed: int) -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES)
        await members.grid.gather()
        await members.put("ann")
        world.network.partition(NAMES[:4], NAMES[4:])
        await asyncio.sleep(5 * REPAIR_AFTER)
        for half in (NAMES[:4], NAMES[4:]):
            disks = [members.disk_records.records(members.grid.host(name)) for name in half]
            copies = {sum(block in disk for disk in disks) for block in members.promises.blocks}
            assert copies <= {0, 4}  # a half may have none of a block
        world.network.heal()
        await members.grid.wait_connected()
        await members.leave("ann")
        await members.leave("eve")
        await members.repaired()

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("more", [set(), {Lie.FALSE_HAVE}], ids=["denies", "invents proofs and sums"])
def test_a_holder_that_only_says_it_keeps_blocks_is_found_out_and_replaced(more: set[Lie]) -> None:
    """By the home, and by other holders once the home is gone."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:6], copies=2)
        lies = {Lie.FALSE_ACKNOWLEDGEMENT, *more}
        members.grid.members["eve"] = lying(members.grid.members["eve"], lies, world.rng)
        members.excused.add("eve")
        await members.grid.gather()
        await members.put("ann")
        members.here.remove("eve")  # which lives on, and counts for nothing
        await members.repaired()
        await members.leave("ann")
        await members.repaired()

    simulate(main, 0)


@pytest.mark.full
def test_copies_wait_for_room_and_are_made_once_there_is_some() -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES[:5], copies=2)
        await members.grid.gather()
        await members.put("ann")
        for name in NAMES[1:5]:
            host = members.grid.host(name)
            free, size = host.disk.space()
            host.disk.capacity = size - free
        await members.leave("ann")
        await asyncio.sleep(3 * REPAIR_AFTER)
        assert min(members.counts().values()) == 2
        for name in NAMES[1:5]:
            members.grid.host(name).disk.capacity = 2**40
        await members.repaired()

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_a_put_that_a_holder_leaves_in_the_middle_has_all_its_copies_later(seed: int) -> None:
    """And so has one whose home leaves as soon as it is stored."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:6], copies=2)
        await members.grid.gather()
        async with asyncio.TaskGroup() as group:
            putting = group.create_task(members.grid.put("ann", {"film": world.rng.randbytes(60_000)}))
            await asyncio.sleep(world.rng.uniform(0.02, 0.3))
            await members.leave("ben")
        assert putting.result()["film"].error is None
        await members.leave("ann")
        await members.repaired()

    simulate(main, seed)


@pytest.mark.safety
@pytest.mark.parametrize("seed", few(range(2)))
def test_evict_deletes_an_owners_blocks_only_after_other_nodes_hold_them(seed: int) -> None:
    """Not at any moment: what the node deletes, others hold by then. It stores nothing for that owner again."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:6], copies=2)
        await members.grid.gather()
        await members.put("ann")
        ann = members.grid.members["ann"].keys.owner

        async def evict(client: SimulatedClient) -> Evicted:
            return await client.link.ask(Evict((ann,)))

        def held() -> int:
            return len(members.disk_records.records(members.grid.host("ben")) & members.promises.blocks)

        assert held()
        [line] = (await members.grid.run("ben", evict)).owners
        assert line.size_bytes
        async with asyncio.timeout(REPAIRED_SECONDS):
            while (await members.grid.run("ben", evict)).owners[0].size_bytes:
                assert min(members.counts().values()) >= 3
                await asyncio.sleep(1)
        members.here.remove("ben")
        assert min(members.counts().values()) >= 3
        await members.put("ann", "second")
        await members.grid.wait_replicated("ann", within=300)
        assert min(members.counts().values()) >= 3

    simulate(main, seed)


@pytest.mark.gate
@pytest.mark.parametrize("seed", range(3))
def test_a_holder_behind_a_router_takes_every_copy_right_after_it_has_taken_an_owner_back(seed):
    """The holder ends its session with the owner then, and the owner cannot dial it."""

    async def main(world):
        grid = Grid(world, NAMES[:2], copies=1)
        grid.change("ben", listen=())
        await grid.gather()
        ann = grid.members["ann"].keys.owner
        for undo in (False, True):
            await grid.run("ben", lambda client, undo=undo: client.link.ask(Evict((ann,), undo=undo)))
        for number in range(12):
            await asyncio.sleep(0.2)
            [stored] = (await grid.put("ann", {str(number): b"%d" % number})).values()
            assert stored.durable == 2

    simulate(main, seed)


@pytest.mark.full
def test_an_owner_who_is_taken_back_gets_missing_copies_soon() -> None:
    """Within a few minutes: the home remembers for ten that the node refused its blocks."""

    async def main(world: World) -> None:
        grid = Grid(world, NAMES[:3], copies=2)
        await grid.gather()
        ann = grid.members["ann"].keys.owner
        await grid.run("ben", lambda client: client.link.ask(Evict((ann,))))
        stored = await grid.put("ann", {"film": world.rng.randbytes(60_000)})
        assert (stored["film"].durable, stored["film"].wanted) == (2, 3)
        await grid.run("ben", lambda client: client.link.ask(Evict((ann,), undo=True)))
        await grid.wait_replicated("ann", within=120)

    simulate(main, 0)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_a_full_node_deletes_copies_that_belong_elsewhere_and_others_hold(seed: int) -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES[:4], copies=2)
        await members.grid.gather()
        await members.put("ann", files=12)
        for name in NAMES[4:]:
            newcomer = members.grid.newcomer(name, members.grid.invite(), via="ann")
            members.grid.add(newcomer)
            members.grid.change(name, timing=QUICK)
            members.here.append(name)
            members.grid.start(name)
        await members.grid.wait_connected()
        await asyncio.sleep(300)  # newcomers take their shares
        extra = sum(members.counts().values())
        for name in NAMES[1:4]:
            await members.grid.host(name).stop()
            members.grid.change(name, capacity=50_000, timing=replace(QUICK, collect=20.0))
            members.grid.start(name)
        await members.grid.wait_connected()
        await asyncio.sleep(300)
        counts = await members.claimed()
        assert min(counts.values()) >= 3
        assert sum(counts.values()) < extra

    simulate(main, seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_a_node_that_evicts_an_owner_whose_home_is_gone_is_trusted_still(seed: int) -> None:
    """It got copies from other holders just before."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:6], copies=2)
        await members.grid.gather()
        for number in range(5):
            await members.put("ann", str(number))

        def held() -> dict[str, int]:
            return {name: len(members.disk_records.records(members.grid.host(name))) for name in members.here}

        await members.leave("ann")
        before = held()
        async with asyncio.timeout(REPAIRED_SECONDS):
            while held() == before:  # noqa: ASYNC110 (disks tell nobody)
                await asyncio.sleep(5)
        await asyncio.sleep(20)
        after, ann = held(), members.grid.members["ann"].keys.owner
        for name in sorted(members.here, key=lambda name: after[name] - before[name])[-2:]:
            await members.grid.run(name, lambda client: client.link.ask(Evict((ann,))))
        await asyncio.sleep(600)
        for name in members.here:
            status = await members.grid.run(name, lambda client: client.link.ask(Status()))
            assert not status.distrusted, name

    simulate(main, seed)
