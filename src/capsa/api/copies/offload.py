"""Offload files: free this computer of them, once other nodes have all copies."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence

from capsa.api.home.connection import HomeConnection
from capsa.api.results import OffloadedFile
from capsa.client.copies.offload import FileOffloader, Offloaded
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import nothing_under, spellings
from capsa.core.files.restore_paths import Selection
from capsa.errors import UsageError


async def offload_each(
    connection: HomeConnection,
    keys: Sequence[str],
    *,
    recursive: bool = False,
    undo: bool = False,
    dry_run: bool = False,
    progress: Callable[[int], None] = lambda size: None,
) -> AsyncIterator[Offloaded]:
    """Offload files, or with `recursive` all under some prefixes, and yield each outcome; with `undo`, fetch them back.

    A prefix without files yields one that failed. Raises `UsageError` for an empty key or a cap.
    """
    for key in keys:
        Selection.check_named(key)
    if any(looks_like_cap(key) for key in keys):  # a secret: it is not repeated
        raise UsageError("This is a cap, but a key is needed.", "See 'capsa ls' for the keys.")
    contents = await connection.contents()
    offloader = FileOffloader(
        connection.link, contents, home=connection.home.node, undo=undo, dry_run=dry_run, progress=progress
    )
    if not recursive:
        async for outcome in offloader.offload([await contents.spelling(spellings(key)) for key in keys]):
            yield outcome
        return
    for prefix in dict.fromkeys(keys):
        selection, found = Selection(await contents.spelling(Selection.spellings(prefix))), False
        async for outcome in offloader.offload_under(selection):
            found = True
            yield outcome
        if not found:
            yield Offloaded(selection.key, error=nothing_under(selection.key))


async def offload(
    connection: HomeConnection, keys: Sequence[str], *, recursive: bool = False, undo: bool = False
) -> list[OffloadedFile]:
    """Offload files, or fetch them back; raise the first error after the rest is done."""
    outcomes = [one async for one in offload_each(connection, keys, recursive=recursive, undo=undo)]
    for outcome in outcomes:
        if outcome.error is not None:
            raise outcome.error
    return [OffloadedFile(one.key, one.size, not undo and not one.stays, one.stays) for one in outcomes]
