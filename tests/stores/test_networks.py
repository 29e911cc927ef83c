"""A store whose owner has changed networks has the records of both, and lists only those of its present network."""

from __future__ import annotations

import pytest

from capsa.core.claims import make_part, make_release
from capsa.core.ids import NetworkId, OwnerId
from capsa.testing.store_cast import ALICE, BOB, NETWORK, START, claim_id, claim_part, ids_of, make_blocks, running
from tests.stores.contents import remove_index
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk

pytestmark = pytest.mark.safety
OWN, GUEST = ([block] for block in make_blocks(10, 20))
ALICES = OwnerId(ALICE.public)
NEW_NETWORK = NetworkId(bytes(32))


@pytest.mark.parametrize("is_index_lost", [False, True], ids=["with the index", "after rebuilding the index"])
async def test_own_blocks_stay_claimed_until_one_release_ends_their_claim_in_both_networks(is_index_lost):
    disk = sim_disk()
    rig, before = SegmentRig(disk, InlineWorkers()), claim_part(claim_id(1), OWN)
    after = make_part(ALICE, NEW_NETWORK, before.home, before.number, before.items)
    async with running(store := rig.make()):
        await store.use_network(NETWORK, ALICES)
        await store.put(claim_id(1), OWN)
        await store.put(claim_id(2), GUEST)
        for part in (before, claim_part(claim_id(2), GUEST, key=BOB), after):
            await store.claim(part)
        assert await store.parts(ALICES) == [before.digest]
        assert await store.collectable(START) == []
    if is_index_lost:
        remove_index(disk)

    async with running(store := rig.make()):
        await store.use_network(NEW_NETWORK, ALICES)

        assert (await store.parts(ALICES), await store.foreign_parts(ALICES)) == ([after.digest], [before.digest])
        assert await store.parts(OwnerId(BOB.public)) == []
        assert await store.collectable(START) == ids_of(GUEST)
        assert (await store.stats()).claims == 1

        await store.release(make_release(ALICE, NEW_NETWORK, [claim_id(1)]))

        assert await store.collectable(START) == sorted(ids_of([*OWN, *GUEST]))
        assert (await store.stats()).claims == 0
