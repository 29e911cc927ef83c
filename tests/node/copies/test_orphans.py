"""Homes that are gone for good: the holders of their files make the missing copies."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.core.claims import make_release
from capsa.core.ids import BlockId
from capsa.core.messages import Release
from capsa.node.settings import Timing
from tests.node.liar import Liar, lying
from tests.node.network import FAST, Network, live, noise, until, write

QUICK = Timing(**{name: getattr(FAST, name) for name in FAST.__struct_fields__} | {"repair_after": 1.0, "confirm": 1.0})


async def blocks_of(eye: Liar, names: str) -> list[BlockId]:
    """All blocks that the parts of these members name."""
    return sorted({block for name in names.split() for part in await eye.parts(name) for block, _, _ in part.blocks})


async def copies(eye: Liar, names: list[str], blocks: list[BlockId]) -> list[int]:
    """How many members prove to hold each block."""
    held = [await eye.held(name, blocks) for name in names]
    return [sum(block in one for one in held) for block in blocks]


async def repaired(eye: Liar, network: Network, blocks: list[BlockId], wanted: int) -> None:
    """Wait until each block has as many copies."""

    async def are_there() -> bool:
        return min(await copies(eye, network.running, blocks)) >= wanted

    await until(are_there)


@pytest.mark.full
async def test_files_outlive_their_home_and_its_neighbours(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(60_000))
    async with live(tmp_path, "", copies=2) as network:
        for name in ["ann", "bob", "cid", "dan", "eve"]:
            await network.up(name, timing=QUICK)
        await network.acquainted(*network.running)
        async with lying(network, "eye", capacity=0) as eye:
            async with network.client("ann") as ann:
                stored = await ann.put(source, "film.bin")
                blocks = await blocks_of(eye, "bob cid dan eve")
            for name in ("ann", "bob"):
                await network.down(name)
                await repaired(eye, network, blocks, 3)
            assert max(await copies(eye, network.running, blocks)) == 3
            made = [(await network.look(name)).copied for name in network.running]
            assert sum(each.get("ann", 0) for each in made) > 0
            assert not any(each["this home"] for each in made)
            async with network.client("eve") as eve:
                assert await eve.get(stored, tmp_path / "again.bin") == noise(60_000)


@pytest.mark.full
async def test_what_was_removed_is_not_copied_again(tmp_path: Path) -> None:
    """One holder slept while its owner removed the file and was lost for good: it learns of it from the others."""
    source = write(tmp_path / "film.bin", noise(30_000))
    async with live(tmp_path, "", copies=3) as network:
        for name in ["ann", "bob", "cid", "dan"]:
            await network.up(name, timing=QUICK)
        await network.acquainted(*network.running)
        async with lying(network, "eye", capacity=0) as eye:
            async with network.client("ann") as ann:
                await ann.put(source, "film.bin")
            blocks, parts = await blocks_of(eye, "dan"), await eye.parts("dan")
            for name in ("dan", "ann"):
                await network.down(name)
            claims = sorted({item.claim for part in parts for item in part.items})
            release = make_release(network.owner("ann").signing, network.home("ann").network, claims)
            for name in ("bob", "cid"):
                await eye.ask(name, Release(release.signed))
            await network.up("dan", timing=QUICK)

            async def ended() -> bool:
                return not await eye.proven("dan", blocks)

            await until(ended)
            assert not await eye.proven("bob", blocks) and not await eye.proven("cid", blocks)
