"""What nodes hold of a home's claims, in bytes."""

from __future__ import annotations

import pytest

from capsa.core.copies.held_sizes import HeldSizes
from capsa.core.copies.plan import missing_size
from capsa.core.ids import NodeId
from capsa.testing.store_cast import claim_id, claim_part, make_blocks

BEN, CAT = NodeId(b"b" * 32), NodeId(b"c" * 32)


def test_equal_blocks_count_once_for_each_node_and_released_ones_not_at_all():
    small, large, removed = make_blocks(10, 1000, 77)
    sizes = HeldSizes({BEN: 5, CAT: 1})
    sizes.add(claim_part(claim_id(1), [small, large, large]), {BEN: 0b111, CAT: 0b001}, ())
    sizes.add(claim_part(claim_id(2), [large]), {BEN: 1}, ())
    sizes.add(claim_part(claim_id(3), [removed]), {BEN: 1}, {claim_id(3)})
    assert sizes.result() == {BEN: 1010, CAT: 10}


@pytest.mark.parametrize("bounds", [{"remembered": 1000}, {"read_max": 1000}])
def test_beyond_its_bounds_it_estimates(bounds):
    sizes, added = HeldSizes({BEN: 4000}, **bounds), 0
    while added < 8 and not sizes.has_enough:
        part = claim_part(claim_id(added), make_blocks(*[20] * 500, seed=added // 2))
        sizes.add(part, {BEN: 2**500 - 1}, ())
        added += 1
    assert added == (2 if "read_max" in bounds else 8)
    assert sizes.result()[BEN] == pytest.approx(2000 * 20, rel=0.1)


def test_equal_blocks_of_a_part_are_to_be_sent_once():
    small, large = make_blocks(10, 1000)
    part = claim_part(claim_id(1), [large, small, large])
    assert missing_size(part, {claim_id(1)}, [], takers=2) == 2020
