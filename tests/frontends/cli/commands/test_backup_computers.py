"""What `backup`, `restore` and `meant` say where an owner has two computers; with real processes."""

from __future__ import annotations

import pytest

from tests.frontends.cli.commands.backing import User, ann, write
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import start, until, until_alive
from tests.homes import stop_all

__all__ = ["ann"]
pytestmark = pytest.mark.full


@pytest.fixture
def nodes():
    running = []
    yield running
    stop_all(running)


@pytest.fixture
def desk(ann, nodes, tmp_path):
    """A second computer of Ann's; both nodes run."""
    nodes.append(start(ann.home))
    ann("kit", "-o", tmp_path / "kit")
    run_well(tmp_path / "desk-home", "recover", "--kit", str(tmp_path / "kit"), "--name", "desk")
    nodes.append(start(tmp_path / "desk-home"))
    for home in (ann.home, tmp_path / "desk-home"):
        until_alive(home, 2)
    return User(tmp_path / "desk", tmp_path / "desk-home")


def test_a_backup_names_only_computers_that_have_its_copies(ann, desk):
    assert "On this computer, with 1 remote copy on desk\n" in ann.text("backup", "docs", "--copies", "1")
    write(ann.folder, {"private/a": "only here"})
    assert "On this computer only, with no remote copies\n" in ann.text("backup", "private", "--copies", "0")


def test_a_backup_counts_the_copies_of_the_file_that_has_fewest(ann, desk, nodes):
    write(ann.docs, {"a": "old" * 1000})
    assert ann.backup("--copies", "2", code=4)["copies"]["durable"] == 2
    stop_all([nodes.pop()])
    until(lambda: ann("info", "docs/a").last["copies"]["offline"])
    write(ann.docs, {"z": "new" * 1000})
    assert ann.backup("--copies", "2", code=4)["copies"]["durable"] == 1


def test_a_restore_says_that_the_backup_is_another_computers(ann, desk):
    ann.backup("--copies", "1")
    until(desk.snapshots)
    write(desk.docs, {"mine": "of the desk"})
    words = ("--in-place", "--overwrite", "--delete", "--dry-run")
    assert "made on another computer, Ann." in desk.text("restore", desk.docs, *words)
    assert "another computer" not in ann.text("restore", ann.docs, *words)


def test_acknowledge_names_the_pin_of_another_computer_which_stays(ann, desk):
    many = [f"many/{number}" for number in range(25)]
    write(ann.docs, dict.fromkeys(many, "good"))
    good = ann.backup("--copies", "1")["snapshot"]["id"]
    write(ann.docs, dict.fromkeys(many, "garbled"))
    ann.backup("--copies", "1")
    until(lambda: any(one["pinned"] for one in desk.snapshots()))
    assert f"'capsa forget {good[:8]}'" in desk.text("acknowledge")
    assert "pinned" not in ann.text("acknowledge")
