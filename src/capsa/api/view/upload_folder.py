"""Move the unfinished uploads that release 0.6.0 left in the data directory's folder `uploads` into the catalog."""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.api.view.objects import ObjectView
from capsa.client.uploads.blocks import free_blocks, store_record
from capsa.client.uploads.notes import adding, begin_note, look_up_upload, part_note
from capsa.core.batches import batched
from capsa.core.files.pages import BlockRef
from capsa.core.files.private import SECRET_SIZE
from capsa.core.files.uploads import PartRecord, UploadRecord, open_record
from capsa.core.ids import ClaimId
from capsa.core.keys import OwnerKeys
from capsa.core.uploads import Part, PartContent, Upload, UploadOptions, has_expired, parse_upload_id
from capsa.errors import IntegrityError, from_os_error
from capsa.runtime import Lane, in_parallel
from capsa.suppression import suppress_and_log

FOLDER: Final = "uploads"
_RECORD: Final = "upload"
_PARTS_AT_ONCE: Final = 64


async def import_uploads(view: ObjectView, folder: Path) -> None:
    """Add the uploads in a folder to the catalog, and delete the folder. After a crash, a repeat finishes the work."""
    connection = view.sight.connection
    try:
        if not (names := await connection.workers.run(Lane.READ, _names_in, folder)):
            return
        await view.refresh()
        for claim in filter(None, map(parse_upload_id, names)):
            if has_expired(claim, view.now):
                await free_blocks(view.sight.files.recorder, [claim])
            elif await look_up_upload(view.sight.contents, claim, even_if_ended=True) is None:
                await _import_upload(view, folder, claim)
    except OSError as error:
        raise from_os_error(error, "The record of an upload cannot be read") from None
    await connection.workers.run(Lane.DISK, lambda: shutil.rmtree(folder, ignore_errors=True))
    await view.refresh()


async def _import_upload(view: ObjectView, folder: Path, claim: ClaimId) -> None:
    connection = view.sight.connection
    found = await connection.workers.run(Lane.READ, _read, connection.keys, folder, claim, _RECORD, UploadRecord)
    if found is None:
        return

    async def store(record: UploadOptions | PartContent, secret: bytes) -> BlockRef:
        # The reserve is used, because an upload must be imported before it can be aborted to free a full disk.
        return await store_record(
            connection.link, claim, record, secret=secret, copies=found.copies, may_use_reserve=True
        )

    async def import_part(name: str) -> None:
        if old := await connection.workers.run(Lane.READ, _read, connection.keys, folder, claim, name, PartRecord):
            record = await store(PartContent(old.chunks), found.secret)
            part = Part(old.number, old.stored, old.size, old.md5, old.algorithm, old.checksum, record)
            await view.submit(adding(part_note(claim, part)))

    names = await connection.workers.run(Lane.READ, _names_in, folder / claim.hex())
    for some in batched(filter(str.isdecimal, names), _PARTS_AT_ONCE):
        await in_parallel(import_part, some, len(some))
    options = UploadOptions(found.copies, found.secret, found.retain_until, found.headers, found.tags)
    record = await store(options, connection.entropy.take(SECRET_SIZE))
    # The upload becomes visible last, so that a repeated import never replaces a part that a client has sent since.
    upload = Upload(claim, found.name, found.program, found.algorithm, found.composite, record)
    await view.submit(adding(begin_note(upload)))


def _read[R: (UploadRecord, PartRecord)](
    keys: OwnerKeys, folder: Path, claim: ClaimId, name: str, kind: type[R]
) -> R | None:
    place = f"{claim.hex()}/{name}"
    with suppress_and_log(FileNotFoundError, IntegrityError, reason="The client is told that it must send this again."):
        return open_record(keys, place, kind, (folder / place).read_bytes())
    return None


def _names_in(folder: Path) -> list[str]:
    with suppress(FileNotFoundError):
        return sorted(path.name for path in folder.iterdir())
    return []
