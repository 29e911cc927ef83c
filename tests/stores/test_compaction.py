"""Compaction gives the disk back what was forgotten, and changes nothing else, wherever it is interrupted."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest

from capsa.core.ids import block_id
from capsa.core.store.segments import RECORD_HEADER_SIZE, SEGMENT_HEADER_SIZE, record_size
from capsa.errors import DiskError, NoSpaceError
from capsa.stores.segments import SegmentStore
from capsa.testing.store_cast import (
    Block,
    TestClock,
    claim_id,
    claim_part,
    ids_of,
    make_blocks,
    release_of,
    running,
)
from capsa.testing.world import loop as world_loop
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.faults import FOREVER, Faults, Operation
from capsa.testing.world.sources import SeededEntropy
from tests.stores.compacting import SEGMENTS, compact_all, lived, rig_on, used
from tests.stores.contents import remove_index
from tests.stores.lives import LATER, Life, Seen, live, look_at
from tests.stores.rigs import SEGMENT_SIZE, InlineWorkers, sim_disk
from tests.variants import few


def segment(number: int) -> str:
    return f"{SEGMENTS}/{number:010}.segment"


async def check_rebuilt(disk: SimDisk, life: Life, before: Seen) -> None:
    """An index that is rebuilt after compaction may know again what nothing keeps, and keeps all else as before."""
    remove_index(disk)
    async with running(rig_on(disk).make()) as store:
        seen = await look_at(store, life)
    assert before.held.items() <= seen.held.items()
    assert set(seen.held) - set(before.held) <= set(ids_of(life.forgotten))
    assert set(seen.claimed) - set(ids_of(life.lost)) == set(before.claimed)
    assert seen.parts == before.parts
    for (time, now), (_, then) in zip(seen.unkept(), before.unkept(), strict=True):
        assert now & before.held.keys() == then, time


@pytest.mark.gate
async def test_it_gives_back_what_is_dead_and_changes_nothing() -> None:
    disk, life, before = await lived()
    room = used(disk)
    async with running(rig_on(disk).make()) as store:
        freed = await compact_all(store)
        assert freed > 60_000
        assert await look_at(store, life) == before
        assert not set(await store.parts()) & {part.digest for part in life.spent}
    assert used(disk) == room - freed + SEGMENT_HEADER_SIZE  # of the segment that was begun for what was carried
    async with running(rig_on(disk).make()) as store:
        assert await look_at(store, life) == before
        assert await store.compact() == 0
    await check_rebuilt(disk, life, before)


@pytest.mark.full
async def test_a_segment_of_more_blocks_than_are_sorted_at_once() -> None:
    disk, dead, tiny = sim_disk(), make_blocks(4_000_000, seed=1), make_blocks(*[9] * 17_000)
    store = SegmentStore(
        disk, workers=InlineWorkers(), clock=TestClock(), entropy=SeededEntropy(0, "store"), segment_size=6_000_000
    )
    async with running(store):
        await store.put(claim_id(1), [*dead, *tiny])
        await store.claim(claim_part(claim_id(1), tiny[:10]))
        await store.discard(ids_of(dead), LATER)
        assert await store.compact() > 4_000_000
        assert await store.missing(ids_of(tiny)) == []
        assert await store.get(tiny[-1][0]) == tiny[-1][1]
        assert disk.names(SEGMENTS) == ["0000000002.segment"]


async def compact_until_the_power_fails(disk: SimDisk) -> None:
    with suppress(DiskError, ExceptionGroup):
        async with running(rig_on(disk).make()) as store:
            await compact_all(store)


@pytest.mark.full
@pytest.mark.parametrize("share", few(range(4), rest="long"))
async def test_power_failure_at_every_step(share: int) -> None:
    pristine, life, before = await lived()
    whole = pristine.crash()
    await compact_until_the_power_fails(whole)
    for step in range(1 + share, whole.steps + 1, 4):
        disk = pristine.crash()
        disk.power_fails_at = step
        await compact_until_the_power_fails(disk)
        after = disk.crash()
        async with running(rig_on(after).make()) as store:
            assert await look_at(store, life) == before, step
            assert await store.damaged() == ids_of(life.lost)
            await compact_all(store)
            assert await look_at(store, life) == before, step
        if step % 8 == 0:
            await check_rebuilt(after, life, before)


@pytest.mark.gate
@pytest.mark.parametrize("seed", few(range(12)))
async def test_an_index_that_falls_back_never_misses_what_was_removed(seed: int) -> None:
    """Its newest transactions may be lost, but none that says that what was in the file was forgotten."""
    disk = sim_disk(seed)
    rig = rig_on(disk)
    with suppress(DiskError):
        async with running(rig.make()) as store:
            life = await live(store, rig.clock)
            before = await look_at(store, life)
            assert await store.compact() > 10_000
            after = disk.crash()
    async with running(rig_on(after).make()) as store:
        assert await store.damaged() == ids_of(life.lost)
        seen = await look_at(store, life)
    assert seen.held == before.held
    assert seen.claimed == before.claimed
    assert seen.parts == before.parts


@pytest.mark.gate
async def test_a_small_disk_is_filled_to_the_brim_and_emptied_again() -> None:
    """The segment that is written to is never full there; what is dead in it is given back all the same."""
    disk = sim_disk()
    store = SegmentStore(
        disk,
        workers=InlineWorkers(),
        clock=TestClock(),
        entropy=SeededEntropy(0, "store"),
        segment_size=2**20,
        preallocation=0,
    )
    async with running(store):
        await store.put(claim_id(0), make_blocks(10))
        disk.capacity = disk.capacity - disk.space()[0] + 200_000
        blocks: list[Block] = []
        with suppress(NoSpaceError):
            for turn in range(1000):
                some = make_blocks(5000, seed=turn)
                await store.put(claim_id(turn), some)
                blocks += some
        assert len(blocks) > 20
        await store.discard(ids_of(blocks), LATER)
        assert await compact_all(store) > 100_000
        await store.put(claim_id(1), blocks)
        assert [await store.get(block) for block, _ in blocks] == [data for _, data in blocks]


@pytest.mark.gate
async def test_without_room_for_what_counts_nothing_changes() -> None:
    disk, life, before = await lived()
    disk.capacity -= disk.space()[0]
    async with running(rig_on(disk).make()) as store:
        await compact_all(store)
        assert await look_at(store, life) == before
        disk.capacity = 2**40
        await compact_all(store)
        assert await look_at(store, life) == before


@pytest.mark.full
async def test_a_disk_that_fills_up_meanwhile_loses_nothing() -> None:
    pristine, life, before = await lived()
    for room in range(0, 30_000, 2_500):
        disk = pristine.crash()
        async with running(rig_on(disk).make()) as store:
            space = disk.space
            disk.capacity = disk.capacity - space()[0] + room
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(disk, "space", lambda disk=disk: (2**30, 2**31))
                await compact_all(store)
            assert await look_at(store, life) == before


async def test_what_has_rotted_is_taken_out_of_service_and_not_copied() -> None:
    disk = sim_disk()
    rotten, good, *dead = make_blocks(500, 600, 5000, 5000, 5000)
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(1), [rotten, good, *dead])
        await store.claim(claim_part(claim_id(2), [rotten, good]))
        await store.put(claim_id(1), make_blocks(9000))
        await store.discard(ids_of(dead), LATER)
        disk.rot(segment(1), SEGMENT_HEADER_SIZE + RECORD_HEADER_SIZE + 9)
        assert await store.compact() > 10_000
        assert await store.damaged() == ids_of([rotten])
        assert await store.missing(ids_of([rotten, good])) == ids_of([rotten])
        assert await store.get(good[0]) == good[1]
        assert not disk.names(SEGMENTS)[0].startswith("0000000001.")


@pytest.mark.parametrize("damaged", ["header", "part"])
async def test_a_damaged_header_keeps_its_segment_and_a_damaged_part_does_not(damaged: str) -> None:
    """A part that cannot be carried is lost, and what it covers stays claimed."""
    disk = sim_disk()
    first, second, *dead = make_blocks(500, 600, 5000, 5000, 4000)
    part = claim_part(claim_id(2), [first, second])
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(1), [first])
        at = SEGMENT_HEADER_SIZE + (RECORD_HEADER_SIZE if damaged == "part" else 0) + 9
        if damaged == "part":
            at += record_size(500)
        await store.claim(part)
        await store.put(claim_id(1), [second, *dead])
        await store.put(claim_id(1), make_blocks(9000))
        await store.discard(ids_of(dead), LATER)
        disk.rot(segment(1), at)
        given_back = [await store.compact(), await store.compact()]
        assert (sum(given_back) > 0) is (damaged == "part")
        assert (f"{1:010}.segment" in disk.names(SEGMENTS)) is (damaged == "header")
        assert await store.lost_parts() == ([part.digest] if damaged == "part" else [])
        assert await store.claimed(ids_of([first, second])) == ids_of([first, second])
        assert [await store.get(block) for block, _ in (first, second)] == [first[1], second[1]]
        assert await store.collectable(2 * LATER) == ids_of(make_blocks(9000))


async def test_holds_that_count_are_not_copied_for_ever() -> None:
    disk = sim_disk()
    blocks = make_blocks(*[1] * 300)
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(0), blocks)
        for turn in range(1, 12):
            await store.put(claim_id(turn), blocks)
        steps = disk.steps
        for _ in range(20):
            await store.compact()
        assert disk.steps - steps < 200
        assert await store.collectable(LATER - 1) == []


async def test_a_segment_whose_blocks_are_deleted_one_by_one_is_compacted_once_most_are_gone() -> None:
    """Catalog pages are deleted a few at a time, so each segment is examined just as half of it has become dead."""
    blocks, freed = make_blocks(*[100] * 40), 0
    async with running(rig_on(sim_disk()).make()) as store:
        await store.put(claim_id(0), blocks)
        await store.put(claim_id(1), blocks)  # a list of ids, which only the survey of the segment finds
        for block in blocks[:35]:
            await store.quarantine(ids_of([block]))
            freed += await store.compact()
    assert freed > 0


async def test_a_segment_that_was_full_to_the_brim_when_the_store_closed_is_compacted() -> None:
    disk = sim_disk()
    (large,) = make_blocks(SEGMENT_SIZE)
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(1), [large])
        await store.quarantine(ids_of([large]))
    async with running(rig_on(disk).make()) as store:
        assert await compact_all(store) > SEGMENT_SIZE


def test_it_takes_its_time() -> None:
    """In virtual time: so many bytes a second are carried over."""

    async def take() -> float:
        store = SegmentStore(
            sim_disk(),
            workers=InlineWorkers(),
            clock=TestClock(),
            entropy=SeededEntropy(0, "store"),
            segment_size=SEGMENT_SIZE,
            care_rate=100,
        )
        kept, *dead = make_blocks(4000, 5000, 5000, 9000)
        async with running(store):
            await store.put(claim_id(1), [kept, *dead])
            await store.claim(claim_part(claim_id(2), [kept]))
            await store.discard(ids_of(dead), LATER)
            began = asyncio.get_running_loop().time()
            assert await store.compact() > 10_000
            return asyncio.get_running_loop().time() - began

    assert world_loop.run(take()) == pytest.approx(40)


async def test_a_block_with_the_bytes_of_a_claim_part_that_is_dropped_is_carried_over() -> None:
    disk = sim_disk()
    blocks = make_blocks(3000)
    part = claim_part(claim_id(1), blocks)
    twin = (block_id(part.signed), part.signed)
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(1), blocks)
        await store.claim(part)
        await store.put(claim_id(2), [twin])
        await store.release(release_of(claim_id(1)))
        await store.discard(ids_of(blocks), LATER)
        await compact_all(store)
        assert not disk.names(SEGMENTS).count("0000000001.segment")
        assert await store.parts() == []
        assert await store.get(twin[0]) == twin[1]


async def test_a_segment_whose_end_cannot_be_read_makes_no_small_ones() -> None:
    """It is neither sealed nor written to; the one that is would be sealed in its place, again and again."""
    disk = sim_disk()
    blocks, fresh = make_blocks(3000, 3001), make_blocks(*[100] * 6, seed=1)
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(1), blocks)
        await store.discard(ids_of(blocks), LATER)
        found = disk.resumed(disk.disk_state)
    found.faults.fail(Operation.READ, segment(1), after=1, count=FOREVER)
    async with running(rig_on(found).make()) as store:
        found.faults = Faults()
        await store.put(claim_id(2), fresh[:1])
        for block in fresh[1:]:
            await compact_all(store)
            await store.put(claim_id(2), [block])
        assert len(found.names(SEGMENTS)) <= 3
