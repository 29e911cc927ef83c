"""Resolve a forked catalog: find the entries that two copies of a data directory wrote, to merge them in a new chain.

Each step is durable before the next, so a command that is killed, or finds no space, leaves the rest to the next one.
`capsa.core.catalog.chains` says why a new chain is needed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

from capsa.client.catalog.current import Branch, CurrentContents
from capsa.client.commit.folds import MergeBatch
from capsa.core.catalog.branches import missing_from, reconcile
from capsa.core.catalog.chains import is_closed
from capsa.core.catalog.entry_copy import LEAVES_AT_ONCE, next_entry_batch
from capsa.core.catalog.folds import MERGES_MAX, NOT_MERGEABLE, MergeProgress
from capsa.core.catalog.heads import Head, HeadRef
from capsa.core.catalog.pages import PageRef
from capsa.core.control.commands import HeadLockTaken
from capsa.core.ids import NodeId
from capsa.errors import IntegrityError, NotFoundError, UnreachableError

_PATIENCE_SECONDS: Final = 10.0


def has_forked(before: CurrentContents, device: NodeId) -> bool:
    """Whether a device's chain of catalog heads has forked, so that extending its newest head would lose entries."""
    newest = before.newest.get(device)
    if newest is None:
        return False
    return is_closed(newest) or any(
        head.device == device and branch is Branch.BEYOND for head, branch in before.branches.items()
    )


def settled_branches(before: CurrentContents, device: NodeId) -> list[MergeProgress]:
    """Return "fully merged" records for the branches of a forked catalog from which nothing is left to copy.

    Either the newest catalog has such a branch's entries, or the branch's data is lost. A lost branch is returned only
    after its last fully replicated version, on which readers fall back, has been copied.
    """
    waiting = {head.ref for head, branch in before.branches.items() if branch in (Branch.BEYOND, Branch.AWAY)}
    return [
        MergeProgress(head.digest, head.entries)
        for head, branch in before.branches.items()
        if branch is Branch.CONTAINED or (branch is Branch.LOST and head.complete not in waiting)
    ][:MERGES_MAX]


def unmerged_heads(before: CurrentContents, ended: Sequence[bytes]) -> list[Head]:
    """Return the catalog heads (commits) that this computer still has to merge after a fork, in merging order.

    `ended` lists the device ids under which this computer wrote before the fork.

    Older heads that serve as fallbacks come first, because the node stops listing a fallback once the head that names
    it is copied. Unreadable branches come before the newest head. Otherwise an unreadable branch would be left as the
    newest head of its device id, and no command could read the catalog.
    """
    fallbacks = {head.complete for head in before.all_heads}
    heads = (head for head in before.all_heads if head.device in ended and not is_closed(head))
    unreadable = {head for head, branch in before.branches.items() if branch in (Branch.AWAY, Branch.LOST)}
    return sorted(heads, key=lambda head: (head.ref not in fallbacks, head not in unreadable))


async def next_branch_entries(
    before: CurrentContents, taken: HeadLockTaken, chain: NodeId, ended: Sequence[bytes]
) -> list[MergeBatch]:
    """Return the next batch of entries to merge from the first readable side branch of a forked catalog.

    A catalog forks if two copies of one data directory both write to it. `before` is the current catalog, and `taken`
    has the progress of earlier merges. `chain` is the device id under which this computer writes now, and `ended` lists
    the ids that it has abandoned.

    Side branches are the catalogs of those abandoned ids, and the catalog heads of other devices with entries that
    their newest heads lack. The latter are merged because one copy of that data directory may never run again, while
    the other copy releases catalog pages that both need.

    While a branch is unreachable, the newest head of its device id is copied, but not marked finished (`unmerged_heads`
    says why). Its entries cannot wait: a command could otherwise remove two versions that still share one entry id.
    """
    heads = unmerged_heads(before, ended) + [
        head
        for head, branch in before.branches.items()
        if branch is Branch.BEYOND and head.device not in (chain, *ended)
    ]
    begun = {fold.head: fold.entries for fold in taken.folds}
    into, out_of_reach = before.roots.get(chain), dict[HeadRef, NodeId]()
    for head in heads:
        start = begun.get(head.digest, 0)
        if start == NOT_MERGEABLE:
            continue
        unfinished = {device for ref, device in out_of_reach.items() if ref != head.complete}
        stays_open = head.device in unfinished and head == before.newest[head.device]
        try:
            async with asyncio.timeout(_PATIENCE_SECONDS):
                share = await _read_entries(before, head, start, into, is_own=head.device in ended)
                if not stays_open or share.fold.entries < head.entries:
                    return [share]
                # The last entries record no progress, so they are read each time, but copied only once.
                if missing := await before.drive(missing_from(into, share.entries)):
                    return [MergeBatch(MergeProgress(head.digest, start), tuple(missing))]
        except NotFoundError:
            # No member has the remaining pages, and the readable entries are merged already.
            # Marking the head as merged also gives up its fallback, so this waits while the fallback is unreachable.
            if not stays_open and head.complete not in out_of_reach:
                return [MergeBatch(MergeProgress(head.digest, head.entries))]
        except UnreachableError, TimeoutError:
            out_of_reach[head.ref] = head.device
        except IntegrityError:
            continue
    return []


async def _read_entries(
    before: CurrentContents, head: Head, start: int, into: PageRef | None, *, is_own: bool
) -> MergeBatch:
    """Read the next batch of entries to merge from a branch of a forked catalog, beginning at index `start`.

    The entries are reconciled with those of the destination catalog, whose root page is `into`.
    """
    source = before.root_of(head)
    share = await before.drive(next_entry_batch(into, source, start, LEAVES_AT_ONCE))
    entries = list(share.entries)
    # The newest tree of another device is not copied, but it may use the same entry ids (dots) as the branch.
    if not is_own:
        entries = await before.drive(reconcile(before.roots[head.device], source, entries))
    entries = await before.drive(reconcile(into, source, entries))
    done = start + len(share.entries) if share.entries else head.entries
    return MergeBatch(MergeProgress(head.digest, done), tuple(entries))
