"""Two computers that share only a disk: what one of them deletes from the disk must cost the other one nothing."""

from __future__ import annotations

import random
import shutil
from contextlib import contextmanager

import pytest

from capsa.faces.cli.exits import Exit
from tests.faces.cli.commands.test_target_space import EMPTY, MB, ann, read

__all__ = ["ann"]
pytestmark = pytest.mark.full


@contextmanager
def at_the_laptop(ann):
    first, ann.home = ann.home, ann.folder / "laptop"
    yield
    ann.home = first


@contextmanager
def full(ann):
    ann.capacity = ann.used
    yield
    ann.capacity = None


@contextmanager
def unplugged(ann):
    plug_in = ann.unplug(ann.usb)
    yield
    plug_in()


@pytest.fixture
def copy(ann):
    """Back up packed and unpacked files, and set up a laptop from the disk. Return the laptop's copy of the folder."""
    ann.make("large", 3 * MB)
    (ann.docs / "text").write_text(random.Random(0).randbytes(2 * MB).hex())
    for number in range(5):
        ann.make(f"small {number}", 30_000)
    ann.backup("--to", ann.usb)
    with at_the_laptop(ann):
        ann.recover(ann.usb, "--replaces", "", "--name", "Laptop")
        ann("restore", "docs", "-o", ann.folder / "copy")
    return ann.folder / "copy" / "docs"


def delete_everything_on_the_first_computer(ann):
    shutil.rmtree(ann.docs)
    ann.docs.mkdir()
    ann.backup("--keep-last", 1, "--meant")
    assert ann(*EMPTY, "--yes").last["bytes"] > 5 * MB


@pytest.mark.parametrize("local_copy", ["yes", "no"])
@pytest.mark.parametrize("trouble", [full, unplugged])
@pytest.mark.parametrize("path", ["docs", "other"])
def test_a_backup_that_has_not_reached_the_disk_outlives_the_first_computers_copy(ann, copy, path, trouble, local_copy):
    with at_the_laptop(ann), trouble(ann):
        done = ann("backup", copy, "--as", path, "--adopt", "--local-copy", local_copy, code=Exit.FEWER_COPIES)
    delete_everything_on_the_first_computer(ann)
    with at_the_laptop(ann):
        ann("target", "sync")
        ann.recover(ann.usb, "--replaces", "")
        ann("restore", path, "--at", done.last["snapshot"]["id"], "-o", ann.folder / "out")
    assert read(ann.folder / "out" / path) == read(copy)


@pytest.mark.parametrize("trouble", [full, unplugged])
def test_so_does_a_put(ann, copy, trouble):
    with at_the_laptop(ann), trouble(ann):
        ann("put", copy / "large", "--as", "mine", "--copies", 0)
    delete_everything_on_the_first_computer(ann)
    with at_the_laptop(ann):
        ann("get", "mine", "-o", ann.folder / "out")
    assert (ann.folder / "out").read_bytes() == (copy / "large").read_bytes()


@pytest.mark.parametrize("local_copy", ["yes", "no"])
def test_the_files_of_the_first_computer_are_stored_again_only_once(ann, copy, local_copy):
    with at_the_laptop(ann):
        ann("backup", copy, "--adopt", "--local-copy", local_copy)
        again = ann("backup", copy, "--reread").documents[0]["backup"]
        assert (again["stored"], len(ann("history", "docs/large").documents)) == (0, 1)
        assert ann("status").last["health"] == "ok"


def test_an_adopted_folder_that_does_not_fit_gets_no_local_copy(ann, copy, monkeypatch):
    async def little_room(*arguments):
        return 8 * MB

    monkeypatch.setattr("capsa.stores.wrappers.quota.SpaceGuard.room_to_spare", little_room)
    with at_the_laptop(ann):
        ann("backup", copy, "--adopt")
        assert ann("status").last["targets"][0]["only_there"] > 5 * MB


def test_renaming_the_first_computers_files_copies_no_content_to_the_laptop(ann, copy):
    with at_the_laptop(ann):
        ann("mv", "docs", "papers", code=Exit.FEWER_COPIES)
        ann("target", "sync")
        assert ann("status").last["targets"][0]["only_there"] > 5 * MB
