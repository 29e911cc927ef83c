"""Apply the lifecycle rules of all buckets.

Every server does so by itself, so none depends on another. Each removal is decided again in its commit, which makes it
harmless that two servers find the same object, or that a program changes an object or the rules meanwhile.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec
from blake3 import blake3

from capsa.api.home.connection import CommandContext
from capsa.api.lifecycle.marks import mark_day
from capsa.api.snapshots.notes import StateFiles
from capsa.api.view.guard import BackedUpFolders, CatalogContext
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.lifecycle import find_buckets_with_rules, read_timeline
from capsa.client.commit.changes import UNPLACED, Change, ChangeSet
from capsa.client.commit.recorder import CatalogTransaction
from capsa.client.uploads.blocks import free_blocks
from capsa.client.uploads.notes import adding, end_note, read_beginnings
from capsa.core.batches import batched
from capsa.core.catalog.labels import FolderRules
from capsa.core.catalog.removals import Marker
from capsa.core.catalog.scan import PathRange
from capsa.core.control.lifecycle import CheckExpiry
from capsa.core.encoding import encode
from capsa.core.files.exact_names import stored_form
from capsa.core.files.names import SEPARATOR
from capsa.core.ids import CLAIM_ID_SIZE
from capsa.core.lifecycle.ages import next_midnight
from capsa.core.lifecycle.expiry import NEVER, Lifecycle
from capsa.core.lifecycle.index import DueIndex, key_of, list_leaves, paths_in
from capsa.core.text.quantities import count_of
from capsa.core.uploads import paths_of_unexpired
from capsa.errors import ChangedError
from capsa.runtime import Lane
from capsa.suppression import log_suppressed

_INDEXES: Final = "lifecycle"
_PATHS_PER_COMMIT: Final = 250
"""How many objects one commit expires. The writes of programs wait for that commit."""
_log = logging.getLogger(__name__)


async def apply_rules(connection: CommandContext) -> float:
    """Expire what is due in all buckets. Return the Unix time of the next work, unless the catalog changes earlier.

    Raises `CapsaError` without a quorum, or while a part of the catalog is unreadable.
    """
    contents = await connection.contents()
    if not (buckets := await find_buckets_with_rules(contents)):
        return NEVER
    contents.check_whole("Nothing can expire now")
    # The time is read after the catalog, so that the day mark claims nothing that had not happened yet.
    time = await connection.link.ask(CheckExpiry())
    if not time.is_responsible:
        return next_midnight(time.earliest)
    if time.is_disputed:
        _log.warning("this host applies no lifecycle rules, because the other computers do not confirm its clock")
        return 0
    await mark_day(connection, contents, time)
    timeline = await read_timeline(await connection.contents(), time.earliest)
    now = time.earliest if time.is_confirmed else timeline.proven_time()
    indexes, next_due = await connection.workers.run(Lane.READ, _load_indexes, connection), NEVER
    before, names = dict(indexes), set[bytes]()
    try:
        for path, settings in buckets.items():
            names.add(name := _keyed_hash(connection, (path,)))
            with suppress(ChangedError):
                bucket = _BucketPass(connection, path, settings, time.earliest, now)
                indexes[name] = await bucket.run(indexes.get(name, DueIndex()))
            next_due = min(next_due, indexes.get(name, DueIndex()).due)
        indexes = {name: index for name, index in indexes.items() if name in names}
    finally:
        if indexes != before:
            data = msgspec.msgpack.encode(indexes)
            await connection.workers.run(Lane.DISK, StateFiles(connection.home.root).write, _INDEXES, data)
    if time.is_confirmed or next_due <= now:
        return min(next_due, next_midnight(time.earliest))
    return timeline.next_proof()


def _load_indexes(connection: CommandContext) -> dict[bytes, DueIndex]:
    try:
        return msgspec.msgpack.decode(StateFiles(connection.home.root).read(_INDEXES), type=dict[bytes, DueIndex])
    except (ValueError, RecursionError) as error:
        log_suppressed(error, reason="Without the index, the pass reads each bucket once.")
        return {}


def _keyed_hash(connection: CommandContext, values: tuple[object, ...]) -> bytes:
    return blake3(b"capsa/1 lifecycle index" + encode(values), key=connection.keys.convergence).digest()


class _BucketPass:
    """One pass over one bucket. Its methods raise `ChangedError` if the settings or the backups change meanwhile."""

    def __init__(
        self, connection: CommandContext, path: str, settings: FolderRules, clock_time: float, now: float
    ) -> None:
        """Prepare the pass. `clock_time` is the current Unix time, and objects expire if they are due by `now`.

        `now` is earlier than `clock_time` on a computer whose clock no other computer confirms.
        """
        self._connection = connection
        self._recorder = connection.files().recorder
        self._path = path
        self._settings = settings
        self._clock_time = clock_time
        self._now = now
        self._backups = BackedUpFolders(connection.home.root)
        self._backed_up = frozenset[str]()

    async def run(self, index: DueIndex) -> DueIndex:
        """Expire what is due, and return the new index. Changed objects are examined only once a day."""
        contents = await self._connection.contents()
        self._backed_up = await self._find_backed_up(contents)
        inputs = _keyed_hash(self._connection, (self._settings, sorted(self._backed_up)))
        day = next_midnight(self._clock_time)
        # Times that were computed while the clock was ahead are too late.
        if index.inputs != inputs or index.day > day:
            index = DueIndex()
        if index.day == day and index.due > self._now:
            return index
        pages = await self._expire_objects(contents, index.pages)
        return DueIndex(inputs, day, min([await self._abort_uploads(), *pages.values()]), pages)

    async def _lifecycle_for(self, contents: CurrentContents) -> Lifecycle:
        # The marks are read again, because other catalogs may have arrived or been merged since the pass began.
        return Lifecycle(self._settings, await read_timeline(contents, self._clock_time), self._backed_up)

    async def _find_backed_up(self, contents: CurrentContents) -> frozenset[str]:
        folders = await self._backups.find(CatalogContext(self._connection, contents))
        return frozenset(one for one in folders if one.partition(SEPARATOR)[0] == self._path)

    async def _expire_objects(self, contents: CurrentContents, known: dict[bytes, int]) -> dict[bytes, int]:
        """Examine the paths in the pages that are new or due, and return when each page of the bucket is next due.

        A page in which something has expired stays due, so the next pass finds what that removal has made due.
        """
        lifecycle = await self._lifecycle_for(contents)
        inside = PathRange.under(self._path + SEPARATOR)
        pages: dict[bytes, int] = {}
        due: dict[str, None] = {}
        times: dict[str, int] = {}
        for root in filter(None, contents.roots.values()):
            for leaf in await contents.drive(list_leaves(root, inside)):
                if (time := known.get(key := key_of(leaf), 0)) <= self._now:
                    paths = await contents.drive(paths_in(leaf, inside))
                    # A long history fills many consecutive pages, and is examined only for the first of them.
                    views = await contents.look_up_all(path for path in paths if path not in times)
                    examined = {path: lifecycle.next_change(view) for path, view in views.items()}
                    due |= {path: None for path, time in examined.items() if time <= self._now}
                    times = {path: examined[path] if path in examined else times[path] for path in paths}
                    time = min(times.values(), default=NEVER)
                pages[key] = time
                if len(due) >= _PATHS_PER_COMMIT:
                    await self._expire([*due])
                    due.clear()
        await self._expire([*due])
        return pages

    async def _expire(self, paths: Sequence[str]) -> None:
        async def commit(some: Sequence[str], transaction: CatalogTransaction) -> int:
            decide = (await self._lifecycle_for(transaction.before)).decide
            changes = [Change(path, partial(decide, now=self._now, marker=self._new_marker(path))) for path in some]
            return await self._commit(changes, transaction)

        for some in batched(paths, _PATHS_PER_COMMIT):
            if count := await self._recorder.transact(partial(commit, some)):
                _log.info("lifecycle rules have expired versions of %s", count_of(count, "object"))

    def _new_marker(self, path: str) -> Marker:
        identifier = self._connection.entropy.take(CLAIM_ID_SIZE)
        return Marker(path, UNPLACED, 0, identifier, int(self._connection.clock.now() * 1e9))

    async def _abort_uploads(self) -> int:
        """Abort the bucket's uploads that are due, and return the Unix time at which the next one is."""
        if not any(rule.is_enabled and rule.upload_days for rule in self._settings.lifecycle):
            return NEVER
        contents = await self._connection.contents()
        lifecycle = await self._lifecycle_for(contents)
        begun = await read_beginnings(contents, paths_of_unexpired(self._now))
        times = {
            upload.claim: deadline.time
            for upload, note in begun
            if stored_form(upload.name).partition(SEPARATOR)[0] == self._path
            and (deadline := lifecycle.abort_of(upload, note)) is not None
        }
        for claims in batched([claim for claim, time in times.items() if time <= self._now], _PATHS_PER_COMMIT):
            await self._recorder.transact(partial(self._commit, [adding(end_note(claim)) for claim in claims]))
            # An upload whose end was refused has ended otherwise, and a completed one has its own claim on its blocks.
            await free_blocks(self._recorder, claims)
        return min((time for time in times.values() if time > self._now), default=NEVER)

    async def _commit(self, changes: Sequence[Change], transaction: CatalogTransaction) -> int:
        """Commit those changes that are not refused, and return how many paths have lost or hidden a version."""
        before = transaction.before
        before.check_whole("Nothing can expire now")
        settings = await CatalogContext(self._connection, before).rules_of(self._path)
        if settings != self._settings or await self._find_backed_up(before) != self._backed_up:
            raise ChangedError(f"The rules or the backups of {self._path} were changed meanwhile.")
        commit = ChangeSet(self._recorder, changes)
        changed = await commit.add_accepted_to(transaction)
        for error in commit.refused.values():
            log_suppressed(error, reason="The next pass examines the object again.")
        await transaction.publish()
        return sum(bool(one.edit.ended or one.edit.marker) for one in changed.values())
