"""A backup and the folder of an access key that overlap."""

from __future__ import annotations

import pytest

import capsa
from capsa.api.backup.command import backup
from capsa.api.backup.jobs.editing import read_schedules
from capsa.api.backup.jobs.resume import resume_backup
from capsa.api.desktop.backups import add_backup
from capsa.api.health.status import read_status
from capsa.api.members.replacement import replace_computer
from capsa.api.runtime import SystemEntropy
from capsa.api.view.access_keys import AccessKeys, new_access_key
from capsa.core.access import Right
from capsa.errors import RefusedError, UnreachableError
from tests.api.household import fill, household
from tests.frontends.cli.inprocess import run, run_well

pytestmark = pytest.mark.gate
OVERLAP = "The access key phone is for the folder photos/phone, but can only read the backup photos."


@pytest.fixture
def home(tmp_path):
    capsa.create_home(tmp_path / "ann", name="Ann", copies=0)
    return tmp_path / "ann"


@pytest.fixture
def photos(tmp_path):
    return str(fill(tmp_path / "photos", "sea.jpg"))


def save_key(root, name="phone", folder="photos/phone", expires=None):
    """Save a key that was made in 2001, without any check."""
    rights = frozenset({Right.ADD})
    folders = folder and [folder]
    AccessKeys(root).add(new_access_key(name, folders, rights, expires=expires, now=1e9, entropy=SystemEntropy()))


def test_a_key_for_writing_into_a_backup_is_refused(home, photos):
    run_well(home, "backup", photos, "--as", "ann/photos")
    for folder in ("ann/photos/", "s3://ann/photos/phone"):
        refused = run(home, "access", "add", "phone", "--folder", folder)
        assert refused.code == 7 and "overlaps the backup ann/photos" in refused.stderr
    assert not AccessKeys(home).all()
    assert "backup" not in run_well(home, "access", "add", "beside", "--folder", "ann/photos2").stderr
    assert "backup" not in run_well(home, "access", "add", "viewer", "--folder", "ann", "--can", "read").stderr
    assert "can only read the backup ann/photos" in run_well(home, "access", "add", "all", "--all-folders").stderr
    assert "can only read the backup ann/photos" in run_well(home, "access", "add", "above", "--folder", "ann").stderr
    assert "access key" not in str(run_well(home, "status").last["reasons"])


def test_a_new_backup_that_would_shut_out_a_program_is_refused(home, photos):
    save_key(home)
    for options in ([], ["--adopt"], ["--dry-run"], ["--daily", "03:00"], ["--as", "photos/phone"]):
        refused = run(home, "backup", photos, *options)
        assert refused.code == 7 and "the access key phone" in refused.stderr
    with capsa.Client(home) as client, pytest.raises(RefusedError, match="the access key phone"):
        client.backup(photos)
    assert not read_schedules(home) and not run_well(home, "ls").documents
    run_well(home, "backup", photos, "--as", "photo")


@pytest.mark.full
def test_shared_keys_and_backups_are_kept_apart_too(home, photos):
    run_well(home, "access", "add", "phone", "--folder", "photos/phone", "--shared")
    refused = run(home, "backup", photos)
    assert refused.code == 7 and "the access key phone" in refused.stderr
    run_well(home, "access", "remove", "phone")
    run_well(home, "backup", photos)
    assert run(home, "access", "add", "phone", "--folder", "photos/phone", "--shared").code == 7


def test_other_keys_let_a_backup_begin_and_one_for_all_folders_is_reported_once(home, photos):
    save_key(home, expires="1d")
    save_key(home, "all", None)
    run_well(home, "access", "add", "viewer", "--folder", "photos", "--can", "read")
    assert "The access key all is for all folders" in run_well(home, "backup", photos).stderr
    assert "access key" not in run_well(home, "backup", photos).stderr


def test_an_established_backup_goes_on_and_the_overlap_is_reported(home, photos):
    run_well(home, "backup", photos)
    save_key(home)
    assert OVERLAP in run_well(home, "backup", photos).stderr
    assert OVERLAP in str(run_well(home, "status").last["reasons"])
    assert OVERLAP in str(run(home, "doctor").documents)
    (home / "access.json").write_text("[{")
    run_well(home, "backup", photos)


def test_a_backup_is_not_taken_for_new_while_snapshots_cannot_be_read(home, photos, monkeypatch):
    async def find_unreadable(connection):
        return ["a snapshot"]

    save_key(home)
    monkeypatch.setattr("capsa.api.backup.overlaps.find_unreadable", find_unreadable)
    assert OVERLAP in run_well(home, "backup", photos).stderr


def test_a_key_is_made_while_the_catalog_cannot_be_read(home, monkeypatch):
    async def read_all(connection):
        raise UnreachableError("The bucket does not answer.")

    monkeypatch.setattr("capsa.api.snapshots.listing._read_all", read_all)
    assert "cannot be read now" in run_well(home, "access", "add", "nas", "--folder", "nas").stderr


def test_with_locked_keys_the_schedule_is_checked_and_no_passphrase_is_needed(tmp_path, photos):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0, passphrase="twelve boxers hunt")
    (home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{photos}"\nevery = "1d"\n')
    assert run(home, "access", "add", "phone", "--folder", "photos/phone").code == 7
    assert "only this computer's scheduled" in run_well(home, "access", "add", "nas", "--folder", "nas").stderr


async def test_the_web_ui_chooses_a_name_that_no_program_has(tmp_path, photos):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        save_key(ann.home.root)
        assert await add_backup(ann, photos) == "photos (ann)"


async def test_a_backup_of_another_computer_is_reported_and_can_be_resumed(tmp_path, photos):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        await backup(ann, photos, None, {"daily": "03:00"})
        laptop = await house.recover("laptop")
        save_key(laptop.home.root)
        assert OVERLAP in str((await read_status(laptop)).reasons)
        await house.lose("ann")
        await replace_computer(laptop, "ann")
        assert OVERLAP in (await resume_backup(laptop, "photos", photos, anyway=True)).notes
