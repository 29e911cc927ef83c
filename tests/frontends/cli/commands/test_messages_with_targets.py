"""What a person reads who has only a disk, and no other computer."""

from __future__ import annotations

import shutil

import pytest

from capsa.frontends.cli import main
from tests.frontends.cli.commands.backing import write
from tests.frontends.cli.commands.target_owner import ann, days
from tests.frontends.cli.networks import start

__all__ = ["ann", "days"]
pytestmark = pytest.mark.full


@pytest.fixture
def said(ann, capsys):
    """Runs a command without `--json`, and returns all its output on one line."""

    def said(*words):
        main(["--home", str(ann.home), *map(str, words)])
        return " ".join("".join(capsys.readouterr()).split())

    return said


def test_put_does_not_count_remote_copies(ann, said):
    ann.backup("--to", ann.usb)
    for words in ((ann.docs / "note",), ("-r", ann.docs, "--as", "more")):
        shown = said("put", *words)
        assert "not on a target yet" in shown and "remote cop" not in shown


def test_the_status_advises_to_update_an_overdue_disk_once(ann, said, days):
    ann.backup("--to", ann.usb)
    ann.unplug(ann.usb)
    days(60)
    write(ann.docs, {"new": "later"})
    ann.backup(code=4)
    assert said("status").count("target sync") == 1


def test_after_a_recovery_the_status_says_that_the_old_computer_is_not_needed(ann, said):
    with start(ann.home):
        ann.backup("--to", ann.usb)
    ann.recover(ann.usb)
    shown = said("status")
    assert "can be restored without it" in shown and "to do If Ann is lost" in shown


@pytest.mark.parametrize("is_in_place", [True, False])
def test_files_to_overwrite_and_to_delete_are_both_listed_by_their_local_paths(ann, said, is_in_place):
    ann.backup("--to", ann.usb)
    folder = ann.docs if is_in_place else shutil.copytree(ann.docs, ann.folder / "out" / "docs")
    write(folder, {"sub/film": "edited", "extra": "new"})
    place = ("--in-place",) if is_in_place else ("-o", folder.parent)
    shown = said("restore", "docs", *place, "--overwrite", "--delete", "--dry-run")
    assert f"to overwrite: {folder / 'sub' / 'film'} 1 file to delete: {folder / 'extra'}" in shown
