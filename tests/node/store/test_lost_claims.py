"""A home that lost claims, but not the blocks they cover: the other members give them back."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from capsa.api.runtime import SystemClock, SystemEntropy, ThreadWorkers
from capsa.core.claims import ClaimPart
from capsa.stores.base import BlockStore
from capsa.stores.disk import SystemDisk
from capsa.stores.segments import SegmentStore
from capsa.testing.store_cast import running
from tests.node.liar import lying
from tests.node.network import content_of, live, noise, until, write
from tests.variants import few


@asynccontextmanager
async def store_of(home: Path) -> AsyncIterator[BlockStore]:
    """The store of a home whose node does not run."""
    workers = ThreadWorkers()
    try:
        store = SegmentStore(SystemDisk(home), workers=workers, clock=SystemClock(), entropy=SystemEntropy())
        async with running(store):
            yield store
    finally:
        workers.close()


def cut_before(home: Path, parts: Sequence[ClaimPart]) -> None:
    """Truncate the home's segment in front of the first of these parts."""
    [segment] = (home / "store" / "segments").iterdir()
    data = content_of(segment)
    found = [at for part in parts if (at := data.find(part.signed)) >= 0]
    write(segment, data[: min(found) - 88])


@pytest.mark.gate
@pytest.mark.parametrize("index_kept", few([True, False]))
async def test_lost_claims_come_back_from_the_other_members(tmp_path: Path, index_kept: bool) -> None:
    source = write(tmp_path / "film.bin", noise(60_000))
    async with live(tmp_path, "ann bob cid") as network, lying(network, "eye", capacity=0) as eye:
        async with network.client("ann") as ann:
            await ann.put(source, "film.bin")
        parts = await eye.parts("ann")
        await network.down("ann")
        home = tmp_path / "ann"
        cut_before(home, parts)
        if not index_kept:
            for name in ("index.db", "index.db-wal", "index.db-shm"):
                (home / "store" / name).unlink(missing_ok=True)
        async with store_of(home) as store:
            assert (await store.stats()).blocks
            here = set(await store.parts())
            lost = {part.digest for part in parts} - here
            assert lost
            assert set(await store.lost_parts()) == (lost if index_kept else set())
            assert (await store.stats()).recovered
        await network.up("ann")

        async def given_back() -> bool:
            return lost <= {part.digest for part in await eye.parts("ann")}

        await until(given_back)
        await network.down("ann")
        async with store_of(home) as store:
            assert await store.lost_parts() == []
            assert set(await store.parts()) >= lost
