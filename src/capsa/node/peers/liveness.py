"""Track which other nodes are present or away, and how copies on them count; remembered over restarts."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from capsa.core.copies.cutoff import VANISHED_MIN, Vanished, cut_off_seconds, find_vanished
from capsa.core.copies.holder_status import HolderStatus, status_of_holder
from capsa.core.ids import NodeId
from capsa.core.members.named_nodes import AwayLine
from capsa.core.peers.failure_detector import NodeState
from capsa.node.context import Component, NodeContext
from capsa.node.members.membership import Members
from capsa.node.peers.reputation import Reputations
from capsa.node.state.tables import Seen
from capsa.runtime import loop_time

_NEVER: Final = Seen(0.0, 0.0)


class Liveness(Component):
    """Classifies other nodes as online, offline or lost, by how long they have not answered."""

    def __init__(self, context: NodeContext, members: Members, reputations: Reputations) -> None:
        super().__init__(context)
        self._members = members
        self._reputations = reputations
        self._kept: dict[NodeId, Seen] = {}

    async def open(self) -> None:
        """Load which nodes were away when this one ended; they count as away until they answer."""
        self._kept = await self._on_disk(self._state.presence)
        now, since = loop_time(), self._clock.now()
        absences = {node: seen.absent_s for node, seen in self._kept.items() if seen.absent_s}
        heard_at = {node: now - max(0.0, since - seen.at) for node, seen in self._kept.items() if seen.at}
        self._members.table.recall(absences, heard_at)

    async def keep(self, *, every_s: float = 0.0) -> None:
        """Save each node's length of absence if it changed, and its last-seen time if that moved by over `every_s`."""
        now, absences = self._clock.now(), self._members.table.absences()
        changed = {}
        for view in self._members.table.view(loop_time()):
            kept = self._kept.get(view.node, _NEVER)
            seen = Seen(absences.get(view.node, 0.0), 0.0 if view.seen_age_s is None else now - view.seen_age_s)
            if seen.absent_s != kept.absent_s or seen.at > kept.at + every_s:
                changed[view.node] = seen
        if changed:
            await self._on_disk(self._state.keep_presence, changed)
            self._kept |= changed

    def newly_heard(self) -> set[NodeId]:
        """Return the nodes that have answered, but for which no last-seen time has been saved yet."""
        views = self._members.table.view(loop_time())
        return {view.node for view in views if view.seen_age_s is not None and not self._kept.get(view.node, _NEVER).at}

    def holders(self) -> dict[NodeId, HolderStatus]:
        """Return each other node's status, which decides whether its copies count.

        After a restart, a node keeps its earlier status until it has been probed.
        """
        absences, roster = self._members.table.absences(), self._members.roster
        distrusted = self._reputations.distrusted
        statuses: dict[NodeId, HolderStatus] = {}
        for view in self._members.table.view(loop_time()):
            if view.node in distrusted:
                statuses[view.node] = HolderStatus.LOST
                continue
            absent_s = absences.get(view.node, 0.0)
            statuses[view.node] = status_of_holder(
                member=roster.owner_of(view.node) is not None,
                alive=view.state is NodeState.ALIVE or not (view.known or absent_s),
                absent_s=absent_s,
                repair_after_s=self._timing.repair_after,
                announced=self._members.away_until(view.node) > 0,
            )
        return statuses

    def present(self) -> list[NodeId]:
        """Return the other nodes whose copies count, and that answer."""
        return [node for node, status in self.holders().items() if status is HolderStatus.PRESENT]

    def seen_within(self, seconds: float) -> set[NodeId]:
        """Return the trusted nodes that are online, or have been offline for at most the given time."""
        absences, distrusted = self._members.table.absences(), self._reputations.distrusted
        return {node for node in self._members.others() if node not in distrusted and absences.get(node, 0) <= seconds}

    def vanished(self) -> Vanished:
        """Return how many nodes went offline together, if their number suggests that this node is the one cut off."""
        assumed_s = cut_off_seconds(self._timing.repair_after)
        return find_vanished(self._members.views(), least=VANISHED_MIN, assumed_s=assumed_s)

    def away(self, nodes: Iterable[NodeId]) -> list[AwayLine]:
        """Return the names of these nodes, and how long they have been silent; the longest first."""
        views = {view.node: view for view in self._members.table.view(loop_time())}
        ages = {node: view.seen_age_s for node in nodes if (view := views.get(node)) is not None}
        lines = [
            AwayLine(node, self._name_of(node), -1.0 if age is None else age, until=self._members.away_until(node))
            for node, age in ages.items()
        ]
        return sorted(lines, key=lambda line: (-line.seconds, line.node))

    def _name_of(self, node: NodeId) -> str:
        """Return a node's own name, or else its owner's."""
        record = self._members.record(node)
        return (record.name if record else "") or self._members.roster.device_name(node)
