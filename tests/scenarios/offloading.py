"""Offload files, and watch the number of their copies."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

import pytest
from msgspec.structs import replace

from capsa.client.copies.counts import VersionCopies, ask_copies
from capsa.client.needs.offload import FileOffloader, Offloaded
from capsa.core.ids import BlockId
from capsa.stores.segments import SegmentStore
from capsa.testing.world.members import PAGE_SIZE, TIMING, Grid, SimulatedClient

QUICK = replace(TIMING, repair_after=60.0, confirm=60.0, collect=60.0, mend=10.0)


async def offload_at(client: SimulatedClient, grid: Grid, *paths: str, undo: bool = False) -> list[Offloaded]:
    contents, home = await client.files.catalog.contents(), grid.members["ann"].device.node
    offloader = FileOffloader(client.link, contents, home=home, undo=undo, small=PAGE_SIZE)
    return [one async for one in offloader.offload(paths)]


async def offload(grid: Grid, *paths: str, undo: bool = False) -> list[Offloaded]:
    """What `offload` says of each key, at ann's home."""
    return await grid.run("ann", lambda client: offload_at(client, grid, *paths, undo=undo))


async def ask(grid: Grid, path: str) -> VersionCopies:
    """The copies of a file as `info` tells them."""

    async def work(client: SimulatedClient) -> VersionCopies:
        view = await (await client.files.catalog.contents()).look_up(path)
        [found] = await ask_copies(client.link, view.versions, home=grid.members["ann"].device.node)
        return found

    return await grid.run("ann", work)


class Witness:
    """Looks at all stores of a world whenever a node gives up blocks: as many copies as wanted are left then."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, wanted: int) -> None:
        self._wanted = wanted
        self._open: dict[int, SegmentStore] = {}
        self.given_up = 0
        open_store, close, give_up = SegmentStore.open, SegmentStore.close, SegmentStore.give_up

        async def opened(store: SegmentStore) -> None:
            await open_store(store)
            self._open[id(store)] = store

        async def closed(store: SegmentStore) -> None:
            self._open.pop(id(store), None)
            await close(store)

        async def given_up(store: SegmentStore, blocks: Sequence[BlockId], *rest: Any) -> None:
            await give_up(store, blocks, *rest)
            gone = await store.missing(blocks)
            held = Counter[BlockId]()
            for one in list(self._open.values()):
                held.update(await one.claimed(gone))
            assert not gone or min(held[block] for block in gone) >= self._wanted
            self.given_up += len(gone)

        monkeypatch.setattr(SegmentStore, "open", opened)
        monkeypatch.setattr(SegmentStore, "close", closed)
        monkeypatch.setattr(SegmentStore, "give_up", given_up)
