"""Copy and move stored files and folders to other stored paths."""

from __future__ import annotations

from collections.abc import AsyncIterator

from msgspec.structs import asdict

from capsa.api.catalog.lookup import refuse_caps
from capsa.api.home.connection import CommandContext
from capsa.api.publications.folders import follow_move
from capsa.api.results import CopiedFile, stored_file_of
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.versions import Expected, pick
from capsa.client.listings.publications import read_publications
from capsa.client.puts.moves import MakeWay
from capsa.core.catalog.moves import Route
from capsa.core.files.names import SEPARATOR, as_stored_path, last_part
from capsa.core.files.restore_paths import Selection
from capsa.core.members.named_nodes import AwayLine
from capsa.core.publications import combine
from capsa.errors import RefusedError, UsageError


class CopiedDetails(CopiedFile, frozen=True):
    """The result of copying or moving a file. `away` lists the holders of its copies that are offline."""

    away: tuple[AwayLine, ...] = ()


async def copy_or_move(
    connection: CommandContext,
    source: str,
    target: str,
    *,
    move: bool,
    new_version: bool = False,
    merge: bool = False,
    version: str | None = None,
    expected: Expected | None = None,
    needs_holder: bool = False,
    replaces: bool = False,
    make_way: MakeWay | None = None,
    name_form: bytes | None = None,
) -> AsyncIterator[CopiedDetails]:
    """Copy or move a stored file or folder, and yield the result for each file.

    A destination that ends in a slash, or is `.`, is the folder to copy into. `new_version` allows an existing file
    with other content as the destination, and `merge` an existing folder. `replaces` removes all that is there. With
    `needs_holder`, nothing changes unless another node stores the first commit.
    """
    contents = await connection.contents()
    found, path = await resolve_source_and_target(contents, source, target)
    chosen = None if version is None else pick(await contents.look_up(found), version)
    route = Route(found, path, move, new_version, merge or new_version, chosen, needs_holder, replaces, name_form)
    is_published = await check_route(connection, route)
    files = connection.files()
    await files.catalog.release_stale()
    async for moved in files.mover.carry(route, expected, make_way):
        # The publication moves with the first files, so that an interrupted move can be finished by a merge.
        if is_published:
            await follow_move(connection, route)
            is_published = False
        file = stored_file_of(moved.stored)
        yield CopiedDetails(**asdict(file), source=moved.source, versions=moved.versions, away=moved.stored.away)


async def resolve_source_and_target(contents: CatalogView, source: str, target: str) -> tuple[str, str]:
    """Resolve the source and the destination of a copy or move to stored paths.

    A destination that ends in a slash, or is `.`, is the folder to copy into. Different Unicode spellings of a name
    resolve to the same path.
    """
    if not source or not target:
        raise UsageError("A path is empty.", "Name a file or a folder.")
    refuse_caps(source, target)
    found = await contents.spelling(Selection.spellings(source))
    into = target.endswith(SEPARATOR) or not as_stored_path(target)
    path = await contents.spelling(Selection.spellings(target))
    return found, Selection(path).prefix + last_part(found) if into and found else path


async def check_route(connection: CommandContext, route: Route) -> bool:
    """Validate a copy or move, and return whether it moves published folders.

    Raises the errors of `Route.check`, and `RefusedError` if the move would publish files that exist at the
    destination.
    """
    route.check()
    if not route.move:
        return False
    published = combine(await read_publications(connection.link, connection.home.network, own=True))
    moving = [folder for folder in published.folders if route.is_source(folder.key)]
    for folder in moving:
        if await (await connection.contents()).is_folder(target := route.target_of(folder.key)):
            raise RefusedError(
                f"{route.source} cannot be moved: {folder.key} is published, and {target} has other files.",
                f"Choose another name, or stop publishing {folder.name} first.",
            )
    return bool(moving)
