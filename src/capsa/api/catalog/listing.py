"""List what is stored: all files below a prefix, a folder one page at a time, and the versions of a file."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import closing
from pathlib import Path
from typing import Final

from capsa.api.catalog.lookup import find_history, find_view
from capsa.api.home.connection import CommandContext, Unlock
from capsa.api.home.folder import DataDirectory
from capsa.api.home.running_node import link_to_node
from capsa.api.results import File, Listing, Version, VersionCopies, file_of
from capsa.client.catalog.current import CurrentContents, Owner, ask_heads
from capsa.client.catalog.versions import number_versions, pick, version_id
from capsa.client.copies.counts import ask_copies, each_copies, with_conflicts
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.live import PathCompleter
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView
from capsa.core.files.names import Spellings, prefix_spellings, spellings
from capsa.errors import UsageError

LIMIT_MAX: Final = 1000


async def list_files(connection: CommandContext, prefix: Spellings) -> AsyncIterator[VersionCopies]:
    """Yield the current version of each file whose path begins with a prefix, sorted by path.

    The copies of other computers' files are known only to a running node: a listing waits for no connection.
    """
    contents = await connection.shown()
    begin = await contents.spelling(prefix, prefix=True)
    home, watched = connection.home.node, connection.facts.serving
    async for copies in each_copies(connection.link, contents, begin, home=home, prove=False, watched=watched):
        yield copies


async def spell_prefix(connection: CommandContext, prefix: Spellings) -> str:
    """Return the Unicode spelling of a prefix under which files are or were stored, or else the default spelling."""
    return await (await connection.shown()).spelling(prefix, prefix=True)


def check_limit(limit: int) -> None:
    """Raise `UsageError` if the page size of a listing is out of range."""
    if not 1 <= limit <= LIMIT_MAX:
        raise UsageError(
            f"A listing cannot have {limit} lines.", f"Give a limit from 1 to {LIMIT_MAX:,}, and continue at 'next'."
        )


async def browse(connection: CommandContext, prefix: str, *, delimiter: str, after: str, limit: int) -> Listing:
    """Return up to `limit` files and folders under a prefix, sorted by path and starting after the path `after`.

    As in S3, paths that contain the delimiter after the prefix are grouped into one folder, whose name ends with the
    delimiter.
    """
    check_limit(limit)
    contents = await connection.shown()
    begin = await contents.spelling(prefix_spellings(prefix), prefix=True)
    paths = PathRange.under(begin)
    if after:
        is_folder = delimiter and after.endswith(delimiter)
        beyond = max(paths.low, PathRange.under(after).high or "")
        paths = PathRange(beyond, paths.high) if is_folder else paths.after(after)
    cursor = contents.live(paths, recent=True)
    views: list[PathView] = []
    folders: list[str] = []
    last = ""
    while (view := await contents.drive(cursor.next_path())) is not None:
        if len(views) + len(folders) == limit:
            break
        name, found, _ = view.path[len(begin) :].partition(delimiter) if delimiter else ("", "", "")
        if found:
            last = f"{begin}{name}{delimiter}"
            folders.append(last)
            cursor.skip_to(PathRange.under(last).high or "")
        else:
            last = view.path
            views.append(view)
    versions = [one.versions[0] for one in views]
    home, watched = connection.home.node, connection.facts.serving
    copies = with_conflicts(await ask_copies(connection.link, versions, home=home, prove=False, watched=watched), views)
    return Listing(tuple(file_of(one.version, one) for one in copies), tuple(folders), last if view else None)


async def look_up(connection: CommandContext, path: str, version: str | None) -> File:
    """Return the metadata of one version of a file, without asking other computers."""
    view = await find_history(connection, spellings(path), recent=version is None)
    found = pick(view, version)
    [copies] = with_conflicts(
        await ask_copies(connection.link, [found], home=connection.home.node, prove=False), [view]
    )
    return file_of(found, copies)


async def list_versions(connection: CommandContext, path: Spellings) -> list[tuple[Version, VersionCopies]]:
    """Return the versions of a file, newest first, each with its copies as the members prove them."""
    # This import is deferred so that `capsa ls`, which does not need it, starts quickly.
    from capsa.client.copies.verification import find_copies

    view = await find_view(await connection.shown(), path)
    found = with_conflicts(await find_copies(connection.link, view.versions, home=connection.home.node), [view])
    return [
        (
            Version(one.number, version_id(one.version), one.version == view.current, file_of(one.version, copies)),
            copies,
        )
        for one, copies in zip(number_versions(view), found, strict=True)
    ]


async def read_link(connection: CommandContext, link: VersionEntry) -> str:
    """Return the target of a stored symbolic link, which is read from its first block."""
    return (await connection.reader().open(link.cap)).link_target


async def complete_path(root: Path, prefix: str, unlock: Unlock, limit: int) -> AsyncIterator[str]:
    """Yield up to `limit` stored paths that complete a prefix in the shell. The node must be running already."""
    home = DataDirectory.open(root)
    with closing(link_to_node(home)) as link:
        owner = Owner(await unlock(home, link), home.network, home.node, 0)
        contents = await CurrentContents(link, owner, await ask_heads(link)).read()
        names = PathCompleter(contents.roots.values(), prefix)
        for _ in range(limit):
            if (name := await contents.drive(names.next_name())) is None:
                return
            yield name
