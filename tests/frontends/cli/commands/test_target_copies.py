"""A copy of a target is not that target: it never takes the original's place silently, and can always be read."""

from __future__ import annotations

import os
import shutil

import pytest
from msgspec.structs import replace

from capsa.api.home.target_places import SystemPlaces
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, files_of, film, objects_of

__all__ = ["ann"]


def copy_of(ann, name="archive"):
    shutil.copytree(ann.usb / "capsa-target", (copy := ann.disk(name)) / "capsa-target")
    return copy


def mount(monkeypatch, disk):
    """Make a folder one of the mounted disks that are searched for a target."""

    async def elsewhere(places, address):
        return [replace(address, location=os.fsencode(disk))]

    monkeypatch.setattr(SystemPlaces, "elsewhere", elsewhere)


@pytest.mark.safety
def test_a_mounted_copy_is_named_when_it_is_used_and_the_original_is_preferred_once_it_is_back(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    mount(monkeypatch, archive := copy_of(ann))
    plug_in = ann.unplug(ann.usb)
    write(ann.docs, {"note": "second"})
    assert f"its last update went to {archive}" in ann.backup().stderr
    assert ann("status").last["files"]["safety"] == "working"
    plug_in()
    write(ann.docs, {"note": "third"})
    assert "older copy" in ann.backup().stderr
    assert ann("status").last["files"]["safety"] == "safe"
    shutil.rmtree(archive)
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_a_disk_that_has_moved_is_used_without_a_warning_once_its_new_place_is_named(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    mount(monkeypatch, moved := ann.usb.rename(ann.usb.with_name("moved")))
    assert "usual place" in ann("target", "sync").stderr
    ann("target", "add", moved)
    assert "usual place" not in ann("target", "sync").stderr


@pytest.mark.full
def test_data_that_an_older_copy_lacks_is_not_called_lost_and_is_fetched_from_the_newer_copy(ann):
    ann.backup("--to", ann.usb, "--local-copy", "no")
    older = copy_of(ann)
    write(ann.docs, {"thesis": film("thesis")})
    ann.backup()
    (ann.docs / "thesis").unlink()
    newer = ann.usb.rename(ann.usb.with_name("newer"))
    older.rename(ann.usb)
    ann.backup(code=4)
    health = ann("status").last["files"]
    assert "may be an older copy" in health["sentence"]
    assert "damaged" not in health["sentence"]
    assert "forget" not in health["advice"]
    for failed in (ann("verify", code=4), ann("restore", "docs/thesis", "-o", ann.folder / "none", code=1)):
        assert failed.stderr.count("capsa recover --from PLACE") == 1
        assert "is lost" not in failed.stderr
        assert "forget" not in failed.stderr

    ann("recover", "--from", newer, "--phrase-file", ann.folder / "words")
    shutil.rmtree(newer)
    ann("target", "sync")
    assert ann("status").last["files"]["safety"] == "safe"
    ann("restore", "docs/thesis", "-o", ann.folder / "out")
    assert read(ann.folder / "out") == {"thesis": film("thesis")}


@pytest.mark.full
def test_a_copy_repairs_its_connected_original_and_is_only_read(ann):
    ann.backup("--to", ann.usb, "--local-copy", "no")
    before = files_of(archive := copy_of(ann))
    os.truncate(objects_of(ann.usb)[0], 1000)
    ann("recover", "--from", archive, "--phrase-file", ann.folder / "words")
    ann("target", "sync")
    assert files_of(archive) == before
    assert ann("target", "list").last["location"] == str(ann.usb)
    shutil.rmtree(archive)
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)


@pytest.mark.full
def test_recovering_from_a_copy_does_not_make_it_the_target(ann):
    ann.backup("--to", ann.usb)
    before = files_of(archive := copy_of(ann))
    plug_in = ann.unplug(ann.usb)
    ann("recover", "--from", archive, "--phrase-file", ann.folder / "words")
    plug_in()
    write(ann.docs, {"note": "second"})
    ann.backup()
    assert files_of(archive) == before
    ann.recover(ann.usb)
    assert ann.restored() == read(ann.docs)
