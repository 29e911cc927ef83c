"""A node among others, judged by tables."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.diagnosis.network import (
    Answer,
    Peer,
    check_answers,
    check_copies_of_home,
    check_damage,
    check_failure,
    check_flooding,
    check_follower,
    check_holders,
    check_keys_elsewhere,
    check_membership,
    check_own_addresses,
    check_peers,
    check_port,
    check_vanished,
)

OK, NOTE, WARNING, ERROR = Level


def own(*outcomes: str, reachable: str = "unknown") -> Finding:
    answers = [Answer("this node", f"tcp://a{number}:1", outcome) for number, outcome in enumerate(outcomes)]
    return check_own_addresses(answers, listening=True, reachable=reachable)


def peers(*states: str, heard: bool = True) -> list[Peer]:
    return [Peer(f"node {number}", state, heard) for number, state in enumerate(states)]


@pytest.mark.parametrize(
    ("finding", "level", "says"),
    [
        (check_port("tcp://a:1", problem=""), OK, "tcp://a:1"),
        (check_port("tcp://a:1", problem="Address already in use"), ERROR, "already in use"),
        (check_own_addresses([], listening=False, reachable="no"), NOTE, "does not listen"),
        (check_own_addresses([], listening=True, reachable="no"), NOTE, "no address"),
        (own("expected"), NOTE, "no other node has connected"),
        (own("silent", "expected"), NOTE, "no other node has connected"),
        (own("expected", reachable="no"), NOTE, "members tried to connect to it, and could not."),
        (own("expected", reachable="yes"), OK, "have connected"),
        (own("silent", reachable="yes"), OK, "have connected"),
        (own("silent", "silent"), WARNING, "tcp://a0:1, tcp://a1:1"),
        (own("expected", "other", reachable="yes"), ERROR, "tcp://a1:1, but another program answers"),
        (check_membership(admitted=True, refusal="x"), OK, "member"),
        (check_membership(admitted=True, refusal="", shut_out=True), ERROR, "probably revoked"),
        (check_membership(admitted=True, refusal="", left=True), WARNING, "has left the network."),
        (check_membership(admitted=False, refusal=""), WARNING, "accepted this computer yet."),
        (check_membership(admitted=False, refusal="Used up."), WARNING, "(Used up)."),
        (
            *check_vanished(6, 8),
            NOTE,
            "6 of 8 other nodes went offline at once, or this computer has lost its connection.",
        ),
        (*check_flooding(["Ben"]), WARNING, "statements come from Ben: nobody"),
        (
            *check_follower(leads=True, members=3, follower=False),
            NOTE,
            "nobody can take over if you become unavailable. Name a member",
        ),
        (check_failure(""), OK, "can be stored"),
        (check_failure("The disk failed."), ERROR, "The disk failed."),
        (check_damage(0), OK, "No damaged"),
        (check_damage(1), ERROR, "Data on this computer's disk is damaged (1 block)."),
    ],
)
def test_findings(finding: Finding, level: Level, says: str) -> None:
    assert finding.level is level
    assert says in finding.message
    assert finding.message.endswith(".")
    assert bool(finding.remedy) == (level in (WARNING, ERROR) or "answers at its own" in finding.message)


@pytest.mark.parametrize(
    ("known", "owners", "levels", "says"),
    [
        ([], 1, [WARNING], "this disk only"),
        (peers("alive", "alive"), 3, [OK], "2 other nodes answer"),
        (peers("alive"), 3, [OK, WARNING], "2 copies"),
        (peers("alive", "alive"), 2, [OK, NOTE], "one person holds several"),
        (peers("alive", "gone", "suspect"), 4, [NOTE], "1 of 3 other nodes answer; no answer from: node 1, node 2."),
        ([*peers("alive"), *peers("suspect", heard=False)], 3, [NOTE], "never seen: node 0"),
        (peers("gone", "gone"), 3, [ERROR], "No other node answers; 2 are known."),
        ([*peers("gone"), Peer("Ben", "gone", heard=True, resting=True)], 3, [NOTE], "No other node answers"),
    ],
)
def test_peers(known: Sequence[Peer], owners: int, levels: list[Level], says: str) -> None:
    findings = check_peers(known, copies=2, owners=owners)
    assert [finding.level for finding in findings] == levels
    assert says in " ".join(finding.message for finding in findings)
    assert all(finding.remedy for finding in findings if finding.level is not OK)


def test_only_who_is_somebody_else_is_told_of() -> None:
    answers = [Answer("Ben", f"tcp://b:{number}", outcome) for number, outcome in enumerate(("expected", "silent"))]
    assert check_answers(answers) == []
    [finding] = check_answers([*answers, Answer("Cat", "tcp://c:1", "other")])
    assert finding.level is WARNING
    assert "tcp://c:1, the address of Cat" in finding.message


def test_losses_on_other_nodes_and_on_this_one_are_told_apart() -> None:
    assert check_holders([], missed=0) == []
    theirs, ours = check_holders(["Eve"], missed=2)
    assert "Copies on Eve do not count" in theirs.message
    assert "2 blocks that were stored here" in ours.message


@pytest.mark.parametrize(
    ("duplicate", "forks", "alarms", "found"),
    [
        (False, 0, 0, []),
        (True, 0, 0, [("duplicate", ERROR)]),
        (False, 1, 0, [("catalogs", WARNING)]),
        (True, 2, 3, [("duplicate", ERROR), ("catalogs", WARNING), ("invites", WARNING)]),
    ],
)
def test_keys_that_are_elsewhere(duplicate: bool, forks: int, alarms: int, found: list[tuple[str, Level]]) -> None:
    findings = check_keys_elsewhere(duplicate=duplicate, forks=forks, alarms=alarms)
    assert [(finding.name, finding.level) for finding in findings] == found
    assert all(finding.remedy for finding in findings)


@pytest.mark.parametrize(
    ("joining", "joined", "says"),
    [(False, 0, []), (True, 0, ["next backup"]), (False, 10**9, ["have been merged"]), (False, 10**9 - 10**7, [])],
)
def test_another_copy_of_this_home_is_told_of_for_a_month(joining: bool, joined: int, says: list[str]) -> None:
    findings = check_copies_of_home(joining=joining, joined=joined, now=10**9 + 60)
    assert [finding.level for finding in findings] == [NOTE if joining else OK] * len(says)
    assert all(words in finding.message for words, finding in zip(says, findings, strict=True))


def test_nobody_is_reminded_to_name_who_follows_without_need() -> None:
    assert not check_follower(leads=True, members=2, follower=False)  # nobody could confirm it
    assert not check_follower(leads=True, members=3, follower=True)
    assert not check_follower(leads=False, members=3, follower=False)
    assert not check_flooding([])
