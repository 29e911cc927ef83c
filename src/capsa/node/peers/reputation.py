"""Remember which nodes lost blocks that they had confirmed, and what others say that this one lost."""

from __future__ import annotations

import logging
import math
from typing import Final

from msgspec import Struct

from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX, Missed
from capsa.core.peers.reputation import FAILED_AUDITS_MAX, Reputation
from capsa.errors import CapsaError
from capsa.node.context import Component, NodeContext
from capsa.node.peers.links import Links
from capsa.runtime import loop_time
from capsa.suppression import suppress_and_log

_log = logging.getLogger(__name__)
_KEY: Final = "standings"
_SIZE_MAX: Final = 1024 * 1024
_IDLE_AUDITS: Final = 24
"""The audit intervals after which a distrusted node without blocks is tried again, as its disk may be new."""
_REPORT_SECONDS: Final = 24 * 3600.0
"""How long a peer's report that this node lost blocks is shown, unless the owner runs `capsa repair`."""
_AUDIT_SECONDS: Final = 600.0
"""The longest expected time between a peer's request for proofs and its report of the blocks that were missing."""


class _Kept(Struct, frozen=True, array_like=True):
    """The saved reputations of other nodes."""

    reputations: tuple[tuple[NodeId, Reputation], ...] = ()


class Reputations(Component):
    """Tracks which peers are distrusted for failing audits, and peers' reports that this node has failed theirs."""

    def __init__(self, context: NodeContext) -> None:
        super().__init__(context)
        self._of: dict[NodeId, Reputation] = {}
        self._idle_since: dict[NodeId, float] = {}
        """The loop time since which each distrusted node has held no blocks. After a while, it gets another chance."""
        self._reports: dict[NodeId, tuple[float, int]] = {}
        self._withheld: dict[NodeId, tuple[float, int]] = {}
        """For each peer, the loop time at which this node last withheld proofs from it, and how many recently."""

    async def open(self) -> None:
        """Load the saved reputations."""
        kept = await self._load_value(_KEY, _Kept, size_max=_SIZE_MAX) or _Kept()
        self._of = dict(kept.reputations)

    @property
    def distrusted(self) -> set[NodeId]:
        """The nodes whose copies no longer count, because they have repeatedly failed audits."""
        return {node for node, reputation in self._of.items() if not reputation.trusted}

    async def audited(self, node: NodeId, links: Links, *, missing: int) -> None:
        """Update a node's reputation after an audit, and notify it of any loss. `missing` counts the lost blocks."""
        before = self._of.get(node, Reputation())
        after = before.audited(whole=not missing)
        if before.trusted and not after.trusted:
            _log.warning("node %s keeps losing blocks that it confirmed: its copies no longer count", node.hex()[:8])
        elif after.trusted and not before.trusted:
            _log.warning("node %s kept all its blocks: its copies count again", node.hex()[:8])
        if after != before:
            await self._keep(node, after)
        if missing:
            with suppress_and_log(CapsaError, reason="The loss is recorded here even if its holder is not told."):
                await links.ask(node, Missed(missing))

    async def try_again(self, node: NodeId) -> None:
        """Put a distrusted node on probation after a long wait, because it holds no blocks to prove itself with."""
        if node in self._of and not self._of[node].trusted:
            since = self._idle_since.setdefault(node, loop_time())
            if loop_time() - since >= _IDLE_AUDITS * self._timing.confirm:
                del self._idle_since[node]
                await self._keep(node, Reputation(FAILED_AUDITS_MAX - 1))

    async def _keep(self, node: NodeId, reputation: Reputation) -> None:
        self._of[node] = reputation
        self._of = {node: reputation for node, reputation in self._of.items() if reputation != Reputation()}
        await self._save_value(_KEY, _Kept(tuple(self._of.items())))

    def note_withheld(self, node: NodeId, blocks: int) -> None:
        """Record that this node gave a peer no proofs for some blocks that it has, since it may soon delete them."""
        self._withheld[node] = (loop_time(), self._count_withheld(node) + blocks)

    def _count_withheld(self, node: NodeId) -> int:
        at, blocks = self._withheld.get(node, (-math.inf, 0))
        return blocks if loop_time() - at < _AUDIT_SECONDS else 0

    def reported(self, node: NodeId, missing: int) -> None:
        """Record a peer's report that this node has lost `missing` of that peer's blocks.

        The report is ignored if this node has just withheld the proofs of at least as many blocks from that peer,
        because the peer takes those blocks for lost.
        """
        if missing <= self._count_withheld(node):
            return
        if len(self._reports) >= LIST_MAX and node not in self._reports:
            return
        before, _ = self._reports.get(node, (-math.inf, 0))
        # Repeated reports are not logged, so that a member cannot flood the log.
        if loop_time() - before > _REPORT_SECONDS:
            _log.warning("node %s misses %d blocks that this node had confirmed", node.hex()[:8], missing)
        self._reports[node] = (loop_time(), missing)

    def forget_reports(self) -> None:
        """Clear the peers' reports of blocks that this node has lost."""
        self._reports.clear()

    @property
    def missed(self) -> int:
        """The largest number of blocks that any one peer has recently reported as lost by this node."""
        since = loop_time() - _REPORT_SECONDS
        return max((missing for at, missing in self._reports.values() if at > since), default=0)
