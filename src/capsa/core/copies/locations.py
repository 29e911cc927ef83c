"""Decide how the copies on backup targets affect whether data is rated as safe. No other module decides this.

A target *counts* for a claim (a pinned set of blocks) if its newest manifests list the whole claim, and no block of the
claim is known to be missing or damaged there. It is an *independent* copy if it is not on the same disk as the owner's
files.

Targets never lower the number of copies that are wanted at members. While the network has no other node, one
independent target is enough.

So are several independent targets *together*. A second disk that was filled from the folders lacks the content of
earlier snapshots that has left this computer for the first disk. A new computer gets these snapshots from both disks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence, Set
from functools import reduce
from operator import and_
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.copies.grades import Grade, Replication, TargetShare

TOGETHER: Final = ""
"""A pseudo target id that stands for the union of all targets that are not on the disk with the owner's files."""
Gaps: TypeAlias = Mapping[str, int]
"""For each target that lists a claim part, by its id: a bit mask of the part's blocks that the target lacks."""


class ClaimSpan(Struct, frozen=True, gc=False):
    """The range of blocks that belongs to one claim (pin) within a claim part, which is a signed list of blocks."""

    claim: bytes
    part: bytes
    """The digest of the claim part (signed list of pinned blocks) that contains this range of blocks."""
    first: int
    """The index at which this claim's blocks begin in the signed list of blocks (the claim part)."""
    blocks: int

    @property
    def bits(self) -> int:
        """Return a bit mask of this claim's blocks, by their indexes in the claim part."""
        return ((1 << self.blocks) - 1) << self.first


class TargetRule(Struct, frozen=True):
    """Which of this computer's targets count as copies, and whether they stand in for other members."""

    usable: tuple[str, ...] = ()
    """The ids of the targets from which a new computer could recover, as far as is known."""
    independent: frozenset[str] = frozenset()
    """The ids of the usable targets that are not on the same disk as the owner's files."""
    replace_members: bool = False
    """Whether backup targets stand in for copies at members: there are targets, and the network has no other node."""

    @property
    def may_combine(self) -> bool:
        """Whether several independent targets may together count as a complete copy, although none does by itself."""
        return self.replace_members and len(self.independent) > 1

    def has_independent(self, targets: Sequence[str]) -> bool:
        """Whether any of the given targets would survive the loss of the disk with the owner's files."""
        return TOGETHER in targets or not self.independent.isdisjoint(targets)

    def is_enough(self, targets: Sequence[str], goal: int) -> bool:
        """Whether some targets are enough in place of `goal` copies at members.

        An owner who asks for no copies has not asked for an independent one, so any target will do.
        """
        return self.has_independent(targets) or (bool(targets) and not goal)


def find_counting_targets(
    spans: Iterable[ClaimSpan], gaps: Mapping[bytes, Gaps], rule: TargetRule
) -> dict[bytes, tuple[str, ...]]:
    """Return, for each claim, the ids of the targets that have all of its blocks.

    `spans` must cover each claim completely. `gaps` has the blocks that the targets lack, by claim part.
    """
    found: dict[bytes, tuple[str, ...]] = {}
    for span in spans:
        listing, bits = gaps.get(span.part, {}), span.bits
        candidates = found.get(span.claim, (*rule.usable, TOGETHER))
        found[span.claim] = tuple(one for one in candidates if one in listing and not listing[one] & bits)
    return found


def combine_gaps(gaps: Gaps, rule: TargetRule) -> int | None:
    """Return a bit mask of a claim part's blocks that are still missing if the backup targets are taken together.

    `gaps` has each target's mask of missing blocks. Targets on the same disk as the owner's files are ignored. The
    result is None if no other target lists the claim part.
    """
    listed = [bits for target, bits in gaps.items() if target in rule.independent]
    return reduce(and_, listed) if listed else None


def lacked_by_all(lacking: Mapping[str, Set[bytes]], targets: Iterable[str]) -> set[bytes] | None:
    """Return the claim parts that every one of the given targets lacks; None, meaning all, if no target is given."""
    sets = [set(lacking[target]) for target in targets]
    return set.intersection(*sets) if sets else None


def grade_with_targets(at_nodes: Replication, targets: tuple[str, ...], rule: TargetRule) -> Replication:
    """Update the replication status of some data, as counted on nodes, with the backup targets that have all of it."""
    if not at_nodes.claimed or not (targets or rule.replace_members):
        return at_nodes
    single = tuple(one for one in targets if one != TOGETHER)
    grade, is_only_on_targets = at_nodes.grade, bool(single) and at_nodes.grade is Grade.LOST
    if is_only_on_targets:
        # The claim is not lost, but its copy on the target has not been read since the nodes lost theirs.
        grade = Grade.UNKNOWN
    elif rule.replace_members and grade < Grade.UNKNOWN and rule.has_independent(targets):
        grade = Grade.SAFE
    goal = at_nodes.goal - at_nodes.waived
    return replace(
        at_nodes,
        grade=grade,
        targets=single,
        is_only_on_targets=is_only_on_targets,
        has_enough_targets=rule.is_enough(targets, goal) if rule.replace_members else None,
    )


class ShareCount:
    """Adds up how much of the needed data each target has."""

    def __init__(self) -> None:
        self._files = Counter[tuple[str, ...]]()
        """How many current files are on each combination of targets."""
        self._rest = set[tuple[str, ...]]()
        """Each distinct set of backup targets that holds some needed data other than current files.

        A target has all such data if it is in every set.
        """
        self._with_last_copies = set[str]()
        self._with_versions = set[str]()

    def add(self, replication: Replication, *, is_file: bool, is_version: bool = True) -> None:
        """Add one item of needed data to the totals of the targets that have it.

        `is_file` marks a current file, and `is_version` any version of a file, as opposed to metadata.
        """
        if is_version:
            self._with_versions.update(replication.targets)
        if is_file:
            self._files[replication.targets] += 1
        else:
            self._rest.add(replication.targets)
        if replication.is_only_on_targets:
            self._with_last_copies.update(replication.targets)

    def result(self, *, is_whole: bool) -> tuple[TargetShare, ...]:
        """Return how much data each non-empty target has. If `is_whole` is false, no target is reported as complete."""
        targets = set[str]().union(*self._files, *self._rest)
        if self._files:
            # A target with nothing but pages of the catalog must not seem to have earlier versions.
            targets &= self._with_versions | self._with_last_copies
        return tuple(
            TargetShare(
                target,
                files=sum(count for some, count in self._files.items() if target in some),
                has_rest=is_whole and all(target in some for some in self._rest),
                has_last_copies=target in self._with_last_copies,
            )
            for target in sorted(targets)
        )
