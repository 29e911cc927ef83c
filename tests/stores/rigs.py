"""The stores that the tests run on."""

from __future__ import annotations

from collections.abc import Callable

from capsa.core.bucket.budget import Budget
from capsa.core.ids import OwnerId
from capsa.runtime import Lane, Workers
from capsa.stores.base import BlockStore
from capsa.stores.bucket.store import BucketStore
from capsa.stores.disk import Disk
from capsa.stores.segments import SegmentStore
from capsa.stores.wrappers.quota import QuotaStore, SpaceGuard
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import ALICE, TestClock
from capsa.testing.world.disk import SimDisk
from capsa.testing.world.sources import SeededEntropy
from tests.stores.memory_store import MemoryStore

SEGMENT_SIZE = 16 * 1024
"""Small, so that tests cross the borders of segments."""


class InlineWorkers:
    """`Workers` that run every job at once, on the loop's thread."""

    async def run[**P, R](self, lane: Lane, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        return fn(*args, **kwargs)


class MemoryRig:
    """A memory store."""

    persistent = False

    def __init__(self) -> None:
        self.clock = TestClock()

    def make(self) -> BlockStore:
        return MemoryStore(clock=self.clock)


class SegmentRig:
    """A segment store on a disk."""

    persistent = True

    def __init__(self, disk: Disk, workers: Workers) -> None:
        self.clock = TestClock()
        self.disk = disk
        self.workers = workers
        self.entropy = SeededEntropy(0, "store")

    def make(self) -> SegmentStore:
        return SegmentStore(
            self.disk, workers=self.workers, clock=self.clock, entropy=self.entropy, segment_size=SEGMENT_SIZE
        )


class BucketRig:
    """A store in a bucket, of a node that replaces its `predecessors`."""

    persistent = True

    def __init__(self, bucket, disk=None, workers=None, *, node=1, predecessors=(), **options):
        self.clock = TestClock()
        self.bucket = bucket
        self.disk = disk or sim_disk()
        self.workers = workers or InlineWorkers()
        self.entropy = SeededEntropy(node, "store")
        self.node = bytes([node]) * 32
        self.predecessors = [bytes([one]) * 32 for one in predecessors]
        self.options = {"segment_size": SEGMENT_SIZE, "budget": Budget(), "settle_s": 0.0, **options}

    def make(self, **options):
        async def predecessors():
            return self.predecessors

        world = {"workers": self.workers, "clock": self.clock, "entropy": self.entropy}
        return BucketStore(
            self.disk,
            self.bucket,
            owner=ALICE.public,
            node=self.node,
            predecessors=predecessors,
            **world,
            **self.options | options,
        )


class WrappedRig:
    """A segment store behind every wrapper."""

    persistent = True

    def __init__(self, disk: Disk, workers: Workers) -> None:
        self._inner = SegmentRig(disk, workers)
        self.clock = self._inner.clock
        self.disk = disk
        self.workers = workers

    def make(self) -> BlockStore:
        guarded = SpaceGuard(self._inner.make(), own=OwnerId(bytes(32)), disk=self.disk, workers=self.workers)
        return QuotaStore(VerifyingStore(guarded), own=OwnerId(bytes(32)), capacity=2**30)


def sim_disk(seed: int = 0) -> SimDisk:
    """A simulated disk whose chances come from `seed`."""
    return SimDisk(SeededEntropy(seed, "disk"))
