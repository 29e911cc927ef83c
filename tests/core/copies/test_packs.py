"""Parts whose claims name the same few blocks: each block is decided and counted once."""

from __future__ import annotations

import random

from capsa.core.claims import ClaimItem, ClaimPart, make_part
from capsa.core.copies.held_sizes import HeldSizes
from capsa.core.copies.holder_status import ClaimRange, HolderStatus, count_copies
from capsa.core.copies.offload import freed_sizes
from capsa.core.copies.plan import group_alike, missing_size
from capsa.core.ids import NodeId, block_id
from capsa.testing.store_cast import ALICE, HOME, NETWORK, claim_id

BEN = NodeId(b"b" * 32)
SIZE = 2**21


def part_of(*packs: int, copies: dict[int, int] | None = None) -> ClaimPart:
    """Sign a part with a claim on each of these packs; it wants two copies, or the `copies` at its place."""
    items = [
        ClaimItem(claim_id(place), (copies or {}).get(place, 2), 0, (block_id(b"%d" % pack),), (SIZE,))
        for place, pack in enumerate(packs)
    ]
    return make_part(ALICE, NETWORK, HOME, 0, items)


def test_claims_are_decided_together_only_if_nothing_tells_them_apart():
    part = part_of(0, 0, 1, 0, 0, 0, 0, 0, 0, copies={3: 1})
    claims = {claim_id(place) for place in range(8)}
    groups = group_alike(part, claims, {claim_id(4), claim_id(5)}, {claim_id(5)}, [1 << 6])
    assert groups == {0: [0, 1, 7], 2: [2], 3: [3], 4: [4], 5: [5], 6: [6]}


def test_claims_that_are_counted_together_have_the_copies_that_each_has_alone():
    draw = random.Random(1)
    statuses = {NodeId(bytes([place]) * 32): status for place, status in enumerate(HolderStatus)}
    for _ in range(100):
        held = {node: 2 ** draw.randrange(40) - 1 << draw.randrange(10) for node in statuses}
        claims, first = [], 0
        for place in range(20):
            blocks, rare = draw.choice([1, 1, 3]), [draw.random() < 0.1 for _ in range(3)]
            claims.append(ClaimRange(claim_id(place), first, blocks, 2 + rare[0], *rare[1:]))
            first += blocks
        alone = {one.claim: count_copies([one], held, statuses)[one.claim] for one in claims}
        assert count_copies(claims, held, statuses) == alone
        assert count_copies(claims[::-1], held, statuses) == alone


def test_a_pack_is_to_be_sent_once_for_all_its_parts():
    seen, claims = set(), {claim_id(place) for place in range(3)}
    assert missing_size(part_of(0, 0), claims, [3, 3], takers=2, seen=seen) == 0
    assert missing_size(part_of(0, 0), claims, [], takers=2, seen=seen) == 2 * SIZE
    assert missing_size(part_of(0, 1, 1), claims, [], takers=2, seen=seen) == 2 * SIZE


def test_a_pack_is_freed_once_for_all_its_claims():
    sizes = freed_sizes(part_of(0, 0, 0, 1), {claim_id(1), claim_id(2), claim_id(3)}, 1000)
    assert sizes == {claim_id(1): [SIZE], claim_id(2): [], claim_id(3): [SIZE]}


def test_a_few_packs_with_many_claims_are_added_up_exactly():
    sizes = HeldSizes({BEN: 14 * 100}, remembered=10, read_max=200)
    for number in range(14):
        assert not sizes.has_enough
        sizes.add(part_of(*[number % 7] * 100), {BEN: 2**100 - 1}, {claim_id(99)})
    assert sizes.result() == {BEN: 7 * SIZE}
