"""More of the conformance suite of `BlockStore` (`capsa.testing.stores`): compaction and scrubbing.

The results depend on the store; these checks also hold for stores without a disk.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final, TypeAlias

from capsa.errors import NotFoundError
from capsa.runtime import TaskGroup
from capsa.stores.base import PENDING_SECONDS, BlockStore, Scrubbed
from capsa.testing.store_cast import (
    START,
    Block,
    StoreRig,
    claim_id,
    claim_part,
    ids_of,
    make_blocks,
    release_of,
    running,
)

StoreCheck: TypeAlias = Callable[[StoreRig], Awaitable[None]]

_LATER: Final = START + PENDING_SECONDS


async def _fill_with_garbage(store: BlockStore) -> tuple[list[Block], list[Block]]:
    """Fill a store with blocks and discard most of them. Return the kept blocks and the discarded blocks."""
    kept: list[Block] = []
    forgotten: list[Block] = []
    for turn in range(20):
        block, *others = make_blocks(500, 2000, 2001, seed=turn)
        await store.put(claim_id(turn), [block, *others])
        kept.append(block)
        forgotten += others
    await store.claim(claim_part(claim_id(100), kept))
    await store.discard(ids_of(forgotten), _LATER)
    return kept, forgotten


async def _compact_all(store: BlockStore) -> None:
    while await store.compact():
        pass


async def check_compaction_changes_nothing(rig: StoreRig) -> None:
    async with running(rig.make()) as store:
        kept, forgotten = await _fill_with_garbage(store)
        pending, binned = make_blocks(40, 50, seed=50)
        rig.clock.time = _LATER
        await store.put(claim_id(101), [pending, binned])
        await store.release(release_of(claim_id(102)))
        await store.bin(ids_of([binned]), _LATER + PENDING_SECONDS)
        before = await store.stats(), await store.parts()
        await _compact_all(store)
        assert await store.compact() == 0
        assert (await store.stats(), await store.parts()) == before
        assert [await store.get(block) for block, _ in kept] == [data for _, data in kept]
        assert await store.claimed(ids_of(kept)) == ids_of(kept)
        assert await store.missing(ids_of([*forgotten, pending, binned])) == ids_of(forgotten)
        assert await store.collectable(_LATER + PENDING_SECONDS - 1) == []
        assert await store.collectable(_LATER + PENDING_SECONDS) == ids_of([pending])
        assert await store.binned(_LATER + PENDING_SECONDS) == ids_of([binned])
        await store.claim(claim_part(claim_id(102), [pending]))
        assert await store.claimed(ids_of([pending])) == []
    if rig.persistent:
        async with running(rig.make()) as store:
            assert [await store.get(block) for block, _ in kept] == [data for _, data in kept]
            assert await store.missing(ids_of(forgotten)) == ids_of(forgotten)


async def check_compaction_beside_everything_else(rig: StoreRig) -> None:
    async with running(rig.make()) as store:
        kept, forgotten = await _fill_with_garbage(store)

        async def put_and_get() -> None:
            for turn in range(10):
                some = make_blocks(300, 400, seed=60 + turn)
                await store.put(claim_id(200 + turn), some)
                await store.claim(claim_part(claim_id(200 + turn), some))
                for block, data in [*kept, *some]:
                    assert await store.get(block) == data

        async with TaskGroup() as tasks:
            tasks.create_task(_compact_all(store))
            tasks.create_task(_compact_all(store))
            tasks.create_task(put_and_get())
            tasks.create_task(put_and_get())
        assert await store.missing(ids_of(forgotten)) == ids_of(forgotten)


async def check_forgotten_blocks_come_back_after_compaction(rig: StoreRig) -> None:
    async with running(rig.make()) as store:
        _, forgotten = await _fill_with_garbage(store)
        await _compact_all(store)
        rig.clock.time = _LATER
        await store.put(claim_id(300), forgotten)
        assert [await store.get(block) for block, _ in forgotten] == [data for _, data in forgotten]
        assert await store.collectable(_LATER + PENDING_SECONDS - 1) == []


async def check_scrubbing_looks_at_everything(rig: StoreRig) -> None:
    async with running(rig.make()) as store:
        assert await store.scrub(0, 10_000) == Scrubbed(0, 0, 0, ())
        kept, _ = await _fill_with_garbage(store)
        for size in (1, 3000, 2**30):
            blocks = size_bytes = steps = 0
            position: int | None = None
            while position != 0:
                step = await store.scrub(position or 0, size)
                assert step.damaged == ()
                position, blocks, size_bytes = step.position, blocks + step.blocks, size_bytes + step.size_bytes
                assert (steps := steps + 1) < 200
            assert (blocks, size_bytes) == (len(kept), sum(len(data) for _, data in kept))
        assert await store.damaged() == []


async def check_what_is_damaged_is_told_until_it_is_put_again(rig: StoreRig) -> None:
    wrong, right = make_blocks(100, 200)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [wrong, right])
        await store.claim(claim_part(claim_id(1), [wrong, right]))
        await store.quarantine(ids_of([wrong]))
        assert await store.damaged() == ids_of([wrong])
        await _compact_all(store)
        assert await store.damaged() == ids_of([wrong])
        try:
            await store.get(wrong[0])
        except NotFoundError:
            pass
        else:
            raise AssertionError("what was damaged is not here")
        assert (await store.scrub(0, 2**30)).damaged == ()
        await store.put(claim_id(1), [wrong])
        assert await store.damaged() == []
        assert await store.get(wrong[0]) == wrong[1]


async def check_what_nothing_keeps_any_more_is_not_told_as_damaged(rig: StoreRig) -> None:
    """Ignore damage to blocks without a claim: no other holder may have them, so they could never be repaired."""
    claimed, retained, pending, again = make_blocks(100, 200, 300, 400)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [claimed, again])
        await store.claim(claim_part(claim_id(1), [claimed, again]))
        await store.put(claim_id(2), [retained])
        await store.claim(claim_part(claim_id(2), [retained], retain_until=int(START) + 100))
        await store.put(claim_id(3), [pending])
        every = ids_of([claimed, retained, pending, again])
        await store.quarantine(every)
        assert await store.damaged() == sorted(every)
        await store.release(release_of(claim_id(1), claim_id(2)))
        assert await store.damaged() == sorted(ids_of([retained, pending]))
        rig.clock.time = START + 100
        assert await store.damaged() == ids_of([pending])
        rig.clock.time = _LATER
        assert await store.damaged() == []
        await store.claim(claim_part(claim_id(4), [again]))
        assert await store.damaged() == ids_of([again])
        await store.put(claim_id(4), [again])
        assert await store.damaged() == []


async def check_what_was_abandoned_goes_unless_something_else_keeps_it(rig: StoreRig) -> None:
    alone, both, claimed, released, again, twice = make_blocks(100, 200, 300, 400, 500, 600)
    every = ids_of([alone, both, claimed, released, again, twice])
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [alone, both, claimed, released, again, twice])
        await store.put(claim_id(2), [both, twice])
        await store.put(claim_id(3), [claimed, released])
        await store.claim(claim_part(claim_id(3), [claimed]))
        await store.claim(claim_part(claim_id(4), [released]))
        await store.release(release_of(claim_id(4)))
        assert await store.abandon([]) == await store.abandon([claim_id(9)]) == 0
        assert await store.abandon([claim_id(1), claim_id(9)]) == 600
        assert await store.missing(every) == ids_of([alone, again])
        assert await store.abandon([claim_id(1)]) == 0
        # The remaining blocks are kept by their claims, or by the other put until its grace period ends.
        assert await store.collectable(START) == []
        assert await store.abandon([claim_id(3)]) == 0
        assert await store.collectable(START) == ids_of([released])
        assert await store.collectable(_LATER) == sorted(ids_of([both, released, twice]))
        assert (await store.stats()).binned == 0
        # A claim part that arrives after its claim was abandoned keeps the blocks that still exist. Its other blocks
        # are missing until they are stored again.
        await store.claim(claim_part(claim_id(1), [alone, both]))
        assert await store.missing(every) == ids_of([alone, again])
        assert await store.abandon([claim_id(2)]) == 600
        assert await store.missing(every) == ids_of([alone, again, twice])
        await store.put(claim_id(1), [alone])
        assert await store.claimed(every) == ids_of([alone, both, claimed])
        await store.put(claim_id(1), [again])
        assert await store.get(again[0]) == again[1]
        assert await store.collectable(_LATER - 1) == ids_of([released])
        await _compact_all(store)
        assert await store.missing(every) == ids_of([twice])
    if rig.persistent:
        async with running(rig.make()) as store:
            assert await store.missing(every) == ids_of([twice])
            assert await store.collectable(_LATER) == sorted(ids_of([released, again]))


async def check_much_is_abandoned_and_put_at_once(rig: StoreRig) -> None:
    blocks = make_blocks(*[20] * 5000)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        async with TaskGroup() as tasks:
            tasks.create_task(store.abandon([claim_id(1)]))
            tasks.create_task(store.abandon([claim_id(1)]))
            tasks.create_task(store.put(claim_id(2), blocks[::10]))
        left = ids_of(blocks[::10])
        assert [block for block in await store.missing(ids_of(blocks)) if block in set(left)] == []
        assert (await store.stats()).blocks == len(left)
        await store.claim(claim_part(claim_id(2), blocks[::10]))
        assert await store.claimed(left) == left


async def check_no_claim_is_lost_by_care(rig: StoreRig) -> None:
    async with running(rig.make()) as store:
        kept, _ = await _fill_with_garbage(store)
        part = claim_part(claim_id(100), kept)
        await store.claim(part)
        await store.release(release_of(claim_id(101)))
        await _compact_all(store)
        assert (await store.scrub(0, 2**30)).damaged == ()
        assert await store.lost_parts() == []
        assert await store.parts() == [part.digest]
        assert (await store.stats()).recovered == 0
    if rig.persistent:
        async with running(rig.make()) as store:
            assert await store.lost_parts() == []
            assert (await store.stats()).recovered == 0


async def check_quarantined_blocks_can_be_put_again(rig: StoreRig) -> None:
    blocks = make_blocks(10)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        await store.claim(claim_part(claim_id(1), blocks))
        await store.quarantine(ids_of(blocks))
        assert await store.missing(ids_of(blocks)) == ids_of(blocks)
        assert await store.claimed(ids_of(blocks)) == []
        await store.put(claim_id(1), blocks)
        assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
        assert await store.get(blocks[0][0]) == blocks[0][1]


async def check_claimed_blocks_that_are_missing_count_as_damaged(rig: StoreRig) -> None:
    blocks, released = make_blocks(10, 20), make_blocks(30)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks[:1])
        await store.claim(claim_part(claim_id(1), blocks))
        await store.claim(claim_part(claim_id(2), released))
        await store.release(release_of(claim_id(2)))
        await store.quarantine(ids_of([*blocks[1:], *released]))
        assert await store.damaged() == ids_of(blocks[1:])
        assert await store.missing(ids_of(blocks)) == ids_of(blocks[1:])
        await store.put(claim_id(3), blocks[1:])
        assert await store.damaged() == []
        assert await store.claimed(ids_of(blocks)) == ids_of(blocks)


async def check_what_never_was_here_is_not_damaged(rig: StoreRig) -> None:
    blocks = make_blocks(10)
    async with running(rig.make()) as store:
        await store.quarantine(ids_of(blocks))
        await store.claim(claim_part(claim_id(1), blocks))
        assert await store.damaged() == []


CARE_CHECKS: Final[tuple[StoreCheck, ...]] = (
    check_claimed_blocks_that_are_missing_count_as_damaged,
    check_what_never_was_here_is_not_damaged,
    check_quarantined_blocks_can_be_put_again,
    check_compaction_changes_nothing,
    check_compaction_beside_everything_else,
    check_forgotten_blocks_come_back_after_compaction,
    check_scrubbing_looks_at_everything,
    check_no_claim_is_lost_by_care,
    check_what_is_damaged_is_told_until_it_is_put_again,
    check_what_nothing_keeps_any_more_is_not_told_as_damaged,
    check_what_was_abandoned_goes_unless_something_else_keeps_it,
    check_much_is_abandoned_and_put_at_once,
)
