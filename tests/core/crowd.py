"""Many membership tables that talk to each other on a clock of ticks, without sockets: as `FailureDetector` says."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable

from capsa.core.ids import NodeId, OwnerId
from capsa.core.members.statements import NodeRecord
from capsa.core.peers.failure_detector import FailureDetector, NodeState, Settings
from capsa.core.peers.rumours import Rumour

TICK = 0.5


class Crowd:
    """`size` nodes of `owners` owners that all know each other. Messages arrive within the tick, or are lost."""

    def __init__(self, size: int, *, owners: int = 8, seed: int = 1, settings: Settings | None = None) -> None:
        self.random = random.Random(seed)
        self.nodes = [NodeId(self.random.randbytes(32)) for _ in range(size)]
        self.owner = {node: OwnerId(bytes([number % owners]) * 32) for number, node in enumerate(self.nodes)}
        self.tables = {node: FailureDetector(node, settings, seed=self.random.randbytes(8)) for node in self.nodes}
        self.now = 1_000.0
        self.down: set[NodeId] = set()
        self.loss = 0.0
        """The part of the probes that is lost, each with its answer."""
        self.cut: Callable[[NodeId, NodeId], bool] = lambda one, other: False
        self.messages: Counter[NodeId] = Counter()
        self.rumours = 0
        self.changes: list[tuple[float, NodeId, NodeId, NodeState]] = []
        """When a node judged another one anew: time, judge, judged, state."""
        for node, table in self.tables.items():
            for other in self.nodes:
                table.learn(other, self.record(other), self.now)
            for other in self.nodes:
                if other != node:
                    table.heard(other, self.now)
                    table.allow_probing(other)

    def record(self, node: NodeId, incarnation: int = 1) -> NodeRecord:
        return NodeRecord(self.owner[node], ("tcp://192.0.2.1:1",), 1, 1, "", False, incarnation, "")

    def arrives(self, one: NodeId, other: NodeId) -> bool:
        self.messages[one] += 1
        return not (self.cut(one, other) or {one, other} & self.down)

    def say(self, one: NodeId, other: NodeId) -> bool:
        """Send a ping or an answer; whether it arrives."""
        rumours: tuple[Rumour, ...] = self.tables[one].rumours(other)
        self.rumours += len(rumours)
        if not self.arrives(one, other):
            return False
        self.tables[other].heard(one, self.now)
        self.tables[other].allow_probing(one)
        self.tables[other].take(rumours, self.now)
        return True

    def ping(self, one: NodeId, other: NodeId) -> bool:
        if self.random.random() >= self.loss and self.say(one, other) and self.say(other, one):
            return True
        self.tables[one].missed(other)
        return False

    def tick(self) -> None:
        self.now += TICK
        for node in self.nodes:
            if node in self.down:
                continue
            step = self.tables[node].tick(self.now)
            self.changes += [(self.now, node, event.node, event.state) for event in step.events]
            for other in step.pings:
                self.ping(node, other)
            for ask in step.asks:
                for helper in ask.through:
                    if self.arrives(node, helper):
                        reached = self.ping(helper, ask.target)
                        if self.arrives(helper, node):
                            self.tables[node].heard(helper, self.now)
                            self.tables[node].helped(ask.target, reached=reached)

    def run(self, seconds: float) -> None:
        for _ in range(int(seconds / TICK)):
            self.tick()

    def judged(self, state: NodeState) -> set[NodeId]:
        """Whom anybody judged so, since the counts were forgotten."""
        return {node for _, _, node, judged in self.changes if judged is state}

    def forget_counts(self) -> None:
        self.messages.clear()
        self.changes.clear()
        self.rumours = 0

    def states(self, of: NodeId) -> Counter[NodeState]:
        """How the others that are up judge a node."""
        judges = [node for node in self.nodes if node != of and node not in self.down]
        views = ((view.node, view.state) for node in judges for view in self.tables[node].view(self.now))
        return Counter(state for node, state in views if node == of)
