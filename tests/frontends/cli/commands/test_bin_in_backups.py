"""`bin restore` of files that belong to a folder which this computer backs up."""

from __future__ import annotations

import shutil

import pytest

from tests.frontends.cli.commands import backing

pytestmark = pytest.mark.gate
ann = backing.ann


@pytest.fixture
def deleted(ann):
    ann.backup()
    (ann.docs / "a").unlink()
    shutil.rmtree(ann.docs / "sub")
    ann.backup()
    assert ann.keys("docs") == {"docs/b"}
    return ann


def test_a_file_is_written_to_the_disk_and_is_in_the_next_snapshot(deleted):
    assert f"Restored to {deleted.docs / 'a'}" in deleted.text("bin", "restore", "docs/a")
    assert (deleted.docs / "a").read_text() == "a"
    deleted.backup()
    assert deleted.keys("docs", "--at", "latest") == {"docs/a", "docs/b"}


def test_only_the_removed_files_of_a_folder_are_written(deleted):
    (deleted.docs / "b").rename(deleted.docs / "renamed")
    deleted("bin", "restore", "-r", "docs")
    assert sorted(str(path.relative_to(deleted.docs)) for path in deleted.docs.rglob("*")) == [
        "a",
        "renamed",
        "sub",
        "sub/c",
    ]


@pytest.mark.safety
def test_bin_restore_does_not_overwrite_a_different_local_file(deleted):
    (deleted.docs / "a").write_text("another")
    assert "capsa get -r docs/a -o DIR" in str(deleted("bin", "restore", "docs/a", code=1))
    deleted("get", "-r", "docs/a", "-o", "out")
    assert [(deleted.docs / "a").read_text(), (deleted.folder / "out" / "a").read_text()] == ["another", "a"]


def test_nothing_is_written_into_an_empty_mount_point(deleted):
    deleted.docs.rename(deleted.folder / "unplugged")
    deleted.docs.mkdir()
    assert "may not be mounted" in str(deleted("bin", "restore", "docs/a", code=1))
    assert not list(deleted.docs.iterdir())


def test_a_folder_that_was_emptied_on_purpose_gets_its_file_back(deleted):
    (deleted.docs / "b").unlink()
    deleted.backup("--acknowledge")
    deleted("bin", "restore", "docs/a")
    assert (deleted.docs / "a").read_text() == "a"
