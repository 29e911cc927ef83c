"""Bugs in who is a member, and in what that is worth."""

from __future__ import annotations

from typing import Final

from capsa.testing.swarm.members.plans import ActionKind, MembersPlan
from capsa.testing.swarm.violations import Invariant
from capsa.testing.swarm.workloads import MEMBERS as WORKLOAD
from tests.mutants.mutant import Edit, Mutant, mutant


def _a_leak(plan: MembersPlan) -> bool:
    return plan.has(ActionKind.LEAK)


def _a_replay(plan: MembersPlan) -> bool:
    return plan.has(ActionKind.REPLAY)


def _a_new_secret(plan: MembersPlan) -> bool:
    """Somebody comes later who does not know it."""
    changes = [action.at for action in plan.actions if action.kind is ActionKind.ROTATE]
    return any(
        action.at > changes[0]
        for action in plan.actions
        if changes and action.kind in (ActionKind.INVITE, ActionKind.DEVICE)
    )


MEMBERS: Final[tuple[Mutant, ...]] = (
    mutant(
        "a revocation keeps everything",
        {Invariant.REVOKED_OUT},
        Edit(
            "core/members/ledger.py",
            """
        bearing = self.revocations.get((self.leader, owner)) or self.revocations.get((inviter, owner))
        return None if bearing is None else frozenset(bearing.body.keeps)
""",
            """
        return None
""",
        ),
        workload=WORKLOAD,
    ),
    mutant(
        "a revocation takes along whom the revoked had invited",
        {Invariant.OTHERS_STAY},
        Edit(
            "core/members/revocation.py",
            """
    works = set(roster.statements_to_keep(subject))
""",
            """
    works = set[bytes]()
""",
        ),
        workload=WORKLOAD,
    ),
    mutant(
        "sessions with revoked nodes go on",
        {Invariant.REVOKED_OUT},
        Edit(
            "node/gossip/gossiper.py",
            """
            if self._members.roster.owner_of(node) is None:
""",
            """
            if self._members.roster.owner_of(node) is None and not session.peer.admitted:
""",
        ),
        workload=WORKLOAD,
    ),
    mutant(
        "whoever shows an old proof of membership is let in",
        {Invariant.REVOKED_OUT},
        Edit(
            "node/members/identity.py",
            """
            owner = None if roster.is_banned(claimed, statements) else roster.supposing(statements).owner_of(node)
""",
            """
            owner = claimed
""",
        ),
        workload=WORKLOAD,
    ),
    mutant(
        "an invite admits any number of owners",
        {Invariant.NO_STRANGER},
        Edit(
            "core/members/admission.py",
            """
    if roster.users_of(invite.subject) - {owner}:
""",
            """
    if roster.users_of(invite.subject) - {owner} and roster.owner_of(admitter) is None:
""",
        ),
        needs=_a_leak,
        workload=WORKLOAD,
    ),
    mutant(
        "an older record replaces a newer one",
        {Invariant.NOTHING_OLD},
        Edit(
            "core/gossip/sync.py",
            """
        if not self._lists(record) or (present and present.values.incarnation >= record.values.incarnation):
""",
            """
        if not self._lists(record) or (present and present.values.incarnation == record.values.incarnation):
""",
        ),
        needs=_a_replay,
        workload=WORKLOAD,
    ),
    mutant(
        "copies on revoked nodes count",
        {Invariant.REPLICATED},
        Edit(
            "node/peers/liveness.py",
            """
                member=roster.owner_of(view.node) is not None,
                alive=view.state is NodeState.ALIVE or not (view.known or absent_s),
                absent_s=absent_s,
""",
            """
                member=True,
                alive=view.state is NodeState.ALIVE or not (view.known or absent_s),
                absent_s=absent_s if roster.owner_of(view.node) else 0.0,
""",
        ),
        workload=WORKLOAD,
    ),
    mutant(
        "an old secret of the network opens full sessions",
        {Invariant.NOTHING_OLD},
        Edit(
            "node/members/secrets.py",
            "return secret not in self._heard.values() and rank <",
            "return False and rank <",
        ),
        needs=_a_new_secret,
        workload=WORKLOAD,
    ),
)
