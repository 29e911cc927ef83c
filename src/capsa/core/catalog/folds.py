"""Decide which catalogs of the owner's inactive devices this device merges ("folds") into its own catalog.

Entries keep their ids, so the union of all catalogs stays the same, even for devices that go on reading both. This
module also chooses the devices that a new head lists as seen. `capsa.core.catalog.entry_copy` reads the entries.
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
"""The time without a new catalog head after which a device counts as inactive, and its catalog is merged.

If the device signs another head, its catalog is read separately again.
"""
READ_MAX: Final = 64
"""The maximum number of other devices' catalogs to read separately. Any more are merged, even if active."""
LEAVES_MAX: Final = 8
"""The maximum number of leaf pages (64 KiB each) that one commit reads and rewrites to merge other catalogs."""
MERGES_MAX: Final = 16
"""The maximum number of other catalogs from which one commit merges entries."""
NOT_MERGEABLE: Final = -1


class MergeProgress(msgspec.Struct, frozen=True, array_like=True):
    """The progress of merging another device's catalog into this device's catalog."""

    head: Digest
    """The digest of the other device's catalog head."""
    entries: Annotated[int, Meta(ge=NOT_MERGEABLE, le=2**63 - 1)]
    """The number of entries copied so far, in order.

    It is `NOT_MERGEABLE` if the catalog must not be merged, because older devices could not read the result.
    """

    @classmethod
    def giving_up(cls, head: Head) -> MergeProgress:
        """Return the progress record for a catalog that was merged only in part, because no member had the rest.

        This is encoded as one more than the catalog's number of entries.
        """
        return cls(head.digest, min(head.entries + 1, 2**63 - 1))


class MergedCatalogs(Struct, frozen=True):
    """The progress of merging all other devices' catalogs into this device's catalog."""

    own: bytes = NO_HEAD
    """The digest of this device's catalog head for which the merge progress is valid."""
    taken: Mapping[bytes, int] = msgspec.field(default_factory=dict)
    """The number of entries merged from each other catalog, by the digest of its head."""

    def after(self, previous: bytes, own: bytes, news: Iterable[MergeProgress]) -> MergedCatalogs:
        """Return the merge progress after this device has signed a new catalog head.

        Earlier progress is discarded if the new head does not build on the head for which it was recorded, since the
        new tree may lack the merged entries. This happens if a data directory was copied, or restored from an old
        backup.
        """
        before = self.taken if previous == self.own else {}
        return MergedCatalogs(own, {**before, **{fold.head: fold.entries for fold in news}})

    def only(self, heads: Collection[bytes]) -> MergedCatalogs:
        """Return the merge progress for the given head digests only, dropping heads that have been superseded."""
        return MergedCatalogs(self.own, {head: entries for head, entries in self.taken.items() if head in heads})

    def whole(self, own: bytes, head: Head) -> bool:
        """Whether another device's catalog is completely merged into this device's head with the digest `own`."""
        return own == self.own and self.has(head)

    def has(self, head: Head) -> bool:
        """Whether all entries of another head's catalog have been merged."""
        return self.taken.get(head.digest) == head.entries

    def of(self, heads: Iterable[Head]) -> tuple[MergeProgress, ...]:
        """Return the merge progress of each given catalog head for which any is recorded."""
        return tuple(MergeProgress(head.digest, self.taken[head.digest]) for head in heads if head.digest in self.taken)


def choose(
    heads: Iterable[Head], folds: Collection[MergeProgress], *, own: NodeId, revoked: Collection[bytes], now: float
) -> list[Head]:
    """Choose the catalogs of revoked or inactive devices that this device merges into its own catalog next.

    `heads` has the newest catalog head of each device that is not merged yet, and `folds` has the progress of earlier
    merges. `now` is the Unix time. Merges that were begun come first, and then the oldest catalogs.
    """
    taken = {fold.head: fold.entries for fold in folds}
    others = [head for head in heads if head.device != own and taken.get(head.digest) != NOT_MERGEABLE]
    newest_first = sorted(others, key=lambda head: (head.created, head.device), reverse=True)
    due = [
        head
        for place, head in enumerate(newest_first)
        if place >= READ_MAX or head.device in revoked or now - head.created > SILENT_SECONDS
    ]
    return sorted(due, key=lambda head: (head.digest not in taken, head.created, head.device))[:MERGES_MAX]


def seen_by(heads: Iterable[Head], own: NodeId) -> dict[NodeId, int]:
    """Return the version vector for a new catalog head: the sequence numbers of the owner's other devices.

    It prevents replays of old heads. Only the `SEEN_MAX` most recently active devices are listed, because replays
    matter least for the others.
    """
    others = sorted((head for head in heads if head.device != own), key=lambda head: (head.created, head.device))
    return {head.device: head.sequence for head in others[-SEEN_MAX:]}
