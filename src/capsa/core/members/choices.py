"""What an owner has chosen since joining: the number of its copies, and new names of its computers.

Claims are signed, and name the copies that were wanted then. So a higher number does not rewrite them, nor a catalog
or a snapshot: every node reads the owner's claims through its `CopyRule`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace as with_fields
from typing import TYPE_CHECKING, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.members.statements import CopyChoice, Renaming, SignedBody

if TYPE_CHECKING:  # `ls` needs the rule, and no claims
    from capsa.core.claims import ClaimPart

C = TypeVar("C", CopyChoice, Renaming)


class CopyRule(Struct, frozen=True):
    """The `usual` copies of an owner's files on other nodes, and the `lowest` number that ever was usual."""

    usual: int = 0
    lowest: int = 0

    @classmethod
    def of(cls, founded: int, choices: Iterable[SignedBody[CopyChoice]]) -> CopyRule:
        """Return the rule of an owner with these choices, in a network that was `founded` with so many copies."""
        numbers = [founded, *(one.body.copies for one in in_order(choices))]
        return cls(numbers[-1], min(numbers))

    def wanted(self, claimed: int) -> int:
        """Return the copies of a claim. It never loses any; one with fewer than were ever usual was meant so."""
        return self.usual if self.lowest <= claimed < self.usual else claimed

    def apply(self, part: ClaimPart) -> ClaimPart:
        """Return a part whose items have the copies that are wanted now; its signed bytes stay."""
        if self.usual == self.lowest or all(self.wanted(item.copies) == item.copies for item in part.items):
            return part
        return with_fields(part, items=tuple(replace(item, copies=self.wanted(item.copies)) for item in part.items))


def in_order(choices: Iterable[SignedBody[C]]) -> list[SignedBody[C]]:
    """Return choices so that the one that counts is the last."""
    return sorted(choices, key=lambda one: (one.body.created, one.digest))


def time_after(choices: Iterable[SignedBody[C]], now: float) -> int:
    """Return the time for a choice that overrules these, even if one was made by a clock that ran ahead."""
    return max((int(now), *(one.body.created + 1 for one in choices)))
