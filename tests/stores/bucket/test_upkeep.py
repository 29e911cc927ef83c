"""Objects that are deleted or changed are found; scrubbing and compaction keep to their budget."""

from __future__ import annotations

import asyncio

import pytest

from capsa.core.bucket.budget import Budget
from capsa.errors import IntegrityError, NotFoundError
from capsa.stores.bucket.base import BucketError
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import claim_id, claim_part, ids_of, running
from capsa.testing.world.bucket import RequestFault
from tests.stores.bucket.steps import (
    DAY,
    HOUR,
    always,
    check_bucket_has,
    check_has,
    compact_all,
    keep,
    object_with,
    segments,
    size_of,
    thin_out,
    virtual,
)


def spoil(bucket, name, how):
    data = bucket.objects.pop(name)
    spoilt = {
        "emptied": b"",
        "cut": data[:1000],
        "zeroed": bytes(len(data)),
        "flipped": data[:200] + b"?!" + data[202:],
    }
    if how != "deleted":
        bucket.objects[name] = spoilt[how]


@pytest.mark.parametrize("how", ["deleted", "emptied", "cut", "zeroed", "flipped"])
@pytest.mark.parametrize("by", ["listing", "scrub", "receipt", "read"])
@virtual
async def test_damage_is_found_and_the_claim_written_again(rig, bucket, how, by):
    async with running(VerifyingStore(rig.make())) as store:
        blocks, others = await keep(store, 1, 3), await keep(store, 2, 3)
        spoil(bucket, object_with(bucket, blocks[0]), how)
        if by == "read":
            with pytest.raises((IntegrityError, NotFoundError)):
                await store.get(blocks[0][0])
            await asyncio.sleep(HOUR)
        elif by == "receipt":
            await store.claim(claim_part(claim_id(1), blocks))
        else:
            await (store.compare() if by == "listing" else store.scrub(0, 10**9))
        assert await store.damaged() == sorted(ids_of(blocks[:1] if how == "flipped" else blocks))
        await store.put(bytes(16), blocks)
        await check_has(store, blocks)
        bucket.downloaded = 0
        await store.compare()
        assert bucket.downloaded <= 1, "known damage is not paid for again"
    await check_bucket_has(rig, blocks + others)


@virtual
async def test_a_rebuild_reads_an_object_whose_summary_is_gone(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
    bucket.objects |= {name: data[:-5] for name, data in segments(bucket).items()}
    await check_bucket_has(rig, blocks)


@virtual
async def test_an_incomplete_listing_and_other_peoples_objects_change_nothing(rig, bucket):
    strange = dict.fromkeys(["notes.txt", "segments/", "segments/ü", "segments/x/writers/v1-", "writers/README"], b"x")
    bucket.objects |= strange
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
        bucket.unlisted = {object_with(bucket, blocks[0])}
        await store.compare()
        await compact_all(store)
        await check_has(store, blocks)
    assert strange.items() <= bucket.objects.items()


@virtual
async def test_an_object_that_returns_counts_again(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
        data = bucket.objects.pop(name := object_with(bucket, blocks[0]))
        await store.compare()
        assert await store.damaged()
        bucket.objects[name] = data
        await asyncio.sleep(HOUR)
        assert not await store.damaged()
        await check_has(store, blocks := blocks + await keep(store, 2))
    await check_bucket_has(rig, blocks)


@pytest.mark.gate
@virtual
async def test_an_archived_object_is_given_up_after_days_and_never_deleted(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
        archived = object_with(bucket, blocks[0])
        bucket.choose_fault = lambda *request: RequestFault.REFUSED if request == ("get", archived) else None
        assert (await store.scrub(0, 10**9)).position == 0
        await asyncio.sleep(DAY)
        assert store.read_failure and not await store.damaged()
        await asyncio.sleep(DAY + HOUR)
        await compact_all(store)
        assert await store.damaged() == sorted(ids_of(blocks[:5])) and archived in bucket.objects
    await check_bucket_has(rig, blocks[5:])


@virtual
async def test_compaction_frees_the_bucket(rig, bucket):
    async with running(rig.make()) as store:
        kept = await thin_out(store, 1, await keep(store, 1, 50))
        before = size_of(bucket)
        await compact_all(store)
        assert size_of(bucket) < before / 3
    await check_bucket_has(rig, kept)


@virtual
async def test_within_the_minimum_storage_duration_only_unused_objects_are_deleted(rig, bucket):
    bucket.billed_days_min = 90
    async with running(rig.make()) as store:
        kept = await thin_out(store, 1, await keep(store, 1, 50))
        await thin_out(store, 2, unused := await keep(store, 2, 50), every=0)
        thinned, emptied = {object_with(bucket, block) for block in kept}, object_with(bucket, unused[10])
        bucket.written_at = dict.fromkeys(segments(bucket), rig.clock.now())
        for days in (0, 89):
            rig.clock.time += days * DAY
            await compact_all(store)
            await store.compare()
            await compact_all(store)
            assert thinned <= bucket.objects.keys() and emptied not in bucket.objects
        rig.clock.time += 2 * DAY
        await store.compare()
        await compact_all(store)
        assert thinned.isdisjoint(bucket.objects)
    await check_bucket_has(rig, kept)


@virtual
async def test_nothing_is_deleted_while_its_copy_is_only_in_the_spool(rig, bucket):
    async with running(rig.make()) as store:
        kept = await thin_out(store, 1, await keep(store, 1, 50))
        bucket.choose_fault = always(RequestFault.BUSY, "put")
        await compact_all(store)
        await asyncio.sleep(HOUR)
        await compact_all(store)
    await check_bucket_has(rig, kept)


@virtual
async def test_a_wrong_answer_does_not_cost_the_last_copy(rig):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
        await store.quarantine(ids_of(blocks))
        await compact_all(store)
        await check_has(store, blocks)
    await check_bucket_has(rig, blocks)


@pytest.mark.gate
@virtual
async def test_many_small_objects_become_few(rig, bucket):
    async with running(rig.make()) as store:
        blocks = [block for number in range(70) for block in await keep(store, number, 1, 50)]
        assert len(segments(bucket)) == 70
        await compact_all(store)
        assert len(segments(bucket)) < 50
    await check_bucket_has(rig, blocks)


@pytest.mark.parametrize("budget", [Budget(size=80_000), Budget(requests=14)])
@virtual
async def test_upkeep_keeps_to_its_budget_over_restarts_and_jumps_of_the_clock(rig, bucket, budget):
    rig.options["budget"] = budget
    async with running(rig.make()) as store:
        kept = await thin_out(store, 1, await keep(store, 1, 100))
        await asyncio.sleep(120)
    asked, before = [], segments(bucket)
    bucket.choose_fault, bucket.downloaded = lambda _, name: asked.append(name) if "segments/" in name else None, 0
    for _ in range(3):
        async with running(rig.make()) as store:
            step = await store.scrub(1, 10**9)
            await compact_all(store)
            rig.clock.time += 400 * DAY
            assert store.usage.upkeep_bytes == 0
            rig.clock.time -= 400 * DAY
    uploaded = sum(len(data) for name, data in segments(bucket).items() if name not in before)
    assert before.keys() - segments(bucket).keys(), "scrubbing leaves some to compaction"
    assert len(asked) <= budget.requests and bucket.downloaded + uploaded <= budget.size
    assert step.position and not step.blocks
    rig.clock.time += 31 * DAY
    async with running(rig.make()) as store:
        assert (await store.scrub(step.position, 10**9)).blocks
        await check_has(store, kept)


@virtual
async def test_after_a_failed_read_only_its_range_is_tried_again(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
        bucket.choose_fault = always(RequestFault.BUSY)
        with pytest.raises(BucketError):
            await store.sample(blocks[0][0], 0, 100)
        bucket.choose_fault = always(None)
        for _ in range(2):
            await store.compare()
        assert store.usage.upkeep_bytes == 100 and not store.read_failure


@virtual
async def test_without_budget_changed_objects_wait_at_no_cost_and_deleted_ones_are_found(rig, bucket):
    async with running(rig.make(budget=Budget(0, 0))) as store:
        blocks = await keep(store, 1, 100)
        del bucket.objects[object_with(bucket, blocks[0])]
        bucket.objects |= {name: data + b"x" for name, data in segments(bucket).items()}
        bucket.requests.clear()
        await store.compare()
        assert len(await store.damaged()) == 5 and bucket.requests["get"] < 6
