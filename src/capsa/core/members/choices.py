"""The settings that an owner can change after joining: the default number of copies, and its computers' names.

Claims are signed, and name the copies that were wanted then. So a higher number does not rewrite them, nor a catalog
or a snapshot: every node reads the owner's claims through its `CopyRule`. A lower number only changes the goal by which
the owner's computers report. Nodes keep and repair all copies that a claim names, so that a thief who has the owner's
keys cannot destroy copies by choosing a lower number.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping
from dataclasses import replace as with_fields
from typing import TYPE_CHECKING, Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.members.statements import CopyChoice, Renaming, SignedBody

# This is not imported at run time, so that `capsa ls`, which only needs `CopyRule`, starts faster.
if TYPE_CHECKING:
    from capsa.core.claims import ClaimPart

_RECOVERY_SECONDS: Final = 7 * 86400


class CopyRule(Struct, frozen=True):
    """How many copies of an owner's claims are kept on other nodes, and how many count as enough."""

    usual: int = 0
    """The default number of remote copies: the owner's latest choice, or else the network's default."""
    lowest: int = 0
    """The lowest default number of copies that the owner has ever had."""
    lowered: tuple[int, ...] = ()
    """The earlier default numbers of copies that are higher than the current default, in ascending order."""

    @classmethod
    def of(cls, founded: int, choices: Iterable[SignedBody[CopyChoice]]) -> CopyRule:
        """Build an owner's rule from the network's default number of copies (`founded`) and the owner's choices."""
        numbers = [founded, *(one.body.copies for one in in_order(choices))]
        return cls(numbers[-1], min(numbers), tuple(sorted({one for one in numbers if one > numbers[-1]})))

    def wanted(self, claimed: int) -> int:
        """Return how many remote copies to keep now of a claim that was signed with the given number.

        The number is raised to the current default, and is never lowered. A number below all past defaults was chosen
        on purpose, and stays.
        """
        return self.usual if self.lowest <= claimed < self.usual else claimed

    def goal(self, claimed: int) -> int:
        """Return how many remote copies reports accept as enough for data that was stored with `claimed` copies.

        This follows a lowered default, so it may be below the number that nodes keep, but is never above it.
        """
        return self.usual if claimed in self.lowered else self.wanted(claimed)

    def steps_to(self, chosen: int, stored: Collection[int]) -> list[int]:
        """Return the default numbers of copies to set, one after another, so that `chosen` applies to existing files.

        `stored` has the numbers with which those files were stored. Their claims carry no time, so a claim follows the
        default only if its number was once the default. Numbers that were given for single files are therefore made the
        default first. Files without copies are not affected, and raising the default never lowers a file's goal.
        """
        fewest = min((one for one in stored if one), default=chosen)
        steps = [fewest] if fewest < min(chosen, self.lowest) else []
        if chosen <= self.usual:
            steps += sorted({one for one in stored if one > chosen} - {self.usual, *self.lowered})
        return [*steps, chosen] if steps or chosen != self.usual else []

    def apply(self, part: ClaimPart) -> ClaimPart:
        """Return a claim part with its numbers of copies raised to those wanted now. Its signed bytes stay."""
        if self.usual == self.lowest or all(self.wanted(item.copies) == item.copies for item in part.items):
            return part
        return with_fields(part, items=tuple(replace(item, copies=self.wanted(item.copies)) for item in part.items))


def is_recovering(added: Mapping[bytes, int], reachable: Container[bytes], now: float) -> bool:
    """Whether an owner seems to be replacing a lost computer: one is silent, and a later one was added this week.

    `added` has the Unix time at which each of the owner's computers was added.
    """
    recent = [node for node in added if now - added[node] < _RECOVERY_SECONDS]
    silent = [node for node in added if node not in reachable]
    return any(new != old and added[new] >= added[old] for new in recent for old in silent)


def in_order[C: (CopyChoice, Renaming)](choices: Iterable[SignedBody[C]]) -> list[SignedBody[C]]:
    """Sort an owner's signed changes of a setting from oldest to newest, so that the last is the one in effect."""
    return sorted(choices, key=lambda one: (one.body.created, one.digest))


def time_after[C: (CopyChoice, Renaming)](choices: Iterable[SignedBody[C]], now: float) -> int:
    """Return a timestamp with which a new change of a setting overrides all earlier ones, even future-dated ones."""
    return max((int(now), *(one.body.created + 1 for one in choices)))
