"""Decide how a device merges the catalogs of its owner's silent devices into its own.

Entries keep their names, so the union of all catalogs stays the same, also for devices that go on reading both. This
module chooses the catalogs, and which devices a head names; `capsa.core.catalog.entry_copy` reads the entries.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

from capsa.core.catalog.entries import Digest
from capsa.core.catalog.heads import NO_HEAD, SEEN_MAX, Head
from capsa.core.ids import NodeId

SILENT_SECONDS: Final = 30 * 86400
"""A device counts as silent after so long without a new head. If it signs one again, its catalog is read again."""
READ_MAX: Final = 64
"""Catalogs of other devices that are read separately; beyond that, those of active devices are merged, too."""
LEAVES_MAX: Final = 8
"""Leaves, of at most 64 KiB, that are read and written anew to merge catalogs with one head."""
FOLDS_MAX: Final = 16
"""Catalogs from which one head takes over entries."""
KEPT_APART: Final = -1


class Fold(msgspec.Struct, frozen=True, array_like=True):
    """How many entries were copied, in order, from the catalog of another device's head (named by digest).

    `KEPT_APART` if it must be read separately, since older devices could not read its entries in another catalog.
    """

    head: Digest
    entries: Annotated[int, Meta(ge=KEPT_APART, le=2**63 - 1)]

    @classmethod
    def giving_up(cls, head: Head) -> Fold:
        """Return the note that what was left of a catalog is copied, and no member had the rest: one entry too many."""
        return cls(head.digest, min(head.entries + 1, 2**63 - 1))


class Folds(Struct, frozen=True):
    """The parts of other catalogs that are in this device's own, as of its head with the digest `own`."""

    own: bytes = NO_HEAD
    taken: Mapping[bytes, int] = msgspec.field(default_factory=dict)

    def after(self, previous: bytes, own: bytes, news: Iterable[Fold]) -> Folds:
        """Return the state after a new head.

        Nothing of before if that head does not build on the one that this describes. This happens in a home that was
        restored from an old copy, or whose copy signs heads, too: its tree may lack the merged entries.
        """
        before = self.taken if previous == self.own else {}
        return Folds(own, {**before, **{fold.head: fold.entries for fold in news}})

    def only(self, heads: Collection[bytes]) -> Folds:
        """Return the same without what was taken from other heads than these: newer ones have taken their place."""
        return Folds(self.own, {head: entries for head, entries in self.taken.items() if head in heads})

    def whole(self, own: bytes, head: Head) -> bool:
        """Whether all entries of another device's head are in the catalog of our own newest head."""
        return own == self.own and self.has(head)

    def has(self, head: Head) -> bool:
        """Whether all entries of another head's catalog were taken over."""
        return self.taken.get(head.digest) == head.entries

    def of(self, heads: Iterable[Head]) -> tuple[Fold, ...]:
        """Return what is known of these heads."""
        return tuple(Fold(head.digest, self.taken[head.digest]) for head in heads if head.digest in self.taken)


def choose(
    heads: Iterable[Head], folds: Collection[Fold], *, own: NodeId, revoked: Collection[bytes], now: float
) -> list[Head]:
    """Return the heads whose catalogs are to be merged next, first those that were begun, then the oldest.

    `heads` has the newest of each device that is not merged yet; `now` in Unix seconds.
    """
    taken = {fold.head: fold.entries for fold in folds}
    others = [head for head in heads if head.device != own and taken.get(head.digest) != KEPT_APART]
    newest_first = sorted(others, key=lambda head: (head.created, head.device), reverse=True)
    due = [
        head
        for place, head in enumerate(newest_first)
        if place >= READ_MAX or head.device in revoked or now - head.created > SILENT_SECONDS
    ]
    return sorted(due, key=lambda head: (head.digest not in taken, head.created, head.device))[:FOLDS_MAX]


def seen_by(heads: Iterable[Head], own: NodeId) -> dict[NodeId, int]:
    """Return which heads a new head says it has seen: the numbers of the others' heads, of the newest `SEEN_MAX`.

    This prevents replays of old heads, which matter least for devices that were silent for long.
    """
    others = sorted((head for head in heads if head.device != own), key=lambda head: (head.created, head.device))
    return {head.device: head.sequence for head in others[-SEEN_MAX:]}
