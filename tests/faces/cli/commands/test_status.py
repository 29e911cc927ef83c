"""`peers` and `status`, as people read them."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import cast

import pytest
from msgspec.structs import replace

from capsa.api.health.status import StatusReport, status_of
from capsa.api.health.verdict import Health
from capsa.api.home.folder import Home
from capsa.api.home.node_status import ask_peers
from capsa.api.results import KeysState, peer_of
from capsa.client.link import HomeLink
from capsa.core.control.status import (
    MISPLACED,
    AwayLine,
    CareReply,
    NamedNode,
    PeerLine,
    Peers,
    PeersReply,
    SlowedOwner,
    StatusReply,
)
from capsa.core.health.status import judge_health
from capsa.core.ids import format_id
from capsa.faces.cli.commands.peers import peer_lines
from capsa.faces.cli.commands.status import status_lines
from capsa.faces.cli.drawing.cells import cells
from tests.faces.cli.inprocess import Capsa

NODE = bytes(range(32))
ANN = PeerLine(NODE, NODE, "Ann", "", "alive", (), 0, 0, 0.0)
OTHER = NODE[:-1] + b"?"
BEN = PeerLine(OTHER, NODE, "Ben", "attic", "alive", ("tcp://192.168.1.17:4747",), 10**9, 10**12, 42.0)
CLEO = PeerLine(
    OTHER, NODE, "東京\nCleo", "", "gone", tuple(f"tcp://[2001:db8::{n}]:4747" for n in range(1, 5)), 5, 999, -1.0
)
PEERS = """\
Ann (here)    alive    seen now       keeps nothing for others
  aaaqeayeauda  does not listen
Ben           alive    seen 42 s ago  1.0 GB of 1.0 TB free
  aaaqeayeauda  zone attic  tcp://192.168.1.17:4747
東京\\x0aCleo  gone     never seen     5 B of 999 B free
  aaaqeayeauda  tcp://[2001:db8::1]:4747, tcp://[2001:db8::2]:4747 and 2 more
"""
FINE = StatusReply(True, 1, 1000, 2, 0, 0, 0, "yes", ("tcp://0.0.0.0:4747",), 0, True)
CARED = CareReply(0, 0, "", 100, 1_767_225_600, 1_767_312_000, 0)
STATUS = """\
ok
  node       aaaqeayeaudaocajbifqydiob4ibceqtcqkrmfyydenbwha5dypq
  stored     1 block, 1.0 kB
  copies     complete
  bin        empty
  checked    all, done 2026-01-02T00:00:00Z
  peers      2 alive, 0 suspect, 0 gone
  reachable  yes, from outside
  keys       locked
  listens    tcp://0.0.0.0:4747
"""
OPEN, LOCKED = KeysState(passphrase=False, unlocked=True), KeysState(passphrase=True, unlocked=False)
NOW = 1_767_400_000.5


def lines_of(reply: StatusReply, care: CareReply, keys: KeysState, width: int) -> list[str]:
    status = status_of(reply, Home(Path("home"), NODE, NODE, NODE, "Ann"), NOW)
    files = Health("empty", "", 0, 0, 0, 0, 0, 0, None, (), 0, 0)
    return status_lines(StatusReport(status, files, keys, care, reply.away), width)


def lines_of_peers(lines: list[PeerLine], here: bytes, width: int) -> list[str]:
    return peer_lines([peer_of(line, NOW) for line in lines], format_id(here), NOW, width)


def test_a_node_takes_two_lines() -> None:
    assert lines_of_peers([ANN, BEN, CLEO], NODE, 80) == PEERS.splitlines()


def test_a_home_that_never_ran_is_not_taken_for_the_first_node() -> None:
    assert "(here)" not in "".join(lines_of_peers([BEN, CLEO], NODE, 80))


def test_the_space_of_a_node_is_told_whole_or_not_at_all() -> None:
    assert lines_of_peers([BEN], BEN.node, 50)[0] == "Ben (here)  alive    seen 42 s ago"
    assert lines_of_peers([BEN], BEN.node, 59)[0] == "Ben (here)  alive    seen 42 s ago  1.0 GB of 1.0 TB free"


async def test_this_node_comes_first_and_the_others_by_name() -> None:
    dora, anna = replace(BEN, name="dora"), replace(BEN, name="Anna")

    class Link:
        async def ask(self, message: Peers, answer: type[PeersReply]) -> PeersReply:
            return PeersReply((BEN, dora, CLEO, anna))

    assert [*await ask_peers(cast(HomeLink, Link()))] == [BEN, anna, dora, CLEO]


@pytest.mark.parametrize("width", [20, 33, 40, 80, 200])
def test_no_line_is_wider_than_the_terminal(width: int) -> None:
    long = replace(BEN, name="n" * 300, addresses=("tcp://" + "a" * 300, "tcp://b:1"), zone="z" * 300)
    for lines in (
        lines_of_peers([ANN, long, CLEO], NODE, width),
        lines_of(replace(FINE, alive=0, gone=3), CARED, OPEN, width),
    ):
        assert max(map(cells, lines)) <= width


def test_a_status_that_is_fine() -> None:
    assert lines_of(FINE, CARED, LOCKED, 80) == STATUS.splitlines()


def test_a_status_names_whose_capsa_is_too_old() -> None:
    older = tuple(NamedNode(NODE, NODE, name) for name in ("Ben", "東京\nCleo", "", "Dora", "Eve"))
    lines = lines_of(replace(FINE, outdated=older), CARED, LOCKED, 200)
    assert lines[:-1] == lines_of(FINE, CARED, LOCKED, 200)
    assert lines[-1] == (
        "  waits for  Ben (aaaqeayeauda), 東京\\x0aCleo (aaaqeayeauda), - (aaaqeayeauda) and 2 more to run a current"
        " capsa; until then no newer formats are used"
    )


def test_a_status_names_the_holders_that_are_offline() -> None:
    away = (AwayLine(BEN.node, "Ben", 7200.0, 12),)
    lines = lines_of(replace(FINE, away=away, underreplicated=2), CARED, LOCKED, 200)
    copies = "some are missing ('capsa verify' names the files); 1 node with copies is offline for 2 h (Ben)"
    assert f"  copies     {copies}" in lines


def test_a_status_tells_of_missing_copies_that_are_made() -> None:
    told = replace(FINE, repair_size=3_000_000_000, repair_seconds=7200, distrusted=(NamedNode(NODE, NODE, "Ben"),))
    lines = lines_of(told, CARED, LOCKED, 100)
    assert "  repair     making missing copies: 3.0 GB to send, about 2 h 0 min left" in lines
    assert "  distrusts  Ben (aaaqeayeauda)" in lines


def test_a_status_names_who_floods_this_node_and_what_to_do() -> None:
    told = replace(FINE, slowed=(SlowedOwner(NODE, "Ben\n", ("requests",)), SlowedOwner(NODE, "", ("heads",))))
    [line] = [line for line in lines_of(told, CARED, LOCKED, 200) if "slowed" in line]
    names = "Ben\\x0a, aaaqeayeauda"
    assert line == f"  slowed     {names}: asks too much of this computer; 'capsa revoke NAME' ends a membership"


@dataclass(frozen=True)
class Amiss:
    changes: dict[str, object]
    health: str
    reason: str


@pytest.mark.parametrize(
    "amiss",
    [
        Amiss({"underreplicated": 1}, "degraded", "some data lacks copies"),
        Amiss({"full": True}, "degraded", "the disk is full: nothing new is stored on it"),
        Amiss(
            {"failure": "The disk failed."},
            "degraded",
            "the disk failed, so nothing new is stored: check it, restart the node",
        ),
        Amiss(
            {"distrusted": (NamedNode(NODE, NODE, "Ben"),)},
            "degraded",
            "copies on 1 node do not count, because blocks keep getting lost there",
        ),
        Amiss(
            {"slowed": (SlowedOwner(NODE, "Ben", ("requests",)),)},
            "degraded",
            "1 member asks too much of this computer (see 'capsa doctor')",
        ),
        Amiss({"missed": 1}, "degraded", "another node misses 1 block that was stored here: check the disk"),
        Amiss({"missed": 2}, "degraded", "another node misses 2 blocks that were stored here: check the disk"),
        Amiss({"damaged": 1}, "degraded", "data on this disk is damaged (1 block)"),
        Amiss({"suspect": 1}, "degraded", "1 other node does not answer"),
        Amiss({"suspect": 1, "gone": 1}, "degraded", "2 other nodes do not answer"),
        Amiss(
            {"gone": 7, "vanished": 6},
            "degraded",
            "6 of 9 other nodes went off at once, or this computer is cut off",
        ),
        Amiss({"admitted": False}, "degraded", "not admitted to the network yet"),
        Amiss({"alive": 0}, "alone", "no other node answers: new files are stored on this computer only"),
    ],
)
def test_what_is_amiss_is_told_in_words(amiss: Amiss) -> None:
    health, reasons = judge_health(replace(FINE, **amiss.changes))
    assert (health, reasons) == (amiss.health, [amiss.reason])
    assert lines_of(replace(FINE, **amiss.changes), CARED, OPEN, 80)[0] == f"{amiss.health}: {amiss.reason}"


@pytest.mark.parametrize(("alive", "health"), [(2, "degraded"), (0, "alone")])
def test_problems_that_the_node_does_not_know_come_last(alive: int, health: str) -> None:
    reply = replace(FINE, alive=alive)
    assert judge_health(reply, ["overdue"]) == (health, [*judge_health(reply)[1], "overdue"])


@pytest.mark.parametrize(
    ("changes", "line"),
    [
        ({"scrub_since": 0, "scrub_percent": 0}, "  checked    nothing yet"),
        ({"scrub_percent": 40}, "  checked    40 % since 2026-01-01T00:00:00Z"),
        ({"scrub_damaged": 2}, "  checked    all, done 2026-01-02T00:00:00Z, 2 blocks damaged"),
        ({"binned": 1, "binned_size": 999}, "  bin        1 block, 999 B"),
        (
            {"binned": 1, "binned_size": 999, "hindrance": "it rains"},
            "  bin        1 block, 999 B; nothing is deleted now, because it rains",
        ),
        ({"hindrance": "it rains"}, "  bin        empty"),
    ],
)
def test_how_the_store_is_cared_for(changes: dict[str, object], line: str) -> None:
    assert line in lines_of(FINE, replace(CARED, **changes), OPEN, 80)


@pytest.mark.gate
def test_a_home_whose_node_does_not_run_keeps_no_folders(alone: Capsa, tmp_path: Path) -> None:
    reason = "no node runs, so 1 folder is not kept"
    assert reason not in alone("status")[1][-1]["reasons"]
    (alone.home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{tmp_path}"\n')
    assert reason in alone("status")[1][-1]["reasons"]


def test_copies_are_not_called_complete_without_the_store():
    lines = lines_of(replace(FINE, failure=f"The home's store {MISPLACED}."), CARED, OPEN, 200)
    assert "  copies     not known until the node is restarted" in lines
