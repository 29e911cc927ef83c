"""Remove from the catalog the old file versions that only forgotten snapshots contained.

Otherwise the history of a file that changes every day would grow without limit.

When no snapshot of a folder has all its copies, as with a full holder, the last copied version of a file may be in a
snapshot that the keep rules forget. That version stays in the catalog until a newer one has as many copies.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from capsa.client.commit.changes import VERSIONS_MAX
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.client.copies.replication import count_foreign_blocks, find_irreplaceable
from capsa.client.listings.pages import ListingPages
from capsa.client.listings.patch import Notes
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.client.needs.releases import ReleaseGate
from capsa.client.needs.walk import NeededData
from capsa.core.batches import batched
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.labels import NO_LABELS, labels_of
from capsa.core.catalog.removals import shared_roots
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView
from capsa.core.ids import CLAIM_ID_SIZE, ClaimId
from capsa.core.snapshots.selector import shows

_NOTE: Final = "postponed versions"
_COMPARED_MAX: Final = 32
"""With how many of the versions that follow it an old version's copies are compared, besides the newest version."""


async def find_shown_only_by(going: Sequence[StoredSnapshot], staying: NeededData) -> list[VersionEntry]:
    """Return the versions, sorted by path, that are in the snapshots to be forgotten but in no remaining snapshot.

    Versions that an unreadable snapshot may show are not returned: the catalog is the last way to reach them.
    """
    pages = await ListingPages.read(staying.link, [one.record.listing for one in going])
    shown = (version async for version, _ in pages.versions(skipping=staying.pages.users))
    found = {(one.key, one.dot): one async for one in shown if not one.is_folder_metadata}
    async for version, _ in staying.pages.versions([PathRange.only(path) for path, _ in found]):
        found.pop((version.key, version.dot), None)
    for other in staying.unreadable:
        found = {
            name: one for name, one in found.items() if one.lamport > other.entry.lamport or not shows(other, one.key)
        }
    return [found[name] for name in sorted(found)]


def superseded(view: PathView, dots: Collection[Dot], now: float, *, of_programs: bool = False) -> list[VersionEntry]:
    """Return the old versions of a path that have one of the given dots (unique ids) and may be removed.

    The current version stays, as do versions that are retained or shared. Versions that programs have written through
    S3 or WebDAV, or have hidden with a delete marker, are included only if the owner asks for that with `of_programs`.
    """
    # Compaction may have given a version a new dot without rewriting the snapshot. Its id is unchanged.
    moved = {one.id for one in view.removed if one.dot in dots}
    # After a fork, two versions may share a dot. They both stay, because removing one would remove the other.
    uses = Counter(one.dot for one in view.versions)
    old = view.versions if of_programs and view.hidden else view.versions[1:]
    shown = (one for one in old if (one.dot in dots or one.id in moved) and uses[one.dot] == 1)
    shared = shared_roots(view.removals)
    return [
        one
        for one in shown
        if one.retain_until <= now and one.root not in shared and (of_programs or labels_of(one) is NO_LABELS)
    ]


class EarlierVersions:
    """Removes old file versions that no remaining snapshot contains. The caller holds the lock on snapshots."""

    def __init__(self, recorder: Recorder, notes: Notes, staying: NeededData, *, of_programs: bool = False) -> None:
        """Prepare to remove versions. `of_programs` is as in `superseded`."""
        self._superseded = partial(superseded, of_programs=of_programs)
        self._of_programs = of_programs
        self._recorder = recorder
        self._notes = notes
        self._staying = staying
        self._gate = ReleaseGate(staying)

    async def remove(self, versions: Sequence[VersionEntry], *, by_rules: bool) -> None:
        """Move the superseded file versions among `versions`, which are sorted by path, to the bin (trash).

        A removal is postponed while the version's copies are still needed. `by_rules` says that the keep rules caused
        the removal, which then also waits until a newer version has as many copies.
        """
        if postponed := await self._remove_replaceable(versions, by_rules=by_rules):
            self._notes.write(_NOTE, self._notes.read(_NOTE) + b"".join(postponed))

    async def remove_postponed(self) -> None:
        """Retry the removals that were postponed for lack of copies. If their local list is lost, the versions stay."""
        if noted := self._notes.read(_NOTE):
            ids = {noted[start : start + CLAIM_ID_SIZE] for start in range(0, len(noted), CLAIM_ID_SIZE)}
            versions = [
                one.version async for one in self._staying.in_catalog() if one.version and one.version.id in ids
            ]
            self._notes.write(_NOTE, b"".join(await self._remove_replaceable(versions, by_rules=True)))

    async def _remove_replaceable(self, versions: Sequence[VersionEntry], *, by_rules: bool) -> list[bytes]:
        """Remove the superseded versions whose copies are not needed; return the ids of those that must wait."""
        now, postponed = self._recorder.clock.now(), list[bytes]()
        for some in batched(versions, VERSIONS_MAX):
            dots, views = {one.dot for one in some}, await self._staying.contents.look_up_all(one.key for one in some)
            by_path = {path: self._superseded(view, dots, now) for path, view in views.items()}
            going = [one for of_path in by_path.values() for one in of_path]
            free = (await self._gate.check(going)).free
            if by_rules:
                free -= await self._find_irreplaceable(views, by_path)
            await self._recorder.transact(
                partial(self._remove, versions=[one for one in going if one.claim in free], now=now)
            )
            postponed += [one.id for one in going if one.claim not in free]
        return postponed

    async def _find_irreplaceable(
        self, views: Mapping[str, PathView], old: Mapping[str, Sequence[VersionEntry]]
    ) -> set[ClaimId]:
        """Return the claims of the old versions of each path that have more copies than the newer versions."""
        link, blocks = self._recorder.link, None
        if self._of_programs:
            listed = (one for view in views.values() for one in view.versions)
            blocks = await count_foreign_blocks(link, listed, home=self._recorder.owner.device)
        compared = [claims for path, versions in old.items() for claims in _with_newer(views[path], versions)]
        return await find_irreplaceable(link, compared, blocks)

    async def _remove(self, transaction: CatalogTransaction, *, versions: Sequence[VersionEntry], now: float) -> None:
        dots = {version.dot for version in versions}
        views = await transaction.before.look_up_all(version.key for version in versions)
        for view in views.values():
            going = self._superseded(view, dots, min(now, transaction.retention_time))
            # Delete markers go only with the last version, because a version that stays would reappear.
            markers = view.markers if going and len(going) == len(view.versions) else ()
            transaction.remove(view.path, [*going, *markers])
        await transaction.publish()


def _with_newer(view: PathView, old: Collection[VersionEntry]) -> Iterator[list[ClaimId]]:
    """Yield for each old file version its claim id and then those of newer versions, to compare their replication."""
    claims, dots = [one.claim for one in view.versions], {one.dot for one in old}
    for place, version in enumerate(view.versions):
        if version.dot in dots:
            newer = reversed(claims[max(1, place - _COMPARED_MAX) : place])
            yield [version.claim, *newer, claims[0]]
