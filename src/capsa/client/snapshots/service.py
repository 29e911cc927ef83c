"""All that a command needs to make and forget snapshots."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from capsa.client.puts.file_writer import Files
from capsa.client.snapshots.claims import Claimer
from capsa.client.snapshots.forget import Forgetter
from capsa.client.snapshots.lookup import StoredSnapshot
from capsa.client.snapshots.maker import SnapshotMaker
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.client.snapshots.seen import Notes
from capsa.core.catalog.scan import KeyRange
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import NodeId


class SnapshotService:
    """Makes and forgets the snapshots of a home. One command at a time may have one."""

    def __init__(
        self,
        files: Files,
        notes: Notes,
        *,
        is_gone: Callable[[NodeId], bool] = lambda _: False,
        shape: Shape = DEFAULT_SHAPE,
    ) -> None:
        """`is_gone` as for `Forgetter`."""
        recorder, snapshot_files = files.recorder, SnapshotFiles(files.recorder, files.journal)
        self._forgetter = Forgetter(recorder, snapshot_files, is_gone=is_gone)
        self._maker = SnapshotMaker(recorder, snapshot_files, Claimer(recorder, shape=shape), self._forgetter, notes)

    async def make(self, prefix: str = "", name: str = "", earlier: StoredSnapshot | None = None) -> StoredSnapshot:
        """Make a snapshot of all that lies under a key, as `SnapshotMaker.make`."""
        return await self._maker.make(prefix, name, earlier)

    async def take_out(self, keys: Sequence[KeyRange], snapshots: Sequence[StoredSnapshot]) -> None:
        """Have these snapshots of this device, and all others of the same folders, show these keys no more."""
        await self._maker.take_out(keys, {one.prefix for one in snapshots})

    async def forget(self, snapshots: Sequence[StoredSnapshot]) -> None:
        """Forget snapshots, and release what only they show."""
        await self._forgetter.forget(snapshots)
