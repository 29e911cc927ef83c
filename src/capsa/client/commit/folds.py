"""Merge the catalogs of inactive devices into this device's catalog, some entries with each commit.

See `capsa.core.catalog.folds`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.client.catalog.current import Branch, CurrentContents
from capsa.client.catalog.lifecycle import find_marks
from capsa.core.catalog.entries import StoredEntry
from capsa.core.catalog.entry_copy import is_mergeable_entry, next_entry_batch
from capsa.core.catalog.folds import LEAVES_MAX, NOT_MERGEABLE, MergeProgress, choose
from capsa.core.control.commands import HeadLockTaken
from capsa.core.ids import NodeId
from capsa.core.lifecycle.marks import MergeMark, select_needed
from capsa.errors import IntegrityError, NotFoundError, UnreachableError

_PATIENCE_SECONDS: Final = 3.0
"""How long a commit waits for catalog pages from other nodes. A later commit merges the remaining entries."""


class MergeBatch(Struct, frozen=True):
    """A batch of entries to merge from another catalog into this device's catalog."""

    fold: MergeProgress
    """Which version of another device's catalog is being merged, and how many entries are done after this batch."""
    entries: tuple[StoredEntry, ...] = ()

    def dropped(self) -> MergeBatch:
        """Return an empty batch that marks the source catalog as unmergeable, so that it is read separately."""
        return MergeBatch(MergeProgress(self.fold.head, NOT_MERGEABLE))


async def find_entries_to_merge(
    before: CurrentContents, taken: HeadLockTaken, own: NodeId, now: float
) -> list[MergeBatch]:
    """Return a bounded number of entries from inactive devices' catalogs, for the next commit to copy into our own.

    `taken` tells how far earlier commits have merged each catalog. The search stops at the first unavailable catalog
    page.
    """
    begun = {fold.head: fold.entries for fold in taken.folds}
    whole = [head for head in before.newest.values() if head.device not in before.partial]
    chosen = choose(whole, taken.folds, own=own, revoked=taken.revoked, now=now)
    found: list[MergeBatch] = []
    room = LEAVES_MAX
    with suppress(IntegrityError, NotFoundError, UnreachableError, TimeoutError):
        async with asyncio.timeout(_PATIENCE_SECONDS if chosen else None):
            for head in chosen:
                start = begun.get(head.digest, 0)
                roots = before.roots.get(own), before.roots[head.device]
                share = await before.drive(next_entry_batch(*roots, start, room))
                one = MergeBatch(MergeProgress(head.digest, start + len(share.entries)), share.entries)
                found.append(one if all(map(is_mergeable_entry, share.entries)) else one.dropped())
                room -= share.leaves
                if room <= 0:
                    break
    return found


async def find_new_merge_marks(before: CurrentContents, shares: Sequence[MergeBatch]) -> list[MergeMark]:
    """Return the marks that keep the ages of merged entries known. There are none unless a bucket has had rules."""
    merged = {share.fold.head for share in shares}
    # The head of any branch may be merged first, after which another branch takes its place.
    forked = {head.device for head, branch in before.branches.items() if branch is not Branch.CONTAINED}
    heads = (head for head in before.all_heads if head.digest in merged and head.entries)
    marks = [MergeMark.of(head, is_fork=head.device in forked) for head in heads]
    # If the existing marks cannot be read, all are added, because a needless mark does no harm.
    with suppress(IntegrityError, NotFoundError, UnreachableError, TimeoutError):
        if marks:
            async with asyncio.timeout(_PATIENCE_SECONDS):
                return select_needed(marks, await find_marks(before))
    return marks


def reduce_after_conflict(shares: Sequence[MergeBatch]) -> list[MergeBatch]:
    """Return the batches to retry after other devices' catalog entries could not be merged into this device's.

    Of several batches, only the first is retried. A single batch is given up, and its catalog is marked as unmergeable.

    Such conflicts arise if a device's catalog has forked. Both sides stay visible as long as they are read separately.
    """
    return list(shares[:1]) if len(shares) > 1 else [share.dropped() for share in shares]
