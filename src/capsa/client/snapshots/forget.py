"""Forget snapshots: release what they show and no other one does, and clear away what a maker that died has left.

A device releases the claims of its own snapshots alone, since it may have made another one that this home does not
know yet. Those of a device that is gone for good are released by the device that forgets them.

Older versions that only forgotten snapshots showed leave the catalog: else a file that changes nightly grows for ever.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.catalog.contents import Contents
from capsa.client.catalog.recorder import CatalogTransaction, Recorder
from capsa.client.catalog.removal import VERSIONS_MAX, removal_entries
from capsa.client.link import HomeLink
from capsa.client.snapshots.listings import claims_in
from capsa.client.snapshots.lookup import StoredSnapshot, by_number, open_snapshot, read_snapshots
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.core.batches import batched
from capsa.core.catalog.entries import Dot, Entry, VersionEntry
from capsa.core.catalog.labels import NO_LABELS, labels_of
from capsa.core.catalog.pages import Page, PageRef, Place
from capsa.core.catalog.scan import KeyRange
from capsa.core.catalog.view import KeyView
from capsa.core.control.status import Unfinished, UnfinishedReply
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.differences import Differences
from capsa.core.snapshots.listing import UNCLAIMED, pages_of, versions_on
from capsa.core.snapshots.record import SnapshotRecord, SnapshotState
from capsa.core.snapshots.selector import shows
from capsa.errors import ChangedError, IncompleteError, IntegrityError, NotFoundError

TOGETHER: Final = 256
"""Snapshots whose files are changed with one head."""
NOT_FORGOTTEN: Final = "No snapshot can be forgotten now"
_TRIES: Final = 5


class Forgetter:
    """Forgets snapshots from this home, one command at a time: the caller sees to that."""

    def __init__(self, recorder: Recorder, files: SnapshotFiles, is_gone: Callable[[NodeId], bool]) -> None:
        """`is_gone` says whether another device will never come back, as if it was revoked."""
        self._recorder = recorder
        self._files = files
        self._is_gone = is_gone

    async def forget(self, snapshots: Sequence[StoredSnapshot]) -> None:
        """Hide these snapshots at once, and release the versions that only they show as soon as possible."""
        await self.check_whole()
        for some in batched(snapshots, TOGETHER):
            await self._hide(some)
        await self.tidy()

    async def _hide(self, snapshots: Sequence[StoredSnapshot]) -> None:
        """Mark snapshots as ending, also those whose files their own device has written anew since they were read."""
        for _ in range(_TRIES):
            endings = [(replace(one.record, state=SnapshotState.ENDING), one) for one in snapshots]
            written, _ = await self._files.write_all(endings)
            missed = {one.entry.key for one in snapshots} - {one.entry.key for one in written}
            found = await self._read() if missed else []
            snapshots = [one for one in found if one.entry.key in missed and one.record.state is SnapshotState.WHOLE]
            if not snapshots:
                return
        raise ChangedError("Another computer of yours keeps changing these snapshots.", "Run the command again.")

    async def check_whole(self) -> None:
        """Raise `IncompleteError` unless all of the catalog and all snapshots in it can be read."""
        await self._read()

    async def tidy(self) -> None:
        """Release the claims of forgotten snapshots, and of those whose maker died.

        While the catalog has gaps, that is left to a later call.
        """
        with suppress(IncompleteError):
            await self._tidy()

    async def _tidy(self) -> None:
        found = await self._read()
        devices = await self._find_devices(found)
        for some in batched([one for one in found if one.device in devices and _is_pending(one)], TOGETHER):
            # Once more: what is released must not be in the newest head that others know.
            marks = self._marks(some, found)
            written, withheld = await self._files.write_all([*((one.record, one) for one in some), *marks])
            if withheld or sum(one.record.state is SnapshotState.RELEASED for one in written) < len(marks):
                return
            # A home that was restored from a backup may have learnt of its own later changes just now.
            found = await self._read()
            ending = {one.entry.key for one in written} & {one.entry.key for one in found if _is_pending(one)}
            left = [one for one in found if one.record.state in (SnapshotState.WHOLE, SnapshotState.ENDING)]
            await self._files.remove([one for one in found if one.entry.key in ending and await self._end(one, left)])

    async def _read(self) -> list[StoredSnapshot]:
        contents = await self._recorder.contents()
        found = await read_snapshots(self._recorder.link, contents, *SnapshotState)
        contents.check_whole(NOT_FORGOTTEN)
        # A hidden snapshot of a revoked device shares claims with those before it: they wait for its holders.
        waiting = contents.awaited - {self._recorder.owner.device}
        return [one for one in found if one.device not in waiting or not _is_pending(one)]

    async def _find_devices(self, found: Sequence[StoredSnapshot]) -> Collection[NodeId]:
        """Return the devices whose snapshots this home ends: its own, and those that will never do so."""
        ours = self._recorder.owner.device
        others = {one.device for one in found if _is_pending(one)} - {ours}
        revoked = await self._recorder.transact(_revoked) if others else ()
        return {ours, *(device for device in others if device in revoked or self._is_gone(device))}

    def _marks(
        self, some: Sequence[StoredSnapshot], found: Sequence[StoredSnapshot]
    ) -> list[tuple[SnapshotRecord, StoredSnapshot | None]]:
        """Return what tells other devices, should they come back, that claims of their snapshots were released.

        It takes the place of an earlier mark, which such a device may be removing just now.
        """
        devices = dict.fromkeys(one.device for one in some if one.device != self._recorder.owner.device)
        marks = {one.device: one for one in found if one.record.state is SnapshotState.RELEASED}
        return [(self._files.new_record(SnapshotState.RELEASED, device), marks.get(device)) for device in devices]

    async def _end(self, snapshot: StoredSnapshot, left: list[StoredSnapshot]) -> bool:
        """Release what nothing else shows; whether that could be found out."""
        if snapshot.record.state is SnapshotState.BEGUN:
            knows_all = await self._knows_all_claims_of(snapshot.device)
            async for claims in claims_in(self._recorder, snapshot.record.batch):
                await self._recorder.release(claims)
            return knows_all
        left.remove(snapshot)
        return await self._release_unshared(snapshot, left)

    async def _knows_all_claims_of(self, device: NodeId) -> bool:
        """Whether this home has a device's claims: its own, or those of a revoked one that all members have shown."""
        if device == self._recorder.owner.device:
            return True
        search = await self._recorder.link.ask(Unfinished(), UnfinishedReply)
        return not search.inheriting and not search.unasked and device in await self._recorder.transact(_revoked)

    async def _release_unshared(self, snapshot: StoredSnapshot, left: Sequence[StoredSnapshot]) -> bool:
        """Release the claims of a snapshot that its neighbours do not have; return whether these could be read.

        A snapshot takes its claims from the last whole one. So if its whole neighbours lack a claim, all others do.
        Neighbours that are being forgotten count, too: they need their pages until it is their turn.
        """
        link, beside, shared = self._recorder.link, list[Contents](), set[bytes]()
        for other in _nearest(snapshot, left):
            contents = open_snapshot(link, other)
            try:
                shared |= {page.claim for page in (await _pages(contents))[1].values()}
            except (IntegrityError, NotFoundError):
                if other.record.state is SnapshotState.WHOLE:
                    return False  # what it shows is unknown
            else:
                beside.append(contents)
        async for claims in abatched(self._unshared(open_snapshot(link, snapshot), beside, shared), LIST_MAX):
            await self._recorder.release(claims)
        return True

    async def _unshared(
        self, contents: Contents, beside: Sequence[Contents], shared: Collection[bytes]
    ) -> AsyncIterator[ClaimId]:
        """Yield the claims of a snapshot, on files and on its own pages, that those beside it do not have.

        `shared` are the claims on their pages.
        """
        try:
            leaves, pages = await _pages(contents)
        except (IntegrityError, NotFoundError):  # they went when it was forgotten before, by another device
            return
        for leaf in leaves:
            if leaf.child.page.claim in shared:
                continue
            try:
                versions = await contents.drive(versions_on(leaf))
            except (IntegrityError, NotFoundError):  # it is lost: what it named stays claimed
                continue
            kept = {
                entry.claim
                for one in beside
                for view in (await one.look_up_all(entry.key for entry in versions)).values()
                for entry in (*view.versions, *view.metadata)
            }
            for entry in versions:
                if entry.claim not in kept and entry.claim != UNCLAIMED:
                    yield entry.claim
        for page_ref in pages.values():
            if page_ref.claim not in shared:
                yield ClaimId(page_ref.claim)


async def _revoked(transaction: CatalogTransaction) -> Collection[bytes]:
    return transaction.revoked


def _is_pending(one: StoredSnapshot) -> bool:
    """Whether what a snapshot showed is to be released, or what its maker has left."""
    return one.record.state in (SnapshotState.BEGUN, SnapshotState.ENDING)


def _nearest(snapshot: StoredSnapshot, left: Sequence[StoredSnapshot]) -> list[StoredSnapshot]:
    """Return the snapshots before and behind one: of those that are whole, and of those that are being forgotten."""
    whole = [one for one in left if one.record.state is SnapshotState.WHOLE]
    ending = [one for one in left if one.record.state is SnapshotState.ENDING]
    return snapshot.neighbours(whole) + snapshot.neighbours(ending)


async def _pages(contents: Contents) -> tuple[list[Place], dict[bytes, PageRef]]:
    [root] = contents.roots.values()
    return await contents.drive(pages_of(root))


# --- older versions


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
    nearest = {one.entry.key: one for snapshot in going for one in _nearest_in_time(snapshot, staying)}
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


def _nearest_in_time(snapshot: StoredSnapshot, staying: Sequence[StoredSnapshot]) -> Iterator[StoredSnapshot]:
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
    """Return those versions of a key that may go: not the current one, a retained one, or one that came by S3."""
    moved = {one.id for one in view.removed if one.dot in dots}  # to other packs, and the snapshot did not follow
    shown = (one for one in view.versions[1:] if one.dot in dots or one.id in moved)
    return [one for one in shown if one.retain_until <= now and labels_of(one) is NO_LABELS]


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
        entries += removal_entries(transaction, len(entries), view.key, gone)
    if entries:
        await transaction.publish(entries, ended=ended)
