"""What goes on beside compaction: reads never fail, and whatever is done meanwhile counts."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

import pytest

from capsa.api.runtime import ThreadWorkers
from capsa.runtime import Lane
from capsa.stores.base import BlockStore
from capsa.stores.disk import SystemDisk, SystemFile
from capsa.testing.store_cast import claim_id, claim_part, ids_of, make_blocks, release_of, running
from tests.stores.compacting import compact_all, lived, rig_on, used
from tests.stores.interposing import InterposingWorkers, open_files
from tests.stores.lives import LATER, Life, look_at
from tests.stores.rigs import SegmentRig


async def discard_everything(store: BlockStore, life: Life) -> None:
    await store.release(release_of(claim_id(30), claim_id(31)))
    await store.discard(ids_of(life.blocks), 3 * LATER)
    life.spent = [*life.spent, *life.parts]


async def put_everything_again(store: BlockStore, life: Life) -> None:
    await store.put(claim_id(60), life.blocks)


async def claim_what_lies_in_the_bin(store: BlockStore, life: Life) -> None:
    await store.claim(claim_part(claim_id(61), life.binned))


async def lay_into_the_bin(store: BlockStore, life: Life) -> None:
    await store.bin(await store.collectable(3 * LATER), 3 * LATER)


async def lose_blocks(store: BlockStore, life: Life) -> None:
    await store.quarantine(ids_of(life.blocks[::2]))


@pytest.mark.full
@pytest.mark.parametrize(
    "deed",
    [discard_everything, put_everything_again, claim_what_lies_in_the_bin, lay_into_the_bin, lose_blocks],
)
async def test_what_happens_meanwhile_counts(deed: Callable[[BlockStore, Life], Awaitable[None]]) -> None:
    pristine, life, _ = await lived()
    twin = pristine.crash()
    async with running(rig_on(twin).make()) as store:
        await deed(store, life)
        expected = await look_at(store, life)
        lost = await store.damaged()
    for turn in range(1, 40, 3):
        disk, workers = pristine.crash(), InterposingWorkers()
        store = SegmentRig(disk, workers).make()
        async with running(store):
            workers.turn, workers.interposed = turn, lambda store=store: deed(store, life)
            await compact_all(store)
            assert workers.turn < 0
            assert await look_at(store, life) == expected, turn
            assert await store.damaged() == lost
        async with running(rig_on(disk.crash()).make()) as store:
            assert await look_at(store, life) == expected, turn


@pytest.mark.full
async def test_a_cancelled_step_may_be_repeated() -> None:
    pristine, life, before = await lived()
    room = used(pristine)
    for turns in range(1, 60, 4):
        disk = pristine.crash()
        async with running(rig_on(disk).make()) as store:
            task = asyncio.ensure_future(store.compact())
            for _ in range(turns):
                await asyncio.sleep(0)
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task
            assert await look_at(store, life) == before
            await compact_all(store)
            assert await look_at(store, life) == before
        assert used(disk) < room / 2


async def test_two_at_once_take_turns() -> None:
    disk, life, before = await lived()
    async with running(rig_on(disk).make()) as store:
        steps = await asyncio.gather(*(store.compact() for _ in range(8)))
        assert sorted(steps)[0] == 0 < sorted(steps)[-1]
        assert await look_at(store, life) == before


class GatedDisk(SystemDisk):
    """A disk on which whoever wants to read a segment waits until one has been removed."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.removed = threading.Event()
        self.reading = threading.Event()

    def open(self, name: str, *, create: bool = False) -> SystemFile:
        if threading.current_thread().name.startswith(f"capsa-{Lane.READ}"):
            self.reading.set()
            self.removed.wait(20)
        return super().open(name, create=create)

    def remove(self, name: str) -> None:
        super().remove(name)
        self.removed.set()


async def test_a_block_that_moves_between_looking_it_up_and_reading_it_is_found(tmp_path: Path) -> None:
    disk, workers = GatedDisk(tmp_path), ThreadWorkers()
    kept, *dead = make_blocks(500, 5000, 5000, 9000)
    async with running(SegmentRig(disk, workers).make()) as store:
        await store.put(claim_id(1), [kept, *dead])
        await store.claim(claim_part(claim_id(2), [kept]))
        await store.discard(ids_of(dead), LATER)
        got = asyncio.ensure_future(store.get(kept[0]))
        assert await asyncio.to_thread(disk.reading.wait, 20)
        assert await store.compact() > 10_000
        assert await got == kept[1]
    workers.close()


class SlowToRemove(SystemDisk):
    """A disk on which removing a file waits for leave."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.leave = threading.Event()
        self.removing = threading.Event()

    def remove(self, name: str) -> None:
        self.removing.set()
        self.leave.wait(20)
        super().remove(name)


async def test_a_removed_file_is_closed_although_compaction_was_cancelled_meanwhile(tmp_path: Path) -> None:
    """Else the disk would not have its room back until others crowd the file out."""
    disk, workers = SlowToRemove(tmp_path), ThreadWorkers()
    kept, *dead = make_blocks(500, 5000, 5000, 9000)
    async with running(SegmentRig(disk, workers).make()) as store:
        await store.put(claim_id(1), [kept, *dead])
        await store.claim(claim_part(claim_id(2), [kept]))
        await store.discard(ids_of(dead), LATER)
        assert await store.get(kept[0]) == kept[1]
        compacting = asyncio.ensure_future(store.compact())
        assert await asyncio.to_thread(disk.removing.wait, 20)
        compacting.cancel()
        await asyncio.sleep(0)
        disk.leave.set()
        with suppress(asyncio.CancelledError):
            await compacting
        assert compacting.cancelled()
        await workers.run(Lane.DISK, lambda: None)  # behind the removal
        assert not [name for name in open_files() if name.startswith(str(tmp_path)) and name.endswith(" (deleted)")]
        assert await store.get(kept[0]) == kept[1]
    workers.close()


@pytest.mark.full
async def test_reads_go_on_meanwhile_and_nobody_keeps_the_removed_files(tmp_path: Path) -> None:
    """With real threads: gets, puts and claims beside compaction, until everything is compacted."""
    workers = ThreadWorkers()
    rig = SegmentRig(SystemDisk(tmp_path), workers)
    store = rig.make()
    kept = make_blocks(*[900] * 60)
    done = asyncio.Event()

    async def read() -> None:
        while not done.is_set():
            for block, data in kept:
                assert await store.get(block) == data

    async def write() -> None:
        for turn in range(20):
            some = make_blocks(800, 800, seed=200 + turn)
            await store.put(claim_id(200 + turn), some)
            await store.claim(claim_part(claim_id(200 + turn), some))
            assert await store.claimed(ids_of(some)) == ids_of(some)

    async def compact() -> None:
        assert await compact_all(store) > 300_000
        done.set()

    async with running(store):
        for turn, block in enumerate(kept):
            await store.put(claim_id(turn), [block, *make_blocks(3000, 3000, seed=1000 + turn)])
        await store.claim(claim_part(claim_id(100), kept))
        for turn in range(60):
            await store.discard(ids_of(make_blocks(3000, 3000, seed=1000 + turn)), LATER)
        async with asyncio.TaskGroup() as tasks:
            for work in (read(), read(), write(), compact()):
                tasks.create_task(work)
        assert not [name for name in open_files() if name.startswith(str(tmp_path)) and name.endswith(" (deleted)")]
    workers.close()
