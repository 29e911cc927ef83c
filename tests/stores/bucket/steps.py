"""What the tests of a store in a bucket do again and again."""

from __future__ import annotations

from functools import wraps

from capsa.stores.base import PENDING_SECONDS
from capsa.testing.store_cast import START, claim_id, claim_part, ids_of, make_blocks, release_of, running
from capsa.testing.world.loop import run
from tests.stores.rigs import sim_disk

HOUR, DAY = 3600, 86400
LATER = START + 2 * PENDING_SECONDS


def virtual(test):
    """Run an async test in virtual time."""

    @wraps(test)
    def plain(*args, **kwargs):
        run(test(*args, **kwargs))

    return plain


async def keep(store, number, count=10, size=3000):
    """Store a file as a holder does, up to its receipt; return its blocks."""
    blocks = make_blocks(*[size] * count, seed=number)
    for block in blocks:
        await store.put(claim_id(number), [block])
    await store.claim(claim_part(claim_id(number), blocks))
    assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
    return blocks


async def thin_out(store, number, blocks, every=5):
    """Release a file, and delete all of its blocks but some; return those."""
    kept = blocks[::every] if every else []
    if kept:
        await store.claim(claim_part(claim_id(10_000 + number), kept))
    await store.release(release_of(claim_id(number)))
    await store.discard(ids_of([block for block in blocks if block not in kept]), LATER)
    return kept


async def compact_all(store):
    while await store.compact():
        pass


async def check_has(store, blocks):
    assert await store.claimed(ids_of(blocks)) == ids_of(blocks)
    assert [await store.get(block) for block, _ in blocks] == [data for _, data in blocks]


async def check_bucket_has(rig, blocks):
    """Check with a new disk."""
    rig.disk = sim_disk()
    async with running(rig.make()) as store:
        await check_has(store, blocks)


def object_with(bucket, block):
    [name] = [name for name, data in bucket.objects.items() if block[1] in data]
    return name


def segments(bucket):
    return {name: data for name, data in bucket.objects.items() if name.startswith("segments/")}


def size_of(bucket):
    return sum(map(len, bucket.objects.values()))


def spool_size(rig):
    return sum(len(data) for name, data in rig.disk.contents().items() if name.endswith(".segment"))


def always(trouble, *methods):
    return lambda method, name: trouble if not methods or method in methods else None
