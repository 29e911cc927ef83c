"""Let the local store treat blocks that exist only on a target as its own, and read them from there.

So a backup without a local copy, and a computer that was recovered from a target, work as any other: files are
deduplicated, counted, restored and sent to new members. Only reading needs the disk to be plugged in.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any, Final

import apsw

from capsa.core.ids import BlockId, Buffer, OwnerId
from capsa.errors import NoSpaceError, NotFoundError
from capsa.runtime import Lane, Workers, shielded
from capsa.stores.disk import Disk, file_status
from capsa.stores.recovery.startup import translating_store_errors
from capsa.stores.segments import SegmentStore
from capsa.stores.wrappers.base import StoreWrapper

TABLE_NAME: Final = "targets.db"
NOWHERE: Final = ""
"""The placeholder target id of a block whose local copy is to be dropped, but that no target has yet."""
_AT_ONCE: Final = 4096
_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS places(block BLOB, target TEXT, size INTEGER NOT NULL, PRIMARY KEY(block, target))
    WITHOUT ROWID
"""
_FIND: Final = "SELECT block, target FROM carray(?) AS asked CROSS JOIN places ON block = asked.value"
_BY_BLOCK: Final = (
    "SELECT block, max(size) FROM places WHERE block > ?2 GROUP BY block HAVING {} ORDER BY block LIMIT ?3"
)
_ONLY_ON: Final = "total(target = ?1) AND NOT total(target <> ?1 AND target NOT IN carray(?4))"


class PlaceTable:
    """`targets.db`: which targets have the blocks that need no local copy. It is created with its first row."""

    def __init__(self, disk: Disk, workers: Workers) -> None:
        self._disk = disk
        self._workers = workers
        self._connection: apsw.Connection | None = None
        self.has_changed = False
        """Whether rows were written since a caller last reset this flag."""

    @property
    def exists(self) -> bool:
        """Whether the database of blocks that are kept only on backup targets exists. Its first row creates it."""
        return self._connection is not None

    async def open(self) -> None:
        if await self._run(file_status, self._disk, TABLE_NAME):
            await self._run(self._connect)

    async def close(self) -> None:
        if self._connection is not None:
            await self._run(self._connection.close)
            self._connection = None

    def _connect(self) -> apsw.Connection:
        if self._connection is None:
            connection = self._disk.database(TABLE_NAME, durable=True)
            connection.execute(_SCHEMA)
            self._disk.sync_folder("")
            self._connection = connection
        return self._connection

    async def find(self, blocks: Sequence[BlockId]) -> dict[BlockId, set[str]]:
        """Map each of the given blocks that is on a target to the ids of its targets."""
        found: dict[BlockId, set[str]] = {}
        for block, target in await self._select(_FIND, apsw.carray(tuple(blocks))) if blocks else ():
            if target != NOWHERE:
                found.setdefault(block, set()).add(target)
        return found

    async def absent_from(self, target: str, after: bytes, limit: int) -> dict[BlockId, int]:
        """Return up to `limit` recorded blocks after the id `after` that the given target lacks, with their sizes."""
        return dict(await self._select(_BY_BLOCK.format("NOT total(target = ?1)"), target, after, limit))

    async def only_on(self, target: str, after: bytes, limit: int, doubted: Collection[str] = ()) -> dict[BlockId, int]:
        """Return up to `limit` blocks after the id `after` that only the given target has, with their sizes.

        Copies on the targets in `doubted` are disregarded.
        """
        disregarded = apsw.carray((NOWHERE, *doubted))
        return dict(await self._select(_BY_BLOCK.format(_ONLY_ON), target, after, limit, disregarded))

    async def add(self, target: str, sizes: Mapping[BlockId, int]) -> None:
        """Note, durably, that a target has these blocks."""
        rows = [(block, target, size) for block, size in sizes.items()]
        await self._change("INSERT OR IGNORE INTO places VALUES(?,?,?)", rows)

    async def remove(self, target: str, blocks: Collection[BlockId]) -> None:
        """Note, durably, that a target has these blocks no longer."""
        if self._connection is not None:
            await self._change("DELETE FROM places WHERE block = ? AND target = ?", [(one, target) for one in blocks])

    async def remove_blocks(self, blocks: Collection[BlockId]) -> None:
        """Durably forget which backup targets have these blocks, so that their local copies are not dropped."""
        if self._connection is not None:
            await self._change("DELETE FROM places WHERE block = ?", [(block,) for block in blocks])

    async def remove_target(self, target: str) -> None:
        if self._connection is not None:
            await self._change("DELETE FROM places WHERE target = ?", [(target,)])

    async def _select(self, sql: str, *values: apsw.Binding) -> list[Any]:
        if self._connection is None:
            return []
        return await self._run(lambda: self._connect().execute(sql, values).fetchall())

    async def _change(self, sql: str, rows: Sequence[tuple[apsw.SQLiteValue, ...]]) -> None:
        def change() -> None:
            try:
                with self._connect() as connection:
                    connection.executemany(sql, rows)
            except apsw.FullError:
                raise NoSpaceError("The disk is full.", "Free some space on it.") from None

        if rows:
            self.has_changed = True
            await self._run(change)

    async def _run[**P, R](self, job: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        with translating_store_errors():
            return await self._workers.run(Lane.READ, job, *args, **kwargs)


class TargetTier(StoreWrapper):
    """A store wrapper that adds the owner's blocks that exist only on backup targets to the local store.

    Reading such a block raises `DiskError` while none of its targets is connected.
    """

    def __init__(self, segments: SegmentStore, places: PlaceTable, owner: OwnerId) -> None:
        super().__init__(segments)
        self._segments = segments
        self._owner = owner
        self.places = places
        self.read: Callable[[BlockId, Collection[str]], Awaitable[Buffer]] | None = None
        """The callback that reads a block from any of the targets with the given ids."""
        self._only = ""
        self._disregarded = list[BlockId]()
        self._shared_reads = SharedReads()

    @property
    def sole_target(self) -> str:
        """Return the id of the backup target that is being filled from the original files; empty if there is none.

        Meanwhile, blocks that are only on other targets do not count as present.
        """
        return self._only

    async def only_on(self, target: str, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that have no local copy, and for which only this target is relied on."""
        found = await self.places.find(blocks)
        return await self._segments.missing([block for block, targets in found.items() if targets == {target}])

    async def stop_relying(self, target: str, blocks: Sequence[BlockId]) -> bool:
        """Record that a target has lost blocks, and return whether it had replaced the local copy of any of them.

        Such a block counts as damaged from now on, unless another target has it.
        """
        relied_on = [block for block, targets in (await self.places.find(blocks)).items() if target in targets]
        # The blocks are marked as damaged first, so that a crash between the two steps cannot hide their loss.
        if lost := await self.only_on(target, relied_on):
            await self._segments.quarantine(lost)
        await self.places.remove(target, relied_on)
        return bool(relied_on)

    async def rely_only_on(self, target: str) -> None:
        """Treat blocks that exist only on other backup targets as damaged, so that a backup stores them again.

        This serves to fill the given target from the original files, and lasts until `rely_on_all` is called.
        """
        self._only, self._disregarded, after = target, (disregarded := list[BlockId]()), b""
        while blocks := await self.places.absent_from(target, after, _AT_ONCE):
            after = max(blocks)
            disregarded += await self._segments.missing(list(blocks))

    def rely_on_all(self) -> None:
        self._only, self._disregarded = "", []

    async def known_damaged(self) -> list[BlockId]:
        """Return the claimed blocks that the index lists as damaged, and that no target can supply.

        After `rely_only_on`, the blocks that exist only on other targets are included.
        """
        self._disregarded = await self.missing(self._disregarded) if self._disregarded else []
        return [*await self._on_no_target(await self._segments.known_damaged()), *self._disregarded]

    async def _find(self, blocks: Sequence[BlockId]) -> dict[BlockId, set[str]]:
        found = await self.places.find(blocks)
        return {block: targets for block, targets in found.items() if not self._only or self._only in targets}

    async def get(self, block: BlockId) -> Buffer:
        try:
            return await self._segments.get(block)
        except NotFoundError:
            if self.read is None or not (targets := (await self._find([block])).get(block)):
                raise
        return await self._shared_reads.read(block, partial(self.read, block, targets))

    async def sample(self, block: BlockId, offset: int, size: int) -> tuple[bytes, int]:
        try:
            return await self._segments.sample(block, offset, size)
        except NotFoundError:
            data = await self.get(block)
        return bytes(data[offset % len(data) :][:size]), len(data)

    async def missing(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        return await self._on_no_target(await self._segments.missing(blocks))

    async def damaged(self) -> list[BlockId]:
        return await self._on_no_target(await self._segments.damaged())

    async def quarantine(self, blocks: Sequence[BlockId]) -> None:
        # A block that exists only on targets is not marked, even if `rely_only_on` has excluded these targets.
        on_targets = await self.places.find(await self._segments.missing(blocks))
        await self._segments.quarantine([block for block in blocks if block not in on_targets])

    async def present(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        """Return the given blocks that are stored locally, or on a target."""
        here = set(await self._segments.present(blocks))
        here |= (await self._find([block for block in blocks if block not in here])).keys()
        return [block for block in blocks if block in here]

    async def claimed(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        here = set(await self._segments.claimed(blocks))
        if on_targets := await self._find([block for block in blocks if block not in here]):
            here |= await self._segments.covered(list(on_targets), self._owner)
        return [block for block in blocks if block in here]

    async def only_on_targets(self, blocks: Sequence[BlockId]) -> dict[BlockId, set[str]]:
        """Map each of the given blocks that is on a target, and has no local copy, to the ids of its targets."""
        found = await self.places.find(blocks)
        return {block: found[block] for block in await self._segments.missing(list(found))} if found else {}

    async def _on_no_target(self, blocks: Sequence[BlockId]) -> list[BlockId]:
        on_targets = await self._find(blocks)
        return [block for block in blocks if block not in on_targets]


class SharedReads:
    """Reads a block from the targets only once for all who ask for it at the same time.

    A member repeats a request that a slow target has made late, while the first read still waits for its turn. If each
    repetition were read, too, the target's queue would grow faster than it is served, and the owner's reads would
    starve.
    """

    def __init__(self) -> None:
        self._results: dict[BlockId, asyncio.Future[Buffer | None]] = {}

    async def read(self, block: BlockId, read: Callable[[], Awaitable[Buffer]]) -> Buffer:
        """Return the result of a running read of the block. If there is none, or it does not succeed, call `read`."""
        while (running := self._results.get(block)) is not None:
            if (data := await shielded(running)) is not None:
                return data
        result = self._results[block] = asyncio.get_running_loop().create_future()
        data = None
        try:
            data = await read()
            return data
        finally:
            del self._results[block]
            result.set_result(data)
