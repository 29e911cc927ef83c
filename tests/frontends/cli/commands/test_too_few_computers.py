"""What an owner is told who wants three copies, and has only one other computer; with real processes."""

from __future__ import annotations

import pytest

from tests.frontends.cli.commands.backing import User, write
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import start, until_alive
from tests.homes import stop_all

pytestmark = pytest.mark.full


@pytest.fixture
def ann(tmp_path, monkeypatch):
    user = User(tmp_path / "ann", tmp_path / "home")
    write(user.docs, {"letter": "Dear Ben"})
    monkeypatch.chdir(user.folder)
    run_well(user.home, "init", "--name", "Ann", "--copies", "3")
    nodes = [start(user.home)]
    try:
        user("kit", "-o", tmp_path / "kit")
        run_well(tmp_path / "desk", "recover", "--kit", str(tmp_path / "kit"), "--name", "desk")
        nodes.append(start(tmp_path / "desk"))
        until_alive(user.home, 2)
        yield user
    finally:
        stop_all(nodes)


def test_a_backup_with_fewer_copies_than_the_default_says_what_its_snapshot_lacks_and_the_advice_helps(ann):
    said = ann.text("backup", "docs", "--copies", "1", code=4)
    assert "metadata gets your default number of copies (3), and the missing copies need more computers" in said
    ann("copies", "1")
    ann.backup("--copies", "1")


def test_an_owner_without_friends_is_advised_to_add_a_computer_instead_of_inviting_a_person(ann):
    for said in (ann.text("backup", "docs", code=4), ann.text("status"), ann.text("doctor")):
        assert "join --kit FILE" in " ".join(said.split())
        assert "invite" not in said.lower()
