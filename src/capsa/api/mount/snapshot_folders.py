"""The `snapshots/` directory of a mount, with a subfolder for each snapshot."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.mount.stats import Scope
from capsa.api.restore.choice import rank_backups, with_later_files
from capsa.api.view.tree import Tree
from capsa.client.listings.snapshots import StoredSnapshot, UnreadableSnapshot, open_snapshots
from capsa.core.snapshots.folder_names import LATEST, name_folders, name_links
from capsa.core.snapshots.selector import ID_SHOWN, select_snapshots
from capsa.errors import NotFoundError

_OPEN_MAX: Final = 8


class SnapshotFolders:
    """The contents of a mount's `snapshots/` directory at one time: a folder per snapshot, and symbolic links."""

    def __init__(
        self,
        connection: CommandContext,
        snapshots: Sequence[StoredSnapshot],
        latest: Sequence[StoredSnapshot],
        names: Mapping[str, str],
    ) -> None:
        self._connection = connection
        self.names = name_folders([one for one in snapshots if not isinstance(one, UnreadableSnapshot)], names)
        """The folder name of each readable snapshot by id.

        It is passed to the next instance, so that names stay stable.
        """
        # The folder names of unreadable snapshots are not remembered, because their full ids are unknown.
        folders = name_folders(snapshots, self.names)
        self.unreadable = {folders[one.id]: one for one in snapshots if isinstance(one, UnreadableSnapshot)}
        self.links = name_links(snapshots, folders)
        """The target folder of each symbolic link, by the link's name."""
        self._shown = {folders[one.id]: [one] for one in snapshots}
        self.scopes = {folders[one.id]: Scope(one.id.encode(), one.created * 10**9) for one in snapshots}
        """The inode namespace and the time of each snapshot folder, by name, oldest first."""
        if snapshots:
            newest = self._shown[LATEST] = select_snapshots(LATEST, latest or snapshots, "", connection.clock.now())
            self.scopes[LATEST] = Scope(LATEST.encode(), newest[-1].created * 10**9)
        self._open: dict[str, Tree] = {}

    @classmethod
    async def of(
        cls, connection: CommandContext, snapshots: Sequence[StoredSnapshot], names: Mapping[str, str]
    ) -> SnapshotFolders:
        """Build the directory for snapshots sorted oldest first.

        `names` has the folder names already assigned, by id.
        """
        latest, readable = [], [one for one in snapshots if not isinstance(one, UnreadableSnapshot)]
        for prefix in dict.fromkeys(one.prefix for one in readable):
            series = [one for one in readable if one.prefix == prefix]
            latest.append(next(iter(await rank_backups(connection, series)), series[-1]))
        return cls(connection, snapshots, latest, names)

    def check_readable(self, name: str) -> None:
        """Raise `NotFoundError` if a name stands, or may stand, for a snapshot whose record cannot be read."""
        is_uncertain = name == LATEST or name not in self.scopes
        for folder, snapshot in self.unreadable.items():
            if is_uncertain or name == folder:
                hint = advise("Try again when more nodes are running. If it is lost, `capsa forget` removes it.")
                raise NotFoundError(f"The snapshot {snapshot.id[:ID_SHOWN]} cannot be read.", hint)

    async def open(self, name: str) -> Tree:
        """Return the file tree of the snapshot folder with this name. The last few opened trees are cached."""
        if (tree := self._open.get(name)) is None:
            contents = await open_snapshots(self._connection.link, self._shown[name], self._connection.catalog.pages)
            if name == LATEST:
                contents = await with_later_files(self._connection, contents, self._shown[name])
            tree = Tree(contents)
            if len(self._open) >= _OPEN_MAX:
                del self._open[next(iter(self._open))]
            self._open[name] = tree
        return tree
