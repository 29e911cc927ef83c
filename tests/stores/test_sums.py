"""What a store says of the blocks that each claim part has there."""

from __future__ import annotations

from capsa.core.claims import make_part
from capsa.core.copies.inventories import BlockPrefixes, sum_of
from capsa.testing.store_cast import (
    ALICE,
    HOME,
    NETWORK,
    claim_id,
    claim_part,
    ids_of,
    make_blocks,
    release_of,
    running,
)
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


async def test_the_checksum_from_block_prefixes_is_the_one_that_a_holder_reports() -> None:
    """The first claim lists a block twice, and shares another one with the second claim."""
    blocks = [[*FIRST, FIRST[0]], [FIRST[1], *SECOND]]
    items = [claim_part(claim_id(number), some).items[0] for number, some in enumerate(blocks)]
    part = make_part(ALICE, NETWORK, HOME, 0, items)
    prefixes = BlockPrefixes.of(part)
    store = SegmentRig(sim_disk(), InlineWorkers()).make()
    async with running(store):
        await store.claim(part)
        await store.put(claim_id(0), FIRST[:2])
        await store.put(claim_id(1), SECOND[1:])
        held = 0b101_1011
        assert await store.released_by_part([part.digest, bytes(32)]) == {part.digest: set()}
        assert await store.sums_of([part.digest]) == [prefixes.checksum(held, ())]

        await store.release(release_of(claim_id(0)))
        assert await store.released_by_part([part.digest]) == {part.digest: {claim_id(0)}}
        assert await store.sums_of([part.digest]) == [prefixes.checksum(held, {claim_id(0)})]
