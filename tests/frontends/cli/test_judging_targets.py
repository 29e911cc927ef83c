"""What the commands that judge copies say and repair on a computer with a target."""

from __future__ import annotations

import re
import shlex
import shutil
from unittest.mock import AsyncMock

import pytest

from capsa import Client
from capsa.api.backup import pipeline
from capsa.api.drill.record import read_drills
from capsa.api.drill.unattended import UnattendedDrill
from capsa.api.home.settings import read_settings
from capsa.api.members.loss import predict_loss
from capsa.api.schedule.run import run_scheduled_backup
from capsa.api.targets import addresses
from capsa.client.listings.pages import ListingPages
from capsa.core.backup.history import FolderHistory
from capsa.core.backup.settings import BackupSettings
from capsa.core.drill import Outcome
from capsa.core.schedule import RunOrder
from capsa.errors import DiskError, NotFoundError
from capsa.node.targets.connection import TargetConnection
from tests.frontends.cli.disk_owner import FILM, Computer, delete, rot, truncate
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import start, until_alive
from tests.stores.targets.parity_files import remove_parity

pytestmark = pytest.mark.full


@pytest.fixture
def ann(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(addresses, "disk_of", lambda path: "usb" in path.parts[-2:])
    return Computer(tmp_path, capsys)


# --- verify and repair


@pytest.mark.gate
def test_a_target_that_has_everything_is_enough_for_verify(ann):
    ann.back_up()
    code, [sums] = ann("verify")
    assert (code, sums["files"], sums["missing"]) == (0, 2, 0)
    with ann.unplugged():
        code, [sums] = ann("verify")
    assert (code, sums["unchecked_targets"], "unchecked" in sums) == (0, ["usb"], False)


def test_verify_asks_for_a_target_that_is_behind_and_updates_it_when_it_is_back(ann):
    ann.back_up()
    ann.back_up_unplugged()
    with ann.unplugged():
        code, [sums] = ann("verify")
        assert (code, sums["needs_target"]) == (4, True)
        with Client(ann.home) as client:
            found = client.verify()
        assert (found.needs_target, found.unchecked_targets) == (True, ("usb",))
    assert ann("verify")[0] == 0


@pytest.mark.parametrize(
    ("damage", "command"), [(delete, "verify"), (truncate, "verify"), (rot, "verify --deep"), (rot, "repair")]
)
def test_a_damaged_target_is_repaired_from_the_local_store(ann, damage, command):
    ann.back_up()
    damage(ann.usb)
    code, sums = ann.last(*command.split())
    assert (code, sums["lost"]) == (0, 0)
    assert sums["corrupt"] == sums["repaired"] > 0
    assert ann.last("drill")[1]["outcome"] == "passed"


@pytest.mark.parametrize("command", ["verify --deep", "repair"])
def test_the_local_store_is_repaired_from_a_target(ann, command):
    ann.back_up()
    rot(ann.home / "store")
    code, sums = ann.last(*command.split())
    assert (code, sums["lost"], sums["repaired"] > 0) == (0, 0, True)
    with ann.unplugged():
        assert ann.restored_film() == FILM


def test_a_damaged_local_block_is_not_lost_while_the_target_is_absent(ann):
    ann.back_up()
    rot(ann.home / "store")
    with ann.unplugged():
        code, sums = ann.last("verify", "--deep")
    assert (code, sums["lost"], sums["damaged_snapshots"], sums["unchecked"] > 0) == (4, 0, [], True)
    assert ann("repair")[0] == 0
    assert ann.last("status")[1]["files"]["safety"] == "safe"


def test_no_command_speaks_of_loss_or_forgetting_while_a_target_may_have_the_data(ann):
    ann.back_up()
    rot(ann.home / "store")
    with ann.unplugged():
        commands = (
            "verify --deep",
            "snapshots",
            "status",
            "info docs/film",
            f"get docs/film -o {ann.docs}/x",
        )
        said = {words.split()[0]: ann.text(*words.split()) for words in commands}
        for text in said.values():
            assert not re.search(r"\blost\b|forget|[Ss]napshot \w+ is damaged|docs damaged", text), text
        for command in ("verify", "snapshots", "status"):
            assert "could not be checked" in said[command] and "plug in usb" in said[command].lower()
        assert "it may be on usb" in said["get"]
        snapshot = ann.last("snapshots")[1]
        assert (snapshot["damaged"], snapshot["complete"], snapshot["unchecked"]) == (False, False, ["usb"])
        with Client(ann.home) as client:
            health = client.health()
        assert (health.safety, health.lost, health.unknown > 0) == ("risk", 0, True)
    assert "forget" not in ann.text("status")
    assert ann("verify")[0] == 0
    assert ann.last("snapshots")[1]["complete"]


def test_a_snapshot_whose_list_of_files_may_be_on_an_absent_target_is_not_damaged(ann, monkeypatch):
    ann.back_up()
    read = ListingPages.read.__func__

    async def read_as_lost(cls, link, roots):
        pages = await read(cls, link, roots)
        pages.lost = pages.unreadable = (1 << len(roots)) - 1
        return pages

    monkeypatch.setattr(ListingPages, "read", classmethod(read_as_lost))
    with ann.unplugged():
        code, sums = ann.last("verify")
    assert (code, sums["damaged_snapshots"]) == (4, [])
    assert "plug in usb" in ann.stderr and "forget" not in ann.stderr
    assert ann("verify")[0] == 5


@pytest.mark.parametrize(("has_read_error", "expected"), [(False, (True, [])), (True, (False, ["usb"]))])
def test_a_snapshot_is_damaged_once_the_target_was_searched_for_its_listing(ann, monkeypatch, has_read_error, expected):
    ann.back_up()
    read = ListingPages.read.__func__

    async def read_in_vain(cls, link, roots):
        with pytest.raises(NotFoundError):
            await link.fetch(bytes(32))
        pages = await read(cls, link, roots)
        pages.lost = pages.unreadable = (1 << len(roots)) - 1
        return pages

    monkeypatch.setattr(ListingPages, "read", classmethod(read_in_vain))
    if has_read_error:
        monkeypatch.setattr(TargetConnection, "_search", AsyncMock(side_effect=DiskError("The target cannot be read.")))
    snapshot = ann.last("snapshots")[1]
    assert (snapshot["damaged"], snapshot.get("unchecked", [])) == expected


def test_a_catalog_that_may_be_on_an_absent_target_is_not_lost(ann):
    ann.back_up()
    shutil.rmtree(ann.home / "store")
    with ann.unplugged():
        said = ann.text("snapshots")
    assert "it may be on usb" in said and "lost" not in said


def test_what_a_second_disk_lacks_is_looked_for_on_the_first_and_never_to_be_forgotten(ann, tmp_path):
    ann.back_up("--local-copy", "no")
    (ann.docs / "film").unlink()
    (second := tmp_path / "second" / "usb").mkdir(parents=True)
    with ann.unplugged():
        assert ann("backup", str(ann.docs), "--to", str(second))[0] == 0
        assert ann.last("drill")[1]["outcome"] == "waiting"
        assert "has everything" not in ann.text("verify")
    (words := tmp_path / "words").write_text(ann.phrase)
    ann.home, options = tmp_path / "new", ["--phrase-file", str(words), "--no-passphrase"]
    assert ann("recover", "--from", str(second), *options, "--replaces", "Ann")[0] == 5
    assert not any(one["damaged"] for one in ann("snapshots")[1])
    for command in ("verify", "status", "snapshots"):
        said = ann.text(command)
        assert "capsa recover --from DISK" in said and "forget" not in said, said
    assert ann("recover", "--from", str(ann.usb), *options)[0] == 0
    assert ann("verify")[0] == 0


@pytest.mark.parametrize("is_recovered", [False, True])
def test_blocks_that_are_only_on_an_absent_target_could_not_be_checked(ann, tmp_path, is_recovered):
    ann.back_up("--local-copy", "no")
    if is_recovered:
        (words := tmp_path / "words").write_text(ann.phrase)
        ann.home = tmp_path / "new"
        options = ["--phrase-file", str(words), "--no-passphrase", "--replaces", "Ann"]
        assert ann("recover", "--from", str(ann.usb), *options)[0] == 0
        assert ann("verify")[0] == 0
    with ann.unplugged():
        for command in ("verify", "verify --deep", "repair"):
            code, [sums] = ann(*command.split())
            assert (code, sums["unchecked"], sums["missing"], sums["corrupt"], sums["lost"]) == (0, 1, 0, 0, 0)
    code, [sums] = ann("verify", "--deep")
    assert (code, "unchecked" in sums) == (0, False)
    assert ann("drill")[0] == 0


@pytest.mark.parametrize(("damage", "command"), [(rot, "verify --deep"), (truncate, "verify")])
def test_a_block_that_is_damaged_on_its_only_target_is_lost_until_the_next_backup(ann, damage, command):
    ann.back_up("--local-copy", "no")
    damage(ann.usb)
    code, documents = ann(*command.split())
    assert code == 5
    assert "docs/film" in [one.get("key") for one in documents if one["lost"]]
    assert ann.last("snapshots")[1]["damaged"] and ann.last("status")[1]["files"]["safety"] == "lost"
    ann.back_up("--local-copy", "no")
    code, sums = ann.last("verify", "--deep")
    assert (code, sums["damaged_snapshots"]) == (0, [])
    assert ann.restored_film() == FILM


# --- drill


@pytest.mark.gate
def test_a_drill_recovers_from_the_target_and_not_from_the_local_store(ann):
    ann.back_up()
    code, [done] = ann("drill")
    assert (code, done["files"], done["snapshots"], done["targets"]) == (0, 2, 1, ["usb"])
    assert not [path for path in ann.home.glob("targets/*.drill/**/*") if path.is_file()]
    rot(ann.usb)
    code, documents = ann("drill")
    assert code == 5
    assert {"key": "docs/film", "reason": "lost", "target": "usb"}.items() <= documents[0].items()


@pytest.mark.parametrize("damaged", ["states/*", "*/segments/*"])
def test_a_drill_fails_if_the_newest_state_or_the_catalog_is_unreadable_on_the_target(ann, damaged):
    ann.back_up()
    for path in ann.usb.glob(f"capsa-target/*/{damaged}"):
        path.write_bytes(bytes(path.stat().st_size))
        remove_parity(path)
    code, done = ann.last("drill")
    assert (code, done["outcome"]) == (5, "lost")
    assert ann("repair")[0] == 0
    assert ann("drill")[0] == 0


def test_a_drill_names_what_a_target_does_not_have_yet(ann):
    ann.back_up()
    ann.back_up_unplugged()
    code, documents = ann("drill")
    assert (code, {one["key"] for one in documents[:-1]}) == (4, {"", "docs/note"})


def test_an_absent_disk_is_no_failed_drill(ann):
    def unattended():
        return ann.call(lambda connection: UnattendedDrill(connection, 10**6, 1.0, lambda: False).try_once()).outcome

    ann.back_up()
    with ann.unplugged():
        assert unattended() is Outcome.ABSENT
        assert ann("drill")[0] == 6
    history = read_drills(ann.home)
    assert (history.problem, history.passed, history.tries) == ("", 0, 0)
    assert unattended() is Outcome.PASSED
    assert read_drills(ann.home).passed


def test_a_target_does_not_hide_what_the_members_lack(ann, tmp_path):
    ben = tmp_path / "ben"
    with start(ann.home):
        run_well(ben, "join", "--name", "Ben", stdin=run_well(ann.home, "invite").last["invite"].encode())
        with start(ben):
            until_alive(ann.home, 2)
            ann.back_up()
            code, [done] = ann("drill")
            assert (code, done["targets"]) == (0, ["usb"])
        rot(ben / "store")
        with start(ben, capacity="0"):
            until_alive(ann.home, 2)
            code, documents = ann("drill")
            assert code in (4, 5)  # the node may have learnt of the damage already
            assert "docs/film" in [one.get("key") for one in documents if "target" not in one]


# --- the first steps, and those after a recovery


@pytest.mark.parametrize("old_place", ["user/papers/docs", "unmounted/docs"])
def test_the_printed_command_restores_a_backup_without_a_schedule_and_adds_none(ann, tmp_path, monkeypatch, old_place):
    (user := tmp_path / "user").mkdir()
    monkeypatch.setenv("HOME", str(user))
    (tmp_path / old_place).parent.mkdir()
    ann.docs = ann.docs.rename(tmp_path / old_place)
    ann.back_up()
    shutil.rmtree(ann.docs.parent)
    (words := tmp_path / "words").write_text(ann.phrase)
    monkeypatch.setenv("CAPSA_PASSPHRASE", "twelve boxers hunt")
    ann.home, options = tmp_path / "new", ["--phrase-file", str(words), "--replaces", "Ann"]
    [backup] = ann.last("recover", "--from", str(ann.usb), *options)[1]["backups"]["folders"]
    said = ann.text(*shlex.split(backup["sentence"].partition(": capsa ")[2]))
    place = ann.docs if old_place.startswith("user") else user / "docs"
    assert (place / "film").read_bytes() == FILM
    assert "locked" not in said and not read_settings(ann.home).keep
    assert ann(*shlex.split(said.partition("again: capsa ")[2]))[0] == 0, ann.stderr
    assert ann.last("status")[1]["health"] == "ok"


def test_a_recovery_that_replaces_no_computer_prints_a_command_that_restores(ann, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    ann.back_up()
    (words := tmp_path / "words").write_text(ann.phrase)
    ann.home = tmp_path / "new"
    said = ann.text("recover", "--from", str(ann.usb), "--phrase-file", str(words), "--no-passphrase")
    ann.docs.rename(tmp_path / "lost")
    assert ann(*re.findall(r"Next, restore your folders: capsa (resume --[a-z]+)", said)[0].split())[0] == 0, ann.stderr
    assert (ann.docs / "film").read_bytes() == FILM


def test_init_and_a_failing_recover_mention_disks(ann, tmp_path):
    ann.back_up()
    (kit := tmp_path / "words").write_text(ann.phrase)
    old, ann.home = ann.home, tmp_path / "new"
    for given in (["nowhere"], [str(kit)], ["--kit", str(kit)]):
        assert ann.text("recover", *given).count("capsa recover --from DISK") == 1
    for folder in (ann.usb, old):
        assert f"capsa recover --from {folder}" in ann.text("recover", str(folder), "--kit", str(kit))
    assert "with --from" in ann.text("recover", "s3://backups/ann")
    said = ann.text("init", "--no-passphrase")
    assert "capsa backup FOLDER --to DISK" in said and "capsa recover --from DISK" in said


# --- what the other commands say


def test_snapshots_are_complete_once_a_target_has_them(ann):
    assert ann.last("backup", str(ann.docs), "--to", str(ann.usb))[1]["snapshot"]["complete"]
    ann.back_up_unplugged()
    assert [one["complete"] for one in ann("snapshots")[1]] == [True, False]


def test_commands_name_the_target_in_place_of_missing_copies(ann):
    ann.back_up("--local-copy", "no")
    assert "this disk only" not in (doctor := ann.text("doctor", "--verbose"))
    assert "your backups go to usb" in doctor
    info = ann.text("info", "docs/film")
    assert ("on the target usb" in info, "no local copy of 1 block" in info, "wanted" in info) == (True, True, False)
    assert ann.last("du")[1]["targets"]["usb"] > len(FILM)
    assert "and targets keep removed files" in ann.text("bin", "empty", "--yes")
    ann.back_up_unplugged()
    assert "copies none on other computers" in ann.text("status", "--verbose")
    assert "targets" not in ann.last("info", "docs/note")[1]
    assert ann("put", str(ann.docs / "note"), "--as", "single")[0] == 4


def test_a_target_on_the_same_disk_counts_for_nothing(ann, monkeypatch):
    monkeypatch.setattr(addresses, "disk_of", lambda path: 1)
    assert ann("backup", str(ann.docs), "--to", str(ann.usb))[0] == 4
    assert ann("verify")[0] == 4
    assert not ann.last("snapshots")[1]["complete"]
    assert "this disk only" in ann.text("doctor", "--verbose")
    assert ann("wait", "--timeout", "1s")[0] == 4
    assert ann.call(lambda connection: predict_loss(connection, {connection.home.node})).lost == 2


def test_wait_ends_when_a_target_has_the_files(ann):
    ann.back_up()
    ann.back_up_unplugged()
    with ann.unplugged():
        assert ann("wait", "docs/film")[0] == 0
        assert ann("wait", "docs/note", "--timeout", "1s")[0] == 4
        assert ann("wait", "--timeout", "1s")[0] == 4
    assert ann("wait") == (0, [{"short": 0}])
    assert ann.last("status")[1]["files"]["safety"] == "safe"


def test_losing_this_computer_loses_only_what_no_target_has(ann):
    ann.back_up()
    assert ann.call(lambda connection: predict_loss(connection, {connection.home.node})).safe
    ann.back_up_unplugged()
    loss = ann.call(lambda connection: predict_loss(connection, {connection.home.node}))
    assert (loss.lost, "docs/film" in loss.names) == (1, False)


def test_a_scheduled_backup_waits_for_no_copies_and_raises_no_alarm(ann, monkeypatch):
    ann.back_up()
    (ann.docs / "note").write_text("a second one")
    monkeypatch.setattr(pipeline, "wait_for_copies", lambda *_, **__: pytest.fail("it waits"))
    order = RunOrder(str(ann.home), BackupSettings(str(ann.docs), "docs"), FolderHistory(), 0.0, snapshot=True)
    done = ann.call(lambda connection: run_scheduled_backup(connection, order))
    assert (done.snapshot, done.problem, done.failed) == (True, "", 0)
    status = ann.last("status")[1]
    assert (status["health"], status["reasons"]) == ("ok", [])
