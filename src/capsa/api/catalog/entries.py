"""What is stored: listed, shared, removed, restored, and waited for."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Final

from capsa.api.catalog.lookup import find_version, find_view
from capsa.api.copies.verification import verify_copies
from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_status, looks
from capsa.api.results import (
    File,
    RemovedFile,
    StoredFile,
    TrashEntry,
    Verification,
    Version,
    file_of,
    moment,
    stored_file_of,
)
from capsa.client.bin.listing import list_trashed
from capsa.client.bin.restorer import RestoreRequest
from capsa.client.catalog.removal import Removed, Remover
from capsa.client.catalog.versions import number_versions, pick_removed, version_id
from capsa.client.catalog.writer import Expected
from capsa.client.copies.counts import each_copies
from capsa.client.copies.proofs import find_copies
from capsa.client.copies.verification import VerifiedVersion
from capsa.core.files.caps import format_cap, looks_like_cap
from capsa.core.files.names import check_new_key, prefix_spellings, spellings
from capsa.core.files.pages import Kind
from capsa.core.files.restore_paths import Selection
from capsa.core.text.quantities import parse_duration
from capsa.errors import NotFoundError, RefusedError, SurpriseError, UsageError

_NAMED_MAX: Final = 1000
"""Keys that a `Verification` names."""


async def list_files(connection: HomeConnection, prefix: str) -> AsyncIterator[File]:
    """List the current version of each key that begins with a prefix, in order."""
    contents = await connection.shown()
    begin = await contents.spelling(prefix_spellings(prefix), prefix=True)
    async for copies in each_copies(connection.link, contents, begin, home=connection.home.node, prove=False):
        yield file_of(copies.version, copies)


async def describe(connection: HomeConnection, key: str) -> File:
    """Return one file, with its copies as its holders prove them."""
    version = await find_version(connection, spellings(key))
    [copies] = await find_copies(connection.link, [version], home=connection.home.node)
    return file_of(version, copies)


async def list_versions(connection: HomeConnection, key: str) -> list[Version]:
    """Return the versions of a file, newest first."""
    view = await find_view(await connection.shown(), spellings(key))
    found = await find_copies(connection.link, view.versions, home=connection.home.node)
    by_dot = {copies.version.dot: copies for copies in found}
    return [
        Version(
            one.number,
            version_id(one.version),
            one.version == view.current,
            file_of(one.version, by_dot[one.version.dot]),
        )
        for one in number_versions(view)
    ]


async def share(connection: HomeConnection, key: str) -> str:
    """Return the cap of a file's current version."""
    contents = await connection.shown()
    found = await contents.spelling(spellings(key))
    if await contents.is_folder(found):
        raise _only_files(f"{found} is a folder")
    version = (await find_view(contents, (found,))).versions[0]
    if version.kind is not Kind.FILE:
        raise _only_files(f"{found} is a {version.kind.name.lower()}")
    return format_cap(version.cap)


def _only_files(what: str) -> RefusedError:
    return RefusedError(f"{what}, and only single files can be shared.", "Share each file by itself.")


async def remove(
    connection: HomeConnection, key: str, *, version: str | None, recursive: bool, expected: Expected | None = None
) -> list[RemovedFile]:
    """Remove a file, one version of it, or all under a prefix; raises the first error after the rest is done.

    `expected` is asked about the key itself, also with `recursive`: a folder has no version.
    """
    Selection.check_named(key)
    if looks_like_cap(key):  # a secret: it is not repeated
        raise UsageError("This is a cap, but a key is needed.", "See 'capsa ls' for the keys.")
    if recursive and version is not None:
        raise UsageError("--version is for one file.", "Remove versions one file at a time.")
    remover = connection.files().remover
    contents = await connection.contents()
    if recursive:
        selection = Selection(await contents.spelling(Selection.spellings(key)))
        outcomes = [] if expected is None else await _remove_if_expected(remover, selection.key, expected)
        outcomes += [one async for one in remover.remove_under(selection)]
        if not outcomes:
            raise NotFoundError(
                f"Nothing is stored under {selection.key or 'this home'}.", "'capsa ls' lists all files."
            )
    else:
        found = await contents.spelling(spellings(key))
        outcomes = [one async for one in remover.remove([found], version, expected)]
    for outcome in outcomes:
        if outcome.error is not None:
            raise outcome.error
    return [RemovedFile(one.key, one.versions, one.size) for one in outcomes]


async def _remove_if_expected(remover: Remover, key: str, expected: Expected) -> list[Removed]:
    """Remove the file of a key, if there is one; `SurpriseError` unless the key is as `expected`."""
    [outcome] = [one async for one in remover.remove([key], None, expected)]
    if isinstance(outcome.error, SurpriseError):
        raise outcome.error
    return [outcome] if outcome.error is None else []


async def list_trash(connection: HomeConnection, prefix: str, after: str) -> AsyncIterator[TrashEntry]:
    """List the removed versions that may still be restored."""
    contents, now = await connection.contents(), connection.clock.now()
    begin = await contents.spelling(prefix_spellings(prefix), prefix=True)
    async for trashed in list_trashed(connection.link, contents, begin, now=now, after=after):
        removed = trashed.removed
        yield TrashEntry(
            removed.version.key,
            removed.number,
            version_id(removed.version),
            removed.version.size,
            trashed.state.value,
            None if trashed.at is None else moment(trashed.at),
            None if trashed.until is None else moment(trashed.until),
        )


async def restore(connection: HomeConnection, key: str, *, version: str | None, to: str | None) -> StoredFile:
    """Bring a removed version back, under its key or another."""
    contents, files = await connection.contents(), connection.files()
    found = await contents.spelling(spellings(key))
    removed = pick_removed(await contents.look_up(found), version)
    await files.catalog.release_stale()
    [stored] = await files.restorer.restore([RestoreRequest(removed, found if to is None else check_new_key(to))])
    return stored_file_of(stored)


async def wait_for_copies(connection: HomeConnection, keys: Sequence[str], timeout: float | str | None) -> int:
    """Wait until these files, or all that this home stored, have their copies; return how many lack some."""
    seconds = parse_duration(timeout) if isinstance(timeout, str) else timeout
    contents = await connection.contents() if keys else None
    waiting = [] if contents is None else [(await find_view(contents, spellings(key))).versions[0] for key in keys]
    short = 0
    async for _ in looks(seconds):
        if keys:
            found = await find_copies(connection.link, waiting, home=connection.home.node)
            waiting = [copies.version for copies in found if copies.under_replicated]
            short = len(waiting)
        else:
            short = (await ask_status(connection.link)).underreplicated
        if not short:
            break
    return short


async def verify(connection: HomeConnection, key: str, *, deep: bool = False, repair: bool = False) -> Verification:
    """Verify copies, and with `repair` make missing ones."""
    lacking: dict[str, None] = {}

    def tell(found: VerifiedVersion) -> None:
        if found.missing and found.key and len(lacking) < _NAMED_MAX:
            lacking[found.key] = None

    contents = await connection.contents()
    report = await verify_copies(connection.link, contents, key, deep=deep, repair=repair, tell=tell)
    counts = (report.files, report.blocks, report.missing, report.corrupt, report.repaired, report.lost)
    return Verification(*counts, tuple(lacking))
