"""A release before the previous one is refused by name, loses nothing by that, and works again once it is upgraded."""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial

import pytest

from capsa.frontends.cli.exits import Exit
from tests.releases.capsas import COMMITS, PREVIOUS, TODAY, released, until
from tests.releases.family import segments
from tests.releases.networks import make_file, mixed_network, same

OUTDATED = [release for release in COMMITS if release != PREVIOUS]
BEFORE_PREVIOUS = OUTDATED[-1]
NAMED = "count as offline, because their capsa is older than 0.6.0"


def waits_for(network, name, *others):
    return {one["name"] for one in network.ask(name, "status")["waits_for"]} == set(others)


def said_by(outcome):
    return f"{outcome.stderr}{outcome.documents}"


@contextmanager
def network_with_backups(folder, release):
    """Ann, Ben and Cleo run a release, and each has stored a file on all three computers."""
    with mixed_network(folder, released(release), released(release)) as network:
        for seed, name in enumerate(network.nodes):
            network.put(name, make_file(folder / f"{name}.bin", seed, 100_000))
        (folder / "words").write_text(network.phrase)
        yield network


@pytest.mark.parametrize(
    "release",
    [pytest.param(one, marks=pytest.mark.safety if one == BEFORE_PREVIOUS else pytest.mark.full) for one in OUTDATED],
)
def test_an_outdated_member_counts_as_offline_and_has_all_its_data_after_its_upgrade(tmp_path, release):
    with network_with_backups(tmp_path, release) as network:
        network.upgrade("ann", "cleo")
        stored_at_bens = segments(tmp_path / "ben")
        until(partial(waits_for, network, "ann", "Ben"), "Ann to refuse Ben")
        until(lambda: network.ask("ann", "status")["peers"]["alive"] == 1, "Ann to meet Cleo")
        sentence = "The computer Ben counts as offline, because its capsa is older than 0.6.0."
        assert any(sentence in reason for reason in network.ask("ann", "status")["reasons"])
        checks = TODAY.run(tmp_path / "ann", "doctor").last["checks"]
        assert [one["name"] for one in checks if sentence in one["message"]] == ["upgrade"]

        # After a restart, Ben's node dials the others at once, and must not take their answer for its revocation.
        network.stop("ben")
        network.up("ben")
        assert "revoked" not in said_by(released(release).run(tmp_path / "ben", "doctor"))
        assert "revoked" not in said_by(released(release).run(tmp_path / "ben", "status"))
        for name in ("ann", "cleo"):
            network.ask(name, "bin", "empty")
        assert all(segments(tmp_path / "ben")[name].startswith(data) for name, data in stored_at_bens.items())

        network.upgrade("ben")
        network.meet()
        assert waits_for(network, "ann")
        for name in ("ann", "ben", "cleo"):
            assert network.ask(name, "verify")["missing"] == 0
            assert same(network, name, f"{name}.bin", tmp_path / f"{name}.bin")
            assert network.ask(name, "info", f"{name}.bin")["copies"]["durable"] == 3


@pytest.mark.full
def test_a_recovery_names_the_outdated_holders_and_succeeds_after_the_upgrade_of_one(tmp_path):
    with network_with_backups(tmp_path, BEFORE_PREVIOUS) as network:
        recover = ("recover", network.ask("ben", "card")["card"], "--phrase-file", tmp_path / "words")
        network.stop("ann")
        refused = TODAY.run(tmp_path / "new", *recover)
        assert refused.code == Exit.UNREACHABLE
        assert f"The computers Ben and Cleo {NAMED}" in said_by(refused)

        network.upgrade("cleo")
        network.capsas["new"] = TODAY
        recover = ("recover", network.ask("cleo", "card")["card"], *recover[2:])
        assert "The computer Ben counts as offline" in " ".join(network.ask("new", *recover)["warnings"])
        [ann] = [one for one in network.ask("new", "members")["members"] if one["name"] == "Ann"]
        assert len(ann["devices"]) == 2, "the lost computer and the new one, but not the first attempt"
        assert same(network, "new", "ann.bin", tmp_path / "ann.bin")


@pytest.mark.full
def test_a_restore_names_the_outdated_holders_and_does_not_call_their_data_lost(tmp_path):
    (docs := tmp_path / "docs").mkdir()
    make_file(docs / "film", 1, 500_000)
    with network_with_backups(tmp_path, BEFORE_PREVIOUS) as network:
        network.ask("ann", "backup", docs, "--local-copy", "no")
        network.upgrade("ann")
        until(partial(waits_for, network, "ann", "Ben", "Cleo"), "Ann to refuse both")
        for command in (("restore", "docs"), ("get", "docs/film")):
            outcome = TODAY.run(tmp_path / "ann", *command, "-o", tmp_path / "refused")
            assert outcome.code == Exit.UNREACHABLE
            assert f"The computers Ben and Cleo {NAMED}" in said_by(outcome) and " lost" not in said_by(outcome)
        files = network.ask("ann", "status")["files"]
        assert files["safety"] != "lost" and "need an upgrade" in files["sentence"]
        assert "revoke" not in said_by(TODAY.run(tmp_path / "ann", "doctor"))
        for command in ("drill", "verify", "repair"):
            assert NAMED in TODAY.run(tmp_path / "ann", command).stderr

        network.upgrade("ben")
        until(partial(waits_for, network, "ann", "Cleo"), "Ann to meet Ben")
        network.ask("ann", "restore", "docs", "-o", tmp_path / "back")
        assert (tmp_path / "back/docs/film").read_bytes() == (docs / "film").read_bytes()


@pytest.mark.full
@pytest.mark.parametrize("has_backups", [False, True])
def test_joining_an_outdated_member_changes_nothing_and_the_invite_works_after_the_upgrade(tmp_path, has_backups):
    ann, ben, old = tmp_path / "ann", tmp_path / "ben", released(BEFORE_PREVIOUS)
    old.ask(ben, "init", "--name", "Ben", "--copies", "1")
    if has_backups:
        TODAY.ask(ann, "init", "--name", "Ann", "--copies", "0")
        TODAY.ask(ann, "put", make_file(tmp_path / "file", 1, 1000))
    network_before = has_backups and TODAY.ask(ann, "status")["network"]
    with old.up(ben) as node:
        address, invite = node.listen[0], old.ask(ben, "invite")["invite"]
        refused = TODAY.run(ann, "join", "--yes", stdin=invite)
    assert refused.code == Exit.REFUSED and "capsa is older than 0.6.0" in said_by(refused)
    assert TODAY.ask(ann, "status")["network"] == network_before if has_backups else not ann.exists()

    with TODAY.up(ben, listen=address):
        assert TODAY.ask(ann, "join", "--yes", stdin=invite)["admitted"]


@pytest.mark.full
@pytest.mark.parametrize("release", OUTDATED)
def test_a_command_asks_for_the_restart_of_an_outdated_node_and_changes_nothing(tmp_path, release):
    home, file = tmp_path / "ann", make_file(tmp_path / "file", 1, 1000)
    released(release).ask(home, "init", "--copies", "0", "--no-passphrase")
    with released(release).up(home):
        for command in (("put", file), ("backup", file), ("ls",), ("status",), ("doctor",)):
            outcome = TODAY.run(home, *command)
            assert outcome.code and "capsa restart" in said_by(outcome), command
        assert not released(release).run(home, "ls").documents
