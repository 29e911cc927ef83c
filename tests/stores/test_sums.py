"""What a store says of the blocks that each claim part has there."""

from __future__ import annotations

from capsa.core.copies.inventories import sum_of
from capsa.testing.store_cast import claim_id, claim_part, ids_of, make_blocks, release_of, running
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk

FIRST = make_blocks(100, 200, 300, seed=1)
SECOND = make_blocks(400, 500, seed=2)


async def test_a_part_has_the_sum_of_its_blocks_that_are_here() -> None:
    parts = [claim_part(claim_id(1), FIRST), claim_part(claim_id(2), [*FIRST[:1], *SECOND])]
    digests = [part.digest for part in parts]
    store = SegmentRig(sim_disk(), InlineWorkers()).make()
    async with running(store):
        assert await store.sums(0) == []
        for part in parts:
            await store.claim(part)
        await store.put(claim_id(1), FIRST)
        await store.put(claim_id(2), SECOND[:1])
        wanted = [sum_of(ids_of(FIRST)), sum_of(ids_of([*FIRST[:1], *SECOND[:1]]))]
        assert await store.sums_of([*digests, bytes(32)]) == [*wanted, 0]
        told = await store.sums(0)
        assert [(part.digest, part.sum, part.blocks) for part in told] == list(
            zip(digests, wanted, (3, 2), strict=True)
        )
        assert {part.owner for part in told} == {parts[0].owner}
        assert await store.sums(told[0].position) == told[1:]
        assert await store.sums(told[1].position) == []

        await store.give_up(ids_of(SECOND[:1]), parts[1].owner, [claim_id(2)])
        await store.release(release_of(claim_id(1)))
        assert await store.sums_of(digests) == [0, sum_of(ids_of(FIRST[:1]))]
