"""Notes which record that the first backup of a folder has begun.

Until its first snapshot, nothing else tells a backup from any other stored folder. Without these notes, a bucket policy
could therefore make the files of a running or an interrupted first backup public.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from capsa.client.catalog.current import CurrentContents
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.core.catalog.notes import make_note
from capsa.core.files.names import SEPARATOR

_FOLDER: Final = ".capsa-begun/"
_MARK: Final = b"bbeg"


async def record_first_backup(
    recorder: Recorder, folder: str, check: Callable[[CurrentContents], Awaitable[None]]
) -> None:
    """Commit that a folder's first backup begins. `check` gets the locked catalog, and may raise to refuse that."""

    async def add(transaction: CatalogTransaction) -> None:
        await check(transaction.before)
        transaction.entries.append(make_note(_FOLDER + folder, _MARK, b"", transaction.next_dot, transaction.lamport))
        await transaction.publish()

    await recorder.transact(add)


async def find_begun_backups(contents: CurrentContents, is_wanted: Callable[[str], object]) -> AsyncIterator[str]:
    """Yield those of the wanted folders whose first backup has begun, and from which no file was removed since.

    A removal shows that the backup has been given up, or that it has got past its first snapshot.
    """
    async for note in contents.scan_all(_FOLDER):
        folder = note.path.removeprefix(_FOLDER)
        if is_wanted(folder) and not await _has_lost_a_file(contents, folder, since=note.lamport):
            yield folder


async def _has_lost_a_file(contents: CurrentContents, folder: str, *, since: int) -> bool:
    async for view in contents.scan_all(folder + SEPARATOR):
        if view.removed and not view.versions and view.lamport > since:
            return True
    return False
