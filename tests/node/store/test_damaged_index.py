"""An index that is damaged in the middle: made anew when the node starts, and told of by `status` while it runs."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.core.control import status as q
from tests.node.network import content_of, live, noise, write

PAGE_SIZE = 4096


@pytest.mark.full
async def test_a_node_starts_whichever_page_is_damaged(tmp_path: Path) -> None:
    """What everybody asks first is right then; another damaged page may still show later."""
    index = tmp_path / "ann" / "store" / "index.db"
    async with live(tmp_path, "ann", copies=0) as network:
        async with network.client("ann") as ann:
            await ann.put(write(tmp_path / "film.bin", noise(100_000)), "film.bin")
            before = await ann.status()
        await network.down("ann")
        whole = content_of(index)
        for start in range(PAGE_SIZE, len(whole), PAGE_SIZE):
            write(index, whole[:start] + noise(PAGE_SIZE) + whole[start + PAGE_SIZE :])
            await network.up("ann")
            async with network.client("ann") as ann:
                status = await ann.status()
            await network.down("ann")
            assert (status.blocks, status.damaged, status.failure) == (before.blocks, 0, "")


@pytest.mark.gate
async def test_status_answers_when_the_index_is_damaged_meanwhile(tmp_path: Path) -> None:
    index = tmp_path / "ann" / "store" / "index.db"
    async with live(tmp_path, "ann", copies=0) as network:
        async with network.client("ann") as ann:
            await ann.put(write(tmp_path / "film.bin", noise(100_000)), "film.bin")
        await network.down("ann")
        await network.up("ann")
        with index.open("r+b") as file:
            file.seek(PAGE_SIZE)
            file.write(noise(index.stat().st_size - PAGE_SIZE))
        async with network.client("ann") as ann:
            assert (await ann.status()).failure == "The store's index is damaged."
            assert (await ann.link.ask(q.MaintenanceStatus())).scrub_damaged == 0
