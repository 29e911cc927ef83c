"""Copy another member's published files into the owner's files, re-encrypted so that they outlive the album.

The content of such copies, and of copies of shared files, is marked as foreign: it is never decoded as an image.
"""

from __future__ import annotations

from collections.abc import AsyncIterable, AsyncIterator, Sequence
from contextlib import aclosing
from itertools import count
from pathlib import PurePosixPath
from typing import Final

from blake3 import blake3

from capsa.api.files.open_file import AsyncStoredFile
from capsa.api.files.put import NewFile, PutOptions, write, write_several
from capsa.api.home.connection import CommandContext
from capsa.api.publications.folders import open_published
from capsa.api.results import FailedFile
from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.scan.jobs import ignore_progress
from capsa.client.thumbnails.foreign import mark_foreign
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.caps import Cap
from capsa.core.files.names import check_new_path, nothing_under
from capsa.core.files.pages import Kind
from capsa.core.files.restore_paths import Selection
from capsa.core.text.times import moment
from capsa.core.thumbnails.references import attached_to
from capsa.errors import CapsaError, IntegrityError, UsageError

_BATCH_FILES_MAX: Final = 256
_BATCH_SIZE_MAX: Final = 16 * 1024 * 1024
"""The maximum bytes of files that are buffered in memory and stored as one batch. A larger file is streamed."""
_PIECE_SIZE: Final = 1024 * 1024


async def save_published(connection: CommandContext, source: str, target: str) -> int:
    """Copy a published file or folder to the stored path `target`, and return its number of files.

    Symbolic links are skipped. If a name is taken by different content, a number is added: `sea (2).jpg`. Repeating the
    call stores only the missing files. The error of a damaged or refused file is raised after the others are stored.
    """
    target = check_new_path(target)
    album = await open_published(connection, source)
    source = await album.spelling(Selection.spellings(source))
    files = (one async for view in album.scan_folder(source) if (one := view.current) and one.kind is Kind.FILE)
    saved, errors = 0, list[CapsaError]()
    async for versions in abatched(files, _BATCH_FILES_MAX):
        own, missing = await connection.contents(), dict[str, VersionEntry]()
        for version in versions:
            if stored_path := await _free_stored_path(own, target + version.key[len(source) :], version, missing):
                missing[stored_path] = version
        for some in batched(missing.items(), size_max=_BATCH_SIZE_MAX, size=lambda pair: pair[1].size):
            errors = [*errors, *await _copy(connection, some, is_foreign=not album.is_own)][:1]
        saved += len(versions)
    if errors or not saved:
        raise errors[0] if errors else nothing_under(source)
    return saved


async def as_foreign(
    connection: CommandContext, pieces: AsyncIterable[bytes], thumbnail: Cap | None = None
) -> AsyncIterator[bytes]:
    """Pass through the bytes of another member's file, and mark them as untrusted before a put can commit them."""
    digest = blake3()
    async for piece in pieces:
        digest.update(piece)
        yield piece
    await mark_foreign(connection.files().recorder, {digest.digest(): thumbnail})


async def _free_stored_path(
    own: CatalogView, wanted: str, version: VersionEntry, planned: dict[str, VersionEntry]
) -> str | None:
    """Return an unused stored path for a copy of a file; None if an identical copy is stored already."""
    path, stored_path, numbers = PurePosixPath(wanted), wanted, count(2)
    while (there := planned.get(stored_path) or (await own.look_up(stored_path)).current) or await own.is_folder(
        stored_path
    ):
        if there and (there.kind, there.digest) == (Kind.FILE, version.digest):
            return None
        stored_path = str(path.with_stem(f"{path.stem} ({next(numbers)})"))
    return stored_path


async def _copy(
    connection: CommandContext, files: Sequence[tuple[str, VersionEntry]], *, is_foreign: bool
) -> list[CapsaError]:
    reader = connection.reader(listed=True, workers=connection.file_workers)
    small, errors = list[NewFile](), list[CapsaError]()
    thumbnails: dict[bytes, Cap | None] = {}
    for stored_path, version in files:
        try:
            root, modified = await reader.open(version.cap), moment(version.mtime_ns / 1e9)
            if (root.kind, root.size, root.digest) != (Kind.FILE, version.size, version.digest):
                raise IntegrityError(f"{version.key} is not the file that its album lists.", "Tell that member.")
            async with AsyncStoredFile(reader, root, connection.room) as file:
                if root.size <= _BATCH_SIZE_MAX:
                    small.append(NewFile(stored_path, data := await file.read(), modified))
                    thumbnails[blake3(data).digest()] = attached_to(version)
                    continue
                async with aclosing(file.pieces(range(root.size), _PIECE_SIZE)) as pieces:
                    content: AsyncIterable[bytes] = (bytes(piece) async for piece in pieces)
                    if is_foreign:
                        content = as_foreign(connection, content, attached_to(version))
                    await write(connection, stored_path, content, PutOptions(), ignore_progress, modified)
        except (IntegrityError, UsageError) as error:
            errors.append(error)
    if is_foreign and small:
        await mark_foreign(connection.files().recorder, thumbnails)
    stored = await write_several(connection, small, PutOptions()) if small else []
    return errors + [one.error for one in stored if isinstance(one, FailedFile)]
