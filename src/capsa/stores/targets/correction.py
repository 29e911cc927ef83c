"""Read objects from a target, verify them with their sidecars, and correct damage in memory. Nothing is written.

A sidecar is an object's parity file. It has a checksum for each fixed-size shard of the object, and parity shards.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping
from contextlib import suppress
from itertools import groupby
from typing import Any, Final, TypeAlias

from msgspec import Struct

from capsa.core.bucket.objects import ObjectName
from capsa.core.targets.layout import parity_path
from capsa.core.targets.sidecars import PARITIES, SHARD_SIZE, Geometry, ShardIndex, decode_object, shards_in
from capsa.errors import CapsaError, FormatError
from capsa.runtime import Lane, Workers, loop_time
from capsa.stores.bucket.base import BucketError, ObjectInfo, UnreadableError, copy_error, timeout_error
from capsa.stores.bucket.requests import Requests
from capsa.stores.targets.directory import AbsentError

Spawn: TypeAlias = Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]]
NoteCorrected: TypeAlias = Callable[[str, Collection[int]], Awaitable[None]]
"""A callback that receives the path of a damaged file that parity has corrected, and its bad sectors' numbers."""
_Found: TypeAlias = tuple[bytes, ObjectInfo] | None

_PIECE_SHARDS: Final = 16
"""The number of shards in one read of a damaged object. Bad sectors come in runs, and each try can take seconds."""
_CACHE_SIZE: Final = 8 * 1024 * 1024
"""The bytes of checksums and patches that one reader keeps. The checksums of 7 GB of objects fit."""
_ENTRY_SIZE: Final = 1024
_LOST_SHARD_SIZE: Final = 64
_CACHE_SECONDS: Final = 600.0
"""The lifetime of a cache entry. After it, a reader notices a sidecar that is new or has become readable again."""

_log = logging.getLogger(__name__)


class _ParityInfo(Struct, frozen=True):
    """The cached parity information of one object: its shard checksums, and its repaired and lost shards."""

    index: ShardIndex | None
    """The shard checksums from the object's sidecar; None if it has no usable sidecar."""
    patches: Mapping[int, bytes] = {}
    """The shards that were recovered. They are not read from the disk again."""
    lost: frozenset[int] = frozenset()
    """The shards that could not be recovered. A reader gets what the disk delivers for them, or its error."""

    @property
    def size(self) -> int:
        """Return about how many bytes of memory this takes."""
        checksums = len(self.index.checksums) if self.index else 0
        return _ENTRY_SIZE + checksums + SHARD_SIZE * len(self.patches) + _LOST_SHARD_SIZE * len(self.lost)


class ExaminedObject(Struct, frozen=True):
    """The result of reading a whole object, and repairing it in memory with its parity."""

    knowledge: _ParityInfo
    data: bytes | None
    """The object's verified content; None if the object is gone, or too damaged for its parity."""
    info: ObjectInfo


class CorrectingReader:
    """Reads a target's objects, and corrects bad sectors with parity. Paths are relative to the target's id folder."""

    def __init__(self, requests: Requests, workers: Workers, spawn: Spawn, note_corrected: NoteCorrected) -> None:
        self._requests = requests
        self._workers = workers
        self._note_corrected = note_corrected
        self._cache = _ParityCache()
        self._index_reads = _SharedJobs[_ParityInfo](spawn)
        self._examinations = _SharedJobs[ExaminedObject](spawn)
        self._examining = asyncio.Lock()
        """Only one object is examined at a time, because that takes three times its size in memory."""

    def forget(self, path: str) -> None:
        """Drop what is known of an object, because the object or its sidecar has changed."""
        self._cache.drop(path)

    async def get(self, path: str, name: ObjectName, start: int, stop: int) -> _Found:
        """Read a byte range that begins within an object, and correct it with parity; None if the object is gone.

        Bytes that parity cannot recover behave as they would without it. In particular, unreadable ones raise
        `UnreadableError`: the store keeps an object whose records such an error hides, and tries it again later.
        """
        # Reading a whole object is how it is verified, so cached corrections must not hide what is on the disk now.
        if start == 0 and stop >= name.size:
            self.forget(path)
        known = self._cache.find(path)
        if known and known.index is None:
            return await self._requests.get(path, start, stop)
        shards = shards_in(start, stop := min(stop, name.size))
        try:
            if (found := await self._read_patched(path, name, shards, known)) is None:
                return None
        except UnreadableError:
            if known and not known.lost.isdisjoint(shards):
                raise
            found = None
        latest = await self._load_parity_info(path, name)
        if latest.index is None:
            return _cut(found, start, stop) or await self._requests.get(path, start, stop)
        if found and latest.lost.issuperset(latest.index.mismatches(shards, found[0])):
            return _cut(found, start, stop)
        # Another task has examined the object during this read, so the read is repeated with its corrections.
        if latest is not known and (latest.patches or latest.lost):
            return await self.get(path, name, start, stop)
        examined = await self.examine(path, name)
        if examined.data is not None:
            return examined.data[start:stop], examined.info
        return _cut(await self._read_patched(path, name, shards, examined.knowledge), start, stop)

    async def _read_patched(self, path: str, name: ObjectName, shards: range, known: _ParityInfo | None) -> _Found:
        """Read a range of an object's fixed-size shards, substituting those that parity has repaired in memory.

        `known` has the repaired shards. Returns the bytes and the object's metadata, or None if the object is gone.
        """
        if known is None or not known.patches:
            return await self._requests.get(path, shards.start * SHARD_SIZE, min(name.size, shards.stop * SHARD_SIZE))
        # A read behind the end touches no sector. It shows that the disk and the file are still there.
        if (behind := await self._requests.get(path, name.size, name.size + 1)) is None:
            return None
        pieces = list[bytes]()
        for is_patched, group in groupby(shards, known.patches.__contains__):
            run = list(group)
            if is_patched:
                pieces += (known.patches[shard] for shard in run)
                continue
            found = await self._read_patched(path, name, range(run[0], run[-1] + 1), None)
            pieces.append(found[0] if found else b"")
            # A short read means that the file ends here.
            if len(pieces[-1]) < len(run) * SHARD_SIZE:
                break
        return b"".join(pieces), behind[1]

    async def _load_parity_info(self, path: str, name: ObjectName) -> _ParityInfo:
        async def read() -> _ParityInfo:
            return self._cache.keep(path, _ParityInfo(await self._read_index(path, name)))

        return self._cache.find(path) or await self._index_reads.run(path, read)

    async def _read_index(self, path: str, name: ObjectName) -> ShardIndex | None:
        geometry = Geometry.of(name)
        for offset in geometry.index_offsets:
            try:
                if (found := await self._requests.get(parity_path(path), offset, offset + geometry.index_size)) is None:
                    break
                return ShardIndex.parse(name, found[0])
            except FormatError, UnreadableError:
                continue
            except AbsentError:
                raise
            # A failed request for the sidecar must not fail the read of its object.
            except BucketError:
                break
        return None

    async def examine(self, path: str, name: ObjectName) -> ExaminedObject:
        """Read and decode a whole object, and report its corrections. This goes on if the caller is cancelled."""
        return await self._examinations.run(path, lambda: self._examine(path, name))

    async def _examine(self, path: str, name: ObjectName) -> ExaminedObject:
        async with self._examining:
            index = (await self._load_parity_info(path, name)).index
            survey = _ShardReader(self._requests, path, name, index)
            await survey.read()
            if survey.is_gone:
                return ExaminedObject(_ParityInfo(index), None, survey.info)
            decoded = await self._workers.run(Lane.PARALLEL, decode_object, name, survey.intact, survey.wrong)
        lost = frozenset(shards_in(0, name.size)).difference(survey.intact, decoded.patches)
        if decoded.patches:
            _log.warning("parity has corrected damage in %s", path)
            await self._note_corrected(path, survey.bad_sectors(decoded.patches))
        knowledge = self._cache.keep(path, _ParityInfo(index, decoded.patches, lost))
        return ExaminedObject(knowledge, decoded.data, survey.info)

    def has_met_mismatch(self, path: str) -> bool:
        """Whether a recent read has found that an object does not match the checksums in its parity file."""
        known = self._cache.find(path)
        return known is not None and bool(known.patches or known.lost)


def _cut(found: _Found, start: int, stop: int) -> _Found:
    """Trim the result of reading whole shards to the bytes from `start` to `stop` of the object."""
    skipped = start % SHARD_SIZE
    return found and (found[0][skipped : skipped + stop - start], found[1])


class _ShardReader:
    """Reads the data and parity shards that repairing one object needs, and touches bad sectors as rarely as it can."""

    def __init__(self, requests: Requests, path: str, name: ObjectName, index: ShardIndex | None) -> None:
        self._requests = requests
        self._path = path
        self._size = name.size
        self._geometry = Geometry.of(name)
        self._index = index
        self._untried = set[int]()
        """The shards that were part of a failed read, and were not read one by one yet. Most are usually readable."""
        self._has_parity = index is not None
        self.intact: dict[int, bytes] = {}
        self.wrong: dict[int, bytes] = {}
        """The shards that were read, but do not match their checksums."""
        self.info = ObjectInfo(path, name.size, "")
        self.is_gone = False

    async def read(self) -> None:
        geometry = self._geometry
        # Without parity, nothing could replace a bad sector, so there is no point in locating it.
        if not self._has_parity:
            await self._read(range(geometry.data_shards))
            return
        await self._read_in_pieces(range(geometry.data_shards))
        if self.is_gone or len(self.intact) == geometry.data_shards:
            return
        await self._read_in_pieces(geometry.parity_shards)
        for column in range(geometry.columns):
            lacking = {shard for shard in geometry.shards_of(column) if shard not in self.intact}
            # Single sectors are tried only while the column lacks too many, and can still be saved.
            while len(lacking - self._untried) <= PARITIES < len(lacking):
                self._untried.remove(shard := min(lacking & self._untried))
                await self._read(range(shard, shard + 1))
                if shard in self.intact:
                    lacking.remove(shard)

    async def _read_in_pieces(self, shards: range) -> None:
        for at in range(0, len(shards), _PIECE_SHARDS):
            await self._read(shards[at : at + _PIECE_SHARDS])

    async def _read(self, shards: range) -> None:
        start = self._geometry.offset_of(shards.start)
        read = self._read_object if shards.start < self._geometry.data_shards else self._read_sidecar
        try:
            data = await read(start, start + len(shards) * SHARD_SIZE)
        except UnreadableError:
            self._untried.update(shards if len(shards) > 1 else ())
            return
        wrong = self._index.mismatches(shards, data) if self._index else []
        for shard, at in zip(shards, range(0, len(data), SHARD_SIZE), strict=False):
            content = data[at : at + SHARD_SIZE]
            (self.wrong if shard in wrong else self.intact)[shard] = content

    async def _read_object(self, start: int, stop: int) -> bytes:
        found = None if self.is_gone else await self._requests.get(self._path, start, min(stop, self._size))
        self.is_gone = found is None
        if found and (found[0] or not start):
            self.info = found[1]
        return found[0] if found else b""

    async def _read_sidecar(self, start: int, stop: int) -> bytes:
        found = await self._requests.get(parity_path(self._path), start, stop)
        return found[0] if found else b""

    def bad_sectors(self, recovered: Collection[int]) -> list[int]:
        """Return the recovered shards that are to be reported as bad sectors.

        A failed read of several shards counts as only one bad sector, unless its shards were also tried one by one.
        """
        bad = list[int]()
        for _, group in groupby(sorted(recovered), lambda shard: shard // _PIECE_SHARDS):
            piece = list(group)
            bad += [shard for shard in piece if shard not in self._untried] or piece[:1]
        return bad


class _ParityCache:
    """A size-limited LRU cache of the parity information of objects, by their paths."""

    def __init__(self) -> None:
        self._entries = OrderedDict[str, tuple[_ParityInfo, float]]()
        """Maps each object's path to its parity information, and to the event loop's time at which that expires."""
        self._size = 0

    def find(self, path: str) -> _ParityInfo | None:
        if (entry := self._entries.get(path)) is None or entry[1] < loop_time():
            return None
        self._entries.move_to_end(path)
        return entry[0]

    def keep(self, path: str, knowledge: _ParityInfo) -> _ParityInfo:
        self.drop(path)
        while self._entries and self._size + knowledge.size > _CACHE_SIZE:
            self.drop(next(iter(self._entries)))
        self._entries[path] = knowledge, loop_time() + _CACHE_SECONDS
        self._size += knowledge.size
        return knowledge

    def drop(self, path: str) -> None:
        with suppress(KeyError):
            self._size -= self._entries.pop(path)[0].size


class _SharedJobs[V]:
    """Runs at most one job for each path. All callers share its outcome, and it continues if they are cancelled.

    Otherwise, a read whose timeout is shorter than the delay of an object's bad sectors could never succeed.
    """

    def __init__(self, spawn: Spawn) -> None:
        self._spawn = spawn
        self._running: dict[str, tuple[asyncio.Task[None], list[V | CapsaError]]] = {}

    async def run(self, path: str, job: Callable[[], Awaitable[V]]) -> V:
        if path not in self._running:
            outcomes: list[V | CapsaError] = []
            self._running[path] = self._spawn(self._complete(path, job, outcomes)), outcomes
        task, outcomes = self._running[path]
        await asyncio.wait([task])
        # A job without an outcome was cancelled, which means that the node is stopping.
        outcome = outcomes[0] if outcomes else timeout_error()
        if isinstance(outcome, CapsaError):
            raise copy_error(outcome)
        return outcome

    async def _complete(self, path: str, job: Callable[[], Awaitable[V]], outcomes: list[V | CapsaError]) -> None:
        try:
            outcomes.append(await job())
        except CapsaError as error:
            outcomes.append(error)
        finally:
            del self._running[path]
