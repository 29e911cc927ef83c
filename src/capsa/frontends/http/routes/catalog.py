"""Routes for the catalog: versions, holders, the bin, sharing, and copying or moving without sending data."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.api.copies.holders import Holders
from capsa.api.files import shares
from capsa.api.results import CopiedFile, File, StoredFile, TrashEntry, Version
from capsa.api.snapshots.point_in_time import catalog_at
from capsa.core.files.names import spellings
from capsa.errors import UsageError
from capsa.frontends.http.operations import Call, Routes

_LINES_MAX: Final = 1000
_WAIT_SECONDS_MAX: Final = 300.0

routes = Routes()


class Versions(Struct, frozen=True):
    """All versions of a file, newest first."""

    versions: tuple[Version, ...]


class Below(Struct, frozen=True):
    """The filter and pagination for listing the bin."""

    prefix: str = ""
    """List only paths that begin with this prefix."""
    after: str = ""
    """List only paths after this path. Pass the `next` of the previous response."""
    limit: Annotated[int, Meta(ge=1, le=_LINES_MAX)] = _LINES_MAX
    """The approximate maximum number of entries. All versions of a file are listed together."""


class Trash(Struct, frozen=True):
    """One page of the listing of removed versions in the bin."""

    removed: tuple[TrashEntry, ...]
    more: bool
    """Whether further entries follow this page."""
    next: str | None = None
    """The value to pass as `after` for the next page; null on the last page."""


class Restore(Struct, frozen=True):
    """A request to restore one removed file from the bin."""

    key: str
    """The stored path that the file had."""
    version: str | None = None
    """The number or id of the version to restore; by default, the newest."""
    to: str | None = None
    """The stored path to restore the file to; by default, its original path."""


class Share(Struct, frozen=True):
    """A request for the cap (share token) of a file or folder."""

    key: str
    """The stored path to share."""
    at: str | None = None
    """The time or snapshot whose version to share; by default, the current version."""
    folder: bool = False
    """Whether the path may name a folder."""


class Shared(Struct, frozen=True):
    """A response with a cap: a secret token with which other members can read one version of a file or folder."""

    key: str
    cap: str

    def __repr__(self) -> str:
        return f"Shared(key={self.key!r})"


class Wait(Struct, frozen=True):
    """A request to wait until files have all their copies."""

    keys: tuple[str, ...] = ()
    """The stored paths of the files to wait for; by default, all files."""
    timeout: float = 30.0
    """The maximum time to wait, in seconds."""


class Waited(Struct, frozen=True):
    """The result of waiting for copies: the number of files that still have too few."""

    short: int


class At(Struct, frozen=True):
    """The query that selects a file's version by time."""

    at: str | None = None
    """The time or snapshot whose version to use; by default, the current version."""


class Which(Struct, frozen=True):
    """The query that selects one version of a file."""

    version: str | None = None
    """The number or id of the version; by default, the newest."""


@routes.add("GET", "/api/v1/info/{key:path}")
async def describe(call: Call, query: At) -> File:
    """Describe a file, and count its copies."""
    return await call.client.info(call.stored_path, at=query.at)


@routes.add("GET", "/api/v1/holders/{key:path}")
async def find_holders(call: Call, query: Which) -> Holders:
    """List the nodes and targets that hold a file."""
    return await call.client.holders(call.stored_path, version=query.version)


@routes.add("GET", "/api/v1/versions/{key:path}", for_programs=True)
async def list_versions(call: Call) -> Versions:
    """List the versions of a file."""
    return Versions(tuple(await call.files.history(call.stored_path)))


@routes.add("GET", "/api/v1/trash")
async def list_trash(call: Call, query: Below) -> Trash:
    """List the versions in the bin."""
    found: list[TrashEntry] = []
    async for entry in call.client.trash(query.prefix, after=query.after):
        # The next request continues after a path, so all versions of that path must be in this response.
        if len(found) >= query.limit and entry.key != found[-1].key:
            return Trash(tuple(found), True, found[-1].key)
        found.append(entry)
    return Trash(tuple(found), False)


@routes.add("POST", "/api/v1/trash/restore")
async def restore(call: Call, body: Restore) -> StoredFile:
    """Restore one file from the bin."""
    return await call.client.restore(body.key, version=body.version, to=body.to)


@routes.add("POST", "/api/v1/share")
async def share(call: Call, body: Share) -> Shared:
    """Return the cap (share token) with which other members can read a file or a folder."""
    if body.folder:
        then = await catalog_at(await call.connection(), body.at, body.key)
        return Shared(body.key, (await shares.share(then, spellings(body.key), folders=True, at=body.at)).cap)
    return Shared(body.key, await call.client.share(body.key, at=body.at))


@routes.add("POST", "/api/v1/wait")
async def wait(call: Call, body: Wait) -> Waited:
    """Wait until files have their copies.

    The timeout is at most 300 seconds. `short` in the response is the number of files that still lack copies.
    """
    if not 0 <= body.timeout <= _WAIT_SECONDS_MAX:
        raise UsageError(f"A request cannot wait for {body.timeout:g} s.", f"Give 0 to {_WAIT_SECONDS_MAX:g}.")
    return Waited(await call.client.wait(*body.keys, timeout=body.timeout))


class Move(Struct, frozen=True):
    """A request to rename or move a stored file or folder."""

    source: str
    """The stored path of the existing file or folder."""
    to: str
    """The new path, or the destination folder if it ends with a slash."""
    merge: bool = False
    """Whether a folder may be merged into an existing folder."""
    new_version: bool = False
    """Whether to merge, and also add a version where an existing file has different content."""
    only_new: bool = False
    """Whether to refuse if a file exists at the destination, whatever its content."""

    @property
    def expected(self) -> Callable[[str | None], bool] | None:
        """Return a precondition that the destination does not exist if `only_new` is set; otherwise None."""
        return (lambda version: version is None) if self.only_new else None


class Copy(Move, frozen=True):
    """A request to copy a stored file or folder."""

    version: str | int | None = None
    """The number or id of the file's version to copy; by default, the newest."""


class Copied(Struct, frozen=True):
    """The result of a copy or move: the files under their new paths."""

    files: tuple[CopiedFile, ...]


@routes.add("POST", "/api/v1/copy", for_programs=True)
async def copy_files(call: Call, body: Copy) -> Copied:
    """Copy a file or a folder."""
    files = await call.files.copy(
        body.source,
        body.to,
        version=body.version,
        new_version=body.new_version,
        merge=body.merge,
        expected=body.expected,
    )
    return Copied(tuple(files))


@routes.add("POST", "/api/v1/move", for_programs=True)
async def move_files(call: Call, body: Move) -> Copied:
    """Rename or move a file or a folder."""
    files = await call.files.move(
        body.source, body.to, new_version=body.new_version, merge=body.merge, expected=body.expected
    )
    return Copied(tuple(files))
