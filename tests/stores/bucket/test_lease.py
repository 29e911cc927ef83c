"""Two processes with one prefix overwrite nothing, and one of them stops."""

from __future__ import annotations

import asyncio

import pytest

from capsa.errors import HomeError, RefusedError
from capsa.stores.bucket.lease import SETTLE_SECONDS
from capsa.testing.store_cast import claim_id, ids_of, make_blocks, running
from tests.stores.bucket.steps import (
    HOUR,
    LATER,
    check_bucket_has,
    check_has,
    compact_all,
    keep,
    segments,
    size_of,
    thin_out,
    virtual,
)
from tests.stores.rigs import BucketRig


async def serve(store, work=None, seconds=60):
    """Run a store for some time; return why it stopped before, if it did."""
    try:
        await store.open()
        async with asyncio.timeout(seconds), asyncio.TaskGroup() as group:
            group.create_task(store.run())
            if work:
                await work(store)
    except TimeoutError:
        return None
    except (RefusedError, ExceptionGroup) as error:
        return getattr(error, "exceptions", [error])[0].message
    finally:
        await store.close()


@pytest.mark.parametrize("markers", [True, False])
@virtual
async def test_another_node_is_refused_and_changes_nothing(rig, bucket, markers):
    async with running(rig.make()) as store:
        await keep(store, 1)
    before = dict(bucket.objects) if markers else segments(bucket)
    bucket.objects, other = dict(before), BucketRig(bucket, node=2)
    assert "belongs to node aeaqcaibaeaq" in await serve(other.make())
    assert bucket.objects == before and not other.disk.contents()


@pytest.mark.parametrize("lead", [-0.2, -0.08, -0.03, 0, 0.03, 0.08, 0.2])
@virtual
async def test_of_two_nodes_that_start_at_once_one_stays(bucket, lead):
    async def start(node, delay):
        await asyncio.sleep(delay)
        return await serve(BucketRig(bucket, node=node).make())

    assert (await asyncio.gather(start(1, 1), start(2, 1 + lead))).count(None) == 1


@pytest.mark.parametrize("later", [1, 101, 119])
@virtual
async def test_a_copy_of_a_home_stops_having_deleted_nothing_and_its_receipts_hold(rig, bucket, later):
    async def work(copy):
        blocks.extend(await keep(copy, 3))
        await copy.discard(ids_of(pending), LATER)
        await compact_all(copy)

    async with running(rig.make()) as store:
        await store.put(claim_id(1), pending := make_blocks(*[3000] * 10, seed=1))
        blocks = await keep(store, 2)
        await asyncio.sleep(later)
        other = BucketRig(bucket, settle_s=60)
        other.entropy.take(1)
        assert "A copy of this data directory" in await serve(other.make(), work)
        blocks += await keep(store, 1) + await keep(store, 4)
        await asyncio.sleep(200)
        await check_has(store, blocks)
    await check_bucket_has(rig, blocks)


@pytest.mark.parametrize("later", [601, 621, 641, 661])
@virtual
async def test_a_copy_of_an_idle_home_stops_before_it_may_delete(rig, bucket, later):
    async def work(copy):
        await thin_out(copy, 1, blocks, every=0)
        while True:
            await compact_all(copy)
            await asyncio.sleep(1)

    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
        await asyncio.sleep(later)
        before, other = segments(bucket), BucketRig(bucket, settle_s=SETTLE_SECONDS)
        other.entropy.take(1)
        assert "A copy of this data directory" in await serve(other.make(), work, 120)
        assert before.items() <= bucket.objects.items()


@pytest.mark.parametrize("later", [601, 621, 641, 661])
@virtual
async def test_an_idle_node_that_was_replaced_uploads_nothing(rig, bucket, later):
    async def work(old):
        await asyncio.sleep(later)
        async with running(BucketRig(bucket, node=2, predecessors=[1]).make()):
            await asyncio.sleep(20)
        await keep(old, 1)

    assert "belongs to node" in await serve(rig.make(), work, HOUR)
    assert not segments(bucket)


@pytest.mark.gate
@virtual
async def test_an_idle_store_makes_at_most_1500_requests_a_day(rig, bucket):
    async with running(rig.make(settle_s=SETTLE_SECONDS)) as store:
        blocks = await keep(store, 1)
        for _ in range(24):
            await asyncio.sleep(HOUR)
            assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
    assert bucket.requests.total() <= 1500


@virtual
async def test_a_command_that_only_reads_leaves_the_prefix_alone(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
    before = dict(bucket.objects)
    assert await serve(rig.make(serving=False), lambda store: check_has(store, blocks)) is None
    assert bucket.objects == before
    async with running(rig.make(serving=False)) as store:
        blocks += await keep(store, 2)
    await check_bucket_has(rig, blocks)


@virtual
async def test_a_successor_takes_over_and_the_old_node_stops_for_good(rig, bucket):
    replacement, blocks = BucketRig(bucket, node=2, predecessors=[1]), []

    async def work(old):
        blocks.extend(await keep(old, 1))
        async with running(replacement.make()) as store:
            blocks.extend(await keep(store, 2))

    assert "belongs to node" in await serve(rig.make(), work)
    assert "belongs to node" in await serve(rig.make())
    await check_bucket_has(replacement, blocks)


@virtual
async def test_a_bucket_of_a_newer_capsa_is_left_alone(rig, bucket):
    bucket.objects["writers/v2-anything"] = b"x"
    with pytest.raises(HomeError, match="newer capsa"):
        await rig.make().open()
    assert len(bucket.objects) == 1


@virtual
async def test_a_copy_that_started_on_a_full_bucket_stops_once_there_is_room(rig, bucket):
    async with running(rig.make()) as store:
        await keep(store, 1)
        bucket.quota, copy = 0, BucketRig(bucket).make()
        await copy.open()
        bucket.quota = 10**9
        with pytest.raises(RefusedError, match="A copy of this data directory"):
            await asyncio.wait_for(copy.run(), 400)
        await copy.close()
        await keep(store, 2)


@virtual
async def test_a_successor_frees_a_full_bucket(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1, 50)
    bucket.quota = size_of(bucket)
    async with running(BucketRig(bucket, node=2, predecessors=[1]).make()) as store:
        await thin_out(store, 1, blocks, every=0)
        await compact_all(store)
        assert size_of(bucket) < bucket.quota / 4


@virtual
async def test_an_old_copy_of_a_home_finds_the_object_that_has_the_number_of_its_spool(rig, bucket):
    async with running(rig.make()) as store:
        await store.put(claim_id(1), make_blocks(10))
    async with running(BucketRig(bucket).make()) as store:
        blocks = await keep(store, 2)
    bucket.upload_rate = 100
    async with running(rig.make()) as store:
        await asyncio.sleep(120)
        await check_has(store, blocks)
