"""Salvage a revoked device's catalog that has lost pages, by copying its readable entries into this catalog.

The device's earlier trees are read in place of the missing pages (`capsa.core.catalog.gaps`), but these trees may have
been released and survive only in bins. So everything is copied at once, not gradually as in
`capsa.client.commit.folds`. Once all members are known to lack the missing pages, these are given up: readers still
look for them, but do not wait for offline members.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress

from capsa.client.catalog.current import CurrentContents
from capsa.client.commit.folds import MergeBatch
from capsa.core.catalog.entry_copy import LEAVES_AT_ONCE, is_mergeable_entry, next_entry_batch
from capsa.core.catalog.folds import NOT_MERGEABLE, MergeProgress
from capsa.core.catalog.heads import Head
from capsa.core.control.commands import HeadLockTaken
from capsa.core.ids import BlockId, NodeId
from capsa.errors import IntegrityError, NotFoundError, UnreachableError


class Salvage:
    """Copies the readable entries of revoked devices' damaged catalogs in batches. Its progress is only in memory."""

    def __init__(self) -> None:
        self._copied = Counter[BlockId]()
        self._done = set[NodeId]()
        self._skipped = set[NodeId]()
        """The revoked devices whose damaged catalogs have entries that could not be copied into this catalog."""

    async def next_shares(self, before: CurrentContents, taken: HeadLockTaken, chain: NodeId) -> list[MergeBatch]:
        """Return the next entries to copy from revoked devices' damaged catalogs into this computer's catalog.

        The list is empty if all are copied, or the rest is unreadable now. `before` is the owner's current catalog,
        `taken` lists the revoked devices and the progress so far, and `chain` is the device id under which this
        computer writes.
        """
        for device in before.remains:
            head = before.newest[device]
            if device in taken.revoked and device not in self._done and _is_due(head, before, taken):
                with suppress(IntegrityError, NotFoundError, UnreachableError):
                    return await self._next_of(head, before, chain)
        return []

    async def _next_of(self, head: Head, before: CurrentContents, chain: NodeId) -> list[MergeBatch]:
        for root in before.remains[head.device].values():
            steps = next_entry_batch(before.roots.get(chain), root, self._copied[root.id], LEAVES_AT_ONCE)
            if entries := (await before.drive(steps)).entries:
                self._copied[root.id] += len(entries)
                taken = tuple(filter(is_mergeable_entry, entries))
                if len(taken) < len(entries):
                    self._skipped.add(head.device)
                return [MergeBatch(MergeProgress(head.digest, 0), taken)]
        self._done.add(head.device)
        return [MergeBatch(fold) for fold in _outcome(head, before, has_all=head.device not in self._skipped)]


def _is_due(head: Head, before: CurrentContents, taken: HeadLockTaken) -> bool:
    """Whether the readable entries of a revoked device's damaged catalog still have to be copied into this catalog.

    `head` identifies the damaged catalog, and `taken` has the progress of earlier merges. While an offline member may
    have the missing data, only a complete earlier version of the catalog is worth copying.
    """
    if head.device in before.awaited:
        return bool(_whole_trees(head, before)) and MergeProgress(head.digest, NOT_MERGEABLE) not in taken.folds
    # A target can bring a complete earlier catalog after the newest one was given up.
    untried = (one for one in _whole_trees(head, before) if MergeProgress(one.digest, NOT_MERGEABLE) not in taken.folds)
    return any(untried) or MergeProgress.giving_up(head) not in taken.folds


def _outcome(head: Head, before: CurrentContents, *, has_all: bool) -> list[MergeProgress]:
    """Return the progress records to commit after the readable entries of a damaged catalog have been copied.

    They say which versions of that catalog are merged, and so are never read again, or are given up. `head` identifies
    the damaged version, and `has_all` says that no entry had to be skipped.
    """
    if head.device in before.awaited:
        [whole] = _whole_trees(head, before)
        return [MergeProgress(whole.digest, whole.entries) if has_all else MergeProgress(head.digest, NOT_MERGEABLE)]
    if has_all:
        earlier = [MergeProgress(one.digest, one.entries) for one in before.remains[head.device] if one != head]
    else:
        earlier = [MergeProgress(one.digest, NOT_MERGEABLE) for one in _whole_trees(head, before)]
    return [MergeProgress.giving_up(head), *earlier[:1]]


def _whole_trees(head: Head, before: CurrentContents) -> list[Head]:
    return [one for one, left in before.remains[head.device].items() if left == before.root_of(one)]
