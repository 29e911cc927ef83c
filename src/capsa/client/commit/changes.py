"""Commit changes to many paths in one catalog transaction, checking each change under the catalog's write lock."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise, at_terminal
from capsa.client.catalog.contents import CatalogView
from capsa.client.claim.signer import Block, OpenClaim
from capsa.client.commit.folders import folders_around, forget_folders
from capsa.client.commit.holders import NoHolderError, lacks_remote_copy, require_target
from capsa.client.commit.recorder import CatalogTransaction, HeadReplication, PiggybackedFiles, Recorder
from capsa.core.catalog.entries import Dot, VersionEntry
from capsa.core.catalog.histories import (
    Edit,
    check_bucket_kept,
    check_default_retention,
    check_unretained,
    current_without,
    lamport_for_renewal,
)
from capsa.core.catalog.labels import Versioning, labels_of
from capsa.core.catalog.lookup import PathStatus
from capsa.core.catalog.notes import describe, make_note, note_on
from capsa.core.catalog.removals import Note, Remains, notes_in
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, UnionCursor
from capsa.core.files.names import folders_of
from capsa.core.files.pages import Kind
from capsa.core.ids import NodeId
from capsa.errors import BusyError, CapsaError, ChangedError, OutbidError, RefusedError

VERSIONS_MAX: Final = 8192
"""The maximum number of versions that one commit removes."""
UNPLACED: Final = Dot(NodeId(bytes(32)), 0, 0)
"""A placeholder for the dot (the unique id) of an entry that is not in the catalog yet."""
CONDITION_UNKNOWN: Final = "A write with a condition is refused now"


class NewVersion(Struct):
    """A new file version that is about to be committed to the catalog, with its claim."""

    entry: VersionEntry
    claim: OpenClaim
    new_bytes: int = 0
    """The total size of the version's blocks that were new to the local node."""
    unsent: Sequence[Block] = ()
    """The version's blocks that are still in memory, and have yet to be sent to the local node."""
    is_open: bool = True
    """Whether the version's claim (the request to keep its blocks) is in the journal of unfinished puts."""
    is_upload: bool = False
    """Whether the version has new content that is too large for its root page.

    Claimed blocks pass through the bin, so such a version is claimed only once it is expected to be accepted.
    """
    is_staged: bool = False
    """Whether the content of an upload was copied to a holder already, as far as that was possible."""

    @property
    def unsent_size(self) -> int:
        return sum(len(block.data) for block in self.unsent)


class NewNote(Struct, frozen=True):
    """A note (`capsa.core.catalog.notes`) that is about to be committed, if the notes at some path allow that."""

    path: str
    mark: bytes
    content: bytes
    depends_on: str
    """The path whose notes `check` examines."""
    check: Callable[[Container[bytes]], None]
    """Gets the marks of those notes, as they were before the commit. It may raise to refuse the change."""


class SeenBucket(Struct, frozen=True):
    """What a request has assumed of its bucket."""

    path: str
    versioning: Versioning | None
    """None if the top-level folder does not exist, or was not made as a bucket."""

    @classmethod
    def of(cls, view: PathView) -> SeenBucket:
        """Describe a bucket by its entries in the catalog."""
        rules = None if view.current is None else labels_of(view.current).rules
        return cls(view.path, None if rules is None else rules.versioning)


class Change(Struct, frozen=True):
    """A requested change to one path in the catalog."""

    path: str
    decide: Callable[[PathView], Edit]
    """Computes the edit from the path's entries while the catalog is locked. It may raise to refuse the change."""
    arrival: NewVersion | None = None
    """The new version to add, if any."""
    has_condition: bool = False
    """Whether this is a conditional write, which is refused while a part of the catalog is unreadable."""
    needs_holder: bool = False
    """Whether the write fails unless a holder has its blocks and its catalog entry. Ignored if no copies are wanted."""
    sets_rules: bool = False
    """Whether the change is meant to set or remove a bucket's settings. No other may end its default retention."""
    note: NewNote | None = None
    """A note to add, if any. The change and its note are committed or refused together."""
    bucket: SeenBucket | None = None
    """If given, the change is refused unless its bucket is still the same."""
    may_skip: Remains | None = None
    """The most that a long history may still contain if `decide` is to get only the recent entries; None for never."""

    def needs_more_than(self, view: PathView) -> bool:
        """Whether the view of a path leaves out entries on which this change may depend."""
        return view.summary is not None and (self.may_skip is None or view.summary.remains > self.may_skip)

    @property
    def is_promised(self) -> bool:
        """Whether the change must stay invisible until it has a copy outside this computer."""
        return self.needs_holder and (self.arrival is None or self.arrival.entry.copies > 0)

    @property
    def needs_target(self) -> bool:
        """Whether the write needs a backup target, as it requires a remote copy that no other node accepted."""
        arrival = self.arrival
        return (
            self.needs_holder and arrival is not None and lacks_remote_copy(arrival.entry.copies, arrival.claim.durable)
        )


class Changed(Struct, frozen=True):
    """The result of committing a change to one path."""

    edit: Edit
    version: VersionEntry | None = None
    known_by: int | None = None
    """The number of nodes that have the new catalog head, as in `HeadReplication`; None if unknown."""
    withheld: bool = False
    """Whether the removed data stays pinned for now, because no other node has the updated catalog yet."""


class ChangeSet:
    """Changes to distinct paths that are committed together. A new folder must come before the files in it."""

    def __init__(self, recorder: Recorder, changes: Sequence[Change], spared_folders: Container[str] = ()) -> None:
        """Prepare the commit. A folder's metadata is removed with its last file, unless it is in `spared_folders`."""
        self._recorder = recorder
        self._spared_folders = spared_folders
        self._changes = changes
        self._tried: dict[str, Changed] = {}
        """The changes of the last commit attempt, which may have succeeded even if the connection to the node broke."""
        self._tried_as = UNPLACED
        """The dot of the first entry of that attempt."""
        self.refused: dict[str, CapsaError] = {}

    async def publish(
        self,
        cargo: Callable[[Sequence[Change]], PiggybackedFiles | None] = lambda changes: None,
        *,
        more_follow: bool = False,
    ) -> dict[str, Changed]:
        """Commit the changes to the catalog, and return their results by path.

        Rejected changes are recorded in `refused`, and errors of the node are raised. The blocks of new versions must
        be pinned by claims already. The exception are the files that the callback `cargo` returns for the accepted
        changes; these are sent together with the catalog pages.
        """

        async def record(transaction: CatalogTransaction) -> tuple[dict[str, Changed], HeadReplication | None]:
            changes = [change for change in self._changes if change.path not in self.refused]
            if self._tried and await self._was_committed(transaction.before):
                return self._tried, None
            statuses = await _look_up(transaction.before, changes)
            self._tried_as = transaction.next_dot
            self._tried = await self._add_all(transaction, changes, statuses)
            accepted = [change for change in changes if change.path in self._tried]
            try:
                spread = await transaction.publish(
                    cargo=cargo(accepted),
                    more_follow=more_follow,
                    needs_holder=any(change.is_promised for change in accepted),
                    needs_target=any(change.needs_target for change in accepted),
                )
            except OutbidError:
                self._tried = {}
                raise
            return self._tried, spread

        try:
            changed, spread = await self._recorder.transact(record)
        except NoHolderError as refusal:
            # Commit again without the writes that need a holder, so that other changes, such as removals, succeed.
            promised = (change.path for change in self._changes if change.is_promised and change.path in self._tried)
            self.refused |= {path: refusal.for_path(path) for path in promised}
            self._tried = {}
            changed, spread = await self._recorder.transact(record)
        if spread is None:
            return changed
        return {path: replace(one, known_by=spread.known_by, withheld=spread.withheld) for path, one in changed.items()}

    async def _was_committed(self, contents: CatalogView) -> bool:
        """Whether the catalog has the changes of the last commit attempt."""
        first, views = self._tried_as, await contents.look_up_all(self._tried)
        if not all(_is_committed(one, views[path], first) for path, one in self._tried.items()):
            return False
        paths = {change.note.path for change in self._changes if change.note and change.path in self._tried}
        found = await _look_up_notes(contents, paths)
        return all(any(_is_of_commit(note.dot, first) for note in notes) for notes in found.values())

    async def check(self) -> None:
        """Record in `refused` which changes a commit would reject now, without committing anything."""

        async def try_all(transaction: CatalogTransaction) -> None:
            await self._add_all(transaction, self._changes, await _look_up(transaction.before, self._changes))

        await self._recorder.rehearse(try_all)

    async def add_to(self, transaction: CatalogTransaction) -> None:
        """Add all changes to another operation's transaction, or raise the error of the first refused change."""
        await self.add_accepted_to(transaction)
        for error in self.refused.values():
            raise error

    async def add_accepted_to(self, transaction: CatalogTransaction) -> dict[str, Changed]:
        """Add the changes to another operation's transaction, except for those that are recorded in `refused`."""
        return await self._add_all(transaction, self._changes, await _look_up(transaction.before, self._changes))

    async def _add_all(
        self, transaction: CatalogTransaction, changes: Sequence[Change], statuses: Mapping[str, PathStatus]
    ) -> dict[str, Changed]:
        no_holder = await self._find_no_holder(changes)
        changed, files, emptied, now = {}, set[str](), set[str](), transaction.retention_time
        notes = await _look_up_notes(transaction.before, {change.note.depends_on for change in changes if change.note})
        buckets = await transaction.before.look_up_all(
            {change.bucket.path for change in changes if change.bucket}, recent=True
        )
        for change in changes:
            status = statuses[change.path]
            if status.above is None and (above := next((one for one in folders_of(change.path) if one in files), None)):
                status = replace(status, above=above)
            try:
                if (seen := change.bucket) and seen != SeenBucket.of(buckets[seen.path]):
                    raise ChangedError(f"The bucket {seen.path} was changed or removed meanwhile.", "Try again.")
                if change.note:
                    change.note.check({note.mark for note in notes[change.note.depends_on]})
                edit = _decide(transaction, change, status, now, no_holder)
                changed[change.path] = one = _add(transaction, change, edit, status)
            except CapsaError as error:
                self.refused[change.path] = error
                continue
            if note := change.note:
                entry = make_note(note.path, note.mark, note.content, transaction.next_dot, transaction.lamport)
                transaction.entries.append(entry)
            if one.version is not None and one.version.kind is not Kind.FOLDER:
                files.add(change.path)
            elif one.version is None and status.view.versions and {*status.view.versions} <= {*one.edit.ended}:
                emptied.add(change.path)
        folders = (folder for folder in folders_around(emptied) if folder not in self._spared_folders)
        await forget_folders(transaction, folders, emptied, now)
        return changed

    async def _find_no_holder(self, changes: Sequence[Change]) -> NoHolderError | None:
        """Return the error for the writes that need a backup target; None if none needs a target, or one is
        available.
        """
        try:
            if path := next((change.path for change in changes if change.needs_target), None):
                await require_target(self._recorder.link, path)
        except NoHolderError as error:
            return error
        return None


async def _look_up(contents: CatalogView, changes: Sequence[Change]) -> dict[str, PathStatus]:
    """Return the catalog status of each changed path.

    Conflicting files above and below a path are looked up only if the change may make a version visible.
    """
    views = await contents.look_up_all((change.path for change in changes if not change.arrival), recent=True)
    # A delete marker may also be in the part of a history that was skipped.
    showing = (one.path for one in changes if one.arrival or views[one.path].markers or views[one.path].summary)
    statuses = {path: PathStatus(view) for path, view in views.items()} | await contents.survey(showing, recent=True)
    whole = await contents.look_up_all(one.path for one in changes if one.needs_more_than(statuses[one.path].view))
    return statuses | {path: replace(statuses[path], view=view) for path, view in whole.items()}


async def _look_up_notes(contents: CatalogView, paths: Iterable[str]) -> dict[str, list[Note]]:
    notes: dict[str, list[Note]] = {}
    for path in sorted(paths):
        found = await contents.drive(UnionCursor(contents.roots.values(), PathRange.only(path)).next_entries())
        notes[path] = notes_in(found[1]) if found else []
    return notes


def _decide(
    transaction: CatalogTransaction, change: Change, status: PathStatus, now: float, no_holder: NoHolderError | None
) -> Edit:
    """Return the catalog edit for a requested change, or raise the error for which the change is refused."""
    before, view = transaction.before, status.view
    if change.has_condition:
        before.check_whole(CONDITION_UNKNOWN)
    edit = change.decide(view)
    if change.needs_target and no_holder:
        raise no_holder.for_path(change.path)
    # If the version is stored already, nothing is committed, and so no target would be updated with it.
    if change.needs_target and edit.has_already:
        raise NoHolderError(change.path)
    shown = change.arrival.entry if change.arrival else None if edit.marker else current_without(view, edit.ended)
    if shown and shown != view.current and not edit.renews and (other := status.clash(shown.kind)):
        raise ClashError(change.path, other)
    _check_bucket(change, status, edit, shown)
    transaction.check_clock(change.path, edit.ended)
    check_unretained(change.path, edit.ended, now)
    if before.gaps and (change.arrival or edit.marker) and not edit.renews:
        # Nothing may be removed while the catalog has gaps, so the replaced versions stay as older versions.
        return replace(edit, ended=(), superseded=None)
    if edit.ended or edit.renews:
        before.check_whole("Nothing can be removed now")
    if len(transaction.ended) + sum(isinstance(one, VersionEntry) for one in edit.ended) > VERSIONS_MAX:
        raise BusyError(
            f"{change.path} has too many versions to remove at once.", advise("Try again, or use `capsa rm PATH`.")
        )
    return edit


def _check_bucket(change: Change, status: PathStatus, edit: Edit, shown: VersionEntry | None) -> None:
    """Raise an error if an edit evades a bucket's default retention. `shown` is the version that becomes current."""
    if edit.has_already or edit.renews or (shown is not None and shown.is_folder_metadata):
        return
    if not change.sets_rules:
        check_bucket_kept(status.view, shown)
    if change.arrival:
        check_default_retention(change.arrival.entry, status.retention)


def _add(transaction: CatalogTransaction, change: Change, edit: Edit, status: PathStatus) -> Changed:
    """Add the catalog entries of a change to a transaction. If this raises, no entry was added."""
    if edit.has_already:
        return Changed(edit, edit.has_already)
    lamport = lamport_for_renewal(status.view, edit.renews, transaction.lamport) if edit.renews else None
    transaction.remove(change.path, edit.ended, unlisted=edit.unlisted)
    version = None
    if arrival := change.arrival:
        if old := edit.renews or edit.superseded:
            transaction.remove(change.path, [old], unlisted=edit.unlisted, release=False)
            at_once = not edit.renews and arrival.claim.durable > old.copies
            transaction.replace_claim(old.claim, arrival.claim.id, at_once=at_once)
        version = transaction.add_version(arrival.entry, lamport)
        if edit.renews:
            # The new entry has the same root page as the old entry. Its attributes are therefore recorded in a separate
            # note, which is newer than any note on the old entry.
            transaction.entries[-1:] = describe(version, b""), note_on(version, version.dot, transaction.lamport)
    if edit.relabelled:
        transaction.entries.append(note_on(edit.relabelled, transaction.next_dot, transaction.lamport))
    if edit.marker:
        edit = replace(edit, marker=transaction.add_marker(edit.marker))
    return Changed(edit, version)


def _is_committed(changed: Changed, view: PathView, first: Dot) -> bool:
    """Whether a path's catalog entries show that a change was committed, by the commit whose first dot is given."""
    if changed.version is not None:
        return any(one.claim == changed.version.claim for one in (*view.versions, *view.removed, *view.metadata))
    if changed.edit.relabelled is not None:
        return changed.edit.relabelled in view.versions
    # Another server may have removed the same versions, and only one of two conditional deletions may succeed.
    is_found = any(_is_of_commit(one.dot, first) for one in (*view.removals, *view.markers))
    return is_found or not (changed.edit.ended or changed.edit.marker)


def _is_of_commit(dot: Dot, first: Dot) -> bool:
    return (dot.device, dot.sequence) == (first.device, first.sequence)


class ClashError(RefusedError):
    """A write would make one path both a file (or link) and a folder. `other` is the conflicting stored path."""

    def __init__(self, path: str, other: str) -> None:
        super().__init__(
            f"{path} cannot be stored: {other} is stored, and a file cannot also be a folder.",
            at_terminal(
                "Store it under another path with --as, or use 'put -r --new-version', which moves the old one to "
                "the bin."
            ),
        )
        self.other = other
