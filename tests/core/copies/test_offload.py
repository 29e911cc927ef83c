"""Which blocks a home may delete, and how many other nodes must have them."""

from __future__ import annotations

import pytest

from capsa.core.claims import ClaimItem, make_part
from capsa.core.copies.offload import PAGE_BLOCK_SIZE_MAX, freed_blocks, strictest
from capsa.core.copies.redundancy import Redundancy
from capsa.core.encryption import sealed_size
from capsa.core.files.pages import PAGE_SIZE_MAX
from capsa.core.ids import BlockId, ClaimId, NetworkId, NodeId
from capsa.core.keys import Ed25519Key

FILM, SONG, NOTE = (ClaimId(name.encode() * 16) for name in "fsn")
PAGE, CHUNK, OTHER = (BlockId(name.encode() * 32) for name in "pco")


def test_pages_stay_and_chunks_of_offloaded_claims_go() -> None:
    items = [
        ClaimItem(FILM, 2, 0, (PAGE, CHUNK, CHUNK), (PAGE_BLOCK_SIZE_MAX, PAGE_BLOCK_SIZE_MAX + 1, 1_000_000)),
        ClaimItem(SONG, 2, 0, (OTHER,), (1_000_000,)),
    ]
    part = make_part(Ed25519Key(bytes(32)), NetworkId(bytes(32)), NodeId(bytes(32)), 0, items)
    assert sealed_size(PAGE_SIZE_MAX) <= PAGE_BLOCK_SIZE_MAX
    assert freed_blocks(part, {FILM}, PAGE_BLOCK_SIZE_MAX).keys() == {CHUNK}
    assert freed_blocks(part, set(), PAGE_BLOCK_SIZE_MAX) == {}


@pytest.mark.parametrize(
    ("claims", "wanted"),
    [({FILM}, 3), ({FILM, SONG}, 4), ({FILM, NOTE}, None), ({NOTE}, None), (set(), None)],
)
def test_a_block_goes_if_all_claims_on_it_are_offloaded_and_the_greediest_is_satisfied(
    claims: set[ClaimId], wanted: int | None
) -> None:
    found = strictest(claims, {FILM: Redundancy(2, at_home=False), SONG: Redundancy(3, at_home=False)})
    assert (found and found.before_drop) == wanted
