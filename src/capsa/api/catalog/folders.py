"""Looking around in what is stored, a page at a time: what a folder holds, without what lies deeper."""

from __future__ import annotations

from typing import Final

from capsa.api.catalog.lookup import find_version
from capsa.api.home.connection import HomeConnection
from capsa.api.results import File, Listing, file_of
from capsa.client.copies.counts import ask_copies
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.scan import KeyRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.files.names import prefix_spellings, spellings
from capsa.errors import UsageError

LIMIT_MAX: Final = 1000


async def browse(connection: HomeConnection, prefix: str, *, delimiter: str, after: str, limit: int) -> Listing:
    """List up to `limit` files and folders whose keys begin with a prefix, in order, behind `after`.

    All keys that have the `delimiter` behind the prefix are told as one folder: up to there, that included.
    """
    if not 1 <= limit <= LIMIT_MAX:
        raise UsageError(f"A listing cannot have {limit} lines.", f"Give 1 to {LIMIT_MAX:,}, and go on at 'next'.")
    contents = await connection.shown()
    begin = await contents.spelling(prefix_spellings(prefix), prefix=True)
    keys = KeyRange.under(begin)
    if after:
        is_folder = delimiter and after.endswith(delimiter)
        keys = KeyRange(KeyRange.under(after).high or "", keys.high) if is_folder else keys.after(after)
    cursor = UnionCursor(contents.roots.values(), keys)
    versions: list[VersionEntry] = []
    folders: list[str] = []
    last = ""
    while (view := await contents.drive(cursor.next_key())) is not None:
        if not view.versions:
            continue
        if len(versions) + len(folders) == limit:
            break
        name, found, _ = view.key[len(begin) :].partition(delimiter) if delimiter else ("", "", "")
        if found:
            last = f"{begin}{name}{delimiter}"
            folders.append(last)
            cursor.skip_to(KeyRange.under(last).high or "")
        else:
            last = view.key
            versions.append(view.versions[0])
    copies = await ask_copies(connection.link, versions, home=connection.home.node, prove=False)
    return Listing(tuple(file_of(one.version, one) for one in copies), tuple(folders), last if view else None)


async def look_up(connection: HomeConnection, key: str, version: str | None) -> File:
    """Return one version of a file as this computer knows it; no other is asked."""
    found = await find_version(connection, spellings(key), version)
    [copies] = await ask_copies(connection.link, [found], home=connection.home.node, prove=False)
    return file_of(found, copies)
