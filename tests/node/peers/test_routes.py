"""Nodes with different transports between them."""

from __future__ import annotations

from pathlib import Path
from urllib.parse import urlsplit

import pytest

from capsa.core.control import status as q
from capsa.net import dialler
from tests.node.network import PATIENCE_SECONDS, live, noise, until, write
from tests.variants import few

WEB = "ws://127.0.0.1:0/capsa"


@pytest.mark.full
@pytest.mark.parametrize("address", few({"ws": WEB, "http": "http://127.0.0.1:0/capsa"}))
async def test_a_file_comes_back_on_both_sides_of_the_web(address: str, tmp_path: Path) -> None:
    data = noise(3_000_000)
    async with live(tmp_path, "ann", copies=1) as network:
        await network.down("ann")
        await network.up("ann", listen=(address,))
        await network.up("ben")
        await network.acquainted("ann", "ben")
        for name, other in (("ann", "ben"), ("ben", "ann")):
            async with network.client(name) as here, network.client(other) as there:
                stored = await here.put(write(tmp_path / f"{name}.film", data + name.encode()), name)
                assert await there.get(stored, tmp_path / f"{name} at {other}") == data + name.encode()


@pytest.mark.gate
async def test_each_transport_keeps_its_port(tmp_path: Path) -> None:
    listen = (WEB, "tcp://127.0.0.1:0")
    async with live(tmp_path, "ann") as network:
        await network.down("ann")
        before = (await network.up("ann", listen=listen)).listen
        assert [urlsplit(address).scheme for address in before] == ["ws", "tcp"]
        await network.down("ann")
        assert (await network.up("ann", listen=listen[::-1])).listen == before[::-1]


@pytest.mark.gate
async def test_a_transport_that_a_node_does_not_know_is_passed_over(tmp_path: Path) -> None:
    async with live(tmp_path, "ann") as network:
        here = network.address("ann")
        await network.down("ann")
        await network.up("ann", listen=(here,), advertise=("pigeon://loft:1/ann", here))
        await network.up("ben")
        # Cat knows Ben's address alone, and finds Ann by what she advertises.
        await network.up("cat", listen=(), bootstrap=(network.address("ben"),))
        await network.acquainted("ann", "ben", "cat")


@pytest.mark.gate
async def test_a_newcomer_comes_to_use_the_cheapest_transport(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dialler, "STAGGER_SECONDS", PATIENCE_SECONDS)  # however busy the machine is
    async with live(tmp_path, "ann") as network:
        await network.down("ann")
        await network.up("ann", listen=(WEB, "tcp://127.0.0.1:0"))
        network.newcomer("cid")
        await network.up("cid")
        async with network.client("cid") as cid:

            async def is_so() -> bool:
                nodes = (await cid.link.ask(q.ProbeAddresses())).nodes
                return [urlsplit(node.remote).scheme for node in nodes] == ["tcp"]

            await until(is_so)


@pytest.mark.gate
async def test_a_newcomer_is_told_how_to_use_the_only_transport(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with live(tmp_path, "ann") as network:
        network.newcomer("cid")
        await network.up("cid", bootstrap=("pigeon://loft:1/ann",))

        async def told() -> bool:
            return "pigeon://loft:1/ann" in caplog.text

        await until(told)
        assert "It can use tcp" in caplog.text
