"""Make a snapshot: write its listing, claim what that shows, and record it.

The snapshot before it, of the same folder and by the same device, gives it all that did not change: pages, and claims.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from functools import partial
from types import MappingProxyType
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict, replace

from capsa.client.batches import abatched
from capsa.client.catalog.contents import Contents
from capsa.client.catalog.recorder import Recorder
from capsa.client.copies.replication import find_irreplaceable, glance_at_summary
from capsa.client.files.blocks import blocks_of
from capsa.client.needs.count import grade_snapshots
from capsa.client.puts.file_writer import Files
from capsa.client.snapshots.forget import TOGETHER, Forgetter
from capsa.client.snapshots.listings import (
    Notes,
    Shown,
    current_in,
    current_of,
    find_changed,
    new_claim_in,
    note_name,
    patched,
    store_written,
)
from capsa.client.snapshots.lookup import StoredSnapshot, by_number, open_snapshot, read_snapshots, recount
from capsa.client.snapshots.pages import ListingPages
from capsa.client.snapshots.recorder import SnapshotFiles
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.moves import Identity, identity_of
from capsa.core.catalog.notes import attributes_of, describe
from capsa.core.catalog.pages import Child, PageRef, Place
from capsa.core.catalog.scan import KeyRange, KeyRanges
from capsa.core.claims import PART_BLOCKS_MAX, ClaimItem, counted_claims, make_part
from capsa.core.control.claims import Adopt, ClaimBlocks, TakeBack, TakenBack, TellBlocks
from capsa.core.control.commands import Committed
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.snapshots.listing import UNCLAIMED, LeafEnds, ListingWriter, pages_of, spans_of, versions_on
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

_CLAIMED_TOGETHER: Final = 1024
_WAITING_MAX: Final = 8192
_NAMED_MAX: Final = 10
_NONE_MOVED: Final[Mapping[Identity, VersionEntry]] = MappingProxyType({})


class Difference(Struct, frozen=True):
    """The only `keys` in which a new snapshot may differ from the `snapshot` with this id."""

    snapshot: str
    keys: KeyRanges


class SnapshotService:
    """Makes and forgets the snapshots of a home. The caller lets only one command at a time use one."""

    def __init__(
        self,
        files: Files,
        notes: Notes,
        *,
        is_gone: Callable[[NodeId], bool] = lambda _: False,
        shape: Shape = DEFAULT_SHAPE,
    ) -> None:
        """`is_gone` as for `Forgetter`."""
        self._recorder = files.recorder
        self._files = SnapshotFiles(files.recorder, files.journal)
        self._claimer = Claimer(files.recorder, shape=shape)
        self._forgetter = Forgetter(files.recorder, self._files, is_gone)
        self._notes = notes

    async def forget(self, snapshots: Sequence[StoredSnapshot]) -> None:
        """Forget snapshots, and release what only they show."""
        await self._forgetter.forget(snapshots)

    async def tidy(self) -> None:
        """Release what earlier commands had to leave of forgotten and abandoned snapshots."""
        await self._forgetter.tidy()

    async def rename(self, snapshots: Sequence[StoredSnapshot], name: str) -> list[StoredSnapshot]:
        """Give snapshots of this device another name, or none; return those that were not forgotten meanwhile."""
        keys = {one.entry.key for one in snapshots}
        found = [one for one in await self._find_own(await self._recorder.contents()) if one.entry.key in keys]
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
        past: tuple[Contents, int] | None = None,
        since: Difference | None = None,
    ) -> StoredSnapshot:
        """Make a snapshot of all that lies under a key, of everything if that is empty.

        It shows what is stored now or, if an `earlier` one is given, what that shows. That of a `run` over a folder has
        only the versions that are `shown`. One that is shared has no attributes. An imported one shows the contents
        of its `past`, and is dated by that Unix time. If it is known what differs `since` the folder's last snapshot,
        only those leaves are read and written.
        """
        await self._forgetter.tidy()
        contents: Contents = await self._recorder.contents()
        found = await self._find_own(contents)
        # Another device took this one for gone, and released claims.
        if marks := [one for one in found if one.record.state is SnapshotState.RELEASED]:
            await self._claim_anew(found, found)
            await self._files.remove(marks)
            await self._forgetter.tidy()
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
        changed = since.keys if since and before and since.snapshot == before.id else None
        if is_catalog:
            in_catalog, now_seen = await find_changed(contents, seen)
            changed = in_catalog if seen else None
        if changed and (await glance_at_summary(self._recorder.link)).suspects_loss:
            changed = None  # no leaf is taken over unread
        begun = await self._files.write(record)
        try:
            whole = await self._write(record, contents, before, changed, shown=shown)
        except (IntegrityError, NotFoundError, UnreachableError) as error:
            if before is None or isinstance(error, LostConnectionError):
                raise
            # Some of its pages cannot be read. What was claimed until now is released, and all is claimed anew.
            await self._forgetter.tidy()
            begun = await self._files.write(record := replace(record, batch=self._begin(prefix, name, found).batch))
            whole = await self._write(record, contents, None, None, shown=shown)
        if before and before.record.lacking:  # this one may show the same
            [counted] = await recount(self._recorder.link, [StoredSnapshot(begun.entry, whole)], record.device)
            whole = counted.record
        made = await self._files.write(whole, begun)
        if is_catalog:
            self._notes.write(note_name(self._recorder, prefix), record.batch + now_seen)
        return made

    async def take_out(self, keys: Sequence[KeyRange], snapshots: Sequence[StoredSnapshot]) -> None:
        """Write these snapshots anew without some keys, and the others that their devices made of the same folders.

        Those of another device, which must be gone for good, become this one's, under their `maker`'s name.
        Raises `UnreachableError` if a snapshot's other files cannot be claimed again now. Also raises it if a snapshot
        still shows the keys, because rewriting it would lose its last copy on another computer. Raises
        `IntegrityError` if a snapshot still shows the keys because a part of its listing is lost.
        """
        await self._forgetter.check_whole()
        await self._forgetter.tidy()
        found = await read_snapshots(self._recorder.link, await self._recorder.contents(), *SnapshotState)
        series = {(one.device, one.prefix) for one in snapshots}
        showing = {one.id for one in snapshots}
        some = [one for one in found if (one.device, one.prefix) in series]
        some = [one for one in some if one.name != SHARED or one.id in showing]  # rewriting ends a shared cap
        spared = await self._claim_anew(some, found, keys, showing=showing)
        await self._forgetter.tidy()
        left = await read_snapshots(self._recorder.link, await self._recorder.contents())
        if unchanged := [one for one in left if one.id in showing]:
            raise _still_shown(unchanged) if spared & showing else _still_shown_by_damaged(unchanged)

    async def follow(self, moved: Mapping[Identity, VersionEntry], series: Collection[tuple[NodeId, str]]) -> None:
        """Write the snapshots that devices made of folders anew, with versions that were `moved` to other packs.

        Shared ones stay as they are. Raises as `take_out`.
        """
        await self._forgetter.check_whole()
        found = await read_snapshots(self._recorder.link, await self._recorder.contents(), *SnapshotState)
        some = [one for one in found if (one.device, one.prefix) in series and one.name != SHARED]
        await self._claim_anew(some, found, moved=moved)
        await self._forgetter.tidy()

    async def revive(self, old: StoredSnapshot, before: StoredSnapshot | None) -> StoredSnapshot:
        """Write a snapshot that is gone anew, as this device's. `before` is its folder's that was just revived.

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
        contents: Contents,
        before: StoredSnapshot | None,
        changed: KeyRanges | None,
        without: Sequence[KeyRange] = (),
        shown: Shown = current_of,
        moved: Mapping[Identity, VersionEntry] = _NONE_MOVED,
    ) -> SnapshotRecord:
        """Write and claim a listing; `changed` keys may differ from the snapshot `before`, by default all."""
        base = before.record if before else None
        leaves, known = await contents.drive(pages_of(base.listing if base else None))
        forms = await self._recorder.forms()
        compact = forms.for_members if record.name == SHARED else forms.for_owner
        draft = _Draft(
            self._recorder, self._claimer, contents, record, known, base, without, shown, moved, compact=compact
        )
        for span, leaf in spans_of(leaves):
            if leaf is None or changed is None or await draft.has_unclaimed(leaf):
                await draft.write(leaf, [span])
            elif changed.within(span):
                await draft.write(leaf, changed.inside(span))
            else:
                await draft.keep(leaf)
        return replace(await draft.finish(), state=SnapshotState.WHOLE)

    async def _claim_anew(
        self,
        some: Sequence[StoredSnapshot],
        found: Sequence[StoredSnapshot],
        without: Sequence[KeyRange] = (),
        moved: Mapping[Identity, VersionEntry] = _NONE_MOVED,
        showing: Collection[str] = (),
    ) -> set[str]:
        """Claim what `some` of all snapshots that were `found` show once more, `without` keys that some are `showing`.

        Each snapshot is written as a new one with the same name and time, in the order in which they were made. If
        that is because versions were `moved`, it keeps its id. Returns the ids of those that were spared, since taking
        out the keys would leave them without a copy on another computer.
        """
        spared, rewritten = set[str](), set[str]()
        last: dict[str, StoredSnapshot] = {}
        here = self._recorder.owner.device
        numbered = [one for one in found if one.device == here]
        whole_ones = [one for one in some if one.record.state is SnapshotState.WHOLE]
        for old in sorted(whole_ones, key=lambda one: (one.device == here, one.device, one.number)):
            if old.id in spared:
                continue
            prefix = old.prefix
            record = replace(self._begin(prefix, old.name, numbered), created=old.created)
            if moved is not _NONE_MOVED:
                record = RepackedRecord(**asdict(record), maker=old.maker, run=old.run, first=bytes.fromhex(old.id))
            else:
                record = record.made_by(old.maker, old.run)
            begun = await self._files.write(record)
            numbered.append(begun)
            try:
                contents = open_snapshot(self._recorder.link, old)
                whole = await self._write(record, contents, last.get(prefix), None, without, moved=moved)
            except (IntegrityError, NotFoundError):  # its own pages are gone
                if old.device == here:  # another's would count as forgotten then (`was_forgotten`)
                    await self._files.write_all([(replace(old.record, lacking=max(1, old.record.files)), old)])
                continue
            if moved is not _NONE_MOVED and await self._loses_copies(whole, old):
                raise _kept_as_it_is()
            if without and await self._loses_last_copy(StoredSnapshot(begun.entry, whole), old):
                # The other copied snapshots would hardly fare better. Those with the keys are tried until one fails.
                copied = await self._find_copied([one for one in whole_ones if one.id not in rewritten])
                spared |= {old.id, *(copied if old.id in showing else copied.difference(showing))}
                numbered.remove(begun)
                continue
            rewritten.add(old.id)
            written, _ = await self._files.write_all(
                [(whole, begun), (replace(old.record, state=SnapshotState.ENDING), old)]
            )
            if len(written) == 2:
                last[prefix] = written[0]
            else:  # another device has forgotten it meanwhile
                await self._files.write_all([(replace(one.record, state=SnapshotState.ENDING), one) for one in written])
        return spared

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
        """Record of earlier snapshots, but for shared ones, that they have their copies now; return all as they are."""
        counted = await recount(self._recorder.link, found, self._recorder.owner.device)
        both = zip(counted, found, strict=True)
        changed = [(new.record, old) for new, old in both if new != old and old.name != SHARED]
        if not changed:
            return found
        for some in batched(changed, TOGETHER):
            await self._files.write_all(some)
        return await self._find_own(await self._recorder.contents())

    async def _find_own(self, contents: Contents) -> list[StoredSnapshot]:
        found = await read_snapshots(self._recorder.link, contents, *SnapshotState)
        return [one for one in found if one.device == self._recorder.owner.device]

    def _begin(self, prefix: str, name: str, found: Sequence[StoredSnapshot]) -> SnapshotRecord:
        """Return the record of a new snapshot, which counts on from all that were `found`."""
        number = 1 + max((one.number for one in found if one.prefix == prefix), default=0)
        return self._files.new_record(SnapshotState.BEGUN, self._recorder.owner.device, number, name, prefix)

    def _seen(self, prefix: str, base: SnapshotRecord | None) -> bytes:
        noted = self._notes.read(note_name(self._recorder, prefix)) if base else b""
        return noted[BATCH_SIZE:] if base and noted[:BATCH_SIZE] == base.batch else b""


class _Draft:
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
        shown: Shown,
        moved: Mapping[Identity, VersionEntry],
        *,
        compact: bool,
    ) -> None:
        """Begin with the `known` pages of the snapshot before it; leave out `without`, and all that is not `shown`.

        The versions that were `moved` to other packs take the places of their old entries.
        """
        self._moved = moved
        self._counted = counted_claims(new_claim_in(recorder, record.batch)) if compact else None
        self._recorder = recorder
        self._claimer = claimer
        self._contents = contents
        self._record = record
        self._writer = ListingWriter(recorder.owner.keys.convergence, self._new_claim, known, compact=compact)
        self._ends = LeafEnds(compact=compact)
        self._base = base
        self._without = without
        self._shown = shown
        self._waiting: list[VersionEntry | Child] = []
        """What is written once the requests are claimed."""
        self._requests: list[ClaimRequest] = []
        self._files, self._size, self._lacking = (base.files, base.size, base.lacking) if base else (0, 0, 0)

    async def has_unclaimed(self, leaf: Place) -> bool:
        """Whether a leaf of the snapshot before has a version that could not be claimed."""
        if self._base is None or not self._base.lacking:
            return False
        return any(entry.claim == UNCLAIMED for entry in await self._contents.drive(versions_on(leaf)))

    async def keep(self, leaf: Place) -> None:
        """Write what a leaf has once more."""
        await self._wait(*([leaf.child] if self._ends.reached else await self._contents.drive(versions_on(leaf))))

    async def write(self, leaf: Place | None, changed: Sequence[KeyRange]) -> None:
        """Write a leaf again, with what the `changed` ranges of its keys hold now."""
        before = await self._contents.drive(versions_on(leaf)) if leaf is not None else []
        # With the root: after a rewrite of packs, one dot may stand for two places.
        claims = {(entry.dot, entry.root): entry.claim for entry in before if entry.claim != UNCLAIMED}
        for entry in before:
            self._count(entry, -1)
        current = partial(current_in, self._contents, self._record.prefix, shown=self._shown)
        async for found in patched(before, changed, current):
            entries = [
                describe(entry, b"") if self._record.name == SHARED else entry
                for entry in (map(self._followed, found) if self._moved else found)
                if not any(entry.key in keys for keys in self._without)
            ]
            for entry in entries:
                self._count(entry)
            is_same = len(claims) == len(before) and [(one.dot, one.root) for one in entries] == list(claims)
            is_same = is_same and [*map(attributes_of, entries)] == [*map(attributes_of, before)]
            if leaf is not None and self._ends.reached and is_same:
                await self._wait(leaf.child)  # a leaf has few, so these are all
                return
            for entry in entries:
                claim = claims.get((entry.dot, entry.root))
                if claim is None:
                    claim = self._new_claim()
                    self._requests.append(ClaimRequest(entry, claim))
                await self._wait(replace(entry, claim=claim))

    def _followed(self, entry: VersionEntry) -> VersionEntry:
        """Return a version where it lies now, with the attributes that the snapshot has for it."""
        moved = self._moved.get(identity_of(entry))
        return entry if moved is None else describe(moved, attributes_of(entry))

    def _count(self, entry: VersionEntry, times: int = 1) -> None:
        if not entry.is_folder_metadata:
            self._files += times
            self._size += times * entry.size

    async def _wait(self, *some: VersionEntry | Child) -> None:
        """Have something written once the requests before it are claimed."""
        self._waiting += some
        for version in (one for one in some if isinstance(one, VersionEntry)):
            self._ends.add(version.key)
        if len(self._requests) >= _CLAIMED_TOGETHER or len(self._waiting) >= _WAITING_MAX:
            await self._claim()

    async def finish(self) -> SnapshotRecord:
        """Write and claim what is left; return what the snapshot shows."""
        await self._claim()
        root = self._writer.finish()
        await store_written(self._recorder, self._writer)
        return replace(self._record, listing=root, files=self._files, size=self._size, lacking=self._lacking)

    async def _claim(self) -> None:
        """Claim the versions that wait for it, and write them."""
        waiting, self._waiting = self._waiting, []
        requests, self._requests = self._requests, []
        failed: Collection[ClaimId] = ()
        if requests:
            claimed = await self._claimer.claim(requests)
            self._lacking += claimed.lacking
            failed = claimed.failed
            if (self._without or self._moved) and claimed.lacking and await self._keep_less(requests, failed):
                raise _kept_as_it_is()  # the old snapshot would take the claims with it that keep these files now
        for one in waiting:
            if isinstance(one, Child):
                self._writer.take_over(one)
            else:
                self._writer.add(replace(one, claim=UNCLAIMED) if one.claim in failed else one)
        await store_written(self._recorder, self._writer)

    async def _keep_less(self, requests: Sequence[ClaimRequest], failed: Collection[ClaimId]) -> bool:
        """Whether any new claim failed or, of a moved or inherited snapshot, may have fewer copies than the old."""
        link, home = self._recorder.link, self._recorder.owner.device
        is_inherited = isinstance(self._record, InheritedRecord) and self._record.maker != home
        checked = (one for one in requests if one.claim in failed or self._moved or is_inherited)
        pairs = [(one.version.claim, one.claim) for one in checked if one.version.claim != UNCLAIMED]
        return bool(await find_irreplaceable(link, pairs))

    def _new_claim(self) -> ClaimId:
        return next(self._counted) if self._counted else new_claim_in(self._recorder, self._record.batch)


def _kept_as_it_is() -> UnreachableError:
    return UnreachableError(
        "Other files of a snapshot are out of reach, and would be lost: it stays as it is.",
        "Run the command again when more nodes answer, or forget the snapshot.",
    )


def _still_shown(snapshots: Sequence[StoredSnapshot]) -> UnreachableError:
    return UnreachableError(
        f"The files are still in {_named(snapshots, 'snapshot')}: a change now would lose the last copy on another "
        "computer.",
        "Run the command again when the holders are online and have a little space. 'capsa forget ID' works now, but "
        "may cost your only backup on other computers.",
    )


def _still_shown_by_damaged(snapshots: Sequence[StoredSnapshot]) -> IntegrityError:
    return IntegrityError(
        f"The files are still in {_named(snapshots, 'damaged snapshot')}.",
        "A damaged snapshot cannot be changed. Restore what you need of it, then remove it with 'capsa forget ID'.",
    )


def _named(snapshots: Sequence[StoredSnapshot], noun: str) -> str:
    """Count snapshots, and give the ids of the first few: `2 snapshots (1a2b3c4d, 5e6f7a8b)`."""
    ids = [one.id[:ID_SHOWN] for one in snapshots[:_NAMED_MAX]] + ["…"] * (len(snapshots) > _NAMED_MAX)
    return f"{count_of(len(snapshots), noun)} ({', '.join(ids)})"


def _last_of(found: Sequence[StoredSnapshot], prefix: str) -> StoredSnapshot | None:
    """Return the newest whole snapshot of a folder."""
    whole = [one for one in found if one.prefix == prefix and one.record.state is SnapshotState.WHOLE]
    return max(whole, key=by_number, default=None)


# --- claims


class ClaimRequest(Struct, frozen=True):
    """A stored version, and the new claim that is to keep it."""

    version: VersionEntry
    claim: ClaimId


class ClaimResult(Struct, frozen=True):
    """How many versions lack copies, which the home's node makes once it can.

    Claims `failed`, and were released, if not all blocks of their versions could be listed.
    """

    lacking: int
    failed: frozenset[ClaimId]


class _Share(Struct, frozen=True):
    """Blocks of one version for its new claim; if they are `elsewhere`, other nodes have them."""

    request: ClaimRequest
    ids: tuple[BlockId, ...]
    sizes: tuple[int, ...]
    elsewhere: bool = False

    @property
    def item(self) -> ClaimItem:
        """Return what is to be signed."""
        return ClaimItem(self.request.claim, self.request.version.copies, 0, self.ids, self.sizes)


class Claimer:
    """Claims the data of stored versions once more, without sending it again."""

    def __init__(self, recorder: Recorder, *, shape: Shape = DEFAULT_SHAPE) -> None:
        self._recorder = recorder
        self._link = recorder.link
        self._owner = recorder.owner
        self._shape = shape

    async def claim(self, requests: Sequence[ClaimRequest]) -> ClaimResult:
        """Claim up to `_CLAIMED_TOGETHER` versions."""
        lacking: set[ClaimId] = set()
        failed: set[ClaimId] = set()
        numbers: defaultdict[ClaimId, int] = defaultdict(int)
        waiting: dict[ClaimId, _Share] = {}
        blocks = 0
        async for share in self._shares(requests, failed):
            is_there = share.request.claim in waiting  # a part names a claim once
            if is_there or blocks + len(share.ids) > PART_BLOCKS_MAX:
                lacking |= await self._sign([*waiting.values()], numbers)
                waiting, blocks = {}, 0
            waiting[share.request.claim] = share
            blocks += len(share.ids)
        if waiting:
            lacking |= await self._sign([*waiting.values()], numbers)
        await self._recorder.release(sorted(failed))
        return ClaimResult(len(lacking | failed), frozenset(failed))

    async def _sign(self, shares: Sequence[_Share], numbers: defaultdict[ClaimId, int]) -> set[ClaimId]:
        """Sign a part over these shares; return the claims that lack copies. A claim's parts have rising numbers."""
        number = max(numbers[share.request.claim] for share in shares)
        items = [share.item for share in shares]
        part = make_part(self._owner.keys.signing, self._owner.network, self._owner.device, number, items)
        elsewhere = tuple(index for index, share in enumerate(shares) if share.elsewhere)
        durable = (await self._link.ask(Adopt(part.signed, elsewhere), Committed)).durable
        for share in shares:
            numbers[share.request.claim] = number + 1
        return {item.claim for item, count in zip(items, durable, strict=True) if count <= item.copies}

    async def _shares(self, requests: Sequence[ClaimRequest], failed: set[ClaimId]) -> AsyncIterator[_Share]:
        """Yield the blocks of all versions, of each at most `PART_BLOCKS_MAX` at once."""
        listed = Counter[int]()
        part = first = 0
        while True:
            asked = TellBlocks(tuple(request.version.claim for request in requests), part, first)
            reply = await self._link.ask(asked, ClaimBlocks)
            at = 0
            for place, count in zip(reply.claims, reply.blocks, strict=True):
                ids = tuple(BlockId(block) for block in reply.ids[at : at + count])
                yield _Share(requests[place], ids, reply.sizes[at : at + count], place in reply.offloaded)
                at += count
                listed[place] += count
            failed |= {requests[place].claim for place in reply.damaged}
            part, first = reply.part, reply.first
            if not part:
                break
        for place, request in enumerate(requests):
            if place not in listed:  # another device stored it
                try:
                    async for share in self._walk(request):
                        yield share
                except (IntegrityError, NotFoundError, UnreachableError):
                    failed.add(request.claim)
            elif listed[place] < request.version.blocks:  # of an inherited claim, not all parts were found
                failed.add(request.claim)

    async def _walk(self, request: ClaimRequest) -> AsyncIterator[_Share]:
        """Yield the blocks of a version of another device. Its pages are kept here, too."""

        async def fetch(block: BlockId) -> memoryview:
            taken = await self._link.ask(TakeBack(request.claim, (block,)), TakenBack)
            if not taken.sizes[0]:
                raise NotFoundError("A block of this version is lost, or no node that answers has it.")
            return await self._link.fetch(block)

        version = request.version
        if version.packing and version.blocks == 1:
            yield _Share(request, (version.root,), (version.packing.pack_size,), elsewhere=True)
            return
        async for infos in abatched(blocks_of(version.cap, fetch, self._shape), PART_BLOCKS_MAX):
            ids, sizes = tuple(info.block for info in infos), tuple(info.size for info in infos)
            yield _Share(request, ids, sizes, elsewhere=version.blocks > 1)
