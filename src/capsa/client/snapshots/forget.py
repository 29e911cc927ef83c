"""Forget snapshots: release the data that no other snapshot uses, and clean up after interrupted snapshots.

Only the device that made a snapshot releases its claims, because it may have made another snapshot that shares them and
that this computer does not know yet. If that device is gone for good, the device that forgets the snapshot releases
them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.catalog.current import Branch
from capsa.client.commit.changes import VERSIONS_MAX
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.client.copies.replication import ask_replication
from capsa.client.listings.pages import ListingPages
from capsa.client.listings.patch import claims_in
from capsa.client.listings.snapshots import StoredSnapshot, UnreadableSnapshot, read_snapshots
from capsa.client.needs.releases import ReleaseGate
from capsa.client.needs.walk import NeededData
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.core.batches import batched
from capsa.core.control.status import Unfinished
from capsa.core.copies.holder_status import bits_of
from capsa.core.ids import ClaimId, NodeId
from capsa.core.snapshots.record import SnapshotRecord, SnapshotState
from capsa.errors import ChangedError, IncompleteError

TOGETHER: Final = 256
"""The maximum number of snapshot records that one catalog commit changes."""
NOT_FORGOTTEN: Final = "No snapshot can be forgotten now"
_TRIES: Final = 5


class Forgetter:
    """Forgets snapshots, and releases their data. The caller must prevent concurrent changes to snapshots."""

    def __init__(self, recorder: Recorder, files: SnapshotFiles, is_gone: Callable[[NodeId], bool]) -> None:
        """Prepare to forget snapshots.

        `is_gone` tells whether a device is to be treated as lost, like a revoked device.
        """
        self._recorder = recorder
        self._files = files
        self._is_gone = is_gone

    async def forget(self, snapshots: Sequence[StoredSnapshot]) -> None:
        """Hide these snapshots at once, and release the versions that only they show as soon as possible."""
        await self.check_whole()
        if unreadable := [one for one in snapshots if isinstance(one, UnreadableSnapshot)]:
            # The claims of unreadable snapshots are unknown. Garbage collection finds and releases them later.
            await self._files.remove(unreadable)
        for some in batched([one for one in snapshots if not isinstance(one, UnreadableSnapshot)], TOGETHER):
            await self._hide(some)
        await self.release_pending()

    async def _hide(self, snapshots: Sequence[StoredSnapshot]) -> None:
        """Mark snapshots as forgotten in their records, and retry if their device has rewritten a record meanwhile."""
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
        """Raise `IncompleteError` while a part of another computer's catalog is out of reach."""
        await self._read()

    async def release_pending(self) -> None:
        """Release the claims of forgotten snapshots, and of unfinished snapshots whose process has died.

        While the catalog has gaps, that is left to a later call.
        """
        with suppress(IncompleteError):
            await self._release_pending()

    async def _release_pending(self) -> None:
        found = await self._read()
        devices = await self._find_devices(found)
        for some in batched([one for one in found if one.device in devices and _is_pending(one)], TOGETHER):
            # The records are written again, because the newest catalog head that other nodes know must not refer to the
            # data that is about to be released.
            marks = self._marks(some, found)
            written, withheld = await self._files.write_all([*((one.record, one) for one in some), *marks])
            if withheld or sum(one.record.state is SnapshotState.RELEASED for one in written) < len(marks):
                return
            # A data directory that was restored from a backup may only now have learnt of its own later changes.
            found = await self._read()
            ending = {one.entry.key for one in written} & {one.entry.key for one in found if _is_pending(one)}
            await self._files.remove(await self._end([one for one in found if one.entry.key in ending]))

    async def _read(self) -> list[StoredSnapshot]:
        contents = await self._recorder.contents()
        found = await read_snapshots(self._recorder.link, contents, *SnapshotState)
        contents.check_whole(NOT_FORGOTTEN)
        # A revoked device may have a later snapshot in unreachable catalog pages, which shares claims with its
        # forgotten snapshots. These are therefore not released until the holders of those pages answer.
        waiting = contents.awaited - {self._recorder.owner.device}
        return [one for one in found if one.device not in waiting or not _is_pending(one)]

    async def _find_devices(self, found: Sequence[StoredSnapshot]) -> Collection[NodeId]:
        """Return the devices whose forgotten snapshots this computer cleans up: itself, and revoked or lost devices."""
        ours = self._recorder.owner.device
        others = {one.device for one in found if _is_pending(one)} - {ours}
        revoked = await self._recorder.transact(_revoked) if others else ()
        return {ours, *(device for device in others if device in revoked or self._is_gone(device))}

    def _marks(
        self, some: Sequence[StoredSnapshot], found: Sequence[StoredSnapshot]
    ) -> list[tuple[SnapshotRecord, StoredSnapshot | None]]:
        """Return marker records that tell other devices, if they return, that their snapshots' claims were released.

        Each is paired with the earlier marker that it replaces, because the device may be removing that marker just
        now.
        """
        devices = dict.fromkeys(one.device for one in some if one.device != self._recorder.owner.device)
        marks = {one.device: one for one in found if one.record.state is SnapshotState.RELEASED}
        return [(self._files.new_record(SnapshotState.RELEASED, device), marks.get(device)) for device in devices]

    async def _end(self, pending: Sequence[StoredSnapshot]) -> list[StoredSnapshot]:
        """Release the unneeded claims of forgotten or abandoned snapshots; return the fully released snapshots."""
        contents = await self._recorder.contents()
        # Another copy of this data directory may have made further snapshots.
        if Branch.AWAY in contents.branches.values():
            return []
        needed = await NeededData.open(self._recorder.link, contents)
        begun = [one for one in pending if one.record.state is SnapshotState.BEGUN]
        ended = await self._end_forgotten([one for one in pending if one not in begun], needed)
        return ended + [one for one in begun if await self._end_abandoned(one, needed)]

    async def _end_abandoned(self, snapshot: StoredSnapshot, needed: NeededData) -> bool:
        """Release the claims of an unfinished snapshot whose process died; return whether none is left."""
        knows_all = await self._knows_all_claims_of(snapshot.device)
        claims = {claim async for some in claims_in(self._recorder, snapshot.record.batch) for claim in some}
        # After an old disk image was restored, a finished snapshot may seem abandoned, although later snapshots use its
        # claims.
        if claims:
            claims -= {need.claim async for need in needed.of_snapshots() if need.claim in claims}
            if _may_share_with_unreadable(snapshot, needed):
                return False
        await self._recorder.release(sorted(claims))
        return knows_all

    async def _knows_all_claims_of(self, device: NodeId) -> bool:
        """Whether this node knows all claims of a device: itself, or a revoked device once all members answered."""
        if device == self._recorder.owner.device:
            return True
        search = await self._recorder.link.ask(Unfinished())
        return not search.inheriting and not search.unasked and device in await self._recorder.transact(_revoked)

    async def _end_forgotten(self, snapshots: Sequence[StoredSnapshot], needed: NeededData) -> list[StoredSnapshot]:
        """Release the claims that only forgotten snapshots use, and return the snapshots that are completely released.

        A snapshot with a claim that cannot be released yet keeps its pages for a later attempt.
        """
        link, gate, waiting = self._recorder.link, ReleaseGate(needed), 0
        pages = await ListingPages.read(link, [one.record.listing for one in snapshots])

        def doubtful() -> int:
            return bits_of(place for place, one in enumerate(snapshots) if _may_share_with_unreadable(one, needed))

        async for batch in abatched(pages.versions(skipping=needed.pages.users), VERSIONS_MAX):
            check = await gate.check([version for version, _ in batch])
            in_doubt = doubtful()
            for version, users in batch:
                if users & in_doubt or version.claim in check.waiting:
                    waiting |= users
                    check.free.discard(version.claim)
            await self._release(check.free)
        waiting |= doubtful() | pages.out_of_reach
        unshared = (
            page for page, users in pages.users.items() if not users & waiting and page not in needed.pages.users
        )
        await self._release({page.claim for page in unshared})
        return [one for place, one in enumerate(snapshots) if not waiting >> place & 1]

    async def _release(self, claims: Collection[ClaimId]) -> None:
        """Release (unpin) a snapshot's claims, skipping those that an earlier cleanup attempt has already released."""
        found = await ask_replication(self._recorder.link, sorted(claims))
        await self._recorder.release([claim for claim, replication in found.items() if not replication.released])


def _may_share_with_unreadable(snapshot: StoredSnapshot, needed: NeededData) -> bool:
    """Whether an unreadable remaining snapshot may share claims with this snapshot, as those of one folder do.

    A snapshot whose record is lost does not count, because nothing can be restored from it.
    """
    return any(
        other.device == snapshot.device
        and (not other.lost if isinstance(other, UnreadableSnapshot) else other.prefix == snapshot.prefix)
        for other in needed.unreadable
    )


async def _revoked(transaction: CatalogTransaction) -> Collection[bytes]:
    return transaction.revoked


def _is_pending(one: StoredSnapshot) -> bool:
    """Whether a snapshot awaits cleanup, because it was forgotten or never finished."""
    return one.record.state in (SnapshotState.BEGUN, SnapshotState.ENDING)
