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
    """What is meant: those whose keys begin with `prefix`, behind the key `after`, about `limit` of them."""

    prefix: str = ""
    after: str = ""
    limit: Annotated[int, Meta(ge=1, le=_LINES_MAX)] = _LINES_MAX


class Trash(Struct, frozen=True):
    """Removed versions; `more` if there are others behind them, and then `next` is where it goes on."""

    removed: tuple[TrashEntry, ...]
    more: bool
    next: str | None = None


class Restore(Struct, frozen=True):
    """A removed file; by default its newest version, under its own key."""

    key: str
    version: str | None = None
    to: str | None = None


class Share(Struct, frozen=True):
    """The file to share, by default as it is now; with `folder`, it may be one."""

    key: str
    at: str | None = None
    folder: bool = False


class Shared(Struct, frozen=True):
    """The cap of a file: a secret by which members can read this version of it."""

    key: str
    cap: str

    def __repr__(self) -> str:
        return f"Shared(key={self.key!r})"


class Wait(Struct, frozen=True):
    """The files to wait for, by default all, and how many seconds at most."""

    keys: tuple[str, ...] = ()
    timeout: float = 30.0


class Waited(Struct, frozen=True):
    """How many files still lack copies."""

    short: int


class At(Struct, frozen=True):
    """The time whose version is meant, by default now."""

    at: str | None = None


class Which(Struct, frozen=True):
    """Which version is meant, by number or id; by default the newest."""

    version: str | None = None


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
        if len(found) >= query.limit and entry.key != found[-1].key:  # all versions of a key come together
            return Trash(tuple(found), True, found[-1].key)
        found.append(entry)
    return Trash(tuple(found), False)


@routes.add("POST", "/api/v1/trash/restore")
async def restore(call: Call, body: Restore) -> StoredFile:
    """Restore one file from the bin."""
    return await call.client.restore(body.key, version=body.version, to=body.to)


@routes.add("POST", "/api/v1/share")
async def share(call: Call, body: Share) -> Shared:
    """Return the cap of a file or a folder."""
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
    """A file or folder, and its new name; with a slash at its end, `to` is the folder to go into.

    With `merge`, a folder is joined with one that exists. With `new_version`, also, a file that holds other bytes gets
    a version. With `only_new`, nothing is done where `to` holds a file, whatever its bytes are.
    """

    source: str
    to: str
    merge: bool = False
    new_version: bool = False
    only_new: bool = False

    @property
    def expected(self) -> Callable[[str | None], bool] | None:
        """Return the condition on the version that the target holds, if there is one."""
        return (lambda version: version is None) if self.only_new else None


class Copy(Move, frozen=True):
    """The same for a copy, which may be of one `version` of a file, by number or id."""

    version: str | int | None = None


class Copied(Struct, frozen=True):
    """The files under their new keys."""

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
