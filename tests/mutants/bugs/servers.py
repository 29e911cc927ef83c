"""Bugs in what makes the computers of one owner agree."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from capsa.testing.swarm.servers.plans import ActionKind, QuorumEvent, ServersPlan
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import SERVERS as WORKLOAD
from tests.mutants.mutant import Edit, Mutant, mutant


def _has(kind: ActionKind) -> Callable[[ServersPlan], bool]:
    return lambda plan: any(action.kind is kind for action in plan.actions)


def _has_event(event: QuorumEvent) -> Callable[[ServersPlan], bool]:
    return lambda plan: event in plan.quorum_events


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
    mutant(
        "a new head waits for a sick disk",
        {Invariant.LIVENESS},
        Edit(
            "node/gossip/gossiper.py",
            """
        outcomes = await concurrently(self._tell_promptly(news, node) for node in nodes)
""",
            """
        outcomes = await concurrently(self._tell(news, node) for node in nodes)
""",
        ),
        needs=_has(ActionKind.HANG),
        workload=WORKLOAD,
    ),
    mutant(
        "blocks wait for a sick disk",
        {Invariant.LIVENESS},
        Edit(
            "node/blocks/sender.py",
            """
        return nodes - find_passed_over(self._disks.states, takers, is_for_write=is_for_write)
""",
            """
        return nodes
""",
        ),
        needs=_has(ActionKind.CRAWL),
        workload=WORKLOAD,
    ),
    mutant(
        "a write tries a stopped host again instead of a spare",
        {Invariant.CAN_PUT},
        Edit(
            "node/control/puts.py",
            """
                await self._sender.spread(ClaimId(message.claim), message.copies, list(blocks.items()), takers)
""",
            """
                await self._sender.spread(ClaimId(message.claim), message.copies, list(blocks.items()))
""",
        ),
        needs=_has(ActionKind.STOP),
        workload=WORKLOAD,
    ),
    mutant(
        "a read asks no majority",
        {Invariant.ONE_REGISTER},
        Edit(
            "node/control/catalog.py",
            """
        is_current = needs_quorum and not message.may_be_stale
""",
            """
        is_current = False
""",
        ),
        needs=lambda plan: bool(plan.quorum_events),
        workload=WORKLOAD,
    ),
    mutant(
        "a proposal that the majority has not seen is not buried",
        {Invariant.ONE_REGISTER},
        Edit(
            "core/quorum/votes.py",
            """
    if vote.proposal.is_final and vote.outbid <= vote.proposal.ballot:
""",
            """
    if vote.proposal.is_final:
""",
        ),
        needs=_has_event(QuorumEvent.CUT),
        workload=WORKLOAD,
    ),
    mutant(
        "a writer that was outbid commits anyway",
        {Invariant.ONE_REGISTER},
        Edit(
            "node/quorum/proposer.py",
            """
        if rounds.vote.promised != proposal.ballot:
            return False
        if not rounds.is_proposal_committed():
""",
            """
        if proposal.head:
""",
        ),
        needs=_has_event(QuorumEvent.CUT),
        workload=WORKLOAD,
    ),
    mutant(
        "a proposal that may be chosen is buried",
        {Invariant.ONE_REGISTER},
        Edit(
            "core/quorum/votes.py",
            """
        return Proposal(vote.promised, is_final=False, head=vote.proposal.head)
""",
            """
        return Proposal(vote.promised, is_final=False)
""",
        ),
        needs=lambda plan: len(plan.homes) > 3 and QuorumEvent.CUT in plan.quorum_events,
        workload=WORKLOAD,
    ),
    mutant(
        "a full host counts the writer's copy twice",
        {Invariant.NOTHING_DROPPED},
        Edit(
            "node/copies/rebalancer.py",
            """
            holders[index].discard(part.home)
""",
            """
            holders[index].discard(me)
""",
        ),
        needs=lambda plan: bool(plan.growth_events),
        workload=WORKLOAD,
    ),
    mutant(
        "a server takes a needed copy for a surplus one",
        {Invariant.NOTHING_DROPPED},
        Edit(
            "core/copies/surplus.py",
            """
        if len(others) >= wanted and _measure_spread(others, wanted) == spread:
""",
            """
        if len(keepers) >= wanted and _measure_spread(others, wanted) == spread:
""",
        ),
        Edit(
            "node/copies/surplus.py",
            """
                if len(holders) > item.copies:
""",
            """
                if holders:
""",
        ),
        needs=lambda plan: bool(plan.surplus_events),
        workload=WORKLOAD,
    ),
)
