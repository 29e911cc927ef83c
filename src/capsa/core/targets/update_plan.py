"""Plan what follows the copying of new data to a target: another attempt, garbage collection, or a report of failure.

`capsa.api.targets.tasks` carries out these plans. Which objects a collection deletes is decided by `deletion`.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from enum import Enum, auto

from msgspec.structs import replace

from capsa.core.control.targets import Condition, TargetLine, TargetWork
from capsa.errors import CapsaError, NoSpaceError


class Shortfall(Enum):
    """Why a target is incomplete although its update ran to the end."""

    UNKNOWN_CLAIMS = auto()
    """This computer does not know which blocks the files of its revoked computers have."""
    NO_QUORUM = auto()
    """Too few of the owner's servers answer, so their newest catalogs are unknown."""
    ON_ABSENT_TARGETS = auto()
    """All missing blocks are on other targets that are not connected."""
    UNAVAILABLE_BLOCKS = auto()
    """Some missing blocks are damaged, or are in no known place that can be reached."""
    LOST_MEANWHILE = auto()
    """The target has lost data during the update."""


class Deletion(Enum):
    """What to delete from a target after copying, provided that no warning of the health status forbids deleting."""

    NOTHING = auto()
    EXPIRED = auto()
    """The data that has expired from the bin."""
    FOR_SPACE = auto()
    """The unneeded data that a full target may give up, so that its update can continue."""


def find_shortfall(work: TargetWork, line: TargetLine) -> Shortfall | None:
    """Return why a target is incomplete; None if it is complete. `line` is the target's record after the update."""
    if work.lacks_quorum:
        return Shortfall.NO_QUORUM
    if work.lacks_claims:
        return Shortfall.UNKNOWN_CLAIMS
    if work.lacking:
        return Shortfall.ON_ABSENT_TARGETS if work.lacking == work.elsewhere else Shortfall.UNAVAILABLE_BLOCKS
    if line.fault is Condition.DAMAGED:
        return Shortfall.LOST_MEANWHILE
    return None


def plan_deletion(copied: TargetWork | CapsaError, line: TargetLine, *, wants_space: bool = False) -> Deletion:
    """Decide what to delete from a target, given the result of copying to it and its record afterwards.

    `wants_space` says that the owner has asked to free space. Only then does a server count as full that has refused a
    write in other words.
    """
    may_be_full = isinstance(copied, CapsaError) and line.address.kind.uses_network and bool(line.observed.refusal)
    if isinstance(copied, NoSpaceError) or (wants_space and may_be_full):
        return Deletion.FOR_SPACE
    if isinstance(copied, CapsaError) or find_shortfall(copied, line) is not None:
        return Deletion.NOTHING
    return Deletion.EXPIRED if copied.is_collection_due else Deletion.NOTHING


def needs_recount(work: TargetWork) -> bool:
    """Whether to count the needed data of revoked computers, and then to copy again.

    The target may have supplied claims of these computers, which the earlier count did not cover.
    """
    return work.lacking > work.elsewhere


def combine_attempts(first: TargetWork, second: TargetWork) -> TargetWork:
    """Return the result of an update that had to copy twice."""
    return replace(
        second,
        copied=first.copied + second.copied,
        repaired=first.repaired + second.repaired,
        found_fault=first.found_fault or second.found_fault,
        # Garbage collection may follow only an update that found the target as this computer had left it.
        is_collection_due=False,
    )


def plan_second_round(lines: Iterable[TargetLine], reached: Container[str]) -> list[TargetLine]:
    """Return the targets to update again, because another target has supplied files that they lack.

    `reached` has the ids of the targets that were connected in the first round.
    """
    return [line for line in lines if line.id in reached and not line.is_current and not line.failure]
