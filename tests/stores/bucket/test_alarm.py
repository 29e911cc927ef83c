"""After the marker was missing, nothing is confirmed until the objects were listed and the lost ones taken out."""

from __future__ import annotations

import asyncio

import pytest

from capsa.stores.bucket.base import BucketError
from capsa.testing.store_cast import claim_id, claim_part, ids_of, running
from capsa.testing.world.bucket import RequestFault
from tests.stores.bucket.steps import (
    HOUR,
    always,
    check_has,
    compact_all,
    keep,
    object_with,
    segments,
    thin_out,
    virtual,
)


def markers(bucket):
    return [name for name in bucket.objects if name.startswith("writers/")]


def expire(bucket, blocks):
    """Delete the marker and the objects of these blocks, as a lifecycle rule does; return the names of the objects."""
    names = {object_with(bucket, block) for block in blocks}
    for name in (*names, *markers(bucket)):
        del bucket.objects[name]
    return names


def refuse_listing(method, name):
    return RequestFault.REFUSED if (method, name) == ("list", "segments") else None


def refuse_listing_once_marked(bucket):
    bucket.choose_fault = lambda *request: refuse_listing(*request) if markers(bucket) else None


@pytest.mark.parametrize("question", ["claimed", "present"])
@pytest.mark.parametrize("idle_s", range(600, 680, 20))
@virtual
async def test_an_idle_store_looks_for_its_marker_before_it_confirms(rig, bucket, question, idle_s):
    async with running(rig.make()) as store:
        lost, kept = await keep(store, 1), await keep(store, 2)
        await asyncio.sleep(idle_s)
        expire(bucket, lost)
        await asyncio.sleep(20)
        assert await getattr(store, question)(ids_of(lost + kept)) == ids_of(kept)


@pytest.mark.parametrize(("idle_s", "within_s"), [(0, 25), (100, 25), (HOUR, 95)])
@virtual
async def test_the_loss_is_announced_without_a_question(rig, bucket, idle_s, within_s):
    async with running(rig.make()) as store:
        await asyncio.sleep(500)
        lost, _ = await keep(store, 1), await keep(store, 2)
        await asyncio.sleep(idle_s)
        expire(bucket, lost)
        await asyncio.wait_for(store.lost_files.wait(), within_s)
        assert await store.damaged() == sorted(ids_of(lost))


@pytest.mark.parametrize("failing", ["the listing", "the lost objects"])
@virtual
async def test_while_the_check_fails_nothing_is_confirmed_or_deleted_and_the_store_is_down(rig, bucket, failing):
    async with running(rig.make()) as store:
        lost, kept = await keep(store, 1), await keep(store, 2)
        await thin_out(store, 3, await keep(store, 3), every=0)
        names = expire(bucket, lost)
        before = segments(bucket)
        if failing == "the listing":
            refuse_listing_once_marked(bucket)
        else:
            bucket.choose_fault = lambda _, name: RequestFault.BUSY if name in names else None
        await asyncio.sleep(HOUR)
        for refused in (store.claimed(ids_of(lost)), store.claim(claim_part(claim_id(4), kept))):
            with pytest.raises(BucketError):
                await refused
        await compact_all(store)
        assert store.outage and store.failure and before.keys() <= bucket.objects.keys()
        assert bucket.requests["list"] < 300
        bucket.choose_fault = always(None)
        await asyncio.sleep(320)
        assert await store.claimed(ids_of(lost + kept)) == ids_of(kept) and not store.outage


@pytest.mark.parametrize("serving", [True, False])
@pytest.mark.parametrize("noticed", [True, False])
@virtual
async def test_a_restart_between_the_loss_and_the_listing_hides_nothing(rig, bucket, noticed, serving):
    async with running(rig.make()) as store:
        lost, kept = await keep(store, 1), await keep(store, 2)
        expire(bucket, lost)
        refuse_listing_once_marked(bucket)
        await asyncio.sleep(30 if noticed else 0)
    assert bool(markers(bucket)) == noticed
    bucket.choose_fault = always(None)
    async with running(rig.make(serving=serving)) as store:
        assert await store.claimed(ids_of(lost + kept)) == ids_of(kept)


@virtual
async def test_a_listing_that_began_before_a_second_loss_does_not_clear_the_alarm(rig, bucket):
    async with running(rig.make()) as store:
        first, second, kept = await keep(store, 1), await keep(store, 2), await keep(store, 3)
        names = expire(bucket, first)

        def lose_more_after_the_listing(_, name):
            if name in names:
                expire(bucket, second)
                bucket.choose_fault = always(None)

        bucket.choose_fault = lose_more_after_the_listing
        await asyncio.sleep(20)
        assert await store.claimed(ids_of(first + second + kept)) == ids_of(kept)


@virtual
async def test_a_cleared_alarm_costs_no_further_listing(rig, bucket):
    async with running(rig.make()) as store:
        blocks = await keep(store, 1)
        expire(bucket, [])
        await asyncio.sleep(30)
    bucket.choose_fault = refuse_listing
    async with running(rig.make(serving=False)) as store:
        await check_has(store, blocks)
