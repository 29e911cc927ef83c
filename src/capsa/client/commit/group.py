"""Claim and commit the writes of several programs together, so that each has an outcome of its own."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from capsa.client.claim.signer import Block, OpenClaim, store_small_blocks
from capsa.client.commit.changes import Change, Changed, ChangeSet, NewVersion
from capsa.client.commit.writer import Catalog
from capsa.errors import CapsaError, NoSpaceError
from capsa.runtime import flat_task_group


class _SendSeparatelyError(CapsaError):
    """Files and catalog pages that were sent together got too few copies, so they must be sent separately."""


class _UnclaimedVersions:
    """New file versions whose blocks are not claimed yet, and can be claimed together with a commit's catalog pages."""

    def __init__(self, catalog: Catalog, arrivals: Iterable[NewVersion | None]) -> None:
        self._recorder = catalog.recorder
        self._journal = catalog.journal
        self.arrivals = [one for one in arrivals if one and one.claim.unsigned]

    async def send(self, blocks: Sequence[Block], claims: Sequence[OpenClaim]) -> None:
        """Store and replicate the new file versions in one step with a commit's catalog pages (`blocks`, `claims`).

        Raises `_SendSeparatelyError` if space is lacking, or if anything gets too few copies.
        """
        try:
            if not await self._claim_in_one_request(blocks, claims):
                await self.claim(blocks, claims)
        except NoSpaceError:
            raise _SendSeparatelyError("") from None
        if not all(claim.is_complete for claim in (*claims, *(one.claim for one in self.arrivals))):
            # A full node accepts catalog pages only if they are sent without files, so they are sent again.
            await self._recorder.release([one.id for one in claims])
            raise _SendSeparatelyError("")

    async def claim(self, blocks: Sequence[Block] = (), claims: Sequence[OpenClaim] = ()) -> None:
        """Make the new file versions durable: send the roots of their block trees, and sign the claims that keep them.

        `blocks` and `claims` are further data to store in the same step, such as the commit's catalog pages.
        """
        async with flat_task_group() as group:
            group.create_task(self._note([one for one in self.arrivals if not one.is_open]))
            for copies in sorted({one.entry.copies for one in self.arrivals}):
                group.create_task(self._keep([one for one in self.arrivals if one.entry.copies == copies], blocks))
        await self._recorder.signer.commit_all([*(one.claim for one in self.arrivals), *claims])

    async def _claim_in_one_request(self, blocks: Sequence[Block], claims: Sequence[OpenClaim]) -> bool:
        """Do as `claim`, with the blocks in the request that commits their claims; return whether that was possible."""
        await self._note([one for one in self.arrivals if not one.is_open])
        unsent = [*(one.root for one in self.arrivals if one.root), *blocks]
        new = await self._recorder.signer.commit_with_blocks([*(one.claim for one in self.arrivals), *claims], unsent)
        for one in self.arrivals:
            one.new_bytes += len(one.root.data) if new and one.root and one.root.id in new else 0
        return new is not None

    async def _note(self, arrivals: Sequence[NewVersion]) -> None:
        for one in arrivals:
            one.is_open = True
        if arrivals:
            await self._journal.note_open([one.entry.claim for one in arrivals])

    async def _keep(self, arrivals: Sequence[NewVersion], blocks: Sequence[Block]) -> None:
        first, roots = arrivals[0].entry, {one.root.id: one.root for one in arrivals if one.root}
        new = await store_small_blocks(self._recorder.link, first.claim, first.copies, [*roots.values(), *blocks])
        for one in arrivals:
            one.new_bytes += len(one.root.data) if one.root and one.root.id in new else 0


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

        `hopeful` says that all holders are expected to accept the data. Small files are then sent together with the
        catalog pages, which saves a round of receipts.
        """
        arrivals, copies = [change.arrival for change in self._changes if change.arrival], self._recorder.owner.copies
        apart = [one for one in arrivals if not (hopeful and one.entry.blocks == 1 and one.entry.copies == copies)]
        try:
            try:
                await self._record(apart)
            except _SendSeparatelyError:
                await self._record([change.arrival for change in self._undecided() if change.arrival])
        except CapsaError as error:
            self._outcomes |= {change.path: error for change in self._undecided()}
        failed = [one for one in arrivals if one.is_open and isinstance(self._outcomes[one.entry.key], CapsaError)]
        # The node keeps any of these claims that a published catalog head has recorded despite the error.
        await self._recorder.signer.give_up([one.entry.claim for one in failed])
        return [self._outcomes[change.path] for change in self._changes]

    def _undecided(self) -> list[Change]:
        return [change for change in self._changes if change.path not in self._outcomes]

    async def _record(self, claimed_first: Sequence[NewVersion]) -> None:
        try:
            await _UnclaimedVersions(self._catalog, claimed_first).claim()
        except CapsaError as error:
            # Only these writes fail. Removals are still committed, because they may free the space that is missing.
            self._outcomes |= {one.entry.key: error for one in claimed_first}
        if not (changes := self._undecided()):
            return
        commit = ChangeSet(self._recorder, changes)
        try:
            changed = await commit.publish(self._cargo_of, more_follow=self._more_follow)
        finally:
            self._outcomes |= commit.refused
        for change in self._undecided():
            self._conclude(change, changed[change.path])

    def _cargo_of(self, changes: Sequence[Change]) -> _UnclaimedVersions | None:
        cargo = _UnclaimedVersions(self._catalog, (change.arrival for change in changes))
        return cargo if cargo.arrivals else None

    def _conclude(self, change: Change, changed: Changed) -> None:
        if change.arrival and changed.known_by is None:
            # The connection to the node broke before it reported who has the new head, so assume the minimum.
            changed = replace(changed, known_by=2 if change.is_promised else 1)
        copies, known_by = self._recorder.owner.copies, changed.known_by
        self._outcomes[change.path] = changed
        if known_by is not None and self.has_all_copies is None:
            counts = (one.arrival.claim.durable for one in self._changes if one.arrival)
            self.has_all_copies = min((known_by, *counts)) > copies
