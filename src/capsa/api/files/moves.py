"""Copy and move files and folders within a home."""

from __future__ import annotations

from collections.abc import AsyncIterator

from msgspec.structs import asdict

from capsa.api.home.connection import HomeConnection
from capsa.api.results import CopiedFile, stored_file_of
from capsa.client.catalog.versions import pick
from capsa.client.catalog.writer import Expected
from capsa.client.files.moves import Moved
from capsa.client.publications.publisher import read_publications
from capsa.core.catalog.moves import Route
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import SEPARATOR, as_key, last_part
from capsa.core.files.restore_paths import Selection
from capsa.core.publications import combine
from capsa.errors import RefusedError, UsageError


async def find_route(
    connection: HomeConnection,
    source: str,
    target: str,
    *,
    move: bool,
    new_version: bool = False,
    merge: bool = False,
    version: str | None = None,
) -> Route:
    """Return the keys that a user means; a `target` with a slash at its end, or `.`, is the folder to go into.

    Both are looked up in all their spellings, so that two spellings of one name are one key.
    """
    if not source or not target:
        raise UsageError("A key is empty.", "Name a file or a folder.")
    if looks_like_cap(source) or looks_like_cap(target):
        raise UsageError("This is a cap, but a key is needed.", "See 'capsa ls' for the keys.")
    contents = await connection.contents()
    found = await contents.spelling(Selection.spellings(source))
    into = target.endswith(SEPARATOR) or not as_key(target)
    key = await contents.spelling(Selection.spellings(target))
    if into and found:
        key = Selection(key).prefix + last_part(found)
    chosen = None if version is None else pick(await contents.look_up(found), version)
    route = Route(found, key, move, new_version, merge or new_version, chosen)
    route.check()
    if move:
        await _check_published(connection, route)
    return route


async def _check_published(connection: HomeConnection, route: Route) -> None:
    """Refuse to move a folder that is published: other members would find it empty."""
    for folder in combine(await read_publications(connection.link, connection.home.network, own=True)).folders:
        if route.is_source(folder.key):
            raise RefusedError(
                f"{route.source} cannot be moved: {folder.key} is published as {folder.name}.",
                "Run 'capsa unpublish' first, and 'capsa publish' after the move.",
            )


async def carry(connection: HomeConnection, route: Route, expected: Expected | None = None) -> AsyncIterator[Moved]:
    """Copy or move the files of a route, and yield each."""
    files = connection.files()
    await files.catalog.release_stale()
    async for moved in files.mover.carry(route, expected):
        yield moved


def copied_file_of(moved: Moved) -> CopiedFile:
    """Return a file that was copied or moved as programs see it."""
    return CopiedFile(**asdict(stored_file_of(moved.stored)), source=moved.source, versions=moved.versions)
