"""Maintain error correction on a backup target: repair damaged files, verify parity files, and add missing ones.

An object is rewritten, or gets a parity file (sidecar), only from bytes that have passed its own hashes, and a state
file only from bytes that have been authenticated. Otherwise one faulty read could become permanent.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Final

from capsa.core.bucket.objects import ObjectName
from capsa.core.targets.layout import (
    RESERVE,
    SIDECARS,
    SPARES,
    StateName,
    parity_path,
    parse_state_name,
    prefix_of,
    protected_path,
)
from capsa.core.targets.sidecars import SHARD_SIZE, Geometry, is_intact_sidecar, shards_in
from capsa.errors import NoSpaceError
from capsa.node.targets.connection import TargetConnection
from capsa.node.targets.parity_records import ParityRecords
from capsa.stores.bucket.base import BucketError, BucketRefusedError, UnreadableError
from capsa.stores.targets.contents import list_sizes
from capsa.stores.targets.directory import AbsentError
from capsa.stores.targets.parity import ParityBucket
from capsa.stores.targets.reserve import fill_reserve, free_reserve
from capsa.stores.targets.states import States
from capsa.stores.targets.store import TargetStore
from capsa.suppression import log_suppressed

_CATCH_UP_SIZE: Final = 64 * 1024 * 1024
"""The most bytes that an update reads to add missing parity files, for example after an interruption."""

_log = logging.getLogger(__name__)


class ParityUpkeep:
    """Verifies, repairs and adds parity for this computer's files on a target. Callers hold the target's write lock.

    No method fails for a full target or a failed request. What is left undone stays in the `ParityRecords`.
    """

    def __init__(
        self, target: str, records: ParityRecords, bucket: ParityBucket, store: TargetStore, states: States
    ) -> None:
        self._target = target
        self._records = records
        self._bucket = bucket
        self._plain = bucket.plain
        self._context = bucket.context
        self._store = store
        self._states = states
        self._prefix = states.prefix
        self._is_full = False
        """Whether the target had no space for a parity file. No more objects are then read just to compute parity."""

    @staticmethod
    def of(connection: TargetConnection, store: TargetStore, states: States) -> ParityUpkeep | None:
        """Create the maintainer of parity files for a target being written; None if its kind has no parity."""
        bucket = connection.parity_bucket(states.prefix)
        return (
            ParityUpkeep(connection.id, connection.parity, bucket, store, states)
            if connection.parity and bucket
            else None
        )

    async def rewrite_corrected(self) -> None:
        """Rewrite this computer's damaged files on a target, which reads have so far only corrected in memory.

        This includes the damage that an earlier process found.
        """
        await self._records.note_prefix(self._target, self._prefix)
        damaged = [path for path in self._context.unrepaired() if prefix_of(path) == self._prefix]
        objects = await self._objects() if damaged else {}
        with _postponing():
            for path in dict.fromkeys(protected_path(one) or one for one in damaged):
                if state := parse_state_name(path):
                    await self._repair_state(state)
                elif path in objects:
                    await self._repair_object(path, objects[path])
                else:
                    await self._note_settled(path, parity_path(path))

    async def verify_objects(self, position: int, following: int) -> None:
        """Verify the parity files of the objects that a scrub has just read, and add any that are missing.

        `position` and `following` are the scrub's cursor before and after its step. The scrub has compared the objects
        with the checksums in their parity files, so only the parity files are left to read.
        """
        with _postponing():
            for path, name in (await self._objects(position, following)).items():
                if self._bucket.reader.has_met_mismatch(path) or await self._needs_sidecar(path, name):
                    await self._repair_object(path, name)

    async def verify_states(self) -> None:
        """Compare each state file (manifest) on a backup target with its spare copy.

        Whichever of the two is damaged, stale or missing is rewritten.
        """
        with _postponing():
            async for name, _ in self._states.oldest_first():
                await self._repair_state(name)

    async def complete(self, newest: StateName | None = None) -> None:
        """Add missing parity files after a backup target's update, and record how many objects remain unprotected.

        Parity is added only if that requires little reading. `newest` names the target's newest state file (its
        manifest), which is protected by a spare copy instead.
        """
        with _postponing():
            missing = await self.count_missing()
            if not self._context.is_on():
                return
            if newest and parity_path(str(newest)) not in await list_sizes(self._plain, SPARES):
                await self._repair_state(newest)
            if missing and sum(name.size for name in missing.values()) <= _CATCH_UP_SIZE:
                for path, name in missing.items():
                    if not self._is_full:
                        await self._repair_object(path, name)
                await self.count_missing()

    async def count_missing(self) -> Mapping[str, ObjectName]:
        """Record and return the objects that still need a parity file. Unlike other methods, raises `BucketError`."""
        sizes, beyond_repair = dict[str, int](), self._records.beyond_repair(self._target)
        with _skipping_refused():
            sizes = await list_sizes(self._plain, f"{self._prefix}/{SIDECARS}")
        missing = {
            path: name
            for path, name in (await self._objects()).items()
            if sizes.get(parity_path(path)) != Geometry.of(name).sidecar_size and path not in beyond_repair
        }
        lacks_space = self._context.lacks_space or self._records.status(self._target).lacks_space
        self._context.lacks_space = False
        await self._records.note_unprotected(self._target, len(missing), lacks_space=lacks_space)
        await self._records.note_size(self._target, sum(sizes.values()))
        return missing

    async def _objects(self, position: int = 0, following: int = 0) -> dict[str, ObjectName]:
        return {f"{self._prefix}/{name}": name for name in await self._store.object_names(position, following)}

    async def _needs_sidecar(self, path: str, name: ObjectName) -> bool:
        if not self._context.is_on():
            return False
        if (stored := await self._read_parity(path, Geometry.of(name).sidecar_size)) is None:
            return not self._is_full
        return not is_intact_sidecar(name, stored)

    async def _repair_object(self, path: str, name: ObjectName) -> None:
        with _skipping_refused():
            self._bucket.reader.forget(path)
            examined = await self._bucket.reader.examine(path, name)
            if examined.data is not None:
                await self._repair_file(path, examined.data)
                self._bucket.reader.forget(path)
            else:
                # The object cannot be rewritten, so the blocks that are readable only through its parity move to a new
                # object.
                recovered = examined.knowledge.patches.keys()
                await self._store.check_object(
                    name, lambda one: not recovered.isdisjoint(shards_in(one.offset, one.stop))
                )
                await self._note_settled(path, parity_path(path))
            await self._records.note_examined(self._target, path, is_beyond_repair=examined.data is None)

    async def _repair_state(self, name: StateName) -> None:
        with _skipping_refused():
            if (sealed := await self._states.read_sealed(name)) is None:
                await self._note_settled(str(name), parity_path(str(name)))
                return
            if name in self._states.corrected:
                await self._context.note_corrected(str(name), [0])
            await self._repair_file(str(name), sealed)

    async def _repair_file(self, path: str, data: bytes) -> None:
        """Repair a file on a backup target and its parity file, given the file's correct content.

        The file is rewritten if a read found damage in it, and the parity file if it is wrong or missing.
        """
        if path in self._context.unrepaired():
            await self._replace(path, [data])
            await self._note_settled(path)
        if self._context.is_on() and (pieces := await self._bucket.encode_parity(path, [data])):
            parity = b"".join(pieces)
            if (stored := await self._read_parity(path, len(parity))) is None:
                await self._add_parity(path, pieces)
            elif stored != parity:
                await self._context.note_corrected(parity_path(path), _find_rot(stored, parity))
                await self._replace(parity_path(path), pieces)
        await self._note_settled(parity_path(path))

    async def _read_parity(self, path: str, size: int) -> bytes | None:
        """Return the parity file of a file, up to one byte more than its right size; no bytes if it is unreadable."""
        found = None
        with _skipping_refused():
            try:
                found = await self._plain.get(parity_path(path), 0, size + 1)
            except UnreadableError:
                await self._context.note_corrected(parity_path(path), [0])
                return b""
        return found[0] if found else None

    async def _add_parity(self, path: str, pieces: Sequence[bytes]) -> None:
        try:
            await self._store.hold()
            async with self._context.space:
                await self._put(parity_path(path), pieces)
        except NoSpaceError:
            self._is_full = self._context.lacks_space = True

    async def _replace(self, path: str, pieces: Sequence[bytes]) -> None:
        """Replace a file, which for a moment needs space for both versions.

        On a full target, that space is borrowed from the reserve, and not from the parity of a disk with bad sectors.
        """
        await self._store.hold()
        try:
            await self._put(path, pieces)
        except NoSpaceError:
            reserved = await list_sizes(self._plain, f"{self._prefix}/{RESERVE}")
            await free_reserve(self._plain, self._prefix)
            try:
                await self._put(path, pieces)
            except NoSpaceError:
                await fill_reserve(self._plain, self._prefix, sum(reserved.values()))
                raise
            await fill_reserve(self._plain, self._prefix, sum(reserved.values()))

    async def _put(self, path: str, pieces: Sequence[bytes]) -> None:
        await self._plain.put(path, pieces)

    async def _note_settled(self, *paths: str) -> None:
        await self._records.note_rewritten(self._target, paths)


def _find_rot(stored: bytes, right: bytes) -> list[int]:
    """Return the corrupt sectors of a parity file. If all differ, it may just be outdated, so none are returned."""
    sectors = {at // SHARD_SIZE: slice(at, at + SHARD_SIZE) for at in range(0, len(right), SHARD_SIZE)}
    wrong = [number for number, sector in sectors.items() if stored[sector] != right[sector]]
    return wrong if len(wrong) < len(sectors) else []


@contextmanager
def _skipping_refused() -> Iterator[None]:
    """Go on with the next file if the target refuses one. After other errors, each further file could take minutes."""
    try:
        yield
    except AbsentError:
        raise
    except BucketRefusedError as error:
        _log.info("the upkeep of parity skips a file: %s", error.message)


@contextmanager
def _postponing() -> Iterator[None]:
    try:
        yield
    except (BucketError, NoSpaceError) as error:
        _log.info("the upkeep of parity is postponed: %s", error.message)
        log_suppressed(error, reason="A later update adds or repairs the parity.")
