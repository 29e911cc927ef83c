"""Damaged blocks come back from other holders, at the home and at a holder, and are told of until they have."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.core.control import status as q
from tests.node.liar import lying
from tests.node.network import FAST, content_of, live, noise, until, write

QUICK = replace(FAST, scrub=0.5, mend=0.2)
"""Scrubs half a second after the start, and again and again."""


def spoil(home: Path, every: int = 20_000) -> None:
    """Flip a bit here and there in a home's segments."""
    for segment in (home / "store" / "segments").iterdir():
        data = bytearray(content_of(segment))
        for offset in range(5_000, len(data), every):
            data[offset] ^= 1
        write(segment, bytes(data))


@pytest.mark.full
@pytest.mark.parametrize("rotten", ["ann", "bob"], ids=["the home", "a holder"])
async def test_what_scrubbing_finds_is_mended(tmp_path: Path, rotten: str) -> None:
    source = write(tmp_path / "film.bin", noise(60_000))
    async with live(tmp_path, "ann bob cid") as network:
        async with network.client("ann") as ann:
            stored = await ann.put(source, "film.bin")
        async with network.client(rotten) as client:
            before = await client.status()
        names = ["ann", "bob", "cid"]
        for name in names:
            await network.down(name)
        names.remove(rotten)
        spoil(tmp_path / rotten)
        await network.up(rotten, timing=QUICK)
        async with network.client(rotten) as client:

            async def found() -> bool:
                return (await client.link.ask(q.MaintenanceStatus())).scrub_damaged > 0

            async def mended() -> bool:
                status = await client.status()
                return (status.damaged, status.blocks) == (0, before.blocks)

            await until(found)  # alone: else proofs from others may show the damage before
            for name in names:
                await network.up(name)
            await until(mended)
        for name in names:
            await network.down(name)
        async with network.client(rotten) as client:
            assert await client.get(stored, tmp_path / "out") == noise(60_000)


@pytest.mark.full
async def test_what_nobody_has_is_told_of_until_somebody_has_it(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(60_000))
    async with live(tmp_path, "ann bob", copies=1) as network, lying(network, "eve", capacity=0):
        async with network.client("ann") as ann:
            stored = await ann.put(source, "film.bin")
        await network.down("bob")
        await network.down("ann")
        spoil(tmp_path / "ann")
        await network.up("ann", timing=QUICK)
        async with network.client("ann") as ann:

            async def damaged() -> bool:
                return (await ann.status()).damaged > 0

            async def mended() -> bool:
                return (await ann.status()).damaged == 0

            await until(damaged)
            await network.up("bob")
            await until(mended)
            await network.down("bob")
            assert await ann.get(stored, tmp_path / "out") == noise(60_000)
