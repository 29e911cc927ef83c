"""Backups of what only Windows and macOS have, against a fake: cloud placeholders, junctions, locks, and no owners."""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import stat
from functools import partial
from random import Random

import pytest

from capsa.api.desktop.backups import list_local_backups
from capsa.api.health.warnings import check_warnings
from capsa.api.home.connection import connect_home
from capsa.api.home.settings import read_settings
from capsa.client.files.disk_paths import status_of
from capsa.platform.status import name_behind_stub, stub_of
from capsa.platform.windows import attributes
from tests.frontends.cli.commands.backing import User, ann, on_opening, read, write
from tests.variants import few

__all__ = ["ann"]
pytestmark = pytest.mark.gate

ALL = {"a": "a", "b": "b", "sub/c": "c"}
JUNCTION = 0xA0000003
HIDDEN_SYSTEM = stat.FILE_ATTRIBUTE_HIDDEN | stat.FILE_ATTRIBUTE_SYSTEM


class Cloud:
    """Gives files the attributes of Windows. Opening a placeholder downloads it."""

    def __init__(self, folder):
        self.folder, self.marks, self.downloaded = folder, {}, set()

    def mark(self, name, bits, tag=0):
        path = self.folder / name
        path.chmod(path.stat().st_mode)  # a change of the attributes sets the change time
        self.marks[path.stat().st_ino] = bits, tag

    def evict(self, *names):
        for name in names:
            self.mark(name, attributes.RECALL_ON_DATA_ACCESS)

    def of(self, status):
        return self.marks.get(status.st_ino, (0, 0))

    def note_opened(self, path, descriptor):
        if attributes.is_placeholder(self.of(status := os.fstat(descriptor))[0]):
            del self.marks[status.st_ino]
            self.downloaded.add(os.path.basename(path))  # noqa: PTH119
        return descriptor


@pytest.fixture
def cloud(ann, monkeypatch):
    fake, real_open = Cloud(ann.docs), os.open
    monkeypatch.setattr("capsa.client.scan.sources.RACY_NS", 0)
    monkeypatch.setattr("capsa.client.scan.walk.HAS_PLACEHOLDERS", True)
    monkeypatch.setattr("capsa.client.scan.walk.name_behind_stub", partial(name_behind_stub, system="darwin"))
    for module in ("client.gets.target_tree", "api.files.get"):
        monkeypatch.setattr(f"capsa.{module}.stub_of", partial(stub_of, system="darwin"))
    monkeypatch.setattr(
        "capsa.client.scan.walk.system_kind", lambda name, one: attributes.system_kind(name, *fake.of(one))
    )
    for module in ("walk", "mounts"):
        monkeypatch.setattr(
            f"capsa.client.scan.{module}.is_placeholder", lambda one: attributes.is_placeholder(fake.of(one)[0])
        )
    monkeypatch.setattr(
        os, "open", lambda path, *more, **named: fake.note_opened(path, real_open(path, *more, **named))
    )
    return fake


def restored(ann, code=0):
    shutil.rmtree(ann.folder / "out", ignore_errors=True)
    ann.restore("docs", "-o", "out", code=code)
    return read(ann.folder / "out/docs")


def status(ann):
    return str(ann("status", code=None).documents)


def evict_files(ann, cloud):
    cloud.evict("a", "b", "sub/c")
    return []


def evict_folder(ann, cloud):
    cloud.evict("sub")
    return ["docs/sub"]


def leave_stubs(ann, cloud):
    for path in (ann.docs / "a", ann.docs / "sub/c"):
        stub, time = path.with_name(f".{path.name}.icloud"), path.stat().st_mtime_ns
        stub.write_text("a property list")
        os.utime(stub, ns=(time, time))
        path.unlink()
    return []


@pytest.mark.parametrize("evict", few([evict_files, evict_folder, leave_stubs]))
def test_placeholders_keep_their_versions_night_after_night(ann, cloud, monkeypatch, evict):
    ann.backup()
    not_backed_up = evict(ann, cloud)

    def delete_cache():
        caches = list(ann.home.glob("snapshots/scan-*"))
        assert caches
        for cache in caches:
            cache.unlink()

    a_week_later = partial(monkeypatch.setattr, "capsa.api.backup.stages.scan_cache.VALID_SECONDS", 0)
    for before in (int, int, delete_cache, int, a_week_later):
        before()
        done = ann.backup("--keep-last", "1", code=len(not_backed_up))
        assert (done["gone"], done["changed"], done["new"], done["pinned"]) == (0, 0, 0, None)
        assert (done["snapshot"]["files"], done["snapshot"]["partial"]) == (3, False)
        assert done["not_backed_up"] == not_backed_up
        assert ann.keys("docs") >= {"docs/a", "docs/b", "docs/sub/c"}
    ann("bin", "empty", "--yes")
    assert restored(ann, code=len(not_backed_up)) == ALL
    assert not cloud.downloaded


@pytest.mark.safety
def test_a_replacement_computer_keeps_the_stored_content_of_cloud_placeholders(ann, cloud, tmp_path):
    (disk := tmp_path / "disk").mkdir()
    ann("kit", "-o", tmp_path / "kit")
    ann.backup("--to", disk, code=None)
    new = User(ann.folder, tmp_path / "new-home")
    new("recover", "--from", disk, "--kit", tmp_path / "kit", "--name", "new", "--replaces", "Ann")
    cloud.evict(*ALL)  # OneDrive has filled the folder with placeholders
    for _ in range(2):
        done = new.backup("--keep-last", "1", code=None)
        assert (done["placeholders"], done["not_backed_up"], done["gone"], done["snapshot"]["files"]) == (3, [], 0, 3)
    assert (restored(new), cloud.downloaded) == (ALL, set())


def test_freeing_the_space_of_a_whole_folder_is_no_mass_change(ann, cloud):
    write(ann.docs, many := {f"photo{number}": str(number) for number in range(40)})
    ann.backup()
    cloud.evict(*many, *ALL)
    done = ann.backup()
    assert (done["placeholders"], done["gone"], done["pinned"], done["snapshot"]["files"]) == (43, 0, None, 43)
    assert "43 files are only in the cloud now" in ann.text("backup", "docs")
    assert "cloud" not in status(ann)


@pytest.mark.full
def test_a_placeholder_that_is_deleted_leaves_the_next_snapshot(ann, cloud):
    ann.backup()
    cloud.evict("a", "sub/c")
    ann.backup()
    ann.backup()
    (ann.docs / "a").unlink()
    assert ann.backup()["gone"] == 1
    assert restored(ann) == {"b": "b", "sub/c": "c"}
    assert "docs/a" not in ann.keys("docs")


@pytest.mark.full
def test_placeholders_without_a_current_version_are_named_until_they_are_stored(ann, cloud):
    ann.backup()
    write(ann.docs, {"new/d": "d", "a": "A"})
    os.utime(ann.docs / "a", (2e9, 2e9))
    cloud.evict("a", "b", "new/d")
    for _ in range(2):
        done = ann.backup(code=1)
        assert (done["placeholders"], done["not_backed_up"]) == (3, ["docs/a", "docs/new/d"])
        assert "docs/a and 1 more could not be backed up, because the content is only in the cloud." in status(ann)
    said = ann.text("backup", "docs", code=1)
    assert "2 not backed up" in said
    assert "docs/new/d is only in the cloud" in said
    assert restored(ann, code=1) == ALL
    ann("acknowledge", "docs")
    ann.backup()
    assert "cloud" not in status(ann)
    assert not cloud.downloaded
    assert ann.backup("--download-cloud-files")["not_backed_up"] == []
    assert restored(ann) == ALL | {"a": "A", "new/d": "d"}
    os.utime(ann.docs / "a", (1e9, 1e9))
    cloud.evict("a")
    assert ann.backup(code=1)["unacknowledged"] == 1  # what was accepted has been stored since


def test_a_first_backup_of_placeholders_alone_says_that_nothing_is_backed_up(ann, cloud):
    cloud.evict(*ALL)
    assert ann.backup(code=1)["not_backed_up"] == ["docs/a", "docs/b", "docs/sub/c"]
    assert not cloud.downloaded


@pytest.mark.safety
def test_a_renamed_cloud_placeholder_keeps_its_stored_content_under_the_old_name(ann, cloud):
    ann.backup()
    cloud.evict("sub/c")
    os.utime(ann.docs / "sub/c", (rounded_up := int((ann.docs / "sub/c").stat().st_mtime) + 1, rounded_up))
    (ann.docs / "sub").rename(ann.docs / "moved")
    ann.backup("--keep-last", "1", code=1)
    ann("acknowledge", "docs")
    for _ in range(2):
        assert ann.backup("--keep-last", "1")["not_backed_up"] == ["docs/moved/c"]
    assert restored(ann, code=1) == ALL
    assert "docs/sub/c" in ann.keys("docs")


@pytest.mark.full
@pytest.mark.parametrize(
    ("placeholder", "old", "new"), [("a", "a", "A"), ("sub/c", "sub", "Sub"), ("sub", "sub", "Sub")]
)
def test_a_placeholder_that_is_renamed_only_in_case_keeps_its_content(ann, cloud, monkeypatch, placeholder, old, new):
    def status_in_any_case(path, **how):
        return status_of({str(one).lower(): one for one in ann.docs.rglob("*")}.get(str(path).lower(), path), **how)

    monkeypatch.setattr("capsa.api.files.run_snapshot.status_of", status_in_any_case)
    ann.backup()
    (ann.docs / old).rename(ann.docs / new)
    cloud.evict(placeholder.replace(old, new))
    for _ in range(2):
        assert ann.backup("--keep-last", "1", code=1)["gone"] == 0
    assert restored(ann, code=1) == ALL


def edit_and_rename(ann, cloud):
    (ann.docs / "a").unlink()
    write(ann.docs, {"final": "edited in the cloud"})
    cloud.evict("final")


def move_into_unlisted_folder(ann, cloud):
    (ann.docs / "a").rename(ann.docs / "sub/a")
    cloud.evict("sub")


@pytest.mark.full
@pytest.mark.parametrize("change", few([edit_and_rename, move_into_unlisted_folder]))
def test_no_file_counts_as_deleted_until_placeholders_are_acknowledged(ann, cloud, change):
    ann.backup()
    change(ann, cloud)
    for _ in range(3):
        assert ann.backup("--keep-last", "1", code=1)["gone"] == 0
    assert "deleted files stay in the backup" in ann.text("backup", "docs", code=1)
    ann("bin", "empty", "--yes")
    assert restored(ann, code=1) == ALL
    assert "docs/a" in ann.keys("docs")
    ann("acknowledge", "docs")
    assert ann.backup()["gone"] == 1
    assert restored(ann, code=1) == {"b": "b", "sub/c": "c"}
    assert "docs/a" not in ann.keys("docs")


def test_files_and_folders_replace_each_other_beside_an_unacknowledged_placeholder(ann, cloud):
    ann.backup()
    (ann.docs / "a").unlink()
    shutil.rmtree(ann.docs / "sub")
    write(ann.docs, {"a/d": "d", "sub": "a file now", "new": "new"})
    cloud.evict("new")
    for _ in range(2):
        ann.backup(code=1)
        assert restored(ann, code=1) == {"a/d": "d", "b": "b", "sub": "a file now"}


def test_a_file_that_is_excluded_leaves_the_snapshots_beside_an_unacknowledged_placeholder(ann, cloud):
    ann.backup()
    write(ann.docs, {"new": "new"})
    cloud.evict("new")
    ann.backup("--exclude", "b", code=1)
    assert restored(ann, code=1) == {"a": "a", "sub/c": "c"}


@pytest.mark.full
@pytest.mark.parametrize("new_name", few(["moved", "other/sub"]))
@pytest.mark.parametrize("has_cache", few([True, False]))
def test_a_renamed_folder_that_is_not_listed_keeps_its_content_under_the_old_name(ann, cloud, new_name, has_cache):
    write(ann.docs, {"deleted/d": "d", "other/e": "e"})
    os.utime(ann.docs / "deleted", (1e9, 1e9))
    ann.backup()
    shutil.rmtree(ann.docs / "deleted")
    (ann.docs / "sub").rename(ann.docs / new_name)
    if new_name != "moved":  # then only its name is as before
        os.utime(ann.docs / new_name, (2e9, 2e9))
    cloud.evict(new_name)
    ann.backup("--keep-last", "1", code=1)
    ann("acknowledge", "docs")
    for _ in range(3):
        done = ann.backup("--keep-last", "1", *["--reread"] * (not has_cache))
        assert done["not_backed_up"] == [f"docs/{new_name}"]
    assert restored(ann, code=1) == ALL | {"other/e": "e"}
    assert "docs/sub/c" in ann.keys("docs")
    ann.backup("--download-cloud-files")
    assert restored(ann) == {"a": "a", "b": "b", f"{new_name}/c": "c", "other/e": "e"}


def test_a_put_with_mirror_keeps_a_renamed_placeholder_under_the_old_name(ann, cloud):
    ann("put", "-r", "docs")
    (ann.docs / "a").rename(ann.docs / "renamed")
    cloud.evict("renamed")
    ann("put", "-r", "docs", "--mirror", code=1)
    assert "docs/a" in ann.keys("docs")
    ann("put", "-r", "docs", "--mirror", "--exclude", "renamed")
    assert "docs/a" not in ann.keys("docs")


def test_a_put_fails_only_for_placeholders_that_are_not_stored(ann, cloud):
    ann("put", "-r", "docs")
    cloud.evict("a")
    ann("put", "-r", "docs")
    write(ann.docs, {"d": "d"})
    cloud.evict("d")
    assert [one["key"] for one in ann("put", "-r", "docs", code=1).documents if "error" in one] == ["docs/d"]


@pytest.mark.safety
def test_compact_keeps_the_stored_content_of_cloud_placeholders(ann, cloud):
    write(ann.docs, files := {f"photo{number}": Random(number).randbytes(40_000).hex() for number in range(12)})
    ann.backup()
    kept = {name: files.pop(name) for name in ("photo0", "photo1")}
    cloud.evict(*kept)
    for name in files:
        (ann.docs / name).unlink()
    ann.backup("--keep-last", "1")
    assert ann("compact").last["moved"]
    ann("bin", "empty", "--yes")
    done = ann.backup("--keep-last", "1")
    assert (done["placeholders"], done["not_backed_up"], done["changed"], done["gone"]) == (2, [], 0, 0)
    assert (restored(ann), cloud.downloaded) == (ALL | kept, set())


@pytest.mark.full
def test_another_computer_of_the_owner_says_that_files_are_not_backed_up(ann, cloud, tmp_path):
    (disk := tmp_path / "disk").mkdir()
    ann("kit", "-o", tmp_path / "kit")
    cloud.evict("a")
    ann.backup("--to", disk, code=1)
    other = User(ann.folder, tmp_path / "other-home")
    other("recover", "--from", disk, "--kit", tmp_path / "kit", "--name", "other")
    assert "docs has files that could not be backed up" in status(other)
    other("acknowledge", "docs")
    assert "cloud" not in status(other)


def test_a_mirror_and_a_restore_with_delete_spare_placeholders(ann, cloud):
    ann("put", "-r", "docs")
    write(ann.docs, {"d": "d", "e": "e"})
    cloud.evict("a", "sub", "d", "e")
    lines = ann("put", "-r", "docs", "--mirror", code=1).documents
    assert {one["key"] for one in lines if one.get("skipped")} == {"docs/a", "docs/sub", "docs/d", "docs/e"}
    assert {one["key"] for one in lines if one.get("error")} == {"docs/sub", "docs/d", "docs/e"}
    assert ann.keys("docs") >= {"docs/a", "docs/sub/c"}
    ann.backup(code=1)
    assert not cloud.downloaded
    cloud.marks = {(ann.docs / "e").stat().st_ino: (attributes.RECALL_ON_DATA_ACCESS, 0)}  # the others were opened
    write(ann.docs, {"extra": "x"})
    ann.restore("docs", "--in-place", "--delete", "--yes", code=1)
    assert sorted(os.listdir(ann.docs)) == ["a", "b", "d", "e", "sub"]  # noqa: PTH208


@pytest.mark.parametrize(
    "command",
    few(
        [
            "restore docs --in-place --yes --overwrite --delete",
            "restore docs --in-place --yes",
            "get -r docs -o . --force",
        ]
    ),
)
def test_nothing_is_restored_under_the_name_of_a_stub(ann, cloud, command):
    ann.backup()
    shutil.rmtree(ann.docs)
    write(ann.docs, stubs := {".a.icloud": "stands for a file", ".sub.icloud": "stands for a bundle"})
    outcome = ann(*command.split(), code=None)
    assert outcome.code != 0
    assert "a is online only" in str(outcome) and "sub is online only" in str(outcome)
    assert "--delete removes" not in str(outcome)
    assert "a is online only" in str(ann("get", "docs/a", "-o", "docs/a", "--force", code=None))
    assert read(ann.docs) == {"b": "b", **stubs}
    assert not (ann.docs / "sub").exists()


def test_a_file_that_goes_to_the_cloud_during_the_backup_is_not_downloaded(ann, cloud, monkeypatch):
    on_opening(monkeypatch, "sub", lambda: cloud.evict("a"))
    outcome = ann("put", "-r", "docs", code=1)
    assert "moved to the cloud" in str(outcome)
    assert not cloud.downloaded


def test_patterns_in_the_cloud_are_not_downloaded_or_ignored(ann, cloud):
    write(ann.docs, {"sub/.capsaignore": "c"})
    cloud.evict("sub/.capsaignore")
    assert "is only in the cloud" in ann.backup(code=1)["failure"]
    assert (ann.keys("docs") & {"docs/sub/c"}, cloud.downloaded) == (set(), set())


def test_the_web_ui_names_what_is_not_backed_up(ann, cloud):
    cloud.evict("a", "b")
    ann.backup("--daily", "03:00", code=1)

    async def look():
        async with connect_home(ann.home) as connection:
            return (await list_local_backups(connection)).folders

    [folder], [finding] = asyncio.run(look()), check_warnings(ann.home)
    assert folder.problem.startswith("docs/a and 1 more could not be backed up")
    assert finding.advice.web == "Keep such files on this computer, or accept it."


def test_a_schedule_remembers_to_download(ann, cloud):
    ann.backup("--daily", "03:00", "--download-cloud-files")
    [rule] = read_settings(ann.home).keep
    assert rule.download_cloud_files
    write(ann.docs, {"d": "d"})
    cloud.evict("d")
    assert (ann.backup()["new"], cloud.downloaded) == (1, {"d"})


def test_junctions_and_the_files_of_a_volume_leave_a_snapshot_complete(ann, cloud, monkeypatch):
    write(ann.docs, {"My Music/song": "x", "System Volume Information/index": "x", "pagefile.sys": "my own"})
    cloud.mark("My Music", HIDDEN_SYSTEM, JUNCTION)
    cloud.mark("System Volume Information", HIDDEN_SYSTEM)
    cloud.mark("a", stat.FILE_ATTRIBUTE_REPARSE_POINT, 0x9000601A)  # a local file of OneDrive
    cloud.mark("b", stat.FILE_ATTRIBUTE_REPARSE_POINT | stat.FILE_ATTRIBUTE_SPARSE_FILE, 0x80000013)  # deduplicated
    *skipped, _, made = ann("backup", "docs").documents
    assert {one["skipped"] for one in skipped} == {"junction", "system"}
    assert (made["snapshot"]["partial"], restored(ann)) == (False, ALL | {"pagefile.sys": "my own"})


@pytest.fixture
def locks(monkeypatch):
    """Return how many more times opening `a` fails as on Windows."""
    left = [0]

    def refuse():
        if left[0]:
            left[0] -= 1
            error = PermissionError(errno.EACCES, "The process cannot access the file")
            error.winerror = 32
            raise error

    on_opening(monkeypatch, "a", refuse)
    monkeypatch.setattr("capsa.api.files.put_run._LOCKED_PAUSE_S", 0)
    return left


def test_a_file_that_is_locked_briefly_is_stored(ann, locks):
    locks[0] = 1
    assert (ann.backup()["new"], locks) == (3, [0])


def test_a_locked_file_is_named_and_does_not_hold_back_the_restore_of_others(ann, locks):
    ann.backup()
    write(ann.docs, {"a": "A", "b": "B"})
    locks[0] = 100
    assert ann.backup(code=1)["failure"] == f"{ann.docs}/a cannot be read: another program has locked it."
    assert restored(ann, code=1) == ALL | {"b": "B"}
    assert "shadow copies" in str(ann("backup", "docs", "--use-fs-snapshot", code=2))


def test_files_without_an_owner_belong_to_whoever_restores_them(ann, monkeypatch):
    with monkeypatch.context() as patch:
        for module in ("client.files.accounts", "api.backup.pipeline"):
            patch.setattr(f"capsa.{module}.HAS_OWNERS", False)
        assert ["ACLs" in str(ann.backup()["warnings"]) for _ in range(2)] == [True, False]
    assert "is restored, but not" not in ann.text("restore", "docs", "-o", "out")
    assert (ann.folder / "out/docs/a").stat().st_uid == os.geteuid()
