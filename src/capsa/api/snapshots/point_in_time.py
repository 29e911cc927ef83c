"""Files as a snapshot shows them: read, compared with those of another day, and brought back."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import datetime
from typing import Literal, TypeAlias

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.results import StoredFile, moment, stored_file_of
from capsa.api.snapshots.operations import Snapshot, contents_at
from capsa.client.bin.restorer import RESTORED_MAX, RestoreRequest
from capsa.client.catalog.contents import Contents
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.scan import KeyRange
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import prefix_spellings, usual
from capsa.core.files.restore_paths import Selection
from capsa.core.snapshots.differences import Difference, Differences
from capsa.core.snapshots.selector import means_now
from capsa.errors import CapsaError, NotFoundError, UsageError

When: TypeAlias = str | datetime | Snapshot
"""A snapshot, its name or id, or a day or time as people write them."""


class FileThen(Struct, frozen=True):
    """What a file was at one time; `size` in bytes."""

    kind: str
    size: int
    mtime: datetime


class Change(Struct, frozen=True):
    """A file that was added, removed or changed between two times; a file that moved is removed and added."""

    key: str
    what: Literal["added", "removed", "changed"]
    before: FileThen | None
    after: FileThen | None


async def look_back(connection: HomeConnection, at: When | None, key: str) -> HomeConnection:
    """Return a connection that shows files as they were at a time, by a snapshot that covers `key`.

    Nothing can be written by it. Raises `NotFoundError` if there is no such snapshot.
    """
    if at is None or (isinstance(at, str) and means_now(at)):
        return connection
    if isinstance(at, Snapshot):
        at = at.id
    when = at.astimezone().isoformat() if isinstance(at, datetime) else at
    contents, _ = await contents_at(connection, when, usual(prefix_spellings(key)))
    return replace(connection, past=contents)


def check_alone(at: When | None, what: str, version: object) -> None:
    """Raise `UsageError` if a time is given together with a version, or with a cap, which is one."""
    if at is not None and (version is not None or looks_like_cap(what)):
        raise UsageError("A time chooses a version, and so does a number, an id or a cap.", "Leave out one of them.")


async def list_changes(
    connection: HomeConnection, before: When, after: When, prefix: str, start_after: str = ""
) -> AsyncIterator[Change]:
    """Yield the files whose keys begin with a prefix, behind `start_after`, and that differ between two times."""
    old, new = [await (await look_back(connection, at, prefix)).shown() for at in (before, after)]
    keys = KeyRange.under(await new.spelling(prefix_spellings(prefix), prefix=True))
    differences = Differences(
        [*old.roots.values()], [*new.roots.values()], keys.after(start_after) if start_after else keys
    )
    while (found := await new.drive(differences.next_one())) is not None:
        yield _change_of(found)


async def bring_back(connection: HomeConnection, key: str, at: When) -> list[StoredFile]:
    """Store a file, or all that was in a folder, as it was at a time: as new versions, where they differ from today's.

    What came later stays. Raises the first error after the rest is done.
    """
    past = await (await look_back(connection, at, key)).shown()
    selection = Selection(await past.spelling(Selection.spellings(key)))
    if selection.key and not await _is_in(past, selection.key):
        raise NotFoundError(f"{selection.key} was not stored then.", "'capsa snapshots' lists the days.")
    now, restorer = await connection.contents(), connection.files().restorer
    stored: list[StoredFile] = []
    errors: list[CapsaError] = []
    wanted: list[RestoreRequest] = []

    async def store() -> None:
        for one in await restorer.bring_back(wanted):
            if one.error is not None:
                errors.append(one.error)
            else:
                stored.append(stored_file_of(one))
        wanted.clear()

    for keys in ([KeyRange.only(selection.key)] if selection.key else []) + [KeyRange.under(selection.prefix)]:
        differences = Differences([*past.roots.values()], [*now.roots.values()], keys)
        while (found := await now.drive(differences.next_one())) is not None:
            if found.before is not None:
                wanted.append(RestoreRequest(found.before, found.key))
            if len(wanted) == RESTORED_MAX:
                await store()
    if wanted:
        await store()
    if errors:
        raise errors[0]
    return stored


async def _is_in(contents: Contents, key: str) -> bool:
    return bool((await contents.look_up(key)).versions) or await contents.is_folder(key)


def _change_of(found: Difference) -> Change:
    what: Literal["added", "removed", "changed"] = "changed"
    if found.before is None or found.after is None:
        what = "added" if found.before is None else "removed"
    return Change(found.key, what, _then(found.before), _then(found.after))


def _then(version: VersionEntry | None) -> FileThen | None:
    return (
        None if version is None else FileThen(version.kind.name.lower(), version.size, moment(version.mtime_ns / 1e9))
    )
