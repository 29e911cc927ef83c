"""Versions, the trash, sharing, and copies."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.api.copies.holders import Holders
from capsa.api.results import File, StoredFile, TrashEntry, Version
from capsa.errors import UsageError
from capsa.faces.http.operations import Call, Operation

_LINES_MAX: Final = 1000
_WAIT_SECONDS_MAX: Final = 300.0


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
    """The file to share, by default as it is now."""

    key: str
    at: str | None = None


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


async def describe(call: Call) -> File:
    """Return a file with its copies."""
    return await call.client.info(call.key, at=call.query.at)


class Which(Struct, frozen=True):
    """Which version is meant, by number or id; by default the newest."""

    version: str | None = None


async def find_holders(call: Call) -> Holders:
    """Return which nodes have a file."""
    return await call.client.holders(call.key, version=call.query.version)


async def list_versions(call: Call) -> Versions:
    """Return the versions of a file."""
    return Versions(tuple(await call.client.history(call.key)))


async def list_trash(call: Call) -> Trash:
    """Return what was removed."""
    query: Below = call.query
    found: list[TrashEntry] = []
    async for entry in call.client.trash(query.prefix, after=query.after):
        if len(found) >= query.limit and entry.key != found[-1].key:  # all versions of a key come together
            return Trash(tuple(found), True, found[-1].key)
        found.append(entry)
    return Trash(tuple(found), False)


async def restore(call: Call) -> StoredFile:
    """Bring a file back."""
    body: Restore = call.body
    return await call.client.restore(body.key, version=body.version, to=body.to)


async def share(call: Call) -> Shared:
    """Return the cap of a file."""
    return Shared(call.body.key, await call.client.share(call.body.key, at=call.body.at))


async def wait(call: Call) -> Waited:
    """Wait for missing copies."""
    body: Wait = call.body
    if not 0 <= body.timeout <= _WAIT_SECONDS_MAX:
        raise UsageError(f"A request cannot wait for {body.timeout:g} s.", f"Give 0 to {_WAIT_SECONDS_MAX:g}.")
    return Waited(await call.client.wait(*body.keys, timeout=body.timeout))


OPERATIONS: Final = (
    Operation("GET", "/api/v1/info/{key:path}", "Tell of a file and its copies.", describe, query=At, returns=File),
    Operation("GET", "/api/v1/holders/{key:path}", "Tell who has a file.", find_holders, query=Which, returns=Holders),
    Operation("GET", "/api/v1/versions/{key:path}", "List the versions of a file.", list_versions, returns=Versions),
    Operation("GET", "/api/v1/trash", "List removed files.", list_trash, query=Below, returns=Trash),
    Operation("POST", "/api/v1/trash/restore", "Restore a file.", restore, takes=Restore, returns=StoredFile),
    Operation("POST", "/api/v1/share", "Return the cap of a file.", share, takes=Share, returns=Shared),
    Operation("POST", "/api/v1/wait", "Wait for missing copies.", wait, takes=Wait, returns=Waited),
)
