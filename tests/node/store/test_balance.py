"""What nodes keep for each other's owners, as each of them tells."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.core.control.status import Balance
from tests.node.network import Network, live, noise, write


async def balance_of(network: Network, name: str) -> dict[bytes, tuple[int, int]]:
    async with network.client(name) as client:
        reply = await client.link.ask(Balance())
    return {line.owner: (line.kept_for, line.kept_by) for line in reply.owners}


@pytest.mark.gate
async def test_both_sides_tell_the_same(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(300_000))
    async with live(tmp_path, "ann bob eve", copies=0) as network:
        ann, bob, eve = (network.owner(name).owner for name in ("ann", "bob", "eve"))
        assert await balance_of(network, "ann") == {bob: (0, 0), eve: (0, 0)}
        async with network.client("ann") as client:
            await client.put(source, "film.bin", copies=2)
        for name, owner in (("bob", bob), ("eve", eve)):
            kept = (await balance_of(network, name))[ann]
            assert kept[0] > 300_000 and kept[1] == 0
            for_ann, by_owner = (await balance_of(network, "ann"))[owner]
            assert for_ann == 0 and abs(by_owner - kept[0]) < kept[0] // 10
