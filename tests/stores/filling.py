"""Open a store on a given disk, and fill it."""

from __future__ import annotations

from capsa.testing.store_cast import claim_id, claim_part, ids_of, make_blocks
from tests.stores.rigs import InlineWorkers, SegmentRig

SEALED, OPEN, NEW = make_blocks(12_000), make_blocks(6_000, seed=1), make_blocks(100, seed=2)
BOTH = [*SEALED, *OPEN]


def store_on(disk):
    return SegmentRig(disk, InlineWorkers()).make()


async def keep(store, number, blocks):
    await store.put(claim_id(number), blocks)
    await store.claim(claim_part(claim_id(number), blocks))


async def fill(store):
    await keep(store, 1, SEALED)
    await keep(store, 2, OPEN)
    assert [await store.get(block) for block in ids_of(BOTH)] == [data for _, data in BOTH]  # all files are open
