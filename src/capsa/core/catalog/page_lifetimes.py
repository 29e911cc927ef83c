"""Decide, without the owner's keys, whether any kept head still needs a catalog page that was replaced.

A page belongs to the trees of consecutive heads of one device. The first of these is named in the page's claim id,
which was signed before any theft of the keys. The last is at most the newest head that the node knew when it first
heard that the page was replaced. Neither bound can be narrowed by anything that is signed later.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from itertools import count
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.core.claims import PAGE_MARK
from capsa.core.ids import ClaimId, OwnerId

TAG_SIZE: Final = 3
"""The length of the prefix of a device's id that the claims on its catalog pages contain."""
_SEQUENCE_SIZE: Final = 4
_COUNTER_SIZE: Final = 5
_SEQUENCES: Final = 256**_SEQUENCE_SIZE
_SPAN_MAX: Final = _SEQUENCES // 2
"""A claim id has only the low bytes of a sequence number, which order two heads only if these are closer than this."""
_TAG_END: Final = len(PAGE_MARK) + TAG_SIZE

TaggedChain: TypeAlias = tuple[OwnerId, bytes]
"""An owner, and the tag of one of its devices. Devices with the same tag count as one, which only keeps more pages."""


class Lifetime(Struct, frozen=True, gc=False):
    """The sequence numbers of the first and the last head whose tree may contain a page."""

    first: int
    last: int


def page_claims(random: ClaimId, device: bytes, sequence: int) -> Iterator[ClaimId]:
    """Yield the claim ids for the new catalog pages of a device's head with the given sequence number.

    They count up from a random start, because both branches of a fork use the same sequence numbers.
    """
    prefix = PAGE_MARK + tag_of_device(device) + (sequence % _SEQUENCES).to_bytes(_SEQUENCE_SIZE, "big")
    for number in count(int.from_bytes(random[-_COUNTER_SIZE:], "big")):
        yield ClaimId(prefix + (number % 256**_COUNTER_SIZE).to_bytes(_COUNTER_SIZE, "big"))


def tag_of_device(device: bytes) -> bytes:
    """Return the bytes by which claim ids name a device."""
    return device[:TAG_SIZE]


def tag_in(claim: ClaimId) -> bytes | None:
    """Return the device's tag in the id of a claim on a page; None for other claims.

    In the claims on records, and on the pages of release 0.6.0, these bytes are random, and so match no device.
    """
    return claim[len(PAGE_MARK) : _TAG_END] if claim.startswith(PAGE_MARK) else None


def lifetime_of(claim: ClaimId, newest: int) -> Lifetime | None:
    """Return the lifetime of a page whose release arrived while its device's newest known head had the number `newest`.

    The result is None if the page was written for a later head, since the node has then missed heads.
    """
    age = (newest - int.from_bytes(claim[_TAG_END : _TAG_END + _SEQUENCE_SIZE], "big")) % _SEQUENCES
    return Lifetime(newest - age, newest) if age < min(_SPAN_MAX, newest) else None


class KeptSequences:
    """The sequence numbers of those heads of one device whose trees must stay readable."""

    def __init__(self, sequences: Iterable[int], all_from: int | None = None) -> None:
        """Collect the numbers. If `all_from` is given, that number and all higher ones count too."""
        self.sequences = sorted(set(sequences))
        self.all_from = all_from

    def union(self, other: KeptSequences) -> KeptSequences:
        """Return the heads that either of two nodes keeps."""
        starts = [one for one in (self.all_from, other.all_from) if one is not None]
        return KeptSequences((*self.sequences, *other.sequences), min(starts, default=None))

    def __contains__(self, sequence: int) -> bool:
        end = bisect_right(self.sequences, sequence)
        is_listed = bool(end) and self.sequences[end - 1] == sequence
        return is_listed or (self.all_from is not None and self.all_from <= sequence)

    def find_user(self, lifetime: Lifetime) -> int | None:
        """Return the number of a kept head that may need a page; None if the page can be deleted.

        The highest such number is chosen, because thinning keeps the last head of a period longest.
        """
        if (end := bisect_right(self.sequences, lifetime.last)) and self.sequences[end - 1] >= lifetime.first:
            return self.sequences[end - 1]
        if self.all_from is not None and self.all_from <= lifetime.last:
            return lifetime.last
        # A thief may have raised the sequence number so far that the page seems to be younger than it is.
        if self.sequences and self.sequences[0] <= lifetime.last - _SPAN_MAX:
            return self.sequences[0]
        return None
