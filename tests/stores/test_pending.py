"""Blocks that came under another claim than their own go when their own is released; those of running puts stay."""

from __future__ import annotations

import pytest

from capsa.core.keys import Ed25519Key
from capsa.testing.store_cast import START, claim_id, claim_part, ids_of, make_blocks, release_of, running
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk

FIRST, SECOND = make_blocks(100, 200)
OTHER = Ed25519Key(b"o" * 32)
ITS_OWN = [claim_part(claim_id(2), [SECOND]), release_of(claim_id(2))]


@pytest.mark.parametrize(
    ("why", "came_under", "signed", "goes"),
    [
        ("its own claim came later", 1, [claim_part(claim_id(1), [FIRST]), *ITS_OWN], True),
        ("the claim that brought it is released", 1, [*ITS_OWN, release_of(claim_id(1))], True),
        ("it was repaired", 0, ITS_OWN, True),
        ("its own claim is not here yet", 1, [claim_part(claim_id(1), [FIRST]), release_of(claim_id(1))], False),
        ("another put of it runs", 1, ITS_OWN, False),
        ("another put of it waits for its next part", 1, [*ITS_OWN, claim_part(claim_id(1), [FIRST])], False),
        ("another owner's claim has that id", 1, [claim_part(claim_id(1), [FIRST], key=OTHER), *ITS_OWN], False),
        ("another owner releases that id", 1, [*ITS_OWN, release_of(claim_id(1), key=OTHER)], False),
    ],
)
async def test_whether_a_block_is_still_pending(why, came_under, signed, goes):
    async with running(SegmentRig(sim_disk(), InlineWorkers()).make()) as store:
        await store.put(claim_id(came_under), [FIRST, SECOND])
        for value in signed:
            await (store.claim if hasattr(value, "items") else store.release)(value)
        await store.settle_pending()
        assert (SECOND[0] in await store.collectable(START)) == goes, why


async def test_a_block_that_came_under_another_claim_can_be_left_to_other_nodes():
    async with running(SegmentRig(sim_disk(), InlineWorkers()).make()) as store:
        await store.put(claim_id(1), [FIRST, SECOND])
        await store.claim(claim_part(claim_id(1), [FIRST]))
        await store.claim(ITS_OWN[0])
        await store.give_up(ids_of([SECOND]), ITS_OWN[0].owner, [claim_id(2)])
        assert await store.missing(ids_of([FIRST, SECOND])) == ids_of([SECOND])
