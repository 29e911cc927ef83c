"""What a life must have for a bug to show in it: plans without that are passed over, which costs nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import combinations
from typing import TypeAlias

from capsa.testing.swarm.plans import Action, ActionKind, FaultKind, Plan
from capsa.testing.world.lying.lies import Lie

Needs: TypeAlias = Callable[[Plan], bool]

_CHUNKS = 3_000
"""Bytes of a file that has several chunks."""


def any_of(*kinds: ActionKind | FaultKind | Lie) -> Needs:
    """One of these deeds, troubles or lies."""

    def has(plan: Plan) -> bool:
        there: set[ActionKind | FaultKind | Lie] = {action.kind for action in plan.actions}
        there.update(fault.kind for fault in plan.faults)
        there.update(lie for _, lies in plan.liars for lie in lies)
        return not there.isdisjoint(kinds)

    return has


def leaving(plan: Plan) -> bool:
    """A node is gone for good in the end."""
    return bool(plan.leaves)


def a_range_of_chunks(plan: Plan) -> bool:
    """Some bytes are read of a file of several chunks."""
    return any(one.kind is ActionKind.PUT and one.size >= _CHUNKS for one, _ in _before(plan, ActionKind.RANGE))


def a_removal_of_what_is_retained(plan: Plan) -> bool:
    """Somebody tries."""
    return any(one.kind is ActionKind.PUT and one.retain for one, _ in _before(plan, ActionKind.REMOVE))


def a_removal_of_two_versions(plan: Plan) -> bool:
    """Other bytes were put under the key meanwhile."""
    puts = [
        (one, other)
        for one, other in _before(plan, ActionKind.REMOVE)
        if one.kind is ActionKind.PUT and one.new_version
    ]
    return any(
        removal is other_removal and _differ(one, other)
        for (one, removal), (other, other_removal) in combinations(puts, 2)
    )


def other_bytes_of_one_size(plan: Plan) -> bool:
    """They are put under one key."""
    return any(
        one.kind is ActionKind.PUT and one.size == other.size and _differ(one, other)
        for one, other in _before(plan, ActionKind.PUT)
    )


def _before(plan: Plan, kind: ActionKind) -> Iterator[tuple[Action, Action]]:
    """Each deed of this kind, with each earlier one at the same home that is about the same key."""
    for one, other in combinations(plan.actions, 2):
        if other.kind is kind and (one.home, one.path) == (other.home, other.path):
            yield one, other


def _differ(one: Action, other: Action) -> bool:
    return one.size > 0 and other.size > 0 and (one.content, one.size) != (other.content, other.size)
