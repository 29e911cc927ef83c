"""Bugs in the lifecycle rules of buckets."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from capsa.testing.swarm.servers.plans import LifecycleEvent, ServersPlan
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import SERVERS as WORKLOAD
from tests.mutants.mutant import Edit, Mutant, mutant


def _has(event: LifecycleEvent) -> Callable[[ServersPlan], bool]:
    return lambda plan: event in plan.lifecycle_events


LIFECYCLE: Final[tuple[Mutant, ...]] = (
    mutant(
        "expiry trusts its own clock",
        {Invariant.NOTHING_EXPIRES_EARLY},
        Edit(
            "node/control/lifecycle.py",
            """
            is_confirmed = clocks.is_confirmed_by_servers(now)
""",
            """
            is_confirmed = True
""",
        ),
        needs=_has(LifecycleEvent.CLOCK),
        workload=WORKLOAD,
    ),
    mutant(
        "expiry trusts the time of a version",
        {Invariant.NOTHING_EXPIRES_EARLY},
        Edit(
            "core/lifecycle/ages.py",
            """
            start = next_midnight(latest)
""",
            """
            start = next_midnight(stamped)
""",
        ),
        needs=_has(LifecycleEvent.CLOCK),
        workload=WORKLOAD,
    ),
    mutant(
        "expiry decides on the catalog of its scan",
        {Invariant.NOTHING_EXPIRES_EARLY},
        Edit(
            "api/lifecycle/passes.py",
            """
            return await self._commit(changes, transaction)
""",
            """
            seen = await scanned.look_up_all(some)
            changes = [Change(one.path, lambda _, one=one: one.decide(seen[one.path])) for one in changes]
            return await self._commit(changes, transaction)
""",
        ),
        Edit(
            "api/lifecycle/passes.py",
            """
        for some in batched(paths, _PATHS_PER_COMMIT):
""",
            """
        scanned = await self._connection.contents()
        for some in batched(paths, _PATHS_PER_COMMIT):
""",
        ),
        needs=_has(LifecycleEvent.RACE),
        workload=WORKLOAD,
    ),
    mutant(
        "expiry counts noncurrent days from the upload",
        {Invariant.NOTHING_EXPIRES_EARLY},
        Edit(
            "core/lifecycle/expiry.py",
            """
            yield max(ages.after_days(one, rule.noncurrent_days) for one in (successor, item))
""",
            """
            yield ages.after_days(item, rule.noncurrent_days)
""",
        ),
        needs=_has(LifecycleEvent.WRITE),
        workload=WORKLOAD,
    ),
    mutant(
        "expiry aborts an upload two days early",
        {Invariant.NOTHING_EXPIRES_EARLY},
        Edit(
            "api/lifecycle/passes.py",
            """
            upload.claim: deadline.time
""",
            """
            upload.claim: deadline.time - 2 * 86400
""",
        ),
        needs=_has(LifecycleEvent.UPLOAD),
        workload=WORKLOAD,
    ),
    mutant(
        "expiry skips a page that it has seen before",
        {Invariant.DUE_OBJECTS_EXPIRE},
        Edit(
            "api/lifecycle/passes.py",
            """
                if (time := known.get(key := key_of(leaf), 0)) <= self._now:
""",
            """
                if not (time := known.get(key := key_of(leaf), 0)):
""",
        ),
        needs=_has(LifecycleEvent.WRITE),
        workload=WORKLOAD,
    ),
    mutant(
        "expiry removes a delete marker that hides versions",
        {Invariant.NOTHING_EXPIRES_EARLY},
        Edit(
            "core/lifecycle/expiry.py",
            """
                if len(history) == 1 or (self._versioning is Versioning.UNSET and not view.versions):
""",
            """
                if not place:
""",
        ),
        needs=_has(LifecycleEvent.DELETE),
        workload=WORKLOAD,
    ),
)
