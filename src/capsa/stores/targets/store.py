"""One computer's store on a target: the store in a bucket, for a bucket that is absent most of the time.

It does nothing by itself, so that a disk can sleep or be unplugged. Its user calls `compare` before it relies on it,
and `flush` before it counts on what it wrote. Index, table and spool are in a folder of the home, and can be rebuilt.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from typing import Final

import apsw

from capsa.core.bucket.budget import Budget
from capsa.core.bucket.objects import SEGMENT_SIZE
from capsa.core.claims import ClaimPart
from capsa.core.ids import BlockId, NodeId, OwnerId
from capsa.runtime import Clock, Entropy, Workers, flat_task_group
from capsa.stores.bucket.base import FOLDER, Bucket
from capsa.stores.bucket.spool import SPOOL
from capsa.stores.bucket.store import BucketStore
from capsa.stores.bucket.table import TABLE_NAME
from capsa.stores.disk import Disk, DiskFile, FileStatus, file_status
from capsa.stores.index import Index
from capsa.stores.reader import INDEX_NAME
from capsa.stores.recovery.startup import open_store, remove_index
from capsa.stores.reserve import Reserve
from capsa.stores.segments import SegmentStore

_RESERVE_SIZE: Final = 64 * 1024
"""The home's own store has a reserve already."""
_NO_BUDGET: Final = Budget(2**62, 2**62)
"""Nothing is read or rewritten unasked, except to free space."""


class DiskFolder:
    """A folder of a `Disk`, as a `Disk`."""

    def __init__(self, disk: Disk, folder: str) -> None:
        self._disk = disk
        self._folder = folder

    def _path(self, name: str) -> str:
        return f"{self._folder}/{name}" if name else self._folder

    def open(self, name: str, *, create: bool = False) -> DiskFile:
        return self._disk.open(self._path(name), create=create)

    def names(self, folder: str) -> list[str]:
        return self._disk.names(self._path(folder))

    def file_status(self, name: str) -> FileStatus | None:
        return file_status(self._disk, self._path(name))

    def make_folder(self, name: str) -> None:
        self._disk.make_folder(self._path(name))

    def rename(self, old: str, new: str) -> None:
        self._disk.rename(self._path(old), self._path(new))

    def remove(self, name: str) -> None:
        self._disk.remove(self._path(name))

    def sync_folder(self, name: str) -> None:
        self._disk.sync_folder(self._path(name))

    def space(self) -> tuple[int, int]:
        return self._disk.space()

    def database(self, name: str, *, durable: bool) -> apsw.Connection:
        return self._disk.database(self._path(name), durable=durable)


def remove_local_files(disk: Disk) -> None:
    """Delete what a `TargetStore` that is not open keeps on a disk. On a lane."""
    for name in (TABLE_NAME, f"{FOLDER}/{INDEX_NAME}"):
        remove_index(disk, name)
    for name in (*(f"{SPOOL}/{segment}" for segment in disk.names(SPOOL)), f"{FOLDER}/reserve"):
        with suppress(FileNotFoundError):
            disk.remove(name)


class TargetStore(BucketStore):
    """Without `predecessors`, it only reads, and so may be the store of any computer.

    An index that is rebuilt begins the bin's period again (`capsa.stores.tables.doubts`). If the last index was sound,
    `doubted_at` is its `StoreStats.recovered`, and the period goes on as it did there.
    """

    def __init__(
        self,
        disk: Disk,
        bucket: Bucket,
        *,
        owner: OwnerId,
        node: NodeId,
        predecessors: Collection[NodeId] | None,
        workers: Workers,
        clock: Clock,
        entropy: Entropy,
        segment_size: int = SEGMENT_SIZE,
        doubted_at: int | None = None,
    ) -> None:
        async def find_predecessors() -> Collection[NodeId]:
            return predecessors or ()

        super().__init__(
            disk,
            bucket,
            owner=owner,
            node=node,
            predecessors=find_predecessors,
            workers=workers,
            clock=clock,
            entropy=entropy,
            budget=_NO_BUDGET,
            segment_size=segment_size,
            serving=False,
            read_only=predecessors is None,
            settle_s=0.0,  # a second process of this home is found out by the states, before anything is deleted
        )
        self.reserve = Reserve(disk, f"{FOLDER}/reserve", _RESERVE_SIZE)
        self._doubted_at = doubted_at

    @property
    def is_read_only(self) -> bool:
        return self._read_only

    async def _is_ours(self, node: str) -> bool:
        return self._read_only or await super()._is_ours(node)

    def _open_store(self, index_name: str) -> Index:
        now = int(self._clock.now()) if self._doubted_at is None else self._doubted_at
        return open_store(self._disk, index_name, self._segments, self._log, self._segment_size, now=now)

    async def open(self) -> None:
        await super().open()
        self._inspection.patience_s = 0.0  # a process may not live until the next try

    async def run(self) -> None:
        async with flat_task_group() as group:
            group.create_task(SegmentStore.run(self))
            group.create_task(self._ranges.run())
            if not self._read_only:
                group.create_task(self._uploader.run())

    async def claim(self, part: ClaimPart) -> None:
        """Store a claim part. The target has it only after `flush`, so that many parts share an object."""
        await SegmentStore.claim(self, part)

    async def _confirmed(self, find: Callable[[], list[BlockId]]) -> list[BlockId]:
        return await SegmentStore._confirmed(self, find)

    async def spent_parts(self, digests: Sequence[bytes]) -> list[bytes]:
        """Return those of some claim parts that compaction may drop: they keep nothing, and have no block here."""
        return await self._read(self._reading.index.spent_parts, digests, 0)

    async def flush(self) -> None:
        """Wait until the target has all that was written; raises `BucketError` or `NoSpaceError`."""
        await self._uploader.flush(self._spool.spooled)

    async def hold(self) -> None:
        """Raise unless this process may write to the prefix."""
        self._lease.hurry()
        await self._lease.renew()
        await self._lease.hold()

    async def give_up_unreadable(self) -> None:
        """Try once more to read the objects that failed, and count the blocks of those that fail again as damaged."""
        await self._inspection.check_suspects()
