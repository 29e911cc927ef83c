"""Remove locally deleted files from the catalog, but only after a regular snapshot has preserved their versions.

The exception is a version whose snapshots the owner has forgotten by name (`capsa.api.snapshots.given_up`).
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from capsa.advice import advise
from capsa.api.backup.request import BackupRequest
from capsa.api.files.after_put import CopiesPendingError, Mirror, find_waiting
from capsa.api.files.moved_folders import track_folder
from capsa.api.files.sources import PutSources
from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.given_up import given_up_until
from capsa.client.batches import abatched
from capsa.client.commit.removal import Removed
from capsa.client.listings.snapshots import read_snapshots
from capsa.client.needs.releases import ReleaseGate
from capsa.client.needs.walk import NeededData
from capsa.core.catalog.disk_names import full_path
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView
from capsa.core.files.mirror import NO_MIRROR_LIMIT
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.listing import UNCLAIMED
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.errors import CapsaError


class Deletions:
    """The stage of a backup that removes files from the catalog once they are deleted from the source folder."""

    def __init__(self, connection: CommandContext, request: BackupRequest, sources: PutSources) -> None:
        self._connection = connection
        self._sources = sources
        self._stored_path, limit = request.settings.key, request.settings.mirror
        self._limit = limit if request.policy.is_limited_by_schedule and limit != NO_MIRROR_LIMIT else None
        self._unshown = ""
        """The path of a deleted file that is missing from every snapshot, if there is one."""
        self.notices: list[str] = []
        """A message for the user about each extra snapshot that was made to preserve deleted files."""
        self.removed = 0
        """How many files have left the catalog."""
        self.error: CapsaError | None = None
        """Why deleted files are still in the catalog. The run's own snapshot is right all the same."""

    @property
    def has_made_snapshot(self) -> bool:
        """Whether a snapshot was made for deleted files."""
        return bool(self.notices)

    async def follow(self, *, may_snapshot: bool = True) -> None:
        """Remove the files from the catalog that were deleted from the source folder."""
        connection, self.error = self._connection, None
        predecessors = (await connection.roster()).predecessors(connection.home.node)
        on_gone, track = self._check_shown if may_snapshot else None, partial(track_folder, connection)
        try:
            mirror = Mirror(connection.files(), self._sources, self._limit, predecessors, on_gone, track=track)
            async for outcome in mirror.carry_out(self._snapshot_if_needed):
                self.removed += isinstance(outcome, Removed) and outcome.error is None
        except CapsaError as error:
            self.error = error

    async def retry(self) -> None:
        """Retry removing deleted files from the catalog, if that was postponed because snapshots lacked copies.

        Call this after snapshots were forgotten.
        """
        if isinstance(self.error, CopiesPendingError):
            await self.follow(may_snapshot=False)

    async def make_way(self, stored_path: str) -> None:
        """Ensure that a snapshot preserves the old content of a path that changes from file to folder, or the
        reverse.
        """
        async for views in abatched((await self._connection.contents()).scan_folder(stored_path), LIST_MAX):
            await self._check_shown([view for view in views if view.current])
        await self._snapshot_if_needed()
        needed = await NeededData.open(self._connection.link, await self._connection.contents())
        gate = ReleaseGate(needed)
        async for views in abatched(needed.contents.scan_folder(stored_path), LIST_MAX):
            if waiting := await find_waiting(gate, views):
                raise CopiesPendingError(len(waiting))

    async def _check_shown(self, views: Sequence[PathView]) -> None:
        """Record whether any given file's current version is in no snapshot, ignoring interim snapshots."""
        link, contents = self._connection.link, await self._connection.contents()
        lasting = [one for one in await read_snapshots(link, contents) if not one.interim]
        needed = await NeededData.open(link, contents, lasting)
        shown = needed.pages.versions([PathRange.only(view.path) for view in views])
        dots = {version.dot async for version, _ in shown if version.claim != UNCLAIMED}
        given_up = given_up_until(self._connection.home.root, self._stored_path)
        current = (view.versions[0] for view in views)
        unshown = (full_path(one) for one in current if one.dot not in dots and one.lamport > given_up)
        self._unshown = self._unshown or next(unshown, "")

    async def _snapshot_if_needed(self) -> None:
        if self._unshown:
            path, self._unshown = self._unshown, ""
            name = (await make_snapshot(self._connection, self._stored_path)).id[:ID_SHOWN]
            notice = advise(
                "No snapshot had the last version of some deleted files, such as {path}, so the extra snapshot {name} "
                "now keeps them. If you do not need them, run: `capsa forget {name}`",
                path=path,
                name=name,
            )
            self.notices.append(notice.text)
