"""Add versions to the owner's catalog through the local node, and check that the data of existing versions exists.

`capsa.client.catalog.contents` reads it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress

from msgspec.structs import replace

from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.versions import Expected, version_id
from capsa.client.claim.journal import Journal
from capsa.client.commit.changes import Change, Changed, ChangeSet, NewVersion
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.client.copies.counts import VersionCopies, ask_copies
from capsa.client.copies.forecast import prove_remains
from capsa.client.copies.replication import ask_replication, cached_summary, do_all_answer
from capsa.client.copies.verification import prove_each
from capsa.client.scan.jobs import Stored
from capsa.core.batches import batched
from capsa.core.catalog import histories
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import Edit
from capsa.core.catalog.moves import is_shared
from capsa.core.catalog.notes import note_on
from capsa.core.catalog.removals import Remains
from capsa.core.catalog.view import PathView
from capsa.core.control.catalog import FindReleased
from capsa.core.control.commands import StalePuts
from capsa.core.control.status import Status
from capsa.core.copies.grades import Grade, Replication
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.ids import ClaimId
from capsa.core.messages import LIST_MAX
from capsa.errors import (
    CapsaError,
    IntegrityError,
    NotFoundError,
    SurpriseError,
    UnreachableError,
)


class Catalog:
    """Reads and writes the owner's catalog from this computer."""

    def __init__(self, recorder: Recorder, journal: Journal, *, shape: Shape = DEFAULT_SHAPE) -> None:
        self.recorder = recorder
        self.journal = journal
        self._link = recorder.link
        self._owner = recorder.owner
        self._shape = shape
        self._given_up: set[ClaimId] = set()
        self._out_of_reach: set[ClaimId] = set()
        """The claims of the versions that are treated as lost, although an offline node may still have their data."""
        self._expected: dict[str, Expected] = {}
        self.join_group: Callable[[Catalog, Change], Awaitable[Changed]] | None = None
        """Submits a change to a group commit. If it is set, a put of one file may share its commit."""
        self.needs_holder = False
        """Whether new versions are refused unless they have a copy outside this computer."""
        self.asked_copies: int | None = None
        """The number of remote copies that the put asked for explicitly, if any.

        New versions are judged by this number, even if the owner has lowered the default.
        """
        self._under_replicated: dict[ClaimId, VersionCopies] = {}
        """The versions that `prove` found to have too few copies, until `describe` reports them."""

    async def contents(self) -> CurrentContents:
        """Return the catalog as it is now."""
        return await self.recorder.contents()

    async def prove(self, versions: Sequence[VersionEntry]) -> dict[ClaimId, VersionCopies]:
        """Verify the copies of the versions that the local node lacks or did not store; return the counts by claim.

        The node may have no records of them: another device may have been lost before it sent the first copy, or this
        data directory may have been restored from an old backup. A version without any copy is given up, so that
        putting the same content again replaces it. Known copies on offline nodes count.

        If a version's writer is offline and no other reachable node has it, only this computer's copy counts. It is not
        given up, because a new version would hide what the writer has changed or removed since.
        """
        proven = await prove_each(self._link, versions, home=self._owner.device, shape=self._shape)
        stranded = await self._find_stranded(proven)
        # The writer's own copy is no reason to keep a version: that computer may be lost.
        proven = [one if one.present else replace(one, durable=0, offline=0) for one in proven]
        known = await ask_replication(self._link, (copies.version.claim for copies in proven if not copies.present))
        if known and not await do_all_answer(self._link):
            proven = [_with_offline(copies, known.get(copies.version.claim)) for copies in proven]
            self._out_of_reach.update(claim for claim, one in known.items() if not one.is_lost_at_nodes)
        proven = [replace(one, durable=1, offline=0) if one.version.claim in stranded else one for one in proven]
        self._given_up.update(copies.version.claim for copies in proven if not copies.durable)
        self._under_replicated.update(
            (copies.version.claim, copies) for copies in proven if copies.under_replicated and copies.durable
        )
        return {copies.version.claim: copies for copies in proven}

    async def _find_stranded(self, proven: Sequence[VersionCopies]) -> set[ClaimId]:
        """Return the claim ids of file versions from a now offline computer whose only reachable copy is the local one.

        The result is empty if no other node answers.
        """
        single = [
            one.version
            for one in proven
            if one.present == 1 and any(line.node == one.version.dot.device for line in one.away)
        ]
        if not single or not (await self._link.ask(Status())).alive:
            return set()
        elsewhere = await prove_remains(self._link, single, home=self._owner.device, without=[self._owner.device])
        return {one.copies.version.claim for one in elsewhere if not one.copies.durable}

    async def find_lost(self, versions: Sequence[VersionEntry]) -> set[str]:
        """Return the paths of the versions that the local node knows to be lost or released, without asking members."""
        if not versions or not (await cached_summary(self._link)).suspects_loss:
            return set()
        known = await ask_replication(self._link, (version.claim for version in versions))
        return {one.key for one in versions if known[one.claim].is_lost_at_nodes or known[one.claim].released}

    async def give_up_released(self, versions: Sequence[VersionEntry]) -> set[ClaimId]:
        """Mark versions whose claims were released as lost, so that a put replaces them; return their claims.

        This happens if a removal is recorded in missing catalog pages. The versions are still listed, and their blocks
        may be in the bin, but nothing keeps the blocks.
        """
        released: set[ClaimId] = set()
        for claims in batched([version.claim for version in versions], LIST_MAX):
            found = await self._link.ask(FindReleased(tuple(claims)))
            released.update(claims[index] for index in found.indexes)
        self._given_up |= released
        return released

    def expect(self, path: str, expected: Expected) -> None:
        """Make writes to a path conditional: they fail with `SurpriseError` unless its version satisfies `expected`.

        While the catalog has gaps, the condition cannot be checked, and they fail with `IncompleteError`.
        """
        self._expected[path] = expected

    def put(self, arrival: NewVersion, *, further: bool = False, new_metadata: bool = False) -> Change:
        """Build the uncommitted catalog change that adds an uploaded file version to its path.

        A path with different content is refused, unless `further` allows additional versions. With `new_metadata`, a
        different time or different permissions count as different content.
        """
        path, expected = arrival.entry.key, self._expected.get(arrival.entry.key)

        def decide(view: PathView) -> Edit:
            if expected is not None and not expected(None if view.current is None else version_id(view.current)):
                raise SurpriseError(path)
            return histories.put(
                view,
                arrival.entry,
                further=further,
                new_metadata=new_metadata,
                given_up=self._given_up,
                out_of_reach=self._out_of_reach,
            )

        return Change(
            path,
            decide,
            arrival,
            has_condition=expected is not None,
            needs_holder=self.needs_holder,
            may_skip=Remains.REPLACEABLE,
        )

    async def add(self, changes: Sequence[Change]) -> list[tuple[Stored, VersionEntry | None]]:
        """Commit versions whose claims are signed; return each outcome, with the catalog entry or None if it failed.

        A path that has other content, or that would be both a file and a folder, fails with `RefusedError`. If the node
        restarts meanwhile, the commit is repeated, without sending blocks and claims again.
        """
        commit = ChangeSet(self.recorder, sorted(changes, key=lambda change: change.path))
        return await self._outcomes(changes, await commit.publish(), commit.refused)

    async def add_in_group(self, change: Change) -> Stored:
        """Claim and commit an uploaded version together with concurrent writes, or raise its error."""
        assert self.join_group is not None
        [(stored, _)] = await self._outcomes([change], {change.path: await self.join_group(self, change)}, {})
        return stored

    async def _outcomes(
        self, changes: Sequence[Change], changed: Mapping[str, Changed], refused: Mapping[str, CapsaError]
    ) -> list[tuple[Stored, VersionEntry | None]]:
        # A path already has the new content if another put has committed it first.
        others = [one.edit.has_already for one in changed.values() if one.edit.has_already]
        kept = {one.path: one for one in await self.describe(others)}
        outcomes: list[tuple[Stored, VersionEntry | None]] = []
        for path, arrival in ((change.path, change.arrival) for change in changes):
            if arrival and (one := changed.get(path)) and one.version:
                new = Stored.of(one.version, arrival.claim.durable, one.known_by, new_bytes=arrival.new_bytes)
                if one.version.copies != self.asked_copies:
                    new = new.with_goal(self._owner.lowered_goal)
                outcomes.append((kept.get(path, new), one.version))
            else:
                outcomes.append((Stored(path, error=refused[path]), None))
        return outcomes

    async def describe(self, versions: Sequence[VersionEntry]) -> list[Stored]:
        """Return upload results for file versions that needed no upload, with their last known numbers of copies."""
        return [
            Stored.kept(one.version, self._under_replicated.pop(one.version.claim, one))
            for one in await ask_copies(self._link, versions, home=self._owner.device)
        ]

    async def note(self, versions: Sequence[VersionEntry]) -> None:
        """Commit new attributes, such as owners and ACLs, for existing versions, without adding new versions."""

        async def add(transaction: CatalogTransaction) -> None:
            for version in versions:
                transaction.entries.append(note_on(version, transaction.next_dot, transaction.lamport))
            await transaction.publish()

        await self.recorder.transact(add)

    async def pin(self, version: VersionEntry) -> VersionEntry:
        """Record that a version's cap was shared, so that compaction does not move it and keep rules do not remove it.

        Returns the version's present entry, because it may have moved to another pack since it was looked up.
        """

        async def add(transaction: CatalogTransaction) -> VersionEntry:
            view = await transaction.before.look_up(version.key)
            now = next((one for one in view.versions if one.id == version.id), version)
            if not is_shared(view, now):
                transaction.add_cap_roots(now, [now.root])
                await transaction.publish(renewing=True)
            return now

        return await self.recorder.transact(add)

    async def release_stale(self) -> None:
        """Release (unpin) the data of interrupted uploads whose retry gave another result, or did not come for days.

        A data directory that was restored from an old copy may mistake finished puts for unfinished ones. So claims in
        the catalog are never released, and nothing is released unless the whole catalog is readable.
        """
        stale = {ClaimId(claim) for claim in (await self._link.ask(StalePuts())).claims}
        if stale:
            with suppress(IntegrityError, NotFoundError, UnreachableError):
                recorded = await self.recorder.transact(self._recorded)
                await self.recorder.release(sorted(stale - recorded))
                await self.recorder.cancel_release(sorted(stale & recorded))

    async def _recorded(self, transaction: CatalogTransaction) -> set[ClaimId]:
        """Return the claims of all versions in the catalog.

        The write lock ensures that no newer local commit is missed.
        """
        transaction.before.check_whole("Nothing can be released now")
        return {
            version.claim
            async for view in transaction.before.scan_all()
            for version in (*view.versions, *view.metadata)
        }


def _with_offline(proven: VersionCopies, known: Replication | None) -> VersionCopies:
    """Add the known copies on offline holders to the count of a version for which no reachable node proved a copy."""
    if known is None or known.grade >= Grade.UNKNOWN or not known.remote:
        return proven
    return replace(proven, durable=known.remote, wanted=known.goal, offline=known.remote, offloaded=True)
