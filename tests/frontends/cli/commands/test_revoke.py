"""`revoke` and `members`, on real nodes."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from capsa import Client
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import Network, running_network, start, until, until_alive
from tests.frontends.cli.terminals import AtTerminal
from tests.homes import stop_all

pytestmark = pytest.mark.steady


def test_members_are_a_tree(network: Network) -> None:
    told = run_well(network.ann, "members").last
    ann, *others = told["members"]
    assert (ann["name"], ann["inviter"]) == ("Ann", None)
    assert sorted(one["name"] for one in others) == ["Ben", "Cleo", "Eve"]
    assert {one["inviter"] for one in others} == {ann["owner"]}
    assert all("alive" in {device["state"] for device in one["devices"]} for one in told["members"])
    with Client(network.ann) as client:
        assert [one.owner for one in client.members()] == [one["owner"] for one in told["members"]]
        foreseen = client.revoke("Ben", preview=True)
        assert [one.name for one in foreseen.leaving] == ["Ben"] and foreseen.told is None
        assert len(client.members()) == 4


def test_only_who_may_revokes_and_not_unasked(network: Network) -> None:
    ben = network.home("ben")
    refused = run(ben, "revoke", "Cleo", "--yes")
    assert refused.code == 7 and "Only Ann (the founder) can revoke Cleo." in refused.stderr
    assert run(ben, "revoke", "Nobody", "--yes").code == 3
    assert "Did you mean 'Ben'?" in run(ben, "revoke", "Bne", "--yes").stderr
    unasked = run(network.ann, "revoke", "Ben")
    assert unasked.code == 7 and "--yes" in unasked.stderr
    assert not run_well(network.ann, "members", "--all").last["members"][1]["revoked"]


def test_what_it_does_is_shown_before_the_question(network: Network) -> None:
    with AtTerminal(network.ann, "revoke", "ben", "--no-passphrase") as terminal:
        terminal.expect("No longer a member: Ben.")
        terminal.expect("cannot be undone")
        terminal.expect("Revoke the person Ben? [y/N] ")
        terminal.type("")
        assert terminal.end() == 7
    assert not run_well(network.ann, "members", "--all").last["members"][1]["revoked"]


@pytest.mark.full
def test_the_question_names_a_device_by_its_own_name(tmp_path: Path) -> None:
    with running_network(tmp_path) as network:
        kit = tmp_path / "kit.txt"
        run_well(network.ann, "kit", "-o", str(kit), "--format", "text")
        laptop = run_well(network.home("laptop"), "recover", "--kit", str(kit), "--name", "laptop").last
        run_well(network.home("laptop"), "kit", "-o", str(tmp_path / "its.txt"), "--format", "text")
        assert "the computer of Ann is lost" in (tmp_path / "its.txt").read_text()
        devices = run_well(network.ann, "members").last["members"][0]["devices"]
        assert [one["name"] for one in devices] == ["Ann", "laptop"]
        with AtTerminal(network.ann, "revoke", "laptop", "--no-passphrase") as terminal:
            terminal.expect(f"Your computer laptop ({laptop['node'][:12]}")
            terminal.expect("Revoke your computer laptop? [y/N] ")
            terminal.type("y")
            assert terminal.end() == 0
        again = run(network.home("laptop"), "recover", "--kit", str(kit))
        assert again.code == 6 and "If this computer was revoked, choose a new folder" in again.stderr


@pytest.mark.full
def test_a_revoked_member_is_out_and_its_invitee_stays(tmp_path: Path) -> None:
    with running_network(tmp_path) as network:
        ben, dan = network.home("ben"), network.home("dan")
        invite = run_well(ben, "invite").last["invite"]
        run_well(dan, "join", "--name", "Dan", stdin=invite.encode())
        nodes = [start(dan)]
        try:
            until_alive(dan, 5)
            done = run_well(network.ann, "revoke", "ben", "--yes").last
            assert [one["name"] for one in done["members"]] == ["Ben"] and done["changed"] and done["told"]
            assert not run_well(network.ann, "revoke", "Ben", "--yes").last["changed"]
            until(lambda: "Ben" not in {one["name"] for one in run_well(dan, "members").last["members"]})
            members = run_well(dan, "members", "--all").last["members"]
            assert {one["name"] for one in members if one["revoked"]} == {"Ben"}
            until(lambda: all(one["state"] != "alive" for one in run_well(ben, "peers").last["nodes"][1:]))
        finally:
            stop_all(nodes)


@pytest.mark.safety
def test_revoke_names_the_files_that_would_lose_their_last_copy_and_stops_if_fetching_them_fails(
    tmp_path: Path,
) -> None:
    with running_network(tmp_path) as network:
        ann = network.ann
        run_well(ann, "put", "-", "--as", "film", "--copies", "1", stdin=os.urandom(300_000))
        run_well(ann, "offload", "film")
        network.nodes["cleo"].stop()
        until(lambda: run(ann, "what-if", "Ben").last["unknown"] == 1)
        with AtTerminal(ann, "revoke", "Ben", "--no-passphrase") as terminal:
            terminal.expect("Among them: film.")
            terminal.expect("will be fetched here first.")
            terminal.expect("[y/N] ")
            network.nodes["ben"].stop()
            terminal.type("y")
            terminal.expect("Nothing was revoked")
            assert terminal.end() == 7
        assert run(ann, "revoke", "Ben", "--yes", "--if-safe").code == 7
        assert run(ann, "revoke", "Ben", "--yes", "--if-safe", "--now").code == 2
        done = run_well(ann, "revoke", "Ben", "--yes")
        assert "film" in done.stderr and done.last["loss"]["names"] == ["film"] and not done.last["device"]
