"""Share one file or folder by its cap, and open a folder that was shared so."""

from __future__ import annotations

from dataclasses import replace

from msgspec import Struct

from capsa.api.catalog.lookup import find_view
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.create import share_folder
from capsa.client.catalog.versions import pick
from capsa.client.publications.reader import open_shared
from capsa.core.files.caps import Cap, format_cap
from capsa.core.files.names import Spellings
from capsa.core.files.pages import Kind
from capsa.errors import RefusedError, UsageError


class SharedPath(Struct, frozen=True):
    """A file or a `folder`, and the `cap` that lets members read it: a secret."""

    path: str
    cap: str
    folder: bool

    def __repr__(self) -> str:
        return f"SharedPath(key={self.path!r})"


async def share(
    connection: CommandContext, asked: Spellings, *, folders: bool = False, at: str | None = None
) -> SharedPath:
    """Return the cap of the file that a connection shows; with `folders` also of a folder, as it is or was `at`."""
    contents = await connection.shown()
    path = await contents.spelling(asked)
    if not path:
        raise UsageError("You cannot share all files at once.", "Name a file or a folder.")
    if await contents.is_folder(path):
        if folders:
            return SharedPath(path, await share_folder(connection, path, at), folder=True)
        kind = Kind.FOLDER
    else:
        version = pick(await find_view(contents, (path,)), None)
        if (kind := version.kind) is Kind.FILE:
            version = await connection.files().catalog.pin(version)
            return SharedPath(path, format_cap(version.cap), folder=False)
    what = f"{path} is a {kind.name.lower()}"
    if folders:
        raise RefusedError(f"{what}, and only files and folders can be shared.", "Share the folder that it is in.")
    raise RefusedError(f"{what}, and only single files can be shared.", "Share each file by itself.")


async def view_shared(connection: CommandContext, cap: Cap) -> CommandContext:
    """Return a connection that shows a shared folder; raises `RefusedError` for the cap of a file."""
    return replace(connection, view=await open_shared(connection.link, connection.reader(), cap))
