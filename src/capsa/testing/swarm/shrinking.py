"""Shrink a failing plan to the actions and faults that are needed to reproduce its failure.

This is delta debugging ("Simplifying and isolating failure-inducing input", Zeller and Hildebrandt, 2002). It works
because the steps of a plan do not depend on each other.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from capsa.testing.swarm.plans import Plan


def shrink(plan: Plan, fails: Callable[[Plan], bool]) -> Plan:
    """Return the smallest plan found for which `fails` is still true, as it is for `plan`."""
    while (smaller := _once(plan, fails)) != plan:
        plan = smaller
    return plan


def _once(plan: Plan, fails: Callable[[Plan], bool]) -> Plan:
    quiet = replace(plan, recovers=False, leaves="")
    if plan != quiet and fails(quiet):
        plan = quiet
    faults = tuple(minimize(plan.faults, lambda some: fails(replace(plan, faults=tuple(some)))))
    actions = tuple(minimize(plan.actions, lambda some: fails(replace(plan, faults=faults, actions=tuple(some)))))
    return replace(plan, faults=faults, actions=actions)


def minimize[T](all_of: Sequence[T], fails: Callable[[Sequence[T]], bool]) -> Sequence[T]:
    """Return a small subsequence that still fails, found by removing ever smaller slices."""
    size = len(all_of)
    while size:
        start = 0
        while start < len(all_of):
            rest = [*all_of[:start], *all_of[start + size :]]
            if fails(rest):
                all_of = rest
            else:
                start += size
        size //= 2
    return all_of
