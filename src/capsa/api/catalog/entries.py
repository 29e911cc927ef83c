"""What is stored: listed, shared, and waited for."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Final

from capsa.api.catalog.lookup import find_version, find_view
from capsa.api.copies.verification import verify_copies
from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_status, looks
from capsa.api.results import (
    File,
    Verification,
    Version,
    file_of,
)
from capsa.client.catalog.versions import number_versions, version_id
from capsa.client.copies.counts import each_copies
from capsa.client.copies.proofs import find_copies
from capsa.client.copies.verification import VerifiedVersion
from capsa.core.files.caps import format_cap
from capsa.core.files.names import prefix_spellings, spellings
from capsa.core.files.pages import Kind
from capsa.core.text.quantities import parse_duration
from capsa.errors import RefusedError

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
