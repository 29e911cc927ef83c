"""A `Bucket` that protects a target against bad sectors, with a parity sidecar per object and a spare copy per state.

Sidecars and spare states are together called parity files. They never fail a write, and they are deleted when the
target needs their space. `correction` reads with sidecars, and `states` with spare states.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, Callable, Collection, Sequence
from contextlib import aclosing, suppress
from typing import Final

from msgspec import Struct, field

from capsa.core.bucket.objects import is_intact_object
from capsa.core.targets.layout import (
    SIDECARS,
    SPARES,
    parity_path,
    parse_object_path,
    parse_state_name,
    prefix_of,
    protected_path,
)
from capsa.core.targets.sidecars import encode_sidecar
from capsa.core.targets.state import STATE_SIZE_MAX
from capsa.errors import NoSpaceError
from capsa.runtime import Clock, Entropy, Lane, Workers, loop_time
from capsa.stores.bucket.base import Bucket, BucketError, BucketRefusedError, ObjectInfo, UnreadableError
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.correction import CorrectingReader, NoteCorrected, Spawn
from capsa.stores.targets.directory import FolderFullError
from capsa.stores.targets.states import list_unauthenticated_prefixes
from capsa.suppression import log_suppressed

_PARITY_SECONDS: Final = 5.0
"""How much longer writing a parity file may take than its original. `Requests` gives small requests six seconds."""

_log = logging.getLogger(__name__)


class ParityContext(Struct):
    """The dependencies and the state that all `ParityBucket`s of one target share."""

    workers: Workers
    clock: Clock
    entropy: Entropy
    spawn: Spawn
    """Starts a task that may outlive its caller."""
    is_on: Callable[[], bool]
    """Returns whether parity files are written. Existing ones are used and deleted in any case."""
    note_corrected: NoteCorrected
    unrepaired: Callable[[], Collection[str]]
    """Returns the paths of the damaged files that parity has corrected, and that were not rewritten yet."""
    lacks_space: bool = False
    """Whether a parity file was left out or deleted because the target was full."""
    space: asyncio.Lock = field(default_factory=asyncio.Lock)
    """The lock for writing or deleting parity files, so that none takes the space that was just freed for a backup."""


class ParityBucket:
    """A `Bucket` wrapper that writes a parity file for each object and state of a target, and corrects reads.

    It wraps the bucket for the folder that is named after the target's id.
    """

    drive_seconds = 86400.0
    """The timeout for a read. It is practically unlimited, since each of the underlying requests has its own."""

    def __init__(self, bucket: Bucket, context: ParityContext) -> None:
        self.location = bucket.location
        self.page_size = bucket.page_size
        self.billed_days_min = bucket.billed_days_min
        self.context = context
        self.plain = Requests(bucket, context.clock, context.entropy)
        """Direct access to the files as they are on the disk, without error correction."""
        self.reader = CorrectingReader(self.plain, context.workers, context.spawn, context.note_corrected)
        self._bucket = bucket
        self._suspects = set[str]()
        """The paths of the files that keep their parity on a full disk, because a read did not find them intact."""

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        parity = await self.encode_parity(name, pieces) if self.context.is_on() else None
        began = loop_time()
        try:
            etag = await self._bucket.put(name, pieces)
        # Deleting parity files would not help, because they are in other folders.
        except FolderFullError:
            raise
        except NoSpaceError:
            etag = await self._put_in_place_of_parity(name, pieces)
        if parity:
            await self._put_parity(name, parity, _PARITY_SECONDS + loop_time() - began)
        self.reader.forget(name)
        return etag

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        if (parsed := parse_object_path(name)) and start < parsed.size:
            return await self.reader.get(name, parsed, start, stop)
        return await self.plain.get(name, start, stop)

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        return await self._bucket.page(folder, after)

    async def delete(self, name: str) -> None:
        await self._bucket.delete(name)
        self.reader.forget(name)
        if parse_object_path(name) or parse_state_name(name):
            # If this fails, garbage collection deletes the orphaned parity file later.
            with suppress(BucketError, TimeoutError):
                async with asyncio.timeout(_PARITY_SECONDS):
                    await self._bucket.delete(parity_path(name))

    async def encode_parity(self, name: str, pieces: Sequence[bytes]) -> Sequence[bytes] | None:
        """Return the pieces of the parity file for a file with this content; None if it gets none."""
        if (parsed := parse_object_path(name)) and parsed.size == sum(map(len, pieces)):
            return await self.context.workers.run(Lane.PARALLEL, encode_sidecar, parsed, pieces)
        return pieces if parse_state_name(name) else None

    async def _put_parity(self, name: str, pieces: Sequence[bytes], seconds: float) -> None:
        try:
            async with asyncio.timeout(seconds), self.context.space:
                await self._bucket.put(parity_path(name), pieces)
        except NoSpaceError:
            self.context.lacks_space = True
        except (BucketError, TimeoutError) as error:
            _log.info("the parity of %s is postponed: %s", name, str(error) or "the target is slow")
            log_suppressed(error, reason="The file is on the target, and a later update adds its parity.")

    async def _put_in_place_of_parity(self, name: str, pieces: Sequence[bytes]) -> str:
        """Delete parity files until a file fits. Raises `NoSpaceError` if it does not fit without any of them."""
        async with self.context.space, aclosing(self._dispensable(prefix_of(name))) as dispensable:
            wanted, freed = sum(map(len, pieces)), 0
            async for one in dispensable:
                # A deletion may be refused because the file belongs to another computer's account.
                with suppress(BucketRefusedError):
                    await self._bucket.delete(one.name)
                    self.context.lacks_space, freed = True, freed + one.size
                if freed >= wanted:
                    with suppress(NoSpaceError):
                        return await self._bucket.put(name, pieces)
                    # Doubling keeps the attempts few, even if file system snapshots keep the deleted files' space.
                    wanted = 2 * freed + 1
            return await self._bucket.put(name, pieces)

    async def _dispensable(self, own: str | None) -> AsyncGenerator[ObjectInfo]:
        """Yield the parity files that may be deleted to free space, in the order in which to delete them.

        The sidecars below the writer's prefix `own` come first, then those of other computers, and then the spare
        states.

        The parity of a damaged file stays, because it has the only copy of the damaged bytes.
        """
        prefixes = dict.fromkeys(filter(None, (own, *await list_unauthenticated_prefixes(self.plain))))
        for folder in (*(f"{prefix}/{SIDECARS}" for prefix in prefixes), SPARES):
            page = list[ObjectInfo]()
            with suppress(BucketRefusedError):
                while page := await self.plain.page(folder, page):
                    for one in page:
                        path = protected_path(one.name)
                        if path and prefix_of(path) and not await self._needs_parity(path):
                            yield one

    async def _needs_parity(self, path: str) -> bool:
        """Whether a file on the target may be damaged, so that its parity file must not be deleted to free space."""
        if path in self._suspects or path in self.context.unrepaired():
            return True
        # A bad sector can block the read until the put times out. The put's next attempt must then skip this file.
        self._suspects.add(path)
        if not await self._is_damaged(path):
            self._suspects.remove(path)
        return path in self._suspects

    async def _is_damaged(self, path: str) -> bool:
        """Read a whole object or state, and return whether it is damaged or disagrees with its parity file."""
        try:
            if name := parse_object_path(path):
                if (found := await self.reader.get(path, name, 0, name.size)) is None:
                    return False
                if self.reader.has_met_mismatch(path):
                    return True
                # The reader checks nothing if the sidecar cannot be read at the moment.
                return not await self.context.workers.run(Lane.PARALLEL, is_intact_object, name, found[0])
            state, spare = [await self.plain.get(one, 0, STATE_SIZE_MAX) for one in (path, parity_path(path))]
        except UnreadableError:
            return True
        return state is not None and spare is not None and state[0] != spare[0]
