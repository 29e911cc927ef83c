"""Bugs that show on the day after a computer is lost."""

from __future__ import annotations

from typing import Final

from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import YEARS as WORKLOAD
from capsa.testing.swarm.years.plans import ActionKind, YearsPlan
from tests.mutants.mutant import Edit, Mutant, mutant


def in_order(plan: YearsPlan, *kinds: ActionKind) -> bool:
    """These acts follow each other, and none of them is killed."""
    actions = (action.kind for action in plan.actions if not action.steps)
    return all(kind in actions for kind in kinds)


def _a_holder_fails(plan: YearsPlan) -> bool:
    return plan.copies == 1 and any(
        in_order(plan, ActionKind.RECOVER, kind) for kind in (ActionKind.WIPE, ActionKind.VANISH)
    )


def _few_friends(plan: YearsPlan) -> bool:
    return len(plan.friends) == plan.copies and len(plan.slots) == 1 and plan.has(ActionKind.RECOVER)


def _a_successor_mirrors(plan: YearsPlan) -> bool:
    return in_order(plan, ActionKind.MIRROR, ActionKind.REPLACE, ActionKind.RESTORE, ActionKind.MIRROR)


def _a_successor_mirrors_without_restoring(plan: YearsPlan) -> bool:
    return in_order(plan, ActionKind.MIRROR, ActionKind.REPLACE, ActionKind.MIRROR) and not in_order(
        plan, ActionKind.RESTORE
    )


def _a_backup_is_left(plan: YearsPlan) -> bool:
    return in_order(plan, ActionKind.NIGHT, ActionKind.RECOVER) and not in_order(
        plan, ActionKind.RECOVER, ActionKind.NIGHT
    )


def _holders_are_revoked(plan: YearsPlan) -> bool:
    return plan.copies == 1 and any(
        in_order(plan, kind, ActionKind.REVOKE) for kind in (ActionKind.RECOVER, ActionKind.OFFLOAD)
    )


def _a_theft_is_undone(plan: YearsPlan) -> bool:
    return in_order(plan, ActionKind.STEAL, ActionKind.RECOVER, ActionKind.REWIND)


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
