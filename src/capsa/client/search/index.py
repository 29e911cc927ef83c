"""The search index of all stored paths, which is kept in the folder `names` of the data directory.

The index is updated from the catalog, and read in parts. It is only a cache, and is rebuilt if it is missing, damaged
or of another version. While another command writes it, or if the disk is not writable, the rows come from the catalog
itself, which is slower. Its files are not synced, because a part that a power loss has truncated fails to decrypt.
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, TypeAlias

from capsa.client.catalog.contents import CatalogView
from capsa.core.catalog.entries import StoredEntry
from capsa.core.catalog.removals import tombstones_in
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, UnionCursor
from capsa.core.encryption import BLOCK_SIZE_MAX
from capsa.core.keys import OwnerKeys
from capsa.core.search.leaves import UnreadLeaves
from capsa.core.search.lines import PART_PATHS, Lines, Part
from capsa.core.search.sealed_index import PartRef, Table, open_part, open_table, seal_part, seal_table
from capsa.errors import FormatError, IntegrityError
from capsa.platform.durable_files import remove_file, replace_file
from capsa.platform.files import open_file
from capsa.platform.locks import FOLDER_LOCK_FILE, folder_locked
from capsa.runtime import Lane, Workers
from capsa.stores.ownership import make_folder, open_or_create

FOLDER: Final = "names"
_TABLE: Final = "table"
_ALL: Final = PathRange()
Names: TypeAlias = tuple[Part, list[str]]
"""One part of the search index, and the table of media types to which its rows refer."""
Change: TypeAlias = tuple[str, list[StoredEntry]]
"""A stored path, and its catalog entries that are not in the search index yet."""


class _Types:
    """Assigns consecutive numbers to media types, so that rows of the search index can refer to them."""

    def __init__(self, known: tuple[str, ...]) -> None:
        self.names = list(known)
        self._places = {name: place for place, name in enumerate(known)}

    def place_of(self, name: str) -> int:
        if name not in self._places:
            self._places[name] = len(self.names)
            self.names.append(name)
        return self._places[name]


async def read_names(contents: CatalogView, paths: PathRange) -> AsyncIterator[Names]:
    """Yield search index rows for a range of paths directly from a catalog or snapshot, without the index on disk."""
    types, lines = _Types(()), Lines()
    cursor = UnionCursor(contents.roots.values(), paths)
    while (view := await contents.drive(cursor.next_path())) is not None:
        removals = (removal.as_entry() for removal in view.removals)
        markers = (marker.as_entry() for marker in view.markers)
        lines.merge(view.path, (*view.versions, *view.removed, *removals, *markers), types.place_of)
        if len(lines.paths) == PART_PATHS:
            yield lines.cut(PART_PATHS), types.names
    while lines.paths:
        yield lines.cut(PART_PATHS), types.names


class NameIndex:
    """The encrypted on-disk search index of stored paths, which is updated from the catalog when it is read."""

    def __init__(self, root: Path, keys: OwnerKeys, workers: Workers, contents: CatalogView) -> None:
        self._folder = root / FOLDER
        self._keys = keys
        self._workers = workers
        self._contents = contents

    async def parts(self, paths: PathRange = _ALL) -> AsyncIterator[Names]:
        """Update the index, and yield in path order its parts that cover a range of paths, by default all."""
        table = await self._up_to_date()
        if table is None:
            unread, types = UnreadLeaves(self._contents.roots.values(), ()), _Types(())
            async for made in self._merged(Table(), unread, types):
                if isinstance(made, Part):
                    yield made, types.names
            return
        names = list(table.types)
        for ref in table.parts:
            if ref.last >= paths.low and (paths.high is None or ref.first < paths.high):
                part = await self._workers.run(Lane.READ, self._load, ref)
                if part is None:
                    await self._workers.run(Lane.READ, self._throw_away, table)
                    async for again in read_names(self._contents, PathRange(ref.first, ref.last + "\0")):
                        yield again
                else:
                    yield part, names

    async def _up_to_date(self) -> Table | None:
        """Update the index from the catalog, and return its table of parts; None if the index cannot be written."""
        table = await self._workers.run(Lane.READ, self._load_table)
        unread, types = UnreadLeaves(self._contents.roots.values(), table.leaves), _Types(table.types)
        first = await self._contents.drive(unread.next_entries())
        if first is None and unread.leaves == table.leaves:
            return table
        try:
            with self._write_lock():
                refs = list[PartRef]()
                async for part in self._merged(table, unread, types, first):
                    refs.append(
                        part if isinstance(part, PartRef) else await self._workers.run(Lane.READ, self._save, part)
                    )
                table = Table(tuple(refs), tuple(types.names), frozenset(unread.leaves))
                await self._workers.run(Lane.READ, self._save_table, table)
                return table
        except OSError, FormatError:
            return None

    async def _merged(
        self, table: Table, unread: UnreadLeaves, types: _Types, change: Change | None = None
    ) -> AsyncIterator[PartRef | Part]:
        """Merge new catalog entries into the index; yield references to unchanged parts and the new parts, in order."""
        refs = deque(table.parts)
        change = change or await self._contents.drive(unread.next_entries())
        while refs or change:
            ref = refs.popleft() if refs else None
            end = refs[0].first if refs else None
            if ref is not None and (change is None or (end is not None and change[0] >= end)):
                yield ref
                continue
            lines = Lines(None if ref is None else await self._workers.run(Lane.READ, self._open, ref))
            while change and (end is None or change[0] < end):
                change = await self._with_implied_removals(change, is_whole=not table.leaves)
                # Changes arrive in path order, so the rows before this path are final, and can be written out.
                if lines.merge(*change, types.place_of) >= 2 * PART_PATHS:
                    yield lines.cut(PART_PATHS)
                change = await self._contents.drive(unread.next_entries())
            while lines.paths:
                yield lines.cut(len(lines.paths) if len(lines.paths) < 2 * PART_PATHS else PART_PATHS)

    async def _with_implied_removals(self, change: Change, *, is_whole: bool) -> Change:
        """Add implied tombstones to a path's new catalog entries, so that the search index omits removed versions.

        Removing a version implicitly removes the same version after compaction has moved it. Finding these removals
        needs all entries of the path, which are looked up unless `is_whole` says that `change` has them.
        """
        path, entries = change
        if not tombstones_in(entries):
            return change
        view = PathView.of(path, entries) if is_whole else await self._contents.look_up(path)
        if not view.implicitly_removed:
            return change
        return path, [*entries, *(removal.as_entry() for removal in view.removals)]

    # --- the disk; all of this runs in a thread

    @contextmanager
    def _write_lock(self) -> Iterator[None]:
        """Lock the index for writing. Raises `OSError` if another command holds the lock."""
        make_folder(self._folder)
        with folder_locked(self._folder, wait=False):
            yield

    def _load_table(self) -> Table:
        """Read the index's table of parts from disk; return an empty table if it is missing or damaged."""
        try:
            return open_table(self._keys, self._read(_TABLE))
        except OSError, IntegrityError:
            return Table()

    def _load(self, ref: PartRef) -> Part | None:
        with suppress(OSError, IntegrityError):
            return self._open(ref)
        return None

    def _open(self, ref: PartRef) -> Part:
        return open_part(ref, self._read(ref.id.hex()))

    def _read(self, name: str) -> bytes:
        with os.fdopen(open_file(self._folder / name), "rb") as file:
            return file.read(BLOCK_SIZE_MAX + 1024)

    def _save(self, part: Part) -> PartRef:
        ref, block = seal_part(self._keys, part)
        self._write(ref.id.hex(), block)
        return ref

    def _save_table(self, table: Table) -> None:
        """Save the search index's table of contents, and delete the index files that it no longer lists."""
        self._write(_TABLE, seal_table(self._keys, table))
        named = {_TABLE, FOLDER_LOCK_FILE, *(ref.id.hex() for ref in table.parts)}
        for path in self._folder.iterdir():
            if path.name not in named:
                remove_file(path)

    def _write(self, name: str, data: bytes) -> None:
        draft = self._folder / f"{name}.new"
        with os.fdopen(open_or_create(draft, os.O_WRONLY | os.O_TRUNC), "wb") as file:
            file.write(data)
        replace_file(draft, self._folder / name)

    def _throw_away(self, table: Table) -> None:
        """Remove a damaged index, unless another command has replaced it meanwhile."""
        if self._load_table() == table:
            with suppress(OSError):
                remove_file(self._folder / _TABLE)
