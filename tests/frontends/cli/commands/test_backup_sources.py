"""Options mean the same for every source of a backup, and a source that has produced nothing is no success."""

from __future__ import annotations

import bz2
import gzip
import lzma
import sys
from compression import zstd
from pathlib import Path

import pytest

from capsa.client.scan.mounts import ScanLimits
from tests.frontends.cli.commands.backing import ann, read, write
from tests.frontends.cli.commands.nights import MANY, night
from tests.restores.options import exclude_file

__all__ = ["ann"]
pytestmark = pytest.mark.full
ALL = {"docs/a", "docs/b", "docs/sub/c"}


@pytest.mark.skipif(sys.platform != "linux", reason="It needs a pipe with a path.")
def test_a_piped_exclude_file_serves_all_sources_but_no_schedule(ann):
    write(ann.folder, {"docs/id.key": "", "work/id.key": "", "work/x": "", "loose.key": "k"})
    with exclude_file("*.key", lambda pipe: None) as pipe:
        assert "regular" in ann("backup", "docs", "--exclude-file", pipe, "--before=:", "--watch", code=2).stderr
        assert "Skipped" in ann("backup", "docs", "loose.key", "work", "--exclude-file", pipe, "--before=:").stderr
    assert ann.keys() == {*ALL, "work/x"}


def test_an_exclude_file_that_the_command_before_writes_is_read_for_each_source(ann):
    write(ann.folder, {"docs/docs.key": "", "work/work.key": "", "work/x": ""})
    ann("backup", "docs", "work", "--exclude-file", "list", "--before", 'echo "$CAPSA_KEY.key" > list')
    assert ann.keys() == {*ALL, "work/x"}


@pytest.mark.parametrize("option", ["--exclude=a", "--exclude=docs/a", "--exclude-larger-than=0"])
def test_an_excluded_single_file_is_neither_stored_nor_scheduled(ann, option):
    assert "excludes" in ann("backup", "docs/a", option, "--daily", "03:00", code=2).stderr
    ann("backup", "docs/a", "docs/a", option, code=1)
    assert not ann.keys() and not ann("backup", "--list").documents


def test_a_named_folder_that_a_pattern_matches_is_stored_with_a_warning(ann):
    assert "because it was named" in ann.backup("--exclude", "./docs")["warnings"][0]


@pytest.mark.parametrize("line", ["$HOME/docs/sub", "$HOME/*/sub", "$HOME/**/sub", "REAL/docs/sub"])
@pytest.mark.parametrize("typed", ["docs", "../link/docs"])
def test_an_exclude_file_applies_by_each_path_to_the_folder(ann, monkeypatch, line, typed):
    Path("list").write_text(line.replace("REAL", str(ann.folder)))
    ann.folder = ann.folder.with_name("link")
    ann.folder.symlink_to("ann")
    monkeypatch.setenv("HOME", str(ann.folder))
    ann("backup", typed, "--exclude-file", "list", "--daily", "03:00")
    write(ann.docs, {"new": ""})
    assert night(ann).snapshot and ann.keys() == {"docs/a", "docs/b", "docs/new"}
    assert not ann.restore("docs", "--in-place", "--delete", "--yes")["deleted"]


def test_a_path_that_only_this_shell_knows_applies_now_and_is_refused_for_a_schedule(ann, monkeypatch):
    (link := ann.folder.with_name("link")).symlink_to("ann")
    monkeypatch.setenv("PWD", str(link))
    Path("list").write_text(f"{link}/docs/sub")
    assert "through a link" in ann("backup", "docs", "--exclude-file", "list", "--watch", code=2).stderr
    ann.backup("--exclude-file", "list")
    assert ann.keys() == {"docs/a", "docs/b"}


def test_a_folder_is_stored_by_way_of_a_link_although_its_real_path_is_excluded(ann):
    (link := ann.folder.with_name("docs")).symlink_to("ann/docs")
    Path("list").write_text("$HOME\n$HOME/*\n$HOME/**\n$HOME/*/*\n$HOME/docs\n")
    ann("backup", link, "--exclude-file", "list")
    assert ann.keys() == ALL


def test_an_exclude_file_in_a_windows_code_page_is_refused(ann):
    Path("list").write_bytes("Bücher\r\n".encode("cp1252"))
    assert "list is not UTF-8 text" in ann("backup", "docs", "--exclude-file", "list", code=2).stderr


@pytest.mark.safety
@pytest.mark.parametrize(("folder", "content"), [("docs", "*.log".encode("utf-16-le")), ("docs/sub", b"caf\xe9")])
def test_an_ignore_file_that_cannot_be_decoded_fails_the_backup_and_keeps_the_stored_files(ann, folder, content):
    ann.backup()
    Path(folder, ".capsaignore").write_bytes(content)
    done = ann.backup("--keep-last", "1", code=1)
    assert ".capsaignore is not UTF-8 text. All files in its folder are skipped." in done["failure"]
    assert ann.keys("--at", done["snapshot"]["id"]) == ALL


@pytest.mark.parametrize(("tag", "left"), [(".nobackup", "/.nobackup"), (".git/HEAD", "")])
def test_a_marker_counts_in_a_named_folder_as_in_a_subfolder(ann, tag, left):
    write(ann.folder, {f"docs/sub/{tag}": "", f"work/{tag}": "", "work/x": "", "docs/.git/other": ""})
    ann("backup", "docs", "work", "--exclude-if-present", tag)
    assert ann.keys() == {"docs/a", "docs/b", "docs/.git/other", f"docs/sub{left}", f"work{left}"}
    for name in ("docs", "work"):
        assert not ann.restore(name, "--in-place", "--delete", "--yes")["extra"]


def test_a_linked_ignore_file_applies_and_keeps_a_restore_from_deleting(ann):
    write(ann.folder, {"patterns": "*.tmp", "docs/x.tmp": "x"})
    Path("docs/.capsaignore").symlink_to("../patterns")
    ann.backup()
    assert ann.keys() == {*ALL, "docs/.capsaignore"}
    Path("patterns").write_text("")
    assert "was a link" in ann("restore", "docs", "--in-place", "--delete", "--yes", code=1).stderr
    assert "x.tmp" in read("docs")


def test_a_mount_point_that_is_not_entered_comes_back_as_an_empty_folder(ann, monkeypatch):
    point = (ann.docs / "sub").stat().st_ino
    monkeypatch.setattr(ScanLimits, "reason", lambda _, status: "mount" if status.st_ino == point else None)
    for _ in range(2):
        assert {"key": "docs/sub", "skipped": "mount"} in ann("backup", "docs", "--one-file-system").documents
    ann.restore("docs", "--into", "out")
    assert [*Path("out/sub").iterdir()] == []
    (ann.docs / "sub").chmod(0o710)
    assert not ann.restore("docs", "--in-place", "--delete", "--yes")["deleted"]
    assert (ann.docs / "sub").stat().st_mode & 0o777 == 0o710


def test_exclusions_that_leave_nothing_are_named_as_the_cause(ann):
    assert "leave nothing" in ann.backup("--exclude", "*")["warnings"][0]
    ann.backup()
    said = ann("backup", "docs", "--exclude", "*", code=7).stderr
    assert "leave nothing" in said and "mounted" not in said


def test_a_single_file_that_was_cut_to_nothing_keeps_its_snapshot(ann):
    ann("backup", "docs/a", "--daily", "03:00", "--keep-last", "1")
    write(ann.docs, {"a": ""})
    assert "had 1 byte" in ann("backup", "docs/a", code=7).stderr and "is empty" in night(ann).problem
    assert [one["bytes"] for one in ann.snapshots()] == [1]
    ann("backup", "docs/a", "--acknowledge")
    ann("backup", "docs/a")


@pytest.mark.parametrize("command", ["", " "])
def test_an_empty_command_does_not_store_the_file_of_that_name(ann, command):
    write(ann.folder, {"shop.sql": "last year"})
    assert "is empty" in ann("backup", "--as", "shop.sql", "--stdin-from", command, code=2).stderr


@pytest.mark.parametrize("module", [gzip, bz2, lzma, zstd])
def test_an_empty_compressed_stream_counts_as_no_output(ann, module):
    for content, code in ((b"", 1), (b"\0", 0)):
        Path("dump").write_bytes(module.compress(content))
        ann("backup", "--as", "shop.sql", "--stdin-from", "cat dump", code=code)


def test_a_pipeline_in_another_shell_fails_or_is_warned_of(ann):
    ann("backup", "--as", "dump", "--stdin-from", "/bin/sh", "-ec", "(echo half; false) | cat", code=1)
    assert "pipefail" in ann("backup", "--as", "dump", "--stdin-from", "xargs", "sh", "-c", "echo all | cat").stderr


@pytest.mark.parametrize("folder", ["docs", "docs/sub"])
def test_a_broken_link_to_an_ignore_file_fails_and_keeps_the_stored_files(ann, folder):
    write(ann.docs, MANY)
    ann.backup()
    Path(folder, ".capsaignore").symlink_to("missing")
    done = ann.backup("--keep-last", "1", code=1)
    assert ".capsaignore" in done["failure"] and ann.keys("--at", done["snapshot"]["id"]) > ALL


def test_a_new_marker_at_the_top_displaces_no_snapshot_until_it_is_acknowledged(ann):
    write(ann.docs, {".nobackup": "x"})
    ann.backup()
    marked = ("--exclude-if-present", ".nobackup", "--keep-last", "1")
    assert "now excludes all" in ann("backup", "docs", *marked, code=7).stderr
    assert ann.backup(*marked, "--acknowledge")["gone"] == 3 and ann.backup(*marked)


@pytest.mark.parametrize("is_marker_gone", [False, True])
def test_files_in_marked_folders_are_kept_if_the_snapshot_cannot_list_all_those_folders(ann, is_marker_gone):
    folders = [f"{number:0200}" for number in range(70)]
    write(ann.docs, {f"{folder}/{name}": "" for folder in folders for name in (".git/HEAD", ".git/config", "work")})
    ann.backup("--exclude-if-present", ".git/HEAD")
    if is_marker_gone:
        for folder in folders:
            (ann.docs / folder / ".git/HEAD").unlink()
    restored = ann("restore", "docs", "--in-place", "--delete", "--yes", code=1 if is_marker_gone else 0)
    assert ("They were not deleted" in restored.stderr) == is_marker_gone
    for folder in folders:
        assert (ann.docs / folder / "work").exists()
        assert (ann.docs / folder / ".git/config").exists()


def test_a_dump_file_that_has_become_an_empty_compressed_stream_is_refused(ann):
    for content, code in ((b"rows", 0), (b"", 7)):
        with gzip.open("dump.gz", "wb") as file:
            file.write(content)
        ann("backup", "dump.gz", code=code)


def test_a_file_that_has_outgrown_the_limit_of_its_schedule_fails_among_other_sources(ann):
    write(ann.folder, {"dump": "1"})
    ann("backup", "dump", "--exclude-larger-than", "1", "--daily", "03:00")
    write(ann.folder, {"dump": "22"})
    assert "excludes" in ann("backup", "docs", "dump", code=1).stderr


def test_a_folder_with_only_empty_subfolders_left_counts_as_emptied(ann):
    ann.backup()
    assert "leave nothing" in ann("backup", "docs", "--exclude-larger-than", "0", code=7).stderr
    for path in ALL:
        Path(path).unlink()
    assert "is empty" in ann("backup", "docs", "--keep-last", "1", code=7).stderr
    assert ann.backup("--acknowledge")["gone"] == 3 and ann.backup()


@pytest.mark.full
@pytest.mark.parametrize("kept", [1, 2])
def test_a_dry_run_names_the_snapshots_that_the_keep_rules_would_forget(ann, kept):
    dry_run = ("backup", "docs", "--keep-last", kept, "--dry-run")
    assert "forget" not in ann.text(*dry_run)
    before = {ann.backup()["snapshot"]["id"] for _ in range(3)}
    assert f"would forget up to {4 - kept} older snapshots" in ann.text(*dry_run)
    predicted = ann(*dry_run).last["backup"]["would_forget"]
    assert ann.backup("--keep-last", kept)["forgotten"] == len(predicted)
    assert before - {one["id"] for one in ann.snapshots()} == set(predicted)
