"""Offload files: delete their local copies once all their remote copies exist."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence

from capsa.api.catalog.lookup import refuse_caps
from capsa.api.copies.local_copy import note_choice
from capsa.api.home.connection import CommandContext
from capsa.api.results import FailedFile, OffloadedFile
from capsa.api.snapshots.listing import find_backed_up
from capsa.client.copies.counts import wait_for_inheritance
from capsa.client.needs.offload import FileOffloader, Offloaded
from capsa.core.files.names import is_under, nothing_under, spellings
from capsa.core.files.restore_paths import Selection


async def offload(
    connection: CommandContext,
    paths: Sequence[str],
    *,
    recursive: bool = False,
    undo: bool = False,
    dry_run: bool = False,
    progress: Callable[[int], None] = lambda size: None,
) -> AsyncIterator[OffloadedFile | FailedFile]:
    """Delete the local copies of files, or fetch them back if `undo` is set, and yield each result.

    If `recursive` is set, the paths are folders, and a folder without files yields a `FailedFile`. Raises `UsageError`
    for an empty path or a cap.
    """
    for path in paths:
        Selection.check_named(path)
    refuse_caps(*paths)
    await wait_for_inheritance(connection.link)
    contents = await connection.contents()
    offloader = FileOffloader(
        connection.link, contents, home=connection.home.node, undo=undo, dry_run=dry_run, progress=progress
    )

    def result_of(one: Offloaded) -> OffloadedFile | FailedFile:
        if one.error is not None:
            return FailedFile(one.path, one.error)
        return OffloadedFile(one.path, one.size, not (dry_run or undo or one.stays), one.stays)

    if not recursive:
        async for outcome in offloader.offload([await contents.spelling(spellings(path)) for path in paths]):
            yield result_of(outcome)
        return
    for prefix in dict.fromkeys(paths):
        selection, found = Selection(await contents.spelling(Selection.spellings(prefix))), False
        async for outcome in offloader.offload_under(selection):
            found = True
            yield result_of(outcome)
        if not found:
            yield FailedFile(selection.path, nothing_under(selection.path))
        elif undo and not dry_run:
            # Reset the choice to keep no local copy, because the next backup would otherwise drop these copies again.
            for folder in await find_backed_up(connection):
                if not selection.path or is_under(folder, selection.path):
                    note_choice(connection.home.root, folder, "auto")
