"""Read the uploads and parts that the catalog has, and make the changes that add their notes."""

from __future__ import annotations

from collections.abc import AsyncIterator

from capsa.client.catalog.contents import CatalogView
from capsa.client.commit.changes import Change, NewNote
from capsa.core.catalog.entries import StoredEntry
from capsa.core.catalog.histories import Edit
from capsa.core.catalog.removals import Note, notes_in
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.encoding import encode
from capsa.core.ids import ClaimId
from capsa.core.uploads import (
    BEGIN_MARK,
    END_MARK,
    PART_MARK,
    Part,
    Upload,
    check_not_ended,
    part_path,
    paths_of_parts,
    read_part,
    read_upload,
    upload_path,
)


async def read_uploads(contents: CatalogView, paths: PathRange, *, even_if_ended: bool = False) -> list[Upload]:
    """Return the uploads in a range of paths that were neither completed nor aborted, the oldest first."""
    found = [read_upload(entries, even_if_ended=even_if_ended) async for entries in _entries_in(contents, paths)]
    return [upload for upload in found if upload is not None]


async def read_beginnings(contents: CatalogView, paths: PathRange) -> list[tuple[Upload, Note]]:
    """Return the unfinished uploads in a range of paths, each with the note that began it."""
    return [
        (upload, next(note for note in notes_in(entries) if note.mark == BEGIN_MARK))
        async for entries in _entries_in(contents, paths)
        if (upload := read_upload(entries)) is not None
    ]


async def look_up_upload(contents: CatalogView, claim: ClaimId, *, even_if_ended: bool = False) -> Upload | None:
    """Return the upload with this claim id; None if it was never begun, or was completed or aborted."""
    found = await read_uploads(contents, PathRange.only(upload_path(claim)), even_if_ended=even_if_ended)
    return found[0] if found else None


async def read_parts(contents: CatalogView, claim: ClaimId, after: int, limit: int) -> list[Part]:
    """Return the first `limit` parts of an upload whose numbers are greater than `after`, in order."""
    cursor, parts = UnionCursor(contents.roots.values(), paths_of_parts(claim, after)), list[Part]()
    while len(parts) < limit and (found := await contents.drive(cursor.next_entries())) is not None:
        if (part := read_part(found[1])) is not None:
            parts.append(part)
    return parts


async def _entries_in(contents: CatalogView, paths: PathRange) -> AsyncIterator[list[StoredEntry]]:
    cursor = UnionCursor(contents.roots.values(), paths)
    while (found := await contents.drive(cursor.next_entries())) is not None:
        yield found[1]


def begin_note(upload: Upload) -> NewNote:
    """Return the note that begins an upload."""
    return _unless_ended(upload.claim, upload_path(upload.claim), BEGIN_MARK, encode(upload))


def part_note(claim: ClaimId, part: Part) -> NewNote:
    """Return the note that adds a part to an upload, or replaces the part with the same number."""
    return _unless_ended(claim, part_path(claim, part.number), PART_MARK, encode(part))


def end_note(claim: ClaimId) -> NewNote:
    """Return the note that ends an upload. Of several completions and aborts, only one can commit it."""
    return _unless_ended(claim, upload_path(claim), END_MARK, b"")


def _unless_ended(claim: ClaimId, path: str, mark: bytes, content: bytes) -> NewNote:
    return NewNote(path, mark, content, depends_on=upload_path(claim), check=check_not_ended)


def adding(note: NewNote, *, needs_holder: bool = False) -> Change:
    """Return the change that commits only this note. It fails with `NoUploadError` if the upload has ended."""
    return Change(note.path, lambda _: Edit(), needs_holder=needs_holder, note=note)
