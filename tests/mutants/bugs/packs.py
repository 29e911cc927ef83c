"""Bugs in what keeps the packs that versions, snapshots and shared caps need."""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum
from typing import Final

from capsa.testing.swarm.packs.plans import PackActionKind
from capsa.testing.swarm.snapshots.plans import ActionKind, SnapshotsPlan
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import PACKS as WORKLOAD
from tests.mutants.mutant import Edit, Mutant, mutant


def _rewrites_after(kind: StrEnum, seconds: float) -> Callable[[SnapshotsPlan], bool]:
    """Whether the first device rewrites packs within so many seconds after such an act."""

    def needs(plan: SnapshotsPlan) -> bool:
        whole = [action for action in plan.actions if not action.steps]
        rewrites = [
            action.at for action in whole if action.kind is PackActionKind.COMPACT and action.home == plan.devices[0]
        ]
        return any(0.5 < at - action.at < seconds for action in whole if action.kind is kind for at in rewrites)

    return needs


PACKS: Final[tuple[Mutant, ...]] = (
    mutant(
        "a claim omits a pack that is used again",
        {Invariant.PACKS_KEPT},
        Edit(
            "client/encode/pack_writer.py",
            """
            claim.add([root, *chunks])
""",
            """
            claim.add(new or [root])
""",
        ),
        workload=WORKLOAD,
    ),
    mutant(
        "old packs are released before the new ones have their copies",
        {Invariant.NOTHING_DROPPED},
        Edit(
            "client/compaction/compactor.py",
            """
        if await find_irreplaceable(self._link, [(move.need.version.claim, move.claim.open.id) for move in moves]):
""",
            """
        if not moves:
""",
        ),
        Edit(
            "client/compaction/compactor.py",
            """
            transaction.replace_claim(now.claim, entry.claim)
""",
            """
            transaction.ended.append(now.claim)
""",
        ),
        needs=_rewrites_after(ActionKind.HALVES, 10),
        workload=WORKLOAD,
    ),
    mutant(
        "a rewrite overlooks shared caps",
        {Invariant.PACKS_KEPT},
        Edit(
            "core/catalog/moves.py",
            """
    return sum(one.lamport == version.lamport for one in beside) == 1 and not is_shared(view, version)
""",
            """
    return sum(one.lamport == version.lamport for one in beside) == 1
""",
        ),
        needs=_rewrites_after(PackActionKind.SHARE, 30),
        workload=WORKLOAD,
    ),
    mutant(
        "a snapshot shows the new packs, and claims the old ones",
        {Invariant.PACKS_KEPT},
        Edit(
            "client/snapshots/draft.py",
            """
        return entry if moved is None else describe(moved, attributes_of(entry))
""",
            """
        return entry if moved is None else describe(replace(moved, claim=entry.claim), attributes_of(entry))
""",
        ),
        needs=_rewrites_after(PackActionKind.SNAPSHOT, 30),
        workload=WORKLOAD,
    ),
)
