"""Where a restore goes, which files it takes, and how it continues."""

from __future__ import annotations

import errno
import io
import os
import random
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from unittest import mock

import pytest

import capsa
from capsa.client.gets import target_file
from capsa.client.gets.batch import BatchWriter
from capsa.client.gets.reader import FileReader
from tests.frontends.cli.commands.backing import ann, deny, on_opening, read, write
from tests.frontends.cli.commands.changing import reasons, store_changes
from tests.frontends.cli.commands.nights import night
from tests.restores.oracle import describe
from tests.variants import few

__all__ = ["ann"]
pytestmark = pytest.mark.gate
OVERWRITE = ("restore", "docs", "--in-place", "--overwrite", "--yes")
AS_IT_WAS = {"a": "a", "b": "b", "sub/c": "c"}


@pytest.fixture
def interrupted(ann, monkeypatch):
    """The id of a snapshot, and the folder as it was: its restore in place ran out of space at `sub/c`."""
    snapshot, before = ann.backup("--daily", "03:00", "--keep-last", "1")["snapshot"]["id"], describe(b"docs")
    shutil.rmtree(ann.docs / "sub")

    def full(*_):
        raise OSError(errno.ENOSPC, "full")

    with monkeypatch.context() as patch:
        patch.setattr(target_file, "write_at", full)
        ann("restore", "docs", "--in-place", code=8)
    return snapshot, before


@pytest.mark.full
def test_an_interrupted_restore_continues_with_its_snapshot_while_backups_go_on(ann, interrupted):
    snapshot, before = interrupted
    assert "The restore of docs" in reasons(ann)
    write(ann.docs, {"new": "meanwhile"})
    assert night(ann).snapshot and ann.backup()["gone"] == 0
    assert ann.keys() == ann.keys("--at", "latest") == {"docs/a", "docs/b", "docs/sub/c", "docs/new"}
    ann.restore("docs", "--in-place", "--include", "a")
    assert ann.restore("docs", "-o", "out", code=1)["unread"] == ["docs/sub/c"]
    assert describe(b"out/docs")[b"/sub"] == before[b"/sub"]
    done = ann.restore("./docs", "--in-place")
    assert (done["snapshot"]["id"], done["continued"]) == (snapshot, True)
    assert {path: one for path, one in describe(b"docs").items() if path != b"/new"} == before
    assert "The restore" not in reasons(ann)
    assert night(ann).snapshot and [one["unread"] for one in ann.snapshots()] == [[]]


def test_a_restore_whose_snapshot_was_forgotten_continues_from_the_bin_and_never_with_another(ann, interrupted):
    write(ann.docs, {"new": "meanwhile"})
    ann.backup()
    ann("forget", interrupted[0])
    shutil.copytree(ann.home, spare := ann.home.with_name("spare"))
    assert ann.restore("docs", "--in-place")["snapshot"]["id"] == interrupted[0]
    assert read(ann.docs) == AS_IT_WAS | {"new": "meanwhile"}
    ann.home = spare
    ann("bin", "empty", "--yes")
    assert "cannot continue" in ann("restore", "docs", "--in-place", code=7).stderr


def test_a_restore_that_cannot_be_recorded_goes_only_where_no_backup_reads(ann, monkeypatch):
    ann.backup()
    (ann.docs / "a").unlink()
    monkeypatch.setattr("capsa.stores.health_records.write_file", mock.Mock(side_effect=OSError(errno.ENOSPC, "full")))
    for place in (["--in-place"], ["--into", "docs"]):
        assert "-o DIR" in ann("restore", "docs", *place, code=8).stderr
    ann.restore("docs", "--into", "out")
    assert (read("out"), "a" in read(ann.docs)) == (AS_IT_WAS, False)


def test_a_restore_that_cannot_be_recorded_does_not_go_around_a_backed_up_folder(ann, monkeypatch):
    write(ann.folder / "work", {"papers/a": "a"})
    ann("backup", "work/papers", "--as", "work/papers")
    (ann.folder / "work/papers/a").unlink()
    monkeypatch.setattr("capsa.stores.health_records.write_file", mock.Mock(side_effect=OSError(errno.ENOSPC, "full")))
    assert "-o DIR" in ann("restore", "work", "-o", ".", code=8).stderr


def test_an_interrupted_restore_of_a_watched_folder_continues_with_the_same_run(ann, monkeypatch):
    monkeypatch.setenv("HOME", str(ann.folder))
    ann.backup("--watch")
    write(ann.docs, {"database": "first", "journal": "first"})
    store_changes(ann)
    with monkeypatch.context() as patch:
        patch.setattr(target_file, "write_at", mock.Mock(side_effect=OSError(errno.ENOSPC, "full")))
        ann("restore", "docs", "--into", "out", code=8)
    write(ann.docs, {"database": "second", "journal": "second"})
    store_changes(ann)
    assert ann.restore("docs", "--into", "out")["continued"]
    assert read("out") == AS_IT_WAS | {"database": "first", "journal": "first"}


def test_a_restore_stays_unfinished_while_its_disk_is_unplugged(ann, monkeypatch):
    ann.backup()
    mounted = {"/", usb := str(ann.folder / "usb")}
    monkeypatch.setattr(os.path, "ismount", lambda path: os.fsdecode(path) in mounted)
    monkeypatch.setattr(target_file, "write_at", mock.Mock(side_effect=OSError(errno.ENOSPC, "full")))
    ann("restore", "docs", "-o", "usb", code=8)
    shutil.rmtree("usb/docs")
    assert "The restore" not in reasons(ann)
    mounted.remove(usb)
    assert "The restore" in reasons(ann)


def test_a_dismissed_restore_protects_nothing(ann, interrupted):
    ann("restore", "docs", "--dismiss")
    ann("restore", "docs", "--dismiss", code=3)
    assert (ann.backup()["gone"], len(ann.snapshots()), "The restore" in reasons(ann)) == (1, 1, False)


def test_the_restore_of_one_file_does_not_hide_a_disk_that_is_not_mounted(ann, monkeypatch):
    ann.backup()
    (ann.docs / "a").unlink()
    monkeypatch.setattr(target_file, "write_at", mock.Mock(side_effect=OSError(errno.ENOSPC, "full")))
    ann("restore", "docs/a", "--in-place", code=8)
    ann.docs.rename("away")
    ann.docs.mkdir()
    ann("backup", "docs", code=7)


@pytest.mark.safety
def test_restore_neither_overwrites_nor_deletes_a_file_that_is_edited_during_the_restore(ann, monkeypatch):
    ann.backup()
    write(ann.docs, {"a": "saved", "b": "saved", "extra": "saved", "other": "saved"})
    for name in ("b", "other"):  # removing these names changes the status of the files, but is no edit
        (ann.docs / f"{name} again").hardlink_to(ann.docs / name)
    read_back = FileReader.read_back

    async def edit_meanwhile(reader, cap):
        await read_back(reader, cap)
        write(ann.docs, {"a": "edited since", "extra": "edited since"})

    monkeypatch.setattr(FileReader, "read_back", edit_meanwhile)
    outcome = ann("restore", "docs", "--in-place", "--overwrite", "--delete", "--yes", code=1)
    assert read(ann.docs) == AS_IT_WAS | {"a": "edited since", "extra": "edited since"}
    assert str(outcome.documents).count("changed during the restore") >= 2


@pytest.mark.parametrize("size", few([1, 3_000_000]))
@pytest.mark.parametrize(
    ("owner", "step"), [(BatchWriter, "compare_with_existing"), (target_file.PartFile, "take_name")]
)
def test_a_file_that_is_edited_just_before_it_is_replaced_stays_until_the_next_restore(
    ann, monkeypatch, owner, step, size
):
    write(ann.docs, stored := {"a": "a" * size})
    ann.backup()
    write(ann.docs, {"a": "saved"})
    with monkeypatch.context() as patch:
        before_each(patch, owner, step, lambda: write(ann.docs, {"a": "edited since"}))
        assert "changed during the restore" in str(ann(*OVERWRITE, code=1))
    assert read(ann.docs) == AS_IT_WAS | {"a": "edited since"}
    ann(*OVERWRITE)
    assert read(ann.docs) == AS_IT_WAS | stored


def before_each(monkeypatch, owner, step, happens):
    """Have something happen before each call of a method."""
    real_step = getattr(owner, step)

    def step_after_it(*arguments):
        happens()
        return real_step(*arguments)

    monkeypatch.setattr(owner, step, step_after_it)


def test_an_edit_of_a_hard_linked_file_is_noticed_although_it_keeps_the_size_and_the_time(ann, monkeypatch):
    ann.backup()
    write(ann.docs, {"a": "saved"})
    (ann.folder / "elsewhere").hardlink_to(ann.docs / "a")
    saved = (ann.docs / "a").stat()

    def edit():
        while (ann.docs / "a").stat().st_ctime_ns == saved.st_ctime_ns:  # the kernel's clock is coarse
            write(ann.docs, {"a": "edits"})
            os.utime(ann.docs / "a", ns=(saved.st_atime_ns, saved.st_mtime_ns))

    before_each(monkeypatch, BatchWriter, "compare_with_existing", edit)
    ann(*OVERWRITE, code=1)
    assert read(ann.docs) == AS_IT_WAS | {"a": "edits"}


@pytest.mark.parametrize(("kept", "linked"), [("a", "b"), ("b", "a")])
def test_a_hard_link_of_an_unchanged_file_is_replaced_although_the_restore_sets_that_files_time(ann, kept, linked):
    ann.backup()
    (ann.docs / linked).unlink()
    (ann.docs / linked).hardlink_to(ann.docs / kept)
    os.utime(ann.docs / kept, (1e9, 1e9))
    ann(*OVERWRITE)
    assert read(ann.docs) == AS_IT_WAS


def test_a_file_whose_folder_is_moved_away_during_the_restore_is_not_replaced(ann, monkeypatch):
    ann.backup()
    write(ann.docs, {"sub/c": "saved"})

    def move_and_edit():
        write((ann.docs / "sub").rename(ann.docs / "mine"), {"c": "edited since"})

    before_each(monkeypatch, target_file.PartFile, "take_name", move_and_edit)
    ann(*OVERWRITE, code=1)
    assert read(ann.docs / "mine") == {"c": "edited since"}


def test_a_file_whose_path_is_too_long_for_the_system_is_replaced_without_a_backup(ann, monkeypatch):
    write(ann.docs, {(name := "/".join(["folder" * 33] * 18) + "/file"): "stored"})
    ann.backup()
    far = ann.folder.joinpath(*["far" * 70] * 3)
    far.mkdir(parents=True)
    ann("restore", "docs", "-o", far)
    monkeypatch.chdir(far / "docs")
    write(Path(), {name: "changed"})
    ann("restore", "docs", "-o", far, "--overwrite", "--no-backup", "--yes")
    assert Path(name).read_text() == "stored"


def test_an_extra_file_that_the_user_deletes_during_the_restore_is_no_failure(ann, monkeypatch):
    ann.backup()
    write(ann.docs, {"extra": "saved"})
    before_each(monkeypatch, FileReader, "read_back", (ann.docs / "extra").unlink)
    ann(*OVERWRITE, "--delete")
    assert read(ann.docs) == AS_IT_WAS


def test_an_equal_file_that_is_edited_just_before_it_becomes_a_hard_link_stays(ann, monkeypatch):
    (ann.docs / "b").unlink()
    (ann.docs / "b").hardlink_to(ann.docs / "a")
    ann.backup()
    (ann.docs / "b").unlink()
    write(ann.docs, {"b": "a"})
    open_all = BatchWriter.open_all

    def edit_first(writer, files, blocks):
        write(ann.docs, {file.place.name: "edited since" for file in files if file.first})
        open_all(writer, files, blocks)

    monkeypatch.setattr(BatchWriter, "open_all", edit_first)
    assert "changed during the restore" in str(ann(*OVERWRITE, code=1))
    assert sorted(read(ann.docs).values()) == ["a", "c", "edited since"]


def test_an_unchanged_file_that_is_edited_during_the_restore_does_not_get_its_old_time_back(ann, monkeypatch):
    os.utime(ann.docs / "b", (1e9, 1e9))
    ann.backup()
    before_each(monkeypatch, BatchWriter, "commit_all", lambda: write(ann.docs, {"b": "B"}))
    assert "changed during the restore" in str(ann(*OVERWRITE, code=1))
    assert (ann.docs / "b").stat().st_mtime > 1e9


def test_a_read_only_part_file_that_a_crash_has_left_does_not_block_the_restore(ann, monkeypatch):
    open_file = target_file.open_file

    def open_without_the_rights_of_root(name, flags=os.O_RDONLY, *more, **named):
        if flags & os.O_RDWR and not os.stat(name, dir_fd=named["folder"]).st_mode & 0o200:
            deny()
        return open_file(name, flags, *more, **named)

    monkeypatch.setattr(target_file, "open_file", open_without_the_rights_of_root)
    (ann.docs / "a").chmod(0o444)
    ann.backup()
    (ann.docs / "a").unlink()
    write(ann.docs, {".a.capsa-part": "a"})
    (ann.docs / ".a.capsa-part").chmod(0o444)
    ann(*OVERWRITE)
    assert read(ann.docs) == AS_IT_WAS


def test_a_renamed_file_whose_stored_block_is_damaged_is_deleted_only_once_it_is_stored_again(ann):
    (ann.docs / "film").write_bytes(film := random.Random(1).randbytes(3_000_000))
    ann.backup()
    (ann.docs / "film").rename(ann.docs / "renamed")
    with max(ann.home.rglob("segments/*"), key=lambda path: path.stat().st_size).open("r+b") as segment:
        segment.seek(1_500_000)
        segment.write(b"rot" * 30)
    restore = ("restore", "docs", "--in-place", "--delete", "--yes")
    assert "has a damaged block" in str(ann(*restore, code=None))
    assert (ann.docs / "renamed").read_bytes() == film
    ann(*restore)
    assert (ann.docs / "film").read_bytes() == film and not (ann.docs / "renamed").exists()


def test_another_type_in_the_way_leaves_no_unfinished_restore_and_goes_with_delete(ann):
    ann.backup()
    for old, new in (("a", "spare"), ("sub", "a"), ("spare", "sub")):
        (ann.docs / old).rename(ann.docs / new)
    ann("restore", "docs", "--in-place", "--overwrite", "--yes", code=1)
    assert "The restore" not in reasons(ann)
    for path in ("docs/a", "docs/sub"):
        ann.restore(path, "--in-place", "--delete", "--yes")
    assert read(ann.docs) == AS_IT_WAS
    shutil.rmtree(ann.docs)
    ann.docs.write_text("a file now")
    assert ann.backup()["snapshot"]["files"] == 1


def test_a_path_in_two_backups_comes_from_the_newer_and_an_older_file_is_named(ann):
    single = ann("backup", "docs/a").last["snapshot"]["id"]
    write(ann.docs, {"a": "later"})
    ann.backup()
    assert ann.restore("./docs/a", "--in-place")["key"] == "docs/a"
    assert ann.restore("./docs/a", "-o", "out", "--at", single)["key"] == "a"
    ann.backup("--exclude", "b")
    assert "earlier backup" in ann("restore", "docs/b", "--in-place", "--quiet").stderr


def test_delete_knows_skipped_folders_by_their_stored_tags_and_stored_caches_by_their_files(ann):
    folders = [f"{number:0250}" for number in range(60)]  # more than a record can name
    write(ann.docs, {f"{folder}/{name}": "" for folder in folders for name in (".no", "never stored")})
    write(ann.docs, {"sub/CACHEDIR.TAG": "Signature: 8a477f597d28d172789f06886806bc55"})
    ann.backup("--exclude-if-present", ".no", "--caches")
    (ann.docs / folders[-1] / ".no").rename(ann.docs / "sub" / "extra")
    assert ann.restore("docs", "--in-place")["extra"] == [str(ann.docs / "sub" / "extra")]


def test_an_unread_folder_counts_only_if_an_included_file_may_be_in_it(ann, monkeypatch):
    with monkeypatch.context() as patch:
        on_opening(patch, "sub", deny)
        ann.backup(code=1)
    ann.restore("docs", "-o", "out", "--include", "/a")
    ann.restore("docs", "-o", "out", "--exclude", "sub")
    assert ann.restore("docs", "-o", "out", "--include", "a", code=1)["unread"] == ["docs/sub"]


def test_a_path_means_that_path_and_a_name_that_could_be_either_is_refused(ann, monkeypatch):
    write(ann.folder, {"work/docs/a": "work", "work/docs/b": "work"})
    ann.backup()
    ann("backup", "work/docs", "--as", "work-docs")
    assert ann.restore("work/docs/a", "--in-place")["key"] == "work-docs/a"
    monkeypatch.chdir("work")
    assert ann.restore("./docs", "--in-place")["path"] == str(ann.folder / "work" / "docs")
    assert "./docs" in ann("restore", "docs", "--in-place", code=7).stderr
    monkeypatch.chdir(ann.home.parent)
    ann("restore", "./docs", "--in-place", code=3)


def test_in_place_goes_where_that_snapshot_came_from(ann):
    first = ann.backup()["snapshot"]["id"]
    write(ann.folder, {"other/docs/a": "other"})
    ann("backup", "other/docs", "--adopt")
    assert ann.restore("docs", "--in-place", "--at", first)["path"] == str(ann.docs)
    assert ann.restore("./docs", "--in-place")["snapshot"]["id"] == first


def test_a_file_is_found_by_either_form_of_its_name_and_by_its_long_path(ann):
    deep = "/".join(["d" * 240] * 5)
    write(ann.docs, files := {"Mu\u0308ller/e\u0301": "x", f"{deep}/f": "deep", f"{deep}/g": "deep"})
    ann.backup()
    shutil.rmtree(ann.docs)
    for name in ("docs/M\u00fcller/\u00e9", f"./docs/{deep}/f", f"docs/{deep[:-241]}"):
        assert ann.restore(name, "--in-place")["restored"] == 1
    assert read(ann.docs) == files
    ann("get", "-r", "docs", "-o", "got")
    assert read("got/docs") == AS_IT_WAS | files
    (ann.docs / deep / "g").unlink()
    ann.backup()
    assert sum(line["size"] == len("deep") for line in ann("ls").documents) == 1


@pytest.mark.safety
@pytest.mark.parametrize("pattern", ["sub", "/sub/", "docs/sub", "sub/*", "./docs/sub"])
def test_restore_overwrites_and_deletes_only_files_that_its_patterns_select(ann, pattern):
    write(ann.docs, {"sub/own": "old"})
    ann.backup()
    changed = {"a": "mine", "extra": "mine", "sub/own": "mine", "sub/in/own": "mine"}
    write(ann.docs, {**changed, "sub/c": "garbled", "sub/extra": ""})
    done = ann.restore(
        "docs", "--in-place", "--overwrite", "--delete", "--yes", "--include", pattern, "--exclude", "own"
    )
    assert (read(ann.docs), done["unmatched"]) == (AS_IT_WAS | changed, [])


def test_into_is_exactly_that_folder_and_gets_only_the_folders_of_included_files(ann):
    write(ann.docs, {"other/d": "d"})
    (ann.docs / "sub").chmod(0o750)
    ann.backup()
    assert ann.restore("docs", "--into", "x/y", "--include", ann.docs / "sub/c", "--include", "typo")["unmatched"] == [
        "typo"
    ]
    assert describe(b"x/y") == {path: describe(b"docs")[path] for path in (b"", b"/sub", b"/sub/c")}
    ann.restore("docs/a", "--into", "x/y", "--delete")
    assert read("x") == {"y/a": "a", "y/sub/c": "c"}
    ann("restore", "docs", "--into", "none", "--include", "typo", code=3)


def test_a_tar_stream_names_what_it_cannot_hold(ann):
    os.mknod(ann.docs / "socket", 0o140600)
    ann.backup()
    with capsa.Client(ann.home) as client, pytest.raises(capsa.errors.IncompleteError, match="docs/socket"):
        client.restore_as_tar("docs", io.BytesIO())
    with capsa.Client(ann.home, on_incomplete=lambda error: None) as client:
        done = client.restore_as_tar("docs", out := io.BytesIO(), exclude=["b"])
    with tarfile.open(fileobj=io.BytesIO(out.getvalue())) as archive:
        assert archive.getnames() == ["docs", "docs/a", "docs/sub", "docs/sub/c"]
        assert archive.extractfile("docs/sub/c").read() == b"c"
    assert (done.complete, done.failure.startswith("docs/socket")) == (False, True)


@pytest.mark.full
def test_tar_extracts_the_stream_exactly(ann):
    write(
        ann.docs, {"sub-x": "", "large": "x" * 3_000_001, "/".join(["e\u0301" * 80] * 8): "deep", "caf\udce9\n": "odd"}
    )
    os.link(ann.docs / "a", ann.docs / "sub" / "twin")
    os.mkfifo(ann.docs / "pipe")
    (ann.docs / "sub" / "link").symlink_to("./" + "t" * 200 + "/")
    os.setxattr(ann.docs / "b", "user.a=b", b"\xff\0")
    os.utime(ann.docs / "b", ns=(0, -1_500_000_000))
    ann.backup()
    Path("out").mkdir()
    line = f"{sys.executable} -m capsa --home {ann.home} restore docs -o - | tar -xp --xattrs -C out"
    subprocess.run(["bash", "-o", "pipefail", "-c", line], check=True)
    assert describe(b"out/docs") == describe(b"docs")
