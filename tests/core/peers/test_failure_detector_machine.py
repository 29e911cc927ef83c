"""The membership table against notes of what was heard when: in any order of events, both say the same of everybody."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from itertools import product

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from capsa.core.ids import NodeId
from capsa.core.members.statements import NodeRecord
from capsa.core.peers.failure_detector import FailureDetector, NodeState, Settings
from tests.variants import some

ME = NodeId(b"m" * 32)
NODES = [NodeId(name * 32) for name in (b"a", b"b", b"c")]
SETTINGS = Settings(absent_after_s=100.0)
NEVER = float("-inf")

nodes = st.sampled_from([*NODES, ME])


@dataclass
class Noted:
    """What is remembered of a node."""

    known_at: float
    heard_at: float = NEVER
    lost: bool = False
    incarnation: int | None = None
    pinged_at: float = NEVER

    def state(self, now: float) -> NodeState:
        """Silence decides, and before that whether there is a session at all."""
        silence = now - max(self.known_at, self.heard_at)
        if silence >= SETTINGS.gone_after_s:
            return NodeState.GONE
        connected = self.heard_at > NEVER and not self.lost
        return NodeState.ALIVE if connected and silence < SETTINGS.suspect_after_s else NodeState.SUSPECT


class MembershipMachine(RuleBasedStateMachine):
    """Tells a table what happens, and notes it."""

    @initialize()
    def begin(self) -> None:
        self.now = 1_000.0
        self.table = FailureDetector(ME, SETTINGS)
        self.noted: dict[NodeId, Noted] = {}
        self.absences: dict[NodeId, float] = {}
        self.told: dict[NodeId, NodeState] = {}
        """What the events add up to."""
        self.ticked_at: float | None = None

    @rule(seconds=st.sampled_from([0.5, 1.0, 2.5, 7.0, 20.0, 61.0]))
    def let_time_pass(self, seconds: float) -> None:
        self.now += seconds

    @rule(node=nodes, incarnation=st.integers(1, 3))
    def learn(self, node: NodeId, incarnation: int) -> None:
        self.table.learn(node, NodeRecord(ME, (), 1, 1, "", False, incarnation, ""), self.now)
        if node != ME:
            noted = self.noted.setdefault(node, Noted(self.now))
            noted.incarnation = max(incarnation, noted.incarnation or 0)

    @rule(node=nodes)
    def hear(self, node: NodeId) -> None:
        self.table.heard(node, self.now)
        if node != ME:
            noted = self.noted.setdefault(node, Noted(self.now))
            noted.heard_at, noted.lost = self.now, False
            self.absences.pop(node, None)

    @rule(node=nodes)
    def lose(self, node: NodeId) -> None:
        self.table.lost(node, self.now)
        if node in self.noted:
            noted = self.noted[node]
            if noted.state(self.now) is NodeState.ALIVE:
                noted.pinged_at = NEVER  # it is asked at the next tick
            noted.lost = True

    @rule(node=nodes)
    def forget(self, node: NodeId) -> None:
        self.table.forget(node)
        for notes in (self.noted, self.absences, self.told):
            notes.pop(node, None)

    @rule()
    def restart(self) -> None:
        """Absences alone are kept."""
        self.table = FailureDetector(ME, SETTINGS, self.table.absences())
        self.noted, self.told, self.ticked_at = {}, {}, None

    @rule()
    def tick(self) -> None:
        step = self.table.tick(self.now)
        for event in step.events:
            assert self.told.get(event.node, NodeState.SUSPECT) is not event.state, "an event is a change"
            self.told[event.node] = event.state
        states = {node: noted.state(self.now) for node, noted in self.noted.items()}
        assert {node: self.told.get(node, NodeState.SUSPECT) for node in states} == states
        self.check_pings(step.pings, states)
        gap = self.now - self.ticked_at if self.ticked_at is not None else 0.0
        self.ticked_at = self.now
        if NodeState.ALIVE in states.values() and gap <= SETTINGS.tick_gap_max_s:
            for node, state in states.items():
                if state is not NodeState.ALIVE and gap:
                    self.absences[node] = self.absences.get(node, 0.0) + gap

    def check_pings(self, pings: list[NodeId], states: dict[NodeId, NodeState]) -> None:
        """Who is there is left alone; who is silent is asked, and asked again, even when it is gone."""
        assert len(set(pings)) == len(pings)
        for node, noted in self.noted.items():
            if node in pings:
                assert states[node] is not NodeState.ALIVE or self.now - noted.heard_at >= SETTINGS.ping_after_s
                noted.pinged_at = self.now
            elif states[node] is not NodeState.ALIVE:
                patience = SETTINGS.ping_gone_every_s if states[node] is NodeState.GONE else SETTINGS.ping_after_s
                assert self.now - noted.pinged_at < patience

    @invariant()
    def both_say_the_same(self) -> None:
        views = {view.node: view for view in self.table.view(self.now)}
        assert views.keys() == self.noted.keys()
        for node, noted in self.noted.items():
            view = views[node]
            assert view.state is noted.state(self.now)
            assert view.seen_age_s == (None if noted.heard_at == NEVER else self.now - noted.heard_at)
            assert (view.record.incarnation if view.record else None) == noted.incarnation
        assert self.table.absences() == self.absences
        assert self.table.absent() == {node for node, absence in self.absences.items() if absence > 100.0}


SHORT: list[Callable[[MembershipMachine], None]] = [
    lambda machine: machine.learn(NODES[0], 1),
    lambda machine: machine.hear(NODES[0]),
    lambda machine: machine.hear(NODES[1]),
    lambda machine: machine.lose(NODES[0]),
    lambda machine: machine.forget(NODES[0]),
    lambda machine: machine.tick(),
    lambda machine: machine.let_time_pass(2.5),
    lambda machine: machine.let_time_pass(7.0),
    lambda machine: machine.let_time_pass(20.0),
]


def try_all(length: int) -> None:
    """Each sequence of so many events, and a tick."""
    for events in product(SHORT, repeat=length):
        machine = MembershipMachine()
        machine.begin()
        for event in (*events, MembershipMachine.tick):
            event(machine)
            machine.both_say_the_same()


@pytest.mark.full
def test_the_table_and_the_notes_agree_after_all_short_sequences() -> None:
    try_all(4)


@pytest.mark.gate
def test_the_table_and_the_notes_agree() -> None:
    search(examples=some(100), steps=40)


@pytest.mark.long
def test_the_table_and_the_notes_agree_for_long() -> None:
    try_all(5)
    search(examples=3_000, steps=60)


def search(examples: int, steps: int) -> None:
    """Let hypothesis look for events after which they differ."""
    run_state_machine_as_test(MembershipMachine, settings=settings(max_examples=examples, stateful_step_count=steps))
