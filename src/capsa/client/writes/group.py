"""Record the changes of many keys with one head: claim their new versions, decide each, and publish."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.catalog.folders import forget_folders
from capsa.client.catalog.recorder import Cargo, CatalogTransaction, Replaced
from capsa.client.catalog.removal import VERSIONS_MAX, removal_entries
from capsa.client.catalog.writer import CONDITION_UNKNOWN, ClashError, NoHolderError, is_alone
from capsa.client.puts.file_writer import Files
from capsa.client.puts.sealer import Block
from capsa.client.puts.upload import keep_small
from capsa.core.catalog.entries import Entry, VersionEntry
from capsa.core.catalog.histories import Edit, check_unretained, current_without, place_of_renewal
from capsa.core.catalog.lookup import KeyStatus
from capsa.core.catalog.notes import describe, note_on
from capsa.core.catalog.view import KeyView
from capsa.core.claims import COPIES_MAX, ClaimItem
from capsa.core.ids import ClaimId
from capsa.errors import BusyError, CapsaError, NoSpaceError
from capsa.runtime import flat_task_group


class Arrival(Struct):
    """A new version on its way into the catalog.

    Its `root` page may not be at home yet, and its claim not `is_open`. `item` has the blocks that no part claims yet;
    `parts` counts the signed ones, and `durable` their copies.
    """

    entry: VersionEntry
    root: Block | None = None
    item: ClaimItem | None = None
    is_open: bool = True
    parts: int = 0
    durable: int = COPIES_MAX + 1
    new_bytes: int = 0


class Change(Struct, frozen=True):
    """A change of one key: `decide` sees it as it is when no other command can write, and may refuse by raising.

    If it `has_condition`, it is refused while the catalog has gaps. A version that `needs_holder` fails unless another
    node has its blocks and its name, or it wants no copies.
    """

    key: str
    decide: Callable[[KeyView], Edit]
    arrival: Arrival | None = None
    has_condition: bool = False
    needs_holder: bool = False


class Changed(Struct, frozen=True):
    """What was recorded: the `edit`, and the new `version`; `known_by` as in `Added`."""

    edit: Edit
    version: VersionEntry | None = None
    known_by: int | None = None


class _ApartError(CapsaError):
    """Files and pages did not get all their copies together."""


class _Cargo:
    """New versions that are not claimed yet."""

    def __init__(self, files: Files, arrivals: Sequence[Arrival]) -> None:
        self._files = files
        self._arrivals = [one for one in arrivals if one.item]

    async def send(self, blocks: Sequence[Block], items: Sequence[ClaimItem]) -> list[int]:
        """Claim them together with catalog pages; raises `_ApartError` unless that makes all copies."""
        recorder = self._files.recorder
        try:
            counts = await self.claim(blocks, items)
        except NoSpaceError:
            raise _ApartError("") from None
        if min(*counts, *(one.durable for one in self._arrivals)) <= recorder.owner.copies:
            await recorder.release([item.claim for item in items])  # nodes without room take pages only by themselves
            raise _ApartError("")
        return counts

    async def claim(self, blocks: Sequence[Block] = (), items: Sequence[ClaimItem] = ()) -> list[int]:
        """Send their root pages and claim what is left of them; return the copies of the further `items`."""
        arrivals, recorder = self._arrivals, self._files.recorder
        async with flat_task_group() as group:
            group.create_task(self._note([one for one in arrivals if not one.is_open]))
            for copies in sorted({one.entry.copies for one in arrivals}):
                group.create_task(self._keep([one for one in arrivals if one.entry.copies == copies], blocks))
        own, number = [one.item for one in arrivals if one.item], max((one.parts for one in arrivals), default=0)
        counts = await recorder.signer.commit_all([*own, *items], number=number)
        for one, count in zip(arrivals, counts, strict=False):
            one.item, one.durable = None, min(one.durable, count)
        return counts[len(own) :]

    async def _note(self, arrivals: Sequence[Arrival]) -> None:
        for one in arrivals:
            one.is_open = True
        if arrivals:
            await self._files.journal.note_open([one.entry.claim for one in arrivals])

    async def _keep(self, arrivals: Sequence[Arrival], blocks: Sequence[Block]) -> None:
        first, roots = arrivals[0].entry, {one.root.id: one.root for one in arrivals if one.root}
        new = await keep_small(self._files.recorder.link, first.claim, first.copies, [*roots.values(), *blocks])
        for one in arrivals:
            one.new_bytes += len(one.root.data) if one.root and one.root.id in new else 0


class Group:
    """Changes of keys of which none is the same as another, or lies in it."""

    def __init__(self, files: Files, changes: Sequence[Change], *, more_follow: bool = False) -> None:
        """`more_follow` as for `CatalogTransaction.publish`."""
        self._files = files
        self._recorder = files.recorder
        self._changes = changes
        self._more_follow = more_follow
        self._outcomes: dict[str, Changed | CapsaError] = {}
        self._tried: dict[str, Changed] = {}
        """What was on its way when the node went away: it may have been published."""
        self.has_all_copies: bool | None = None
        """Whether its head got all copies; None if it has none."""

    async def record(self, *, hopeful: bool = False) -> list[Changed | CapsaError]:
        """Return the outcome of each change, in order; one that fails does not stop the rest.

        If it is `hopeful` that all holders take them, small files go with the pages: that saves a round of receipts.
        """
        arrivals, copies = [change.arrival for change in self._changes if change.arrival], self._recorder.owner.copies
        apart = [one for one in arrivals if not (hopeful and one.entry.blocks == 1 and one.entry.copies == copies)]
        try:
            try:
                await self._record(apart)
            except _ApartError:
                self._tried = {}
                await self._record([change.arrival for change in self._undecided() if change.arrival])
        except CapsaError as error:
            self._outcomes |= {change.key: error for change in self._undecided()}
        failed = [one for one in arrivals if one.is_open and isinstance(self._outcomes[one.entry.key], CapsaError)]
        await self._recorder.signer.give_up([one.entry.claim for one in failed])  # unless a head names them
        return [self._outcomes[change.key] for change in self._changes]

    def _undecided(self) -> list[Change]:
        return [change for change in self._changes if change.key not in self._outcomes]

    async def _record(self, claimed_first: Sequence[Arrival]) -> None:
        try:
            await _Cargo(self._files, claimed_first).claim()
        except CapsaError as error:  # removals go on: they may be what makes room
            self._outcomes |= {one.entry.key: error for one in claimed_first}
        for change in self._undecided():
            if change.arrival and _lacks_holder(change, change.arrival.durable):
                self._outcomes[change.key] = NoHolderError(change.key)
        if self._undecided():
            await self._recorder.transact(self._publish)

    async def _publish(self, transaction: CatalogTransaction) -> None:
        before, changes = transaction.before, self._undecided()
        views = await before.look_up_all(change.key for change in changes)
        if self._tried and all(_is_in(one, views[key]) for key, one in self._tried.items()):
            return self._tell(self._tried, known_by=1)
        statuses = await before.survey(one.key for one in changes if one.arrival or views[one.key].markers)
        head = _Head(transaction, self._recorder.clock.now())
        for change in changes:
            try:
                head.add(change, views[change.key], statuses.get(change.key))
            except CapsaError as error:
                self._outcomes[change.key] = error
        self._tried = head.changed
        unclaimed = [one.arrival for one in self._undecided() if one.arrival and one.arrival.item]
        known_by = await head.publish(_Cargo(self._files, unclaimed) if unclaimed else None, self._more_follow)
        return self._tell(head.changed, known_by)

    def _tell(self, changed: dict[str, Changed], known_by: int | None) -> None:
        copies = self._recorder.owner.copies
        for change in (one for one in self._changes if one.key in changed):
            alone = copies > 0 and _lacks_holder(change, known_by or 1)
            outcome = replace(changed[change.key], known_by=known_by)
            self._outcomes[change.key] = NoHolderError(change.key) if alone else outcome
        if known_by is not None:
            counts = (one.arrival.durable for one in self._changes if one.arrival and not one.arrival.item)
            self.has_all_copies = min((known_by, *counts)) > copies


class _Head:
    """The entries of the next head, change by change."""

    def __init__(self, transaction: CatalogTransaction, now: float) -> None:
        self._transaction = transaction
        self._now = now
        self._entries: list[Entry] = []
        self._ended: list[ClaimId] = []
        self._renewed: list[Replaced] = []
        self._emptied: set[str] = set()
        self.changed: dict[str, Changed] = {}

    def add(self, change: Change, view: KeyView, status: KeyStatus | None) -> None:
        """Decide a change, and add its entries; raise why it is refused, and add nothing."""
        transaction, edit = self._transaction, self._decide(change, view, status)
        lamport = place_of_renewal(view, edit.renews, transaction.lamport) if edit.renews else None
        versions = [one for one in edit.ended if isinstance(one, VersionEntry)]
        if len(self._ended) + len(versions) > VERSIONS_MAX:
            raise BusyError(f"{change.key} has too many versions to remove at once.", "Try again, or use 'capsa rm'.")
        self._ended += [one.claim for one in versions]
        ended = (*edit.ended, edit.renews) if edit.renews else edit.ended
        self._entries += removal_entries(transaction, len(self._entries), change.key, ended, unlisted=edit.unlisted)
        version = None
        if change.arrival:
            version = self._add_version(change.arrival.entry, edit.renews, lamport)
        elif versions and len(versions) == len(view.versions):
            self._emptied.add(change.key)
        if edit.marker:
            marker = replace(edit.marker, dot=transaction.dot(len(self._entries)), lamport=transaction.lamport)
            self._entries.append(marker.as_entry())
            edit = replace(edit, marker=marker)
        self.changed[change.key] = Changed(edit, version)

    def _add_version(self, new: VersionEntry, renews: VersionEntry | None, lamport: int | None) -> VersionEntry:
        dot, now = self._transaction.dot(len(self._entries)), self._transaction.lamport
        version = replace(new, dot=dot, lamport=now if lamport is None else lamport)
        if renews is None:
            self._entries.append(version)
        else:  # its note is later than that of the old entry, which has the same root page
            self._entries += [describe(version, b""), note_on(version, dot, now)]
            self._renewed.append(Replaced(renews.claim, version.claim))
        return version

    def _decide(self, change: Change, view: KeyView, status: KeyStatus | None) -> Edit:
        before = self._transaction.before
        if change.has_condition:
            before.check_whole(CONDITION_UNKNOWN)
        edit = change.decide(view)
        shown = change.arrival.entry if change.arrival else None if edit.marker else current_without(view, edit.ended)
        if shown and shown != view.current and status and not edit.renews and (other := status.clash(shown.kind)):
            raise ClashError(change.key, other)
        check_unretained(change.key, edit.ended, self._now)
        if before.gaps and (change.arrival or edit.marker) and not edit.renews:
            return replace(edit, ended=())  # they stay as older versions
        if edit.ended or edit.renews:
            before.check_whole("Nothing can be removed now")
        return edit

    async def publish(self, cargo: Cargo | None, more_follow: bool) -> int | None:
        """Publish it, unless it is empty; return how many nodes know of it."""
        if not self._entries:
            return None
        if self._emptied:
            index = len(self._entries)
            removals, folders = await forget_folders(self._transaction, self._emptied, index=index, now=self._now)
            self._entries += removals
            self._ended += [one.claim for one in folders]
        spread = await self._transaction.publish(
            self._entries, ended=self._ended, retired=self._renewed, cargo=cargo, more_follow=more_follow
        )
        return spread.known_by


def _lacks_holder(change: Change, copies: int) -> bool:
    return change.needs_holder and change.arrival is not None and is_alone(change.arrival.entry.copies, copies)


def _is_in(changed: Changed, view: KeyView) -> bool:
    """Whether a key shows that a change of it was published."""
    if changed.version is not None:
        return any(one.claim == changed.version.claim for one in (*view.versions, *view.removed))
    if changed.edit.marker is not None:
        return changed.edit.marker in view.markers
    return not {*changed.edit.ended} & {*view.versions, *view.markers}
