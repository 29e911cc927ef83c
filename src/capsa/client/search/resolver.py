"""Look up the file versions for search hits, and find out whether removed versions can still be restored."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.bin.listing import BlockCounts, ask_blocks
from capsa.client.catalog.contents import CatalogView
from capsa.client.copies.counts import VersionCopies, ask_copies
from capsa.client.files.blocks import unless_unreadable
from capsa.client.link import ControlClient
from capsa.client.listings.snapshots import StoredSnapshot, open_snapshot, read_snapshots
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.pages import Page
from capsa.core.catalog.view import PathView
from capsa.core.files.names import SEPARATOR
from capsa.core.ids import BlockId, NodeId
from capsa.core.search.selection import Hit
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.times import rfc3339


class VersionState(StrEnum):
    """The present state of a file version that a search has found."""

    CURRENT = "current"
    OLDER = "older"
    """The path has a newer version, or a delete marker hides this version."""
    SNAPSHOT = "snapshot"
    """The version exists only in a snapshot, because it was removed from the catalog or was imported."""
    BIN = "bin"
    """The version was removed, and can still be restored from the bin."""
    GONE = "gone"
    UNKNOWN = "unknown"
    """The version was removed, and may be in the bin of a computer that did not answer."""


class ResolvedHit(Struct, frozen=True):
    """A search hit, together with the present state of its file version."""

    hit: Hit
    fate: VersionState
    version: VersionEntry | None = None
    """The catalog entry; None if it was not looked up, or for a folder without an entry of its own."""
    copies: VersionCopies | None = None
    """The copies of a version that is not removed."""
    until: int | None = None
    """The Unix time until which a removed version stays in the bin; None if that depends on other nodes."""
    snapshot: str | None = None
    """The name, or else the time, of the newest snapshot that contains a removed version."""


class Resolver:
    """Determines for each search hit whether its version is current, older, in a snapshot, in the bin, or gone."""

    def __init__(
        self, link: ControlClient, contents: CatalogView, *, home: NodeId, now: float, watched: bool = False
    ) -> None:
        """Prepare to look up the file versions of search hits in the catalog `contents`. `home` is this node's id.

        With `watched`, the copies of files that the owner's other computers have stored are counted too.
        """
        self._watched = watched
        self._link = link
        self._contents = contents
        self._home = home
        self._now = now
        self._snapshots: list[StoredSnapshot] | None = None

    async def resolve(self, hits: Sequence[Hit], *, every: bool = False) -> list[ResolvedHit]:
        """Return the present state of up to 1,024 search hits.

        Only removed versions are looked up, unless `every` is set.
        """
        asked = {hit.path for hit in hits if (every or hit.removed) and not hit.path.endswith(SEPARATOR)}
        views = await self._contents.look_up_all(asked) if asked else {}
        versions = [_version_of(hit, views.get(hit.path)) for hit in hits]
        there = [one for hit, one in zip(hits, versions, strict=True) if one is not None and not hit.removed]
        removed = [one for hit, one in zip(hits, versions, strict=True) if one is not None and hit.removed]
        copies = await ask_copies(self._link, there, home=self._home, prove=False, watched=self._watched)
        blocks = await ask_blocks(self._link, [BlockId(version.root) for version in removed]) if removed else []
        # A version whose blocks are in the bin is in no snapshot, because a snapshot's claim would keep them.
        shown = await self._snapshots_of(
            [one for one, at in zip(removed, blocks, strict=True) if at.here + at.elsewhere and at.since is None]
        )
        counted = {one.version.dot: one for one in copies}
        left = {version.root: one for version, one in zip(removed, blocks, strict=True)}
        found: list[ResolvedHit] = []
        for hit, version in zip(hits, versions, strict=True):
            if version is not None and version.dot in shown:
                found.append(ResolvedHit(hit, VersionState.SNAPSHOT, version, snapshot=shown[version.dot]))
            elif hit.removed and version is not None and views[hit.path].has_moved(version):
                # A moved version is not reported as removed, because it is listed under its new path.
                continue
            elif hit.removed:
                found.append(self._removed(hit, version, None if version is None else left[version.root]))
            else:
                fate = VersionState.OLDER if hit.rank or hit.hidden else VersionState.CURRENT
                found.append(ResolvedHit(hit, fate, version, None if version is None else counted[version.dot]))
        return found

    async def resolve_in(self, snapshot: CatalogView, hits: Sequence[Hit]) -> list[ResolvedHit]:
        """Return the present `VersionState` of up to 1,024 search hits in a snapshot.

        The catalog need not list the files, as after an import. Folders that have no entry of their own are left out.
        """
        paths = {hit.path for hit in hits if not hit.path.endswith(SEPARATOR)}
        then, today = await snapshot.look_up_all(paths), await self._contents.look_up_all(paths)
        lines = [(hit, one) for hit in hits if not hit.removed and (one := _version_of(hit, then.get(hit.path)))]
        listed = {
            version.dot: replace(hit, rank=rank, hidden=today[hit.path].current is None)
            for hit, version in lines
            if (rank := _rank_of(version, today[hit.path])) is not None
        }
        found = dict(zip(listed, await self.resolve([*listed.values()], every=True), strict=True))
        names = await self._snapshots_of(version for _, version in lines if version.dot not in found)
        return [
            found.get(version.dot) or ResolvedHit(hit, VersionState.SNAPSHOT, version, snapshot=names.get(version.dot))
            for hit, version in lines
        ]

    async def _snapshots_of(self, versions: Iterable[VersionEntry]) -> dict[Dot, str]:
        """Return, for each version that is in a snapshot, the name, time or id of the newest such snapshot."""
        wanted, shown = {version.dot: version for version in versions}, dict[Dot, str]()
        if wanted and self._snapshots is None:
            self._snapshots = (await read_snapshots(self._link, self._contents))[::-1]
        # The snapshots use one page cache, because they share most of their pages.
        pages: dict[BlockId, Page] = {}
        last = None
        for snapshot in self._snapshots or ():
            if not wanted:
                break
            if snapshot.record.listing is None or snapshot.record.listing.id == last:
                continue
            last = snapshot.record.listing.id
            views: dict[str, PathView] = {}
            with unless_unreadable():
                views = await open_snapshot(self._link, snapshot, pages).look_up_all(
                    {one.key for one in wanted.values()}
                )
            for view in views.values():
                for version in view.versions:
                    if wanted.pop(version.dot, None) is not None:
                        shown[version.dot] = _name_of(snapshot, self._snapshots or ())
        return shown

    def _removed(self, hit: Hit, version: VersionEntry | None, root: BlockCounts | None) -> ResolvedHit:
        """Classify a removed version as in the bin, gone or unknown.

        Only its root block is examined, because all its blocks leave the bin together.
        """
        if root is None or not root.found:
            return ResolvedHit(hit, VersionState.UNKNOWN if root and root.silent else VersionState.GONE, version)
        since = self._now if root.since is None else root.since
        return ResolvedHit(hit, VersionState.BIN, version, until=int(since + root.bin_seconds) if root.here else None)


def _version_of(hit: Hit, view: PathView | None) -> VersionEntry | None:
    versions = () if view is None else (*view.versions, *view.removed)
    return versions[hit.rank] if hit.rank < len(versions) else None


def _rank_of(version: VersionEntry, view: PathView) -> int | None:
    """Return the index of a snapshot's version among its path's versions in the catalog; None if it is not there."""
    # Compaction gives a version a new entry with another dot, but keeps its id.
    repacked = {one.id for one in view.removed if one.dot == version.dot}
    return next((rank for rank, one in enumerate(view.versions) if one.dot == version.dot or one.id in repacked), None)


def _name_of(snapshot: StoredSnapshot, snapshots: Sequence[StoredSnapshot]) -> str:
    """Return a label for a snapshot: its name or else its time, or its id if that label would be ambiguous."""
    alike = (one.name == snapshot.name if snapshot.name else one.created == snapshot.created for one in snapshots)
    return snapshot.id[:ID_SHOWN] if sum(alike) > 1 else snapshot.name or rfc3339(snapshot.created)
