"""`get -r`: restore all files below a prefix, many at once, each completely or not at all.

Files come first, then links, then empty folders: so no restored link can redirect a file. Existing files that are the
same stay as they are, so that a repeat continues where it stopped.
"""

from __future__ import annotations

import asyncio
import os
import stat
from collections import Counter
from collections.abc import AsyncIterator, Callable, Container, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from heapq import nlargest
from itertools import chain, pairwise
from pathlib import Path
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.catalog.contents import Contents
from capsa.client.files.disk_paths import name_of
from capsa.client.gets.attributes import AttributeRules, Outfit
from capsa.client.gets.blocks import (
    PATIENCE_SECONDS,
    LastingBlocks,
    ManyBlocks,
    NothingComesError,
    PatientBlocks,
    PostponedError,
)
from capsa.client.gets.group_commit import FileCommitter, SmallFile
from capsa.client.gets.reader import FileReader, open_part
from capsa.client.gets.target_file import PartFile, part_name
from capsa.client.gets.target_tree import Existence, ExistingFile, Look, TargetTree, look
from capsa.client.puts.jobs import Progress, ignore_progress
from capsa.core.catalog.disk_names import DiskNames, full_key
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import read_attributes
from capsa.core.catalog.view import KeyView
from capsa.core.files.attributes import Attributes
from capsa.core.files.long_keys import anchor_of, is_deep, is_shortened, shortened_prefix
from capsa.core.files.names import SEPARATOR, lies_in
from capsa.core.files.pages import DEFAULT_SHAPE, MEDIA_TYPE_FOLDER_METADATA, Kind, Root, Shape
from capsa.core.files.restore_paths import RestorePath, Selection, check_link
from capsa.core.ids import BlockId
from capsa.core.snapshots.listing import LISTING
from capsa.errors import (
    CapsaError,
    IntegrityError,
    LostConnectionError,
    NoSpaceError,
    NotFoundError,
    RefusedError,
)
from capsa.net.rpc import RequestLimiter
from capsa.runtime import Lane, Workers, flat_task_group, wait_uncancelled

BUDGET: Final = 32 * 1024 * 1024
"""Bytes that all files under way may weigh together."""
WEIGHT_MIN: Final = 256 * 1024
WEIGHT_MAX: Final = 16 * 1024 * 1024
"""A file weighs as much as its bytes, within these limits: for its bookkeeping, and for its window of blocks."""
_LOOK_AT_ONCE: Final = 64
_SORTED_TOGETHER: Final = 16_384
_KEPT_MAX: Final = 16_384
"""Links and folders that wait in memory for their turn. If there are more, they are read again."""
_TO_BE_FETCHED: Final = (Existence.NOTHING, Existence.OTHER)
_ENTERABLE: Final = stat.S_IRUSR | stat.S_IXUSR
_HARD_LINK: Final = "hard link"

Wanted: TypeAlias = Callable[[VersionEntry], bool]
"""Whether a version of the selection is restored."""


class Restored(Struct, frozen=True):
    """The outcome for one file, link or empty folder; `error` is set if it failed.

    `lacking` names the attributes that it could not get. A folder with files has an outcome only with either.
    """

    version: VersionEntry
    path: Path | None = None
    unchanged: bool = False
    seconds: float = 0.0
    error: CapsaError | None = None
    lacking: tuple[str, ...] = ()


class _RestoredName(Struct, frozen=True):
    """One name of a restored file, and the attributes that the file lacks under all its names."""

    place: RestorePath
    lacking: Sequence[str]


class Comparison(Struct, frozen=True):
    """The result of comparing the files on the disk with the stored ones.

    The keys in `same` match, unless their files changed after `since_ns`.
    Only the keys in `replaceable` may be overwritten.
    """

    same: Container[str]
    replaceable: Container[str]
    since_ns: int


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
    """What the restored folder is called on the disk, if chosen; then existing folders get their modes, too."""
    attributes: AttributeRules | None = None
    """How owners, extended attributes, hard links and holes are restored; None for another member's files."""
    compared: Comparison | None = None
    """What is known of the existing files; with it, those that are the same get their permissions, too."""
    wanted: Wanted = field(repr=False, default=lambda version: True)
    _names: DiskNames = field(repr=False, default_factory=DiskNames)

    async def versions(self, contents: Contents) -> AsyncIterator[VersionEntry]:
        """Yield the wanted versions as `selected` does."""
        async for version in selected(contents, self.selection):
            self._names.learn(version)
            if self.wanted(version):
                yield version

    def place(self, version: VersionEntry) -> RestorePath:
        """Return where one of the `versions` goes, by the names on the disk, which keys may spell differently."""
        key = full_key(version)
        place = (Selection(key) if version.key == self.selection.key else self.selection).place(key)
        names = [*map(os.fsdecode, self._names.of(version)[-1 - len(place.folders) :])]
        names[0] = self.name or names[0]
        return RestorePath(tuple(names[:-1]), names[-1], place.inside)

    def may_replace(self, key: str) -> bool:
        """Whether what is in the place of a key may be overwritten."""
        return self.overwrite and (self.compared is None or key in self.compared.replaceable)

    @property
    def renews(self) -> bool:
        """Whether files and folders that are there get the stored permissions."""
        return self.overwrite or self.compared is not None


async def selected(contents: Contents, selection: Selection) -> AsyncIterator[VersionEntry]:
    """Yield the current versions of a selection, by key, the metadata of a folder before its files.

    A folder that was stored empty and has something in it now has metadata in its place. So has a deep folder
    (`capsa.core.files.long_keys`), whose files may come before it. The selection's key may exceed the limit.
    """
    async for version in _by_key(contents, selection):
        yield _with_files(version)
    if is_deep(selection.key) and not is_shortened(selection.key):
        async for view in contents.scan(shortened_prefix(anchor_of(selection.key))):
            if lies_in(full_key(view.versions[0]), selection.key):
                yield _with_files(view.versions[0])


def _with_files(version: VersionEntry) -> VersionEntry:
    is_deep_folder = version.kind is Kind.FOLDER and is_deep(version.key)
    return replace(version, media_type=MEDIA_TYPE_FOLDER_METADATA) if is_deep_folder else version


async def _by_key(contents: Contents, selection: Selection) -> AsyncIterator[VersionEntry]:
    folders: list[VersionEntry] = []
    empty: dict[str, VersionEntry] = {}
    is_snapshot = LISTING in contents.roots  # it has a folder even if no file in that could be read
    if selection.key:
        alone = await contents.look_up(selection.key)
        if is_snapshot and alone.metadata and alone.current is None:
            yield alone.metadata[0]
        else:
            folders += alone.metadata[:1]
        if alone.current is not None and _may_be_filled(alone):
            empty[alone.key] = alone.current
        elif alone.current is not None:
            yield alone.current
    async for view in contents.scan_all(selection.prefix):
        is_folder = is_snapshot and view.metadata and view.current is None
        if is_folder or view.current is not None:
            for folder in folders:
                if view.key.startswith(folder.key + SEPARATOR):
                    empty.pop(folder.key, None)
                    yield folder
            # Other keys lie between a folder's own and those in it: `a-b` between `a` and `a/b`.
            folders = [folder for folder in folders if view.key < folder.key + SEPARATOR]
            if view.current is None:
                yield view.metadata[0]
                continue
            if _may_be_filled(view):
                empty[view.key] = view.current
            else:
                yield view.current
        folders += view.metadata[:1]
    for version in empty.values():
        yield version


async def pack_by_pack(
    versions: AsyncIterator[VersionEntry], following: dict[BlockId, BlockId]
) -> AsyncIterator[VersionEntry]:
    """Yield versions so that those of one pack come together: after many nights, neighbours lie in many packs.

    Each pack is noted in `following` with the next one, before its first version comes.
    """
    waiting: dict[BlockId, list[VersionEntry]] = {}
    count = 0
    async for version in versions:
        if version.packing is None:
            yield version
            continue
        waiting.setdefault(version.root, []).append(version)
        if (count := count + 1) == _SORTED_TOGETHER:
            fullest, *others = nlargest(2, waiting, key=lambda pack: len(waiting[pack]))
            following.update((fullest, other) for other in others)
            count -= len(waiting[fullest])
            for one in waiting.pop(fullest):
                yield one
    following.update(pairwise(waiting))
    for one in chain.from_iterable(waiting.values()):
        yield one


def hard_link_identity(version: VersionEntry) -> object | None:
    """Return what the names of one file have in common; None if it had a single name."""
    stored = read_attributes(version)
    if stored is None or not stored.extras.inode:
        return None
    return stored.extras.inode, stored.visible, version.digest, version.mtime_ns


def _pass_of(version: VersionEntry) -> Kind | None:
    """Return the kind that a version is restored with; None for the metadata of a folder, which comes last."""
    return None if version.is_folder_metadata else version.kind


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
        self._source = blocks
        self._following: dict[BlockId, BlockId] = {}
        self._ahead, self._has_ahead = BlockId(b""), asyncio.Event()
        self._blocks = PatientBlocks(LastingBlocks(blocks), patience=patience)
        self._reader = FileReader(self._blocks, workers=workers, shape=shape)
        self._tree, self._seen = TargetTree(order.target), TargetTree(order.target)
        self._committer = FileCommitter(self._tree, workers)
        self._limiter = RequestLimiter(BUDGET // WEIGHT_MIN, BUDGET)
        self._has_postponed = False
        self._linked: dict[object, asyncio.Future[_RestoredName | None]] = {}
        """Of files with several names, by what these have in common: the last one that was restored so far."""
        self._under_way: dict[str, asyncio.Future[_RestoredName | None]] = {}
        """By paths in lower case: on a disk that ignores case, two such files would write into one part file."""

    async def restore(self, versions: Callable[[], AsyncIterator[VersionEntry]]) -> None:
        """Restore the files that `versions` yields, the same at each call; report each when it is durable.

        A file that fails is reported with its error and does not stop the rest. Raises `NoSpaceError` on a full disk
        and `UnreachableError` if no more blocks arrive; part files then stay for a repeat.
        """
        try:
            async with flat_task_group() as group:
                helpers = [group.create_task(self._committer.run()), group.create_task(self._read_ahead())]
                await self._restore_all(versions)
                for helper in helpers:
                    helper.cancel()
        finally:
            try:
                await wait_uncancelled(asyncio.ensure_future(self._workers.run(Lane.DISK, self._tree.close)))
            finally:
                await wait_uncancelled(asyncio.ensure_future(self._workers.run(Lane.SEAL, self._seen.close)))

    async def _restore_all(self, versions: Callable[[], AsyncIterator[VersionEntry]]) -> None:
        later: list[VersionEntry] = []
        counts = Counter[Kind | None]()

        async def first_pass() -> AsyncIterator[VersionEntry]:
            async for version in versions():
                if version.kind is Kind.FILE:
                    yield version
                    continue
                if version.is_folder_metadata:
                    await self._begin_folder(version)
                if counts.total() < _KEPT_MAX:
                    later.append(version)
                counts[_pass_of(version)] += 1

        async def later_pass(kind: Kind | None) -> AsyncIterator[VersionEntry]:
            if counts.total() == len(later):
                for version in (one for one in later if _pass_of(one) is kind):
                    yield version
            elif counts[kind]:
                async for version in (one async for one in versions() if _pass_of(one) is kind):
                    yield version

        for found in (first_pass(), later_pass(Kind.LINK), later_pass(Kind.FOLDER)):
            async with asyncio.TaskGroup() as files:
                async for some in abatched(pack_by_pack(found, self._following), _LOOK_AT_ONCE):
                    await self._begin(some, files)
        if self._has_postponed:
            return  # unfinished folders stay writable
        closed: list[VersionEntry] = []
        async for some in abatched(later_pass(None), _LOOK_AT_ONCE):  # last, since new files change a folder's time
            closed += filter(self._is_closed, some)
            await self._finish_folders([one for one in some if not self._is_closed(one)])
        if closed:
            await self._finish_folders(sorted(closed, key=full_key, reverse=True))

    def _is_closed(self, folder: VersionEntry) -> bool:
        """Whether a folder's mode will keep its owner out, so that those in it must be finished first."""
        attributes = self._attributes(folder)
        return attributes is not None and attributes.mode & _ENTERABLE != _ENTERABLE

    def _place(self, version: VersionEntry) -> RestorePath:
        return self._order.place(version)

    def _attributes(self, version: VersionEntry) -> Attributes | None:
        return read_attributes(version) if self._order.attributes else None

    def _outfit(self, version: VersionEntry, mode: int) -> Outfit:
        return Outfit(version.mtime_ns, mode, self._attributes(version), self._order.attributes)

    async def _begin_folder(self, folder: VersionEntry) -> None:
        """Make a folder before its first file, so that its files are private from the start."""
        with suppress(CapsaError):  # its files will report the same error, and so will its finishing
            begin = partial(self._tree.begin_folder, adopt=bool(self._order.name))
            await self._workers.run(Lane.DISK, begin, self._place(folder))

    async def _finish_folders(self, folders: Sequence[VersionEntry]) -> None:
        """Set the times and permissions of folders."""
        plain = [folder for folder in folders if not folder.packing and self._attributes(folder) is None]
        blocks = await self._blocks.fetch_several([folder.root for folder in plain])
        for folder in folders:
            renews = self._order.renews or bool(self._order.name) or is_deep(folder.key)
            try:
                place, outfit = self._place(folder), self._outfit(folder, 0)
                if outfit.attributes is None:  # else they have the mode, and no holder is needed
                    outfit.mode = (await self._reader.open(folder.cap, blocks.get(folder.cap.root))).mode
                await self._workers.run(Lane.DISK, partial(self._tree.finish_folder, overwrite=renews), place, outfit)
                if outfit.lacking:
                    self._order.report(Restored(folder, self._tree.path_of(place), lacking=tuple(outfit.lacking)))
            except NotFoundError as error:  # it could not be made, or its page is lost
                if self._order.compared and self._attributes(folder):
                    self._order.report(Restored(folder, error=RefusedError(error.message)))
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
            if not isinstance(found, CapsaError) and not version.packing
            if found[1] in _TO_BE_FETCHED or (self._order.renews and read_attributes(version) is None)
        ]
        roots = await self._blocks.fetch_several(wanted) if wanted else {}
        for version, found in zip(versions, looks, strict=True):
            if isinstance(found, CapsaError):
                self._order.report(Restored(version, error=found))
            else:
                place, there = found
                weight = min(max(version.size, WEIGHT_MIN), WEIGHT_MAX)
                await self._limiter.enter(weight)
                files.create_task(self._restore(version, place, there, weight, roots.get(version.root)))
                if there in _TO_BE_FETCHED and (pack := self._following.pop(version.root, None)):
                    self._ahead = pack
                    self._has_ahead.set()

    async def _read_ahead(self) -> None:
        """Have the next pack come while the files of this one are written; the link keeps it. Runs until cancelled."""
        while await self._has_ahead.wait():
            self._has_ahead.clear()
            with suppress(CapsaError):  # its files will report it
                await self._source.fetch(self._ahead)

    def _look_all(self, versions: Sequence[VersionEntry]) -> list[tuple[RestorePath, Look] | CapsaError]:
        found: list[tuple[RestorePath, Look] | CapsaError] = []
        for version in versions:
            try:
                place = self._place(version)
                found.append((place, self._look(version, place)))
            except CapsaError as error:
                found.append(error)
        return found

    def _look(self, version: VersionEntry, place: RestorePath) -> Look:
        attributes, compared = None if version.size else self._attributes(version), self._order.compared
        if version.kind is not Kind.FILE or (attributes and attributes.special):
            return Existence.NOTHING
        same_before = compared.since_ns if compared and version.key in compared.same else 0
        return look(self._seen, place, version, overwrite=self._order.may_replace(version.key), same_before=same_before)

    async def _restore(
        self, version: VersionEntry, place: RestorePath, there: Look, weight: int, block: memoryview | None
    ) -> None:
        loop = asyncio.get_running_loop()
        began = loop.time()
        path, outfit = self._seen.path_of(place), self._outfit(version, 0)
        done: asyncio.Future[_RestoredName | None] = loop.create_future()
        before = None
        if outfit.attributes and outfit.attributes.extras.inode:
            file = hard_link_identity(version)
            before, self._linked[file] = self._linked.get(file), done
        first, folded = None, str(path).casefold()
        twin, self._under_way[folded] = self._under_way.get(folded), done
        try:
            if twin:
                await twin
            first = await before if before else None
            new = await self._bring(version, place, outfit, there, block, first)
        except CapsaError as error:
            self._order.report(Restored(version, path, error=error))
            self._has_postponed |= isinstance(error, PostponedError)
            if isinstance(error, NoSpaceError | NothingComesError | LostConnectionError):
                raise
        else:
            self._order.report(Restored(version, path, not new, loop.time() - began, lacking=tuple(outfit.lacking)))
            first = _RestoredName(place, [what for what in outfit.lacking if what != _HARD_LINK])
        finally:
            if not done.cancelled():
                done.set_result(first)
            if self._under_way.get(folded) is done:
                del self._under_way[folded]
            self._limiter.leave(weight)

    async def _bring(
        self,
        version: VersionEntry,
        place: RestorePath,
        outfit: Outfit,
        there: Look,
        block: memoryview | None,
        first: _RestoredName | None,
    ) -> bool:
        """Restore a version to its place; return whether it is new. `block` has its root, if that is there already.

        It becomes a hard link of the file `first`, if possible.
        """
        order, commit = self._order, self._committer.commit
        if isinstance(there, ExistingFile):
            there = await self._compare(there)
        root = None
        if there is not Existence.SAME or (order.renews and outfit.attributes is None):
            root = await self._reader.open(version.cap, block)
            check_root(root, version)
            outfit.mode = root.mode
            if version.kind is Kind.LINK and not order.all_links:
                check_link(place, root.link_target)
        overwrite = order.renews if there is Existence.SAME else order.may_replace(version.key)
        spare = part_name(place.name, version.cap.root)
        if first is not None:
            link = partial(
                self._tree.make_hard_link, first.place, place, spare, overwrite=overwrite, renew=order.renews
            )
            if (new := await self._workers.run(Lane.DISK, link)) is not None:
                order.progress(version.size)
                outfit.lacking += first.lacking
                return await commit(lambda _: new and there is not Existence.SAME)
            outfit.lacking.append(_HARD_LINK)
        if root is None or there is Existence.SAME:
            order.progress(version.size)
            return await commit(partial(_keep, place, spare, outfit, permissions=order.renews))
        if version.kind is Kind.LINK:
            return await commit(
                lambda tree: tree.make_link(place, name_of(root.link_target), outfit, overwrite=overwrite)
            )
        if version.kind is Kind.FOLDER:
            return await commit(lambda tree: tree.make_folder(place, outfit, overwrite=order.renews))
        if outfit.attributes and outfit.attributes.special and not version.size:
            return await commit(lambda tree: tree.make_special(place, outfit, overwrite=overwrite))
        return await self._write(version, place, root, outfit, overwrite=there is Existence.OTHER)

    async def _write(
        self, version: VersionEntry, place: RestorePath, root: Root, outfit: Outfit, *, overwrite: bool
    ) -> bool:
        if not (root := await self._reader.inlined(root)).entries:
            path = self._seen.path_of(place)
            new = await self._committer.commit(SmallFile(place, path, root, version.cap.root, outfit, overwrite))
            self._order.progress(version.size)
            return new
        part = await open_part(self._workers, Lane.DISK, partial(self._open_part, place, version, overwrite))
        try:
            part.sparse = outfit.is_sparse
            await self._reader.fill(part, root, progress=self._order.progress)
            await self._workers.run(Lane.DISK, part.dress, outfit)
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


def _keep(place: RestorePath, spare: str, outfit: Outfit, tree: TargetTree, *, permissions: bool) -> bool:
    """Finish a file that was there already, with the right bytes."""
    tree.drop_twin(place, spare)
    tree.dress(place, outfit, permissions=permissions)
    tree.touch(place)
    return False


def check_root(root: Root, version: VersionEntry) -> None:
    """Raise `IntegrityError` unless a root page is what the catalog says of it."""
    same = (root.kind, root.size) == (version.kind, version.size)
    if not same or (root.kind is Kind.FILE and root.digest != version.digest):
        raise IntegrityError("The catalog and the stored file contradict each other.", "Put the file again.")
