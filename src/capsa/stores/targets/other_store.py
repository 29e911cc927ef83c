"""Open the store of another node for reading, with its index on a temporary disk."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from capsa.core.ids import NetworkId, NodeId, OwnerId
from capsa.runtime import Clock, Entropy, Workers, flat_task_group
from capsa.stores.bucket.base import Bucket
from capsa.stores.disk import Disk
from capsa.stores.segments import SegmentStore
from capsa.stores.targets.store import TargetStore


@asynccontextmanager
async def open_other_store(
    disk: Disk,
    bucket: Bucket | None,
    *,
    network: NetworkId,
    owner: OwnerId,
    node: NodeId,
    workers: Workers,
    clock: Clock,
    entropy: Entropy,
) -> AsyncIterator[SegmentStore]:
    """Open another node's store for reading: from `bucket`, or from `disk` if `bucket` is None.

    `network`, `owner` and `node` identify the reader, not the node that wrote the store.
    """
    if bucket is None:
        store = SegmentStore(disk, workers=workers, clock=clock, entropy=entropy, preallocation=0)
    else:
        store = TargetStore(
            disk,
            bucket,
            owner=owner,
            node=node,
            predecessors=None,
            workers=workers,
            clock=clock,
            entropy=entropy,
            checks_format=True,
        )
    try:
        await store.open()
        await store.use_network(network, owner)
        async with flat_task_group() as group:
            running = group.create_task(store.run())
            yield store
            running.cancel()
    finally:
        await store.close()
