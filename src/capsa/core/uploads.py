"""How the catalog stores unfinished S3 multipart uploads, so that all of the owner's hosts can continue them.

The beginning and the end of an upload are two notes at the upload's path (`capsa.core.catalog.notes`), and each part is
a note in another folder. Notes stay for ever, so they hold only what listings need. Everything else, including all keys
of the content, is in records: blocks that wait unclaimed under the upload's claim id, like the chunks of its parts, and
are deleted when the upload ends.

An upload's id is its claim id in hexadecimal, and begins with its start time (`capsa.core.claims.upload_claim`).
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable
from typing import Final

from msgspec import Struct

from capsa.core.catalog.entries import Count, StoredEntry
from capsa.core.catalog.removals import Note, notes_in
from capsa.core.catalog.scan import PathRange
from capsa.core.claims import UPLOAD_TIME_SIZE
from capsa.core.encoding import decode, encode
from capsa.core.encryption import seal
from capsa.core.files.chunks import open_chunk
from capsa.core.files.pages import CHUNK_SIZE, BlockRef
from capsa.core.ids import CLAIM_ID_SIZE, Buffer, ClaimId, block_id
from capsa.core.keys import Label
from capsa.errors import FormatError, NotFoundError

LIFETIME_SECONDS: Final = 6 * 86400
"""The time after which an unfinished multipart upload expires. Nodes keep unclaimed blocks for one day longer."""
PARTS_MAX: Final = 10_000
BEGIN_MARK: Final = b"ubeg"
END_MARK: Final = b"uend"
PART_MARK: Final = b"upar"
_UPLOADS_FOLDER: Final = ".capsa-uploads/"
_PARTS_FOLDER: Final = ".capsa-parts/"
_ID: Final = re.compile(f"[0-9a-f]{{{2 * CLAIM_ID_SIZE}}}")
_NOTE_SIZE_MAX: Final = 8192


class NoUploadError(NotFoundError):
    """An upload was never begun, is over, or has expired."""

    def __init__(self) -> None:
        super().__init__("There is no such upload: it has finished or expired.", "Begin it again.")


class Upload(Struct, frozen=True, array_like=True):
    """A multipart upload that a client has begun, as its first note has it. Later releases may append fields."""

    claim: ClaimId
    """The claim id under which the upload's blocks wait."""
    name: str
    program: str
    """The id of the access key that began the upload."""
    algorithm: str
    """The checksum algorithm for the upload's parts; empty if there is none."""
    composite: bool
    """Whether the file's checksum is computed over its parts' checksums, rather than over all its bytes."""
    record: BlockRef
    """The block with the `UploadOptions`."""

    @property
    def id(self) -> str:
        return self.claim.hex()

    @property
    def begun(self) -> int:
        """Return the Unix time at which the upload began."""
        return int.from_bytes(self.claim[:UPLOAD_TIME_SIZE], "big")


class UploadOptions(Struct, frozen=True, array_like=True):
    """The record of how an upload's object is to be stored. Later releases may append fields."""

    copies: Count
    secret: bytes
    """The secret from which the keys of the chunks are derived."""
    retain_until: Count
    headers: tuple[tuple[str, str], ...]
    tags: tuple[tuple[str, str], ...]

    def __repr__(self) -> str:
        return "UploadOptions()"


class Part(Struct, frozen=True, array_like=True):
    """One part of a multipart upload, as its note has it. Later releases may append fields."""

    number: Count
    stored: Count
    """The Unix time at which the part's chunks were stored."""
    size: Count
    md5: bytes
    algorithm: str
    checksum: bytes
    record: BlockRef
    """The block with the `PartContent`."""


class PartContent(Struct, frozen=True, array_like=True):
    """The record of a part's chunks. Later releases may append fields."""

    chunks: tuple[BlockRef, ...]


def parse_upload_id(identifier: str) -> ClaimId | None:
    """Return the claim id for an upload id that a client has sent; None if it is malformed."""
    return ClaimId(bytes.fromhex(identifier)) if _ID.fullmatch(identifier) else None


def has_expired(claim: ClaimId, now: float) -> bool:
    """Whether the upload with this claim id is too old to be continued at the Unix time `now`."""
    return now >= int.from_bytes(claim[:UPLOAD_TIME_SIZE], "big") + LIFETIME_SECONDS


def upload_path(claim: ClaimId) -> str:
    """Return the catalog path of the notes that begin and end an upload."""
    return _UPLOADS_FOLDER + claim.hex()


def part_path(claim: ClaimId, number: int) -> str:
    """Return the catalog path of a part's notes. The paths of an upload's parts sort by number."""
    return f"{_PARTS_FOLDER}{claim.hex()}/{number:05}"


def paths_of_parts(claim: ClaimId, after: int) -> PathRange:
    """Return the catalog paths of an upload's parts whose numbers are greater than `after`."""
    return PathRange(part_path(claim, min(after, PARTS_MAX) + 1), part_path(claim, PARTS_MAX + 1))


def paths_of_unexpired(now: float) -> PathRange:
    """Return the catalog paths of the uploads that have not expired at the Unix time `now`."""
    return PathRange(_first_unexpired_path(now), PathRange.under(_UPLOADS_FOLDER).high)


def paths_of_expired(since: float, now: float) -> PathRange:
    """Return the catalog paths of the uploads that have expired between two Unix times."""
    return PathRange(_first_unexpired_path(since), _first_unexpired_path(now))


def _first_unexpired_path(now: float) -> str:
    begun = max(0, int(now) - LIFETIME_SECONDS + 1)
    return _UPLOADS_FOLDER + begun.to_bytes(UPLOAD_TIME_SIZE, "big").hex()


def check_not_ended(marks: Container[bytes]) -> None:
    """Raise `NoUploadError` if the marks of the notes at an upload's path show that it was completed or aborted."""
    if END_MARK in marks:
        raise NoUploadError


def read_upload(entries: Iterable[StoredEntry], *, even_if_ended: bool = False) -> Upload | None:
    """Return the upload that the entries of one path describe; None if there is none, or it has ended.

    An end counts whatever its Lamport time is.
    """
    notes = notes_in(entries)
    if not even_if_ended and any(note.mark == END_MARK for note in notes):
        return None
    upload = _read_newest(Upload, BEGIN_MARK, notes)
    return upload if upload is not None and notes[0].path == upload_path(upload.claim) else None


def read_part(entries: Iterable[StoredEntry]) -> Part | None:
    """Return the part that the entries of one path describe, or None. A part that was sent again has several notes."""
    return _read_newest(Part, PART_MARK, notes_in(entries))


def _read_newest[T: (Upload, Part)](kind: type[T], mark: bytes, notes: Iterable[Note]) -> T | None:
    marked = (note for note in notes if note.mark == mark)
    if (newest := max(marked, key=lambda note: (note.lamport, note.dot), default=None)) is None:
        return None
    try:
        return decode(kind, newest.content, size_max=_NOTE_SIZE_MAX, grows=True)
    except FormatError:
        # The owner may have stored a file at this path, and its attributes are notes too.
        return None


def seal_record(secret: bytes, record: UploadOptions | PartContent) -> tuple[BlockRef, bytes]:
    """Encrypt a record like a chunk; return the reference to its block, and the block."""
    plain = encode(record)
    block, key = seal(secret, Label.SEAL_CHUNK, plain)
    return BlockRef(block_id(block), key, len(plain)), block


def open_record[R: (UploadOptions, PartContent)](kind: type[R], reference: BlockRef, block: Buffer) -> R:
    """Decrypt a record. Raises `IntegrityError` if it is damaged."""
    return decode(kind, open_chunk(reference, block), size_max=CHUNK_SIZE, grows=True)
