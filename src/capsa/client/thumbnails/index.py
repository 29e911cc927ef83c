"""Find and fetch the stored thumbnails of the owner's photos.

An index is a listing in the order of the photos' keys, so that a screen of a folder needs a page or two of it.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from capsa.client.catalog.contents import CatalogView
from capsa.client.link import ControlClient
from capsa.core.catalog.entries import RemovalEntry, VersionEntry
from capsa.core.catalog.pages import PageRef
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.files.caps import Cap
from capsa.core.files.names import SEPARATOR
from capsa.core.ids import NodeId
from capsa.core.thumbnails.pictures import is_photo, open_thumbnail
from capsa.core.thumbnails.references import POINTERS, read_pointer
from capsa.errors import IntegrityError, NotFoundError, UnreachableError


def if_readable() -> suppress:
    """Go on after a block that is lost or out of reach: thumbnails can be made again."""
    return suppress(IntegrityError, NotFoundError, UnreachableError)


async def open_indexes(link: ControlClient, catalog: CatalogView) -> CatalogView:
    """Return the union of the indexes that a catalog points to."""
    cursor, roots = UnionCursor(catalog.roots.values(), PathRange.under(POINTERS)), dict[NodeId, PageRef]()
    while (found := await catalog.drive(cursor.next_entries())) is not None:
        key, (entry, *_) = found
        if isinstance(entry, RemovalEntry) and (pointer := read_pointer(entry)):
            if pointer.root is not None:
                roots[pointer.device] = pointer.root
            cursor.skip_to(PathRange.under(key.rpartition(SEPARATOR)[0] + SEPARATOR).high or "")
    return CatalogView(link, roots)


async def find_thumbnails(indexes: CatalogView, versions: Sequence[VersionEntry]) -> dict[bytes, Cap] | None:
    """Return the thumbnails under the keys of some versions, by their photos' digests; None if a page is missing."""
    with if_readable():
        views = await indexes.look_up_all(one.key for one in versions if is_photo(one))
        return {entry.digest: entry.cap for view in views.values() for entry in view.versions}
    return None


async def fetch_thumbnail(link: ControlClient, cap: Cap) -> bytes | None:
    """Return a stored thumbnail; None if it cannot be had, or is none."""
    with if_readable():
        return open_thumbnail(cap.key, await link.fetch(cap.root))
    return None
