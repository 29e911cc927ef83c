"""What a store in a bucket confirms, keeps at home, and asks for."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext

import pytest

from capsa.core.store.segments import decode_segment_header
from capsa.errors import RefusedError
from capsa.testing.store_cast import ALICE, BOB, claim_id, claim_part, ids_of, make_blocks, running
from capsa.testing.world.bucket import SimBucket
from tests.fuzz.targets.notes import vectors_of
from tests.stores.bucket.steps import (
    check_bucket_has,
    check_has,
    keep,
    object_with,
    segments,
    size_of,
    spool_size,
    thin_out,
    virtual,
)
from tests.stores.rigs import BucketRig, InlineWorkers, SegmentRig, sim_disk


@virtual
async def test_the_index_is_rebuilt_from_summaries_over_many_pages(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1, 100)
        kept = await thin_out(store, 2, gone := await keep(store, 2))
        await asyncio.sleep(120)  # no receipt waits for the release
        parts = await store.parts()
        assert spool_size(rig) == store.spool_size == 0
    assert not any(blocks[0][1][:64] in data for data in rig.disk.contents().values())
    rig.disk, bucket.downloaded = sim_disk(), 0
    async with running(rig.make()) as store:
        assert len(segments(bucket)) > 3 * bucket.page_size and bucket.downloaded < size_of(bucket) / 10
        assert await store.parts() == parts
        assert len(await store.missing(ids_of(gone))) == len(gone) - len(kept)
        await check_has(store, blocks + kept)


@pytest.mark.parametrize("lost", ["index.db", "objects.db", "segments"])
@virtual
async def test_any_part_of_what_is_at_home_may_be_lost(rig, lost):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
        await store.put(claim_id(2), make_blocks(100))
    rig.disk.replace(f"store/bucket/{lost}")
    async with running(rig.make()) as store:
        await check_has(store, blocks := blocks + await keep(store, 3))
    await check_bucket_has(rig, blocks)


@virtual
async def test_no_proof_is_given_for_blocks_that_only_the_spool_has(rig, bucket):
    blocks = make_blocks(100, 200)
    async with running(rig.make()) as store:
        await store.claim(claim_part(claim_id(1), blocks))
        await store.put(claim_id(1), blocks)
        assert not segments(bucket)
        assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
    await check_bucket_has(rig, blocks)


@virtual
async def test_a_new_claim_on_old_blocks_is_in_the_bucket_before_its_receipt(rig):
    async with running(rig.make()) as store:
        await store.claim(part := claim_part(claim_id(2), await keep(store, 1)))
    rig.disk = sim_disk()
    async with running(rig.make()) as store:
        assert await store.part(part.digest) == part.signed


@pytest.mark.parametrize("offset", [70, 200, 400])
@virtual
async def test_what_rots_in_the_spool_gets_no_receipt(rig, offset):
    blocks = make_blocks(100, 200)
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks)
        rig.disk.rot("store/bucket/segments/0000000001.segment", offset)
        await store.claim(part := claim_part(claim_id(1), blocks))
        assert await store.claimed(ids_of(blocks)) == ids_of(blocks[: offset // 300])
        await store.put(claim_id(1), blocks)
        await store.claim(part)
    await check_bucket_has(rig, blocks)


@virtual
async def test_objects_have_no_secret_and_are_segments_for_a_disk(rig, bucket):
    async with running(rig.make()) as store:
        await store.put(claim_id(1), make_blocks(10))
        secret = decode_segment_header(rig.disk.content("store/bucket/segments/0000000001.segment")[:64]).secret
        blocks = await keep(store, 1)
    assert not any(secret in data for data in bucket.objects.values())
    plain = SegmentRig(sim_disk(), InlineWorkers())
    for name, data in segments(bucket).items():
        plain.disk.open(f"store/{name[:19]}.segment", create=True).write(0, [data])
    async with running(plain.make()) as store:
        await check_has(store, blocks)


@virtual
async def test_a_large_put_takes_one_request_an_object_and_all_are_counted(rig, bucket):
    async with running(rig.make()) as store:
        await asyncio.sleep(1)
        before = bucket.requests.total()
        bucket.page_size = 1000
        await keep(store, 1, 100)
        assert (bucket.requests.total() - before, len(segments(bucket))) == (22, 21)
    async with running(rig.make()) as store:
        used = store.usage
        assert [used.puts, used.gets, used.lists, used.deletes] == [
            bucket.requests[one] for one in ("put", "get", "list", "delete")
        ]
        assert used.uploaded_bytes >= size_of(bucket)


@virtual
async def test_receipts_that_wait_together_share_objects(rig, bucket):
    async with running(rig.make()) as store:
        await asyncio.gather(*(keep(store, number, 1, 50) for number in range(30)))
    assert len(segments(bucket)) <= 5


@pytest.mark.parametrize(("every", "requests_max", "waste_max"), [(1, 70, 1.2), (2, 80, 1.001)])
@virtual
async def test_only_a_reader_of_nearly_all_is_read_ahead_for(rig, bucket, every, requests_max, waste_max):
    async with running(rig.make()) as store:
        blocks = (await keep(store, 1, 160, 990))[::every]
        bucket.downloaded = 0
        bucket.requests.clear()
        await check_has(store, blocks)
        assert bucket.requests["get"] <= requests_max and bucket.downloaded <= waste_max * 990 * len(blocks)


@virtual
async def test_neighbours_come_in_one_request_and_claims_in_none(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1, 40, 100)
        await store.put(claim_id(2), spooled := make_blocks(10, seed=2))
        bucket.requests.clear()
        assert await store.get_several(ids_of(blocks + spooled), 10**6) == dict(blocks + spooled)
        assert await store.part((await store.parts())[0])
        assert bucket.requests == {"get": 1}


@pytest.mark.gate
@virtual
async def test_on_a_slow_line_the_spool_stays_so_small_that_a_receipt_comes_in_time():
    rig = BucketRig(SimBucket(upload_rate=250_000), segment_size=4 * 2**20)
    async with running(rig.make()) as store:
        for block in (blocks := make_blocks(*[2**19] * 60)):
            await store.put(claim_id(1), [block])
        async with asyncio.timeout(30):
            await store.claim(claim_part(claim_id(1), blocks))
    await check_bucket_has(rig, blocks)


@virtual
async def test_a_store_with_files_stays_on_its_disk_but_a_successor_brings_them_along(rig, bucket):
    async with running(SegmentRig(rig.disk, rig.workers).make()) as store:
        blocks = await keep(store, 1)
    with pytest.raises(RefusedError, match="already stores files"):
        await rig.make().open()
    assert not bucket.objects and not rig.disk.file_status("store/bucket")
    rig.predecessors = [bytes(32)]
    async with running(rig.make()) as store:
        await check_has(store, blocks)
        await asyncio.sleep(120)
    assert spool_size(rig) == 0
    await check_bucket_has(rig, blocks)


@virtual
async def test_the_frozen_bucket_opens(rig, bucket):
    frozen = vectors_of("bucket")
    bucket.objects = {frozen["name"]: bytes.fromhex(frozen["object"]), frozen["marker"]: b"x"}
    await check_bucket_has(rig, make_blocks(21))


@pytest.mark.parametrize("count", [10, 100])
@virtual
async def test_an_object_that_vanished_since_its_upload_gets_no_receipt(rig, bucket, count):
    async with running(rig.make()) as store:
        await store.put(claim_id(1), blocks := make_blocks(*[3000] * count))
        await asyncio.sleep(5)
        del bucket.objects[object_with(bucket, blocks[0])]
        await store.claim(claim_part(claim_id(1), blocks))
        assert await store.claimed(ids_of(blocks)) == ids_of(blocks[5:])


@virtual
async def test_an_emptied_file_in_the_spool_holds_nothing_up(rig):
    async with running(rig.make()) as store:
        await store.put(claim_id(1), make_blocks(100))
        rig.disk.open("store/bucket/segments/0000000001.segment").truncate(0)
        await keep(store, 2)
        async with asyncio.timeout(600):
            assert (await store.scrub(0, 10**9)).blocks == 10


@pytest.mark.parametrize("key", [ALICE, BOB], ids=["own", "another's"])
@virtual
async def test_what_recover_fetched_of_the_owners_other_computers_moves_along(bucket, key):
    rig, blocks = BucketRig(bucket, node=2), make_blocks(100)
    async with running(SegmentRig(rig.disk, rig.workers).make()) as store:
        await store.put(claim_id(1), blocks)
        await store.claim(claim_part(claim_id(1), blocks, key=key))
    with pytest.raises(RefusedError) if key is BOB else nullcontext():
        async with running(rig.make()) as store:
            await check_has(store, blocks)
