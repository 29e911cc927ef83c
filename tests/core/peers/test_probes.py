"""Probing in large networks: many tables that talk to each other, on virtual time (`tests.core.crowd`)."""

from __future__ import annotations

import pytest

from capsa.core.ids import NodeId
from capsa.core.peers.failure_detector import NodeState
from capsa.core.peers.rumours import RUMOURS_MAX, Rumour
from tests.core.crowd import TICK, Crowd

SIZE = 40
OTHERS = SIZE - 1


def crowd_of(size: int = SIZE, *, owners: int = 8, seed: int = 1) -> Crowd:
    """A network whose nodes have all said that they are there."""
    crowd = Crowd(size, owners=owners, seed=seed)
    crowd.run(30)
    crowd.forget_counts()
    return crowd


def accuse(crowd: Crowd, liars: list[NodeId], victim: NodeId) -> None:
    """Have liars say to all others that a node is gone, in whatever incarnation it is."""
    for liar in liars:
        for other in set(crowd.nodes) - {liar, victim}:
            for incarnation in range(1, 8):
                crowd.tables[other].take([Rumour(victim, incarnation, liar)], crowd.now)


@pytest.mark.gate
def test_a_quiet_network_costs_each_node_one_probe_a_second_and_no_rumour() -> None:
    crowd = crowd_of()
    crowd.run(60)
    assert crowd.changes == []
    assert crowd.rumours == 0
    assert sum(crowd.messages.values()) <= SIZE * (60 + 1) * 2  # probes and answers


@pytest.mark.gate
def test_all_learn_of_a_death_and_of_a_return() -> None:
    crowd = crowd_of()
    dead = crowd.nodes[7]
    crowd.down.add(dead)
    crowd.run(30)
    assert crowd.states(dead) == {NodeState.GONE: OTHERS}
    assert crowd.judged(NodeState.SUSPECT) == {dead}
    crowd.down.clear()
    crowd.run(10)
    assert crowd.states(dead) == {NodeState.ALIVE: OTHERS}


@pytest.mark.full
@pytest.mark.parametrize("seed", range(3))
def test_nobody_is_taken_for_gone_while_a_third_of_the_probes_is_lost(seed: int) -> None:
    crowd = crowd_of(seed=seed)
    crowd.loss = 0.3
    dead = crowd.nodes[7]
    crowd.run(60)
    assert not crowd.judged(NodeState.GONE)
    crowd.down.add(dead)
    crowd.run(60)
    assert crowd.states(dead) == {NodeState.GONE: OTHERS}
    assert crowd.judged(NodeState.GONE) == {dead}


@pytest.mark.gate
def test_a_node_that_hangs_doubts_itself_and_accuses_nobody() -> None:
    """It gets no answers, as if it were too slow to read them."""
    crowd = crowd_of()
    slow = crowd.nodes[7]
    crowd.cut = lambda one, other: other == slow
    crowd.run(60)
    assert {judge for _, judge, node, state in crowd.changes if node != slow and state is not NodeState.ALIVE} <= {slow}
    crowd.cut = lambda one, other: False
    crowd.run(40)  # it trusts itself more with each answer
    assert crowd.states(slow) == {NodeState.ALIVE: OTHERS}
    assert {view.state for view in crowd.tables[slow].view(crowd.now)} == {NodeState.ALIVE}


@pytest.mark.gate
def test_one_owners_nodes_make_nobody_believe_that_another_is_gone() -> None:
    crowd = crowd_of()
    victim = crowd.nodes[7]
    liars = [node for node in crowd.nodes if crowd.owner[node] == crowd.owner[crowd.nodes[0]]]
    for _ in range(20):
        accuse(crowd, liars, victim)
        crowd.run(3)
    assert crowd.changes == []


@pytest.mark.gate
def test_who_is_slandered_by_many_objects_in_time() -> None:
    crowd = crowd_of()
    victim = crowd.nodes[7]
    accuse(crowd, crowd.nodes[:3], victim)
    crowd.run(30)
    assert not crowd.judged(NodeState.GONE)
    assert crowd.states(victim) == {NodeState.ALIVE: OTHERS}


@pytest.mark.gate
def test_nobody_is_gone_on_the_word_of_others_alone() -> None:
    """What the suspect says for itself gets lost on its way."""
    crowd = crowd_of()
    me, victim = crowd.nodes[0], crowd.nodes[7]
    table, others = crowd.tables[me], crowd.nodes[1:4]
    [incarnation] = {view.record.incarnation for view in table.view(crowd.now) if view.record is not None}
    table.take([Rumour(victim, incarnation, liar) for liar in others], crowd.now)
    judged: set[NodeState] = set()
    for _ in range(60):
        crowd.now += TICK
        step = table.tick(crowd.now, others)
        judged |= {event.state for event in step.events if event.node == victim}
        for node in step.pings:
            table.heard(node, crowd.now)
    assert NodeState.SUSPECT in judged
    assert NodeState.GONE not in judged


@pytest.mark.gate
def test_a_liar_cannot_say_that_the_dead_are_there() -> None:
    """It has their old words only, since it cannot sign new ones."""
    crowd = crowd_of()
    dead = crowd.nodes[7]
    old = [Rumour(dead, incarnation, dead) for incarnation in (0, 1)]
    crowd.down.add(dead)
    crowd.run(30)
    for other in crowd.nodes:
        crowd.tables[other].take(old, crowd.now)
    crowd.run(10)
    assert crowd.states(dead) == {NodeState.GONE: OTHERS}


@pytest.mark.full
def test_both_halves_of_a_network_find_each_other_again() -> None:
    crowd = crowd_of()
    half = set(crowd.nodes[: SIZE // 2])
    crowd.cut = lambda one, other: (one in half) is not (other in half)
    crowd.run(60)
    assert crowd.states(crowd.nodes[0]) == {NodeState.ALIVE: SIZE // 2 - 1, NodeState.GONE: SIZE // 2}
    crowd.cut = lambda one, other: False
    crowd.run(20)
    for node in crowd.nodes:
        assert crowd.states(node) == {NodeState.ALIVE: OTHERS}


@pytest.mark.full
def test_a_node_whose_network_cable_was_pulled_sees_all_at_once_when_it_is_back() -> None:
    crowd = crowd_of()
    alone = crowd.nodes[7]
    crowd.cut = lambda one, other: alone in (one, other)
    crowd.run(20)
    views = crowd.tables[alone].view(crowd.now)
    assert {view.state for view in views} == {NodeState.GONE}
    crowd.cut = lambda one, other: False
    crowd.run(12)
    assert {view.state for view in crowd.tables[alone].view(crowd.now)} == {NodeState.ALIVE}
    assert crowd.states(alone) == {NodeState.ALIVE: OTHERS}


@pytest.mark.full
def test_a_few_nodes_that_are_cut_off_together_find_each_other() -> None:
    """As in a house without a line: they see each other there, and all others later."""
    crowd = crowd_of(60)
    house = crowd.nodes[:3]
    crowd.cut = lambda one, other: (one in house) is not (other in house)
    crowd.run(45)
    for node in house:
        view = crowd.tables[node].view(crowd.now)
        assert {one.node for one in view if one.state is NodeState.ALIVE} == set(house) - {node}
        assert {one.state for one in view if one.node not in house} == {NodeState.GONE}
    crowd.cut = lambda one, other: False
    crowd.run(40)
    for node in crowd.nodes:
        assert crowd.states(node) == {NodeState.ALIVE: 59}


@pytest.mark.gate
def test_a_clock_that_stands_still_changes_nothing() -> None:
    crowd = crowd_of()
    table = crowd.tables[crowd.nodes[0]]
    first = table.tick(crowd.now + TICK)
    again = [table.tick(crowd.now + TICK) for _ in range(100)]
    assert len(first.pings) <= 1
    assert all((step.pings, step.events, step.asks) == ([], [], []) for step in again)


@pytest.mark.full
def test_who_slept_blames_nobody() -> None:
    crowd = crowd_of()
    crowd.down.add(crowd.nodes[0])
    crowd.run(70)
    crowd.down.clear()
    crowd.forget_counts()
    crowd.run(60)
    assert {node for _, judge, node, _ in crowd.changes if judge == crowd.nodes[0]} == set()


@pytest.mark.full
def test_a_node_that_flaps_for_a_week_is_known_to_be_there_each_time() -> None:
    crowd = crowd_of(3)
    fickle, *others = crowd.nodes
    for _ in range(7 * 24 * 60):
        crowd.down = {fickle}
        crowd.run(20)
        crowd.down = set()
        crowd.run(40)
        assert crowd.states(fickle) == {NodeState.ALIVE: 2}
        assert {judged for _, judge, judged, _ in crowd.changes if judge != fickle} == {fickle}
        crowd.forget_counts()
    assert not any(crowd.tables[one].absent() or crowd.tables[one].absences() for one in others)


@pytest.mark.full
def test_a_node_that_comes_and_goes_each_minute_leaves_nothing_behind() -> None:
    """No rumour of its absences goes round afterwards, and nobody else was doubted."""
    crowd = crowd_of()
    fickle = crowd.nodes[7]
    for _ in range(20):
        crowd.down ^= {fickle}
        crowd.run(60)
    crowd.down.clear()
    crowd.run(60)
    assert crowd.judged(NodeState.GONE) <= {fickle}
    crowd.forget_counts()
    crowd.run(30)
    assert crowd.rumours == 0
    assert crowd.states(fickle) == {NodeState.ALIVE: OTHERS}


@pytest.mark.full
def test_a_message_has_few_rumours_however_many_are_gone() -> None:
    crowd = crowd_of()
    crowd.down = set(crowd.nodes[: SIZE // 2])
    for _ in range(60):
        crowd.tick()
        for node in crowd.nodes[SIZE // 2 :]:
            assert len(crowd.tables[node].rumours(crowd.nodes[0])) <= RUMOURS_MAX


def test_most_probes_go_to_nodes_that_are_connected() -> None:
    crowd = Crowd(60)
    me, connected = crowd.nodes[0], crowd.nodes[1:9]
    probed: list[NodeId] = []
    for _ in range(2 * 320):
        crowd.now += TICK
        step = crowd.tables[me].tick(crowd.now, connected)
        for node in step.pings:
            crowd.tables[me].heard(node, crowd.now)
        probed += step.pings
    others = [node for node in probed if node not in connected]
    assert len(probed) > 300
    assert 5 <= len(others) <= 10
    assert min(probed.count(node) for node in connected) > 30
