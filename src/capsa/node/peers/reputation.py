"""Remember which nodes lost blocks that they had confirmed, and what others say that this one lost."""

from __future__ import annotations

import asyncio
import logging
import math
from typing import Final

from msgspec import Struct

from capsa.core.encoding import decode, encode
from capsa.core.ids import NodeId
from capsa.core.messages import LIST_MAX, Missed
from capsa.core.peers.reputation import BROKEN_MAX, Reputation
from capsa.errors import CapsaError, FormatError
from capsa.node.peers.links import Links
from capsa.node.settings import NodeConfig
from capsa.node.state.tables import State
from capsa.runtime import Lane, Workers

_log = logging.getLogger(__name__)
_KEY: Final = "standings"
_SIZE_MAX: Final = 1024 * 1024
_IDLE_AUDITS: Final = 24
"""After how many times `Timing.confirm` a node is tried again that lost all it had: its disk may have been replaced."""
_TOLD_SECONDS: Final = 24 * 3600.0
"""For how long it is shown that others missed blocks here."""


class _Kept(Struct, frozen=True, array_like=True):
    """What is kept over a restart."""

    reputations: tuple[tuple[NodeId, Reputation], ...] = ()


class Reputations:
    """Audits by this node, of others; and by others, of this one."""

    def __init__(self, config: NodeConfig, *, state: State, workers: Workers) -> None:
        self._config = config
        self._state = state
        self._workers = workers
        self._of: dict[NodeId, Reputation] = {}
        self._idle_since: dict[NodeId, float] = {}
        """Since when nodes that are not trusted have held nothing."""
        self._told: dict[NodeId, tuple[float, int]] = {}

    async def open(self) -> None:
        """Recall what was found before a restart."""
        kept = await self._workers.run(Lane.DISK, self._state.value, _KEY)
        try:
            found = decode(_Kept, kept, size_max=_SIZE_MAX) if kept else _Kept()
        except FormatError:
            found = _Kept()
        self._of = dict(found.reputations)

    @property
    def distrusted(self) -> set[NodeId]:
        """Nodes whose copies do not count."""
        return {node for node, standing in self._of.items() if not standing.trusted}

    async def audited(self, node: NodeId, links: Links, *, missing: int) -> None:
        """Note that a node was asked for blocks that it had confirmed, and that so many were missing; tell it."""
        before = self._of.get(node, Reputation())
        after = before.audited(whole=not missing)
        if before.trusted and not after.trusted:
            _log.warning("node %s keeps losing blocks that it confirmed: its copies no longer count", node.hex()[:8])
        elif after.trusted and not before.trusted:
            _log.warning("node %s kept all its blocks: its copies count again", node.hex()[:8])
        if after != before:
            await self._keep(node, after)
        if missing:
            try:
                session = await links.session(node)
                await session.call(Missed(missing), timeout=self._config.timing.ask)
            except CapsaError:
                return  # it is too old to be told, or gone

    async def try_again(self, node: NodeId) -> None:
        """Trust a node that holds nothing, and so can prove nothing, until its next failure; seldom."""
        if node in self._of and not self._of[node].trusted:
            since = self._idle_since.setdefault(node, self._now())
            if self._now() - since >= _IDLE_AUDITS * self._config.timing.confirm:
                del self._idle_since[node]
                await self._keep(node, Reputation(BROKEN_MAX - 1))

    async def _keep(self, node: NodeId, standing: Reputation) -> None:
        self._of[node] = standing
        self._of = {node: standing for node, standing in self._of.items() if standing != Reputation()}
        await self._workers.run(Lane.DISK, self._state.set_value, _KEY, encode(_Kept(tuple(self._of.items()))))

    def told(self, node: NodeId, missing: int) -> None:
        """Note that another node misses blocks here."""
        if len(self._told) >= LIST_MAX and node not in self._told:
            return
        before, _ = self._told.get(node, (-math.inf, 0))
        if self._now() - before > _TOLD_SECONDS:  # a member may say so all the time
            _log.warning("node %s misses %d blocks that this node had confirmed", node.hex()[:8], missing)
        self._told[node] = (self._now(), missing)

    @property
    def missed(self) -> int:
        """The blocks that a single other node missed here lately, at most."""
        since = self._now() - _TOLD_SECONDS
        return max((missing for at, missing in self._told.values() if at > since), default=0)

    def _now(self) -> float:
        return asyncio.get_running_loop().time()
