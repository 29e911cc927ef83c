"""Make and store the thumbnails that this computer's photos lack, and free those of photos that are gone."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import Final

from blake3 import blake3

from capsa.api.home.connection import CommandContext
from capsa.api.home.settings import settings_or_defaults
from capsa.api.publications.folders import list_published
from capsa.api.snapshots.notes import StateFiles, named_lock
from capsa.api.thumbnails.cache import ThumbnailCache
from capsa.api.thumbnails.policy import has_heic_decoder, refusal_to_decode
from capsa.api.thumbnails.renderer import Renderer
from capsa.client.catalog.current import CurrentContents
from capsa.client.files.disk_paths import name_of
from capsa.client.thumbnails.writer import IndexWriter
from capsa.core.backup.settings import BackupSettings
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap
from capsa.core.files.names import SEPARATOR
from capsa.core.thumbnails.pictures import open_thumbnail
from capsa.errors import BusyError, IntegrityError, LostConnectionError, NoSpaceError, NotFoundError, UnreachableError
from capsa.runtime import Lane, loop_time

LOCK: Final = "thumbnails"
_FLUSH_PHOTOS: Final = 1000
_FLUSH_SECONDS: Final = 20.0
_STOPS_MAX: Final = 3
"""The number of decoder process failures after which an update gives up.

A few are tolerated, so that one photo for which the system has no memory does not hold up the rest.
"""


async def update_thumbnails(
    connection: CommandContext,
    prefix: str = "",
    *,
    seconds: float = inf,
    begin: Callable[[int], None] = lambda photos: None,
) -> int:
    """Create the missing thumbnails under a prefix, published photos first; return how many photos were decoded.

    `seconds` is an approximate time limit. The remaining photos, and unreachable photos, wait for the next update.
    `begin` is called with the number of missing thumbnails, unless that is zero.
    """
    home = connection.home
    async with named_lock(home.root, LOCK):
        devices = [node for node, owner in (await connection.roster()).nodes.items() if owner == home.owner]
        recorder = connection.files().recorder
        writer = IndexWriter(recorder, StateFiles(home.root), devices, decodes_heic=has_heic_decoder())
        catalog = await recorder.contents()
        update = _Update(connection, catalog, writer, prefix, loop_time() + seconds)
        photos = await writer.compare(catalog)
        if count := sum(one.key.startswith(prefix) for one in photos):
            begin(count)
        try:
            await update.run(photos)
        except NoSpaceError:
            await writer.finish(complete=False)
            raise
        finally:
            await update.renderer.close()
        await writer.finish(complete=update.is_complete)
        return update.decoded


class _Update:
    def __init__(
        self, connection: CommandContext, catalog: CurrentContents, writer: IndexWriter, prefix: str, deadline: float
    ) -> None:
        self._connection = connection
        self._catalog = catalog
        self._writer = writer
        self._prefix = prefix
        self._deadline = deadline
        self._cache = ThumbnailCache(connection)
        self._jobs = settings_or_defaults(connection.home.root).keep or ()
        self._stops = 0
        self.renderer = Renderer()
        self.is_complete = True
        self.decoded = 0

    async def run(self, photos: Sequence[VersionEntry]) -> None:
        await self._connection.workers.run(Lane.DISK, self._cache.prune)
        albums = tuple(one.key + SEPARATOR for one in await list_published(self._connection)) if photos else ()
        flushed = loop_time()
        for count, photo in enumerate(sorted(photos, key=lambda one: not one.key.startswith(albums)), 1):
            if not await self._writer.reuse(photo) and (picture := await self._picture(photo)):
                self._writer.add(photo, picture)
            if count % _FLUSH_PHOTOS == 0 or loop_time() > flushed + _FLUSH_SECONDS:
                await self._writer.flush()
                flushed = loop_time()
        await self._writer.flush()

    async def _picture(self, photo: VersionEntry) -> bytes | None:
        if photo.key.startswith(self._prefix) and loop_time() < self._deadline:
            try:
                if refusal := await refusal_to_decode(self._catalog, photo, self._catalog):
                    return await self._adopt(refusal.thumbnail) if refusal.thumbnail else None
                return await self._pop_or_render(photo)
            except LostConnectionError:
                raise
            except BusyError:
                self._stops += 1
                if self._stops == _STOPS_MAX:
                    await self._writer.flush()
                    raise
            except IntegrityError, UnreachableError:
                pass
        self.is_complete = False
        return None

    async def _adopt(self, thumbnail: Cap) -> bytes | None:
        """Fetch another member's thumbnail; None if it is gone or invalid. Raises `UnreachableError`."""
        with suppress(IntegrityError, NotFoundError):
            return open_thumbnail(thumbnail.key, await self._connection.link.fetch(thumbnail.root))
        return None

    async def _pop_or_render(self, photo: VersionEntry) -> bytes:
        """Remove a photo's thumbnail from the cache and return it, or else render it. Failures remain cached."""
        workers = self._connection.workers
        if picture := await workers.run(Lane.DISK, self._cache.read, photo):
            await workers.run(Lane.DISK, self._cache.discard, photo)
        elif picture is None:
            if self._jobs and (source := await workers.run(Lane.DISK, _read_source, self._jobs, photo)):
                picture = await self.renderer.render(_as_stream(source), len(source))
            else:
                picture = await self.renderer.render_stored(self._connection, photo)
            self.decoded += 1
            if not picture:
                await workers.run(Lane.DISK, self._cache.write, photo, picture)
        return picture


def _read_source(jobs: Sequence[BackupSettings], photo: VersionEntry) -> bytes | None:
    """Read a photo from its source folder, since there may be no local copy; return None if it is changed or gone."""
    for job in (one for one in jobs if photo.key.startswith(one.key + SEPARATOR)):
        path = Path(job.folder, *map(name_of, photo.key[len(job.key) + 1 :].split(SEPARATOR)))
        with suppress(OSError):
            if path.stat().st_size == photo.size and blake3(data := path.read_bytes()).digest() == photo.digest:
                return data
    return None


async def _as_stream(data: bytes) -> AsyncIterator[bytes]:
    yield data
