"""The last phase of some runs: a node is lost permanently, and the other nodes must replace its copies."""

from __future__ import annotations

import asyncio
from typing import Final

from msgspec.structs import replace

from capsa.core.ids import BlockId
from capsa.testing.swarm.cluster import HEALED_TIMING, Cluster
from capsa.testing.swarm.coverage import Coverage, RareEvent
from capsa.testing.swarm.disk_records import cached_records
from capsa.testing.swarm.violations import Invariant, violated

REPAIR_SECONDS: Final = 900.0
"""The simulated time within which a lost node's copies must be replaced."""
_AFTER: Final = replace(HEALED_TIMING, repair_after=60.0, confirm=120.0)
_POLL_SECONDS: Final = 5.0


async def check_repair(cluster: Cluster, coverage: Coverage) -> None:
    """Start all nodes of a stopped cluster except the lost node, and check that they replace its copies."""
    wanted: dict[BlockId, int] = {}
    for _, block, copies in cluster.expected_copies():
        # A block with a single copy is lost with its node, as its owner chose.
        if copies > 1:
            wanted[block] = max(copies, wanted.get(block, 0))
    left = [name for name in cluster.homes if name != cluster.plan.leaves]
    # If all remaining holders have silently lost the write, no copy is left to repair from.
    for record in _only_in_caches(cluster, left):
        wanted.pop(BlockId(record), None)
    takers = [name for name in left if name not in cluster.plan.bare]
    for name in left:
        # Scrubbing bypasses a real page cache, but the simulated cache would hide lost writes from it.
        if name in cluster.unsure:
            cluster.host(name).disk.drop_caches()
        cluster.grid.change(name, timing=_AFTER)
        cluster.start(name)
    await cluster.grid.wait_connected(*left)
    give_up = asyncio.get_running_loop().time() + REPAIR_SECONDS
    while missing := _missing(cluster, wanted, left, takers):
        if asyncio.get_running_loop().time() > give_up:
            violated(Invariant.REPAIRED, f"without {cluster.plan.leaves} {missing}")
        await asyncio.sleep(_POLL_SECONDS)
    coverage.note(RareEvent.REPAIRED)
    for name in left:
        await cluster.host(name).stop()


def _only_in_caches(cluster: Cluster, left: list[str]) -> set[bytes]:
    """Return the records that some of these nodes can read, though none of their disks has really written them."""
    cached = set[bytes]().union(*(cached_records(cluster.host(name)) for name in left if name in cluster.unsure))
    return cached.difference(*(cluster.disk_records.records(cluster.host(name)) for name in left))


def _missing(cluster: Cluster, wanted: dict[BlockId, int], left: list[str], takers: list[str]) -> str:
    """Describe a block with too few copies; empty if none. No block needs more copies than there are storage nodes."""
    hosts = [cluster.host(name) for name in left]
    disks = [cluster.disk_records.records(host) for host in hosts]
    for block, copies in wanted.items():
        if (found := sum(block in disk for disk in disks)) < min(copies, len(takers)):
            return f"{block.hex()[:8]} is on {found} disks, and wanted on {copies}"
    return ""
