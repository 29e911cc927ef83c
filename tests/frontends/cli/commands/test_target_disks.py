"""What the owner sees of parity, of bad sectors, and of the limit of FAT32."""

# ruff: noqa: F811

from __future__ import annotations

import errno
import math
import os
import re
import shlex

import pytest

from capsa import Client
from capsa.api.targets.addresses import advise_on_missing_folder
from capsa.core.control.targets import TargetAddress
from capsa.core.health.fat32 import FAT32_CAPACITY, warn_of_fat32
from capsa.errors import UsageError
from capsa.frontends.cli import main
from capsa.frontends.cli.exits import Exit
from capsa.frontends.http.routes import remedies
from capsa.platform.space import DiskSpace
from capsa.stores.targets import directory
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.small_target import Owner
from tests.frontends.cli.commands.target_owner import ann, files_of, film, objects_of  # noqa: F401
from tests.frontends.http.handlers import call_from_page
from tests.stores.bucket.service import s3_service
from tests.stores.targets.read_errors import invert

pytestmark = pytest.mark.full
GB = 10**9


def sidecars_of(disk):
    return {path.name for path in disk.glob("capsa-target/*/*/parity/*")}


def listed(ann, *fields):
    [target] = ann("target", "list").documents
    return tuple(target[field] for field in fields)


def test_the_choice_of_parity_stays_and_the_advice_adds_what_is_missing(ann, monkeypatch):
    monkeypatch.setattr("capsa.node.targets.parity_upkeep._CATCH_UP_SIZE", 0)  # as for a large target
    ann("target", "add", ann.usb, "--parity", "off")
    ann.backup("--to", ann.usb)
    ann("target", "add", ann.usb)
    ann("target", "sync", "--check")
    assert not sidecars_of(ann.usb) and listed(ann, "parity", "parity_advice") == (False, "")

    advice = ann("target", "add", ann.usb, "--parity", "on").last["update"]["parity_advice"]
    assert listed(ann, "parity", "objects_without_parity") == (True, len(objects_of(ann.usb)))
    assert ann("status").last["reasons"] == [advice]
    ann(*shlex.split(advice.partition("run: capsa ")[2]))
    assert ann("status").last["health"] == "ok"
    assert sidecars_of(ann.usb) == {path.name for path in objects_of(ann.usb)}
    assert listed(ann, "objects_without_parity", "parity_advice", "corrected_sectors") == (0, "", 0)


def test_a_wrong_choice_of_parity_adds_no_target(ann):
    with s3_service() as service:
        bucket = ("s3://backups/ann", "--endpoint", service.url)
        assert "in a folder" in ann("target", "add", *bucket, "--parity", "on", code=Exit.USAGE).stderr
    with Client(ann.home, passphrase="") as client:
        with pytest.raises(UsageError):
            client.add_target(ann.usb, parity="off")
        assert client.targets() == []


def test_a_bad_sector_counts_once_and_warns_until_it_is_acknowledged(ann):
    ann.backup("--to", ann.usb, "--local-copy", "no")
    intact = (largest := objects_of(ann.usb)[0]).read_bytes()
    invert(largest, 10 * 4096)
    for out in ("first", "second"):
        assert "corrected 1 bad sector on" in ann("restore", "docs", "-o", ann.folder / out).stderr
    assert "sync --check" in (said := ann("target", "list").stderr) and "rewritten" not in said
    assert ann("target", "sync", "--check").last["update"]["corrected_sectors"] == 0
    assert largest.read_bytes() == intact and listed(ann, "corrected_sectors", "condition") == (1, "present")

    ann("acknowledge")
    assert "Replace the disk" in ann.backup().stderr and "Replace the disk" in ann("target", "list").stderr
    with Client(ann.home, passphrase="") as client:
        assert client.health().safety == "working"
    assert ann("acknowledge", "--bad-sectors").last == {"bad_sectors": [ann.usb.name]}
    assert ann("status").last["health"] == "ok" and "bad sector" not in ann.backup().stderr

    invert(largest, 10 * 4096)
    checked = ann("target", "sync", "--check")
    assert checked.last["update"]["corrected_sectors"] == 1 and "1 more bad sector" in checked.stderr
    assert listed(ann, "corrected_sectors") == (2,)
    assert "rewritten" in checked.stderr and "sync --check" not in checked.stderr


@pytest.mark.parametrize(("local_copy", "code"), [("yes", Exit.DONE), ("no", Exit.FAILED)])
def test_damage_beyond_parity_warns_of_the_disk_and_names_its_cure(ann, local_copy, code):
    ann.backup("--to", ann.usb, "--local-copy", local_copy)
    with objects_of(ann.usb)[0].open("r+b") as file:
        file.seek(40_000)
        file.write(bytes(100_000))
    said = ann("target", "sync", "--check", code=code).stderr
    assert "its disk may be failing" in said and ("Another backup replaces the damaged data" in said) == bool(code)
    ann.backup()
    assert "its disk may be failing" in ann.backup().stderr
    assert ann("status").last["files"]["safety"] == "working"
    ann("acknowledge", "--bad-sectors")
    assert "failing" not in ann.backup().stderr and ann.restored() == read(ann.docs)


def test_a_backup_that_does_not_fit_says_that_parity_was_deleted(tmp_path, monkeypatch):
    owner = Owner(tmp_path, monkeypatch)
    assert "capsa deletes parity" in owner.fill_disk().stderr


def lose_parity(tmp_path, monkeypatch):
    """Return an owner whose disk has a complete backup, which fitted only in place of its parity."""
    owner = Owner(tmp_path, monkeypatch)
    owner.make("large", 3_000_000)
    owner.backup("--to", owner.usb)
    owner.capacity = owner.used + 1_100_000
    owner.make("new", 1_000_000)
    owner.backup()
    return owner


@pytest.mark.safety
def test_a_target_that_is_too_full_for_parity_lowers_the_health_status_until_it_has_parity_again(tmp_path, monkeypatch):
    owner = lose_parity(tmp_path, monkeypatch)
    owner("target", "sync", "--check")
    status = owner("status").last
    assert status["health"] == "degraded" and "has no parity" in status["reasons"][0]
    [message] = [one for one in call_from_page(owner.home, remedies.get_banner).messages if "parity" in one.text]
    owner.capacity = None
    [check] = [button.remedy for button in message.buttons if button.remedy]
    owner(*check.words)
    assert owner("status").last["health"] == "ok"


def test_doing_without_parity_ends_the_warning_about_a_full_target(tmp_path, monkeypatch):
    owner = lose_parity(tmp_path, monkeypatch)
    with Client(owner.home, passphrase="") as client:
        health = client.health()
    assert health.safety == "working"
    owner(*shlex.split(health.advice.rpartition("run: capsa ")[2]))
    assert owner("status").last["health"] == "ok"


def test_a_name_in_place_of_a_location_is_explained_and_the_list_says_that_parity_is_off(ann, capsys):
    ann("target", "add", ann.usb, "--name", "stick")
    assert str(ann.usb) in ann("target", "add", "stick", "--parity", "off", code=Exit.NOT_FOUND).stderr
    for choice in ("on", "off"):
        ann("target", "add", ann.usb, "--parity", choice)
        main(["--home", str(ann.home), "target", "list"])
        assert ("parity is off" in capsys.readouterr().out) == (choice == "off")


def test_only_an_absolute_sftp_path_gets_the_hint_at_the_login_folder():
    locations = (b"sftp://nas/backups", b"sftp://nas/~/backups", b"/backups")
    assert ["/~/" in advise_on_missing_folder(TargetAddress(one)).text for one in locations] == [True, False, False]


@pytest.mark.parametrize(
    ("lose", "code"), [(os.unlink, Exit.NOT_FOUND), (lambda path: path.write_bytes(bytes(276)), Exit.INTEGRITY)]
)
def test_the_advice_recovers_a_target_that_has_lost_both_descriptors(ann, lose, code):
    ann.backup("--to", ann.usb)
    inner, descriptor, copy = sorted(ann.usb.glob("capsa-target/*"))
    lose(descriptor)
    lose(copy)
    before = files_of(ann.usb)
    assert "16 letters and digits" in ann.recover(ann.usb, code=code).stderr
    [text] = re.findall(r"\{.*\}", ann.recover(inner, code=Exit.INTEGRITY).stderr)
    assert files_of(ann.usb) == before
    descriptor.write_text(text)
    ann.recover(inner, "--replaces", "Ann")
    assert ann.restored() == read(ann.docs)
    ann("target", "sync", "--check")
    assert copy.read_text() == text


def test_after_a_recovery_the_advice_replaces_the_failing_disk(ann):
    ann.backup("--to", ann.usb)
    for path in (*objects_of(ann.usb), *ann.usb.glob("*/*/states/*")):
        invert(path)
    before = files_of(ann.usb)
    assert "its disk may be failing" in str(ann.recover(ann.usb, "--replaces", "Ann"))
    assert files_of(ann.usb) == before
    resumed = ann("resume", "docs", "--restore", "--folder", ann.folder / "again", "--yes")
    assert "Replace the disk" in resumed.stderr

    ann("target", "add", new := ann.disk("new"))
    ann("target", "remove", ann.usb.name)
    ann("target", "sync")
    assert ann("status").last["health"] == "ok"
    ann.recover(new)
    assert ann.restored() == read(ann.docs)


def format_disks(monkeypatch, *, is_fat, size, free):
    for module in ("capsa.api.targets.disks", "capsa.stores.targets.directory"):
        monkeypatch.setattr(f"{module}.is_on_fat", lambda folder: is_fat)
        monkeypatch.setattr(f"{module}.disk_space", lambda folder: DiskSpace(free, size, read_only=False))


def test_the_limit_of_fat32_follows_from_the_names_of_objects_and_sidecars(ann):
    ann.backup("--to", ann.usb)
    names = sidecars_of(ann.usb) | {path.name for path in objects_of(ann.usb)}
    [entries] = {1 + math.ceil(len(name) / 13) for name in names}
    assert (files := (65536 - 2) // entries) == 9362 and files * 14 * 2**20 > FAT32_CAPACITY
    assert "take 200" in warn_of_fat32("usb", disk_size=500 * GB, stored=200 * GB)[0]


@pytest.mark.parametrize(("is_fat", "size", "count"), [(True, 500 * GB, 1), (True, 128 * GB, 0), (False, 500 * GB, 0)])
def test_a_fat32_disk_that_cannot_be_filled_gets_one_warning_when_it_is_added(ann, monkeypatch, is_fat, size, count):
    format_disks(monkeypatch, is_fat=is_fat, size=size, free=size)
    assert [ann.backup("--to", ann.usb).stderr.count("exFAT") for _ in range(2)] == [count, 0]
    assert ann("target", "add", ann.disk("second")).stderr.count("exFAT") == count
    with Client(ann.home, passphrase="") as client:
        assert str(client.backup(ann.docs, to=ann.disk("third")).warnings).count("exFAT") == count


@pytest.mark.parametrize(("is_fat", "free", "is_named"), [(True, GB, True), (True, 0, False), (False, GB, False)])
def test_a_full_folder_on_fat32_is_named_as_the_cause(ann, monkeypatch, is_fat, free, is_named):
    ann.backup("--to", ann.usb)
    saved, sidecars, rename = read(ann.docs), sidecars_of(ann.usb), directory.replace_file_in

    def rename_unless_object(*names, folder, folder_path):
        if folder_path.name == "segments":
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        rename(*names, folder=folder, folder_path=folder_path)

    monkeypatch.setattr(directory, "replace_file_in", rename_unless_object)
    format_disks(monkeypatch, is_fat=is_fat, size=500 * GB, free=free)
    write(ann.docs, {"new": film("new")})
    failed = ann.backup("--to", ann.usb, code=Exit.FAILED)
    for said in (failed.stderr, str(ann("status").last["reasons"])):
        assert "is full" in said and ("FAT32" in said) == ("exFAT" in said) == is_named
    assert not is_named or sidecars_of(ann.usb) == sidecars, "deleting parity cannot help"
    ann.recover(ann.usb)
    assert ann.restored() == saved
