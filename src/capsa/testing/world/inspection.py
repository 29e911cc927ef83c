"""Read the disks of nodes that do not run, without asking the nodes, and damage them."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Container, Iterable
from contextlib import asynccontextmanager
from typing import TypeAlias

from capsa.core.claims import ClaimPart
from capsa.core.ids import BlockId, ClaimId, block_id
from capsa.stores.segments import SegmentStore
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.members import SEGMENT_SIZE, Grid
from capsa.testing.world.sources import SeededEntropy
from capsa.testing.world.world import Host, World

Holding: TypeAlias = tuple[ClaimId, BlockId]


@asynccontextmanager
async def _opened(host: Host) -> AsyncIterator[SegmentStore]:
    store = SegmentStore(
        host.disk, workers=host.workers, clock=host.clock, entropy=host.entropy, segment_size=SEGMENT_SIZE
    )
    await store.open()
    try:
        yield store
    finally:
        await store.close()


async def holdings(grid: Grid, name: str, owner: str = "ann") -> set[Holding]:
    """Return the intact blocks on a member's disk that have a claim of their owner's there, with that claim."""
    found: set[Holding] = set()

    async def look(host: Host) -> None:
        async with _opened(host) as store:
            for digest in await store.parts(grid.members[owner].keys.owner):
                part = ClaimPart.parse(await store.part(digest), grid.network)
                here = set(await store.claimed([block for block, _, _ in part.blocks]))
                for block, _, item in part.blocks:
                    if block in here and block_id(await store.get(block)) == block:
                        found.add((item.claim, block))

    grid.host(name).start(look)
    await grid.host(name).ended()
    return found


async def stored_parts(grid: Grid, name: str) -> list[ClaimPart]:
    """Return the claim parts of all owners that a member's index lists."""
    found: list[ClaimPart] = []

    async def look(host: Host) -> None:
        async with _opened(host) as store:
            found.extend([ClaimPart.parse(await store.part(digest), grid.network) for digest in await store.parts()])

    grid.host(name).start(look)
    await grid.host(name).ended()
    return found


async def present_among(grid: Grid, name: str, blocks: Iterable[BlockId]) -> set[BlockId]:
    """Return those of the blocks that are on a member's disk, whether they are claimed, unclaimed or in the bin."""
    found = set(blocks)

    async def look(host: Host) -> None:
        async with _opened(host) as store:
            found.difference_update(await store.missing(sorted(found)))

    grid.host(name).start(look)
    await grid.host(name).ended()
    return found


async def copies(grid: Grid, names: Iterable[str], owner: str = "ann") -> Counter[Holding]:
    """Count on how many of the named members' disks each of an owner's blocks is intact, by claim id and block id."""
    counts: Counter[Holding] = Counter()
    for name in names:
        counts.update(await holdings(grid, name, owner))
    return counts


async def forget_block(
    grid: Grid, name: str, owner: str = "ann", index: int = 0, *, among: Container[bytes] | None = None
) -> BlockId:
    """Silently delete one of an owner's blocks from a stopped node, and return its id. `among` limits the choice."""
    taken: list[BlockId] = []

    async def take(host: Host) -> None:
        async with _opened(host) as store:
            for digest in sorted(await store.parts(grid.members[owner].keys.owner)):
                part = ClaimPart.parse(await store.part(digest), grid.network)
                taken.extend(await store.claimed([block for block in part.ids if among is None or block in among]))
                if len(taken) > index:
                    taken[:] = [taken[index]]
                    await store.give_up(taken, part.owner, [item.claim for item in part.items])
                    return

    grid.host(name).start(take)
    await grid.host(name).ended()
    return taken[0]


def lose_store(host: Host) -> None:
    """Delete the block store's segments and index from a stopped host."""
    for folder in ("store", "store/segments"):
        for name in host.disk.names(folder):
            if name != "segments":
                host.disk.remove(f"{folder}/{name}")
        host.disk.sync_folder(folder)


def lose_disk(world: World, host: Host) -> None:
    """Give a host that does not run a new, empty disk."""
    host.disk = SimDisk(SeededEntropy(world.seed, f"new disk {host.name}"))


def copy_disk(world: World, disk: SimDisk) -> SimDisk:
    """Return another disk with the same files: a backup."""
    copy = SimDisk(SeededEntropy(world.seed, "copy of a disk"))
    contents = disk.contents()
    folders = sorted({"store", "store/segments", *(name.rpartition("/")[0] for name in contents)} - {""})
    for folder in folders:
        copy.make_folder(folder)
    for name, content in contents.items():
        file = copy.open(name, create=True)
        file.write(0, [content])
        file.sync()
        file.close()
    for folder in ("", *folders):
        copy.sync_folder(folder)
    return copy
