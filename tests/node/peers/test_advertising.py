"""What a node tells others to dial, where that is not what it listens on."""

from __future__ import annotations

import socket
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from capsa.core.control import status as q
from tests.node.network import live, until


@pytest.mark.gate
async def test_others_dial_what_a_node_advertises(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        port = network.address("ann").rpartition(":")[2]
        await network.down("ann")
        told = f"tcp://localhost:{port}"
        await network.up("ann", listen=(f"tcp://127.0.0.1:{port}",), advertise=(told,))
        await network.up("ben")
        # Cat dials only, and was given Ben's address alone: it finds Ann by what Ann advertises.
        await network.up("cat", listen=(), bootstrap=(network.address("ben"),))
        await network.acquainted("ann", "ben", "cat")
        async with network.client("cat") as client:
            lines = {line.name: line for line in (await client.link.ask(q.Peers(), q.PeersReply)).nodes}
            assert lines["ann"].addresses == (told,)


@pytest.mark.gate
async def test_who_advertises_nothing_keeps_its_sessions_itself(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        await network.up("ben", advertise=())
        await network.acquainted("ann", "ben")
        async with network.client("ben") as client:

            async def recorded() -> bool:
                lines = (await client.link.ask(q.Peers(), q.PeersReply)).nodes
                return [line.addresses for line in lines if line.name == "ben"] == [()]

            await until(recorded)
            assert (await client.status()).reachable == "no"


@pytest.mark.gate
async def test_nodes_on_any_port_find_each_other_when_all_have_ended_and_start_again(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network:
        before = {name: network.address(name) for name in ("ann", "bob")}
        for name in before:
            await network.down(name)
        for name in before:
            await network.up(name)
        assert {name: network.address(name) for name in before} == before
        await network.acquainted(*before)


async def test_a_port_that_somebody_took_meanwhile_is_not_insisted_on(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        before = network.address("ann")
        await network.down("ann")
        with socket.create_server(("127.0.0.1", urlsplit(before).port or 0)):
            await network.up("ann")
        assert network.address("ann") != before


@pytest.mark.gate
async def test_a_computer_that_changes_networks_tells_its_new_address(tmp_path: Path) -> None:
    hosts = ["127.0.0.1", "::1"]
    async with live(tmp_path, "ann") as network:
        ready = await network.up("ben", listen=("tcp://0.0.0.0:0", "tcp://[::]:0"), hosts=lambda: tuple(hosts))
        four, both = (urlsplit(address).port for address in ready.listen)
        async with network.client("ann") as ann:

            async def told(*expected: str) -> bool:
                lines = (await ann.link.ask(q.Peers(), q.PeersReply)).nodes
                return [line.addresses for line in lines if line.name == "ben"] == [expected]

            await until(lambda: told(f"tcp://127.0.0.1:{four}", f"tcp://127.0.0.1:{both}", f"tcp://[::1]:{both}"))
            hosts[:] = ["127.0.0.2"]
            await until(lambda: told(f"tcp://127.0.0.2:{four}", f"tcp://127.0.0.2:{both}"))
