"""A limit for each owner: it holds whoever sends the blocks, and is told before they are sent."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.errors import NoSpaceError
from tests.node.liar import lying
from tests.node.network import live
from tests.node.store.claiming import SIZE, claim_of, missing, part_of, put


@pytest.mark.gate
async def test_a_limit_holds_whoever_sends_the_blocks(tmp_path: Path) -> None:
    async with live(tmp_path, "") as network:
        await network.up("ann", owner_limit=2 * SIZE + SIZE // 2)
        await network.up("bob", capacity=0)
        await network.acquainted("ann", "bob")
        async with lying(network, "eye", capacity=0) as eye:
            for seed in ("1", "2", "1"):  # a repeat takes no space
                await put(eye, claim_of("eye's"), seed)
            with pytest.raises(NoSpaceError):  # before any claim came
                await put(eye, claim_of("eye's"), "3")

            # Bob's blocks are his, though eye sends them, and he has room.
            bobs = part_of(network, "bob", "4", "5")
            assert await missing(eye, bobs) == (0, 1)
            for seed in ("4", "5"):
                await put(eye, bobs.items[0].claim, seed)
            assert await missing(eye, bobs) == ()

            # He gets no more: neither what eye had stored for him, nor what is still to be sent. What he has is his.
            for seeds in (("1", "2"), ("6",)):
                with pytest.raises(NoSpaceError):
                    await missing(eye, part_of(network, "bob", *seeds))
            assert await missing(eye, part_of(network, "bob", "5")) == ()
            assert await missing(eye, part_of(network, "bob", "5", "6")) == (1,)
            assert await missing(eye, part_of(network, "eye", "1", "2")) == ()
