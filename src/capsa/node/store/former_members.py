"""Stop keeping the data of former members after a grace period, and refuse new blocks for them.

The rules are in `capsa.core.store.former_members`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

from capsa.core.ids import ClaimId, OwnerId
from capsa.core.members.roster import Roster
from capsa.core.store.collection import Allowance
from capsa.core.store.former_members import FormerMember, FormerMembers, judge
from capsa.errors import NotMemberError
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.runtime import loop_time

_log = logging.getLogger(__name__)
_KEY: Final = "former members"
_SIZE_MAX: Final = 16 * 1024 * 1024


class FormerMemberClaims(Component):
    """Expires the claims of former members after a grace period, and refuses new blocks for those claims."""

    def __init__(self, context: NodeContext, members: Members) -> None:
        super().__init__(context)
        self._segments = self._storage.segments
        self._members = members
        self._known: tuple[FormerMember, ...] | None = None
        self._counted_until = loop_time()
        self._judged: Roster | None = None
        self._outsiders = frozenset[OwnerId]()

    async def check(self, claim: ClaimId) -> None:
        """Raise `NotMemberError` if this is the claim of an owner who is no longer a member."""
        if await self._find_outsiders() and self._outsiders.intersection(await self._segments.claimants(claim)):
            raise NotMemberError("The owner of this claim is no longer a member of the network.")

    async def _find_outsiders(self) -> frozenset[OwnerId]:
        """Return the non-members who have claims here. The result is cached until the membership changes."""
        roster = self._members.roster
        if roster is not self._judged:
            owners = await self._segments.claimants()
            self._outsiders = frozenset(o for o in owners if o != self._config.owner and not roster.is_member(o))
            self._judged = roster
        return self._outsiders

    async def look(self, allow: Callable[[float], Allowance]) -> None:
        """End the claims of former members whose grace period is over, and revive those of members who have rejoined.

        `allow` returns how far the clock can be trusted at a given time.
        """
        if not self._members.admitted:
            # A node that is not admitted does not know who the members are.
            return
        known, passed = await self._recall(), loop_time()
        # The cached result is discarded, because claims may have ended without any change of the membership.
        self._judged = None
        outsiders, now = await self._find_outsiders(), self._clock.now()
        after = judge(
            known,
            outsiders,
            now=now,
            confirmed=allow(now) is Allowance.ALL,
            passed_s=passed - self._counted_until,
            kept_s=self._timing.former,
        )
        self._counted_until = passed
        for owner in {one.owner for one in known if one.ended} - {one.owner for one in after}:
            await self._segments.revive_claims(OwnerId(owner))
        if after != known:
            await self._save_value(_KEY, FormerMembers(after))
            self._known = after
        ended_before = {one.owner for one in known if one.ended}
        for one in after:
            if one.ended:
                if one.owner not in ended_before:
                    name = self._members.name_of(OwnerId(one.owner))
                    _log.info(
                        "%s left the network too long ago: the data that this node holds for them is moved to the bin",
                        name,
                    )
                await self._segments.end_claims(OwnerId(one.owner))

    async def _recall(self) -> tuple[FormerMember, ...]:
        if self._known is None:
            kept = await self._load_value(_KEY, FormerMembers, size_max=_SIZE_MAX)
            # If the saved value is damaged, the grace periods start again.
            self._known = kept.owners if kept else ()
        return self._known
