"""`peers` and `status`, as people read them."""

from __future__ import annotations

from pathlib import Path
from typing import cast

import pytest
from msgspec.structs import replace

from capsa import create_home
from capsa.api.health.assessment import Assessment
from capsa.api.health.status import StatusReport, status_of
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_status import ask_peers
from capsa.api.results import KeysState, peer_of
from capsa.client.link import ControlClient
from capsa.core.control.status import (
    MISPLACED,
    MaintenanceStatusReply,
    PeerLine,
    Peers,
    PeersReply,
    SlowedOwner,
    StatusReply,
)
from capsa.core.copies.grades import Grade, GradeSummary
from capsa.core.health.files import FileFacts
from capsa.core.health.status import HealthFacts, judge
from capsa.core.ids import format_id
from capsa.core.members.named_nodes import AwayLine, NamedNode
from capsa.core.text.times import moment, show_moment
from capsa.frontends.cli.commands.peers import peer_lines
from capsa.frontends.cli.commands.status import status_lines
from capsa.frontends.cli.demo.processes import NodeProcess
from capsa.frontends.cli.drawing.cells import cells
from tests.frontends.cli.inprocess import Capsa, run_well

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
CARED = MaintenanceStatusReply(0, 0, "", 100, 1_767_225_600, 1_767_312_000, 0)
STATUS = f"""\
ok: Your files are safe on other computers.
  node       aaaqeayeaudaocajbifqydiob4ibceqtcqkrmfyydenbwha5dypq
  stored     1 block, 1.0 kB
  copies     complete
  bin        empty
  checked    all, done {show_moment(CARED.scrub_finished)}
  peers      2 alive, 0 suspect, 0 gone
  reachable  yes
  keys       locked
  listens    tcp://0.0.0.0:4747
"""
OPEN, LOCKED = KeysState(passphrase=False, unlocked=True), KeysState(passphrase=True, unlocked=False)
NOW = 1_767_400_000.5


def lines_of(
    reply: StatusReply, care: MaintenanceStatusReply, keys: KeysState, width: int, worst=Grade.SAFE
) -> list[str]:
    facts = FileFacts(reply, GradeSummary(worst, entries=1000), NODE)
    assessment = Assessment(judge(HealthFacts(facts), moment(NOW)), facts)
    status = status_of(assessment, DataDirectory(Path("home"), NODE, NODE, NODE, "Ann"), NOW)
    return status_lines(StatusReport(status, keys, care, reply.away, assessment.health_status.notices), width)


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
        async def ask(self, message: Peers) -> PeersReply:
            return PeersReply((BEN, dora, CLEO, anna))

    assert [*await ask_peers(cast(ControlClient, Link()))] == [BEN, anna, dora, CLEO]


@pytest.mark.parametrize("width", [20, 33, 40, 80, 200])
def test_no_line_is_wider_than_the_terminal(width: int) -> None:
    long = replace(BEN, name="n" * 300, addresses=("tcp://" + "a" * 300, "tcp://b:1"), zone="z" * 300)
    assert max(map(cells, lines_of_peers([ANN, long, CLEO], NODE, width))) <= width
    for line in lines_of(replace(FINE, alive=0, gone=3), CARED, OPEN, width):
        # A command or a word is never broken.
        assert cells(line) <= width or line.lstrip().startswith("'capsa ") or len(line[13:].split()) == 1


def test_a_status_that_is_fine() -> None:
    assert lines_of(FINE, CARED, LOCKED, 80) == STATUS.splitlines()


def test_a_status_names_whose_capsa_is_too_old() -> None:
    older = tuple(NamedNode(NODE, NODE, name) for name in ("Ben", "東京\nCleo", "", "Dora", "Eve"))
    lines = lines_of(replace(FINE, outdated=older), CARED, LOCKED, 200)
    assert lines[0].startswith(
        "degraded: The computers Ben, Dora, Eve, aaaqeayeauda and 東京\\x0aCleo count as offline"
    )
    assert lines[-1] == (
        "  too old    Ben (aaaqeayeauda), 東京\\x0aCleo (aaaqeayeauda), - (aaaqeayeauda) and 2 more:"
        " capsa must be upgraded there"
    )


def test_a_status_names_the_holders_that_are_offline() -> None:
    away = (AwayLine(BEN.node, "Ben", 7200.0, 12),)
    lines = lines_of(replace(FINE, away=away, underreplicated=2), CARED, LOCKED, 200, Grade.SHORT)
    copies = "some are missing ('capsa verify' names the files); 1 node with copies is offline for 2 h (Ben)"
    assert f"  copies     {copies}" in lines


def test_claims_that_nothing_needs_do_not_contradict_a_safe_status() -> None:
    assert "  copies     complete" in lines_of(replace(FINE, underreplicated=2), CARED, LOCKED, 200)


def test_a_status_tells_of_missing_copies_that_are_made() -> None:
    told = replace(FINE, repair_size=3_000_000_000, repair_seconds=7200, distrusted=(NamedNode(NODE, NODE, "Ben"),))
    lines = lines_of(told, CARED, LOCKED, 100)
    assert "  repair     making missing copies: 3.0 GB to send, about 2 h 0 min left" in lines
    assert "  distrusts  Ben (aaaqeayeauda)" in lines


def test_a_status_names_who_floods_this_node_and_what_to_do() -> None:
    told = replace(FINE, slowed=(SlowedOwner(NODE, "Ben\n", ("requests",)), SlowedOwner(NODE, "", ("heads",))))
    [line] = [line for line in lines_of(told, CARED, LOCKED, 200) if "slowed " in line]
    names = "Ben\\x0a, aaaqeayeauda"
    assert line == f"  slowed     {names}: rate-limited for sending too many requests; see 'capsa doctor'"


def test_the_health_status_comes_first_and_then_what_to_do() -> None:
    assert lines_of(replace(FINE, full=True), CARED, OPEN, 80)[:4] == [
        "degraded: This computer's disk is full: nothing new is stored on it. Your files",
        "  are safe on other computers.",
        "  to do      Free some disk space. 'capsa du' shows what takes the space, and",
        "             how to free it.",
    ]


@pytest.mark.parametrize("address", ["tcp://127.0.0.1:4747", "ws://localhost:80/x", "tcp://[::1]:1"])
def test_a_node_on_loopback_is_not_said_to_be_reachable_from_outside(address: str) -> None:
    lines = lines_of(replace(FINE, listening=(address,)), CARED, OPEN, 80)
    assert "  reachable  yes, but it listens on this computer only" in lines


@pytest.mark.parametrize(
    ("changes", "line"),
    [
        ({"scrub_since": 0, "scrub_percent": 0}, "  checked    nothing yet"),
        ({"scrub_percent": 40}, f"  checked    40 % since {show_moment(CARED.scrub_since)}"),
        ({"scrub_damaged": 2}, f"  checked    all, done {show_moment(CARED.scrub_finished)}, 2 blocks damaged"),
        ({"binned": 1, "binned_size": 999}, "  bin        999 B of removed files or outdated metadata"),
        (
            {"binned": 1, "binned_size": 999, "hindrance": "it rains"},
            "  bin        999 B of removed files or outdated metadata; nothing is deleted",
        ),
        ({"hindrance": "it rains"}, "  bin        empty"),
    ],
)
def test_how_the_store_is_cared_for(changes: dict[str, object], line: str) -> None:
    assert line in lines_of(FINE, replace(CARED, **changes), OPEN, 80)


@pytest.mark.gate
def test_a_home_whose_node_does_not_run_keeps_no_folders(alone: Capsa, tmp_path: Path) -> None:
    reason = "No node is running, so 1 folder is not being backed up. "
    reason += "Run 'capsa service install', so that the node always runs in the background. "
    reason += "If this computer has no service manager, run 'capsa up', and leave it running."
    assert reason not in alone("status")[1][-1]["reasons"]
    (alone.home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{tmp_path}"\n')
    assert reason in alone("status")[1][-1]["reasons"]


def test_copies_are_not_called_complete_without_the_store():
    lines = lines_of(replace(FINE, failure=f"The data directory's store {MISPLACED}."), CARED, OPEN, 200)
    assert "  copies     not known until the node is restarted" in lines


@pytest.mark.full
def test_the_addresses_of_s3_and_webdav_are_shown_while_the_node_runs(tmp_path: Path) -> None:
    create_home(home := tmp_path / "ann", name="Ann", copies=0)
    with NodeProcess.started(home, "--listen", "none", "--http", "off", "--s3", "0", "--dav", "0") as node:
        shown = run_well(home, "status").last
        assert shown["s3"] == node.s3 != shown["dav"] == (home / "dav.address").read_text()
    stopped = run_well(home, "status").last
    assert (stopped["s3"], stopped["dav"]) == (None, None)


def test_the_addresses_of_s3_and_webdav_have_a_line_each(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "home").mkdir()
    (tmp_path / "home" / "s3.address").write_text("http://127.0.0.1:4750")
    (tmp_path / "home" / "dav.address").write_text("https://0.0.0.0:4751")
    addresses = ["  S3         http://127.0.0.1:4750", "  WebDAV     https://0.0.0.0:4751"]
    assert lines_of(FINE, CARED, LOCKED, 80) == [*STATUS.splitlines(), *addresses]
