"""Merge the catalogs of silent devices into this one, a part with each signed head (`capsa.core.catalog.folds`)."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct

from capsa.client.catalog.current import CurrentContents
from capsa.core.catalog.entries import StoredEntry
from capsa.core.catalog.entry_copy import can_be_taken, next_share
from capsa.core.catalog.folds import KEPT_APART, LEAVES_MAX, Fold, choose
from capsa.core.control.commands import HeadLockTaken
from capsa.core.ids import NodeId
from capsa.errors import IntegrityError, NotFoundError, UnreachableError

_PATIENCE_SECONDS: Final = 3.0
"""How long to wait for pages on other nodes. The rest is merged with a later head."""


class TakenOver(Struct, frozen=True):
    """Entries copied from another device's catalog, and how many are copied with them."""

    fold: Fold
    entries: tuple[StoredEntry, ...] = ()

    def dropped(self) -> TakenOver:
        """Return a note that the catalog must be read separately, without its entries."""
        return TakenOver(Fold(self.fold.head, KEPT_APART))


async def take_over(before: CurrentContents, taken: HeadLockTaken, own: NodeId, now: float) -> list[TakenOver]:
    """Return the entries to merge with the next head: a limited number, and none if pages are unavailable."""
    begun = {fold.head: fold.entries for fold in taken.folds}
    whole = [head for head in before.newest.values() if head.device not in before.partial]
    chosen = choose(whole, taken.folds, own=own, revoked=taken.revoked, now=now)
    found: list[TakenOver] = []
    room = LEAVES_MAX
    with suppress(IntegrityError, NotFoundError, UnreachableError, TimeoutError):
        async with asyncio.timeout(_PATIENCE_SECONDS if chosen else None):
            for head in chosen:
                start = begun.get(head.digest, 0)
                roots = before.roots.get(own), before.roots[head.device]
                share = await before.drive(next_share(*roots, start, room))
                one = TakenOver(Fold(head.digest, start + len(share.entries)), share.entries)
                found.append(one if all(map(can_be_taken, share.entries)) else one.dropped())
                room -= share.leaves
                if room <= 0:
                    break
    return found


def fewer(shares: Sequence[TakenOver]) -> list[TakenOver]:
    """Return what to try next if entries contradict this home's: the first catalog alone, then none.

    This happens if a device's catalog has forked: both sides are visible as long as they are read separately.
    """
    return list(shares[:1]) if len(shares) > 1 else [share.dropped() for share in shares]
