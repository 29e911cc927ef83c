"""Record which content was copied from other members, so that it is never decoded to make a thumbnail.

The mark is tied to the digest of the content. It therefore survives moves, copies, and a restore followed by a backup.
Files of every type are marked, because renaming a file can turn it into a photo.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from capsa.client.catalog.contents import CatalogView
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.core.catalog.entries import RemovalEntry
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.files.caps import Cap
from capsa.core.thumbnails.references import foreign_note_path, foreign_thumbnail, write_foreign


class Foreign(Struct, frozen=True):
    """A mark saying that a file's content came from another member, and must not be decoded as an image."""

    thumbnail: Cap | None
    """The thumbnail that this member made. The owner has no claim on it, so it may be gone."""


async def find_foreign(catalog: CatalogView, digest: bytes) -> Foreign | None:
    """Return the mark saying that the content with this digest came from another member; None if there is no mark."""
    cursor = UnionCursor(catalog.roots.values(), PathRange.under(foreign_note_path(digest)))
    if (found := await catalog.drive(cursor.next_entries())) is None:
        return None
    notes = sorted((one for one in found[1] if isinstance(one, RemovalEntry)), key=lambda one: -one.lamport)
    return Foreign(next(filter(None, map(foreign_thumbnail, notes)), None))


async def mark_foreign(recorder: Recorder, thumbnails: Mapping[bytes, Cap | None]) -> None:
    """Record in the catalog that content came from another member. Call this before the content is stored.

    `thumbnails` maps each digest to that member's thumbnail. Compute the digests from the bytes, because a member can
    state any digest.
    """

    async def record(transaction: CatalogTransaction) -> None:
        for digest, thumbnail in thumbnails.items():
            transaction.entries.append(write_foreign(digest, thumbnail, transaction.next_dot, transaction.lamport))
        await transaction.publish()

    await recorder.transact(record)
