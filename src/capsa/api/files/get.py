"""Download files and folders, given by stored path or by cap."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from capsa.advice import at_terminal
from capsa.api.catalog.lookup import find_version
from capsa.api.files.open_file import AsyncStoredFile, duplicate
from capsa.api.home.connection import CommandContext
from capsa.api.results import FailedFile, FetchedFile, FileDetails
from capsa.api.runtime import ThreadWorkers
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import CurrentContents
from capsa.client.claim.journal import Journal
from capsa.client.encode.roots import is_private
from capsa.client.files.disk_paths import is_renamed, status_of, target_of
from capsa.client.files.media import own_name
from capsa.client.gets.attributes import AttributeRules
from capsa.client.gets.blocks import PostponedError
from capsa.client.gets.order import Comparison, Restored, RestoreOptions, Wanted
from capsa.client.gets.origins import RestoredOrigins
from capsa.client.gets.reader import FileReader, check_is_file
from capsa.client.gets.restore import Restorer
from capsa.client.gets.sinks import Writable
from capsa.client.gets.target_tree import OnlineOnlyError
from capsa.client.publications.reader import OthersContents, open_shared
from capsa.client.scan.jobs import Progress
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap, looks_like_cap, parse_cap
from capsa.core.files.names import Spellings, nothing_under, spellings
from capsa.core.files.pages import Root
from capsa.core.files.restore_paths import Selection
from capsa.errors import NotFoundError, RefusedError
from capsa.platform.status import is_directory, stub_of
from capsa.runtime import start_task

if TYPE_CHECKING:
    from capsa.client.gets.prefetch import Prefetcher


class FetchedDetails(FetchedFile, frozen=True):
    """The result of downloading a file, link or folder, with extra fields for the command line."""

    place: str = ""
    """The local path, beginning with the destination as the user gave it."""
    kind: str = ""
    seconds: float = 0.0
    is_counted: bool = True
    """Whether this counts as a file. False for a non-empty folder, which is reported only for missing metadata."""


@dataclass(frozen=True, slots=True, repr=False)
class Download:
    """A stored file that is ready to be downloaded. Its stored path is None if it was given by a cap."""

    path: str | None
    cap: Cap
    root: Root
    reader: FileReader

    async def save(
        self,
        target: str | os.PathLike[str] | None,
        span: tuple[int, int] | None = None,
        *,
        overwrite: bool,
        progress: Progress,
    ) -> Path:
        """Write the file, or the byte range `span`, to the local disk atomically, and return its path."""
        path = self._place(target)
        if _is_behind_stub(path):
            raise OnlineOnlyError(path)
        await self.reader.fetch_to(self.cap, self.root, path, span, overwrite=overwrite, progress=progress)
        return path

    def _place(self, target: str | os.PathLike[str] | None) -> Path:
        """Return the local destination path. If the target is a folder or None, the file keeps its own name."""
        path = Path(target or "")
        if is_directory(path):
            return path / own_name(self.root, self.path or "")
        if os.fspath(target or "").endswith(("/", os.sep)):
            raise NotFoundError(f"There is no folder {target}.", "Create it first, or leave out the final slash.")
        return path

    async def stream(self, out: Writable, span: tuple[int, int], progress: Progress) -> None:
        """Write a byte range of the file to a stream. If that is the whole file, its digest is checked at the end."""
        check_is_file(self.root, at_terminal("Fetch it by its path with `capsa get -r PATH`."))
        await self.reader.read(self.root, out, start=span[0], stop=span[1], progress=progress)


def parse_source(text: str) -> Spellings | Cap:
    """Parse an argument as a cap, or else as a stored path with its Unicode spellings. Raises `UsageError`."""
    return parse_cap(text) if looks_like_cap(text) else spellings(text)


async def find_file(
    connection: CommandContext, asked: Spellings | Cap, version: str | None, *, workers: ThreadWorkers | None = None
) -> Download:
    """Look up a file by cap, or by path and version, and prepare its download. Raises `NotFoundError`."""
    if isinstance(asked, Cap):
        stored_path, cap = None, asked
    else:
        found = await find_version(connection, asked, version)
        stored_path, cap = found.key, found.cap
    reader = connection.reader(listed=stored_path is not None, workers=workers)
    return Download(stored_path, cap, await reader.open(cap), reader)


async def get_file(
    connection: CommandContext,
    what: str,
    target: str | os.PathLike[str] | None,
    *,
    version: str | None,
    overwrite: bool,
    progress: Progress,
) -> FetchedFile:
    """Download a file, given by its stored path or a cap, to the local disk atomically."""
    file = await find_file(connection, parse_source(what), version)
    path = await file.save(target, overwrite=overwrite, progress=progress)
    return FetchedFile(
        file.path, str(path.absolute()), file.root.size, file.root.media_type, renamed=is_renamed(path.name)
    )


async def open_file(connection: CommandContext, what: str, version: str | None) -> AsyncStoredFile:
    """Open a file for reading, given by its stored path or a cap."""
    file = await find_file(connection, parse_source(what), version, workers=connection.file_workers)
    return AsyncStoredFile(file.reader, file.root, connection.room)


def reopen_file(connection: CommandContext, what: str, file: AsyncStoredFile) -> AsyncStoredFile:
    """Open the same version that another client has opened as `what`, at the same position."""
    reader = connection.reader(listed=not looks_like_cap(what), workers=connection.file_workers)
    return duplicate(file, reader, connection.room)


async def read_details(connection: CommandContext, stored_path: str) -> FileDetails:
    """Return a file's privacy setting, number of copies and link target. This reads its first block."""
    version = await find_version(connection, spellings(stored_path))
    root = await connection.reader(listed=True).open(version.cap)
    private = is_private(connection.keys.convergence, root, version.cap)
    return FileDetails(private, version.copies, target_of(root.link_target))


async def get_folder(
    connection: CommandContext,
    asked: Spellings | Cap,
    target: Path,
    *,
    overwrite: bool,
    all_links: bool = False,
    name: str = "",
    numeric_ids: bool = False,
    privileged: bool = False,
    compared: Comparison | None = None,
    wanted: Wanted = lambda version: True,
    prefetcher: Prefetcher | None = None,
    progress: Progress,
    begin: Callable[[str], None] = lambda stored_path: None,
) -> AsyncGenerator[FetchedDetails | FailedFile]:
    """Download a folder, given by its stored path or a cap, and yield the result for each file.

    A file that fails does not stop the others. Close the generator to stop early.

    `all_links` also creates links that point outside the folder; it is refused for another member's folder. `name`
    renames the folder inside `target`. `begin` is called with the folder's stored path. See `AttributeRules` for
    `numeric_ids` and `privileged`; the attributes of another member's files are never restored.

    If `prefetcher` is given, this is one round of a restore. It skips the files of earlier rounds. Files that need an
    offline holder are recorded in the prefetcher instead of being yielded.
    """
    contents: CatalogView
    if isinstance(asked, Cap):
        contents = shared = await open_shared(connection.link, connection.reader(), asked)
        selection = Selection(shared.path)
    else:
        contents = await connection.shown()
        selection = Selection(await contents.spelling(asked))
    if all_links and isinstance(contents, OthersContents):
        raise RefusedError(
            "Links in another member's folder could point anywhere on your disk.", at_terminal("Leave out --all-links.")
        )
    begin(selection.path)
    done: asyncio.Queue[Restored | None] = asyncio.Queue()
    rules = None if isinstance(contents, OthersContents) else AttributeRules(numeric_ids, privileged)
    progress = prefetcher.counting_once(progress) if prefetcher else progress
    order = RestoreOptions(
        selection, target, overwrite, done.put_nowait, progress, all_links, name, rules, compared, wanted
    )
    restorer = Restorer(prefetcher or connection.link, order, workers=connection.workers)
    is_first = prefetcher is None or not prefetcher.rounds
    origins = None if isinstance(contents, OthersContents) else await _open_origins(connection, contents, order)
    if origins and is_first:
        await origins.begin()

    def versions() -> AsyncIterator[VersionEntry]:
        return (one async for one in order.versions(contents) if prefetcher is None or prefetcher.is_due(one))

    if prefetcher:
        await prefetcher.begin_round(versions())
    # A task group cannot be used, because the caller may fetch each item of this generator in a different task.
    restoring = start_task(restorer.restore(versions))
    restoring.add_done_callback(lambda _: done.put_nowait(None))
    as_given, absolute = _prefixes_of(target)
    found = not is_first or compared is not None
    try:
        while (restored := await done.get()) is not None:
            found = True
            if prefetcher and isinstance(restored.error, PostponedError):
                prefetcher.postponed.append(restored.version)
                continue
            if prefetcher:
                await prefetcher.settle(restored.version)
            if origins:
                await origins.add(restored)
            yield _result_of(restored, as_given, absolute)
        if origins:
            await origins.flush()
        await restoring
    finally:
        restoring.cancel()
        await asyncio.wait([restoring])
    if not found:
        raise nothing_under(selection.path)


async def _open_origins(
    connection: CommandContext, shown: CatalogView, order: RestoreOptions
) -> RestoredOrigins | None:
    """Create the object that records the local paths to which other computers' files are restored.

    Returns None if the owner never had another computer.
    """
    journal = Journal(connection.link, connection.keys, connection.entropy)
    current = shown if isinstance(shown, CurrentContents) else await connection.contents()
    roster, home = await connection.roster(), connection.home
    living = (node for node, owner in roster.nodes.items() if owner == home.owner)
    if {*living, *roster.revoked_devices(home.owner), *current.newest} <= {home.node}:
        return None
    return RestoredOrigins(journal, current, order, connection.home.node, connection.workers)


def _prefixes_of(folder: Path) -> list[str]:
    """Return a folder's given and absolute paths as string prefixes, because joining strings is faster than `Path`."""
    return [str(path / "name").removesuffix("name") for path in (folder, folder.absolute())]


def _result_of(restored: Restored, as_given: str, absolute: str) -> FetchedDetails | FailedFile:
    version, place = restored.version, str(restored.place)
    if restored.error is not None:
        return FailedFile(version.key, restored.error)
    assert restored.place is not None
    return FetchedDetails(
        version.key,
        absolute + place,
        version.size,
        version.media_type,
        restored.unchanged,
        restored.lacking,
        is_renamed(place),
        place=as_given + place,
        kind=version.kind.name.lower(),
        seconds=round(restored.seconds, 3),
        is_counted=not version.is_folder_metadata,
    )


def _is_behind_stub(path: Path) -> bool:
    """Whether the file at a path is missing only because it is in iCloud, and a stub stands for it."""
    stub = stub_of(path.name)
    return bool(stub and status_of(path.parent / stub, follow=False) and not status_of(path, follow=False))
