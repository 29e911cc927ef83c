from __future__ import annotations

from contextlib import AsyncExitStack

import pytest

from capsa.api import AsyncClient, CopyPolicy
from capsa.api.home.adjustments import adjust_node
from capsa.api.home.node_status import status_polls
from capsa.core.ids import format_id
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


async def test_the_health_status_names_a_pause(tmp_path):
    async with household(tmp_path) as house, AsyncClient(house.network.root / "ann") as ann:
        await adjust_node(connection := await house.connect("ann"), pause_seconds=3600)
        await ann.write("a", b"a")
        assert "sending them is paused until" in (await ann.health()).sentence
        await adjust_node(connection, pause_seconds=0)
        assert await ann.wait() == 0


async def test_more_copies_are_suggested_only_for_computers_that_answer(tmp_path):
    async with live(tmp_path, "ann bob cat", copies=1) as network, AsyncClient(tmp_path / "ann") as ann:
        assert await ann.copies() == CopyPolicy(1, holders=2, suggested=2, reachable=2)
        await network.down("cat")
        await until_silent(ann)
        assert await ann.copies() == CopyPolicy(1, holders=2, suggested=1, reachable=1)


async def test_nobody_is_offered_more_copies_until_the_lost_computer_is_replaced(tmp_path):
    async with live(tmp_path, "ann bob cat dan", copies=1) as network, AsyncExitStack() as stack:
        await network.down("ann")
        await Household(network, stack).recover("laptop")
        laptop, bob = [await stack.enter_async_context(AsyncClient(tmp_path / name)) for name in ("laptop", "bob")]
        for one in (laptop, bob):
            await until_silent(one)
            policy = await one.copies()
            assert policy.reachable >= 2 and policy.suggested == 1
        await laptop.replace(format_id(network.home("ann").node))
        assert (await laptop.copies()).suggested == 3


async def until_silent(client):
    async for _ in status_polls(60):
        if any(peer.state != "alive" for peer in await client.peers()):
            return
    raise AssertionError("all nodes still answer")


async def test_files_that_are_moved_changed_or_restored_from_the_bin_follow_a_lowered_number(tmp_path):
    async with live(tmp_path, "ann bob", copies=3), AsyncClient(tmp_path / "ann") as ann:
        assert not any([(await ann.write(path, path.encode())).copies.complete for path in "abc"])
        await ann.copies(1)
        await ann.remove("c")
        stored = [*await ann.move("a", "d"), await ann.write("b", b"new", new_version=True), await ann.restore("c")]
        assert [(one.copies.durable, one.copies.wanted) for one in stored] == [(2, 2)] * 3
        assert [(await ann.info(path)).copies.wanted for path in "bcd"] == [2] * 3
