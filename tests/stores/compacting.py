"""Stores with forgotten blocks, and their compaction."""

from __future__ import annotations

from capsa.stores.base import BlockStore
from capsa.testing.store_cast import (
    running,
)
from capsa.testing.world.disk import SimDisk
from tests.stores.lives import Life, Seen, live, look_at
from tests.stores.rigs import InlineWorkers, SegmentRig, sim_disk

SEGMENTS = "store/segments"


def rig_on(disk: SimDisk) -> SegmentRig:
    return SegmentRig(disk, InlineWorkers())


def used(disk: SimDisk) -> int:
    return sum(len(disk.content(f"{SEGMENTS}/{name}")) for name in disk.names(SEGMENTS))


async def compact_all(store: BlockStore) -> int:
    freed = 0
    while step := await store.compact():
        freed += step
    return freed


async def lived(seed: int = 0) -> tuple[SimDisk, Life, Seen]:
    """A disk on which a store lived, and what that says."""
    disk = sim_disk(seed)
    rig = rig_on(disk)
    async with running(rig.make()) as store:
        life = await live(store, rig.clock)
        return disk, life, await look_at(store, life)
