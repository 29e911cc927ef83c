"""The conformance suite of `BlockStore`: what every store does alike.

Each function takes a `StoreRig`, which makes stores the way the backend at hand does, and raises `AssertionError` if
the contract is broken. Run them all:

    @pytest.mark.parametrize("check", [*STORE_CHECKS, *CARE_CHECKS], ids=lambda check: check.__name__)
    async def test_contract(check: StoreCheck) -> None:
        await check(rig)

`CARE_CHECKS`, of how a store is looked after, are in `capsa.testing.store_care`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from typing import Any, Final, TypeAlias

from capsa.core.ids import OwnerId
from capsa.errors import NotFoundError, RefusedError
from capsa.runtime import TaskGroup, start_task
from capsa.stores.base import PENDING_SECONDS, StoreStats
from capsa.testing.store_cast import (
    ALICE,
    BOB,
    START,
    StoreRig,
    claim_id,
    claim_part,
    ids_of,
    make_blocks,
    release_of,
    running,
)

StoreCheck: TypeAlias = Callable[[StoreRig], Awaitable[None]]


async def _raises(error: type[Exception], awaitable: Awaitable[object]) -> None:
    try:
        await awaitable
    except error:
        return
    raise AssertionError(f"{error.__name__} was not raised")


async def _cancel_after(turns: int, call: Coroutine[Any, Any, None]) -> None:
    """Start a call, and cancel it after the given number of event loop iterations."""
    task = start_task(call)
    for _ in range(turns):
        await asyncio.sleep(0)
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task


async def check_returns_what_was_put(rig: StoreRig) -> None:
    blocks = make_blocks(1, 7, 8, 100, 4096, 1_048_593)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        for block, data in blocks:
            assert await store.get(block) == data
        (absent, _), *_ = make_blocks(5, seed=1)
        await _raises(NotFoundError, store.get(absent))
        await _raises(NotFoundError, store.sample(absent, 0, 1))
        assert await store.missing([absent, blocks[0][0]]) == [absent]
        assert await store.get_several([absent, *ids_of(blocks)], 4_212) == dict(blocks[:5])
        assert await store.get_several(ids_of(blocks), 4_211) == dict(blocks[:4])
        assert await store.stats() == StoreStats(6, sum(len(data) for _, data in blocks), 0, 0)


async def check_a_repeated_put_changes_nothing(rig: StoreRig) -> None:
    blocks = make_blocks(100, 200)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [*blocks, *blocks])
        await store.put(claim_id(1), blocks)
        await store.put(claim_id(2), blocks)
        assert await store.stats() == StoreStats(2, 300, 0, 0)


async def check_buffers_may_be_reused(rig: StoreRig) -> None:
    ((block, data),) = make_blocks(5000)
    buffer = bytearray(data)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [(block, memoryview(buffer))])
        buffer[:] = bytes(len(buffer))
        assert await store.get(block) == data


async def check_samples(rig: StoreRig) -> None:
    ((block, data),) = make_blocks(1000)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [(block, data)])
        assert await store.sample(block, 10, 20) == (data[10:30], 1000)
        assert await store.sample(block, 990, 20) == (data[990:], 1000)
        assert await store.sample(block, 2010, 20) == (data[10:30], 1000)


async def check_claims_cover_blocks_before_and_after(rig: StoreRig) -> None:
    early, late, absent = make_blocks(10, 20, 30)
    part = claim_part(claim_id(1), [early, late, absent])
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [early])
        assert await store.claimed(ids_of([early])) == []
        await store.claim(part)
        await store.claim(part)
        await store.put(claim_id(1), [late])
        assert await store.claimed(ids_of([absent, late, early])) == ids_of([late, early])
        assert await store.parts() == [part.digest]
        assert await store.parts(OwnerId(ALICE.public)) == [part.digest]
        assert await store.parts(OwnerId(BOB.public)) == []
        assert await store.part(part.digest) == part.signed
        await _raises(NotFoundError, store.part(bytes(32)))
        assert (await store.stats()).claims == 1


async def check_stats_without_an_owner(rig: StoreRig) -> None:
    hers, his, both = make_blocks(1, 10, 100)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [hers, his, both])
        her_part, his_part = claim_part(claim_id(1), [hers, both]), claim_part(claim_id(2), [his, both], key=BOB)
        await store.claim(her_part)
        await store.claim(his_part)
        assert await store.stats(OwnerId(ALICE.public)) == StoreStats(1, 10, 1, len(his_part.signed))
        assert await store.stats(OwnerId(BOB.public)) == StoreStats(1, 1, 1, len(her_part.signed))


async def check_pending_blocks_are_kept_for_seven_days(rig: StoreRig) -> None:
    blocks = make_blocks(10)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        assert await store.collectable(START + PENDING_SECONDS - 1) == []
        assert await store.collectable(START + PENDING_SECONDS) == ids_of(blocks)


async def check_whoever_puts_blocks_again_has_them_kept_anew(rig: StoreRig) -> None:
    """Check that storing a block again restarts the grace period within which its claim may arrive."""
    early, late = make_blocks(10, 20)
    day = PENDING_SECONDS // 7
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [early, late])
        rig.clock.time = START + 6 * day
        await store.put(claim_id(1), [early])
        assert await store.collectable(START + 7 * day) == ids_of([late])
        assert await store.collectable(START + 13 * day - 1) == ids_of([late])
        # The other block's grace period has ended, although it has not been collected.
        rig.clock.time = START + 20 * day
        await store.put(claim_id(1), [late])
        assert await store.collectable(START + 26 * day) == ids_of([early])
        await store.discard(ids_of([early]), START + 20 * day)
    if rig.persistent:
        async with running(rig.make()) as store:
            assert await store.collectable(START + 26 * day) == []
            assert await store.collectable(START + 27 * day) == ids_of([late])


async def check_another_claim_keeps_a_block_pending_anew(rig: StoreRig) -> None:
    blocks = make_blocks(10)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        rig.clock.time += 1000
        await store.put(claim_id(2), blocks)
        assert await store.collectable(START + PENDING_SECONDS) == []
        assert await store.collectable(START + 1000 + PENDING_SECONDS) == ids_of(blocks)


async def check_a_release_ends_a_claim(rig: StoreRig) -> None:
    blocks = make_blocks(10, 20)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        await store.claim(claim_part(claim_id(1), blocks))
        assert await store.collectable(START + 100 * PENDING_SECONDS) == []
        await store.release(release_of(claim_id(1)))
        await store.release(release_of(claim_id(1)))
        assert await store.claimed(ids_of(blocks)) == []
        assert await store.collectable(START) == sorted(ids_of(blocks))
        assert (await store.stats()).claims == 0


async def check_a_release_may_come_before_its_claim(rig: StoreRig) -> None:
    blocks = make_blocks(10)
    async with running(rig.make()) as store:
        await store.release(release_of(claim_id(1)))
        await store.claim(claim_part(claim_id(1), blocks))
        await store.put(claim_id(1), blocks)
        assert await store.claimed(ids_of(blocks)) == []
        assert await store.collectable(START) == ids_of(blocks)


async def check_a_release_ends_no_other_owners_claim(rig: StoreRig) -> None:
    blocks = make_blocks(10)
    async with running(rig.make()) as store:
        await store.release(release_of(claim_id(1), key=BOB))
        await store.put(claim_id(1), blocks)
        await store.claim(claim_part(claim_id(1), blocks))
        await store.release(release_of(claim_id(1), claim_id(2), key=BOB))
        assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
        assert await store.collectable(START + PENDING_SECONDS) == []


async def check_any_claim_keeps_a_block(rig: StoreRig) -> None:
    blocks = make_blocks(10)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        await store.claim(claim_part(claim_id(1), blocks))
        await store.claim(claim_part(claim_id(2), blocks, key=BOB))
        await store.release(release_of(claim_id(1)))
        assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
        assert await store.collectable(START + PENDING_SECONDS) == []
        await store.release(release_of(claim_id(2), key=BOB))
        assert await store.collectable(START) == ids_of(blocks)


async def check_retention_outlives_a_release(rig: StoreRig) -> None:
    blocks = make_blocks(10)
    until = int(START) + 1000
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        await store.claim(claim_part(claim_id(1), blocks, retain_until=until))
        await store.release(release_of(claim_id(1)))
        assert await store.collectable(until - 1) == []
        await _raises(RefusedError, store.discard(ids_of(blocks), until - 1))
        assert await store.collectable(until) == ids_of(blocks)


async def check_discard(rig: StoreRig) -> None:
    free, kept = make_blocks(10, 20)
    later = START + PENDING_SECONDS
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [free, kept])
        await store.claim(claim_part(claim_id(2), [kept]))
        await _raises(RefusedError, store.discard(ids_of([free, kept]), later))
        assert await store.missing(ids_of([free, kept])) == []
        await store.discard(ids_of([free]), later)
        await store.discard(ids_of([free]), later)
        assert await store.missing(ids_of([free, kept])) == ids_of([free])
        await _raises(NotFoundError, store.get(free[0]))
        rig.clock.time = later
        await store.put(claim_id(3), [free])
        assert await store.get(free[0]) == free[1]
        assert await store.collectable(later) == []


async def check_the_bin(rig: StoreRig) -> None:
    free, kept, absent = make_blocks(10, 20, 30)
    later = START + PENDING_SECONDS
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [free, kept])
        await store.claim(claim_part(claim_id(2), [kept]))
        await _raises(RefusedError, store.bin(ids_of([free, kept]), later))
        assert await store.collectable(later) == ids_of([free])
        await store.bin(ids_of([free, absent]), later)
        await store.bin(ids_of([free]), later + 10)
        assert await store.collectable(later) == []
        assert await store.binned(later - 1) == []
        assert await store.binned(later) == ids_of([free])
        assert await store.binned_since(ids_of([free, kept, absent])) == {free[0]: int(later)}
        assert await store.get(free[0]) == free[1]
        assert await store.stats() == StoreStats(2, 30, 1, (await store.stats()).parts_size_bytes, 1, 10)
        await store.discard(ids_of([free]), later)
        assert await store.binned(later) == []
        assert await store.binned_since(ids_of([free])) == {}
        assert await store.missing(ids_of([free])) == ids_of([free])


async def check_a_put_takes_blocks_out_of_the_bin(rig: StoreRig) -> None:
    blocks = make_blocks(10, 20)
    later = START + PENDING_SECONDS
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        await store.bin(ids_of(blocks), later)
        rig.clock.time = later
        await store.put(claim_id(2), blocks[:1])
        assert await store.binned(later) == ids_of(blocks[1:])
        await _raises(RefusedError, store.discard(ids_of(blocks), later))
        await store.claim(claim_part(claim_id(3), blocks[1:]))
        assert await store.binned(later) == []
        assert await store.claimed(ids_of(blocks)) == ids_of(blocks[1:])


async def check_what_was_ever_retained_waits_for_a_sure_clock(rig: StoreRig) -> None:
    plain, retained = make_blocks(10, 20)
    later = START + 1000 + PENDING_SECONDS
    async with running(rig.make()) as store:
        await store.put(claim_id(1), [plain, retained])
        await store.claim(claim_part(claim_id(1), [plain]))
        await store.claim(claim_part(claim_id(2), [retained], retain_until=int(START) + 1000))
        await store.release(release_of(claim_id(1), claim_id(2)))
        assert await store.collectable(later, retained=False) == ids_of([plain])
        assert await store.collectable(later) == sorted(ids_of([plain, retained]))
        await store.bin(ids_of([plain, retained]), later)
        assert await store.binned(later, retained=False) == ids_of([plain])
        assert await store.binned(later) == sorted(ids_of([plain, retained]))
        assert len(await store.binned(later, limit=1)) == 1


async def check_a_discard_beside_a_put_forgets_nothing_that_was_acknowledged(rig: StoreRig) -> None:
    blocks = make_blocks(10)
    later = START + PENDING_SECONDS
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        rig.clock.time = later
        put, discard = await asyncio.gather(
            store.put(claim_id(2), blocks), store.discard(ids_of(blocks), later), return_exceptions=True
        )
        assert put is None
        assert discard is None or isinstance(discard, RefusedError)
        assert await store.get(blocks[0][0]) == blocks[0][1]
        assert await store.collectable(later) == []


async def check_concurrent_calls(rig: StoreRig) -> None:
    blocks = make_blocks(*range(1, 200))
    part = claim_part(claim_id(1), blocks)
    async with running(rig.make()) as store, TaskGroup() as tasks:
        for start in range(0, 190, 3):
            tasks.create_task(store.put(claim_id(1), blocks[start : start + 12]))
        tasks.create_task(store.claim(part))
        tasks.create_task(store.claim(part))
    async with running(rig.make()) as store:
        if rig.persistent:
            assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
            assert await store.stats() == StoreStats(199, sum(range(200)), 1, len(part.signed))


async def check_cancelled_puts_leave_nothing_wrong(rig: StoreRig) -> None:
    async with running(rig.make()) as store:
        for turns in range(12):
            blocks = make_blocks(3000, 4000, seed=turns)
            buffers = [bytearray(data) for _, data in blocks]
            lent = list(zip(ids_of(blocks), buffers, strict=True))
            await _cancel_after(turns, store.put(claim_id(1), lent))
            for buffer in buffers:
                buffer[:] = bytes(len(buffer))
            for block, data in blocks:
                if not await store.missing([block]):
                    assert await store.get(block) == data
            await store.put(claim_id(1), blocks)
            assert [await store.get(block) for block, _ in blocks] == [data for _, data in blocks]


async def check_reopening_keeps_everything(rig: StoreRig) -> None:
    if not rig.persistent:
        return
    kept, released, pending, discarded = make_blocks(10, 20, 30, 40)
    part = claim_part(claim_id(1), [kept])
    async with running(rig.make()) as store:
        await store.put(claim_id(9), [discarded])
        await store.discard(ids_of([discarded]), START + PENDING_SECONDS)
        await store.put(claim_id(1), [kept, released, pending])
        await store.claim(part)
        await store.claim(claim_part(claim_id(2), [released]))
        await store.release(release_of(claim_id(2)))
    for _ in range(2):
        async with running(rig.make()) as store:
            assert await store.missing(ids_of([kept, released, pending, discarded])) == ids_of([discarded])
            assert await store.get(kept[0]) == kept[1]
            assert await store.claimed(ids_of([kept, released, pending])) == ids_of([kept])
            assert await store.part(part.digest) == part.signed
            assert await store.collectable(START + PENDING_SECONDS) == sorted(ids_of([released, pending]))


async def check_closing_twice(rig: StoreRig) -> None:
    async with running(rig.make()) as store:
        await store.put(claim_id(1), make_blocks(10))
    await store.close()


STORE_CHECKS: Final[tuple[StoreCheck, ...]] = (
    check_returns_what_was_put,
    check_a_repeated_put_changes_nothing,
    check_buffers_may_be_reused,
    check_samples,
    check_claims_cover_blocks_before_and_after,
    check_stats_without_an_owner,
    check_pending_blocks_are_kept_for_seven_days,
    check_whoever_puts_blocks_again_has_them_kept_anew,
    check_another_claim_keeps_a_block_pending_anew,
    check_a_release_ends_a_claim,
    check_a_release_may_come_before_its_claim,
    check_a_release_ends_no_other_owners_claim,
    check_any_claim_keeps_a_block,
    check_retention_outlives_a_release,
    check_discard,
    check_the_bin,
    check_a_put_takes_blocks_out_of_the_bin,
    check_what_was_ever_retained_waits_for_a_sure_clock,
    check_a_discard_beside_a_put_forgets_nothing_that_was_acknowledged,
    check_concurrent_calls,
    check_cancelled_puts_leave_nothing_wrong,
    check_reopening_keeps_everything,
    check_closing_twice,
)
