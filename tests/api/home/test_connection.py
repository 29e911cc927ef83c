"""What a client keeps of the catalog between its calls."""

from __future__ import annotations

from pathlib import Path

import pytest

import capsa
from capsa.api.keystore.unlock import only_unlocked
from capsa.client.link import ControlClient
from capsa.core.ids import BlockId
from capsa.frontends.cli.demo.processes import NodeProcess


@pytest.mark.full
async def test_pages_of_the_catalog_are_kept_as_long_as_the_keys(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    capsa.create_home(tmp_path / "home", passphrase="correct horse", copies=0)
    fetched: list[BlockId] = []
    fetch = ControlClient.fetch

    async def count(link: ControlClient, block: BlockId, size: int = 0, /, **how) -> memoryview:
        fetched.append(block)
        return await fetch(link, block, size, **how)

    monkeypatch.setattr(ControlClient, "fetch", count)

    async def list_thrice(home: capsa.AsyncClient) -> int:
        fetched.clear()
        for _ in range(3):
            assert [file.key async for file in home.ls()] == ["note"]
        return len(fetched)

    node = NodeProcess.started(tmp_path / "home", "--listen", "none", "--capacity", "1GB")
    try:
        async with capsa.AsyncClient(tmp_path / "home", passphrase="correct horse") as home:
            await home.write("note", b"x")
            assert await list_thrice(home) == 0  # it wrote them itself
        async with capsa.AsyncClient(tmp_path / "home", passphrase=only_unlocked) as home:
            for _ in range(2):
                await home.unlock("correct horse")
                assert await list_thrice(home) == 1
                await home.lock()
                with pytest.raises(capsa.errors.LockedError):
                    await list_thrice(home)
    finally:
        node.stop()
