"""End the claims of former members, by `capsa.core.store.former_members`; refuse new blocks for them."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from capsa.core.encoding import decode, encode
from capsa.core.ids import ClaimId, OwnerId
from capsa.core.members.roster import Roster
from capsa.core.store.collection import Allowance
from capsa.core.store.former_members import FormerMember, FormerMembers, judge
from capsa.errors import FormatError, NotMemberError
from capsa.node.members.membership import Members
from capsa.node.settings import NodeConfig
from capsa.node.storage import Storage
from capsa.runtime import Clock, Lane, Workers

_log = logging.getLogger(__name__)
_KEY: Final = "former members"
_SIZE_MAX: Final = 16 * 1024 * 1024


class FormerMemberClaims:
    """What this node keeps for owners who were members once."""

    def __init__(
        self, config: NodeConfig, *, storage: Storage, members: Members, workers: Workers, clock: Clock
    ) -> None:
        self._config = config
        self._segments = storage.segments
        self._state = storage.state
        self._members = members
        self._workers = workers
        self._clock = clock
        self._known: tuple[FormerMember, ...] | None = None
        self._counted_until = asyncio.get_running_loop().time()
        self._judged: Roster | None = None
        self._outsiders = frozenset[OwnerId]()

    async def check(self, claim: ClaimId) -> None:
        """Raise `NotMemberError` if this is the claim of an owner who is no longer a member."""
        if await self._find_outsiders() and self._outsiders.intersection(await self._segments.claimants(claim)):
            raise NotMemberError("The owner of this claim is no longer a member of the network.")

    async def _find_outsiders(self) -> frozenset[OwnerId]:
        """Return who has claims here and is no member. Only members get new ones, so statements alone change this."""
        roster = self._members.roster
        if roster is not self._judged:
            owners = await self._segments.claimants()
            self._outsiders = frozenset(o for o in owners if o != self._config.owner and not roster.is_member(o))
            self._judged = roster
        return self._outsiders

    async def look(self, allow: Callable[[float], Allowance]) -> None:
        """End what is due, and let count again what came back; `allow` says what the clock permits at a time."""
        if not self._members.admitted:
            return  # it does not know who is
        known, passed = await self._recall(), asyncio.get_running_loop().time()
        self._judged = None  # claims may have gone meanwhile
        outsiders, now = await self._find_outsiders(), self._clock.now()
        after = judge(
            known,
            outsiders,
            now=now,
            confirmed=allow(now) is Allowance.ALL,
            passed_s=passed - self._counted_until,
            kept_s=self._config.timing.former,
        )
        self._counted_until = passed
        for owner in {one.owner for one in known if one.ended} - {one.owner for one in after}:
            await self._segments.revive_claims(OwnerId(owner))
        if after != known:
            await self._workers.run(Lane.DISK, self._state.set_value, _KEY, encode(FormerMembers(after)))
            self._known = after
        ended_before = {one.owner for one in known if one.ended}
        for one in after:
            if one.ended:
                if one.owner not in ended_before:
                    name = self._members.roster.name_of(OwnerId(one.owner)) or one.owner.hex()[:8]
                    _log.info("%s was no member for too long: what this node keeps for them goes to the bin", name)
                await self._segments.end_claims(OwnerId(one.owner))

    async def _recall(self) -> tuple[FormerMember, ...]:
        if self._known is None:
            kept = await self._workers.run(Lane.DISK, self._state.value, _KEY)
            try:
                self._known = decode(FormerMembers, kept, size_max=_SIZE_MAX).owners if kept else ()
            except FormatError:  # then the time counts anew
                self._known = ()
        return self._known
