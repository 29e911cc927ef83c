"""How much is stored, by folder; what that costs on this computer and on others, and what could be freed."""

from __future__ import annotations

from bisect import bisect_left
from typing import Final

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.home.node_status import ask_care, ask_status
from capsa.client.catalog.contents import Contents
from capsa.client.search.index import NameIndex
from capsa.client.snapshots.lookup import read_snapshots
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.scan import KeyRange
from capsa.core.files.names import nothing_under
from capsa.core.files.restore_paths import Selection
from capsa.core.search.leaves import UnreadLeaves
from capsa.core.search.lines import ID_PART
from capsa.core.search.usage import FolderUsage, Usage
from capsa.errors import UsageError
from capsa.runtime import Lane

DEPTH_MAX: Final = 100


class UsedFolder(Struct, frozen=True):
    """What is stored in a folder, with all below: files, their versions, and bytes.

    `size` is that of the files as they are now, `older` of their older versions, and `snapshots` of what was removed
    and only snapshots show. Equal files are counted each.
    """

    key: str
    files: int
    versions: int
    size: int
    older: int
    snapshots: int

    @classmethod
    def of(cls, key: str, found: FolderUsage) -> UsedFolder:
        return cls(key, found.files, found.versions, found.size, found.older, found.snapshots)


class DiskUsage(Struct, frozen=True):
    """What is stored under a prefix, and the `folders` in it, the largest first.

    Of files and older versions, `here` are about the bytes that this computer has because it stored them, equal files
    once, and `elsewhere` the bytes of all copies that other computers shall have. `missing` is still to be sent, and
    `binned` is in this computer's bin, of all owners: both are for all that this computer does.
    """

    total: UsedFolder
    folders: tuple[UsedFolder, ...]
    here: int
    elsewhere: int
    missing: int
    binned: int


async def measure(connection: HomeConnection, prefix: str = "", depth: int = 1) -> DiskUsage:
    """Add up what is stored; `NotFoundError` if there is and was nothing under the prefix."""
    if not 0 <= depth <= DEPTH_MAX:
        raise UsageError(f"Folders cannot be listed {depth} levels deep.", f"Give 0 to {DEPTH_MAX}.")
    contents = await connection.contents()
    selection = Selection(await contents.spelling(Selection.spellings(prefix or ".")))
    usage = Usage(selection, depth, connection.home.node)
    index = NameIndex(connection.home.root, connection.keys, connection.workers, contents)
    async for part, _ in index.parts(KeyRange(selection.key, KeyRange.under(selection.prefix).high)):
        await connection.workers.run(Lane.SEAL, usage.add, part)
    total = usage.folders[""]
    if usage.removed:
        await _add_snapshots(connection, contents, usage)
    elif selection.key and not total.versions:
        raise nothing_under(selection.key)
    folders = [
        UsedFolder.of(key, found) for key, found in usage.folders.items() if key and found.versions + found.snapshots
    ]
    status, care = await ask_status(connection.link), await ask_care(connection.link)
    return DiskUsage(
        UsedFolder.of(selection.prefix, total),
        tuple(sorted(folders, key=lambda one: (-one.size - one.older - one.snapshots, one.key))),
        usage.here.size,
        total.copies,
        status.repair_size,
        care.binned_size,
    )


async def _add_snapshots(connection: HomeConnection, contents: Contents, usage: Usage) -> None:
    """Add the removed versions that snapshots show. Pages that several share are read once, others not at all."""
    keys, known = sorted(usage.removed), set[bytes]()

    def wanted(low: str, high: str | None) -> bool:
        place = bisect_left(keys, low)
        return place < len(keys) and (high is None or keys[place] <= high)

    for snapshot in await read_snapshots(connection.link, contents, without_lost=True):
        unread = UnreadLeaves([snapshot.record.listing], known, wanted)
        while (found := await contents.drive(unread.next_entries())) is not None:
            key, entries = found
            removed = usage.removed.get(key, {})
            for entry in entries:
                if isinstance(entry, VersionEntry):
                    dot = entry.dot
                    usage.add_shown(key, removed.pop((dot.device[:ID_PART], dot.sequence, dot.index), 0))
        known |= unread.leaves | unread.inner
