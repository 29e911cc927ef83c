"""Share one file or folder by its cap, and open a folder that was shared so."""

from __future__ import annotations

from dataclasses import replace

from msgspec import Struct

from capsa.api.catalog.lookup import find_view
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.create import share_folder
from capsa.api.snapshots.share_notes import noting_share
from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.versions import pick
from capsa.client.publications.reader import open_shared
from capsa.core.files.caps import Cap, format_cap
from capsa.core.files.names import Spellings
from capsa.core.files.pages import Kind
from capsa.errors import RefusedError, UsageError


class SharedPath(Struct, frozen=True):
    """A shared file or folder, with the secret cap that lets members read it."""

    path: str
    cap: str
    folder: bool
    """Whether the path is a folder."""

    def __repr__(self) -> str:
        return f"SharedPath(path={self.path!r})"


async def share(
    connection: CommandContext, asked: Spellings, *, folders: bool = False, at: str | None = None
) -> SharedPath:
    """Return a cap with which other members can read a stored file.

    If `folders` is set, a folder can be shared too, in its current state or as of the time `at`.
    """
    contents = await connection.shown()
    path = await contents.spelling(asked)
    if not path:
        raise UsageError("You cannot share all files at once.", "Name a file or a folder.")
    if await contents.is_folder(path):
        if folders:
            async with noting_share(connection, is_current=at is None):
                cap = await share_folder(connection, path, at)
            return SharedPath(path, cap, folder=True)
        kind = Kind.FOLDER
    else:
        version = pick(await find_view(contents, (path,)), None)
        if (kind := version.kind) is Kind.FILE:
            async with noting_share(connection, is_current=isinstance(contents, CurrentContents)):
                version = await connection.files().catalog.pin(version)
            return SharedPath(path, format_cap(version.cap), folder=False)
    what = f"{path} is a {kind.name.lower()}"
    if folders:
        raise RefusedError(f"{what}, and only files and folders can be shared.", "Share the folder that it is in.")
    raise RefusedError(f"{what}, and only single files can be shared.", "Share each file by itself.")


async def view_shared(connection: CommandContext, cap: Cap) -> CommandContext:
    """Return a context that lists and reads a shared folder. Raises `RefusedError` for the cap of a file."""
    return replace(connection, view=await open_shared(connection.link, connection.reader(), cap))
