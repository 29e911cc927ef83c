"""Messages say where data is, name every computer, and count copies as `--copies` does."""

from __future__ import annotations

import getpass
import re
import socket

import pytest

from tests.frontends.cli.commands.backing import User, ann, write
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import start, until, until_alive
from tests.homes import stop_all

__all__ = ["ann"]


@pytest.fixture
def nodes():
    running = []
    yield running
    stop_all(running)


def join(inviter, folder, *words):
    user = User(folder, folder / "home")
    run_well(user.home, "join", inviter("invite").last["invite"], *words)
    return user


@pytest.fixture
def ben(ann, nodes, tmp_path):
    """A friend of Ann's; both nodes run."""
    nodes.append(start(ann.home))
    ben = join(ann, tmp_path / "ben", "--name", "Ben")
    nodes.append(start(ben.home))
    for one in (ann, ben):
        until_alive(one.home, 2)
    return ben


def call_system(monkeypatch, user, host):
    monkeypatch.setattr(getpass, "getuser", user if callable(user) else lambda: user)
    monkeypatch.setattr(socket, "gethostname", lambda: host)


def names(user):
    return [(one["name"], [device["name"] for device in one["devices"]]) for one in user("members").last["members"]]


@pytest.mark.parametrize(("copies", "code"), [("0", 0), ("3", 4)])
def test_a_backup_without_a_destination_is_not_called_sent(ann, copies, code):
    said = ann.text("backup", "docs", "--dry-run") + ann.text("backup", "docs", "--copies", copies, code=code)
    assert said.endswith("Stored on this computer only. Add a destination with '--to DISK' or 'capsa invite'.\n")
    assert not re.search("sent|capsa up", said)


@pytest.mark.full
def test_one_copy_is_called_one_copy_by_every_command(ann, ben):
    assert ann.text("backup", "docs", "--copies", "1").endswith("\nOn this computer, with 1 remote copy on Ben\n")
    assert ann.text("backup", "docs", "--copies", "1").endswith("\nOn this computer, with 1 remote copy on Ben\n")
    for words in ("put docs/a --as x --copies 1", "cp x y", "mv y z", "info z", "history z", "wait z"):
        assert re.findall(r"\d[\w ]* cop(?:y|ies)", ann.text(*words.split()).replace("  ", ",")) == ["1 remote copy"]


@pytest.mark.full
def test_an_unchanged_backup_does_not_promise_copies_while_the_friend_is_offline(ann, ben, nodes):
    ann.backup("--copies", "1")
    stop_all([nodes.pop()])
    until(lambda: not ann("status", code=None).last["peers"]["alive"])
    assert ann.text("backup", "docs", "--copies", "1").endswith("with 1 remote copy on Ben (1 offline)\n")
    write(ann.docs, {"new": "new"})
    for _ in ("changed", "unchanged"):
        said = ann.text("backup", "docs", "--copies", "1", code=4)
        assert said.endswith("0 of 1 remote copy; the missing copies are made when more computers are online\n")
        assert "sent" not in said


@pytest.mark.full
def test_a_computer_without_own_files_says_what_it_holds(ann, ben):
    assert ben("status").last["files"]["sentence"] == "Nothing is stored yet."
    ann.backup("--copies", "1")
    sentence = ben("status").last["files"]["sentence"]
    assert re.fullmatch(r"This computer holds [\d.]+ k?B for Ann\. You have not stored any files yet\.", sentence)


@pytest.mark.full
def test_what_was_imported_from_a_disk_counts_as_held_at_once(ann, ben, nodes, tmp_path):
    stop_all([nodes.pop()])
    (usb := tmp_path / "usb").mkdir()
    ann.backup("--copies", "1", "--to", usb, code=4)
    stop_all([nodes.pop()])
    nodes.append(start(ben.home))
    ben("target", "import", usb)
    assert re.match(r"This computer holds [\d.]+ k?B for Ann\.", ben("status", code=None).last["files"]["sentence"])


@pytest.mark.full
def test_without_a_name_the_user_and_the_host_give_theirs(tmp_path, monkeypatch, nodes):
    call_system(monkeypatch, "ann", "laptop.example.net")
    ann = User(tmp_path, tmp_path / "ann")
    ann("init")
    nodes.append(start(ann.home))
    call_system(monkeypatch, "ben", "nas")
    join(ann, tmp_path / "ben")
    ann("kit", "-o", tmp_path / "kit")
    call_system(monkeypatch, "someone", "desk")
    run_well(tmp_path / "desk", "recover", "--kit", str(tmp_path / "kit"))
    assert [(name, sorted(some)) for name, some in names(ann)] == [("ann", ["desk", "laptop"]), ("ben", ["nas"])]


@pytest.mark.parametrize("host", ["", "bell\a", "\udcff"])
def test_those_who_have_no_name_are_called_by_their_ids(tmp_path, monkeypatch, host):
    call_system(monkeypatch, lambda: {}["no such user"], host)
    user = User(tmp_path, tmp_path / "home")
    made = user("init").last
    assert names(user) == [(f"member-{made['owner'][:6]}", [f"computer-{made['node'][:6]}"])]
    assert f"- computer-{made['node'][:6]} (here)" in user.text("members")
    write(tmp_path, {"a": "a"})
    user("put", tmp_path / "a", "--copies", "0")
    assert f"computer-{made['node'][:6]} (this" in user.text("info", "a")
