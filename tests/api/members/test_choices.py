from __future__ import annotations

import pytest

from capsa.api import AsyncClient
from capsa.api.home.adjustments import adjust_node
from tests.api.household import household

pytestmark = pytest.mark.gate


async def test_no_computer_says_safe_while_the_chosen_copies_are_missing(tmp_path):
    async with household(tmp_path) as house, AsyncClient(house.network.root / "ann") as ann:
        await house.recover("laptop")
        await ann.write("a", b"a")
        async with AsyncClient(house.network.root / "laptop") as laptop:
            await ann.copies(3)
            assert [(await one.health()).safety for one in (ann, laptop)] == ["working"] * 2
            assert (await ann.info("a")).copies.wanted == 4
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
