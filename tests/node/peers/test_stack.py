"""Knowing each other: one address suffices, and is not needed again."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.control import commands as c
from capsa.core.control import status as q
from capsa.errors import UnreachableError
from capsa.node.gossip.gossiper import Gossiper
from tests.node.network import FAST, PATIENCE_SECONDS, live, until


@pytest.mark.gate
async def test_one_address_suffices_to_learn_all_members_and_to_be_learnt(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob cid dan") as network:
        for name in ("ann", "dan"):
            async with network.client(name) as client:
                assert await client.alive() == ["ann", "bob", "cid", "dan"]


@pytest.mark.full
async def test_peers_are_remembered_over_a_restart(tmp_path: Path) -> None:
    """The first one stays away for good, and nobody is given an address again."""
    async with live(tmp_path, "ann bob cid") as network:
        await network.down("ann")
        await network.down("bob")
        await network.up("bob", bootstrap=())
        await network.acquainted("bob", "cid")


@pytest.mark.full
async def test_a_node_that_does_not_listen_is_known_to_all(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network:
        await network.up("hid", listen=())
        await network.acquainted("ann", "bob", "hid")
        async with network.client("bob") as bob:
            reply = await bob.link.ask(q.Peers())
            assert [line.addresses for line in reply.nodes if line.name == "hid"] == [()]
        async with network.client("hid") as hid:
            assert (await hid.status()).reachable == "no"


@pytest.mark.gate
async def test_who_went_away_is_missed_and_seen_again(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network, network.client("ann") as ann:
        await network.down("bob")

        async def missed() -> bool:
            return (await ann.status()).suspect == 1

        await until(missed)
        await network.up("bob")
        await network.acquainted("ann", "bob")


@pytest.mark.gate
async def test_a_command_that_runs_without_up_is_no_node_of_the_network(tmp_path: Path) -> None:
    """It signs no record, so that nothing is placed on it."""
    async with live(tmp_path, "ann") as network:
        await network.up("bob", listen=(), serving=False, capacity=0)
        async with network.client("bob") as bob:

            async def met() -> bool:
                return (await bob.link.ask(c.Greet())).settled

            await until(met)
        async with network.client("ann") as ann:
            assert await ann.alive() == ["ann"]


@pytest.mark.gate
async def test_a_first_command_waits_until_gossip_has_named_the_other_nodes(tmp_path, monkeypatch):
    """A connection alone names no node, so a put that began then would make no remote copy."""
    answer, asked, may_answer = Gossiper.answer, asyncio.Event(), asyncio.Event()

    async def answer_late(gossiper, session, sync):
        if not session.dialled:
            asked.set()
        await may_answer.wait()
        return await answer(gossiper, session, sync)

    monkeypatch.setattr(Gossiper, "answer", answer_late)
    async with live(tmp_path, "ann") as network:
        await network.up("bob", listen=(), serving=False, capacity=0, timing=replace(FAST, ask=PATIENCE_SECONDS))
        async with network.client("bob") as bob:

            async def is_settled():
                return (await bob.link.ask(c.Greet())).settled

            await asyncio.wait_for(asked.wait(), PATIENCE_SECONDS)
            assert not await is_settled()
            may_answer.set()
            await until(is_settled)
            assert (await bob.link.ask(c.Greet())).members == 2


@pytest.mark.gate
async def test_addresses_go_on_the_contact_card(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network, network.client("bob") as bob:
        reply = await bob.link.ask(q.Contacts())
        assert {line.addresses for line in reply.contacts} == {(network.address("ann"),), (network.address("bob"),)}


@pytest.mark.gate
async def test_a_node_that_is_ready_has_said_where_it_listens(tmp_path: Path) -> None:
    """An invite made at that moment leads somewhere."""
    async with live(tmp_path, "ann") as network:
        await network.down("ann")
        ready = await network.up("ann")
        async with network.client("ann") as ann:
            reply = await ann.link.ask(q.Contacts())
        assert [line.addresses for line in reply.contacts] == [ready.listen]


async def test_a_node_that_is_ending_is_no_node_to_wait_for(tmp_path: Path) -> None:
    """Else `restart` would take it for the one that has started again."""
    async with live(tmp_path, "ann") as network, network.client("ann") as ann:
        await ann.link.ask(c.Greet())
        network.shutdown("ann").ask(again=True)
        async with network.client("ann") as newcomer:
            with pytest.raises(UnreachableError):
                await newcomer.link.ask(c.Greet())
        # A gateway that finishes its requests keeps its connection.
        assert (await ann.link.ask(c.Greet())).serving
