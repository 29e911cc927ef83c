"""What is said of the addresses of other nodes."""

from __future__ import annotations

from capsa.core.control.status import ProbedAddress, ProbedNode
from capsa.core.health.diagnosis.findings import Level
from capsa.core.health.diagnosis.routes import SHOWN_MAX, check_routes

OPEN, SHUT = (
    ProbedAddress("tcp://a:1"),
    ProbedAddress("wss://b:2/capsa", "Cannot connect to wss://b:2/capsa: Connection refused."),
)
DIRECT, RELAYED, NOWHERE = "tcp://192.0.2.1:50000", "relay://a/b", ""


def member(remote: str, *addresses: ProbedAddress, name: str = "Ben") -> ProbedNode:
    return ProbedNode(bytes(32), name, remote, addresses)


def test_one_finding_for_all_is_enough_if_all_is_well() -> None:
    [finding] = check_routes([member(DIRECT, OPEN), member("ws://192.0.2.2:50000"), member(DIRECT)])
    told = "All addresses of 3 other nodes work. Connected by tcp (2), ws (1)."
    assert (finding.level, finding.message) == (Level.OK, told)
    assert check_routes([]) == []


def test_each_member_with_trouble_is_described() -> None:
    told = {
        member(DIRECT, OPEN, SHUT): f"Ben answers at tcp://a:1. {SHUT.problem}",
        member(DIRECT, SHUT): f"Ben is connected, but this node could not connect to it. {SHUT.problem}",
        member(RELAYED, SHUT): f"Ben is connected through another member. {SHUT.problem}",
        member(RELAYED): "Ben is connected through another member: it advertises no address.",
        member(NOWHERE): "Ben cannot be reached: it advertises no address.",
        member(NOWHERE, SHUT): f"Ben cannot be reached. {SHUT.problem}",
        member(NOWHERE, OPEN): "Ben answers at tcp://a:1.",
        member(NOWHERE, name=""): "aaaaaaaaaaaa cannot be reached: it advertises no address.",
    }
    findings = check_routes([*told, member(DIRECT, OPEN)])
    assert [finding.message for finding in findings] == [
        *told.values(),
        "All addresses of 1 other node work. Connected by tcp (1).",
    ]
    assert {finding.level for finding in findings[:-1]} == {Level.NOTE}


def test_programs_get_all_of_it_however_many_there_are() -> None:
    findings = check_routes([member(NOWHERE, SHUT)] * (SHOWN_MAX + 2) + [member(DIRECT, OPEN)])
    assert len(findings) == SHOWN_MAX + 2
    assert findings[SHOWN_MAX].message == "2 more nodes have addresses that do not work from here."
    nodes = [node for finding in findings for node in finding.details["nodes"]]  # type: ignore[attr-defined]
    assert len(nodes) == SHOWN_MAX + 3
    assert nodes[0]["connected"] is None
    assert nodes[0]["roads"] == [{"address": SHUT.address, "works": False, "problem": SHUT.problem}]
    assert nodes[-1]["roads"] == [{"address": OPEN.address, "works": True, "problem": None}]
