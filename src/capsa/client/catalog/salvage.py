"""Copy what is left of a revoked device's catalog into this one, if its newest tree lacks pages.

Its earlier trees are read in place of these (`capsa.core.catalog.gaps`), but their pages may have been released, and
then lie in bins. So all is copied at once, not a part with each put as in `capsa.client.catalog.folds`. The newest head
is still read afterwards, in case its pages turn up.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress

from capsa.client.catalog.current import CurrentContents
from capsa.client.catalog.folds import TakenOver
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
        for device, has_whole_tree in before.partial.items():
            head = before.newest[device]
            is_done = device in self._done or Fold(head.digest, KEPT_APART) in taken.folds
            if device in taken.revoked and not is_done and (has_whole_tree or device not in before.awaited):
                with suppress(IntegrityError, NotFoundError, UnreachableError):
                    return await self._next_of(head, before, chain)
        return []

    async def _next_of(self, head: Head, before: CurrentContents, chain: NodeId) -> list[TakenOver]:
        """Return more entries of a device; in the end, note that its earlier trees need not be read any more."""
        remains = before.remains[head.device]
        for root in remains.values():
            steps = next_share(before.roots.get(chain), root, self._copied[root.id], LEAVES_AT_ONCE)
            if entries := (await before.drive(steps)).entries:
                self._copied[root.id] += len(entries)
                taken = tuple(filter(can_be_taken, entries))
                if len(taken) < len(entries):
                    self._skipped.add(head.device)
                return [TakenOver(Fold(head.digest, 0), taken)]
        self._done.add(head.device)
        merged = [one for one in remains if one != head and head.device not in self._skipped]
        if before.partial[head.device]:  # missing pages may come back then, and a merged tree is never read again
            merged = [one for one in merged if remains[one] == before.root_of(one)]
        folds = (Fold(head.digest, KEPT_APART), *(Fold(one.digest, one.entries) for one in merged[:1]))
        return [TakenOver(fold) for fold in folds]
