"""Download current, earlier or published files and folders as one ZIP archive."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing
from itertools import takewhile

from capsa.api.home.connection import CommandContext
from capsa.api.publications.folders import means_published, open_published
from capsa.api.snapshots.point_in_time import catalog_at
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import CurrentContents
from capsa.client.gets.archive import Archiver
from capsa.client.gets.order import selected
from capsa.client.publications.reader import OthersContents, open_shared
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.gaps import incomplete
from capsa.core.files.caps import looks_like_cap, parse_cap
from capsa.core.files.names import SEPARATOR, folders_of, last_part, nothing_under
from capsa.core.files.restore_paths import Selection
from capsa.errors import UsageError


class Archive:
    """A ZIP archive of selected files and folders, generated as it is streamed. `name` is its suggested file name."""

    def __init__(
        self, connection: CommandContext, contents: CatalogView, paths: Sequence[str], *, lenient: bool
    ) -> None:
        self._connection = connection
        self._contents = contents
        self._paths = paths
        base, trusted = _common_parent(paths), not isinstance(contents, OthersContents)
        self._archiver = Archiver(
            connection.link, connection.file_workers, Selection(base).prefix, trusted=trusted, lenient=lenient
        )
        self._lenient = lenient
        self.name = f"{last_part(paths[0] if len(paths) == 1 else base) or 'Files'}.zip"

    @property
    def left_out(self) -> int:
        """Return how many files were left out so far; a text in the archive names them."""
        return self._archiver.left_out

    async def stream(self) -> AsyncGenerator[bytes]:
        """Yield the archive's bytes; call this only once. After an error, the output is not a valid ZIP file."""
        async with aclosing(self._archiver.stream(self._versions(), self._connection.clock.now())) as pieces:
            async for piece in pieces:
                yield piece

    async def _versions(self) -> AsyncIterator[VersionEntry]:
        for path in self._paths:
            async for version in selected(self._contents, Selection(path)):
                yield version
        if isinstance(self._contents, CurrentContents) and self._contents.gaps:
            error = incomplete(self._contents.gaps.values(), "The archive may lack files")
            if not self._lenient:
                raise error
            self._archiver.report(error.message)


async def find_archive(
    connection: CommandContext, asked: Sequence[str], *, at: str | None = None, lenient: bool = False
) -> Archive:
    """Prepare a ZIP archive of stored paths, of paths in one published folder, or of a shared folder's cap.

    Raises `NotFoundError` if a path does not exist. If `lenient` is set, unreadable files are left out instead of
    failing.
    """
    if not asked:
        raise UsageError("Nothing was chosen.", "Name a file or a folder.")
    contents: CatalogView
    if len(asked) == 1 and looks_like_cap(asked[0]):
        contents = await open_shared(connection.link, connection.reader(), parse_cap(asked[0]))
        asked = [contents.path]
    elif await means_published(connection, asked[0]):
        contents = await open_published(connection, asked[0])
    else:
        around = asked[0] if len(asked) == 1 else _common_parent(asked)
        contents = await (await catalog_at(connection, at, around)).shown()
    paths = {await contents.spelling(Selection.spellings(one)) for one in asked}
    for path, view in (await contents.look_up_all(paths - {""})).items():
        if view.current is None and not await contents.is_folder(path):
            raise nothing_under(path)
    outermost = [""] if "" in paths else sorted(path for path in paths if paths.isdisjoint(folders_of(path)))
    return Archive(connection, contents, outermost, lenient=lenient)


def _common_parent(paths: Sequence[str]) -> str:
    """Return the deepest folder that contains all the given paths."""
    levels = zip(*(path.split(SEPARATOR)[:-1] for path in paths), strict=False)
    return SEPARATOR.join(names[0] for names in takewhile(lambda names: len(set(names)) == 1, levels))
