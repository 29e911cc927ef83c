"""For which blocks, and for how long, a node is passed over."""

from __future__ import annotations

import asyncio

from capsa.node.blocks.sender import BackoffList
from capsa.testing.world.world import simulate

ANN, BEN, CAT = b"ann", b"ben", b"cat"


def test_a_refusal_holds_for_its_scope_and_its_time():
    async def main(world):
        refusals = BackoffList(10.0)
        refusals.add(ANN)
        refusals.add(BEN, b"films", times=2)
        refusals.add(CAT, b"songs", times=2)
        assert (refusals.nodes(b"films"), refusals.nodes()) == ({ANN, BEN}, {ANN, BEN, CAT})
        await asyncio.sleep(15)
        assert refusals.nodes() == {BEN, CAT}
        refusals.clear(but={b"films"})
        assert refusals.nodes() == {BEN}
        refusals.discard(BEN)
        assert not refusals.nodes()

    simulate(main, 0)
