"""Claims that end without a release, as those of an owner who is no longer a member, and that count again later."""

from __future__ import annotations

from capsa.core.ids import OwnerId
from capsa.testing.store_cast import ALICE, BOB, START, claim_id, claim_part, ids_of, make_blocks, release_of, running
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk

THEIRS, SHARED, RELEASED, RETAINED = ([block] for block in make_blocks(10, 20, 30, 40))
ALICES = OwnerId(ALICE.public)


async def test_ended_claims_keep_nothing_until_they_are_revived() -> None:
    store = SegmentRig(sim_disk(), InlineWorkers()).make()
    async with running(store):
        for number, blocks in enumerate((THEIRS, SHARED, RELEASED, RETAINED)):
            await store.put(claim_id(number), blocks)
            until = int(START) + 100 if blocks is RETAINED else 0
            await store.claim(claim_part(claim_id(number), blocks, retain_until=until))
        await store.claim(claim_part(claim_id(9), SHARED, key=BOB))
        await store.release(release_of(claim_id(2)))
        every = ids_of([*THEIRS, *SHARED, *RELEASED, *RETAINED])
        assert set(await store.claimants()) == {ALICE.public, BOB.public}
        assert await store.claimants(claim_id(9)) == [BOB.public]

        for _ in range(2):
            await store.end_claims(ALICES)
        assert await store.claimed(every) == ids_of(SHARED)
        assert (await store.stats()).claims == 1
        assert await store.collectable(START) == sorted(ids_of([*THEIRS, *RELEASED]))
        assert await store.collectable(START + 100) == sorted(ids_of([*THEIRS, *RELEASED, *RETAINED]))
        await store.bin(ids_of([*THEIRS, *RELEASED]), START)

        for _ in range(2):
            await store.revive_claims(ALICES)
        assert await store.claimed(every) == ids_of([*THEIRS, *SHARED, *RETAINED])
        assert (await store.stats()).claims == 4
        assert await store.binned(START) == ids_of(RELEASED)
        assert await store.collectable(START) == []
