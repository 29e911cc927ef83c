"""A fault of a target is reported until the same thing works again, and only evidence makes data count as lost."""

from __future__ import annotations

import shutil

import pytest

from capsa.errors import NoSpaceError
from capsa.stores.bucket.base import BucketError, BucketRefusedError
from capsa.stores.targets.directory import DirectoryBucket
from capsa.stores.targets.store import TargetStore
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, film, objects_of

__all__ = ["ann"]

DENIED = BucketRefusedError("The target denies this account access to a file.")


def health_of(ann):
    return ann("status").last["files"]


def refuse_objects(patch, error, disk=None):
    put = DirectoryBucket.put

    async def refusing(bucket, name, pieces):
        if "/segments/" in name and (disk is None or bytes(disk).hex() in bucket.location):
            raise error
        return await put(bucket, name, pieces)

    patch.setattr(DirectoryBucket, "put", refusing)


def deny_reading(patch, path):
    get = DirectoryBucket.get

    async def denying(bucket, name, start, stop):
        if name.endswith(f"segments/{path.name}") and path.exists():
            raise DENIED
        return await get(bucket, name, start, stop)

    patch.setattr(DirectoryBucket, "get", denying)


def leave_out_of_listings(patch, folder):
    page = DirectoryBucket.page

    async def incomplete(bucket, listed, after):
        return [] if listed.endswith(folder) else await page(bucket, listed, after)

    patch.setattr(DirectoryBucket, "page", incomplete)


@pytest.mark.safety
def test_a_sole_target_that_refuses_writes_is_a_risk_until_it_has_accepted_them(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    write(ann.docs, {"new": "new"})
    with monkeypatch.context() as patch:
        refuse_objects(patch, NoSpaceError("The target is full."))
        ann.backup(code=4)
    assert health_of(ann)["safety"] == "risk"
    ann("doctor", code=1)
    ann.backup()
    assert health_of(ann)["safety"] == "safe"


@pytest.mark.full
def test_a_target_that_refuses_writes_is_no_risk_while_another_disk_takes_them(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    ann("target", "add", ann.disk("second"))
    write(ann.docs, {"new": "new"})
    refuse_objects(monkeypatch, BucketRefusedError("The target is read-only."), ann.usb)
    ann.backup()
    assert health_of(ann)["safety"] == "working"
    assert "is read-only" in health_of(ann)["sentence"]


@pytest.mark.full
def test_an_unreadable_object_is_replaced_from_the_local_copy_and_a_warning_stays(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    deny_reading(monkeypatch, unreadable := objects_of(ann.usb)[0])
    ann("target", "sync", "--check")
    assert not unreadable.exists()
    ann.backup()
    assert "was damaged, missing or unreadable" in health_of(ann)["sentence"]
    ann("acknowledge", "--bad-sectors")
    assert health_of(ann)["safety"] == "safe"
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_a_replaced_object_that_cannot_be_deleted_either_is_no_longer_reported(ann, monkeypatch):
    delete = DirectoryBucket.delete

    async def denying(bucket, name):
        if "/segments/" in name:
            raise DENIED
        await delete(bucket, name)

    ann.backup("--to", ann.usb)
    deny_reading(monkeypatch, objects_of(ann.usb)[0])
    monkeypatch.setattr(DirectoryBucket, "delete", denying)
    ann("target", "sync", "--check")
    ann("acknowledge", "--bad-sectors")
    ann("target", "sync", "--check")
    assert health_of(ann)["safety"] == "safe"


@pytest.mark.safety
def test_an_unreadable_object_without_another_copy_is_not_lost_and_is_reported_until_it_is_read(ann, monkeypatch):
    ann.backup("--to", ann.usb, "--local-copy", "no")
    with monkeypatch.context() as patch:
        deny_reading(patch, unreadable := objects_of(ann.usb)[0])
        ann("target", "sync", "--check", code=1)
        write(ann.docs, {"new": "new"})
        ann.backup()
        health = health_of(ann)
    assert health["safety"] == "working"
    assert "could not be read" in health["sentence"]
    assert unreadable.exists()
    ann("target", "sync")
    assert health_of(ann)["safety"] == "safe"
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_an_object_that_a_restore_could_not_read_is_reported_by_the_next_status(ann, monkeypatch):
    ann.backup("--to", ann.usb, "--local-copy", "no")
    deny_reading(monkeypatch, objects_of(ann.usb)[0])
    ann("restore", "docs", "-o", ann.folder / "out", code=1)
    assert "could not be read" in health_of(ann)["sentence"]


@pytest.mark.full
def test_a_failed_check_is_reported_until_a_check_has_finished(ann, monkeypatch):
    async def fail(store, position, size):
        raise BucketError("The target has stopped answering.")

    ann.backup("--to", ann.usb)
    with monkeypatch.context() as patch:
        patch.setattr(TargetStore, "scrub", fail)
        ann("target", "sync", "--check", code=1)
    write(ann.docs, {"new": "new"})
    ann.backup()
    assert "has failed. The target has stopped answering." in health_of(ann)["sentence"]
    ann("target", "sync", "--check")
    assert health_of(ann)["safety"] == "safe"


@pytest.mark.parametrize(
    "folder", [pytest.param("segments", marks=pytest.mark.safety), pytest.param("states", marks=pytest.mark.full)]
)
def test_files_that_a_listing_leaves_out_are_asked_for_by_name_and_are_not_lost(ann, monkeypatch, folder):
    ann.backup("--to", ann.usb, "--local-copy", "no")
    leave_out_of_listings(monkeypatch, folder)
    assert ann.restored() == read(ann.docs)
    assert health_of(ann)["safety"] == "safe"


@pytest.mark.full
def test_data_that_a_target_has_lost_is_not_blamed_on_this_computer(ann):
    ann("target", "add", ann.usb, "--name", "usb")
    ann.backup("--local-copy", "no")
    objects_of(ann.usb)[0].unlink()
    ann("target", "sync", code=1)
    findings = [one["message"] for one in ann("doctor", code=1).last["checks"] if one["name"] == "blocks"]
    assert [message.partition(" lacks ")[0] for message in findings] == ["usb"]


@pytest.mark.full
def test_a_disk_that_never_got_a_file_is_not_said_to_have_earlier_versions(ann, monkeypatch):
    ann("target", "add", ann.usb)
    refuse_objects(monkeypatch, NoSpaceError("The target is full."))
    ann.backup(code=4)
    assert "earlier versions" not in health_of(ann)["sentence"]


@pytest.mark.full
@pytest.mark.parametrize(("path", "advice"), [("docs/sub/film", "restore docs/sub/film"), ("docs/sub", "restore -r")])
def test_restore_points_to_the_bin_if_only_the_bin_has_a_file(ann, path, advice):
    ann.backup("--to", ann.usb)
    shutil.rmtree(ann.docs / "sub")
    write(ann.docs, {"subject": film("other")})
    ann.backup("--keep-last", "1")
    assert f"capsa bin {advice}" in ann("restore", path, "-o", ann.folder / "out", code=3).last["error"]["hint"]
    assert "bin" not in ann("restore", "docs/su", "-o", ann.folder / "out", code=3).last["error"]["hint"]
