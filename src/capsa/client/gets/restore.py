"""`get -r`: restore all files below a prefix, many at once, each completely or not at all.

Files come first, then links, then empty folders: so no restored link can redirect a file. Existing files that are the
same stay as they are, so that a repeat continues where it stopped.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.client.batches import abatched
from capsa.client.catalog.contents import Contents
from capsa.client.files.disk_paths import name_of
from capsa.client.gets.blocks import PATIENCE_SECONDS, LastingBlocks, ManyBlocks, NothingComesError, PatientBlocks
from capsa.client.gets.group_commit import FileCommitter, KeptFile, LinkOrFolder, SmallFile
from capsa.client.gets.reader import FileReader, open_part
from capsa.client.gets.target_file import PartFile
from capsa.client.gets.target_tree import Existence, ExistingFile, Look, TargetTree, look
from capsa.client.puts.jobs import Progress, ignore_progress
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.view import KeyView
from capsa.core.files.names import SEPARATOR
from capsa.core.files.pages import DEFAULT_SHAPE, Kind, Root, Shape
from capsa.core.files.restore_paths import RestorePath, Selection, check_link
from capsa.errors import (
    CapsaError,
    IntegrityError,
    LostConnectionError,
    NoSpaceError,
    NotFoundError,
)
from capsa.net.rpc import RequestLimiter
from capsa.runtime import Lane, Workers, flat_task_group, wait_uncancelled

BUDGET: Final = 32 * 1024 * 1024
"""Bytes that all files under way may weigh together."""
WEIGHT_MIN: Final = 256 * 1024
WEIGHT_MAX: Final = 16 * 1024 * 1024
"""A file weighs as much as its bytes, within these limits: for its bookkeeping, and for its window of blocks."""
_LOOK_AT_ONCE: Final = 64
_TO_BE_FETCHED: Final = (Existence.NOTHING, Existence.OTHER)


class Restored(Struct, frozen=True):
    """The outcome for one file, link or empty folder; `error` is set if it failed."""

    version: VersionEntry
    path: Path | None = None
    unchanged: bool = False
    seconds: float = 0.0
    error: CapsaError | None = None


@dataclass(frozen=True, slots=True)
class Order:
    """The files to restore, the target folder, and whether to replace existing files; `report` is called for each."""

    selection: Selection
    target: Path
    overwrite: bool
    report: Callable[[Restored], None] = field(repr=False)
    progress: Progress = field(repr=False, default=ignore_progress)
    all_links: bool = False
    """Whether links are made whatever their targets are."""
    name: str = ""
    """What the restored folder is called on the disk, if that was chosen; then empty folders get their modes, too."""


async def selected(contents: Contents, selection: Selection) -> AsyncIterator[VersionEntry]:
    """Yield the current versions of a selection, by key, the metadata of a folder before its files.

    A folder that was stored empty and has something in it now has metadata in its place.
    """
    folders: list[VersionEntry] = []
    empty: dict[str, VersionEntry] = {}
    if selection.key:
        alone = await contents.look_up(selection.key)
        folders += alone.metadata[:1]
        if alone.current is not None and _may_be_filled(alone):
            empty[alone.key] = alone.current
        elif alone.current is not None:
            yield alone.current
    async for view in contents.scan_all(selection.prefix):
        if view.current is not None:
            for folder in folders:
                if view.key.startswith(folder.key + SEPARATOR):
                    empty.pop(folder.key, None)
                    yield folder
            # Other keys lie between a folder's own and those in it: `a-b` between `a` and `a/b`.
            folders = [folder for folder in folders if view.key < folder.key + SEPARATOR]
            if _may_be_filled(view):
                empty[view.key] = view.current
            else:
                yield view.current
        folders += view.metadata[:1]
    for version in empty.values():
        yield version


def _may_be_filled(view: KeyView) -> bool:
    """Whether a folder was stored empty, and had something in it at some time."""
    return bool(view.metadata) and view.current is not None and view.current.kind is Kind.FOLDER


class Restorer:
    """One restore of one tree, through the home's node.

    Existing files are examined on another lane than the one that writes, with descriptors of its own, so that the next
    files are found and fetched while the disk is busy.
    """

    def __init__(
        self,
        blocks: ManyBlocks,
        order: Order,
        *,
        workers: Workers,
        shape: Shape = DEFAULT_SHAPE,
        patience: float = PATIENCE_SECONDS,
    ) -> None:
        """Wait at most `patience` seconds for a block that cannot be reached."""
        self._order = order
        self._workers = workers
        self._blocks = PatientBlocks(LastingBlocks(blocks), patience=patience)
        self._reader = FileReader(self._blocks, workers=workers, shape=shape)
        self._tree, self._seen = TargetTree(order.target), TargetTree(order.target)
        self._committer = FileCommitter(self._tree, workers)
        self._limiter = RequestLimiter(BUDGET // WEIGHT_MIN, BUDGET)

    async def restore(self, versions: Callable[[], AsyncIterator[VersionEntry]]) -> None:
        """Restore the files that `versions` yields, the same at each call; report each when it is durable.

        A file that fails is reported with its error and does not stop the rest. Raises `NoSpaceError` on a full disk
        and `UnreachableError` if no more blocks arrive; part files then stay for a repeat.
        """
        try:
            async with flat_task_group() as group:
                committing = group.create_task(self._committer.run())
                await self._restore_all(versions)
                committing.cancel()
        finally:
            try:
                await wait_uncancelled(asyncio.ensure_future(self._workers.run(Lane.DISK, self._tree.close)))
            finally:
                await wait_uncancelled(asyncio.ensure_future(self._workers.run(Lane.SEAL, self._seen.close)))

    async def _restore_all(self, versions: Callable[[], AsyncIterator[VersionEntry]]) -> None:
        kinds = {Kind.FILE}
        has_metadata = False

        async def of_kind(kind: Kind) -> AsyncIterator[VersionEntry]:
            nonlocal has_metadata
            async for version in versions():
                if version.is_folder_metadata:
                    has_metadata = True
                    await self._begin_folder(version, kind)
                    continue
                kinds.add(version.kind)
                if version.kind is kind:
                    yield version

        # One pass for each kind: later kinds are read again, not kept in memory.
        for kind in (Kind.FILE, Kind.LINK, Kind.FOLDER):
            if kind in kinds:
                async with asyncio.TaskGroup() as files:
                    async for some in abatched(of_kind(kind), _LOOK_AT_ONCE):
                        await self._begin(some, files)
        if has_metadata:  # last, since new files change a folder's time
            async for some in abatched((one async for one in versions() if one.is_folder_metadata), _LOOK_AT_ONCE):
                await self._finish_folders(some)

    def _place(self, version: VersionEntry) -> RestorePath:
        """Return where a version goes, by the names on the disk, which keys may spell differently."""
        place = self._order.selection.place(version.key)
        names = [*map(name_of, (*place.folders, place.name))]
        names[0] = self._order.name or names[0]
        return RestorePath(tuple(names[:-1]), names[-1], place.inside)

    async def _begin_folder(self, folder: VersionEntry, kind: Kind) -> None:
        """Make a folder before its first file, so that its files are private from the start."""
        if kind is Kind.FILE:
            with suppress(CapsaError):  # its files will report the same error
                begin = partial(self._tree.begin_folder, adopt=bool(self._order.name))
                await self._workers.run(Lane.DISK, begin, self._place(folder))

    async def _finish_folders(self, folders: Sequence[VersionEntry]) -> None:
        """Set the times and permissions of folders."""
        blocks = await self._blocks.fetch_several([folder.cap.root for folder in folders])
        for folder in folders:
            try:
                place, root = self._place(folder), await self._reader.open(folder.cap, blocks.get(folder.cap.root))
                finish = partial(self._tree.finish_folder, overwrite=self._order.overwrite)
                await self._workers.run(Lane.DISK, finish, place, root.mode, root.mtime_ns)
            except NotFoundError:  # none of its files could be restored
                continue
            except CapsaError as error:
                self._order.report(Restored(folder, error=error))
                if isinstance(error, IntegrityError):  # no repeat would finish it, and puts would skip it for ever
                    await self._workers.run(Lane.DISK, self._tree.leave_private, self._place(folder))

    async def _begin(self, versions: Sequence[VersionEntry], files: asyncio.TaskGroup) -> None:
        """Examine what exists, and start fetching the rest as far as there is room."""
        looks = await self._workers.run(Lane.SEAL, self._look_all, versions)
        wanted = [
            version.cap.root
            for version, found in zip(versions, looks, strict=True)
            if not isinstance(found, CapsaError) and found[1] in _TO_BE_FETCHED
        ]
        roots = await self._blocks.fetch_several(wanted) if wanted else {}
        for version, found in zip(versions, looks, strict=True):
            if isinstance(found, CapsaError):
                self._order.report(Restored(version, error=found))
            else:
                place, there = found
                weight = min(max(version.size, WEIGHT_MIN), WEIGHT_MAX)
                await self._limiter.enter(weight)
                files.create_task(self._restore(version, place, there, weight, roots.get(version.cap.root)))

    def _look_all(self, versions: Sequence[VersionEntry]) -> list[tuple[RestorePath, Look] | CapsaError]:
        found: list[tuple[RestorePath, Look] | CapsaError] = []
        for version in versions:
            try:
                place = self._place(version)
                there: Look = Existence.NOTHING
                if version.kind is Kind.FILE:
                    there = look(self._seen, place, version, overwrite=self._order.overwrite)
                found.append((place, there))
            except CapsaError as error:
                found.append(error)
        return found

    async def _restore(
        self, version: VersionEntry, place: RestorePath, there: Look, weight: int, block: memoryview | None
    ) -> None:
        loop = asyncio.get_running_loop()
        began = loop.time()
        path = self._seen.path_of(place)
        try:
            new = await self._bring(version, place, path, there, block)
        except CapsaError as error:
            self._order.report(Restored(version, path, error=error))
            if isinstance(error, NoSpaceError | NothingComesError | LostConnectionError):
                raise
        else:
            self._order.report(Restored(version, path, not new, loop.time() - began))
        finally:
            self._limiter.leave(weight)

    async def _bring(
        self, version: VersionEntry, place: RestorePath, path: Path, there: Look, block: memoryview | None
    ) -> bool:
        """Restore a version to its place; return whether it is new. `block` has its root, if that is there already."""
        if isinstance(there, ExistingFile):
            there = await self._compare(there)
        if there is Existence.SAME:
            self._order.progress(version.size)
            return await self._committer.commit(KeptFile(place, version.cap.root))
        root = await self._reader.open(version.cap, block)
        _check_root(root, version)
        overwrite = there is Existence.OTHER
        if version.kind is not Kind.FILE:
            if version.kind is Kind.LINK and not self._order.all_links:
                check_link(place, root.link_target)
            return await self._committer.commit(LinkOrFolder(place, root, self._order.overwrite))
        if not root.entries:
            new = await self._committer.commit(SmallFile(place, path, root, version.cap.root, overwrite))
            self._order.progress(version.size)
            return new
        part = await open_part(self._workers, Lane.DISK, partial(self._open_part, place, version, overwrite))
        try:
            await self._reader.fill(part, root, progress=self._order.progress)
            await self._workers.run(Lane.DISK, part.dress, mtime_ns=root.mtime_ns, mode=root.mode)
            return await self._committer.commit(part)
        finally:
            # On the lane of the committer, which may be using it.
            await wait_uncancelled(asyncio.ensure_future(self._workers.run(Lane.DISK, part.close)))

    async def _compare(self, existing: ExistingFile) -> Existence:
        try:
            while (existence := await self._workers.run(Lane.SEAL, existing.compare)) is None:
                pass
            return existence
        finally:
            await wait_uncancelled(asyncio.ensure_future(self._workers.run(Lane.SEAL, existing.close)))

    def _open_part(self, place: RestorePath, version: VersionEntry, overwrite: bool) -> PartFile:
        folder = self._tree.open(place.folders, make=True)
        return PartFile(self._tree.path_of(place), version.cap.root, overwrite=overwrite, folder=folder)


def _check_root(root: Root, version: VersionEntry) -> None:
    same = (root.kind, root.size) == (version.kind, version.size)
    if not same or (root.kind is Kind.FILE and root.digest != version.digest):
        raise IntegrityError("The catalog and the stored file contradict each other.", "Put the file again.")
