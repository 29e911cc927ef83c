"""Decide whether an owner's release (unpin) may delete the blocks of an upload that was never finished.

Such blocks were sent under a claim id, but no signed claim names their owner yet, and every holder knows the id. So a
release counts for them only if its owner is the only one who sent blocks under that id. Whatever is not remembered here
expires in the ordinary way.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Final

from capsa.core.ids import ClaimId, OwnerId
from capsa.core.store.segments import NO_CLAIM

PUTS_MAX: Final = 4096
_RELEASED_MAX: Final = 256


class UnclaimedPuts:
    """Remembers who sent the blocks of recent unfinished uploads, so that only that owner can have them deleted."""

    def __init__(self) -> None:
        self._senders: dict[ClaimId, OwnerId | None] = {}
        """The owner who sent blocks under each claim id; None if several owners did."""
        self._released = deque[tuple[ClaimId, OwnerId | None]](maxlen=_RELEASED_MAX)

    def note_put(self, claim: ClaimId, sender: OwnerId) -> None:
        """Record that an owner is sending blocks under a claim id, before the blocks are stored."""
        if claim != NO_CLAIM and self._senders.setdefault(claim, sender) != sender:
            self._senders[claim] = None
        if len(self._senders) > PUTS_MAX:
            del self._senders[next(iter(self._senders))]

    def note_claimed(self, claim: ClaimId, owner: OwnerId) -> None:
        """Stop tracking an upload as unfinished, because the owner's signed claim (pin) for its blocks has arrived."""
        if self._senders.get(claim) == owner:
            del self._senders[claim]

    def note_released(self, claims: Sequence[ClaimId], owner: OwnerId) -> list[ClaimId]:
        """Record that an owner released claims; return those of its own unfinished uploads, whose blocks can go."""
        self._released.extend((claim, owner) for claim in claims)
        return [claim for claim in claims if self._senders.get(claim) == owner]

    def has_recently_released(self, owner: OwnerId, claims: Iterable[ClaimId]) -> bool:
        """Whether any of an owner's claims is among those that were released last."""
        return not {(claim, owner) for claim in claims}.isdisjoint(self._released)

    def is_abandoned(self, claim: ClaimId) -> bool:
        """Whether the sender cancelled an upload, by releasing its claim id, before its latest blocks were stored."""
        return (claim, self._senders.get(claim)) in self._released
