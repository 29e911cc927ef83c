"""What commands do with a target on a server, whatever its adapter. A folder stands in for the server."""

from __future__ import annotations

import shutil
import zipfile
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

import capsa
from capsa.api.home import target_places
from capsa.core.target_kinds import RCLONE_KIND
from capsa.frontends.cli.exits import Exit
from capsa.stores.bucket.base import BucketRefusedError
from capsa.stores.targets.directory import AbsentError, DirectoryBucket, OutOfReachError, RemoteAbsentError
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, days, files_of
from tests.frontends.cli.inprocess import run

__all__ = ["ann", "days"]
pytestmark = pytest.mark.full
NAS = "sftp://zelda@quokka/srv/attic"


class Server:
    def __init__(self, folder):
        self.folder, self.fail, self.connections, self.requests = folder, None, set(), 0


class FakeRemote:
    def __init__(self, server):
        self.server = server

    def bucket(self, folder=""):
        bucket = RemoteFolder(self.server.folder, folder)
        bucket.remote = self
        return bucket

    async def close(self):
        self.server.connections.discard(self)


class RemoteFolder(DirectoryBucket):
    drive_seconds = 0

    async def _run(self, job):
        server = self.remote.server
        server.requests += 1
        server.connections.add(self.remote)
        if server.fail:
            raise server.fail()
        try:
            return await super()._run(job)
        except AbsentError:
            raise RemoteAbsentError from None


@pytest.fixture
def server(ann, monkeypatch):
    server = Server(ann.disk("server"))
    for kind, adapter in target_places.ADAPTERS.items():
        fake = replace(adapter, make=lambda _: FakeRemote(server), find_local_folders=AsyncMock(return_value=[]))
        monkeypatch.setitem(target_places.ADAPTERS, kind, fake)
    yield server
    assert not server.connections, "a command has left its connection open"


def speaks_of_no_disk(*outcomes):
    said = str([(one.stderr, one.documents) for one in outcomes]).lower()
    return "plug" not in said and "the bucket" not in said


@pytest.mark.parametrize("place", [NAS, "rclone:drive:attic"])
def test_files_are_recovered_from_a_server_and_backups_continue_there(ann, server, place):
    ann.backup("--to", place)
    requests = server.requests
    [target] = ann("target", "list").documents
    assert (target["name"], target["location"], target["kind"]) == ("attic", place, place.split(":")[0])
    assert ann("status").last["health"] == "ok" and server.requests == requests
    ann.recover(place, "--replaces", "Ann")
    assert ann.restored() == read(ann.docs)
    assert [one["state"] for one in ann.backup("--adopt").documents[0]["backup"]["targets"]] == ["current"]


def test_a_server_that_is_out_of_reach_is_no_problem_until_it_is_overdue(ann, server, days):
    ann.backup("--to", NAS, "--local-copy", "no")
    server.fail = OutOfReachError
    sync, status = ann("target", "sync", code=Exit.FAILED), ann("status")
    [target] = status.last["targets"]
    assert (status.last["health"], target["condition"]) == ("ok", "absent") and "out of reach" in target["sentence"]
    restore = ann("restore", "docs", "-o", ann.folder / "out", code=Exit.FAILED)
    days(15)
    overdue = ann("target", "list")
    assert overdue.last["overdue"] and speaks_of_no_disk(sync, status, restore, overdue)
    server.fail = None
    ann("target", "sync")
    assert ann("target", "list").last["condition"] == "present"


@pytest.mark.parametrize("fail", [OutOfReachError, lambda: BucketRefusedError("The target refuses the login.")])
def test_a_backup_to_a_failing_server_fails_but_makes_its_snapshot(ann, server, fail):
    ann.backup("--to", NAS)
    write(ann.docs, {"note": "second"})
    server.fail = fail
    assert speaks_of_no_disk(ann.backup("--to", f"{NAS}/", code=Exit.FAILED))
    assert ann.restored()["note"] == "second"


def test_data_on_a_server_that_is_out_of_reach_is_not_called_lost(ann, server):
    ann.backup("--to", NAS)
    ann.recover(NAS, "--replaces", "Ann")
    ann("target", "sync")
    server.fail = OutOfReachError
    for command in ("status", "drill", "verify", "repair"):
        outcome = run(ann.home, command)
        assert outcome.code != Exit.INTEGRITY and speaks_of_no_disk(outcome), outcome
        assert not ann("status").last["damaged"]
    server.fail = None
    assert ann.restored() == read(ann.docs)


def test_an_unmounted_volume_causes_a_warning_and_is_never_filled(ann, server):
    ann.backup("--to", NAS, "--local-copy", "no")
    mount = ann.unplug(server.folder)
    sync, add = ann("target", "sync", code=Exit.FAILED), ann("target", "add", NAS, code=Exit.REFUSED)
    assert sync.last["update"]["state"] == "failed" and "capsa target remove attic" in str(add)
    assert ann("target", "list").last["condition"] == "unreadable"
    assert not files_of(server.folder) and speaks_of_no_disk(sync, add)
    server.fail = OutOfReachError
    ann("target", "sync", code=Exit.FAILED)
    assert ann("status").last["health"] == "degraded"
    server.fail = None
    mount()
    assert ann.restored() == read(ann.docs)
    assert not ann("target", "sync").last["update"]["warnings"]


def test_a_replacement_names_the_server_of_the_lost_computer_and_waits_for_the_owner(ann, server):
    ann.backup("--to", NAS)
    ann.backup("--to", ann.usb)
    requests = server.requests
    ann.recover(ann.usb, "--replaces", "Ann")
    assert f"it, run 'capsa target add {NAS}'" in ann("target", "list").stderr and server.requests == requests
    mount = ann.unplug(server.folder)
    ann("target", "add", NAS, code=Exit.REFUSED)
    mount()
    assert ann("target", "add", NAS).last["update"]["state"] == "current"


def test_a_target_of_an_unknown_kind_stays_listed_and_stops_no_other(ann, server, monkeypatch):
    ann.backup("--to", NAS)
    monkeypatch.setattr("capsa.core.target_kinds.KINDS", ())
    ann("target", "add", ann.usb, "--name", "usb")
    updates = {one["update"]["name"]: one["update"] for one in ann("target", "sync", code=Exit.FAILED).documents}
    assert (updates["usb"]["state"], updates["attic"]["advice"]) == ("current", "Upgrade capsa.")
    ann("target", "remove", "attic")


def test_removing_a_target_closes_its_connection_while_the_node_runs(ann, server):
    with capsa.Client(ann.home) as client:
        assert client.add_target(NAS).target.kind == "sftp"
        assert [one.state for one in client.sync_targets()] == ["current"] and len(server.connections) == 1
        client.remove_target(NAS)
        assert not server.connections


@pytest.mark.parametrize("place", ["sftp://ann:hunter2@nas/a", "ann:hunter2@nas/a", "rclone::sftp,pass=hunter2:a"])
def test_no_command_repeats_a_password_in_a_location(ann, server, place):
    outcomes = [ann("target", action, place, code=Exit.USAGE) for action in ("add", "import")]
    outcomes += [ann("target", action, place, code=Exit.NOT_FOUND) for action in ("sync", "remove")]
    outcomes += [ann.backup("--to", place, code=Exit.USAGE), ann.recover(place, code=Exit.USAGE)]
    assert "hunter2" not in str([(one.stderr, one.documents) for one in outcomes]) and not server.requests


@pytest.mark.parametrize(
    ("place", "folder", "advice"),
    [
        ("rclone:nas:~/attic", None, "write: rclone:nas:attic"),
        ("rclone:nas:/~/attic", None, "write: rclone:nas:attic"),
        ("rclone:disk:~/attic", "~/attic", "write: rclone:disk:{folder}/user/attic"),
        ("rclone:disk:attic", "attic", "write: rclone:disk:{folder}/attic"),
        ("rclone:alias:attic", "backups/attic", "Give the remote an absolute path with 'rclone config'."),
    ],
)
def test_a_misleading_rclone_path_gets_no_new_target_but_keeps_its_old_one(
    ann, server, monkeypatch, place, folder, advice
):
    monkeypatch.chdir(ann.folder)
    monkeypatch.setenv("HOME", str(ann.folder / "user"))
    target_places.ADAPTERS[RCLONE_KIND].find_local_folders.return_value = [Path(folder)] if folder else []
    for refused in (ann.backup("--to", place, code=Exit.USAGE), ann("target", "add", place, code=Exit.USAGE)):
        assert advice.format(folder=ann.folder) in str(refused) and not files_of(server.folder)
    ann.backup("--to", server.folder)
    ann.recover(server.folder, "--replaces", "Ann")
    ann("target", "remove", "server")
    ann("target", "add", place)
    ann.recover(place)
    assert ann.restored() == read(ann.docs)


@pytest.mark.parametrize("alias", ["sftp://zelda@quokka-by-tunnel/srv/attic", "rclone:quokka:attic"])
def test_a_second_name_of_a_server_is_used_but_a_copy_is_refused_and_left_unchanged(ann, server, alias):
    ann.backup("--to", NAS)
    ann.backup("--to", alias)
    copy = shutil.copytree(server.folder, ann.folder / "disks" / "copy")
    before = files_of(copy)
    ann("target", "add", copy, code=Exit.REFUSED)
    ann("target", "add", NAS, "--name", "second", code=Exit.REFUSED)
    assert [one["location"] for one in ann("target", "list").documents] == [alias]
    assert files_of(copy) == before and not [*server.folder.rglob("probe*")]


def test_a_support_bundle_names_no_server_or_account(ann, server):
    ann.backup("--to", NAS)
    server.fail = lambda: BucketRefusedError(f"The target refuses zelda@quokka at {NAS}.")
    ann("target", "sync", code=Exit.FAILED)
    ann("support-bundle", "-o", bundle := ann.folder / "bundle.zip")
    with zipfile.ZipFile(bundle) as archive:
        text = b"".join(map(archive.read, archive.namelist()))
    assert b"zelda" not in text and b"quokka" not in text
