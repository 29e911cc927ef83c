"""Bugs that show on the day after a computer is lost."""

from __future__ import annotations

from typing import Final

from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import YEARS as WORKLOAD
from capsa.testing.swarm.years.plans import Does, YearsPlan
from tests.mutants.mutant import Edit, Mutant, mutant


def in_order(plan: YearsPlan, *kinds: Does) -> bool:
    """These acts follow each other, and none of them is killed."""
    acts = (act.does for act in plan.acts if not act.steps)
    return all(does in acts for does in kinds)


def _a_holder_fails(plan: YearsPlan) -> bool:
    return plan.copies == 1 and any(in_order(plan, Does.RECOVER, does) for does in (Does.WIPE, Does.VANISH))


def _few_friends(plan: YearsPlan) -> bool:
    return len(plan.friends) == plan.copies and len(plan.desks) == 1 and plan.has(Does.RECOVER)


def _a_successor_mirrors(plan: YearsPlan) -> bool:
    return in_order(plan, Does.MIRROR, Does.REPLACE, Does.RESTORE, Does.MIRROR)


def _a_successor_mirrors_without_restoring(plan: YearsPlan) -> bool:
    return in_order(plan, Does.MIRROR, Does.REPLACE, Does.MIRROR) and not in_order(plan, Does.RESTORE)


def _a_backup_is_left(plan: YearsPlan) -> bool:
    return in_order(plan, Does.NIGHT, Does.RECOVER) and not in_order(plan, Does.RECOVER, Does.NIGHT)


def _holders_are_revoked(plan: YearsPlan) -> bool:
    return plan.copies == 1 and any(in_order(plan, does, Does.REVOKE) for does in (Does.RECOVER, Does.OFFLOAD))


def _a_theft_is_undone(plan: YearsPlan) -> bool:
    return in_order(plan, Does.STEAL, Does.RECOVER, Does.REWIND)


YEARS: Final[tuple[Mutant, ...]] = (
    mutant(
        "the health status leaves out the files of other computers",
        {Invariant.GREEN_IS_TRUE, Invariant.LOSS_TOLD},
        Edit(
            "client/needs/count.py",
            """
            async for need in needed.everything():
                yield need
""",
            """
            async for need in needed.everything():
                if need.view is None or need.device == contents.owner.device:
                    yield need
""",
        ),
        needs=_a_holder_fails,
        workload=WORKLOAD,
    ),
    mutant(
        "a recovered computer makes no copy of what it inherits",
        {Invariant.GREEN_IN_THE_END, Invariant.REPLICATED},
        Edit(
            "node/copies/inheritance.py",
            """
            if size <= spare:
""",
            """
            if size < 0:
""",
        ),
        needs=_few_friends,
        workload=WORKLOAD,
    ),
    mutant(
        "a successor's mirror keeps what was deleted",
        {Invariant.MIRRORED},
        Edit(
            "client/puts/mirror.py",
            """
        self._own = {files.device, *predecessors}
""",
            """
        self._own = {files.device}
""",
        ),
        needs=_a_successor_mirrors,
        workload=WORKLOAD,
    ),
    mutant(
        "a successor's mirror removes what was never restored",
        {Invariant.MIRRORED},
        Edit(
            "client/puts/mirror.py",
            """
            if view.path not in found:
""",
            """
            if view.path not in found and view.path not in own:
""",
        ),
        needs=_a_successor_mirrors_without_restoring,
        workload=WORKLOAD,
    ),
    mutant(
        "a lost computer's backup ends without a word",
        {Invariant.BACKUPS_RETURN},
        Edit(
            "api/health/backups.py",
            """
    for other in known.folders:
""",
            """
    for other in known.folders[:0]:
""",
        ),
        needs=_a_backup_is_left,
        workload=WORKLOAD,
    ),
    mutant(
        "a revocation cuts off last copies without a look",
        {Invariant.NOTHING_DROPPED, Invariant.LOSS_TOLD},
        Edit(
            "api/members/revoke.py",
            """
    if plan.nodes and not (now or stolen):
""",
            """
    if plan.nodes and preview:
""",
        ),
        needs=_holders_are_revoked,
        workload=WORKLOAD,
    ),
    mutant(
        "a holder keeps no head that a thief has replaced",
        {Invariant.THEFT_UNDONE},
        Edit(
            "node/store/collector.py",
            """
            await self._on_disk(self._state.old_heads.thin, now, ripe)
""",
            """
            await self._on_disk(self._state.old_heads.thin, now, now)
""",
        ),
        needs=_a_theft_is_undone,
        workload=WORKLOAD,
    ),
    mutant(
        "a snapshot that a thief has emptied counts as intact",
        {Invariant.THEFT_UNDONE},
        Edit(
            "client/snapshots/revival.py",
            """
                if not await open_snapshot(self._link, old).drive(differences.next_one()) and await self._is_kept(twin):
""",
            """
                if await self._is_kept(twin):
""",
        ),
        needs=_a_theft_is_undone,
        workload=WORKLOAD,
    ),
)
