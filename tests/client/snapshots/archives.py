"""A real home with files and snapshots."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from capsa.client.listings.snapshots import StoredSnapshot, open_snapshot
from capsa.client.snapshots.maker import SnapshotService
from capsa.core.files.caps import Cap
from tests.node.network import SMALL, Client, Network, live, noise, write


class Notes:
    """Notes in memory."""

    def __init__(self) -> None:
        self.kept: dict[str, bytes] = {}

    def read(self, name: str) -> bytes:
        return self.kept.get(name, b"")

    def write(self, name: str, data: bytes) -> None:
        self.kept[name] = data


class Archive:
    """A home whose files come and go, and its snapshots."""

    def __init__(self, client: Client, folder: Path, notes: Notes) -> None:
        self.client = client
        self._folder = folder
        self.service = SnapshotService(client.files, notes, shape=SMALL)

    async def put(self, path: str, seed: str, size: int = 30_000) -> None:
        await self.client.put(write(self._folder / "source", noise(size, seed)), path)

    async def remove(self, path: str) -> None:
        [removed] = [one async for one in self.client.files.remover.remove([path])]
        assert removed.error is None

    async def keys(self, snapshot: StoredSnapshot) -> list[str]:
        return [view.path async for view in open_snapshot(self.client.link, snapshot).scan()]

    async def read(self, snapshot: StoredSnapshot, path: str) -> bytes:
        [version] = (await open_snapshot(self.client.link, snapshot).look_up(path)).versions
        cap = Cap(version.root, version.root_key)
        target = self._folder / "target"
        await self.client.reader.fetch_to(cap, await self.client.reader.open(cap), target, overwrite=True)
        return target.read_bytes()


@asynccontextmanager
async def archive(tmp_path: Path, names: str = "ann bob") -> AsyncIterator[tuple[Network, Archive]]:
    async with live(tmp_path, names, copies=1) as network, network.client("ann") as client:
        yield network, Archive(client, tmp_path, Notes())
