"""An incremental backup compares only what changed, and ends as a comparison of every file would."""

from __future__ import annotations

import os
import random
import shutil
import stat
from collections import Counter
from functools import partial

import pytest

from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.client.catalog import contents
from capsa.client.changes.detector import ChangeDetector
from capsa.client.link import ControlClient
from capsa.client.scan import walk
from capsa.testing.world.sources import SeededEntropy
from tests.frontends.cli.commands.backing import ann, deny, on_opening, read, write
from tests.variants import few

__all__ = ["ann"]
pytestmark = pytest.mark.gate

LATER = 4_000_000_000.0
"""A time at which all files of a test count as old."""
CACHE_TAG = "Signature: 8a477f597d28d172789f06886806bc55\n"


@pytest.fixture
def compared(ann, monkeypatch):
    """Let files count as old at once, and back up `docs`; return the set of the keys that are compared after that."""
    monkeypatch.setattr("capsa.client.scan.sources.RACY_NS", 0)
    write(ann.docs, {"build/CACHEDIR.TAG": CACHE_TAG, "build/object": "o"})
    ann.backup()
    paths, detect = set(), ChangeDetector.detect

    def noting(self, jobs, options, **flags):
        paths.update(job.path for job in jobs)
        return detect(self, jobs, options, **flags)

    monkeypatch.setattr(ChangeDetector, "detect", noting)
    return paths


def describe(folder):
    """Return all that a restore must bring back of a folder."""
    found = {}
    for path in (folder, *folder.rglob("*")):
        status = path.lstat()
        content = os.readlink(path) if path.is_symlink() else path.read_bytes() if path.is_file() else None  # noqa: PTH115
        found[str(path.relative_to(folder))] = content, stat.S_IMODE(status.st_mode), status.st_mtime_ns
    return found


def restored(ann):
    shutil.rmtree(ann.folder / "out", ignore_errors=True)
    ann.restore("docs", "-o", "out")
    return describe(ann.folder / "out/docs")


def test_an_unchanged_folder_gets_its_snapshot_without_a_comparison(ann, compared):
    write(ann.docs, {"build/object": "changed in a cache"})
    skipped, summary, made = ann("backup", "docs", "--keep-last", "1").documents
    assert (compared, skipped["key"], summary["backup"]["files"]) == (set(), "docs/build", 4)
    ann("bin", "empty", "--yes")
    assert [one["id"] for one in ann.snapshots()] == [made["snapshot"]["id"]]
    ann.restore("docs", "-o", "out")
    assert read("out/docs") == {"a": "a", "b": "b", "sub/c": "c", "build/CACHEDIR.TAG": CACHE_TAG}


def want_copies(ann):
    """Begin again with a home that wants copies and has no members, and with a folder for a target."""
    ann.home = ann.home.with_name("alone")
    ann("init", "--name", "Ann")
    (ann.folder / "usb").mkdir()


@pytest.mark.full
@pytest.mark.parametrize("disk", few(["in the drawer", "present", "none"]))
@pytest.mark.parametrize("local_copy", few(["no", "yes"]))
def test_files_that_lack_copies_are_not_compared_again_and_the_exit_code_stays_4(ann, compared, disk, local_copy):
    want_copies(ann)
    (ann.docs / "photo.jpg").write_bytes(photo := os.urandom(400_000))
    if disk != "none":
        ann("target", "add", "usb", code=None)
    if disk == "in the drawer":
        (ann.folder / "usb").rename("drawer")
    first = ann.backup("--local-copy", local_copy, code=4)
    compared.clear()
    write(ann.docs, {"a": "changed"})
    second = ann.backup("--local-copy", local_copy, code=4)
    unchanged = ann.backup("--local-copy", local_copy, code=4)
    assert compared == {"docs/a"}
    assert first["copies"] == second["copies"] == unchanged["copies"]
    if disk == "in the drawer":
        (ann.folder / "drawer").rename("usb")
    for _ in range(2):
        compared.clear()
        said = ann.text("backup", "docs", "--to", "usb", "--local-copy", local_copy, code=4)  # it shares the disk
        assert ("No local copy" in said) == (local_copy == "no")
        assert (ann("status", code=None).last["bytes"] < len(photo)) == (local_copy == "no")
    assert not compared
    assert restored(ann)["photo.jpg"][0] == photo


@pytest.mark.full
def test_files_that_wait_for_a_second_disk_in_the_drawer_are_not_compared_again(ann, compared):
    want_copies(ann)
    (ann.docs / "photo.jpg").write_bytes(os.urandom(400_000))
    (ann.folder / "other").mkdir()
    for disk in ("usb", "other"):
        ann("target", "add", disk, code=None)
    (ann.folder / "other").rename("drawer")
    for _ in range(2):
        compared.clear()
        ann.backup("--local-copy", "no", code=4)
    assert not compared


def test_a_first_backup_lists_each_folder_once(ann, monkeypatch):
    listed, list_folder = [], walk.list_folder
    monkeypatch.setattr(walk, "list_folder", lambda folder: listed.append(folder) or list_folder(folder))
    ann.backup()
    assert len(listed) == 2


def rewrite_in_secret(ann):
    before = (ann.docs / "sub/c").stat()
    write(ann.docs, {"sub/c": "C"})
    os.utime(ann.docs / "sub/c", ns=(before.st_atime_ns, before.st_mtime_ns))


def swap_names(ann):
    os.utime(ann.docs / "b", ns=(0, (ann.docs / "a").stat().st_mtime_ns))
    for old, new in ("ax", "ba", "xb"):
        (ann.docs / old).rename(ann.docs / new)


def put_another_version(ann):
    write(ann.folder, {"other": "other"})
    ann("put", "other", "--as", "docs/a", "--new-version")


def cases(**named):
    return [
        pytest.param(*case, id=name, marks=[pytest.mark.full] * (at > 1))
        for at, (name, case) in enumerate(named.items())
    ]


@pytest.mark.parametrize(
    ("change", "paths"),
    cases(
        same_size_and_time=(rewrite_in_secret, {"docs/sub/c"}),
        another_version_in_the_catalog=(put_another_version, {"docs/a"}),
        names_swapped=(swap_names, {"docs", "docs/a", "docs/b"}),
        permissions=(lambda ann: (ann.docs / "sub").chmod(0o700), {"docs/sub"}),
        hard_link=(lambda ann: (ann.docs / "sub/d").hardlink_to(ann.docs / "a"), {"docs/a", "docs/sub", "docs/sub/d"}),
        folder_emptied=(lambda ann: (ann.docs / "sub/c").unlink(), {"docs/sub"}),
        removed_from_the_catalog=(lambda ann: ann("rm", "docs/sub/c"), {"docs/sub", "docs/sub/c"}),
        snapshot_forgotten=(lambda ann: ann("forget", ann.snapshots()[-1]["id"]), set()),
    ),
)
def test_only_what_changed_is_compared(ann, compared, change, paths):
    change(ann)
    compared.clear()
    ann.backup()
    assert compared == paths
    assert restored(ann) == {name: one for name, one in describe(ann.docs).items() if name != "build/object"}


@pytest.mark.full
def test_changed_exclusions_take_effect_in_folders_that_did_not_change(ann, compared):
    assert ann.backup("--exclude", "c")["gone"] == 1
    assert "sub/c" not in restored(ann)
    (ann.docs / "build/CACHEDIR.TAG").write_text("no longer a tag")
    ann.backup()
    assert restored(ann) == describe(ann.docs)


@pytest.mark.parametrize("damage", few([b"", None, b"x" * 200]))
def test_without_a_usable_cache_every_file_is_compared(ann, compared, damage):
    [cache] = ann.home.glob("snapshots/scan-*")
    assert b"docs" not in cache.read_bytes()
    cache.unlink() if damage is None else cache.write_bytes(damage)
    assert ann.backup()["stored"] == 0
    assert {"docs/a", "docs/b", "docs/sub/c"} <= compared
    compared.clear()
    ann.backup()
    assert not compared


@pytest.mark.full
def test_every_file_is_compared_once_a_week_and_when_asked(ann, compared, monkeypatch):
    ann.backup("--reread")
    assert "docs/a" in compared
    compared.clear()
    monkeypatch.setattr("capsa.api.backup.stages.scan_cache.VALID_SECONDS", 0)
    ann.backup()
    assert "docs/a" in compared


@pytest.mark.full
def test_a_file_that_could_not_be_read_is_tried_again_though_its_status_is_the_same(ann, compared, monkeypatch):
    write(ann.docs, {"a": "new"})
    with monkeypatch.context() as patch:
        on_opening(patch, "a", deny)
        assert ann.backup(code=1)["failed"] == 1
    assert ann.backup()["changed"] == 1
    assert restored(ann)["a"][0] == b"new"


@pytest.mark.full
def test_a_backup_of_a_subfolder_hides_no_change_from_the_backup_around_it(ann, compared):
    write(ann.docs, {"sub/c": "first"})
    ann("backup", "docs/sub", "--as", "inner")
    assert ann.backup()["changed"] == 1
    assert restored(ann)["sub/c"][0] == b"first"


def test_a_folder_that_is_refused_gets_no_snapshot(ann):
    write(ann.home, {"inner/file": "x"})
    assert "is part of a capsa data directory" in ann("backup", ann.home / "inner", "--as", "other", code=7).stderr
    assert not ann.snapshots()


def change_something(folder, rng):
    path = folder.joinpath(*rng.choices(["a", "a-b", "sub", "é"], k=rng.randint(1, 3)))
    for above in reversed(path.relative_to(folder).parents):
        if (place := folder / above).is_symlink() or place.is_file():
            place.unlink()
        place.mkdir(exist_ok=True)
    what = rng.choice(["write", "write", "folder", "link", "delete", "touch", "chmod", "move"])
    if what in ("touch", "chmod", "move"):
        if path.exists() and not path.is_symlink():
            if what == "move":
                path.rename(folder / f"moved-{rng.random()}")
            else:
                os.utime(path, (5, rng.randrange(10**9))) if what == "touch" else path.chmod(rng.choice([0o700, 0o755]))
        return
    shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink(missing_ok=True)
    if what == "write":
        path.write_text(str(rng.randrange(3)))
    elif what == "folder":
        path.mkdir()
    elif what == "link":
        path.symlink_to("nowhere")


@pytest.mark.parametrize("seed", few(range(8)))
def test_a_comparison_of_every_file_finds_nothing_that_an_incremental_backup_missed(ann, compared, seed):
    rng = random.Random(seed)
    shutil.rmtree(ann.docs / "build")
    for _ in range(5):
        for _ in range(rng.randint(1, 6)):
            change_something(ann.docs, rng)
        compared.clear()
        incremental = ann.backup("--acknowledge")
        assert "docs/b" not in compared
        assert restored(ann) == describe(ann.docs)
    paths, oracle = ann.keys(), ann.backup("--reread")
    assert [oracle[name] for name in ("new", "changed", "gone", "stored")] == [0, 0, 0, 0]
    assert (oracle["files"], oracle["snapshot"]["bytes"]) == (incremental["files"], incremental["snapshot"]["bytes"])
    assert ann.keys() == paths


@pytest.fixture
def seeded(monkeypatch):
    """Let every run seal the same pages: their ids decide how many inner pages a listing has."""
    monkeypatch.setattr(SystemEntropy, "take", SeededEntropy(1, "home").take)
    monkeypatch.setattr(SystemClock, "now", lambda _: LATER)


@pytest.mark.full
@pytest.mark.usefixtures("seeded")
@pytest.mark.parametrize("lacks_copies", few([False, True]))
def test_one_changed_file_costs_the_same_few_pages_and_requests_in_a_larger_folder(ann, monkeypatch, lacks_copies):
    backup = partial(ann.backup, code=4 * lacks_copies)
    if lacks_copies:
        want_copies(ann)
        ann("target", "add", "usb", code=None)
    counts, open_page, call = Counter(), contents.open_page, ControlClient.call
    monkeypatch.setattr(contents, "open_page", lambda *given: counts.update(["pages"]) or open_page(*given))
    monkeypatch.setattr(ControlClient, "call", lambda *given: counts.update(["requests"]) or call(*given))

    def cost(files):
        write(ann.docs, {f"many/{number // 50}/{number}": "x" for number in range(files)})
        for path in (ann.docs, *ann.docs.rglob("*")):
            os.utime(path, (files, files))
        backup()
        write(ann.docs, {"many/1/50": "changed"})
        os.utime(ann.docs / "many/1/50", (files + 1, files + 1))
        counts.clear()
        assert backup()["changed"] == 1
        return counts.copy()

    write(ann.docs, {"build/CACHEDIR.TAG": CACHE_TAG, "build/object": "o"})
    small, large = cost(100), cost(2000)
    assert large["pages"] <= small["pages"] + 10, (small, large)
    assert large["requests"] <= small["requests"] + 15, (small, large)
