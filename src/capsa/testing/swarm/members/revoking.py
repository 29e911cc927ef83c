"""Revoke owners and devices as `capsa revoke` does, and check that exactly the intended members are removed.

An unauthorised revocation is published too, as a modified program could do. It must have no effect.
"""

from __future__ import annotations

import asyncio
from typing import Final

from capsa.client.members import publish, read_roster
from capsa.core.ids import OwnerId
from capsa.core.members.revocation import plan_revocation
from capsa.core.members.roster import Roster
from capsa.core.members.statements import revoke
from capsa.core.signatures import Signed
from capsa.errors import CapsaError, NotFoundError, RefusedError
from capsa.testing.swarm.members.cluster import Cluster
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.world.members import SimulatedClient
from capsa.testing.world.sources import START

_LATER: Final = 10
"""The number of seconds by which an unauthorised revocation is dated into the future."""


class Revoker:
    """Signs and publishes revocations."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    async def owner(self, home: str, other: str, *, with_invitees: bool = False) -> bool:
        """Let one computer's owner revoke another computer's owner. Return whether the revocation was published."""
        cluster = self._cluster
        subject, revoker = cluster.owner(other), cluster.owner(home)
        homes = cluster.homes_of(subject)
        if subject == revoker or not cluster.runs(home) or not cluster.can_lose(homes):
            return False

        async def work(client: SimulatedClient) -> None:
            before = await read_roster(client.link, cluster.grid.network)
            statements = self._sign(home, subject, before, with_invitees=with_invitees)
            expected = set(before.members)
            alone = revoker in cluster.inviters[subject] and _whose_invites_were_used(before, subject) <= {revoker}
            if subject != cluster.leader and (revoker == cluster.leader or alone):
                cluster.revoked.update(homes)
                expected -= self._invited_by(subject) if with_invitees else {subject}
            after = _with(before, statements)
            if before.is_member(revoker) and after.members != expected:
                _report_violation(
                    f"{home} revoked {other}", len(after.members - expected), len(expected - after.members)
                )
            await self._publish(client, home, statements)

        return not isinstance(await cluster.grid.attempt(home, work), CapsaError)

    async def device(self, home: str, other: str) -> bool:
        """Let a computer's owner revoke another device, even somebody else's. Return whether that was published."""
        cluster = self._cluster
        device = cluster.device(other)
        if home == other or not cluster.runs(home) or not cluster.can_lose([other]):
            return False

        async def work(client: SimulatedClient) -> None:
            before = await read_roster(client.link, cluster.grid.network)
            statements = self._sign(home, device, before)
            expected = set(before.nodes)
            if cluster.owner(other) == cluster.owner(home):
                cluster.revoked.add(other)
                expected -= {device}
            after = _with(before, statements)
            if after.members != before.members or after.nodes.keys() != expected:
                kept, lost = len(after.nodes.keys() - expected), len(expected - after.nodes.keys())
                _report_violation(f"{home} revoked the device of {other}", kept, lost)
            await self._publish(client, home, statements)

        return not isinstance(await cluster.grid.attempt(home, work), CapsaError)

    def _sign(self, home: str, subject: bytes, roster: Roster, *, with_invitees: bool = False) -> tuple[Signed, ...]:
        now = int(START + asyncio.get_running_loop().time())
        member = self._cluster.grid.members[home]
        try:
            return plan_revocation(
                roster,
                subject,
                key=member.keys.signing,
                device=member.device,
                now=now,
                with_invitees=with_invitees,
            ).statements
        except NotFoundError, RefusedError:
            return (revoke(member.keys.signing, roster.network, subject=subject, created=now + _LATER),)

    async def _publish(self, client: SimulatedClient, home: str, statements: tuple[Signed, ...]) -> None:
        if statements:
            await publish(client.link, statements)
            self._cluster.published += [(home, statement) for statement in statements]

    def _invited_by(self, subject: OwnerId) -> set[OwnerId]:
        """Return an owner, and all owners who were invited only through that owner, directly or indirectly."""
        fallen, inviters = {subject}, dict(self._cluster.inviters)
        # The founder may have been invited again, but does not depend on that invite.
        inviters.pop(self._cluster.leader, None)
        while more := {owner for owner, by in inviters.items() if by and by <= fallen} - fallen:
            fallen |= more
        return fallen


def _whose_invites_were_used(roster: Roster, owner: OwnerId) -> set[bytes]:
    """Return the ids of the inviters whose invites admitted an owner. An existing member uses up no further invite."""
    ledger = roster.ledger
    joins = (join for join in ledger.joins if join.body.subject == owner and join.digest in ledger.admissions)
    return {invite.signer for join in joins for invite in ledger.invites.get(join.signer, ())}


def _with(roster: Roster, statements: tuple[Signed, ...]) -> Roster:
    return Roster.evaluate(roster.network, (*roster.statements, *statements))


def _report_violation(what: str, stay: int, lost: int) -> None:
    if stay:
        violated(Invariant.REVOKED_OUT, f"{what}, and {stay} who should be out are in")
    violated(Invariant.OTHERS_STAY, f"{what}, and {lost} others are out as well")
