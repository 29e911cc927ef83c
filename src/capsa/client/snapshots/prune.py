"""Remove the older versions that only forgotten snapshots showed: else a file that changes nightly grows for ever."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial

from capsa.client.catalog.contents import Contents
from capsa.client.catalog.recorder import CatalogTransaction, Recorder
from capsa.client.catalog.removal import VERSIONS_MAX
from capsa.client.link import HomeLink
from capsa.client.snapshots.lookup import StoredSnapshot, by_number, open_snapshot
from capsa.core.batches import batched
from capsa.core.catalog.entries import REMOVES_MAX, Dot, Entry, RemovalEntry, VersionEntry
from capsa.core.catalog.pages import Page
from capsa.core.catalog.scan import KeyRange
from capsa.core.catalog.view import KeyView
from capsa.core.ids import BlockId, ClaimId
from capsa.core.snapshots.differences import Differences
from capsa.core.snapshots.selector import shows
from capsa.errors import IntegrityError, NotFoundError


async def find_shown_only_by(
    link: HomeLink, contents: Contents, going: Collection[StoredSnapshot], staying: Sequence[StoredSnapshot]
) -> list[VersionEntry]:
    """Return the versions, sorted by key, that a `going` snapshot shows and no `staying` one does.

    Compares each with the next one, and the newest of a folder with the current `contents`. Versions on a lost page are
    not returned, and so stay.
    """
    pages: dict[BlockId, Page] = {}
    opened = {one.entry.key: open_snapshot(link, one, pages) for one in (*going, *staying)}
    found: dict[Dot, VersionEntry] = {}
    for snapshot in going:
        later = [one for one in (*going, *staying) if snapshot.is_before(one)]
        after = opened[min(later, key=by_number).entry.key] if later else contents
        differences = Differences(
            [*opened[snapshot.entry.key].roots.values()],
            [*after.roots.values()],
            KeyRange.under(snapshot.prefix),
            look=lambda version: version.dot,
        )
        with suppress(IntegrityError, NotFoundError):
            while (one := await contents.drive(differences.next_one())) is not None:
                if one.before is not None:
                    found[one.before.dot] = one.before
    nearest = {one.entry.key: one for snapshot in going for one in _nearest(snapshot, staying)}
    for snapshot in nearest.values():
        keys = {version.key for version in found.values() if shows(snapshot, version.key)}
        try:
            views = await opened[snapshot.entry.key].look_up_all(keys) if keys else {}
        except (IntegrityError, NotFoundError):  # it may show all of them
            found = {dot: version for dot, version in found.items() if version.key not in keys}
            continue
        for view in views.values():
            for version in view.versions:
                found.pop(version.dot, None)
    return sorted(found.values(), key=lambda version: (version.key, version.dot))


def _nearest(snapshot: StoredSnapshot, staying: Sequence[StoredSnapshot]) -> Iterator[StoredSnapshot]:
    """Yield those made right before and after a snapshot, by each device and of each folder.

    A version is current for one stretch of time: if others show it, one of these does.
    """
    groups: defaultdict[tuple[bytes, str], list[StoredSnapshot]] = defaultdict(list)
    for one in staying:
        if shows(one, snapshot.prefix) or shows(snapshot, one.prefix):
            groups[one.device, one.prefix].append(one)
    for group in groups.values():
        earlier = [one for one in group if one.created <= snapshot.created]
        later = [one for one in group if one.created >= snapshot.created]
        yield from sorted(earlier, key=_age)[-1:]
        yield from sorted(later, key=_age)[:1]
        # Of the same device and folder, the numbers tell, too: the clock may have jumped.
        yield from snapshot.neighbours(group)


def _age(snapshot: StoredSnapshot) -> tuple[int, int]:
    return snapshot.created, snapshot.number


def superseded(view: KeyView, dots: Collection[Dot], now: float) -> list[VersionEntry]:
    """Return those versions of a key that may go: neither the current one, nor one that is retained."""
    return [one for one in view.versions[1:] if one.dot in dots and one.retain_until <= now]


async def remove_superseded(recorder: Recorder, versions: Sequence[VersionEntry]) -> None:
    """Remove those of these versions, which come by key, that are `superseded`: into the bin, as `capsa rm` does."""
    for some in batched(versions, VERSIONS_MAX):
        await recorder.transact(partial(_remove, versions=some, now=recorder.clock.now()))


async def _remove(transaction: CatalogTransaction, *, versions: Sequence[VersionEntry], now: float) -> None:
    dots = {version.dot for version in versions}
    views = await transaction.before.look_up_all(version.key for version in versions)
    entries: list[Entry] = []
    ended: list[ClaimId] = []
    for view in views.values():
        gone = superseded(view, dots, now)
        ended += [version.claim for version in gone]
        for batch in batched(sorted(version.dot for version in gone), REMOVES_MAX):
            entries.append(RemovalEntry(view.key, transaction.dot(len(entries)), transaction.lamport, tuple(batch)))
    if entries:
        await transaction.publish(entries, ended=ended)
