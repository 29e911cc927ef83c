from __future__ import annotations

from contextlib import AsyncExitStack

import pytest

from capsa.api import AsyncClient
from capsa.api.home.adjustments import adjust_node
from capsa.errors import RefusedError
from tests.api.household import Household, household
from tests.node.network import live

pytestmark = pytest.mark.gate


async def test_no_computer_says_safe_while_the_chosen_copies_are_missing(tmp_path):
    async with live(tmp_path, "ann bob cat", copies=1) as network, AsyncExitStack() as stack:
        await Household(network, stack).recover("laptop")
        ann, laptop = [await stack.enter_async_context(AsyncClient(tmp_path / name)) for name in ("ann", "laptop")]
        await network.down("cat")
        await ann.write("a", b"a")
        with pytest.raises(RefusedError, match="Only 2 other computers"):
            await ann.copies(3)
        await ann.copies(2)
        assert [(await one.health()).safety for one in (ann, laptop)] == ["working"] * 2
        assert (await ann.info("a")).copies.wanted == 3
        await ann.copies(1)
        assert (await ann.health()).safety == "safe"
        await ann.copies(2)
        assert (await ann.write("b", b"b")).copies.wanted == (await ann.move("a", "c"))[0].copies.wanted == 3


async def test_the_verdict_names_a_pause(tmp_path):
    async with household(tmp_path) as house, AsyncClient(house.network.root / "ann") as ann:
        await adjust_node(connection := await house.connect("ann"), pause_seconds=3600)
        await ann.write("a", b"a")
        assert "sending them is paused until" in (await ann.health()).sentence
        await adjust_node(connection, pause_seconds=0)
        assert await ann.wait() == 0
