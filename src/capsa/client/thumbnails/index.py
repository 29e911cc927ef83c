"""Find and fetch the stored thumbnails of the owner's photos.

A thumbnail index is a tree sorted by the photos' paths, so one screen of a folder needs only one or two of its pages.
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
    """Return a context manager that suppresses errors from unavailable blocks, as thumbnails can be made again."""
    return suppress(IntegrityError, NotFoundError, UnreachableError)


async def open_indexes(link: ControlClient, catalog: CatalogView) -> CatalogView:
    """Return a combined view of all devices' thumbnail indexes, to which the catalog points."""
    cursor, roots = UnionCursor(catalog.roots.values(), PathRange.under(POINTERS)), dict[NodeId, PageRef]()
    while (found := await catalog.drive(cursor.next_entries())) is not None:
        path, (entry, *_) = found
        if isinstance(entry, RemovalEntry) and (pointer := read_pointer(entry)):
            if pointer.root is not None:
                roots[pointer.device] = pointer.root
            cursor.skip_to(PathRange.under(path.rpartition(SEPARATOR)[0] + SEPARATOR).high or "")
    return CatalogView(link, roots)


async def find_thumbnails(indexes: CatalogView, versions: Sequence[VersionEntry]) -> dict[bytes, Cap] | None:
    """Return the caps of the photos' thumbnails, by the photos' digests; None if the index is partly unreadable."""
    with if_readable():
        views = await indexes.look_up_all(one.key for one in versions if is_photo(one))
        return {entry.digest: entry.cap for view in views.values() for entry in view.versions}
    return None


async def fetch_thumbnail(link: ControlClient, cap: Cap) -> bytes | None:
    """Fetch and decrypt a stored thumbnail; return None if it is unavailable or invalid."""
    with if_readable():
        return open_thumbnail(cap.key, await link.fetch(cap.root))
    return None
