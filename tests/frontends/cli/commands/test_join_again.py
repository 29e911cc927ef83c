"""A member who is locked out comes back with `join --again`, and brings the backups that only they hold."""

from __future__ import annotations

import shutil

import pytest

from capsa.errors import BusyError
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.removable_disks import ann
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import start, until, until_alive
from tests.homes import stop_all

__all__ = ["ann"]
pytestmark = pytest.mark.full


@pytest.fixture
def nodes():
    yield (running := [])
    stop_all(running)


@pytest.fixture
def ben(ann, nodes):
    """Ben's data directory, whose keys have a passphrase. He joined while Ann's disk was in a drawer."""
    ann("copies", "1")
    ann.backup("--to", ann.usb)
    shutil.copytree(ann.usb, ann.folder / "disks" / "drawer")
    (ann.folder / "secret").write_text("correct horse")
    (ann.folder / "secret").chmod(0o600)
    nodes.append(start(ann.home))
    home = ann.folder / "ben"
    assert join(home, ann("invite").last["invite"], "--name", "Ben").code == 0
    nodes.append(start(home))
    until_alive(ann.home, 2)
    return home


def join(home, invite, *words):
    return run(home, "join", *words, "--passphrase-file", str(home.parent / "secret"), stdin=invite.encode())


@pytest.mark.parametrize(("is_running", "is_stolen"), [(False, False), (True, False), (True, True)])
def test_a_member_whom_the_disk_does_not_know_brings_the_last_backup(ann, ben, nodes, is_running, is_stolen):
    ann("wait", "--timeout", "60s")
    write(ann.docs, {"late": "only Ben has this"})
    ann.backup()
    stop_all([nodes.pop(), nodes.pop()])
    shutil.rmtree(ann.usb)
    assert "join --again" in ann.recover(ann.folder / "disks" / "drawer", "--replaces", "Ann", "--name", "new").stderr
    assert "late" not in ann.restored()
    nodes.append(start(ann.home))
    if is_stolen:
        ann("rotate")
    if is_running:
        nodes.append(start(ben))

    assert join(ben, ann("invite").last["invite"], "--again").last == {"admitted": True}
    if not is_running:
        nodes.append(start(ben))
    until_alive(ann.home, 2)
    until(lambda: len(run(ann.home, "snapshots").documents) == 2)
    assert ann.restored() == read(ann.docs)
    assert [one["name"] for one in run_well(ben, "members").last["members"]] == ["Ann", "Ben"]


def test_no_disk_has_everything_until_the_member_who_joined_again_has_listed_its_files(ann, ben, nodes, monkeypatch):
    async def refuse(*_):
        raise BusyError("This node is stopping.")

    stop_all([nodes.pop(), nodes.pop()])
    shutil.rmtree(ann.usb)
    ann.recover(ann.folder / "disks" / "drawer", "--replaces", "Ann", "--name", "new")
    nodes.append(start(ann.home))
    assert not ann("target", "sync").last["update"]["may_lack_inherited"]
    monkeypatch.setattr(
        "capsa.node.peer_handlers.PeerHandlers._inventory", refuse
    )  # in the node that Ben's command starts
    assert join(ben, ann("invite").last["invite"], "--again").code == 0
    assert ann("target", "sync").last["update"]["may_lack_inherited"]
    nodes.append(start(ben))
    until(lambda: not ann("target", "list").last["may_lack_inherited"])


def test_a_member_leaves_the_invite_unused_and_one_whom_the_leader_revoked_stays_out(ann, ben):
    invite = ann("invite").last["invite"]
    assert join(ben, invite, "--again").code == 0
    assert join(ann.folder / "cleo", invite, "--name", "Cleo").last["admitted"]

    ann("revoke", "Ben", "--now", "--yes")
    until(lambda: sum(one["state"] == "alive" for one in run_well(ben, "peers").last["nodes"]) < 2)
    assert join(ben, ann("invite").last["invite"], "--again").code == 6
    assert [one["name"] for one in ann("members").last["members"]] == ["Ann", "Cleo"]


@pytest.mark.parametrize("is_running", [False, True])
def test_a_computer_whose_first_invite_was_used_by_another_is_admitted_on_a_new_one(ann, ben, nodes, is_running):
    used, dan = ann("invite").last["invite"], ann.folder / "dan"
    assert join(ann.folder / "cleo", used, "--name", "Cleo").last["admitted"]
    stop_all([nodes.pop(), nodes.pop()])
    assert not join(dan, used, "--name", "Dan").last["admitted"]
    nodes.append(start(ann.home))
    if is_running:
        nodes.append(NodeProcess.started(dan, "--listen", "tcp://127.0.0.1:0"))

    assert join(dan, ann("invite").last["invite"], "--again").last == {"admitted": True}
    founder, *invited = (one["name"] for one in ann("members").last["members"])
    assert founder == "Ann"
    assert sorted(invited) == ["Ben", "Cleo", "Dan"]
    if not is_running:
        nodes.append(start(dan))
    until_alive(dan, 2)


def test_a_member_with_the_name_of_the_inviter_does_not_answer_for_the_inviter(ann, ben, nodes):
    namesake = ann.folder / "namesake"
    assert join(namesake, ann("invite").last["invite"], "--name", "Ann").last["admitted"]
    nodes.append(start(namesake))
    until_alive(ann.home, 3)
    until_alive(ben, 3)
    invite = ann("invite").last["invite"]
    stop_all([nodes.pop(0)])
    assert join(ben, invite, "--again").code == 6
