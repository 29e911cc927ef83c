"""FailureDetector by silence: every row is what was heard when, and what follows."""

from __future__ import annotations

import pytest

from capsa.core.ids import NodeId
from capsa.core.members.statements import NodeRecord
from capsa.core.peers.failure_detector import FailureDetector, NodeState, Settings, StateChanged

ME, A, B = (NodeId(name * 32) for name in (b"m", b"a", b"b"))
OWNER = b"o" * 32
HOUR = 3600.0


def record(incarnation: int = 1) -> NodeRecord:
    return NodeRecord(OWNER, (), 10**9, 10**9, "", False, incarnation, "")


def states(table: FailureDetector, now: float) -> dict[NodeId, NodeState]:
    return {view.node: view.state for view in table.view(now)}


def run(table: FailureDetector, start: float, end: float, step: float = 1.0, hearing: tuple[NodeId, ...] = ()) -> None:
    """Tick from `start` to `end`, while `hearing` these nodes."""
    for tick in range(int(start / step), int(end / step) + 1):
        for node in hearing:
            table.heard(node, tick * step)
        table.tick(tick * step)


@pytest.mark.parametrize(
    ("silence", "state", "pinged"),
    [
        (0.0, NodeState.ALIVE, False),
        (1.9, NodeState.ALIVE, False),
        (2.0, NodeState.ALIVE, True),
        (5.9, NodeState.ALIVE, True),
        (6.0, NodeState.SUSPECT, True),
        (14.9, NodeState.SUSPECT, True),
        (15.0, NodeState.GONE, True),
    ],
)
def test_silence_decides(silence: float, state: NodeState, pinged: bool) -> None:
    table = FailureDetector(ME)
    table.heard(A, 100.0)
    table.tick(100.0)
    step = table.tick(100.0 + silence)
    assert states(table, 100.0 + silence) == {A: state}
    assert (step.pings == [A]) is pinged
    assert step.events == ([] if state is NodeState.ALIVE else [StateChanged(A, state)])


def test_a_learnt_node_is_suspect_and_tried_at_once_until_it_is_heard() -> None:
    table = FailureDetector(ME)
    table.learn(A, record(), 10.0)
    assert states(table, 10.0) == {A: NodeState.SUSPECT}
    assert table.tick(10.0).pings == [A]
    table.heard(A, 10.5)
    step = table.tick(10.5)
    assert (step.pings, step.events) == ([], [StateChanged(A, NodeState.ALIVE)])


def test_a_learnt_node_that_never_answers_is_gone() -> None:
    table = FailureDetector(ME)
    table.learn(A, record(), 0.0)
    assert table.tick(15.0).events == [StateChanged(A, NodeState.GONE)]
    (view,) = table.view(15.0)
    assert view.seen_age_s is None and view.owner == OWNER


def test_pings_repeat_at_their_interval_and_more_rarely_to_the_gone() -> None:
    table = FailureDetector(ME)
    table.heard(A, 0.0)
    pinged = [now for now in range(60) if table.tick(float(now)).pings]
    assert pinged == [2, 4, 6, 8, 10, 12, 14, 24, 34, 44, 54]


def test_a_lost_session_is_suspect_at_once_and_pinged_again() -> None:
    table = FailureDetector(ME)
    table.heard(A, 0.0)
    table.tick(0.0)
    table.lost(A, 0.5)
    assert states(table, 0.5) == {A: NodeState.SUSPECT}
    step = table.tick(0.5)
    assert (step.pings, step.events) == ([A], [StateChanged(A, NodeState.SUSPECT)])
    table.heard(A, 0.7)
    assert table.tick(0.7).events == [StateChanged(A, NodeState.ALIVE)]
    table.lost(B, 0.7)
    assert B not in states(table, 0.7)


def test_a_node_that_has_stopped_is_gone_at_once_but_tried_often_in_case_it_restarts() -> None:
    table = FailureDetector(ME)
    table.heard(A, 0.0)
    table.stopped(A, 0.0)
    assert states(table, 0.0) == {A: NodeState.GONE}
    assert [now for now in range(30) if table.tick(now).pings] == [0, 2, 4, 6, 8, 10, 12, 14, 24]
    table.heard(A, 30.0)
    table.lost(A, 30.0)
    assert states(table, 30.0) == {A: NodeState.SUSPECT}


def test_losing_the_session_of_a_node_that_is_gone_changes_nothing() -> None:
    table = FailureDetector(ME)
    table.heard(A, 0.0)
    table.tick(20.0)
    table.lost(A, 20.0)
    assert table.tick(20.5).events == []
    assert states(table, 20.5) == {A: NodeState.GONE}


def test_what_is_over_by_the_next_tick_is_not_told() -> None:
    """Whoever is told that a node is gone ends the session with it, which may be the one it came back by."""
    table = FailureDetector(ME)
    table.heard(A, 0.0)
    table.tick(0.0)
    table.lost(A, 20.0)
    table.heard(A, 20.0)
    assert table.tick(20.0).events == []


def test_a_gone_node_comes_back() -> None:
    table = FailureDetector(ME)
    table.heard(A, 0.0)
    table.tick(20.0)
    table.heard(A, 21.0)
    assert table.tick(21.0).events == [StateChanged(A, NodeState.ALIVE)]


def test_a_newer_record_of_a_gone_node_makes_it_worth_a_try() -> None:
    table = FailureDetector(ME)
    table.learn(A, record(1), 0.0)
    assert table.tick(20.0).pings == [A]
    table.learn(A, record(1), 21.0)
    assert table.tick(21.0).pings == []
    table.learn(A, record(2), 22.0)
    assert table.tick(22.0).pings == [A]


def test_an_older_record_changes_nothing() -> None:
    table = FailureDetector(ME)
    for incarnation in (2, 1):
        table.learn(A, record(incarnation), 0.0)
    (view,) = table.view(0.0)
    assert view.record == record(2)


def test_who_was_not_asked_yet_is_not_gone_however_many_others_are_asked_first() -> None:
    table, nodes = FailureDetector(ME), [NodeId(bytes([number]) * 32) for number in range(60)]
    for node in nodes:
        table.learn(node, record(), 0.0)
    asked = table.tick(60.0).pings
    assert 0 < len(asked) < len(nodes)
    for node in asked:
        table.missed(node)
    assert {node for node, state in states(table, 60.0).items() if state is NodeState.GONE} == set(asked)


def test_it_never_lists_itself() -> None:
    table = FailureDetector(ME)
    table.learn(ME, record(), 0.0)
    table.heard(ME, 0.0)
    assert table.view(0.0) == [] and table.tick(30.0).pings == []


def test_a_view_tells_ages() -> None:
    table = FailureDetector(ME)
    table.heard(B, 1.0)
    table.learn(A, record(), 2.0)
    table.heard(A, 3.0)
    first, second = table.view(4.5)
    assert (first.node, first.owner, first.seen_age_s, first.record) == (A, OWNER, 1.5, record())
    assert (second.node, second.owner, second.seen_age_s, second.record) == (B, None, 3.5, None)


SETTINGS = Settings(absent_after_s=HOUR)


def test_absence_counts_while_another_member_is_reached() -> None:
    table = FailureDetector(ME, SETTINGS)
    table.heard(A, 0.0)
    run(table, 0, HOUR, hearing=(B,))
    assert table.absent() == set()
    run(table, HOUR + 1, HOUR + 10, hearing=(B,))
    assert table.absent() == {A}
    table.heard(A, HOUR + 11)
    assert table.absent() == set() and table.absences() == {}


def test_absence_does_not_count_while_nobody_is_reached() -> None:
    table = FailureDetector(ME, SETTINGS)
    table.heard(A, 0.0)
    table.heard(B, 0.0)
    run(table, 0, 3 * HOUR)
    assert table.absences() == {}


def test_absence_does_not_count_while_we_slept() -> None:
    table = FailureDetector(ME, SETTINGS)
    table.heard(A, 0.0)
    run(table, 0, 60, hearing=(B,))
    before = table.absences()[A]
    run(table, 20 * HOUR, 20 * HOUR + 10, hearing=(B,))
    assert table.absences()[A] == before + 10


def test_absence_is_kept_across_a_restart() -> None:
    table = FailureDetector(ME, SETTINGS)
    table.heard(A, 0.0)
    run(table, 0, HOUR - 100, hearing=(B,))
    again = FailureDetector(ME, SETTINGS, table.absences())
    again.learn(A, record(), 5.0)
    assert again.absent() == set()
    run(again, 5, 200, hearing=(B,))
    assert again.absent() == {A}


def test_whoever_is_no_member_is_forgotten() -> None:
    table = FailureDetector(ME, SETTINGS, {A: 2 * HOUR})
    table.heard(B, 0.0)
    assert table.absent() == {A}
    for node in (A, B, B):
        table.forget(node)
    assert table.absent() == set() and table.view(0.0) == []


def test_nothing_happens_at_the_ticks_before_the_next_deadline() -> None:
    table, deadline, idle = FailureDetector(ME), 0.0, 0
    table.heard(A, 0.0)
    table.heard(B, 0.0)
    for now in (tick / 2 for tick in range(200)):
        result = table.tick(now)
        if now < deadline:
            idle += 1
            assert (result.pings, result.events) == ([], [])
        else:
            deadline = table.next_deadline(now)
        if A in result.pings and now < 50:
            table.heard(A, now)
    assert idle > 100
    assert set(states(table, 100.0).values()) == {NodeState.GONE}
