"""Serve a photo's thumbnail or preview: from storage, from the local cache, or by rendering it on demand."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Final, TypeAlias

from capsa.api.catalog.lookup import find_version, view_now
from capsa.api.home.connection import CommandContext
from capsa.api.thumbnails.cache import ThumbnailCache
from capsa.api.thumbnails.policy import refusal_to_decode
from capsa.api.thumbnails.renderer import Renderer
from capsa.client.thumbnails.index import fetch_thumbnail, find_thumbnails, open_indexes
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap
from capsa.core.files.names import spellings
from capsa.core.thumbnails.pictures import is_photo
from capsa.core.thumbnails.references import attached_to
from capsa.errors import BusyError, NotFoundError
from capsa.runtime import Lane

_FAILURES_MAX: Final = 256

Abandoned: TypeAlias = Callable[[], Awaitable[bool]] | None
"""A callback that says whether the request was cancelled, as happens when a browser scrolls past a photo."""


class Viewer:
    """Serves thumbnails and previews for one client. `close` stops its decoder process."""

    def __init__(self, on_due: Callable[[], None]) -> None:
        """Create a viewer.

        `on_due` is called when photos are viewed after a catalog change, so thumbnails may be missing.
        """
        self._on_due = on_due
        self._renderer = Renderer()
        self._turn = asyncio.Lock()
        self._failed: deque[tuple[bytes, int, bool]] = deque(maxlen=_FAILURES_MAX)
        """Recent rendering failures.

        The disk cache lacks those of large previews, and all of them if the disk is full.
        """
        self.close = self._renderer.close

    async def picture(
        self, connection: CommandContext, path: str, version: str | None, *, large: bool, abandoned: Abandoned
    ) -> bytes:
        """Return a stored photo's thumbnail or large preview as WebP.

        Raises `NotFoundError` if none can be made, and any error from reading the photo.
        """
        showing = await view_now(connection, spellings(path))
        photo = await find_version(showing, spellings(path), version)
        if not is_photo(photo):
            raise _no_picture(photo)
        cap = None if large else attached_to(photo) or await self._find(connection, photo)
        if cap and (picture := await fetch_thumbnail(connection.link, cap)):
            return picture
        if refusal := await refusal_to_decode(await connection.contents(), photo, await showing.shown()):
            cap = None if large else refusal.thumbnail
            if cap and (picture := await fetch_thumbnail(connection.link, cap)):
                return picture
            raise _no_picture(photo, refusal.hint)
        if picture := await self._make(connection, photo, large=large, abandoned=abandoned):
            return picture
        raise _no_picture(photo)

    async def _find(self, connection: CommandContext, photo: VersionEntry) -> Cap | None:
        catalog = await connection.contents()
        if (last := connection.catalog.thumbnails) is None or last[0] is not catalog:
            last = connection.catalog.thumbnails = catalog, await open_indexes(connection.link, catalog)
            self._on_due()
        return (await find_thumbnails(last[1], [photo]) or {}).get(photo.digest)

    async def _make(
        self, connection: CommandContext, photo: VersionEntry, *, large: bool, abandoned: Abandoned
    ) -> bytes:
        cache, attempt = ThumbnailCache(connection), (photo.page_id, photo.size, large)

        async def recall() -> bytes | None:
            found = b"" if attempt in self._failed else await connection.workers.run(Lane.DISK, cache.read, photo)
            return None if large and found else found

        if (picture := await recall()) is not None:
            return picture
        async with self._turn:
            if abandoned is not None and await abandoned():
                raise BusyError("This preview was not created, because its request was cancelled.")
            if (picture := await recall()) is None:  # another request may have made it meanwhile
                picture = await self._renderer.render_stored(connection, photo, large=large)
                if not picture:
                    self._failed.append(attempt)
                if not large:
                    await connection.workers.run(Lane.DISK, cache.write, photo, picture)
        return picture


def _no_picture(photo: VersionEntry, hint: str = "Download the file to open it.") -> NotFoundError:
    return NotFoundError(f"No preview can be created for {photo.key}.", hint)
