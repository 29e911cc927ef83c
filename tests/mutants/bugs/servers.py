"""Bugs in what makes the computers of one owner agree."""

from __future__ import annotations

from typing import Final

from capsa.testing.swarm.servers.plans import ActionKind
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import SERVERS as WORKLOAD
from tests.mutants.mutant import Edit, Mutant, mutant

SERVERS: Final[tuple[Mutant, ...]] = (
    mutant(
        "only the writer knows of offline copies",
        {Invariant.NODES_AGREE},
        Edit(
            "node/copies/census.py",
            """
            await self._collect_reports(sorted(due), heard, absent)
""",
            """
            await self._collect_reports(sorted(due), heard, [])
""",
        ),
        needs=lambda plan: not plan.repairs_soon and any(action.kind is ActionKind.POWER for action in plan.actions),
        workload=WORKLOAD,
    ),
)
