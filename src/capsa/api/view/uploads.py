"""S3 multipart uploads. Each part is encrypted as it arrives, so completion only writes tree pages and claims.

The data directory's `uploads` folder has a subfolder for each upload, with encrypted records of the upload and its
parts, so that uploads survive a restart. An upload's id is the id of the claim under which its blocks wait, and begins
with the upload's start time.
"""

from __future__ import annotations

import asyncio
import re
import shutil
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from blake3 import blake3
from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.view.objects import Condition, ObjectView
from capsa.client.encode.intake import Content, Destination, Observer
from capsa.client.files.media import HEAD_SIZE
from capsa.core.access import DeniedError, Right
from capsa.core.batches import BATCH_MAX, batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import Checksum, Labels, Tags
from capsa.core.encryption import padme
from capsa.core.files.chunks import open_chunk
from capsa.core.files.exact_names import path_of_name, stored_form
from capsa.core.files.pages import CHUNK_SIZE, INLINE_SIZE_MAX, BlockRef
from capsa.core.files.uploads import NONCE_SIZE, PartRecord, UploadRecord, open_record, seal_record
from capsa.core.ids import CLAIM_ID_SIZE, Buffer, ClaimId
from capsa.errors import BusyError, CapsaError, IntegrityError, NotFoundError, from_os_error
from capsa.platform.durable_files import remove_file, sync_folder
from capsa.runtime import Lane, in_parallel
from capsa.stores.ownership import make_folder, write_file
from capsa.suppression import suppress_and_log

FOLDER: Final = "uploads"
LIFETIME_SECONDS: Final = 6 * 86400
"""The time after which an unfinished multipart upload expires. Nodes keep unclaimed blocks for one day longer."""
UPLOADS_MAX: Final = 10_000
_RECORD: Final = "upload"
_TIME_SIZE: Final = 5
_ID: Final = re.compile(f"[0-9a-f]{{{2 * CLAIM_ID_SIZE}}}")
_HASHED_AT_ONCE: Final = 256 * 1024 * 1024
"""The bytes of a multipart upload after which one request stops advancing the whole file's hash, and returns."""
_SWEEP_SECONDS: Final = 60


class NoUploadError(NotFoundError):
    """An upload was never begun, is over, or has expired."""

    def __init__(self) -> None:
        super().__init__("There is no such upload: it has finished or expired.", "Begin it again.")


class Upload(Struct, frozen=True):
    """A multipart upload that a client has begun, and has neither completed nor aborted."""

    id: str
    record: UploadRecord

    @property
    def begun(self) -> int:
        """Return the Unix time at which the upload began."""
        return _begun(self.id)

    @property
    def claim(self) -> ClaimId:
        return ClaimId(bytes.fromhex(self.id))


@dataclass
class _RunningHash:
    """The running BLAKE3 hash of a multipart upload, which must process the parts in order."""

    turn: asyncio.Lock = field(default_factory=asyncio.Lock)
    hasher: blake3 = field(default_factory=blake3)
    hashed: list[bytes] = field(default_factory=list)
    """A fingerprint of each part hashed so far, which reveals whether the part was replaced later."""
    head: bytes = b""


class Uploads:
    """This computer's unfinished multipart uploads. Each belongs to the access key that began it."""

    def __init__(self, root: Path) -> None:
        self._folder = root / FOLDER
        self._progress: dict[str, _RunningHash] = {}
        self._swept = 0.0
        self._count = 0

    async def begin(
        self,
        view: ObjectView,
        name: str,
        headers: tuple[tuple[str, str], ...],
        retain_until: int,
        sums: Checksum | None,
        tags: Tags = (),
    ) -> Upload:
        """Begin a multipart upload. `sums` selects the algorithm and type of the object's checksum."""
        to, connection = await view.destination(name, retain_until), view.sight.connection
        if self._count >= UPLOADS_MAX or abs(view.now - self._swept) > _SWEEP_SECONDS:
            self._count = len(await self._sweep(view))
        if self._count >= UPLOADS_MAX:
            raise BusyError(f"{UPLOADS_MAX:,} uploads are unfinished.", "Complete or abort some.")
        self._count += 1
        algorithm, composite = (sums.algorithm, sums.composite) if sums else ("", False)
        record = UploadRecord(
            name, view.guard.key.id, to.copies, to.secret, retain_until, headers, algorithm, composite, tags
        )
        upload = Upload((int(view.now).to_bytes(_TIME_SIZE, "big") + to.claim[_TIME_SIZE:]).hex(), record)
        await view.sight.files.journal.note_parts(upload.claim)
        await self._write(connection, upload.id, _RECORD, record)
        return upload

    async def find(self, view: ObjectView, name: str, identifier: str) -> Upload:
        """Look up a multipart upload by object name and id. Raises `NoUploadError`.

        Using another access key's upload requires delete permission.
        """
        await view.rules(name)
        view.guard.key.check_reach(stored_form(name))
        is_due = _ID.fullmatch(identifier) and view.now < _begun(identifier) + LIFETIME_SECONDS
        found = await self._read(view.sight.connection, identifier, [_RECORD], UploadRecord) if is_due else []
        if not found or found[0].name != name:
            raise NoUploadError
        if found[0].program != view.guard.key.id and Right.DELETE not in view.guard.key.rights:
            raise DeniedError("Another program began this upload.")
        return Upload(identifier, found[0])

    async def all(self, view: ObjectView, prefix: str) -> list[Upload]:
        """List the unfinished uploads whose object names begin with a prefix, sorted by name and then by age."""
        within, found = view.guard.narrow(stored_form(prefix)), []
        for identifier in await self._sweep(view):
            with suppress(IntegrityError):
                records = await self._read(view.sight.connection, identifier, [_RECORD], UploadRecord)
                found += [Upload(identifier, one) for one in records if one.name.startswith(prefix)]
        reached = (one for one in found if within == stored_form(prefix) or one.record.name.startswith(within))
        return sorted(reached, key=lambda one: (one.record.name, one.id))

    async def parts(self, view: ObjectView, upload: Upload, numbers: Sequence[int]) -> list[PartRecord]:
        """Return the records of the parts with the given numbers, skipping parts that have not been received."""
        return await self._read(view.sight.connection, upload.id, [str(one) for one in numbers], PartRecord)

    async def numbers(self, view: ObjectView, upload: Upload) -> list[int]:
        """Return the numbers of the parts that have come, in order."""
        names = await view.sight.connection.workers.run(Lane.READ, _names_in, self._folder / upload.id)
        return sorted(int(name) for name in names if name.isdecimal())

    async def add_part(
        self,
        view: ObjectView,
        upload: Upload,
        number: int,
        pieces: AsyncIterator[Buffer],
        observe: Observer,
        finish: Callable[[], Labels],
    ) -> PartRecord:
        """Store one part of a multipart upload durably, replacing any earlier part with the same number.

        `observe` is called with the bytes as they arrive. `finish` is called after the last byte, to verify the data
        and return its checksums.
        """
        record, connection = upload.record, view.sight.connection
        await view.guard.check_change(view.sight, stored_path := path_of_name(record.name), Right.ADD)
        to = Destination(stored_path, upload.claim, record.copies, record.secret)
        try:
            chunks = await view.sight.files.intake(to, view.room).take_part(pieces, observe)
        except CapsaError:
            # If the upload was aborted, the node refuses its blocks, so report that cause instead.
            await self.find(view, record.name, upload.id)
            raise
        sums = finish()
        view.guard.check_valid()
        algorithm, checksum = (sums.checksum.algorithm, sums.checksum.value) if sums.checksum else ("", b"")
        part = PartRecord(number, int(view.now), sums.md5, algorithm, checksum, tuple(chunks))
        await self._write(connection, upload.id, str(number), part)
        with suppress_and_log(CapsaError, reason="Completing the upload reports any error that persists."):
            await self._hash_ahead(view, upload)
        return part

    async def complete(
        self,
        view: ObjectView,
        upload: Upload,
        parts: Sequence[PartRecord],
        labels: Labels,
        condition: Condition | None,
    ) -> VersionEntry:
        """Store these parts as the object, and end the upload. If that fails, it can be tried again."""
        record, connection = upload.record, view.sight.connection
        progress = self._progress.setdefault(upload.id, _RunningHash())
        async with progress.turn:
            # The upload may have been completed or aborted while this request waited for the lock.
            await self.find(view, record.name, upload.id)
            # Each attempt uses a new claim, because the claim of an earlier attempt may have been released.
            new = await view.destination(record.name, 0, condition)
            to = Destination(new.path, new.claim, record.copies, record.secret, record.retain_until)
            to = await view.with_default_retention(record.name, to)
            intake = view.sight.files.intake(to, view.room)
            try:
                arrival = await view.arrive(
                    record.name, intake, to, await _content(connection, progress, parts), labels
                )
            except CapsaError:
                await intake.give_up()
                raise
            version = await view.record(record.name, arrival, condition)
            await self._end(connection, upload.id)
            return version

    async def abort(self, view: ObjectView, upload: Upload) -> None:
        """End an upload, and free its blocks."""
        async with self._progress.setdefault(upload.id, _RunningHash()).turn:
            await self._end(view.sight.connection, upload.id)

    async def _hash_ahead(self, view: ObjectView, upload: Upload) -> None:
        """Hash the consecutive parts received so far, so that completion is fast.

        Do nothing if another request is hashing.
        """
        progress, size = self._progress.setdefault(upload.id, _RunningHash()), 0
        if not progress.turn.locked():
            async with progress.turn:
                while size < _HASHED_AT_ONCE and (found := await self.parts(view, upload, [len(progress.hashed) + 1])):
                    await _hash(view.sight.connection, progress, found[0])
                    size += found[0].size

    async def _sweep(self, view: ObjectView) -> list[str]:
        """End the uploads that have expired; return the ids of the others."""
        self._swept, connection = view.now, view.sight.connection
        found = [
            name for name in await connection.workers.run(Lane.READ, _names_in, self._folder) if _ID.fullmatch(name)
        ]
        for identifier in (expired := {one for one in found if view.now >= _begun(one) + LIFETIME_SECONDS}):
            await self._end(connection, identifier)
        return [one for one in found if one not in expired]

    async def _end(self, connection: CommandContext, identifier: str) -> None:
        await connection.workers.run(Lane.DISK, _remove, self._folder / identifier)
        self._progress.pop(identifier, None)
        await connection.files().recorder.signer.give_up([ClaimId(bytes.fromhex(identifier))])

    async def _write(
        self, connection: CommandContext, identifier: str, name: str, record: UploadRecord | PartRecord
    ) -> None:
        folder = self._folder / identifier
        sealed = seal_record(connection.keys, f"{identifier}/{name}", record, connection.entropy.take(NONCE_SIZE))

        def write() -> None:
            if name == _RECORD:
                make_folder(self._folder)
                make_folder(folder)
                sync_folder(self._folder)
            write_file(folder / name, sealed)

        try:
            await connection.workers.run(Lane.DISK, write)
        except FileNotFoundError:
            # The upload was completed or aborted while this part was arriving.
            raise NoUploadError from None
        except OSError as error:
            raise from_os_error(error, "The record of an upload cannot be written") from None

    async def _read[R: (UploadRecord, PartRecord)](
        self, connection: CommandContext, identifier: str, names: Sequence[str], kind: type[R]
    ) -> list[R]:
        def read() -> list[R]:
            records = []
            for place in (f"{identifier}/{name}" for name in names):
                with suppress(FileNotFoundError):
                    records.append(open_record(connection.keys, place, kind, (self._folder / place).read_bytes()))
            return records

        try:
            return await connection.workers.run(Lane.READ, read)
        except OSError as error:
            raise from_os_error(error, "The record of an upload cannot be read") from None


async def _content(connection: CommandContext, progress: _RunningHash, parts: Sequence[PartRecord]) -> Content:
    chunks = [chunk for part in parts for chunk in part.chunks]
    if sum(chunk.length for chunk in chunks) <= INLINE_SIZE_MAX:
        inline = bytearray()
        await _read_back(connection, chunks, inline.extend)
        return Content(bytes(inline))
    # If a part that was already hashed has been replaced or left out, hashing starts again.
    if progress.hashed != [_part_fingerprint(part) for part in parts[: len(progress.hashed)]]:
        progress.hasher, progress.hashed, progress.head = blake3(), [], b""
    for part in parts[len(progress.hashed) :]:
        await _hash(connection, progress, part)
    return Content(chunks=chunks, digest=progress.hasher.digest(), head=progress.head)


async def _hash(connection: CommandContext, progress: _RunningHash, part: PartRecord) -> None:
    # Work on a copy, so that a failure in the middle of a part does not corrupt the running hash.
    hasher = progress.hasher.copy()

    def take(plain: Buffer) -> None:
        hasher.update(plain)
        if not progress.hashed and not progress.head:
            progress.head = bytes(plain[:HEAD_SIZE])

    await _read_back(connection, part.chunks, take)
    progress.hasher = hasher
    progress.hashed.append(_part_fingerprint(part))


async def _read_back(connection: CommandContext, chunks: Sequence[BlockRef], take: Observer) -> None:
    buffer = memoryview(bytearray(padme(CHUNK_SIZE)))

    def open_all(some: Sequence[BlockRef], blocks: Sequence[Buffer]) -> None:
        for chunk, block in zip(some, blocks, strict=True):
            take(open_chunk(chunk, block, buffer))

    for some in batched(chunks, BATCH_MAX):
        try:
            blocks = await in_parallel(lambda chunk: connection.link.fetch(chunk.id, chunk.length), some)
        except NotFoundError:
            # Emptying the bin also deletes the blocks of unfinished uploads.
            raise NoUploadError from None
        await connection.workers.run(Lane.CARE, open_all, some, blocks)


def _part_fingerprint(part: PartRecord) -> bytes:
    return blake3(b"".join(chunk.id for chunk in part.chunks)).digest()


def _begun(identifier: str) -> int:
    return int(identifier[: 2 * _TIME_SIZE], 16)


def _names_in(folder: Path) -> list[str]:
    with suppress(OSError):
        return [path.name for path in folder.iterdir()]
    return []


def _remove(folder: Path) -> None:
    with suppress(OSError):
        # The record is removed first, because without it the remaining files no longer count as an upload.
        remove_file(folder / _RECORD)
    shutil.rmtree(folder, ignore_errors=True)
