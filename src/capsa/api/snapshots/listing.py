"""List the snapshots of all of the owner's devices."""

from __future__ import annotations

from datetime import datetime

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.client.snapshots.lookup import StoredSnapshot, read_snapshots, recount
from capsa.core.files.names import Spellings
from capsa.core.ids import format_id
from capsa.core.snapshots.runs import PINNED
from capsa.core.snapshots.selector import shows
from capsa.core.text.times import moment


class Snapshot(Struct, frozen=True):
    """What was in a folder (`prefix`; empty: in everything) at one time.

    `files` and `size` (bytes) are those that it shows. `lacking` files and folders have too few copies, or had when
    another computer made it. `device` is the id of the computer that made it; `id` names the snapshot for good.
    One that a run made has the path of its `folder`. It is `partial` if the run could not store everything; the first
    keys of what it did not read are in `unread`, and these are shown as they were before.
    """

    name: str
    created: datetime
    prefix: str
    files: int
    size: int
    device: str
    lacking: int = 0
    id: str = ""
    folder: str = ""
    partial: bool = False
    unread: tuple[str, ...] = ()

    @property
    def complete(self) -> bool:
        """Whether it is not partial, and all that it shows had its copies."""
        return not self.lacking and not self.partial

    @property
    def pinned(self) -> bool:
        """Whether no rule forgets it, since much went or changed after it."""
        return self.name == PINNED

    @classmethod
    def of(cls, found: StoredSnapshot) -> Snapshot:
        record = found.record
        return cls(
            record.name,
            moment(record.created),
            record.prefix,
            record.files,
            record.size,
            format_id(found.maker),
            record.lacking,
            found.id,
            found.run.folder.decode(errors="backslashreplace") if found.run else "",
            found.partial,
            found.run.unread if found.run else (),
        )


async def find_snapshots(connection: HomeConnection) -> list[StoredSnapshot]:
    """Return all snapshots that this home knows, the oldest first."""
    contents = await connection.contents()
    state = frozenset[object](contents.roots.items())
    found = connection.snapshots.get(state)
    if found is None:
        found = await read_snapshots(connection.link, contents, without_lost=True)
        connection.snapshots.clear()
        if not contents.gaps and not contents.awaited:
            connection.snapshots[state] = found
    return await recount(connection.link, found, connection.home.node)


async def list_snapshots(connection: HomeConnection, folder: Spellings = ()) -> list[Snapshot]:
    """Return all snapshots, or those that show a `folder`, the oldest first."""
    found = await find_snapshots(connection)
    return [Snapshot.of(one) for one in found if not folder or any(shows(one, key) for key in folder)]
