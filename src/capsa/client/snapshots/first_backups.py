"""Notes which record that the first backup of a folder has begun.

Until its first snapshot, nothing else tells a backup from any other stored folder. Without these notes, a bucket policy
could therefore make the files of a running or an interrupted first backup public. The note precedes the backup's files
in the catalog, so every computer that sees one of the files also sees the note.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable
from typing import Final

from msgspec import Struct

from capsa.client.catalog.current import CurrentContents
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.core.catalog.notes import make_note
from capsa.core.catalog.removals import notes_in
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import UnionCursor
from capsa.core.files.names import SEPARATOR

_FOLDER: Final = ".capsa-begun/"
_BEGIN_MARK: Final = b"bbeg"
_END_MARK: Final = b"bend"


class BegunBackup(Struct, frozen=True):
    """A recorded attempt at the first backup of a folder. It counts until `add_end_note` ends it."""

    folder: str
    lamport: int
    """The Lamport time at which the attempt began."""


async def record_first_backup(
    recorder: Recorder, folder: str, check: Callable[[CurrentContents], Awaitable[None]]
) -> None:
    """Commit that a folder's first backup begins. `check` gets the locked catalog, and may raise to refuse that."""

    async def add(transaction: CatalogTransaction) -> None:
        await check(transaction.before)
        note = make_note(_FOLDER + folder, _BEGIN_MARK, b"", transaction.next_dot, transaction.lamport)
        transaction.entries.append(note)
        await transaction.publish()

    await recorder.transact(add)


async def read_begun_backups(contents: CurrentContents, prefix: str) -> list[BegunBackup]:
    """Return the begun backups that have not been ended, of the folders whose paths begin with a prefix."""
    cursor, backups = UnionCursor(contents.roots.values(), PathRange.under(_FOLDER + prefix)), set[BegunBackup]()
    while (found := await contents.drive(cursor.next_entries())) is not None:
        folder, notes = found[0].removeprefix(_FOLDER), notes_in(found[1])
        ended = {int.from_bytes(note.content) for note in notes if note.mark == _END_MARK}
        begun = {note.lamport for note in notes if note.mark == _BEGIN_MARK}
        backups.update(BegunBackup(folder, lamport) for lamport in begun - ended)
    return sorted(backups, key=lambda backup: (backup.folder, backup.lamport))


async def was_removed(contents: CurrentContents, backup: BegunBackup) -> bool:
    """Whether all files of a begun backup have been removed. This reads the whole history of its folder.

    The backup's files are those that its folder had before the first of them was deleted. Later files do not count,
    because the folder may have been put to another use.
    """
    first_deletion = oldest_file = math.inf
    async for view in contents.scan_all(backup.folder + SEPARATOR):
        if view.versions:
            oldest_file = min(oldest_file, view.versions[-1].lamport)
        # A removal together with a new version is only an overwrite.
        overwrites = {version.lamport for version in (*view.versions, *view.removed)}
        files = {version.dot for version in view.removed}
        for removal in view.removals:
            if removal.lamport > backup.lamport and removal.lamport not in overwrites and files & set(removal.removed):
                first_deletion = min(first_deletion, removal.lamport)
    return first_deletion < oldest_file


def add_end_note(transaction: CatalogTransaction, backup: BegunBackup) -> None:
    """Record in a transaction that a backup `was_removed`, so that readers need not search its folder again."""
    path, content = _FOLDER + backup.folder, backup.lamport.to_bytes(8)
    transaction.entries.append(make_note(path, _END_MARK, content, transaction.next_dot, transaction.lamport))
