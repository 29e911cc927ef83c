"""What the commands say of a target is what a new computer gets from it, for one person with disks and no node."""

from __future__ import annotations

import random
import shutil
import time

import pytest

from capsa.api.backup import run
from capsa.api.members.loss import predict_loss
from capsa.api.runtime import SystemClock
from capsa.api.targets import addresses
from capsa.client.copies.replication import ask_summary
from capsa.node.targets.locations import TargetLocations
from tests.frontends.cli.disk_owner import FILM, Computer, delete, rot
from tests.node.network import noise

pytestmark = pytest.mark.full


@pytest.fixture
def ann(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(addresses, "disk_of", lambda path: any(part.startswith("usb") for part in path.parts[-3:]))
    return Computer(tmp_path, capsys)


def files(ann):
    return ann.last("status")[1]["files"]


def target(ann, name="usb"):
    return next(one for one in ann.last("status")[1]["targets"] if one["name"] == name)


def new_disk(ann, name):
    (disk := ann.usb.with_name(name)).mkdir()
    return disk


def recover(ann, disk, name, *options):
    """Go on with a new computer; return the exit status."""
    (words := ann.usb.with_name("words")).write_text(ann.phrase)
    ann.home = ann.home.with_name(name)
    return ann(
        "recover", "--from", str(disk), "--phrase-file", str(words), "--no-passphrase", "--name", name, *options
    )[0]


# --- one record


def test_files_on_a_disk_lack_no_copies_for_any_command(ann):
    ann.back_up()
    assert "lack" not in ann.text("ls")
    assert [one["copies"] for one in ann("ls")[1]] == [{"durable": 1, "wanted": 1, "offline": 0}] * 2
    assert ann("put", str(ann.docs / "film"), "--as", "docs/film")[0] == 0
    assert (target(ann)["files"], target(ann)["condition"]) == (2, "present")


def test_the_status_counts_the_files_that_a_disk_in_the_drawer_has(ann):
    ann.back_up()
    ann.back_up_unplugged()
    with ann.unplugged():
        assert files(ann)["sentence"].startswith("1 of 2 files is on usb, as of")
        assert (target(ann)["files"], target(ann)["condition"]) == (1, "absent")
        assert "1 file lacks copies" in ann.text("ls")


def test_with_locked_keys_the_status_says_all_files_or_some_files(ann, tmp_path, monkeypatch):
    ann.back_up()
    monkeypatch.setenv("CAPSA_PASSPHRASE", "twelve boxers hunt")
    assert recover(ann, ann.usb, "locked", "--replaces", "Ann", "--no-passphrase") == 0
    (secret := tmp_path / "secret").write_text("twelve boxers hunt")
    secret.chmod(0o600)
    assert ann("passphrase", "--new-passphrase-file", str(secret))[0] == 0, ann.stderr
    monkeypatch.delenv("CAPSA_PASSPHRASE")
    keys = ("--passphrase-file", str(secret))
    assert ann("backup", str(ann.docs), "--adopt", *keys)[0] == 0, ann.stderr
    assert files(ann)["sentence"].startswith("Your 2 files are safe on usb, as of")
    (ann.docs / "note").write_text("a second one")
    with ann.unplugged():
        assert ann("backup", str(ann.docs), *keys)[0] == 4
        assert "1 of 2 files is on usb, as of" in files(ann)["sentence"]
        assert ann("put", str(ann.docs / "note"), *keys)[0] == 4  # unlike a backup, it does not count the files
        assert "Some files are on usb, as of" in files(ann)["sentence"]


def test_nothing_is_safe_while_nothing_is_stored(ann):
    assert ann("target", "add", str(ann.usb))[0] == 0
    assert (files(ann)["safety"], files(ann)["sentence"]) == ("empty", "Nothing is stored yet.")


def test_without_copies_a_target_on_the_same_disk_is_enough_for_the_exit_status(tmp_path, capsys):
    ann = Computer(tmp_path, capsys, copies=0)
    ann.back_up()
    assert (ann("verify")[0], files(ann)["safety"]) == (0, "risk")
    ann.back_up_unplugged()


def test_every_backup_warns_of_an_overdue_target(ann, monkeypatch):
    ann.back_up()
    monkeypatch.setattr(SystemClock, "now", lambda self: time.time() + 20 * 86400)
    with ann.unplugged():
        assert ann("backup", str(ann.docs), "--quiet")[0] == 4
        assert "usb has not been updated since" in ann.stderr
    assert ann("backup", str(ann.docs), "--quiet")[0] == 0
    assert not ann.stderr


# --- recovered data


@pytest.mark.parametrize("replaces", ["", "Ann"])
def test_recovered_files_are_copied_to_a_new_disk(ann, replaces):
    ann.back_up()
    assert recover(ann, ann.usb, "laptop", "--replaces", replaces) == 0
    assert ann("target", "add", str(new := new_disk(ann, "usb2")))[0] == 0, ann.stderr
    assert "Your 2 files are safe on usb2" in files(ann)["sentence"]
    assert ann.last("drill", "--all")[1]["targets"] == ["usb2"]
    shutil.rmtree(ann.usb)
    assert recover(ann, new, "third") == 0
    assert ann.restored_film() == FILM


def test_recovered_files_are_not_copied_to_their_own_disk_again(ann):
    ann.back_up()
    assert recover(ann, ann.usb, "laptop", "--replaces", "") == 0
    assert ann.last("target", "sync")[1]["update"]["copied"] < len(FILM) // 2
    assert files(ann)["safety"] == "safe"


def test_a_second_computer_follows_what_the_first_does_to_a_shared_disk(ann):
    ann.back_up()
    first = ann.home
    assert recover(ann, ann.usb, "laptop", "--replaces", "") == 0
    second, ann.home = ann.home, first
    (ann.docs / "later").write_bytes(noise(200_000))
    ann.back_up()
    ann.home = second
    assert ann("target", "sync")[0] == 0
    assert "docs/later" in [one["key"] for one in ann("ls")[1]]
    assert files(ann)["sentence"].startswith("Your 3 files are safe on usb")


def test_a_check_finds_rot_in_the_store_of_the_computer_that_was_recovered_from(ann):
    ann.back_up()
    assert recover(ann, ann.usb, "laptop", "--replaces", "") == 0
    rot(ann.usb)
    assert ann("verify", "--deep")[0] == 5
    assert files(ann)["safety"] == "lost"
    said = ann.text("target", "sync")
    assert "usb has this computer's files" in said and "usb lacks data of the computer that you recovered from" in said


def test_removing_a_target_names_what_only_that_target_has(ann):
    ann.back_up("--local-copy", "no")
    snapshot = ann.last("snapshots")[1]["id"]
    with ann.unplugged():
        assert ann("target", "remove", "usb")[0] == 1
        assert "docs/film" in ann.stderr and snapshot in ann.stderr and "--force" in ann.stderr
        assert ann("target", "remove", "usb", "--force")[0] == 0
        assert "docs/film" in ann.stderr


def test_a_target_is_not_removed_while_it_has_the_last_copy_of_a_damaged_local_block(ann):
    ann.back_up()
    rot(ann.home / "store")
    with ann.unplugged():
        ann("verify", "--deep")
        assert ann("target", "remove", "usb")[0] == 1
        assert "docs/film" in ann.stderr
    assert ann("target", "remove", "usb")[0] == 0
    shutil.rmtree(ann.usb)
    assert ann.restored_film() == FILM


# --- damage


def test_a_failed_restore_lowers_the_counts_at_once(ann, tmp_path):
    ann.back_up("--local-copy", "no")
    ann.back_up("--local-copy", "no")
    rot(ann.usb)
    assert ann("restore", "docs", "-o", str(tmp_path / "back"))[0] != 0
    assert "--at" not in ann.stderr
    assert (files(ann)["safety"], target(ann)["condition"]) == ("lost", "damaged")
    ann.back_up("--local-copy", "no")
    ann("acknowledge", "--bad-sectors")
    assert (files(ann)["safety"], ann.restored_film()) == ("safe", FILM)


def test_a_successful_restore_records_that_another_file_of_the_disk_is_gone(ann):
    ann.back_up("--local-copy", "no")
    earlier = set(ann.usb.glob("capsa-target/*/*/segments/*"))
    (ann.docs / "note").write_text("a second one")
    ann.back_up()
    for path in set(ann.usb.glob("capsa-target/*/*/segments/*")) - earlier:
        path.unlink()
    assert ann.restored_film() == FILM
    assert (files(ann)["safety"], target(ann)["condition"]) == ("risk", "damaged")


def test_rot_that_a_drill_has_met_counts_until_an_update_has_replaced_it(ann):
    ann.back_up()
    rot(ann.usb)
    assert ann("drill")[0] == 5
    assert target(ann)["condition"] == "damaged" and target(ann)["files"] < 2
    assert ann.call(lambda connection: predict_loss(connection, {connection.home.node})).lost
    assert ann.last("target", "sync")[1]["update"]["repaired"] == 1
    assert ann("drill")[0] == 0


def test_the_backup_that_finds_its_only_copy_gone_stores_the_files_again(ann):
    ann.back_up("--local-copy", "no")
    delete(ann.usb)
    ann.back_up("--local-copy", "no")
    assert ann.restored_film() == FILM
    assert [one["complete"] for one in ann("snapshots")[1]] == [True, True]


def test_the_output_of_a_command_is_stored_again_if_the_disk_has_lost_it(ann):
    (script := ann.docs.with_name("dump")).write_bytes(FILM)
    backup = ("backup", "--as", "dump", "--to", str(ann.usb), "--local-copy", "no", "--stdin-from", "cat", str(script))
    assert ann(*backup)[0] == 0, ann.stderr
    delete(ann.usb)
    assert ann(*backup[:3], *backup[5:])[0] == 0
    assert ann("get", "dump", "-o", str(out := script.with_name("out")))[0] == 0, ann.stderr
    assert out.read_bytes() == FILM


def test_a_backup_fails_if_its_snapshot_cannot_be_restored_even_after_that(ann, monkeypatch):
    ann.back_up("--local-copy", "no")
    update = run.update_targets_after

    async def lose_the_film_first(*arguments):
        delete(ann.usb)
        await update(*arguments)

    monkeypatch.setattr(run, "update_targets_after", lose_the_film_first)
    assert ann("backup", str(ann.docs), "--local-copy", "no")[0] == 1
    assert "The snapshot is damaged" in ann.stderr


@pytest.mark.parametrize("condition", ["emptied", "damaged"])
def test_the_status_sees_that_a_disk_has_lost_its_states(ann, condition):
    ann.back_up()
    (ann.docs / "note").write_text("a second one")
    ann.back_up()
    newest = sorted(ann.usb.glob("capsa-target/*/states/*"))
    for path in newest if condition == "emptied" else newest[1:]:
        path.unlink()
    assert files(ann)["safety"] == "risk" and "safe on" not in files(ann)["sentence"]
    assert (target(ann)["condition"], target(ann)["files"]) == (condition, 0 if condition == "emptied" else 1)
    assert ann("target", "sync")[0] == 0
    assert "usb had" in ann.stderr
    assert files(ann)["safety"] == "safe"


def test_a_disk_that_cannot_be_read_keeps_counting(ann):
    ann.back_up()
    for descriptor in ann.usb.glob("capsa-target/target.json*"):
        descriptor.write_text("garbage")
    assert (target(ann)["condition"], target(ann)["files"]) == ("unreadable", 2)
    assert files(ann)["safety"] == "working" and "usb cannot be read now" in files(ann)["sentence"]


def test_a_clone_is_refused_as_a_second_target_but_a_moved_disk_is_not(ann):
    ann.back_up()
    clone = shutil.copytree(ann.usb, ann.usb.with_name("usb2"))
    assert ann("target", "add", str(clone))[0] == 7
    assert "copy" in ann.stderr and "--name" not in ann.stderr
    with ann.unplugged():
        assert ann("target", "add", str(clone), "--name", "Office")[0] == 7
        assert ann("target", "add", str(clone))[0] == 0
    assert [one["location"] for one in ann("target", "list")[1]] == [str(clone)]


# --- what one feature must not take from another


def test_removing_a_target_does_not_rely_on_another_one_that_was_emptied(ann):
    second = new_disk(ann, "usb2")
    assert ann("target", "add", str(second))[0] == 0
    ann.back_up("--local-copy", "no")
    for path in [*second.glob("capsa-target/*/states/*"), *second.glob("capsa-target/*/*/segments/*")]:
        path.unlink()
    assert target(ann, "usb2")["condition"] == "emptied"
    assert ann("target", "remove", "usb")[0] == 0, ann.stderr
    shutil.rmtree(ann.usb)
    assert ann.restored_film() == FILM


def test_a_forced_removal_fetches_all_that_is_intact(ann):
    for number in range(12):
        (ann.docs / f"other{number}").write_bytes(random.Random(number).randbytes(300_000))
    ann.back_up("--local-copy", "no")
    rot(ann.usb)
    assert ann("target", "remove", "usb", "--force")[0] == 0
    assert "usb has lost 1 block that no other place has" in ann.stderr
    shutil.rmtree(ann.usb)
    assert ann("restore", "docs", "-o", str(out := ann.docs.with_name("out")))[0] != 0
    assert len(list(out.glob("docs/*"))) == len(list(ann.docs.iterdir())) - 1


def test_a_recovery_notices_the_gaps_of_a_disk_whose_data_it_has_already(ann):
    second = new_disk(ann, "usb2")
    assert ann("target", "add", str(second))[0] == 0
    ann.back_up()
    delete(second)
    assert recover(ann, ann.usb, "laptop", "--replaces", "") == 0
    recover(ann, second, "laptop", "--replaces", "")
    assert target(ann, "usb2")["condition"] == "damaged" and target(ann, "usb2")["files"] < 2


def test_a_disk_is_damaged_if_the_backups_that_were_recovered_from_it_are_gone(ann):
    ann.back_up()
    first_states = list(ann.usb.glob("capsa-target/*/states/*"))
    assert recover(ann, ann.usb, "laptop", "--replaces", "") == 0
    assert ann("target", "sync")[0] == 0
    for path in first_states:
        path.unlink()
    assert target(ann)["condition"] == "damaged"
    assert "everything" not in ann.text("status") + ann.text("target", "list")


def test_wait_does_not_succeed_while_needed_data_is_lost(ann, tmp_path):
    ann.back_up()
    assert recover(ann, ann.usb, "laptop", "--replaces", "") == 0
    rot(ann.usb)
    assert ann("verify", "--deep")[0] == 5
    assert ann("target", "sync")[0] in (0, 1)
    assert ann("wait", "--timeout", "1s")[0] == 4
    assert ann("wait", "docs/film", "--timeout", "1s")[0] == 4


def test_damage_that_is_met_during_an_update_is_repaired_before_the_update_succeeds(ann, monkeypatch):
    ann.back_up()
    note_update = TargetLocations.note_update

    async def lose_the_film_first(locations, connection, *arguments):
        monkeypatch.setattr(TargetLocations, "note_update", note_update)
        delete(ann.usb)
        async with connection.using((await connection.used_prefixes())[0]) as store:
            await store.compare()
        await connection.report_losses()
        await note_update(locations, connection, *arguments)

    monkeypatch.setattr(TargetLocations, "note_update", lose_the_film_first)
    assert ann.last("target", "sync")[1]["update"]["repaired"]
    assert ann("drill", "--all")[0] == 0


def test_a_backup_that_fills_an_emptied_disk_from_the_folder_warns_of_the_emptying(ann):
    second = new_disk(ann, "usb2")
    assert ann("target", "add", str(second))[0] == 0
    ann.back_up()
    assert recover(ann, ann.usb, "laptop", "--replaces", "Ann") == 0
    assert ann("target", "add", str(second))[0] == 0
    shutil.rmtree(second)
    for path in ann.usb.glob("capsa-target/*/states/*"):
        path.unlink()
    assert ann("backup", str(ann.docs), "--adopt")[0] == 0, ann.stderr
    assert "usb had been emptied" in ann.stderr


def test_after_a_resumed_backup_the_status_can_count_the_files_without_keys(ann):
    ann.back_up()
    assert recover(ann, ann.usb, "laptop", "--replaces", "Ann") == 0
    shutil.rmtree(ann.docs)
    assert ann("resume", "docs", "--restore")[0] == 0, ann.stderr
    summary = ann.call(lambda connection: ask_summary(connection.link))
    assert sum(summary.current.files) == 2


def test_an_old_disk_image_counts_the_files_that_it_learns_of_from_its_disk(ann):
    ann.back_up()
    image = shutil.copytree(ann.home, ann.home.with_name("image"))
    (ann.docs / "later").write_text("stored after the image was made")
    ann.back_up()
    shutil.rmtree(ann.home)
    image.rename(ann.home)
    (ann.docs / "later").unlink()
    assert ann("target", "sync")[0] == 0, ann.stderr
    assert "Your 3 files are safe on usb" in files(ann)["sentence"]


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_backup_needs_no_disk_to_compare_a_file_whose_packs_are_only_there(ann, is_replaced):
    (ann.docs / "dump").write_text(random.Random(0).randbytes(5_000_000).hex())
    ann.back_up("--local-copy", "no")
    if is_replaced:
        assert recover(ann, ann.usb, "laptop", "--replaces", "Ann") == 0
        ann.back_up("--adopt")
    with ann.unplugged():
        code, documents = ann("backup", str(ann.docs), "--reread")
    assert code == 4, ann.stderr
    assert documents[0]["backup"]["stored"] == 0
