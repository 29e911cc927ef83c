"""Find this node's blocks whose copies are in too few zones, as after a write while a zone was offline.

`capsa.node.copies.replicator` then adds a copy in each missing zone. The findings are derived from the receipts, and
are kept only in memory. In a network with a single zone, nothing is examined.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Final

from capsa.core.batches import batched
from capsa.core.copies.zones import ZoneRule
from capsa.core.ids import ClaimId
from capsa.node.blocks.placement import Placement
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.node.periodic import PeriodicWorker
from capsa.runtime import wait_at_most

_log = logging.getLogger(__name__)
_AT_ONCE: Final = 64
"""The number of claim parts examined in one job of the disk's thread. Puts can proceed between the jobs."""


class ZoneWatch(Component):
    """Tracks the claim parts with blocks that have all their copies, but in too few zones."""

    def __init__(self, context: NodeContext, peers: PeerStack, placement: Placement) -> None:
        super().__init__(context)
        self._copies = self._state.copies
        self._copies.on_changed = self._note_change
        self._liveness = peers.liveness
        self._placement = placement
        self._worker = PeriodicWorker(self._examine, pause=None, log=_log, failure="could not check the zones")
        self._examined_for: ZoneRule | None = None
        """The rule by which all claim parts were examined; None before that, and while there is only one zone."""
        self._changed: set[bytes] | None = None
        """The claim parts whose records have changed since they were examined; None while there is only one zone."""
        self._finished = asyncio.Event()
        self.parts = set[bytes]()
        """The digests of the claim parts that have blocks in too few zones."""
        self.on_found: Callable[[], None] = lambda: None

    async def run(self) -> None:
        """Examine the claim parts on request, until cancelled."""
        await self._worker.run()

    def refresh(self) -> bool:
        """Start examining whatever has changed, and return whether nothing has."""
        if self._rule() == self._examined_for and not self._changed:
            return True
        self._finished.clear()
        self._worker.wake()
        return False

    async def catch_up(self) -> bool:
        """Wait briefly for `parts` to be up to date, and return whether all claim parts have been examined."""
        if not self.refresh():
            await wait_at_most(self._timing.hedge, self._finished)
        return self._rule() == self._examined_for

    async def claims(self, digest: bytes) -> set[ClaimId]:
        """Return the claims of a claim part that have a block in too few zones."""
        rule = self._rule() if digest in self.parts else None
        return await self._on_disk(self._find_claims, rule, digest) if rule else set()

    def _rule(self) -> ZoneRule | None:
        rule = self._placement.zone_rule(self._config.node, self._liveness.holders())
        return None if rule.has_one_zone else rule

    def _note_change(self, digest: bytes) -> None:
        """Remember a claim part for the next examination. This runs in the disk's thread."""
        if (changed := self._changed) is not None:
            changed.add(digest)

    async def _examine(self) -> None:
        if (rule := self._rule()) is None:
            self._changed = None
            self.parts.clear()
        else:
            changed = self._changed = self._changed if self._changed is not None else set()
            if rule != self._examined_for:
                changed.update(await self._on_disk(self._copies.known_parts))
            for digests in batched(sorted(changed.copy()), _AT_ONCE):
                found = await self._on_disk(self._find_parts, rule, digests, changed)
                if not found <= self.parts:
                    self.on_found()
                self.parts.difference_update(digests)
                self.parts |= found
        self._examined_for = rule
        self._finished.set()

    def _find_parts(self, rule: ZoneRule, digests: Sequence[bytes], changed: set[bytes]) -> set[bytes]:
        """Return the given claim parts that have blocks in too few zones, and remove all of them from `changed`."""
        found = {digest for digest in digests if self._find_claims(rule, digest)}
        changed.difference_update(digests)
        return found

    def _find_claims(self, rule: ZoneRule, digest: bytes) -> set[ClaimId]:
        held = self._copies.held(digest)
        groups = [group for claim in self._copies.claims_of(digest) for group in claim.split()]
        blocks = {one: rule.in_too_few_zones(held, one) for one in {claim.redundancy for _, claim in groups}}
        return {claim.claim for bits, claim in groups if blocks[claim.redundancy] & bits}
