"""What a node tells others to dial, where that is not what it listens on."""

from __future__ import annotations

import socket
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from msgspec.structs import replace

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
            lines = {line.name: line for line in (await client.link.ask(q.Peers())).nodes}
            assert lines["ann"].addresses == (told,)


@pytest.mark.gate
async def test_who_advertises_nothing_keeps_its_sessions_itself(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        await network.up("ben", advertise=())
        await network.acquainted("ann", "ben")
        async with network.client("ben") as client:

            async def recorded() -> bool:
                lines = (await client.link.ask(q.Peers())).nodes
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
                lines = (await ann.link.ask(q.Peers())).nodes
                return [line.addresses for line in lines if line.name == "ben"] == [expected]

            await until(lambda: told(f"tcp://127.0.0.1:{four}", f"tcp://127.0.0.1:{both}", f"tcp://[::1]:{both}"))
            hosts[:] = ["127.0.0.2"]
            await until(lambda: told(f"tcp://127.0.0.2:{four}", f"tcp://127.0.0.2:{both}"))


@pytest.mark.full
@pytest.mark.parametrize("names", ["ann ben", "ann ben cat"])
async def test_nodes_that_restart_with_each_others_addresses_find_each_other(tmp_path: Path, names: str) -> None:
    async with live(tmp_path, names) as network:
        nodes = names.split()
        addresses = [network.address(name) for name in nodes]
        await network.acquainted(*nodes)
        for name in nodes:
            await network.down(name)
        for name, address in zip(nodes, [*addresses[1:], addresses[0]], strict=True):
            await network.up(name, listen=(address,), bootstrap=())
        await network.acquainted(*nodes)


@pytest.mark.full
async def test_a_card_has_the_addresses_of_the_moment(tmp_path: Path) -> None:
    hosts = ["127.0.0.1"]
    async with live(tmp_path, "ann") as network:
        timing = replace(network.config("ann").timing, announce=3600)
        await network.down("ann")
        await network.up("ann", listen=("tcp://0.0.0.0:0",), hosts=lambda: tuple(hosts), timing=timing)
        async with network.client("ann") as ann:
            hosts.append("127.0.0.2")
            [line] = (await ann.link.ask(q.Contacts())).contacts
            assert [urlsplit(address).hostname for address in line.addresses] == hosts
