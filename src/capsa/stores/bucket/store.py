"""A block store that writes segments to a local spool, and uploads them to a bucket.

`put` and `release` return once their records are in the spool. `claim`, `claimed`, `present` and `retained` also wait
for the upload. During an outage they raise `BucketError`, because a block only counts as missing if the bucket says so.
If the writer's marker has disappeared, they wait until the objects have been listed and the lost ones removed from the
index.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import groupby
from typing import Final

from capsa.advice import at_terminal
from capsa.core.bucket.budget import Budget, Usage
from capsa.core.bucket.objects import SEGMENT_SIZE, short_id
from capsa.core.bucket.writers import WRITERS
from capsa.core.claims import ClaimPart
from capsa.core.ids import BlockId, Buffer, NodeId, OwnerId
from capsa.core.store.segments import NO_CLAIM
from capsa.errors import CapsaError, DiskError, IntegrityError, NoSpaceError, RefusedError
from capsa.runtime import Clock, Entropy, Lane, Workers, flat_task_group, in_parallel, loop_time
from capsa.stores.base import Scrubbed, take_up_to_size
from capsa.stores.bucket.base import FOLDER, WAIT_HINT, Bucket, BucketError, ObjectInfo, UnreadableError
from capsa.stores.bucket.compaction import ObjectCompaction
from capsa.stores.bucket.context import BucketContext, OpenSegments
from capsa.stores.bucket.handover import disk_store_has_files, migrate_disk_store
from capsa.stores.bucket.inspection import Inspection
from capsa.stores.bucket.lease import RENEW_SECONDS, SETTLE_SECONDS, Lease
from capsa.stores.bucket.listing import DiscoveredObject, Listing, add_discovered_objects
from capsa.stores.bucket.ranges import OBJECTS_AHEAD, RangeReader
from capsa.stores.bucket.requests import AT_ONCE, Requests
from capsa.stores.bucket.spool import SPOOL, SpoolDisk
from capsa.stores.bucket.table import TABLE_NAME, ObjectTable, StoredObject
from capsa.stores.bucket.upkeep import Upkeep
from capsa.stores.bucket.uploader import SPOOL_SEGMENTS, Uploader
from capsa.stores.commit import PutBlocks, Request
from capsa.stores.disk import Disk, file_status
from capsa.stores.reader import INDEX_NAME, group_adjacent
from capsa.stores.recovery.rebuild import Rebuilt
from capsa.stores.recovery.startup import recover, remove_index
from capsa.stores.segments import SegmentStore
from capsa.stores.tables.queries import Place
from capsa.stores.tables.schema import CORRUPTION_ERRORS
from capsa.suppression import suppress_and_log

_LIST_SECONDS: Final = 6 * 3600.0
_SOON_SECONDS: Final = 3 * RENEW_SECONDS
_RECHECK_SECONDS: Final = 1800.0
"""The interval between checks of the objects that seem missing, changed or unreadable."""
_SAVE_SECONDS: Final = 300.0
_ALARM_PAUSE_SECONDS_MAX: Final = 300.0
_PROBE_SECONDS: Final = 3.0
_BOUNDLESS: Final = 2**50
_REBUILD_ROUNDS: Final = 4
_UNREADABLE_SHARE: Final = 10
"""A rebuild tolerates one unreadable object per this number of objects. If more fail, the service is at fault."""
_LOCATION: Final = "location"
"""The name under which the object table records the bucket with which it was last compared in full."""

_log = logging.getLogger(__name__)


class BucketStore(SegmentStore):
    """A block store that appends blocks to local segment files, and uploads each segment as an object to a bucket.

    `run` raises `RefusedError` if another process holds the write lease on the same prefix of the bucket.
    """

    reads_at_once = AT_ONCE

    def __init__(
        self,
        disk: Disk,
        bucket: Bucket,
        *,
        owner: OwnerId,
        node: NodeId,
        predecessors: Callable[[], Awaitable[Collection[NodeId]]],
        workers: Workers,
        clock: Clock,
        entropy: Entropy,
        budget: Budget,
        segment_size: int = SEGMENT_SIZE,
        serving: bool = True,
        read_only: bool = False,
        rebuilding: bool = False,
        settle_s: float = SETTLE_SECONDS,
    ) -> None:
        """Set up the store without contacting the bucket.

        `predecessors` returns the nodes whose prefix this node may take over. If `serving` is False, the store acquires
        the lease on the prefix only when it has something to write. It deletes nothing in the first `settle_s` seconds
        of the lease. If `rebuilding` is set, `open` rebuilds the object table and the index from the bucket.
        """
        self._table = ObjectTable()
        self._spool = SpoolDisk(disk, self._table)
        super().__init__(
            self._spool,
            workers=workers,
            clock=clock,
            entropy=entropy,
            folder=FOLDER,
            segment_size=segment_size,
            preallocation=0,
        )
        requests = Requests(bucket, clock, entropy)
        self._context = context = BucketContext(
            requests, self._table, self._spool, workers, clock, short_id(node), self._is_ours, segment_size
        )
        self._location = bucket.location.encode()
        self._billed_s_min = bucket.billed_days_min * 86400.0
        self._find_predecessors = predecessors
        self._predecessors: set[str] | None = None
        self._expected_objects: Sequence[str] = ()
        """The objects that a rebuild asks for by name if the listing leaves them out."""
        self._keeps_files = partial(disk_store_has_files, disk, owner, node)
        self._serving = serving
        self._read_only = read_only
        self._rebuilding = rebuilding
        self._lease = Lease(context, entropy.take(8).hex(), self._check_unused, settle_s)
        self._ranges = RangeReader(requests, segment_size)
        self._list_at = -math.inf
        self._list_pause = _SOON_SECONDS
        self._uploader: Uploader
        self._inspection: Inspection
        self._object_compaction: ObjectCompaction
        self.budget = budget

    # --- status

    @property
    def failure(self) -> CapsaError | None:
        return super().failure or self._uploader.failure or self._lease.alarm.failure

    @property
    def outage(self) -> CapsaError | None:
        """Return the error if the bucket cannot be read, or cannot be listed after a suspected loss; otherwise None."""
        return self._lease.outage or self._lease.alarm.failure

    @property
    def read_failure(self) -> CapsaError | None:
        """Return the error if some objects keep failing to read although the bucket answers; otherwise None."""
        return self._inspection.failure

    @property
    def usage(self) -> Usage:
        return self._context.requests.usage

    @property
    def requests(self) -> Requests:
        """Return the bucket's client, for access to other objects below the prefix. Call `hold` before any write."""
        return self._context.requests

    @property
    def has_prefix(self) -> bool:
        """Whether this process holds the write lease on its prefix of the bucket, and the bucket is reachable."""
        return self._lease.since < math.inf and self._lease.refusal is None and self.outage is None

    async def hold(self) -> None:
        """Acquire or renew the write lease on this store's prefix of the bucket; raise if this process may not
        write.
        """
        await self._lease.hold()

    @property
    def spool_size(self) -> int:
        """Return the number of bytes that are waiting for their upload."""
        return self._uploader.size

    async def is_versioned(self) -> bool:
        """Whether the bucket keeps deleted objects as versions; False if that cannot be found out now."""
        requests = self._context.requests
        if requests.is_versioned is None and self.outage is None:
            with suppress(BucketError, TimeoutError):
                async with asyncio.timeout(_PROBE_SECONDS):
                    if markers := await requests.page(WRITERS):
                        await requests.look_up(markers[-1].name)
        return bool(requests.is_versioned)

    def space(self) -> tuple[int, int]:
        """Return the free and total bytes: practically unlimited, unless the local disk is too full for the spool."""
        free, total = self._spool.space()
        return (_BOUNDLESS, _BOUNDLESS) if free > 4 * SPOOL_SEGMENTS * self._segment_size else (free, total)

    # --- opening

    async def open(self) -> None:
        """Open the store. The bucket may be down, unless the object table is missing or the address has changed."""
        context, lease = self._context, self._lease
        if self._rebuilding or await context.run(Lane.DISK, file_status, self._spool, TABLE_NAME) is None:
            # The bucket is contacted before any local file is created, so that a mistyped address leaves nothing
            # behind.
            await lease.renew(marking=self._serving)
            if lease.found_empty and lease.refusal:
                raise lease.refusal
            if lease.found_empty and self._rebuilding:
                raise RefusedError(
                    "The bucket has nothing to rebuild the index from.", "Check the store in capsa.toml."
                )
            await context.run(Lane.DISK, remove_index, self._spool, TABLE_NAME)
        location = await context.run(Lane.DISK, self._open_table)
        await context.load_usage()
        await lease.alarm.load()
        suspects = dict[int, ObjectInfo | None]()
        if location != self._location:
            suspects = await self._fill_table()
        else:
            await self._renew_at_start()
        await super().open()
        segments = await context.run(Lane.DISK, self._take_over)
        self._uploader = Uploader(context, segments, lease)
        upkeep = Upkeep(context, segments, self._uploader, self.budget)
        self._inspection = Inspection(context, segments, lease, upkeep, is_read_only=self._read_only)
        self._object_compaction = ObjectCompaction(context, segments, lease, self._uploader, upkeep, self._inspection)
        self._object_compaction.old = set() if self._billed_s_min else None
        self._inspection.suspects = suspects
        await self._uploader.look()

    async def _renew_at_start(self) -> None:
        """Find out whether the bucket is down, without letting that delay the node's start."""
        await self._lease.renew_briefly(marking=self._serving)

    async def size(self) -> int:
        """Return about how many bytes the bucket holds, with those that compaction has not freed yet."""
        return max(0, await self._read(self._reading.index.segments_size) - self.spool_size)

    async def count(self) -> Rebuilt:
        """Return the numbers of segments, blocks, claims and damaged blocks in the store."""
        stats, loads = await self.stats(), await self._read(self._reading.index.loads)
        return Rebuilt(len(loads), stats.blocks, stats.claims, len(await self.damaged()))

    def _open_table(self) -> bytes | None:
        """Open the object table, and return the location of the bucket that it describes; None if it is incomplete.

        A damaged table is replaced with an empty one.
        """
        self._spool.make_folder(SPOOL)
        self.reserve.release_if_low()
        try:
            self._table.open(self._spool)
            location = self._table.facts().get(_LOCATION)
        except CORRUPTION_ERRORS:
            self._table.close()
            remove_index(self._spool, TABLE_NAME)
            self._table.open(self._spool)
            location = None
        if location is None:
            remove_index(self._spool, f"{FOLDER}/{INDEX_NAME}")
        for folder in (FOLDER, "store", ""):
            self._spool.sync_folder(folder)
        self._spool.sweep()
        self.pins.pin_database(TABLE_NAME)
        return location

    async def _fill_table(self) -> dict[int, ObjectInfo | None]:
        """Update the object table from a full listing, and return the objects that seem missing or changed."""
        context = self._context
        await self._lease.renew(marking=self._serving)
        # Another service gives the same objects other ETags.
        await context.run(Lane.DISK, self._table.forget_stamps)
        for _ in range(_REBUILD_ROUNDS):
            take_in = partial(add_discovered_objects, context)
            listing = Listing(context, self._lease, take_in, settled=0, expected=self._expected_objects)
            await listing.compare()
            if not listing.unreadable:
                break
        if len(listing.unreadable) > max(1, listing.objects // _UNREADABLE_SHARE):
            raise listing.error
        await context.run(Lane.DISK, self._table.note, {_LOCATION: self._location})
        self._record_listing(listing)
        if listing.objects:
            _log.info("the index was brought up to date with the bucket's %d objects", listing.objects)
        return listing.suspects

    def _take_over(self) -> OpenSegments:
        assert self._mover is not None and self._committer is not None
        if not self._read_only:
            # New records go to a new segment. A power failure may have left a gap in the active one, and an upload ends
            # at the first gap.
            self._mover.seal()
            migrate_disk_store(self._spool, self._committer)
        return OpenSegments(self._log, self._writing_index, self._file_guard, self._mover, self._readers)

    async def _is_ours(self, node: str) -> bool:
        if node == self._context.node:
            return True
        if self._predecessors is None:
            self._predecessors = set(map(short_id, await self._find_predecessors()))
        return node in self._predecessors

    async def _check_unused(self) -> None:
        if await self._context.run(Lane.DISK, self._keeps_files) and not await self._find_predecessors():
            raise RefusedError(
                "This node already stores files on its disk, so it cannot change to a bucket.",
                at_terminal("Create a new data directory for the bucket: `capsa join --home DIR`, or 'recover'."),
            )

    async def close(self) -> None:
        if self._index is not None:
            with suppress_and_log(CapsaError, reason="Only the latest statistics of requests are lost."):
                await self._context.save_usage()
        await super().close()
        await self._workers.run(Lane.DISK, self._table.close)

    # --- background tasks

    async def run(self) -> None:
        async with flat_task_group() as group:
            group.create_task(super().run())
            group.create_task(self._ranges.run())
            group.create_task(self._keep_lease())
            group.create_task(self._answer_alarms())
            if not self._read_only:
                group.create_task(self._uploader.run())
            if self._serving:
                group.create_task(self._watch())

    async def _keep_lease(self) -> None:
        lease, save_at, was_down = self._lease, loop_time() + _SAVE_SECONDS, self.failure is not None
        since = lease.since
        while True:
            await asyncio.sleep(RENEW_SECONDS)
            if lease.is_due:
                with suppress(DiskError):
                    await lease.renew(marking=self._serving)
            # If the lease was acquired again, another process may have written objects in the meantime.
            if since < lease.since < math.inf:
                self._list_at = min(self._list_at, loop_time() + _SOON_SECONDS)
            since = lease.since
            if lease.outage is not None:
                self._inspection.forget_failures()
            is_down = bool(lease.outage or lease.refusal)
            if is_down != was_down:
                self._uploader.wake(retry=not is_down)
            was_down = is_down
            if loop_time() >= save_at:
                save_at = loop_time() + _SAVE_SECONDS
                with suppress_and_log(CapsaError, reason="The statistics of requests are saved again later."):
                    await self._context.save_usage()

    async def _answer_alarms(self) -> None:
        """Check the bucket for lost objects whenever this process's lease marker disappears from it, until cancelled.

        The check lists the bucket, and is retried until it succeeds.
        """
        lease, pause = self._lease, RENEW_SECONDS
        while True:
            await lease.alarm.triggered.wait()
            try:
                lease.check()
                await self.compare()
                pause = RENEW_SECONDS
            except (DiskError, NoSpaceError) as error:
                if lease.alarm.triggered.is_set():
                    lease.alarm.report(error)
                    pause = RENEW_SECONDS if lease.outage else min(2 * pause, _ALARM_PAUSE_SECONDS_MAX)
                    await asyncio.sleep(pause)

    async def _watch(self) -> None:
        check_at = -math.inf
        while True:
            is_list_due = loop_time() >= self._list_at and not self._lease.alarm.triggered.is_set()
            if self._lease.outage is None and (is_list_due or loop_time() >= check_at):
                check_at = loop_time() + _RECHECK_SECONDS
                try:
                    await (self.compare() if is_list_due else self._inspection.check_suspects())
                except (DiskError, NoSpaceError) as error:
                    _log.warning("checking the bucket postponed: %s", error.message)
                    self._list_at = max(self._list_at, loop_time() + _SAVE_SECONDS)
            # The bucket is listed again soon after a loss, in case the service has wrongly reported an object as
            # missing.
            if self._inspection.has_forgotten:
                self._inspection.has_forgotten = False
                self._list_at = min(self._list_at, loop_time() + _RECHECK_SECONDS)
            self._signal_lost_files()
            await asyncio.sleep(RENEW_SECONDS)

    async def compare(self) -> None:
        """List the bucket, add unknown objects to the store, and mark the blocks of lost objects as damaged."""
        context, alarm = self._context, self._lease.alarm
        async with self._object_compaction.turn:
            await self._lease.renew(marking=self._serving)
            is_alarmed, alarms = alarm.triggered.is_set(), alarm.count
            settled = await context.run(Lane.CARE, self._table.highest)
            listing = Listing(
                context, self._lease, self._add_discovered, settled, self._clock.now() - self._billed_s_min
            )
            await listing.compare()
            self._object_compaction.old = listing.old if self._billed_s_min else None
        self._record_listing(listing)
        await self._check_listed(listing.suspects, alarms if is_alarmed else None)

    async def _check_listed(self, suspects: Mapping[int, ObjectInfo | None], alarms: int | None) -> None:
        """Examine the suspects of a listing. `alarms` is the alarm's count if it was triggered before that listing."""
        self._inspection.suspects |= suspects
        if alarms is not None:
            await self._inspection.verify_unchanged(number for number, info in suspects.items() if info is None)
            self._signal_lost_files()
            await self._lease.alarm.clear(alarms)
        await self._inspection.check_suspects()

    def _record_listing(self, listing: Listing) -> None:
        is_whole = not (listing.unreadable or listing.postponed)
        self._list_at = loop_time() + (_LIST_SECONDS if is_whole else self._list_pause)
        self._list_pause = _SOON_SECONDS if is_whole else min(4 * self._list_pause, _LIST_SECONDS)
        if listing.unreadable:
            _log.warning("%d objects in the bucket cannot be read: %s", len(listing.unreadable), listing.error.message)

    def _add_discovered(self, found: Sequence[DiscoveredObject]) -> None:
        """Add newly found objects to the object table, and index their records as startup recovery would."""
        assert self._mover is not None
        self._mover.seal()
        add_discovered_objects(self._context, found)
        try:
            recover(self._spool, SPOOL, self._writing_index, self._log, self._segment_size, now=int(self._clock.now()))
        except Exception as error:
            raise self._log.fail(error) from error

    # --- writing and confirming

    async def _submit(self, request: Request) -> None:
        is_repair = isinstance(request, PutBlocks) and request.claim == NO_CLAIM
        async with self._uploader.writing(request.size, blocks=isinstance(request, PutBlocks), is_repair=is_repair):
            await super()._submit(request)

    async def claim(self, part: ClaimPart) -> None:
        """Store a claim part, which is an owner's signed list of blocks to keep.

        If this store has any of those blocks, wait until they and the list have been uploaded to the bucket.
        """
        vouched = set[int]()
        # The steps are repeated if the claim part or its blocks turn out to be lost, or have moved to another segment.
        while True:
            self._lease.check()
            await super().claim(part)
            if not (segments := await self._read(self._relied_on, part) - vouched):
                return
            await self._uploader.flush(segments)
            await self._inspection.verify_unchanged(segments)
            await self._lease.wait_until_may_confirm()
            vouched |= segments

    def _relied_on(self, part: ClaimPart) -> set[int]:
        segments, place = set(self._reading.index.extents(part.ids)), self._reading.index.part_place(part.digest)
        return segments | {place.segment} if segments and place else segments

    async def _confirmed(self, find: Callable[[], list[BlockId]]) -> list[BlockId]:
        while True:
            spooled, may_confirm = self._spool.spooled, self._lease.may_confirm
            if not (blocks := await super()._confirmed(find)):
                return blocks
            self._lease.check()
            if not may_confirm:
                await self._lease.wait_until_may_confirm()
                continue
            segments = await self._read(self._reading.index.extents, blocks)
            if not (waiting := (spooled | self._spool.spooled).intersection(segments)):
                return blocks
            await self._uploader.flush(waiting)

    # --- reading

    async def get(self, block: BlockId) -> Buffer:
        return (await self._fetch(block, 0, None))[0]

    async def sample(self, block: BlockId, offset: int, size: int) -> tuple[bytes, int]:
        data, length = await self._fetch(block, offset, size)
        return bytes(data), length

    async def _fetch(self, block: BlockId, offset: int, size: int | None) -> tuple[Buffer, int]:
        """Read part of a block, or all of it if `size` is None, and return the bytes and the block's length.

        The read is repeated if an upload or compaction moves the block meanwhile.
        """
        for _ in range(3):
            if (located := await self._read(self._locate, block)) is None:
                try:
                    return await super().sample(block, offset, _BOUNDLESS if size is None else size)
                except IntegrityError:
                    if await self._read(self._locate, block) is None:
                        raise
                    continue
            place, (stored, *following) = located
            start, stop = place.offset + offset % max(1, place.length), place.offset + place.length
            try:
                async with self._lease.while_up():
                    if size is None:
                        data = await self._ranges.read_block(stored, start, stop, following)
                    else:
                        stop = min(stop, start + size)
                        data = await self._ranges.read(stored, start, stop)
            except UnreadableError:
                await self._inspection.note_unreadable(stored, block, place)
                self._signal_lost_files()
                continue
            except BucketError:
                if self._lease.outage is None:
                    self._inspection.note_failure(stored.number, start, stop)
                raise
            if len(data) == stop - start:
                return data, place.length
            await self._inspection.check(stored)
            self._signal_lost_files()
        raise BucketError("The bucket has an object at one moment, and not at the next.", WAIT_HINT)

    def _locate(self, block: BlockId) -> tuple[Place, list[StoredObject]] | None:
        """Find a block in the bucket; return None if it is unknown or not uploaded yet.

        Returns the block's position, and a list of the object that contains it and the next few objects, for
        read-ahead.
        """
        if (place := self._reading.index.place(block)) is None:
            return None
        objects = self._table.starting_at(place.segment, 1 + OBJECTS_AHEAD)
        return (place, objects) if objects and objects[0].number == place.segment else None

    async def get_several(self, blocks: Sequence[BlockId], size_max: int) -> dict[BlockId, Buffer]:
        found = await super().get_several(blocks, size_max) if self._spool.spooled else {}

        async def fetch(stretch: tuple[StoredObject, dict[Place, BlockId]]) -> None:
            stored, ids = stretch
            start, stop = min(one.offset for one in ids), max(one.offset + one.length for one in ids)
            if len(data := await self._ranges.read(stored, start, stop)) == stop - start:
                found.update((ids[one], data[one.offset - start : one.offset - start + one.length]) for one in ids)

        with suppress(DiskError):
            async with self._lease.while_up():
                await in_parallel(fetch, await self._read(lambda: [*self._download_runs(blocks, size_max)]), AT_ONCE)
        return take_up_to_size(((block, found[block]) for block in blocks if block in found), size_max)

    def _download_runs(
        self, blocks: Sequence[BlockId], size_max: int
    ) -> Iterator[tuple[StoredObject, dict[Place, BlockId]]]:
        """Group the leading blocks, up to `size_max` bytes, into runs that one ranged request can download.

        Blocks that are not uploaded yet are left out.
        """
        places, ids = self._reading.index.places(blocks), dict[Place, BlockId]()
        for block in filter(places.__contains__, blocks):
            if (size_max := size_max - places[block].length) >= 0:
                ids[places[block]] = block
        for number, some in groupby(sorted(ids, key=lambda one: (one.segment, one.offset)), lambda one: one.segment):
            if stored := self._table.find(number):
                yield from ((stored, {place: ids[place] for place in run}) for run in group_adjacent(some))

    # --- upkeep

    async def compact(self) -> int:
        return await self._object_compaction.step()

    async def scrub(self, position: int, size: int) -> Scrubbed:
        # A read-only store runs no uploader, so it would wait for the spool forever.
        if not position and not self._read_only:
            with suppress(BucketError, NoSpaceError):
                await self._uploader.flush(self._spool.spooled)
        return await self._inspection.scrub(position, size)

    async def quarantine(self, blocks: Sequence[BlockId]) -> None:
        self._inspection.suspects.update(dict.fromkeys(await self._read(self._reading.index.extents, blocks)))
        await super().quarantine(blocks)

    def _unlisted(self) -> dict[int, int]:
        # Losses are detected elsewhere: by the uploader in the spool, and by `compare` in the bucket.
        return {}
