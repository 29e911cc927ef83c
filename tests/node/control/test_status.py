"""What a node tells of itself and its network."""

from __future__ import annotations

import asyncio
import socket
from pathlib import Path

import pytest

from capsa.core.control import status as q
from capsa.node.peers import routes
from capsa.testing.world.members import Grid, SimulatedClient
from capsa.testing.world.world import World, simulate
from tests.node.network import Network, live


async def probe(network: Network, address: str, whose: str) -> str:
    async with network.client("ann") as client:
        return (await client.link.ask(q.Probe(address, network.node(whose)))).outcome


@pytest.mark.gate
async def test_who_answers_where(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with live(tmp_path, "ann ben") as network:
        assert await probe(network, network.address("ann"), "ann") == "expected"
        assert await probe(network, network.address("ben"), "ben") == "expected"
        assert await probe(network, network.address("ben"), "ann") == "other"
        assert await probe(network, network.address("ann"), "ben") == "other"
        await network.acquainted("ann", "ben")  # to be asked has cost nobody its sessions

        with socket.create_server(("127.0.0.1", 0)) as mute:  # takes connections, and says nothing
            monkeypatch.setattr(routes, "PROBE_SECONDS", 0.1)
            address = f"tcp://127.0.0.1:{mute.getsockname()[1]}"
            assert await probe(network, address, "ann") == "silent"
        monkeypatch.undo()
        assert await probe(network, address, "ann") == "silent"
        assert await probe(network, "udp://127.0.0.1:1", "ann") == "silent"  # it was not dialled

        async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            writer.close()
            await writer.wait_closed()

        async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as web:
            address = f"tcp://127.0.0.1:{web.sockets[0].getsockname()[1]}"
            assert await probe(network, address, "ann") == "other"


@pytest.mark.gate
async def test_where_a_node_is_found_and_what_it_keeps(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben", copies=1) as network:
        await network.up("cat", listen=("tcp://127.0.0.1:0",), advertise=("tcp://127.0.0.1:1",), capacity=1000)
        await network.acquainted("ann", "ben", "cat")
        async with network.client("cat") as client:
            reply = await client.link.ask(q.Examine())
        assert reply.listening == (network.address("cat"),)
        assert reply.advertised == ("tcp://127.0.0.1:1",)
        assert (reply.capacity, reply.used, reply.copies, reply.owners, reply.duplicate) == (1000, 0, 1, 3, False)
        assert len(reply.clocks_ahead) == 2
        assert all(abs(ahead) < 60 for ahead in reply.clocks_ahead)


@pytest.mark.gate
def test_how_far_clocks_of_members_are_ahead() -> None:
    async def main(world: World) -> None:
        grid = Grid(world, ["ann", "ben", "cat"])
        grid.host("ben").clock.offset = 7200.0
        await grid.gather()

        async def ask(client: SimulatedClient) -> tuple[float, ...]:
            return (await client.link.ask(q.Examine())).clocks_ahead

        assert sorted(round(ahead, -1) for ahead in await grid.run("ann", ask)) == [0.0, 7200.0]
        assert sorted(round(ahead, -1) for ahead in await grid.run("ben", ask)) == [-7200.0, -7200.0]

    simulate(main, 1)
