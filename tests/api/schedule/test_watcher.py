"""What the program that notices changes reports, of real folders. On Linux, an event waits before its call returns."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from contextlib import aclosing, closing
from functools import partial
from itertools import islice
from pathlib import Path
from types import SimpleNamespace

import pytest

from capsa.api.schedule import watcher
from capsa.api.schedule.changes import notice_changes
from capsa.api.schedule.watcher import ALIVE, BEGAN, CHANGED, inotify_reports, library_reports, watch_folder
from capsa.client.scan.mounts import CACHE_TAG
from capsa.core.backup.settings import BackupSettings

linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has inotify")
ODD = os.fsdecode(b"caf\xe9")


class Events:
    """Those of the library: the node writes in its home, then somebody adds a photo; then the system fails."""

    def __init__(self, folders, *_):
        self._changes = [{(1, f"{folders[0]}/home/state.db")}, {(1, f"{folders[0]}/sea.jpg")}]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass

    def watch(self, *_):
        if not self._changes:
            raise RuntimeError("no more events")
        return self._changes.pop(0)


def test_the_library_is_begun_anew_and_what_the_node_writes_is_no_change_whatever_links_lead_there(
    tmp_path, monkeypatch
):
    monkeypatch.setitem(sys.modules, "watchfiles._rust_notify", SimpleNamespace(RustNotify=Events))
    disk, link = tmp_path / "disk", tmp_path / "link"
    disk.mkdir()
    link.symlink_to(disk)
    reports = watch_folder(library_reports, BackupSettings(str(link), ""), link / "home", 0)
    once = [(BEGAN, ""), (ALIVE, ""), (CHANGED, ""), (ALIVE, "watching it failed (no more events)")]
    assert list(islice(reports, 8)) == once * 2


@pytest.fixture
def top(tmp_path):
    (tmp_path / "top" / "a" / "b").mkdir(parents=True)
    (tmp_path / "top" / "home").mkdir()
    return tmp_path / "top"


@pytest.fixture
def rule(top):
    (top.parent / "excludes").write_text("listed\n")
    options = {"exclude_file": (str(top.parent / "excludes"),), "exclude_if_present": (".nobackup",), "caches": False}
    return BackupSettings(str(top), "top", exclude=("given*", "!given-back"), **options)


@pytest.fixture
def has_changed(top, rule, monkeypatch):
    """Watch `top`; the function returns whether a change was reported since its last call."""
    monkeypatch.setattr(watcher, "_REST_FACTOR", 0)
    with closing(watch_folder(inotify_reports, rule, top / "home", 0)) as reports:
        assert next(reports) == (BEGAN, "")

        def ask():
            said = list(islice(reports, 8))
            assert said[-1] == (ALIVE, "")
            return any(what != ALIVE for what, _ in said)

        yield ask


def odd_name(top):
    (top / ODD).mkdir()
    return top / ODD


def made_anew(top):
    shutil.rmtree(top)
    (top / "a").mkdir(parents=True)
    return top / "a"


def subfolder_made_anew(top):
    shutil.rmtree(top / "a")
    (top / "a" / "b").mkdir(parents=True)
    return top / "a" / "b"


def replaced(top):
    top.rename(top.with_name("old"))
    top.mkdir()
    return top


def subfolder_replaced(top):
    (top / "a").rename(top / "old")
    (top / "a").mkdir()
    return top / "a"


def moved_in(top):
    (top.parent / "new" / "deep").mkdir(parents=True)
    return (top.parent / "new").rename(top / "new") / "deep"


def made_while_the_queue_is_full(top):
    with (top / "one").open("wb", 0) as one, (top / "two").open("wb", 0) as two:
        for _ in range(int(Path("/proc/sys/fs/inotify/max_queued_events").read_text()) // 2):
            one.write(b".")
            two.write(b".")
    (top / "late").mkdir()
    return top / "late"


@pytest.mark.parametrize(
    "happen",
    [
        *(odd_name, made_anew, subfolder_made_anew, replaced, subfolder_replaced, moved_in),
        pytest.param(made_while_the_queue_is_full, marks=pytest.mark.full),
    ],
)
@linux
def test_later_changes_are_noticed_whatever_happened(top, has_changed, happen):
    folder = happen(top)
    assert has_changed()
    assert not has_changed()
    (folder / ODD).touch()
    assert has_changed()


@linux
def test_a_folder_that_is_away_is_waited_for(top, has_changed):
    away = top.rename(top.with_name("away"))
    assert has_changed()
    (away / "a" / "file").touch()
    assert not has_changed()
    away.rename(top)
    assert has_changed()
    (top / "a" / "file").touch()
    assert has_changed()


@linux
def test_what_is_not_stored_is_not_watched(top, has_changed):
    outside = (top / "a").rename(top.parent / "outside")
    (top / "link").symlink_to(outside)
    (top / "loop").symlink_to(top)
    assert has_changed()
    (outside / "b" / "file").touch()
    (top / "home" / "state.db").touch()
    assert not has_changed()


@pytest.mark.parametrize(("name", "is_watched"), [("given", False), ("listed", False), ("given-back", True)])
@linux
def test_an_excluded_folder_is_not_watched(top, has_changed, name, is_watched):
    (top / "a" / name / "deep").mkdir(parents=True)
    assert has_changed()
    (top / "a" / name / "file").touch()
    (top / "a" / name / "deep" / "file").touch()
    assert has_changed() == is_watched


@pytest.mark.parametrize(
    ("path", "text"),
    [(".capsaignore", "/a/b/"), ("a/.nobackup", ""), ("a/CACHEDIR.TAG", CACHE_TAG[13:]), ("../excludes", "top/a/b")],
)
@linux
def test_the_watches_follow_the_files_that_exclude_a_folder(top, has_changed, path, text):
    (top / path).write_text(text)
    assert has_changed()
    (top / "a" / "b" / "file").touch()
    assert not has_changed()
    (top / path).unlink()
    (top.parent / "excludes").touch()
    assert has_changed()
    (top / "a" / "b" / "file").touch()
    assert has_changed()


@pytest.mark.gate
@linux
async def test_the_process_gets_the_rules_of_a_folder_with_any_name(top):
    rule = BackupSettings(str(odd_name(top)), "", exclude_file=(str(top / "missing"),))
    async with aclosing(notice_changes([rule], top / "home")) as notices:
        assert (await anext(notices)).slower.startswith("watching it failed (The exclude file ")


@linux
def test_a_network_disk_is_named(top, tmp_path):
    device, mounts = top.stat().st_dev, tmp_path / "mounts"
    mounts.write_text(
        "30 1 999:1 / /other rw - cifs //nas/other rw\n"
        f"31 1 {os.major(device)}:{os.minor(device)} / /my\\040nas rw shared:1 - nfs4 nas:/ rw\n"
    )
    with closing(
        watch_folder(partial(inotify_reports, mounts=mounts), BackupSettings(str(top), ""), top / "home", 0)
    ) as reports:
        assert next(reports) == (BEGAN, "nfs4 does not report changes that other computers make")


PRELUDE = """
import json, os, subprocess
from itertools import islice
from pathlib import Path
from capsa.api.schedule import watcher
watcher._REST_FACTOR = 0
reports = watcher.watch_folder(watcher.inotify_reports, watcher.BackupSettings(".", ""), Path("none"), 0)
def tell():
    print(json.dumps(sorted({what if what != "alive" else why for what, why in islice(reports, 8)} - {""})))
"""


def told_in_namespace(top, script, *options):
    """Run a script in a user namespace of its own, where it has no rights over files unless it is root there."""
    command = ["unshare", "--user", *options, sys.executable, "-c", PRELUDE + script]
    done = subprocess.run(command, cwd=top, stdout=subprocess.PIPE, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


@pytest.mark.big
@linux
def test_a_folder_that_cannot_be_read_hides_no_other_and_is_watched_once_it_can(top):
    for name in "klmnopq":
        (top / name / "in").mkdir(parents=True)
    (top / "n").chmod(0)
    script = """
assert not os.access("n", os.R_OK)
tell()
for name in "klmopq":
    Path(name, "in", "file").touch(); tell()
os.chmod("n", 0o700); tell()
Path("n/in/file").touch(); tell()
"""
    assert told_in_namespace(top, script) == [[BEGAN], *[[CHANGED]] * 8]


@pytest.mark.big
@pytest.mark.parametrize(("limit", "low"), [("watches", 2), ("instances", 0)])
@linux
def test_a_limit_is_named_until_it_is_raised(top, limit, low):
    script = f"""
limit = Path("/proc/sys/user/max_inotify_{limit}")
limit.write_text("{low}"); tell()
limit.write_text("100"); tell()
Path("a/b/file").touch(); tell()
"""
    [reason], *later = told_in_namespace(top, script, "--map-root-user")
    assert f"raise fs.inotify.max_user_{limit}" in reason
    assert later == [[BEGAN], [CHANGED]]


@pytest.mark.big
@linux
def test_a_disk_that_is_mounted_later_is_watched(top):
    script = """
tell()
subprocess.run(["mount", "-t", "tmpfs", "none", "a"], check=True); tell()
Path("a/file").touch(); tell()
subprocess.run(["umount", "a"], check=True); tell()
Path("a/b/file").touch(); tell()
"""
    assert told_in_namespace(top, script, "--map-root-user", "--mount") == [[BEGAN], *[[CHANGED]] * 4]


@pytest.mark.big
@pytest.mark.parametrize(
    "setting",
    [
        "reports = watcher.watch_folder(watcher.inotify_reports, "
        'watcher.BackupSettings(".", "", one_file_system=True), Path("none"), 0)',
        'import capsa.client.scan.mounts as mounts; mounts.OWN_KIND = "tmpfs"',
    ],
    ids=["another file system", "a mount of capsa"],
)
@linux
def test_a_file_system_that_a_backup_skips_is_not_watched(top, setting):
    script = f"""
{setting}
tell()
subprocess.run(["mount", "-t", "tmpfs", "none", "a"], check=True); tell()
Path("a/file").touch(); tell()
"""
    assert told_in_namespace(top, script, "--map-root-user", "--mount") == [[BEGAN], [CHANGED], []]
