"""Scrubbing finds what is damaged, whatever else goes on, and takes nothing out of service that is whole."""

from __future__ import annotations

import errno
import logging
import os
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from capsa.api.runtime import ThreadWorkers
from capsa.core.ids import BlockId
from capsa.core.store.segments import RECORD_HEADER_SIZE, SEGMENT_HEADER_SIZE, record_size
from capsa.errors import DiskError
from capsa.stores.base import BlockStore, Scrubbed
from capsa.stores.disk import SystemDisk
from capsa.stores.reader import FILES_MAX
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import Block, claim_id, claim_part, ids_of, make_blocks, release_of, running
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.faults import Operation
from tests.stores.contents import remove_index
from tests.stores.interposing import InterposingWorkers, open_files
from tests.stores.lives import LATER
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk
from tests.stores.segment_names import segment

PAYLOAD = SEGMENT_HEADER_SIZE + RECORD_HEADER_SIZE
"""Where the first payload of a segment begins."""


def rig_on(disk: SimDisk) -> SegmentRig:
    return SegmentRig(disk, InlineWorkers())


async def scrub_all(store: BlockStore, size: int) -> tuple[int, int, list[BlockId]]:
    """Scrub from the beginning to the end in steps: blocks and bytes looked at, and what was damaged."""
    blocks = size_bytes = 0
    damaged: list[BlockId] = []
    step = Scrubbed(0, 0, 0, ())
    while True:
        step = await store.scrub(step.position, size)
        blocks, size_bytes = blocks + step.blocks, size_bytes + step.size_bytes
        damaged += step.damaged
        if step.position == 0:
            return blocks, size_bytes, damaged


@pytest.mark.parametrize("size", [1, 1000, 5000, 2**30])
async def test_every_block_is_looked_at_once(size: int) -> None:
    blocks = make_blocks(*range(1, 90), 9000, 9000, 9000)
    async with running(rig_on(sim_disk()).make()) as store:
        assert await scrub_all(store, size) == (0, 0, [])
        await store.put(claim_id(1), blocks)
        await store.claim(claim_part(claim_id(1), blocks))
        await store.release(release_of(claim_id(7)))
        assert await scrub_all(store, size) == (92, sum(len(data) for _, data in blocks), [])


@pytest.mark.parametrize("size", [1, 2**30])
async def test_rot_is_found_and_can_be_healed(size: int) -> None:
    disk = sim_disk()
    blocks = make_blocks(3000, 4000, 5000, 6000, 7000)
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(1), blocks)
        disk.rot(segment(1), PAYLOAD + record_size(3000) + 17)
        disk.rot(segment(2), PAYLOAD + 5999, 0x80)
        assert sorted((await scrub_all(store, size))[2]) == sorted(ids_of([blocks[1], blocks[3]]))
        assert sorted(await store.damaged()) == sorted(ids_of([blocks[1], blocks[3]]))
        assert await store.missing(ids_of(blocks)) == ids_of([blocks[1], blocks[3]])
        assert (await scrub_all(store, size))[2] == []
        await store.put(claim_id(2), blocks)
        assert await store.damaged() == []
        assert await scrub_all(store, size) == (5, 25_000, [])


async def test_a_segment_that_is_gone_or_cut_short_is_found(tmp_path: Path) -> None:
    workers = ThreadWorkers()
    blocks = make_blocks(9000, 9001, 9002, 9003)
    async with running(SegmentRig(SystemDisk(tmp_path), workers).make()) as store:
        for block in blocks:
            await store.put(claim_id(1), [block])
        (tmp_path / segment(1)).unlink()
        os.truncate(tmp_path / segment(2), 2000)
        assert sorted((await scrub_all(store, 2**30))[2]) == sorted(ids_of(blocks[:2]))
        assert [await store.get(block) for block, _ in blocks[2:]] == [data for _, data in blocks[2:]]
    workers.close()


async def test_a_block_that_the_disk_does_not_read_is_damaged_and_the_others_are_looked_at() -> None:
    disk = sim_disk()
    blocks = make_blocks(3000, 4000, 5000)
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(1), blocks)
        disk.faults.fail(Operation.READ, segment(1), after=1, count=3)  # the segment's header; all, the block twice
        assert await scrub_all(store, 2**30) == (3, 12_000, ids_of(blocks[:1]))


async def test_an_error_that_does_not_come_again_takes_nothing_out_of_service() -> None:
    disk = sim_disk()
    blocks = make_blocks(3000, 4000)
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(1), blocks)
        for before in range(6):
            disk.faults.fail(Operation.READ, segment(1), after=before)
            assert await scrub_all(store, 2**30) == (2, 7000, [])
        assert await store.damaged() == []


@pytest.mark.parametrize("error", [errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ESTALE])
async def test_a_machine_that_is_overstrained_says_nothing_about_its_disk(error: int) -> None:
    disk = sim_disk()
    blocks = make_blocks(3000, 4000)
    async with running(VerifyingStore(rig_on(disk).make())) as store:
        await store.put(claim_id(1), blocks)
        disk.faults.fail(Operation.OPEN, segment(1), error=error, count=2)  # for the segment's header, and a block
        with pytest.raises(DiskError, match="read"):
            await store.scrub(0, 2**30)
        disk.faults.fail(Operation.OPEN, segment(1), error=error)
        with pytest.raises(DiskError, match="read"):
            await store.get(blocks[0][0])
        assert await store.get(blocks[0][0]) == blocks[0][1]
        assert await store.damaged() == []
        assert await scrub_all(store, 2**30) == (2, 7000, [])


async def test_a_damaged_header_is_mended_from_a_whole_block() -> None:
    """Nothing but an index that is rebuilt would miss it; so it is written again before that is needed."""
    disk = sim_disk()
    blocks = make_blocks(3000, 4000)
    part = claim_part(claim_id(1), blocks)
    async with running(rig_on(disk).make()) as store:
        await store.put(claim_id(1), blocks)
        await store.claim(part)
        disk.rot(segment(1), SEGMENT_HEADER_SIZE + 20)
        disk.rot(segment(1), PAYLOAD + record_size(3000) + record_size(4000) - RECORD_HEADER_SIZE + 20)
        assert await scrub_all(store, 2**30) == (2, 7000, [])
    remove_index(disk)
    async with running(rig_on(disk).make()) as store:
        assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
        assert [await store.get(block) for block, _ in blocks] == [data for _, data in blocks]
        assert await store.part(part.digest) == part.signed


async def test_a_damaged_part_or_release_is_reported_and_goes_on_counting(caplog: pytest.LogCaptureFixture) -> None:
    disk = sim_disk()
    kept, released = make_blocks(10, 20)
    part, note = claim_part(claim_id(1), [kept]), release_of(claim_id(2))
    async with running(rig_on(disk).make()) as store:
        await store.claim(part)
        await store.release(note)
        await store.put(claim_id(1), [kept, released])
        await store.claim(claim_part(claim_id(2), [released]))
        disk.rot(segment(1), PAYLOAD + 30)
        disk.rot(segment(1), PAYLOAD + record_size(len(part.signed)) + 30)
        with caplog.at_level(logging.WARNING):
            assert await scrub_all(store, 2**30) == (2, 30, [])
        assert f"claim {part.digest.hex()} is damaged" in caplog.text
        assert f"release {note.digest.hex()} is damaged" in caplog.text
        assert await store.claimed(ids_of([kept, released])) == ids_of([kept])
        assert await store.collectable(LATER) == ids_of([released])


@pytest.mark.gate
async def test_compaction_between_the_steps_hides_nothing() -> None:
    disk = sim_disk()
    blocks = make_blocks(*[500] * 40)
    async with running(rig_on(disk).make()) as store:
        for turn, block in enumerate(blocks):
            await store.put(claim_id(turn), [block, *make_blocks(2000, seed=turn + 1)])
        await store.claim(claim_part(claim_id(50), blocks))
        for turn in range(40):
            await store.discard(ids_of(make_blocks(2000, seed=turn + 1)), LATER)
        step = await store.scrub(0, 5000)
        seen, freed = step.blocks, 0
        while step.position:
            freed += await store.compact()
            step = await store.scrub(step.position, 5000)
            assert step.damaged == ()
            seen += step.blocks
        assert seen >= 40 and freed > 50_000


async def discard(store: BlockStore, block: Block) -> None:
    await store.discard(ids_of([block]), LATER)


async def put_again(store: BlockStore, block: Block) -> None:
    await store.quarantine(ids_of([block]))
    await store.put(claim_id(3), [block])


@pytest.mark.parametrize(("deed", "stays"), [(discard, False), (put_again, True)])
async def test_damage_where_nothing_counts_any_more_is_nobodys(
    deed: Callable[[BlockStore, Block], Awaitable[None]], stays: bool
) -> None:
    """The block goes, or comes again, after it was found damaged and before it is taken out of service."""
    workers = InterposingWorkers()
    store = SegmentRig(disk := sim_disk(), workers).make()
    (block,) = make_blocks(500)
    async with running(store):
        await store.put(claim_id(1), [block])
        disk.rot(segment(1), PAYLOAD)
        workers.turn, workers.interposed = 2, lambda: deed(store, block)
        assert await store.scrub(0, 2**30) == Scrubbed(0, 1, 500, ())
        assert workers.turn <= 0
        assert await store.damaged() == []
        assert (await store.missing(ids_of([block])) == []) is stays
        if stays:
            assert await store.get(block[0]) == block[1]


@pytest.mark.gate
async def test_few_files_are_open_at_once(tmp_path: Path) -> None:
    workers = ThreadWorkers()
    async with running(SegmentRig(SystemDisk(tmp_path), workers).make()) as store:
        blocks = make_blocks(*[9000] * (FILES_MAX + 20))
        await store.put(claim_id(1), blocks)
        assert (await scrub_all(store, 2**30))[0] == len(blocks)
        segments = [name for name in open_files() if name.startswith(str(tmp_path)) and name.endswith(".segment")]
        assert len(segments) <= FILES_MAX + 1
    workers.close()
