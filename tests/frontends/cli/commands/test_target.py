"""`backup --to`, `target` and `recover --from`, for one person with a disk and no running node."""

from __future__ import annotations

import random
import re
import shutil
import time

import pytest

from capsa.api.home.folder import DataDirectory
from capsa.errors import NoSpaceError
from capsa.frontends.cli.exits import Exit
from capsa.stores.targets.directory import DirectoryBucket
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import DAY, Ann, ann, days, files_of, film, objects_of
from tests.frontends.cli.inprocess import run, run_well
from tests.stores.targets.parity_files import is_parity, remove_parity
from tests.variants import few

__all__ = ["ann", "days"]
pytestmark = pytest.mark.gate


@pytest.mark.safety
@pytest.mark.parametrize("local_copy", ["yes", "no"])
def test_recover_restores_every_snapshot_from_a_copy_of_the_target_and_the_recovery_words(ann, local_copy):
    first = ann.backup("--to", ann.usb, "--local-copy", local_copy)
    assert "All backups of this computer go to the target" in first.stderr
    nights = {first.last["snapshot"]["id"]: read(ann.docs)}
    write(ann.docs, {"note": "second", "new": film("new")})
    (ann.docs / "sub" / "film").unlink()
    nights[ann.backup("--local-copy", local_copy).last["snapshot"]["id"]] = read(ann.docs)
    status = ann("status").last
    assert status["health"] == "ok" and bool(status["targets"][0]["only_there"]) == (local_copy == "no")
    copy = shutil.copytree(ann.usb / "capsa-target", ann.disk("copy") / "capsa-target", copy_function=shutil.copyfile)
    before = files_of(copy)
    assert "was last updated on" in ann.recover(copy, "--replaces", "Ann").stderr
    assert {snapshot: ann.restored("--at", snapshot) for snapshot in nights} == nights
    assert files_of(copy) == before
    [update] = ann.backup("--adopt").documents[0]["backup"]["targets"]
    assert update["state"] == "current" and update["copied"] < 100_000
    assert len(list(copy.glob("*/*/segments"))) == 1


@pytest.mark.safety
@pytest.mark.parametrize("name", few(["renamed", "note"]))
def test_restore_spares_a_local_file_whose_only_stored_copy_is_on_an_unplugged_target(ann, name):
    ann.backup("--to", ann.usb, "--local-copy", "no")
    backed_up = read(ann.docs)
    (ann.docs / "sub/film").rename(ann.docs / name)
    write(ann.docs, {"extra": "new, so it can be saved"})
    plug_in = ann.unplug(ann.usb)
    restore = ("restore", "docs", "--in-place", "--overwrite", "--delete", "--yes")

    outcome = str(ann(*restore, code=Exit.FAILED))
    assert read(ann.docs) == {"note": "first", name: film("film")}
    assert "could not be backed up first" in outcome and "--no-backup" not in outcome

    plug_in()
    ann(*restore)
    assert read(ann.docs) == backed_up


@pytest.mark.full
def test_a_recovered_computer_with_a_passphrase_saves_a_file_again_that_only_an_absent_disk_has(ann):
    ann.backup("--to", ann.usb)
    shutil.rmtree(ann.home)
    (secret := ann.folder / "secret").write_text("correct horse")
    secret.chmod(0o600)
    keys = ("--passphrase-file", secret)
    ann("recover", "--from", ann.usb, "--phrase-file", ann.folder / "words", "--replaces", "Ann", *keys)
    shutil.rmtree(ann.docs)
    ann("restore", "docs", "-o", ann.folder, *keys)
    ann.backup(*keys)
    (ann.docs / "sub/film").rename(ann.docs / "renamed")
    ann.unplug(ann.usb)
    outcome = ann("restore", "docs", "--in-place", "--delete", "--yes", *keys, code=Exit.FAILED)
    assert "Plug in its disk" in outcome.stderr
    assert read(ann.docs) == {"note": "first"}
    [saved] = [line["key"] for line in ann("ls", "before-restore", *keys).documents]
    ann("get", saved, "-o", ann.folder / "saved", *keys)
    assert (ann.folder / "saved").read_text() == film("film")


@pytest.mark.full
@pytest.mark.parametrize("size", few([5_000, 400_000]))
@pytest.mark.parametrize("change", few(["renamed", "touched", "appended to"]))
def test_a_recovered_computer_backs_up_without_the_disk_that_has_a_related_file(ann, change, size):
    write(ann.docs, {"other": (content := film("other")[:size])})
    ann.backup("--to", ann.usb)
    ann.recover(ann.usb, "--replaces", "Ann")
    shutil.rmtree(ann.docs)
    ann("restore", "docs", "-o", ann.folder)
    ann.backup()
    if change == "renamed":
        (ann.docs / "other").rename(ann.docs / "renamed")
    else:
        write(ann.docs, {"other": content + "more" * (change == "appended to")})
    plug_in = ann.unplug(ann.usb)

    summary = ann.backup(code=Exit.FEWER_COPIES).documents[0]["backup"]
    assert not summary["failed"] and summary["stored"]
    plug_in()
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_an_absent_disk_is_normal_until_it_is_named_or_overdue_and_its_mount_point_stays_empty(ann, days):
    ann.backup("--to", ann.usb)
    plug_in = ann.unplug(ann.usb)
    lacked = [ann.backup(code=4).last["snapshot"]["id"]]
    named = ann.backup("--to", ann.usb, code=1)
    assert "is not there" in named.stderr and not list(ann.usb.iterdir())
    status = ann("status").last
    assert sorted(status["targets"][0]["lacks"]) == sorted([*lacked, named.last["snapshot"]["id"]])
    assert status["health"] == "degraded" and "not been updated" not in str(status["reasons"])
    days(15)
    assert "has not been updated since" in str(ann("status").last["reasons"])
    ann("target", "sync", code=1)
    plug_in()
    ann("target", "sync")
    assert ann("status").last["health"] == "ok"


@pytest.mark.full
def test_two_disks_take_turns_at_one_mount_point_also_without_a_local_copy(ann):
    ann("target", "add", ann.usb, "--name", "Home")
    home = ann.usb.rename(ann.usb.with_name("home"))
    ann.usb.mkdir()
    ann("target", "add", ann.usb, "--name", "Office")
    ann.backup("--local-copy", "no")
    office, _ = ann.usb.rename(ann.usb.with_name("office")), home.rename(ann.usb)
    ann("target", "sync")
    assert [(one["name"], one["current"]) for one in ann("target", "list").documents] == [
        ("Home", True),
        ("Office", True),
    ]
    assert ann("status").last["bytes"] < 100_000
    for disk in (ann.usb, office):
        ann.recover(disk)
        assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_a_second_disk_is_filled_from_the_folder_and_the_snapshots_that_it_lacks_are_named(ann):
    write(ann.docs, {"old": film("old")})
    (ann.docs / "photo.jpg").write_bytes(photo := random.Random(0).randbytes(3_000_000))
    old = ann.backup("--to", ann.usb, "--local-copy", "no").last["snapshot"]["id"]
    (ann.docs / "old").unlink()
    plug_in, second = ann.unplug(ann.usb), ann.disk("second")
    ann.backup("--to", second)
    assert not ann.backup().documents[0]["backup"]["sent"]
    status = ann("status").last
    lacks = {one["name"]: one["lacks"] for one in status["targets"]}
    assert (status["health"], status["damaged"], lacks["second"]) == ("ok", 0, [old])
    write(ann.docs, {"old again": film("old")})
    ann.backup()
    alone = shutil.copytree(second, ann.folder / "disks" / "alone")
    plug_in()
    ann("target", "sync")
    assert [one["lacks"] for one in ann("target", "list").documents] == [[], []]
    for disk, snapshot in ((alone, "latest"), (alone, old), (second, old), (ann.usb, "latest")):
        ann.recover(disk)
        shutil.rmtree(out := ann.folder / "out", ignore_errors=True)
        ann("restore", "docs", "--at", snapshot, "-o", out)
        assert (out / "docs" / "photo.jpg").read_bytes() == photo
        assert (out / "docs" / "sub" / "film").read_text() == film("film")
        assert (out / "docs" / "old").exists() == (snapshot == old)


def test_a_target_on_the_same_disk_is_never_safe_and_one_within_the_folder_is_not_backed_up(ann):
    (inside := ann.docs / "backup").mkdir()
    assert "on the same disk" in ann.backup("--to", inside, code=4).stderr
    ann.backup(code=4)
    assert ann.restored().keys() == {"note", "sub/film"}
    assert "on one disk only" in str(ann("status").last["reasons"])


def test_its_finder_gets_no_name_content_or_secret_and_cannot_write_to_it_or_recover(ann, tmp_path):
    ann.backup("--to", ann.usb)
    before = files_of(ann.usb)
    for secret in (DataDirectory.open(ann.home).secret(), b"film", film("film")[:32].encode(), b"\xa3Ann"):
        assert not [path for path, data in before.items() if secret in data]
    (tmp_path / "eve").mkdir()
    eve = Ann(tmp_path / "eve")
    assert "somebody else's" in eve.backup("--to", ann.usb, code=7).stderr
    assert "nobody in your network" in eve("target", "import", ann.usb, code=7).stderr
    refusal = " ".join(eve.recover(ann.usb, code=7).stderr.split())
    assert "does not belong" in refusal and "If you backed up to a folder inside that place" in refusal
    assert files_of(ann.usb) == before and not eve.home.exists()


@pytest.mark.safety
def test_a_computer_that_has_lost_its_store_does_not_replace_the_last_backup_on_the_target(ann):
    ann.backup("--to", ann.usb)
    good, plug_in = read(ann.docs), ann.unplug(ann.usb)
    write(ann.docs, {"note": "second"})
    ann.backup(code=4)
    shutil.rmtree(ann.home / "store")
    plug_in()
    assert "keeps its last state" in ann("target", "sync", code=1).stderr
    ann.recover(ann.usb)
    assert ann.restored() == good


@pytest.mark.safety
def test_dropping_the_local_copy_loses_nothing_if_the_copy_on_the_target_is_corrupt(ann):
    ann.backup("--to", ann.usb)
    flip(objects_of(ann.usb)[0])
    ann.backup("--local-copy", "no")
    assert ann("status").last["bytes"] < 100_000
    ann("offload", "--undo", "-r", "docs")
    ann.unplug(ann.usb)
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_an_earlier_mount_point_stays_empty_and_a_folder_on_the_disk_itself_is_not_safe(ann):
    ann.backup("--to", ann.usb)
    moved = ann.usb.rename(ann.usb.with_name("usb1"))
    ann.usb.mkdir()
    ann.backup("--to", moved)
    write(photos := moved / "photos", {"sea": "blue"})
    assert "on the same disk" in ann("backup", photos, code=4).stderr
    ann.backup("--to", moved, code=4)
    assert ann("status").last["health"] == "degraded"
    ann.unplug(moved)
    ann.backup("--to", ann.usb, code=1)
    assert not list(ann.usb.iterdir())


@pytest.mark.full
def test_the_replacement_of_two_computers_takes_in_what_a_newer_disk_has_of_both(ann, days):
    ann.backup("--to", ann.usb)
    bee, pictures = ann.folder / "bee", ann.folder / "pictures"
    run_well(
        bee,
        "recover",
        "--from",
        str(ann.usb),
        "--phrase-file",
        str(ann.folder / "words"),
        "--no-passphrase",
        "--name",
        "Bee",
    )
    write(pictures, {"early": "early"})
    run_well(bee, "backup", str(pictures))
    old = shutil.copytree(ann.usb, ann.folder / "disks" / "old")
    write(pictures, {"late": "late"})
    write(ann.docs, {"late": "late"})
    run_well(bee, "backup", str(pictures))
    ann.backup()
    ann.recover(old, "--replaces", "Ann")
    ann("recover", "--replaces", "Bee")
    ann.unplug(old)
    ann("target", "add", ann.usb)
    for _ in range(3):
        days(20)
        ann("target", "sync")
    assert len([folder for folder in ann.usb.glob("capsa-target/*/*/segments") if list(folder.iterdir())]) == 1
    ann.recover(ann.usb)
    assert {"docs/late", "pictures/late"} <= {one.get("key") for one in ann("find", "late").documents}


def size_without_parity(disk):
    return sum(len(data) for path, data in files_of(disk).items() if not is_parity(path))


def flip(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)
    remove_parity(path)


@pytest.mark.parametrize(
    ("damage", "words"),
    [
        (flip, ["--check"]),
        pytest.param(lambda path: path.write_bytes(b""), [], marks=pytest.mark.full),
        pytest.param(lambda path: path.unlink(), [], marks=pytest.mark.full),
        pytest.param(lambda path: shutil.rmtree(path.parent), [], marks=pytest.mark.full),
    ],
    ids=["rotten", "cut short", "deleted", "all deleted"],
)
def test_damage_on_the_disk_is_repaired(ann, damage, words):
    ann.backup("--to", ann.usb)
    damage(objects_of(ann.usb)[0])
    assert ann("target", "sync", *words).last["update"]["copied"] > 200_000
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)


@pytest.mark.safety
def test_a_target_deletes_no_expired_data_while_a_mass_change_is_unacknowledged(ann, days):
    ann("target", "add", ann.usb, "--bin-days", "5")
    ann.backup()
    large = objects_of(ann.usb)[0]
    shutil.rmtree(ann.docs)
    write(ann.docs, {str(number): "text" for number in range(30)})
    ann.backup("--keep-last", "1", "--acknowledge")
    for _ in range(2):
        days(2)
        ann("target", "sync")
    write(ann.docs, {str(number): "garbled" for number in range(30)})
    ann.backup()
    for _ in range(3):
        days(5)
        ann("target", "sync")
    assert large.exists()
    ann("acknowledge")
    for _ in range(2):
        days(5)
        ann("target", "sync")
    assert not large.exists()
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_a_recovered_computer_restores_what_ransomware_removed_before_the_last_update(ann, days):
    ann.backup("--to", ann.usb)
    good = read(ann.docs)
    days(3)
    ann("forget", *(one["id"] for one in ann("snapshots").documents))
    ann("rm", "-r", "docs")
    ann("target", "sync")
    ann.recover(ann.usb, "--replaces", "Ann")
    ann("bin", "restore", "--at", time.strftime("%Y-%m-%d %H:%M", time.localtime(time.time() + DAY)), code=4)
    assert ann.restored() == good


@pytest.mark.safety
def test_target_remove_first_fetches_the_data_that_only_the_target_has_or_requires_force(ann):
    ann.backup("--to", ann.usb, "--local-copy", "no")
    name, plug_in = ann("target", "list").last["name"], ann.unplug(ann.usb)
    assert "--force" in ann("target", "remove", name, code=1).stderr
    plug_in()
    before = files_of(ann.usb)
    ann("target", "remove", name)
    assert files_of(ann.usb) == before and ann.restored() == read(ann.docs)
    write(ann.docs, {"new": film("new")})
    ann.backup("--to", ann.usb, "--local-copy", "no")
    shutil.rmtree(ann.usb)
    ann("target", "remove", name, "--force")
    ann.backup("--to", other := ann.disk("other"))
    ann.recover(other)
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_a_target_is_updated_while_the_keys_are_locked(ann, tmp_path):
    (tmp_path / "locked").mkdir()
    locked = Ann(tmp_path / "locked", passphrase="twelve boxers hunt")
    (phrase := tmp_path / "passphrase").write_text("twelve boxers hunt")
    locked("target", "add", locked.usb, "--passphrase-file", phrase)
    run_well(locked.home, "put", "-r", str(locked.docs), "--copies", "0", "--passphrase-file", str(phrase))
    locked("target", "sync")
    assert locked.recover(locked.usb).last["files"] >= 2


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        (["target", "add", "nowhere/usb"], 3, "There is no folder"),
        (["target", "add", "smb://nas/backup"], 2, "Mount a share first"),
        (["target", "add", ".", "--endpoint", "https://example.net"], 2, "only for a target in a bucket"),
        (["target", "add", ".", "--bin-days", "0"], 2, "1 to 3,650"),
        (["target", "sync"], 3, "no target"),
        (["target", "remove", "USB"], 3, "No target is called"),
    ],
    ids=range(6),
)
def test_bad_input_gets_one_sentence(ann, monkeypatch, words, code, said):
    monkeypatch.chdir(ann.usb)
    assert said in ann(*words, code=code).stderr and not list(ann.usb.iterdir())


@pytest.mark.full
def test_a_full_disk_is_not_blocked_by_what_did_not_fit_once_that_is_removed(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    before, write_file = size_without_parity(ann.usb), DirectoryBucket.put

    async def put_if_small(self, name, parts):
        if sum(map(len, parts)) > 100_000:
            raise NoSpaceError("The target is full.")
        return await write_file(self, name, parts)

    monkeypatch.setattr(DirectoryBucket, "put", put_if_small)
    write(ann.docs, {"more": film("more")})
    ann.backup(code=4)
    (ann.docs / "more").unlink()
    run(ann.home, "backup", str(ann.docs), "--keep-last", "1")
    ann("bin", "empty", "--yes")
    ann("target", "sync")
    assert size_without_parity(ann.usb) < before + 100_000
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)
    assert ann("status").last["targets"][0]["current"]


@pytest.mark.full
def test_a_known_target_can_be_renamed_but_its_bin_keeps_its_period(ann):
    ann("target", "add", ann.usb, "--bin-days", 10)
    ann("target", "add", ann.usb, "--name", "Home")
    assert "for 10 days, not 90" in ann("target", "add", ann.usb, "--bin-days", 90, code=Exit.REFUSED).stderr
    assert [(one["name"], one["bin_days"]) for one in ann("status").last["targets"]] == [("Home", 10)]


@pytest.mark.full
def test_a_second_recovery_adds_what_the_first_disk_lacks(ann):
    write(ann.docs, {"old": film("old")})
    first, then = ann.backup("--to", ann.usb, "--local-copy", "no").last["snapshot"]["id"], read(ann.docs)
    plug_in = ann.unplug(ann.usb)
    (ann.docs / "old").unlink()
    ann.backup("--to", second := ann.disk("second"), "--local-copy", "no")
    assert "If you have another target" in ann.recover(second, code=Exit.INTEGRITY).stderr
    plug_in()
    ann("recover", "--from", ann.usb, "--phrase-file", ann.folder / "words", "--no-passphrase")
    assert ann.restored("--at", first) == then


@pytest.mark.full
def test_an_incomplete_update_is_named_and_the_last_complete_one_is_restored(ann, days, monkeypatch):
    monkeypatch.setattr("capsa.node.targets.eviction._ROOM_MIN", 2**62)  # content does not wait for the absent disk
    ann.backup("--to", ann.usb, "--local-copy", "no")
    good, plug_in = read(ann.docs), ann.unplug(ann.usb)
    days(1)
    write(ann.docs, {"sub/film": film("cut again")})
    other = ann.disk("other")
    ann.backup("--to", other, "--local-copy", "no", "--keep-last", "1")
    last = ann("snapshots").last["id"]
    ann.unplug(other)
    plug_in()
    for number in range(3):
        days(40)
        write(ann.folder, {"extra": str(number)})
        run(ann.home, "put", str(ann.folder / "extra"), "--as", f"extra {number}")
        ann("target", "sync", code=1)
    found = ann.recover(ann.usb, "--replaces", "Ann", "--quiet", code=Exit.INTEGRITY)
    assert [found.last[name] for name in ("complete", "missing", "damaged_snapshots")] == [
        False,
        ["docs/sub/film"],
        [last],
    ]
    assert "1 file is missing: docs/sub/film" in found.stderr
    [when] = re.findall(r"capsa bin restore --at (\S+)'", found.stderr)
    ann("bin", "restore", "--at", when, code=4)
    assert ann.restored("--at", when) == good


@pytest.mark.safety
def test_recover_from_a_target_that_has_lost_a_segment_reports_the_loss(ann):
    ann.backup("--to", ann.usb)
    write(ann.docs, {"new": film("new"), "newer": film("newer")})
    before = objects_of(ann.usb)
    ann.backup()
    before[0].unlink()
    assert not ann.recover(ann.usb, code=Exit.INTEGRITY).last["complete"]


@pytest.mark.full
def test_dropping_removed_files_frees_a_full_disk(ann, days, monkeypatch):
    (ann.docs / "large").write_bytes(random.Random(0).randbytes(9_000_000))
    ann.backup("--to", ann.usb)
    capacity = size_without_parity(ann.usb)
    write_file = DirectoryBucket.put

    async def put_if_it_fits(self, name, parts):
        if sum(map(len, [*files_of(ann.usb).values(), *parts])) > capacity:
            raise NoSpaceError("The target is full.")
        return await write_file(self, name, parts)

    monkeypatch.setattr(DirectoryBucket, "put", put_if_it_fits)
    (ann.docs / "large").unlink()
    write(ann.docs, {"new": film("new"), "note": "second"})
    assert "is full" in ann.backup("--keep-last", "1", "--acknowledge", code=4).stderr
    assert "'capsa du'" in ann("target", "sync", code=1).stderr
    ann("target", "sync", "--drop-removed", code=1)
    for passed in (29, 2):
        days(passed)
        ann("target", "sync", code=1)
    days(1)
    assert ann("target", "sync").last["update"]["freed"] > 5_000_000
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)
