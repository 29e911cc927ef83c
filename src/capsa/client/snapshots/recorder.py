"""Write, replace and remove snapshot records, which are stored as small hidden files in the catalog."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from capsa.client.claim.journal import Journal
from capsa.client.claim.signer import OpenClaim
from capsa.client.commit.recorder import CatalogTransaction, Recorder, RecordUpdate
from capsa.client.encode.sealer import SealedFile
from capsa.client.listings.snapshots import FOLDER, StoredSnapshot
from capsa.client.scan.jobs import Job
from capsa.client.scan.sources import Source
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.pages import NewPage
from capsa.core.files.names import last_part
from capsa.core.files.pages import MEDIA_TYPE_SNAPSHOT, Root
from capsa.core.files.tree import Metadata, inline_root, seal_page
from capsa.core.ids import NodeId, format_id
from capsa.core.snapshots.record import BATCH_SIZE, VERSION, SnapshotRecord, SnapshotState
from capsa.core.text.times import rfc3339
from capsa.errors import ChangedError

_MODE: Final = 0o600


class SnapshotFiles:
    """Writes and removes the small hidden files in the catalog that hold snapshot records."""

    def __init__(self, recorder: Recorder, journal: Journal) -> None:
        self._recorder = recorder
        self._journal = journal

    def new_record(
        self, state: SnapshotState, device: NodeId, number: int = 0, name: str = "", prefix: str = ""
    ) -> SnapshotRecord:
        """Return a new snapshot record with the current time, and a new random prefix for its claim ids."""
        return SnapshotRecord(
            version=VERSION,
            state=state,
            device=device,
            number=number,
            created=int(self._recorder.clock.now()),
            name=name,
            prefix=prefix,
            batch=self._recorder.new_claim()[:BATCH_SIZE],
        )

    async def write(self, record: SnapshotRecord, before: StoredSnapshot | None = None) -> StoredSnapshot:
        """Commit a snapshot's record, replacing its earlier record `before` if that is given.

        Raises `ChangedError` if another device has removed the earlier record.
        """
        written, _ = await self.write_all([(record, before)])
        if not written:
            raise ChangedError(
                "Another of your computers considered this one lost, and removed the snapshot that was being created.",
                "Run the command again.",
            )
        return written[0]

    async def write_all(
        self,
        records: Sequence[tuple[SnapshotRecord, StoredSnapshot | None]],
        together: Sequence[Collection[str]] = (),
    ) -> tuple[list[StoredSnapshot], bool]:
        """Commit several snapshot records at once, each paired with the earlier record that it replaces.

        A record is skipped if its earlier record was removed meanwhile. Each group of paths in `together` is written
        completely or not at all. Returns the written snapshots, and whether the commit may still be unknown to all
        other nodes.
        """
        keyed = {before.entry.key if before else _path_of(record): record for record, before in records}
        seen = {before.entry.key: before.dots for _, before in records if before}
        files = {path: (one.created, one.encode()) for path, one in keyed.items()}
        writes_whole = any(record.state is SnapshotState.WHOLE for record, _ in records)
        replaces_whole = any(before and before.record.state is SnapshotState.WHOLE for _, before in records)
        new, withheld = await self.write_files(files, seen, together, replaces_needed=writes_whole and replaces_whole)
        return [StoredSnapshot(new[path], record) for path, record in keyed.items() if path in new], withheld

    async def switch(self, pairs: Sequence[tuple[StoredSnapshot, StoredSnapshot]]) -> bool:
        """Atomically replace old snapshots by their rewritten versions, given as (new, old); return whether all were.

        A pair stays as it is if another device has forgotten the old snapshot, or removed the unfinished one.
        """
        records = [(new.record, new) for new, _ in pairs]
        records += [(replace(old.record, state=SnapshotState.ENDING), old) for _, old in pairs]
        together = [(new.entry.key, old.entry.key) for new, old in pairs]
        return not pairs or len((await self.write_all(records, together))[0]) == len(records)

    async def write_files(
        self,
        files: Mapping[str, tuple[int, bytes]],
        seen: Mapping[str, frozenset[Dot]],
        together: Sequence[Collection[str]] = (),
        *,
        replaces_needed: bool = False,
    ) -> tuple[dict[str, VersionEntry], bool]:
        """Store small hidden metadata files, such as snapshot records, in one catalog commit.

        `files` maps each path to a Unix time and the content. `seen` has the ids of the catalog entries to replace; a
        file is skipped if these were removed meanwhile. Each group of paths in `together` is written completely or not
        at all. Returns the new entries by path, and whether the commit may still be unknown to all other nodes.

        With `replaces_needed`, the files are treated like catalog pages. A full holder then either accepts them along
        with the new catalog, or keeps the old files along with the old catalog.
        """
        recorder, owner = self._recorder, self._recorder.owner
        paths = list(files)
        roots = [_root(path, *files[path]) for path in paths]
        pages = [seal_page(owner.keys.convergence, root) for root in roots]
        openings = await self._journal.open(
            [Job(path, _unread) for path in paths], private=False, as_pages=replaces_needed
        )
        claimed = [NewPage(page.id, page.block, opening.claim) for page, opening in zip(pages, openings, strict=True)]
        if not replaces_needed:
            await recorder.store_pages(claimed)
        entries = [
            SealedFile.of(root, page).entry(path, OpenClaim(opening.claim, owner.copies), blocks=1)
            for path, root, page, opening in zip(paths, roots, pages, openings, strict=True)
        ]

        async def add(transaction: CatalogTransaction) -> tuple[dict[str, VersionEntry], bool]:
            there = await _current_records(transaction, paths)
            claims = {entry.claim: entry for some in there.values() for entry in some}
            done = {entry.key: claims[entry.claim] for entry in entries if entry.claim in claims}
            if done:
                # An earlier attempt was committed just before its connection was lost.
                return done, True
            old = {path: [entry for entry in there[path] if entry.dot in dots] for path, dots in seen.items()}
            for unit in (unit for unit in together if not all(old[path] for path in unit)):
                old |= {path: [] for path in unit}
            new = [transaction.add_version(entry) for entry in entries if old.get(entry.key, True)]
            named = {entry.claim for entry in new}
            as_pages = [page for page in claimed if replaces_needed and page.claim in named]
            return {entry.key: entry for entry in new}, await _publish(transaction, old, as_pages)

        new, withheld = await recorder.transact(add)
        unused = [entry.claim for entry in entries if entry.key not in new]
        if unused:
            await recorder.release(unused)
        return new, withheld

    async def remove(self, snapshots: Sequence[StoredSnapshot]) -> None:
        """Remove snapshot records from the catalog, unless they have changed since they were read.

        This is idempotent.
        """
        seen = {snapshot.entry.key: snapshot.dots for snapshot in snapshots}

        async def take_out(transaction: CatalogTransaction) -> None:
            there = await _current_records(transaction, seen)
            old = {path: [entry for entry in some if entry.dot in seen[path]] for path, some in there.items()}
            await _publish(transaction, old)

        await self._recorder.transact(take_out)


async def _current_records(transaction: CatalogTransaction, paths: Iterable[str]) -> dict[str, Sequence[VersionEntry]]:
    """Return the current catalog entries of the snapshot records at these paths."""
    return {path: view.snapshots for path, view in (await transaction.before.look_up_all(paths)).items()}


async def _publish(
    transaction: CatalogTransaction, old: Mapping[str, Sequence[VersionEntry]], as_pages: Sequence[NewPage] = ()
) -> bool:
    """Remove old snapshot records from the catalog, and commit; return whether no other node has the commit yet.

    The new records are either stored already, or given in `as_pages` to be stored with the catalog pages.
    """
    for path, some in old.items():
        transaction.remove(path, some, release=not as_pages)
    records = RecordUpdate(as_pages, [entry.claim for some in old.values() for entry in some if as_pages])
    spread = await transaction.publish(records=records, renewing=True)
    return spread is not None and spread.withheld


def _path_of(record: SnapshotRecord) -> str:
    moment = rfc3339(record.created).replace(":", "")
    return f"{FOLDER}/{format_id(record.device)[:8]}/{moment}-{record.batch.hex()[:8]}"


def _root(path: str, created: int, content: bytes) -> Root:
    return inline_root(Metadata(last_part(path), MEDIA_TYPE_SNAPSHOT, created * 10**9, _MODE), content)


def _unread() -> Source:
    raise AssertionError("The journal does not open a snapshot's file.")
