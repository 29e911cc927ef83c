"""S3 multipart uploads. Each part is encrypted as it arrives, so completion only writes tree pages and claims.

An upload is in the catalog (`capsa.core.uploads`), so any of the owner's hosts can list, continue, complete and abort
it. Whichever host ends an upload releases its claim id, and all nodes then delete the blocks that no file has claimed.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from math import inf
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.api.view.objects import Condition, ObjectView
from capsa.api.view.upload_folder import FOLDER, import_uploads
from capsa.client.commit.changes import NewNote
from capsa.client.commit.holders import NoHolderError
from capsa.client.encode.intake import Destination, Observer
from capsa.client.uploads.blocks import fetch_records, free_blocks, free_blocks_once, store_record
from capsa.client.uploads.hashes import RunningHash, RunningHashes
from capsa.client.uploads.notes import adding, begin_note, end_note, look_up_upload, part_note, read_parts, read_uploads
from capsa.core.access import DeniedError, Right
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import Checksum, Labels, Tags
from capsa.core.claims import upload_claim
from capsa.core.control.commands import Route
from capsa.core.control.uploads import CheckUploadRules
from capsa.core.files.exact_names import path_of_name, stored_form
from capsa.core.files.pages import BlockRef
from capsa.core.files.private import SECRET_SIZE
from capsa.core.ids import Buffer, ClaimId
from capsa.core.uploads import (
    PARTS_MAX,
    NoUploadError,
    Part,
    PartContent,
    Upload,
    UploadOptions,
    has_expired,
    parse_upload_id,
    paths_of_expired,
    paths_of_unexpired,
)
from capsa.errors import BusyError, CapsaError
from capsa.stores.base import PENDING_SECONDS
from capsa.suppression import suppress_and_log

UPLOADS_MAX: Final = 10_000
SWEEP_SECONDS: Final = 60
"""How often, at most, a host counts the unfinished uploads, and looks for those that have expired or ended."""
_HASHED_AT_ONCE: Final = 256 * 1024 * 1024
"""The bytes of a multipart upload after which one request stops advancing the whole file's hash, and returns."""


class Uploads:
    """One host's access to the owner's unfinished multipart uploads. Each belongs to the access key that began it.

    Methods raise `NoUploadError` if an upload has ended, on whichever host.
    """

    def __init__(self, root: Path | None = None) -> None:
        """`root` is the data directory, if it may contain uploads that release 0.6.0 began."""
        self.hashes = RunningHashes()
        self._old_folder = root and root / FOLDER
        self._importing = asyncio.Lock()
        self._swept_at = -inf
        self._expired_until = -inf
        """The Unix time up to which this host has freed the blocks of expired uploads."""
        self._counted_at = -inf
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
        await self._sweep(view)
        await self._count_new_upload(view)
        claim = upload_claim(to.claim, connection.keys.owner, int(view.now))
        options = UploadOptions(to.copies, to.secret, retain_until, headers, tags)
        secret = connection.entropy.take(SECRET_SIZE)
        record = await store_record(connection.link, claim, options, secret=secret, copies=to.copies)
        algorithm, composite = (sums.algorithm, sums.composite) if sums else ("", False)
        upload = Upload(claim, name, view.guard.key.id, algorithm, composite, record)
        await _commit(view, upload, begin_note(upload), [record], await _promised_copies(view, options))
        return upload

    async def find(self, view: ObjectView, name: str, identifier: str) -> Upload:
        """Look up a multipart upload by object name and id.

        Using another access key's upload requires delete permission.
        """
        await view.rules(name)
        view.guard.key.check_reach(stored_form(name))
        if (claim := parse_upload_id(identifier)) is None:
            raise NoUploadError
        await self._sweep(view)
        if (upload := await _look_up_open(view, claim)) is None or upload.name != name:
            view.sight.contents.check_whole("It is not known whether this upload exists")
            raise NoUploadError
        if upload.program != view.guard.key.id and Right.DELETE not in view.guard.key.rights:
            raise DeniedError("Another program began this upload.")
        return upload

    async def all(self, view: ObjectView, prefix: str) -> list[Upload]:
        """List the unfinished uploads whose object names begin with a prefix, sorted by name and then by age."""
        within = tuple(view.guard.narrow(stored_form(prefix)))
        await self._sweep(view)
        view.sight.contents.check_whole("The listing would be incomplete")
        unfinished = await read_uploads(view.sight.contents, paths_of_unexpired(view.now))
        found = (one for one in unfinished if one.name.startswith(prefix))
        reached = (one for one in found if stored_form(prefix) in within or one.name.startswith(within))
        return sorted(reached, key=lambda one: (one.name, one.claim))

    async def parts(self, view: ObjectView, upload: Upload, after: int = 0, limit: int = PARTS_MAX) -> list[Part]:
        """Return the first `limit` parts that have come whose numbers are greater than `after`, in order."""
        return await read_parts(view.sight.contents, upload.claim, after, limit)

    async def add_part(
        self,
        view: ObjectView,
        upload: Upload,
        number: int,
        pieces: AsyncIterator[Buffer],
        observe: Observer,
        finish: Callable[[], Labels],
    ) -> Part:
        """Store one part of a multipart upload durably, replacing any earlier part with the same number.

        `observe` is called with the bytes as they arrive. `finish` is called after the last byte, to verify the data
        and return its checksums. In a cluster that wants copies, another node has the part when this returns.
        """
        link = view.sight.connection.link
        await view.guard.check_change(view.sight, stored_path := path_of_name(upload.name), Right.ADD)
        async with self._reporting_end(view, upload):
            [options] = await fetch_records(link, UploadOptions, [upload.record])
            promised = await _promised_copies(view, options)
            route = Route.HOME_AND_HOLDERS if promised else Route.HOME
            to = Destination(stored_path, upload.claim, options.copies, options.secret)
            chunks = await view.sight.files.intake(to, view.room).take_part(pieces, observe, route)
            sums = finish()
            view.guard.check_valid()
            content = PartContent(tuple(chunks))
            record = await store_record(link, upload.claim, content, secret=to.secret, copies=to.copies, route=route)
            algorithm, checksum = (sums.checksum.algorithm, sums.checksum.value) if sums.checksum else ("", b"")
            size = sum(chunk.length for chunk in chunks)
            part = Part(number, int(view.now), size, sums.md5, algorithm, checksum, record)
            await _commit(view, upload, part_note(upload.claim, part), [*chunks, record], promised)
        with suppress_and_log(CapsaError, reason="Completing the upload reports any error that persists."):
            await self._hash_ahead(view, upload)
        return part

    async def complete(
        self, view: ObjectView, upload: Upload, parts: Sequence[Part], labels: Labels, condition: Condition | None
    ) -> VersionEntry:
        """Store these parts as the object, and end the upload in the same commit. If that fails, it can be tried again.

        The object gets the headers and tags with which the upload began, in addition to `labels`.
        """
        running = self.hashes.of(upload.claim)
        async with running.turn, self._reporting_end(view, upload):
            # The upload may have been completed or aborted while this request waited for its turn.
            await view.refresh()
            if await _look_up_open(view, upload.claim) is None:
                raise NoUploadError
            version = await _store_object(view, upload, running, parts, labels, condition)
        await self._clean_up(view, upload.claim)
        return version

    async def abort(self, view: ObjectView, upload: Upload) -> None:
        """End an upload, and free its blocks."""
        async with self._reporting_end(view, upload):
            await view.submit(adding(end_note(upload.claim)))
        await self._clean_up(view, upload.claim)

    @asynccontextmanager
    async def _reporting_end(self, view: ObjectView, upload: Upload) -> AsyncIterator[None]:
        """Replace any error by `NoUploadError` if the upload has ended meanwhile, because that may be its cause."""
        try:
            yield
        except CapsaError:
            is_over = False
            with suppress_and_log(CapsaError, reason="The request's own error is reported."):
                await view.refresh()
                is_over = await _is_over(view, upload.claim)
            if not is_over:
                raise
            # This request may have stored blocks after the host that ended the upload freed them.
            await self._clean_up(view, upload.claim)
            raise NoUploadError from None

    async def _clean_up(self, view: ObjectView, claim: ClaimId) -> None:
        self.hashes.drop(claim)
        await free_blocks(view.sight.files.recorder, [claim])

    async def _hash_ahead(self, view: ObjectView, upload: Upload) -> None:
        """Hash the consecutive parts that this host has, so that completion is fast.

        Do nothing if another request is hashing.
        """
        running, connection, size = self.hashes.of(upload.claim), view.sight.connection, 0
        if running.turn.locked():
            return
        async with running.turn:
            await view.refresh()
            while size < _HASHED_AT_ONCE and (found := await self.parts(view, upload, running.parts, 1)):
                is_next = found[0].number == running.parts + 1
                if not is_next or not await running.add_if_local(connection.link, connection.workers, found[0]):
                    return
                size += found[0].size

    async def _count_new_upload(self, view: ObjectView) -> None:
        """Raise `BusyError` if too many uploads are unfinished. The newest of other hosts may not count yet."""
        if self._count >= UPLOADS_MAX or abs(view.now - self._counted_at) > SWEEP_SECONDS:
            self._counted_at = view.now
            self._count = len(await read_uploads(view.sight.contents, paths_of_unexpired(view.now)))
        if self._count >= UPLOADS_MAX:
            raise BusyError(f"{UPLOADS_MAX:,} uploads are unfinished.", "Complete or abort some.")
        self._count += 1

    async def _sweep(self, view: ObjectView) -> None:
        """Import old uploads once. From time to time, free expired uploads, and forget the hashes of ended ones."""
        await self._import_old_folder(view)
        if abs(view.now - self._swept_at) <= SWEEP_SECONDS:
            return
        self._swept_at = view.now
        with suppress_and_log(CapsaError, reason="A later request frees the expired uploads."):
            for claim in self.hashes.claims():
                if await _is_over(view, claim):
                    self.hashes.drop(claim)
            now = await _agreed_time(view)
            # The nodes no longer protect the blocks of uploads that expired earlier than this.
            paths = paths_of_expired(max(self._expired_until, now - PENDING_SECONDS), now)
            # Ended uploads are included, because a host may have died between ending an upload and freeing its blocks.
            expired = await read_uploads(view.sight.contents, paths, even_if_ended=True)
            await free_blocks_once(view.sight.files.recorder, [upload.claim for upload in expired])
            self._expired_until = now

    async def _import_old_folder(self, view: ObjectView) -> None:
        if self._old_folder is None:
            return
        async with self._importing:
            if self._old_folder is not None:
                await import_uploads(view, self._old_folder)
                self._old_folder = None
        await view.refresh()


async def _look_up_open(view: ObjectView, claim: ClaimId) -> Upload | None:
    return None if has_expired(claim, view.now) else await look_up_upload(view.sight.contents, claim)


async def _is_over(view: ObjectView, claim: ClaimId) -> bool:
    """Whether an upload has certainly expired or ended. One that is only missing may be in an unreadable catalog."""
    if has_expired(claim, await _agreed_time(view)):
        return True
    is_known = await look_up_upload(view.sight.contents, claim, even_if_ended=True) is not None
    return is_known and await look_up_upload(view.sight.contents, claim) is None


async def _agreed_time(view: ObjectView) -> float:
    """Return the time by which uploads are freed: this host's, or that of most other nodes if theirs is earlier."""
    return view.now - (await view.sight.connection.link.ask(CheckUploadRules())).clock_lead


async def _promised_copies(view: ObjectView, options: UploadOptions) -> int:
    """Return the upload's number of copies if it must survive the loss of this host at all times, and otherwise 0."""
    if options.copies and (await view.sight.connection.link.ask(CheckUploadRules())).needs_holder:
        return options.copies
    return 0


async def _commit(view: ObjectView, upload: Upload, note: NewNote, blocks: Sequence[BlockRef], copies: int) -> None:
    """Commit a note. Unless `copies` is 0, raise `NoHolderError` if no other node takes the note and its blocks."""
    signer = view.sight.files.recorder.signer
    if copies and not await signer.stage_blocks(upload.claim, copies, [block.id for block in blocks]):
        raise NoHolderError(upload.name)
    try:
        await view.submit(adding(note, needs_holder=copies > 0))
    except NoHolderError as error:
        raise error.for_path(upload.name) from None


async def _store_object(
    view: ObjectView,
    upload: Upload,
    running: RunningHash,
    parts: Sequence[Part],
    labels: Labels,
    condition: Condition | None,
) -> VersionEntry:
    connection = view.sight.connection
    [options] = await fetch_records(connection.link, UploadOptions, [upload.record])
    # Each attempt uses a new claim, because the claim of an earlier attempt may have been released.
    new = await view.destination(upload.name, 0, condition)
    to = Destination(new.path, new.claim, options.copies, options.secret, options.retain_until)
    to = await view.with_default_retention(upload.name, to)
    content = await running.finish(connection.link, connection.workers, upload.claim, parts)
    intake = view.sight.files.intake(to, view.room)
    try:
        labels = replace(labels, headers=options.headers, tags=options.tags)
        arrival = await view.arrive(upload.name, intake, to, content, labels)
    except CapsaError:
        await intake.give_up()
        raise
    return await view.record(upload.name, arrival, condition, end_note(upload.claim))
