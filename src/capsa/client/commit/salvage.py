"""Copy what is left of a revoked device's catalog into this one, if its newest tree lacks pages.

Its earlier trees are read in place of these (`capsa.core.catalog.gaps`), but their pages may have been released, and
then lie in bins. So all is copied at once, not a part with each put as in `capsa.client.commit.folds`. Once
all members lack the rest, it is given up: readers still look for it, but wait for no member that is off.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress

from capsa.client.catalog.current import CurrentContents
from capsa.client.commit.folds import TakenOver
from capsa.core.catalog.entry_copy import LEAVES_AT_ONCE, can_be_taken, next_share
from capsa.core.catalog.folds import KEPT_APART, Fold
from capsa.core.catalog.heads import Head
from capsa.core.control.commands import HeadLockTaken
from capsa.core.ids import BlockId, NodeId
from capsa.errors import IntegrityError, NotFoundError, UnreachableError


class Salvage:
    """Remembers how far one command has copied each tree. If it is killed, the next one begins again."""

    def __init__(self) -> None:
        self._copied = Counter[BlockId]()
        self._done = set[NodeId]()
        self._skipped = set[NodeId]()
        """Devices with entries that cannot be copied."""

    async def next_shares(self, before: CurrentContents, taken: HeadLockTaken, chain: NodeId) -> list[TakenOver]:
        """Return what the next head is to take over; nothing if all is copied, or cannot be read now."""
        for device in before.remains:
            head = before.newest[device]
            if device in taken.revoked and device not in self._done and _is_due(head, before, taken):
                with suppress(IntegrityError, NotFoundError, UnreachableError):
                    return await self._next_of(head, before, chain)
        return []

    async def _next_of(self, head: Head, before: CurrentContents, chain: NodeId) -> list[TakenOver]:
        for root in before.remains[head.device].values():
            steps = next_share(before.roots.get(chain), root, self._copied[root.id], LEAVES_AT_ONCE)
            if entries := (await before.drive(steps)).entries:
                self._copied[root.id] += len(entries)
                taken = tuple(filter(can_be_taken, entries))
                if len(taken) < len(entries):
                    self._skipped.add(head.device)
                return [TakenOver(Fold(head.digest, 0), taken)]
        self._done.add(head.device)
        return [TakenOver(fold) for fold in _outcome(head, before, has_all=head.device not in self._skipped)]


def _is_due(head: Head, before: CurrentContents, taken: HeadLockTaken) -> bool:
    """Whether there is something to do: while a member that is off may have pages, only a whole tree is worth it."""
    if head.device in before.awaited:
        return bool(_whole_trees(head, before)) and Fold(head.digest, KEPT_APART) not in taken.folds
    return Fold.giving_up(head) not in taken.folds


def _outcome(head: Head, before: CurrentContents, *, has_all: bool) -> list[Fold]:
    """Return what to remember when all is copied: an earlier head that counts as merged is never read again."""
    if head.device in before.awaited:
        [whole] = _whole_trees(head, before)
        return [Fold(whole.digest, whole.entries) if has_all else Fold(head.digest, KEPT_APART)]
    earlier = [Fold(one.digest, one.entries) for one in before.remains[head.device] if one != head and has_all]
    return [Fold.giving_up(head), *earlier[:1]]


def _whole_trees(head: Head, before: CurrentContents) -> list[Head]:
    return [one for one, left in before.remains[head.device].items() if left == before.root_of(one)]
