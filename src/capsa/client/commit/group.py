"""Claim and commit several concurrent writes together. Each write succeeds or fails independently of the others."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from capsa.client.claim.signer import Block, OpenClaim
from capsa.client.commit.budgets import CARRIED_FILE_SIZE_MAX
from capsa.client.commit.changes import Change, Changed, ChangeSet, NewVersion
from capsa.client.commit.holders import NoHolderError
from capsa.client.commit.unclaimed import UnclaimedVersions
from capsa.client.commit.writer import Catalog
from capsa.errors import CapsaError, ChangedError, NoSpaceError


class _SendSeparatelyError(CapsaError):
    """Files and catalog pages that were sent together got too few copies, so they must be sent separately."""


class _Cargo:
    """New file versions that are stored and claimed together with a commit's catalog pages."""

    def __init__(self, catalog: Catalog, versions: UnclaimedVersions) -> None:
        self._recorder = catalog.recorder
        self._versions = versions

    async def send(self, blocks: Sequence[Block], claims: Sequence[OpenClaim]) -> None:
        """Store and replicate the new file versions in one step with a commit's catalog pages (`blocks`, `claims`).

        Raises `_SendSeparatelyError` if space or a block is lacking, or if anything gets too few copies.
        """
        versions = self._versions
        try:
            is_claimed = await versions.claim_with_pages(blocks, claims)
        except NoSpaceError, ChangedError:
            is_claimed = False
        if not is_claimed:
            await versions.withdraw()
            raise _SendSeparatelyError("")
        if not all(claim.is_complete for claim in (*claims, *(one.claim for one in versions.arrivals))):
            # A full node accepts catalog pages only if they are sent without files, so they are sent again.
            await self._recorder.release([one.id for one in claims])
            raise _SendSeparatelyError("")


class CommitGroup:
    """Concurrent writes that share one commit. Their paths are distinct, and none is inside another."""

    def __init__(self, catalog: Catalog, changes: Sequence[Change], *, more_follow: bool = False) -> None:
        """Prepare the commit.

        `more_follow` says that another commit is expected soon (`CatalogTransaction.publish`).
        """
        self._catalog = catalog
        self._recorder = catalog.recorder
        self._changes = changes
        self._more_follow = more_follow
        self._outcomes: dict[str, Changed | CapsaError] = {}
        self.has_all_copies: bool | None = None
        """Whether the commit and its files got all their copies; None if nothing was committed."""

    async def record(self, *, hopeful: bool = False) -> list[Changed | CapsaError]:
        """Commit the changes, and return the outcome of each in order. A failed change does not stop the others.

        `hopeful` says that all holders are expected to accept the data. The files are then sent and claimed together
        with the catalog pages, which saves a round of receipts.
        """
        copies = self._recorder.owner.copies
        apart = [one for one in self._changes if one.arrival and not (hopeful and _may_join_pages(one.arrival, copies))]
        try:
            try:
                await self._record(apart)
            except _SendSeparatelyError:
                await self._record([change for change in self._undecided() if change.arrival])
        except CapsaError as error:
            self._outcomes |= {change.path: error for change in self._undecided()}
        arrivals = (change.arrival for change in self._changes if change.arrival)
        failed = [one for one in arrivals if one.is_open and isinstance(self._outcomes[one.entry.key], CapsaError)]
        # The node keeps any of these claims that a published catalog head has recorded despite the error.
        await self._recorder.signer.give_up([one.entry.claim for one in failed])
        return [self._outcomes[change.path] for change in self._changes]

    def _undecided(self) -> list[Change]:
        return [change for change in self._changes if change.path not in self._outcomes]

    async def _record(self, claimed_first: Sequence[Change]) -> None:
        if claimed_first:
            await self._refuse_early(claimed_first)
            await self._claim([change for change in claimed_first if change.path not in self._outcomes])
        if not (changes := self._undecided()):
            return
        commit = ChangeSet(self._recorder, changes)
        try:
            changed = await commit.publish(self._cargo_of, more_follow=self._more_follow)
        finally:
            self._outcomes |= commit.refused
        for change in self._undecided():
            self._conclude(change, changed[change.path])

    async def _refuse_early(self, changes: Sequence[Change]) -> None:
        """Refuse the uploads that the commit would reject, so that their blocks are not claimed."""
        if uploads := [change for change in changes if change.arrival and change.arrival.is_upload]:
            trial = ChangeSet(self._recorder, uploads)
            await trial.check()
            self._outcomes |= trial.refused

    async def _claim(self, changes: Sequence[Change]) -> None:
        """Store and claim new versions ahead of the commit, and record the error of each version that fails.

        Only these writes fail. Removals are still committed, because they may free the space that is missing.
        """
        versions = UnclaimedVersions(self._catalog, changes)
        is_shared = len(versions.changes) > 1 and versions.has_uploads
        try:
            await versions.store()
            await versions.stage()
            await versions.claim()
        except CapsaError as error:
            if is_shared and isinstance(error, NoSpaceError | ChangedError | NoHolderError):
                await versions.withdraw()
                await self._claim_separately(versions.changes)
            else:
                self._outcomes |= {change.path: error for change in versions.changes}

    async def _claim_separately(self, changes: Sequence[Change]) -> None:
        """Claim each upload separately, so that one failure does not affect the others. The smallest go first."""
        sizes = {
            change.path: change.arrival.entry.size for change in changes if change.arrival and change.arrival.is_upload
        }
        await self._claim([change for change in changes if change.path not in sizes])
        for change in sorted((one for one in changes if one.path in sizes), key=lambda one: sizes[one.path]):
            await self._claim([change])

    def _cargo_of(self, changes: Sequence[Change]) -> _Cargo | None:
        versions = UnclaimedVersions(self._catalog, changes)
        return _Cargo(self._catalog, versions) if versions.changes else None

    def _conclude(self, change: Change, changed: Changed) -> None:
        if change.arrival and changed.known_by is None and not changed.edit.has_already:
            # The connection to the node broke before it reported who has the new head, so assume the minimum.
            changed = replace(changed, known_by=2 if change.is_promised else 1)
        copies, known_by = self._recorder.owner.copies, changed.known_by
        self._outcomes[change.path] = changed
        if known_by is not None and self.has_all_copies is None:
            counts = (one.arrival.claim.durable for one in self._changes if one.arrival)
            self.has_all_copies = min((known_by, *counts)) > copies


def _may_join_pages(arrival: NewVersion, page_copies: int) -> bool:
    """Whether a version is small enough to be claimed together with the catalog pages, under the catalog's lock."""
    entry = arrival.entry
    is_small = entry.size <= CARRIED_FILE_SIZE_MAX if arrival.is_upload else entry.blocks == 1
    return is_small and entry.copies == page_copies
