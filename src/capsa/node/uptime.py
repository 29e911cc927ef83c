"""Observe how long this node and the others are up and away at a stretch, and keep it in `state.db`."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.core.copies.holder_status import HolderStatus
from capsa.core.ids import NodeId
from capsa.core.peers.failure_detector import NodeState
from capsa.core.peers.uptime import Uptime, is_back_late
from capsa.node.context import Component, NodeContext
from capsa.node.peer_stack import PeerStack
from capsa.runtime import loop_time

_KEY: Final = "habits"
_SIZE_MAX: Final = 1024 * 1024
_LOOK_SECONDS_MAX: Final = 300.0
_LOOK_SECONDS_MIN: Final = 2.0
"""The shortest interval between uptime samples, because each sample writes to the disk."""
_SAMPLES_PER_REPAIR_DELAY: Final = 144
"""The number of uptime samples per `repair_after` period, within the limits on the sampling interval."""
_BRIEF_SAMPLES: Final = 4
_ALWAYS_ON_SAMPLES: Final = 2016
"""How many sampling intervals, normally a week, a node must usually stay online to count as always on."""


class _StoredUptimes(Struct, frozen=True, array_like=True):
    """The saved uptime statistics of all nodes, and the Unix time at which they were saved."""

    at: float = 0.0
    uptime: tuple[tuple[NodeId, Uptime], ...] = ()


class UptimeHistory(Component):
    """Learns how long each node usually stays online and offline, to predict which nodes will be available."""

    def __init__(self, context: NodeContext, peers: PeerStack) -> None:
        super().__init__(context)
        self._peers = peers
        self.every_s = min(
            _LOOK_SECONDS_MAX, max(_LOOK_SECONDS_MIN, self._timing.repair_after / _SAMPLES_PER_REPAIR_DELAY)
        )
        """The interval between uptime samples, in seconds."""
        self._brief_s = _BRIEF_SAMPLES * self.every_s
        self._of: dict[NodeId, Uptime] = {}
        self._looked_at = loop_time()
        self._clock_showed = self._clock.now()

    async def open(self) -> None:
        """Load the saved uptime statistics, and count the time since then as this node's downtime."""
        kept = await self._load_value(_KEY, _StoredUptimes, size_max=_SIZE_MAX) or _StoredUptimes()
        self._of = dict(kept.uptime)
        if kept.at:
            self._note(self._config.node, self._clock.now() - kept.at, up=False)

    async def observe(self) -> None:
        """Sample which nodes are online, and update and save the uptime statistics."""
        now, shown = loop_time(), self._clock.now()
        passed, by_clock = now - self._looked_at, shown - self._clock_showed
        self._looked_at, self._clock_showed = now, shown
        if passed > self._brief_s:
            # This computer was asleep, and its monotonic clock kept running, so this time counts as downtime.
            passed, by_clock = 0.0, max(passed, by_clock)
        if by_clock - passed > self._brief_s:
            self._note(self._config.node, by_clock - passed, up=False)
        self._note(self._config.node, passed, up=True)
        views = self._peers.members.table.view(now)
        # If no node answers, this node is probably offline itself, and learns nothing about the others.
        if any(view.state is NodeState.ALIVE for view in views):
            for view in views:
                if view.record is not None:
                    self._note(view.node, passed, up=view.state is NodeState.ALIVE)
        known = {self._config.node, *self._peers.members.others()}
        self._of = {node: uptime for node, uptime in self._of.items() if node in known}
        await self._save_value(_KEY, _StoredUptimes(shown, tuple(self._of.items())))

    def returning_too_late(self) -> set[NodeId]:
        """Return the offline storage peers that will probably return only after this node has gone offline too.

        Their blocks may need extra copies. Peers whose copies already count as lost are left out.
        """
        liveness = self._peers.liveness
        absences, me = self._peers.members.table.absences(), self._uptime(self._config.node)
        repair_after = self._timing.repair_after
        return {
            node
            for node, status in liveness.holders().items()
            if status is HolderStatus.OFFLINE
            and self._uptime(node).lasted(up=False) >= self._brief_s
            and is_back_late(me, self._uptime(node), replaced_in_s=repair_after - absences.get(node, 0.0))
        }

    def stays(self, node: NodeId) -> bool:
        """Whether a node usually stays online for long periods. A node with little history is assumed to."""
        return not self._uptime(node).leaves_within(_ALWAYS_ON_SAMPLES * self.every_s)

    def _uptime(self, node: NodeId) -> Uptime:
        return self._of.get(node, Uptime())

    def _note(self, node: NodeId, seconds: float, *, up: bool) -> None:
        self._of[node] = self._uptime(node).after(seconds, up=up, brief_s=self._brief_s)
