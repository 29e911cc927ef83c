"""Make a snapshot: write its file tree (listing), claim the versions in it, and record it in the catalog.

A snapshot reuses the unchanged pages and claims of the same device's previous snapshot of the folder.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict, replace

from capsa.advice import advise
from capsa.client.catalog.contents import CatalogView
from capsa.client.claim.again import Claimer
from capsa.client.copies.replication import cached_summary, find_irreplaceable
from capsa.client.listings.pages import ListingPages
from capsa.client.listings.patch import (
    Notes,
    Shown,
    current_of,
    find_changed,
    find_different,
    note_name,
)
from capsa.client.listings.snapshots import StoredSnapshot, by_number, open_snapshot, read_snapshots, recount
from capsa.client.needs.count import grade_snapshots
from capsa.client.puts.file_writer import FileWriter
from capsa.client.snapshots.draft import UNREVISED, Revision, SnapshotDraft, rewrite_refused_error
from capsa.client.snapshots.forget import TOGETHER, Forgetter
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.moves import Identity
from capsa.core.catalog.scan import PathRange, PathRanges
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import NodeId
from capsa.core.snapshots.exclusions import with_removed
from capsa.core.snapshots.listing import pages_of
from capsa.core.snapshots.record import (
    BATCH_SIZE,
    SHARED,
    InheritedRecord,
    RepackedRecord,
    SnapshotRecord,
    SnapshotState,
)
from capsa.core.snapshots.runs import RunRecord
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError

_NAMED_MAX: Final = 10
_SWITCHED_MAX: Final = 32
"""The maximum number of rewritten snapshots in one commit. This bounds the work that an interruption loses."""


class Difference(Struct, frozen=True):
    """The id of an earlier snapshot, and the only paths in which a new snapshot may differ from it."""

    snapshot: str
    paths: PathRanges


class _Rewrite(Struct):
    """The progress of rewriting a set of snapshots, for example to remove paths or to follow repacked files."""

    revision: Revision
    showing: Collection[str]
    """The ids of the snapshots that contain the paths to be removed."""
    left: list[StoredSnapshot]
    """The snapshots that were not rewritten so far."""
    spared: set[str] = set()
    last: dict[str, tuple[StoredSnapshot, StoredSnapshot]] = {}
    """By folder: the snapshot that was rewritten last, and its replacement."""


class SnapshotService:
    """Makes, rewrites and forgets snapshots. The caller must ensure that only one command does so at a time."""

    def __init__(
        self,
        files: FileWriter,
        notes: Notes,
        *,
        is_gone: Callable[[NodeId], bool] = lambda _: False,
        shape: Shape = DEFAULT_SHAPE,
    ) -> None:
        """Create the service. `is_gone` tells whether a device is to be treated as lost, like a revoked device."""
        self._recorder = files.recorder
        self._files = SnapshotFiles(files.recorder, files.journal)
        self._claimer = Claimer(files.recorder.link, files.recorder.signer, shape, files.recorder.owner.lowered_goal)
        self._forgetter = Forgetter(files.recorder, self._files, is_gone)
        self._notes = notes

    async def forget(self, snapshots: Sequence[StoredSnapshot]) -> None:
        """Forget snapshots, and release the data that no other snapshot uses."""
        await self._forgetter.forget(snapshots)

    async def release_pending(self) -> None:
        """Release the data of forgotten and unfinished snapshots that earlier commands could not release."""
        await self._forgetter.release_pending()

    async def rename(self, snapshots: Sequence[StoredSnapshot], name: str) -> list[StoredSnapshot]:
        """Give snapshots of this device another name, or none; return those that were not forgotten meanwhile."""
        paths = {one.entry.key for one in snapshots}
        found = [one for one in await self._find_own(await self._recorder.contents()) if one.entry.key in paths]
        renamed = [(replace(one.record, name=name), one) for one in found if one.record.state is SnapshotState.WHOLE]
        return (await self._files.write_all(renamed))[0] if renamed else []

    async def make(
        self,
        prefix: str = "",
        name: str = "",
        earlier: StoredSnapshot | None = None,
        *,
        run: RunRecord | None = None,
        shown: Shown = current_of,
        past: tuple[CatalogView, int] | None = None,
        since: Difference | None = None,
    ) -> StoredSnapshot:
        """Make a snapshot of the stored folder `prefix`, or of all stored files if `prefix` is empty.

        By default, the snapshot has the current versions. With `earlier`, it has the contents of that snapshot instead.
        A backup passes its details as `run`, and selects the versions with `shown`. An import passes the contents and
        their Unix time as `past`. A shared snapshot has no file attributes.

        If `since` says which paths differ from the folder's last snapshot, only their leaves are read and written.
        """
        await self._forgetter.release_pending()
        contents: CatalogView = await self._recorder.contents()
        found = await self._find_own(contents)
        # Another device has considered this device lost, and has released the claims of its snapshots.
        if marks := [one for one in found if one.record.state is SnapshotState.RELEASED]:
            await self._rewrite_snapshots(found, found)
            await self._files.remove(marks)
            await self._forgetter.release_pending()
            contents = await self._recorder.contents()
            found = await self._find_own(contents)
        found = await self._recount(found)
        before = _last_of(found, prefix)
        run = earlier.run if earlier and name != SHARED else run
        record = self._begin(prefix, name, found).made_by(self._recorder.owner.device, run)
        if earlier is not None:
            past = open_snapshot(self._recorder.link, earlier), earlier.created
        is_catalog = past is None and shown is current_of and name != SHARED
        seen = self._seen(prefix, before.record if before else None) if is_catalog else b""
        if past is not None:
            contents, record = past[0], replace(record, created=past[1])
        changed = since.paths if since and before and since.snapshot == before.id else None
        if is_catalog:
            in_catalog, now_seen = await find_changed(contents, seen)
            changed = in_catalog if seen else None
        if changed and (await cached_summary(self._recorder.link)).suspects_loss:
            # Data may be lost, so no leaf of the previous snapshot is reused without being read.
            changed = None
        begun = await self._files.write(record)
        try:
            whole = await self._write(record, contents, before, changed, shown=shown)
        except (IntegrityError, NotFoundError, UnreachableError) as error:
            if before is None or isinstance(error, LostConnectionError):
                raise
            # Some pages of the previous snapshot cannot be read. The claims made so far are released, and the snapshot
            # is written from scratch.
            await self._forgetter.release_pending()
            begun = await self._files.write(record := replace(record, batch=self._begin(prefix, name, found).batch))
            whole = await self._write(record, contents, None, None, shown=shown)
        # The new snapshot may have inherited versions with too few copies, so these are counted again.
        if before and before.record.lacking:
            [counted] = await recount(self._recorder.link, [StoredSnapshot(begun.entry, whole)], record.device)
            whole = counted.record
        made = await self._files.write(whole, begun)
        if is_catalog:
            self._notes.write(note_name(self._recorder, prefix), record.batch + now_seen)
        return made

    async def remove_paths(self, paths: Sequence[PathRange], snapshots: Sequence[StoredSnapshot]) -> None:
        """Remove ranges of paths from snapshots, by rewriting them and their devices' other snapshots of those folders.

        Snapshots of another device, which must be gone for good, become this device's, but still name their original
        computer. Raises `UnreachableError` if a snapshot's other files cannot be claimed again now, or if a snapshot
        keeps the paths because rewriting it would lose its last remote copy. Raises `IntegrityError` if a snapshot
        keeps the paths because a part of its listing is lost.
        """
        await self._forgetter.check_whole()
        await self._forgetter.release_pending()
        found = await read_snapshots(self._recorder.link, await self._recorder.contents(), *SnapshotState)
        series = {(one.device, one.prefix) for one in snapshots}
        showing = {one.id for one in snapshots}
        some = [one for one in found if (one.device, one.prefix) in series]
        # Rewriting a shared snapshot invalidates its cap, so this is done only if it contains the paths.
        some = [one for one in some if one.name != SHARED or one.id in showing]
        spared = await self._rewrite_snapshots(some, found, Revision(without=PathRanges(paths)), showing)
        await self._forgetter.release_pending()
        left = await read_snapshots(self._recorder.link, await self._recorder.contents())
        if unchanged := [one for one in left if one.id in showing]:
            raise _still_shown(unchanged) if spared & showing else _still_shown_by_damaged(unchanged)

    async def follow(self, moved: Mapping[Identity, VersionEntry], series: Collection[tuple[NodeId, str]]) -> None:
        """Rewrite snapshots so that they refer to the new locations of versions that have moved to other packs.

        `series` selects the snapshots by device and folder. Shared snapshots stay unchanged. Raises `UnreachableError`
        if a rewritten snapshot would have fewer copies.
        """
        await self._forgetter.check_whole()
        found = await read_snapshots(self._recorder.link, await self._recorder.contents(), *SnapshotState)
        some = [one for one in found if (one.device, one.prefix) in series and one.name != SHARED]
        await self._rewrite_snapshots(some, found, Revision(moved=moved))
        await self._forgetter.release_pending()

    async def revive(self, old: StoredSnapshot, before: StoredSnapshot | None) -> StoredSnapshot:
        """Recreate a forgotten snapshot as this device's.

        `before` is the folder's last recreated snapshot, to build on.

        Raises `NotFoundError`, `IntegrityError` or `UnreachableError` if its listing cannot be read.
        """
        new = self._begin(old.prefix, old.name, await self._find_own(await self._recorder.contents()))
        record = replace(old.record, state=new.state, device=new.device, number=new.number, batch=new.batch)
        if old.maker != new.device and not isinstance(record, InheritedRecord):
            record = record.made_by(old.maker, None)
        begun = await self._files.write(replace(record, listing=None))
        whole = await self._write(record, open_snapshot(self._recorder.link, old), before, None)
        return await self._files.write(whole, begun)

    async def _write(
        self,
        record: SnapshotRecord,
        contents: CatalogView,
        before: StoredSnapshot | None,
        changed: PathRanges | None,
        revision: Revision = UNREVISED,
        shown: Shown = current_of,
    ) -> SnapshotRecord:
        """Write a snapshot's file tree from `contents`, claim (pin) its data, and return its finished record.

        `changed` has the paths that may differ from the snapshot `before`; None means all.
        """
        base = before.record if before else None
        leaves, known = await contents.drive(pages_of(base.listing if base else None))
        compact = await self._recorder.may_pack()
        # This note names the folder's last listing in which all versions are claimed, which its record does not show.
        note = f"claimed-{note_name(self._recorder, record.prefix)}"
        is_claimed = bool(base and base.listing and self._notes.read(note) == base.listing.id)
        draft = SnapshotDraft(
            self._recorder,
            self._claimer,
            contents,
            record,
            base,
            known,
            revision,
            compact=compact,
            is_base_claimed=is_claimed,
        )
        whole = await draft.write(leaves, changed, shown)
        if whole.lacking and whole.listing and draft.is_claimed:
            self._notes.write(note, whole.listing.id)
        return whole

    async def _rewrite_snapshots(
        self,
        some: Sequence[StoredSnapshot],
        found: Sequence[StoredSnapshot],
        revision: Revision = UNREVISED,
        showing: Collection[str] = (),
    ) -> set[str]:
        """Rewrite the snapshots in `some`, to remove paths, to follow repacked files, or only to claim them again.

        `revision` describes the change. `found` has all snapshots, and `showing` has the ids of those that contain the
        paths to remove. Returns the ids of the snapshots that were left unchanged, because removing the paths would
        cost their last remote copy.

        Each snapshot is written as a new snapshot with the same name and time, in the original order. A folder's first
        snapshot is claimed completely, and each later snapshot is a patch of its predecessor.
        """
        here = self._recorder.owner.device
        numbered = [one.record for one in found if one.device == here]
        rewrite = _Rewrite(revision, showing, [one for one in some if one.record.state is SnapshotState.WHOLE])
        in_order = sorted(rewrite.left, key=lambda one: (one.device == here, one.device, one.number))
        for olds in batched(in_order, _SWITCHED_MAX):
            finished: list[tuple[StoredSnapshot, StoredSnapshot]] = []
            try:
                for old, begun in zip(olds, await self._begin_again(olds, numbered, rewrite), strict=True):
                    if old.id not in rewrite.spared and (new := await self._replace(old, begun, rewrite)):
                        finished.append((new, old))
            except UnreachableError:
                # Commit the finished snapshots. Otherwise, if the cause persists, no repeat would ever make progress.
                await self._files.switch(finished)
                raise
            if not await self._files.switch(finished):
                # The next snapshots must not build on an unfinished replacement, whose claims may have been released.
                rewrite.last.clear()
        return rewrite.spared

    async def _replace(self, old: StoredSnapshot, begun: StoredSnapshot, rewrite: _Rewrite) -> StoredSnapshot | None:
        """Rewrite the snapshot `old` into its unfinished replacement `begun`, and return the finished replacement.

        Returns None if the old snapshot is damaged, or if rewriting would lose its last remote copy.
        """
        revision = rewrite.revision
        if (new := await self._write_again(begun, old, rewrite.last.get(old.prefix), revision)) is None:
            return None
        if revision.moved is not None and await self._loses_copies(new.record, old):
            raise rewrite_refused_error()
        if revision.without and await self._loses_last_copy(new, old):
            # The other snapshots with remote copies would probably lose them too, so they are spared as well. Those
            # that contain the removed paths are still tried, until one of them fails.
            copied = await self._find_copied(rewrite.left)
            rewrite.spared |= {old.id, *(copied if old.id in rewrite.showing else copied.difference(rewrite.showing))}
            return None
        rewrite.left.remove(old)
        rewrite.last[old.prefix] = old, new
        return new

    async def _begin_again(
        self, olds: Sequence[StoredSnapshot], numbered: list[SnapshotRecord], rewrite: _Rewrite
    ) -> list[StoredSnapshot]:
        """Start rewriting snapshots: record an unfinished replacement for each in the catalog, and return these.

        `numbered` has the records whose snapshot numbers are taken, and the new records are appended to it.
        """
        records = []
        for old in olds:
            record = replace(self._begin(old.prefix, old.name, numbered), created=old.created)
            if rewrite.revision.moved is not None:
                record = RepackedRecord(**asdict(record), maker=old.maker, run=old.run, first=bytes.fromhex(old.id))
            elif old.run and old.id in rewrite.showing:
                record = record.made_by(old.maker, with_removed(old.run, old.prefix, rewrite.revision.removed_paths))
            else:
                record = record.made_by(old.maker, old.run)
            records.append((record, None))
            numbered.append(record)
        return (await self._files.write_all(records))[0]

    async def _write_again(
        self,
        begun: StoredSnapshot,
        old: StoredSnapshot,
        before: tuple[StoredSnapshot, StoredSnapshot] | None,
        revision: Revision,
    ) -> StoredSnapshot | None:
        """Copy the file tree of the snapshot `old` into its unfinished replacement `begun`, applying `revision`.

        `before` is the folder's previously rewritten snapshot and its replacement, on which the new tree builds.
        Returns the finished replacement, or None if a part of the old tree is lost.
        """
        contents, changed = open_snapshot(self._recorder.link, old), None
        old_before, new_before = before or (None, None)
        try:
            # A shared snapshot has no file attributes, so it cannot be compared with its neighbours leaf by leaf.
            if old_before is not None and SHARED not in (old.name, old_before.name):
                changed = await find_different(open_snapshot(self._recorder.link, old_before), contents)
            return StoredSnapshot(begun.entry, await self._write(begun.record, contents, new_before, changed, revision))
        except IntegrityError, NotFoundError:
            # Another device's snapshot would count as forgotten if its record were replaced (see `was_forgotten`).
            if old.device == self._recorder.owner.device:
                await self._files.write_all([(replace(old.record, lacking=max(1, old.record.files)), old)])
            return None

    async def _loses_copies(self, new: SnapshotRecord, old: StoredSnapshot) -> bool:
        """Whether a page of a rewritten snapshot has fewer copies than the old one's root, as when a holder is full."""
        link, root = self._recorder.link, old.record.listing
        pages = await ListingPages.read(link, [new.listing])
        return root is not None and bool(
            await find_irreplaceable(link, [(root.claim, one.claim) for one in pages.users])
        )

    async def _loses_last_copy(self, new: StoredSnapshot, old: StoredSnapshot) -> bool:
        """Whether other computers can restore a snapshot, but not the rewritten one that is to replace it."""
        if not new.record.lacking and not await self._loses_copies(new.record, old):
            return False
        return await self._find_copied([old, new]) == {old.id}

    async def _find_copied(self, snapshots: Sequence[StoredSnapshot]) -> set[str]:
        """Return the ids of those snapshots that other computers can restore, apart from files that are lost."""
        grading = await grade_snapshots(self._recorder.link, await self._recorder.contents(), snapshots)
        return {name for name, copies in grading.copies(despite_damage=True).items() if copies >= 1}

    async def _recount(self, found: list[StoredSnapshot]) -> list[StoredSnapshot]:
        """Update each unshared snapshot's recorded count of under-replicated files, and return the snapshots."""
        counted = await recount(self._recorder.link, found, self._recorder.owner.device)
        both = zip(counted, found, strict=True)
        changed = [(new.record, old) for new, old in both if new != old and old.name != SHARED]
        if not changed:
            return found
        for some in batched(changed, TOGETHER):
            await self._files.write_all(some)
        return await self._find_own(await self._recorder.contents())

    async def _find_own(self, contents: CatalogView) -> list[StoredSnapshot]:
        found = await read_snapshots(self._recorder.link, contents, *SnapshotState)
        return [one for one in found if one.device == self._recorder.owner.device]

    def _begin(self, prefix: str, name: str, found: Sequence[StoredSnapshot | SnapshotRecord]) -> SnapshotRecord:
        """Return the record of a new, unfinished snapshot, numbered after the folder's snapshots in `found`."""
        number = 1 + max((one.number for one in found if one.prefix == prefix), default=0)
        return self._files.new_record(SnapshotState.BEGUN, self._recorder.owner.device, number, name, prefix)

    def _seen(self, prefix: str, base: SnapshotRecord | None) -> bytes:
        noted = self._notes.read(note_name(self._recorder, prefix)) if base else b""
        return noted[BATCH_SIZE:] if base and noted[:BATCH_SIZE] == base.batch else b""


def _still_shown(snapshots: Sequence[StoredSnapshot]) -> UnreachableError:
    return UnreachableError(
        f"The files are still in {_named(snapshots, 'snapshot')}: a change now would lose the last copy on another "
        "computer.",
        advise(
            "Run the command again when the holders are online and have a little space. `capsa forget ID` works now, "
            "but may cost your only backup on other computers.",
            web="Try again when the holders are online and have a little space.",
        ),
    )


def _still_shown_by_damaged(snapshots: Sequence[StoredSnapshot]) -> IntegrityError:
    return IntegrityError(
        f"The files are still in {_named(snapshots, 'damaged snapshot')}.",
        advise(
            "A damaged snapshot cannot be changed. Restore what you need of it, then remove it with `capsa forget ID`."
        ),
    )


def _named(snapshots: Sequence[StoredSnapshot], noun: str) -> str:
    """Count snapshots, and give the ids of the first few: `2 snapshots (1a2b3c4d, 5e6f7a8b)`."""
    ids = [one.id[:ID_SHOWN] for one in snapshots[:_NAMED_MAX]] + ["…"] * (len(snapshots) > _NAMED_MAX)
    return f"{count_of(len(snapshots), noun)} ({', '.join(ids)})"


def _last_of(found: Sequence[StoredSnapshot], prefix: str) -> StoredSnapshot | None:
    """Return the newest finished snapshot of a folder."""
    whole = [one for one in found if one.prefix == prefix and one.record.state is SnapshotState.WHOLE]
    return max(whole, key=by_number, default=None)
