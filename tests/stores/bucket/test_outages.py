"""A bucket that is busy, hangs, refuses or is full loses nothing; nor does a node that loses power meanwhile."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from itertools import count

import pytest

from capsa.errors import DiskError, NoSpaceError
from capsa.stores.bucket.base import BucketError
from capsa.stores.bucket.requests import Requests
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import claim_id, claim_part, ids_of, make_blocks, running
from capsa.testing.world.bucket import RequestFault, SimBucket
from capsa.testing.world.world import simulate
from tests.stores.bucket.steps import (
    always,
    check_bucket_has,
    check_has,
    compact_all,
    keep,
    object_with,
    size_of,
    spool_size,
    thin_out,
    virtual,
)
from tests.stores.rigs import SEGMENT_SIZE, BucketRig, sim_disk
from tests.variants import few


@pytest.mark.parametrize("trouble", [RequestFault.BUSY, RequestFault.HANGS, RequestFault.UNANSWERED])
@virtual
async def test_a_request_that_fails_twice_is_repeated_and_leaves_one_object(rig, bucket, trouble):
    tries = {}
    bucket.choose_fault = lambda *request: trouble if next(tries.setdefault(request, count())) < 2 else None
    async with running(rig.make()) as store:
        await check_has(store, blocks := await keep(store, 1))
    assert all(object_with(bucket, block) for block in blocks)


@pytest.mark.parametrize("latency_s", [7, 20])
@virtual
async def test_a_service_that_answers_slowly_gets_more_time(rig, latency_s):
    requests = Requests(SimBucket(latency_s=latency_s), rig.clock, rig.entropy)
    await requests.put("f/x", [b"x"])
    assert [await requests.look_up("f/x")] == await requests.page("f")


@pytest.mark.parametrize("trouble", list(RequestFault))
@virtual
async def test_an_outage_is_an_error_and_no_loss_also_over_a_restart(rig, bucket, trouble):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
    bucket.choose_fault = always(trouble)
    async with running(VerifyingStore(rig.make())) as store:
        with pytest.raises(BucketError):
            await store.get(blocks[0][0])
        await asyncio.sleep(300)
        for refused in (store.claimed(ids_of(blocks)), store.sample(blocks[0][0], 0, 9), keep(store, 2, 100)):
            with pytest.raises(BucketError):
                await refused
        assert store.failure and spool_size(rig) < 7 * SEGMENT_SIZE
        assert (await store.scrub(0, 10**9)).damaged == () and await store.damaged() == []
        bucket.choose_fault = always(None)
        await asyncio.sleep(200)
        assert store.failure is None and spool_size(rig) == 0
        await check_has(store, blocks)


@pytest.mark.parametrize("method", ["list", "get"])
@virtual
async def test_a_rebuild_that_is_cut_short_does_not_pass_for_a_small_store(rig, bucket, method):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1, 100)
    rig.disk, seen = sim_disk(), count()
    bucket.choose_fault = lambda one, name: (
        RequestFault.BUSY if one == method and "segments" in name and next(seen) else None
    )
    with pytest.raises(BucketError):
        await (store := rig.make()).open()
    await store.close()
    bucket.choose_fault = always(None)
    async with running(rig.make()) as store:
        await check_has(store, blocks)


@virtual
async def test_a_full_bucket_serves_and_gets_room_again_also_after_a_restart(rig, bucket):
    async with running(rig.make()) as store:
        kept, old = await keep(store, 1), await keep(store, 2, 50)
        bucket.quota = size_of(bucket)
        with pytest.raises(NoSpaceError):
            await keep(store, 3)
    async with running(rig.make()) as store:
        await check_has(store, kept)
        assert isinstance(store.failure, NoSpaceError) and store.outage is None
        await thin_out(store, 2, old, every=0)
        await compact_all(store)
        await asyncio.sleep(1)
        kept += await keep(store, 3)
    await check_bucket_has(rig, kept)


@virtual
async def test_a_key_that_only_reads_gets_all_back_but_begins_no_store(rig, bucket):
    bucket.choose_fault = only_reading = always(RequestFault.REFUSED, "put", "delete")
    with pytest.raises(BucketError):
        await rig.make().open()
    assert not rig.disk.contents()
    bucket.choose_fault = always(None)
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
    bucket.choose_fault = only_reading
    await check_bucket_has(rig, blocks)


@virtual
async def test_a_bucket_that_seems_empty_is_an_outage(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
        objects, bucket.objects = bucket.objects, {}
        with pytest.raises(BucketError, match="none of this node's"):
            await store.get(blocks[0][0])
        await asyncio.sleep(60)
        assert not bucket.objects and await store.damaged() == []
        bucket.objects = objects
        await asyncio.sleep(60)
        await check_has(store, blocks)


@virtual
async def test_a_new_address_is_taken_only_if_the_objects_are_there(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
    rig.bucket = SimBucket()
    rig.bucket.location = "elsewhere"
    with pytest.raises(BucketError, match="none of this node's"):
        await (store := rig.make()).open()
    await store.close()
    rig.bucket.objects = bucket.objects
    async with running(rig.make()) as store:
        await check_has(store, blocks)


@pytest.mark.gate
@pytest.mark.parametrize("seed", few(range(200), 8))
def test_what_was_confirmed_outlives_power_failures_full_disks_wipes_and_a_bad_service(seed):
    bucket, confirmed, numbers = SimBucket(latency_s=0.05), {}, count(1)

    async def main(world):
        rng, host = world.rng, world.host("node")

        async def work(store):
            for _ in range(4):
                with suppress(DiskError, NoSpaceError):
                    number = next(numbers)
                    confirmed[number] = blocks = await keep(store, number, rng.randint(1, 20))
                    if rng.random() < 0.6:
                        await store.claim(claim_part(claim_id(10_000 + number), blocks[::5]))
                        confirmed[number] = blocks[::5]
                        await thin_out(store, number, blocks)
                    await rng.choice([store.compact, store.compact, store.compare, lambda: store.scrub(0, 10**5)])()

        async def live(host):
            rig = BucketRig(bucket, host.disk, host.workers)
            rig.entropy = host.entropy
            with suppress(BucketError):
                async with running(rig.make()) as store, asyncio.TaskGroup() as group:
                    assert not await store.missing([block for blocks in confirmed.values() for block, _ in blocks])
                    if rng.random() < 0.2:
                        host.disk.capacity = sum(map(len, host.disk.contents().values())) + rng.randrange(50_000)
                    for _ in range(2):
                        group.create_task(work(store))

        bucket.choose_fault = lambda *_: rng.choice(list(RequestFault)) if rng.random() < 0.05 else None
        capacity = host.disk.capacity
        for life in count():
            if life >= 6 and confirmed:
                break
            host.fail_power_after(rng.randrange(1, 2500))
            host.start(live)
            await host.ended()
            await host.crash()
            host.disk.capacity = capacity
            if rng.random() < 0.3:
                host.disk.replace("store")
        bucket.choose_fault = always(None)
        await check_bucket_has(BucketRig(bucket), [block for blocks in confirmed.values() for block in blocks])

    simulate(main, seed)


@virtual
async def test_a_bucket_that_lists_but_cannot_be_read_is_down_all_the_time(rig, bucket):
    async with running(rig.make()) as store:
        bucket.choose_fault = always(RequestFault.REFUSED, "get")
        for _ in range(10):
            await asyncio.sleep(21)
            assert store.outage


@pytest.mark.gate
@virtual
async def test_an_upload_ends_though_the_line_has_become_very_slow(rig, bucket):
    async with running(rig.make(segment_size=4 * 2**20)) as store:
        await keep(store, 1, 3, 2**20)
        bucket.upload_rate = 15_000
        await store.put(claim_id(2), make_blocks(3 * 2**20))
        await asyncio.sleep(1200)
        assert not store.spool_size and not store.failure


@virtual
async def test_a_reader_does_not_wait_long_for_a_bucket_that_hangs(rig, bucket):
    async with running(rig.make(segment_size=4 * 2**20)) as store:
        [(block, _)] = await keep(store, 1, 1, 2**20)
        bucket.choose_fault = always(RequestFault.HANGS)
        with pytest.raises(BucketError):
            await asyncio.wait_for(store.get(block), 60)
    async with asyncio.timeout(10), running(rig.make(serving=False)) as store:
        with pytest.raises(BucketError):
            await store.get(block)
