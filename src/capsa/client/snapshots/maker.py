"""Make a snapshot: write its listing, claim what that shows, and record it.

The snapshot before it, of the same folder and by the same device, gives it all that did not change: pages, and claims.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.client.catalog.contents import Contents
from capsa.client.catalog.recorder import Recorder
from capsa.client.puts.sealer import Block
from capsa.client.puts.upload import keep_small
from capsa.client.snapshots.claims import TOGETHER, Claimer, ClaimRequest
from capsa.client.snapshots.forget import Forgetter
from capsa.client.snapshots.lookup import StoredSnapshot, open_snapshot, read_snapshots
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.client.snapshots.seen import ChangedKeys, Notes, find_changed
from capsa.client.snapshots.shortfalls import recount
from capsa.client.snapshots.spans import current_in, spans_of
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.pages import Child, Leaf, NewPage, PageRef, Place, fetch
from capsa.core.catalog.scan import KeyRange
from capsa.core.claims import ClaimItem
from capsa.core.files.restore_paths import Selection
from capsa.core.ids import CLAIM_ID_SIZE, ClaimId
from capsa.core.snapshots.listing import UNCLAIMED, ListingWriter, ends_leaf, pages_of
from capsa.core.snapshots.record import BATCH_SIZE, SHARED, VERSION, SnapshotRecord, SnapshotState
from capsa.errors import IntegrityError, NotFoundError, UnreachableError

_PAGES_TOGETHER: Final = 32
_WAITING_MAX: Final = 8192


class _Sums(Struct):
    files: int = 0
    size: int = 0
    lacking: int = 0

    def count(self, entry: VersionEntry, times: int = 1) -> None:
        if not entry.is_folder_metadata:
            self.files += times
            self.size += times * entry.size


class SnapshotMaker:
    """Makes the snapshots of a home, one at a time: the caller sees to that."""

    def __init__(
        self, recorder: Recorder, files: SnapshotFiles, claimer: Claimer, forgetter: Forgetter, notes: Notes
    ) -> None:
        self._recorder = recorder
        self._files = files
        self._claimer = claimer
        self._forgetter = forgetter
        self._notes = notes

    async def make(self, prefix: str, name: str = "", earlier: StoredSnapshot | None = None) -> StoredSnapshot:
        """Make a snapshot of all that lies under a key, of everything if that is empty.

        It shows what is stored now or, if an `earlier` one is given, what that shows.
        """
        await self._forgetter.tidy()
        contents: Contents = await self._recorder.contents()
        found = await self._find_own(contents)
        # Another device took this one for gone, and released claims.
        if marks := [one for one in found if one.record.state is SnapshotState.RELEASED]:
            await self._claim_anew(found)
            await self._files.remove(marks)
            await self._forgetter.tidy()
            contents = await self._recorder.contents()
            found = await self._find_own(contents)
        found = await self._recount(found)
        before = _last_of(found, prefix)
        record = self._begin(prefix, name, found)
        seen = b"" if earlier else self._seen(prefix, before.record if before else None)
        if earlier is not None:
            contents, record = open_snapshot(self._recorder.link, earlier), replace(record, created=earlier.created)
        changed, now_seen = await find_changed(contents, seen)
        begun = await self._files.write(record)
        try:
            whole = await self._write(record, contents, before, changed)
        except (IntegrityError, NotFoundError):
            if before is None:
                raise
            # Some of its pages are lost. What was claimed until now is released, and all is claimed anew.
            await self._forgetter.tidy()
            begun = await self._files.write(record := replace(self._begin(prefix, name, found), created=record.created))
            whole = await self._write(record, contents, None, changed)
        if before and before.record.lacking:  # this one may show the same
            [counted] = await recount(self._recorder.link, [StoredSnapshot(begun.entry, whole)], record.device)
            whole = counted.record
        made = await self._files.write(whole, begun)
        if earlier is None:
            self._notes.write(self._note_name(prefix), record.batch + now_seen)
        return made

    async def take_out(self, keys: Sequence[KeyRange], prefixes: Collection[str]) -> None:
        """Write this device's snapshots of some folders anew without these keys, and forget the old ones.

        Raises `UnreachableError` if one shows other files that cannot be claimed anew now.
        """
        await self._forgetter.check_whole()
        await self._forgetter.tidy()
        found = await self._find_own(await self._recorder.contents())
        await self._claim_anew([one for one in found if one.prefix in prefixes], keys)
        await self._forgetter.tidy()

    async def _write(
        self,
        record: SnapshotRecord,
        contents: Contents,
        before: StoredSnapshot | None,
        changed: ChangedKeys | None,
        without: Sequence[KeyRange] = (),
    ) -> SnapshotRecord:
        """Write and claim a listing; `changed` keys may differ from the snapshot `before`, by default all."""
        base = before.record if before else None
        leaves, known = await contents.drive(pages_of(base.listing if base else None))
        making = _Making(self._recorder, self._claimer, contents, record, known, base, without)
        for span, leaf in spans_of(leaves):
            if leaf is None or changed is None or changed.within(span) or await making.has_unclaimed(leaf):
                await making.write(span, leaf)
            else:
                await making.keep(leaf)
        return replace(await making.finish(), state=SnapshotState.WHOLE)

    async def _claim_anew(self, ours: Sequence[StoredSnapshot], without: Sequence[KeyRange] = ()) -> None:
        """Claim what these snapshots of this device show once more, `without` some keys.

        Each snapshot is written as a new one with the same name and time, in the order in which they were made.
        """
        last: dict[str, StoredSnapshot] = {}
        numbered = list(ours)  # two of one number would not be next to each other when one is forgotten
        for old in sorted(ours, key=lambda one: one.record.number):
            if old.record.state is not SnapshotState.WHOLE:
                continue
            prefix = old.prefix
            record = replace(self._begin(prefix, old.name, numbered), created=old.created)
            begun = await self._files.write(record)
            numbered.append(begun)
            try:
                contents = open_snapshot(self._recorder.link, old)
                whole = await self._write(record, contents, last.get(prefix), None, without)
            except (IntegrityError, NotFoundError):  # its own pages are gone
                lost = replace(old.record, lacking=max(1, old.record.files))
                await self._files.write_all([(lost, old)])
                continue
            written, _ = await self._files.write_all(
                [(whole, begun), (replace(old.record, state=SnapshotState.ENDING), old)]
            )
            if len(written) == 2:
                last[prefix] = written[0]
            else:  # another device has forgotten it meanwhile
                await self._files.write_all([(replace(one.record, state=SnapshotState.ENDING), one) for one in written])

    async def _recount(self, found: list[StoredSnapshot]) -> list[StoredSnapshot]:
        """Record of earlier snapshots, but for shared ones, that they have their copies now; return all as they are."""
        counted = await recount(self._recorder.link, found, self._recorder.owner.device)
        both = zip(counted, found, strict=True)
        changed = [(new.record, old) for new, old in both if new != old and old.name != SHARED]
        if not changed:
            return found
        await self._files.write_all(changed)
        return await self._find_own(await self._recorder.contents())

    async def _find_own(self, contents: Contents) -> list[StoredSnapshot]:
        found = await read_snapshots(self._recorder.link, contents, *SnapshotState)
        return [one for one in found if one.device == self._recorder.owner.device]

    def _begin(self, prefix: str, name: str, found: Sequence[StoredSnapshot]) -> SnapshotRecord:
        """Return the record of a new snapshot, which counts on from all that were `found`."""
        return SnapshotRecord(
            version=VERSION,
            state=SnapshotState.BEGUN,
            device=self._recorder.owner.device,
            number=1 + max((one.record.number for one in found if one.prefix == prefix), default=0),
            created=int(self._recorder.clock.now()),
            name=name,
            prefix=prefix,
            batch=self._recorder.new_claim()[:BATCH_SIZE],
        )

    def _seen(self, prefix: str, base: SnapshotRecord | None) -> bytes:
        noted = self._notes.read(self._note_name(prefix)) if base else b""
        return noted[BATCH_SIZE:] if base and noted[:BATCH_SIZE] == base.batch else b""

    def _note_name(self, prefix: str) -> str:
        return blake3(prefix.encode(), key=self._recorder.owner.keys.catalog).hexdigest()[:32]


class _Making:
    """A snapshot that is being made."""

    def __init__(
        self,
        recorder: Recorder,
        claimer: Claimer,
        contents: Contents,
        record: SnapshotRecord,
        known: dict[bytes, PageRef],
        base: SnapshotRecord | None,
        without: Sequence[KeyRange],
    ) -> None:
        """Begin with the pages of the snapshot before it. What is stored `without` is left out."""
        self._recorder = recorder
        self._claimer = claimer
        self._contents = contents
        self._record = record
        self._writer = ListingWriter(recorder.owner.keys.convergence, self._new_claim, known)
        self._base = base
        self._without = without
        self._waiting: list[VersionEntry | Child] = []
        """What is written once the wishes are claimed."""
        self._wishes: list[ClaimRequest] = []
        self._sums = _Sums(base.files, base.size, base.lacking) if base else _Sums()

    @property
    def _at_cut(self) -> bool:
        """Whether a leaf of the snapshot before can follow."""
        if not self._waiting:
            return self._writer.at_cut
        last = self._waiting[-1]
        return isinstance(last, Child) or ends_leaf(last.key)

    async def has_unclaimed(self, leaf: Place) -> bool:
        """Whether a leaf of the snapshot before has a version that could not be claimed."""
        if self._base is None or not self._base.lacking:
            return False
        return any(entry.claim == UNCLAIMED for entry in await self._entries_of(leaf))

    async def keep(self, leaf: Place) -> None:
        """Write what a leaf has once more."""
        await self._wait(*([leaf.child] if self._at_cut else await self._entries_of(leaf)))

    async def write(self, span: KeyRange, leaf: Place | None) -> None:
        """Write what a range of keys holds now, in place of a leaf."""
        before = await self._entries_of(leaf) if leaf is not None else []
        claims = {entry.dot: entry.claim for entry in before if entry.claim != UNCLAIMED}
        for entry in before:
            self._sums.count(entry, -1)
        async for found in current_in(self._contents, Selection(self._record.prefix), span):
            entries = [entry for entry in found if not any(entry.key in keys for keys in self._without)]
            for entry in entries:
                self._sums.count(entry)
            is_same = len(claims) == len(before) and [entry.dot for entry in entries] == list(claims)
            if leaf is not None and self._at_cut and is_same:
                await self._wait(leaf.child)  # a leaf has few, so these are all
                return
            for entry in entries:
                claim = claims.get(entry.dot)
                if claim is None:
                    claim = self._new_claim()
                    self._wishes.append(ClaimRequest(entry, claim))
                await self._wait(replace(entry, claim=claim))

    async def _wait(self, *some: VersionEntry | Child) -> None:
        """Have something written once the wishes before it are claimed."""
        self._waiting += some
        if len(self._wishes) >= TOGETHER or len(self._waiting) >= _WAITING_MAX:
            await self._claim()

    async def finish(self) -> SnapshotRecord:
        """Write and claim what is left; return what the snapshot shows."""
        await self._claim()
        root = self._writer.finish()
        await self._store_pages()
        sums = self._sums
        return replace(self._record, listing=root, files=sums.files, size=sums.size, lacking=sums.lacking)

    async def _entries_of(self, leaf: Place) -> Sequence[VersionEntry]:
        page = await self._contents.drive(fetch(leaf))
        assert isinstance(page, Leaf)
        return [entry for entry in page.items if isinstance(entry, VersionEntry)]

    async def _claim(self) -> None:
        """Claim the versions that wait for it, and write them."""
        waiting, self._waiting = self._waiting, []
        wishes, self._wishes = self._wishes, []
        failed: Collection[ClaimId] = ()
        if wishes:
            claimed = await self._claimer.claim(wishes)
            self._sums.lacking += claimed.lacking
            failed = claimed.failed
            if self._without and any(wish.claim in failed and wish.version.claim != UNCLAIMED for wish in wishes):
                # The old snapshot would take the claims with it that keep these files now.
                raise UnreachableError(
                    "Other files of a snapshot are out of reach, and would be lost: it stays as it is.",
                    "Run the command again when more nodes answer, or forget the snapshot.",
                )
        for one in waiting:
            if isinstance(one, Child):
                self._writer.take_over(one)
            else:
                self._writer.add(replace(one, claim=UNCLAIMED) if one.claim in failed else one)
        await self._store_pages()

    async def _store_pages(self) -> None:
        pages = self._writer.take_pages()
        for place in range(0, len(pages), _PAGES_TOGETHER):
            await self._store(pages[place : place + _PAGES_TOGETHER])

    async def _store(self, pages: Sequence[NewPage]) -> None:
        recorder, copies = self._recorder, self._recorder.owner.copies
        blocks = [Block(page.id, memoryview(page.block)) for page in pages]
        await keep_small(recorder.link, pages[0].claim, copies, blocks, record=True)
        await recorder.signer.commit_all(
            [ClaimItem(page.claim, copies, 0, (page.id,), (len(page.block),)) for page in pages]
        )

    def _new_claim(self) -> ClaimId:
        return ClaimId(self._record.batch + self._recorder.new_claim()[: CLAIM_ID_SIZE - BATCH_SIZE])


def _last_of(found: Sequence[StoredSnapshot], prefix: str) -> StoredSnapshot | None:
    """Return the newest whole snapshot of a folder."""
    whole = [one for one in found if one.prefix == prefix and one.record.state is SnapshotState.WHOLE]
    return max(whole, key=lambda one: one.record.number, default=None)
