"""Bugs in what keeps the data that snapshots show."""

from __future__ import annotations

from typing import Final

from capsa.testing.swarm.snapshots.plans import FAULTS, ActionKind, SnapshotsPlan
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import SNAPSHOTS as WORKLOAD
from tests.mutants.mutant import Edit, Mutant, mutant

_CLAIMING: Final = range(38, 51)
"""Messages after which a maker has claimed something, and not recorded it."""


def _forgets(plan: SnapshotsPlan) -> bool:
    return plan.has(ActionKind.FORGET) or plan.has(ActionKind.FORGET_OLD)


def _removes(plan: SnapshotsPlan) -> bool:
    return plan.has(ActionKind.REMOVE)


def _forgets_for_others(plan: SnapshotsPlan) -> bool:
    return plan.has(ActionKind.TAKEN_FOR_GONE) and len(plan.devices) > 1


def _kills_makers(plan: SnapshotsPlan) -> bool:
    return any(action.kind is ActionKind.SNAPSHOT and action.steps in _CLAIMING for action in plan.actions) and not any(
        action.kind in FAULTS for action in plan.actions
    )


SNAPSHOTS: Final[tuple[Mutant, ...]] = (
    mutant(
        "a forgotten snapshot releases what its neighbours show",
        {Invariant.SNAPSHOTS_KEPT},
        Edit(
            "client/snapshots/forget.py",
            """
        needed = await NeededData.open(self._recorder.link, contents)
""",
            """
        needed = await NeededData.open(self._recorder.link, contents, ())
""",
        ),
        needs=_forgets,
        workload=WORKLOAD,
    ),
    mutant(
        "a snapshot is whole before its files are claimed",
        {Invariant.SNAPSHOTS_KEPT},
        Edit(
            "client/snapshots/draft.py",
            """
            claimed = await self._claimer.claim(requests)
""",
            """
            claimed = await self._claimer.claim(())
""",
        ),
        needs=_removes,
        workload=WORKLOAD,
    ),
    mutant(
        "a device that was taken for gone claims nothing anew",
        {Invariant.SNAPSHOTS_KEPT},
        Edit(
            "client/snapshots/maker.py",
            """
            await self._rewrite_snapshots(found, found)
""",
            "\n",
        ),
        needs=_forgets_for_others,
        workload=WORKLOAD,
    ),
    mutant(
        "what a maker that died has claimed stays claimed",
        {Invariant.REPLICATED},
        Edit(
            "client/snapshots/forget.py",
            """
        await self._recorder.release(sorted(claims))
        return knows_all
""",
            """
        return knows_all
""",
        ),
        needs=_kills_makers,
        workload=WORKLOAD,
    ),
)
