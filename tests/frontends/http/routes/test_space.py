"""The routes that free space delete only what the user has seen. `test_local.py` shows that phones cannot use them."""

from __future__ import annotations

import shutil

import pytest

from capsa.core.files.filenames import plain
from capsa.errors import ChangedError, NotFoundError, RefusedError, UsageError
from capsa.frontends.cli.exits import Exit
from capsa.frontends.http.routes import space
from capsa.frontends.http.routes.recovery import Folder
from tests.frontends.cli.commands.small_target import MB, ann, read
from tests.frontends.http.handlers import call_from_page

__all__ = ["ann"]
pytestmark = pytest.mark.full
SCHEDULE = ("--daily", "03:00", "--keep-last", 20)


class WebUi:
    """The requests that the web UI sends about Ann's folder and her disk."""

    def __init__(self, home):
        self._home = home

    def __call__(self, handler, *arguments):
        return call_from_page(self._home, handler, *arguments)

    def uses(self):
        return {item.use for report in self(space.get_space).places for item in report.items}

    def preview_files(self, use):
        return self(space.preview_freeing_files, space.FilesToFree("docs", use))

    def free_files(self, use, preview):
        return self(space.free_files, space.ConfirmedFiles("docs", use, preview.fingerprint))

    def earlier_ids(self):
        return tuple(one.id for one in self(space.get_earlier_snapshots, Folder("docs")).snapshots)

    def preview_forgetting(self, ids):
        return self(space.preview_forgetting_snapshots, space.SnapshotsToForget("docs", ids))

    def forget(self, ids, preview):
        return self(space.forget_earlier_snapshots, space.ConfirmedSnapshots("docs", ids, preview.fingerprint))

    def preview_target_bin(self):
        return self(space.preview_emptying_target_bin, space.TargetBinToEmpty("usb"))

    def empty_target_bin(self, preview):
        return self(space.empty_bin_of_target, space.ConfirmedTargetBin("usb", preview.fingerprint))

    def exclude(self, path):
        return self(space.exclude_path, space.NewExclusion("docs", path))

    def source(self):
        return self(space.get_source_contents, Folder("docs"))


@pytest.fixture
def web(ann):
    return WebUi(ann.home)


def store_and_delete(ann, name, *options, size=2 * MB):
    ann.make(name, size)
    ann.backup("--to", ann.usb, *options)
    (ann.docs / name).unlink()
    ann.backup()


def snapshot_ids(ann):
    return [one["id"] for one in ann("snapshots").documents]


def binned_paths(ann):
    return {one["key"] for one in ann("bin", "list").documents if one["state"] == "whole"}


# --- freeing space


def test_snapshots_can_be_forgotten_and_their_space_freed_although_the_target_has_no_free_byte(ann, web):
    store_and_delete(ann, "large", size=12 * MB)
    ann.capacity = ann.used
    ann.make("new", 3 * MB)
    ann.backup(code=Exit.FEWER_COPIES)
    [report] = web(space.get_space).places
    assert (report.place.names, report.items[0].use) == (("usb",), "deleted")

    oldest = web.earlier_ids()[-1:]
    preview = web.preview_forgetting(oldest)
    assert ([one.key for one in preview.largest], preview.not_on_disk) == (["docs/large"], 1)
    assert not preview.loses_last_complete
    web.forget(oldest, preview)
    assert "target-bin" in web.uses()

    job = web.empty_target_bin(web.preview_target_bin())
    assert job.state == "done", job.outcome
    assert ann.stored < 6 * MB
    ann.check_recovery()


def test_a_target_that_stays_too_full_fails_its_job(ann, web):
    store_and_delete(ann, "small", size=MB)
    ann.capacity = ann.used
    ann.make("new", 12 * MB)
    ann.backup(code=Exit.FEWER_COPIES)
    web.free_files("deleted", web.preview_files("deleted"))
    job = web.empty_target_bin(web.preview_target_bin())
    assert job.state == "failed"
    assert "usb is still too full" in job.outcome


def test_several_snapshots_are_forgotten_at_once_and_the_others_stay(ann, web):
    for name in ("first", "second"):
        store_and_delete(ann, name)
    before = snapshot_ids(ann)
    chosen = web.earlier_ids()[0::2]
    preview = web.preview_forgetting(chosen)
    assert {one.key for one in preview.largest} == {"docs/first", "docs/second"}
    web.forget(chosen, preview)
    assert snapshot_ids(ann) == before[1::2]


def test_a_backup_that_removes_nothing_does_not_outdate_the_preview_of_the_bin(ann, web):
    store_and_delete(ann, "large")
    web.free_files("deleted", web.preview_files("deleted"))
    preview = web(space.preview_emptying_bin)
    assert (preview.loss.names, preview.targets) == (("docs/large",), ("usb",))
    ann.make("new", 1000)
    ann.backup()
    assert web(space.empty_local_bin, space.ConfirmedBin(preview.fingerprint)).bytes > 2 * MB


# --- what stays


@pytest.mark.safety
def test_files_that_were_deleted_after_the_preview_are_not_removed_unseen(ann, web):
    store_and_delete(ann, "seen")
    preview = web.preview_files("deleted")
    store_and_delete(ann, "unseen")
    with pytest.raises(ChangedError):
        web.free_files("deleted", preview)
    again = web.preview_files("deleted")
    assert {one.key for one in again.largest} == {"docs/seen", "docs/unseen"}
    assert web.free_files("deleted", again).removed == 2


@pytest.mark.safety
def test_a_snapshot_that_has_become_the_last_one_with_a_file_is_not_forgotten_unseen(ann, web):
    ann.make("thesis", MB)
    ann.backup("--to", ann.usb)
    store_and_delete(ann, "other")
    (ann.docs / "thesis").unlink()
    ann.backup()
    *later, oldest = web.earlier_ids()
    preview = web.preview_forgetting((oldest,))
    assert preview.versions == 0
    ann("forget", *later)
    with pytest.raises(ChangedError):
        web.forget((oldest,), preview)
    ann("restore", "docs", "-o", ann.folder / "out", "--at", oldest)
    assert (ann.folder / "out" / "docs" / "thesis").stat().st_size == MB


@pytest.mark.safety
def test_the_newest_snapshot_cannot_be_forgotten_and_no_choice_forgets_nothing(ann, web):
    store_and_delete(ann, "large")
    before = snapshot_ids(ann)
    [newest] = [one.id for one in web(list_all_snapshots) if one.id not in web.earlier_ids()]
    for ids in ((newest,), (*web.earlier_ids(), newest), ()):
        with pytest.raises(RefusedError):
            web.forget(ids, web.preview_forgetting(ids))
    assert snapshot_ids(ann) == before


async def list_all_snapshots(call):
    return await call.client.snapshots()


@pytest.mark.safety
def test_forgetting_the_only_snapshot_that_reached_the_target_is_announced(ann, web):
    ann.backup("--to", ann.usb)
    ann.capacity = ann.used
    ann.make("note", 3 * MB)
    ann.backup(code=Exit.FEWER_COPIES)
    assert web.preview_forgetting(web.earlier_ids()).loses_last_complete


@pytest.mark.safety
def test_a_file_that_was_removed_after_the_preview_is_not_purged_from_a_bin_unseen(ann, web):
    # The previews name only eight files, and the number of files in the bins is the same before and after.
    for name in ("y", "z", *"abcdefgh"):
        ann.make(name, 200_000)
        ann("put", ann.docs / name, "--as", f"files/{name}", code=Exit.FEWER_COPIES)
    ann.backup("--to", ann.usb)
    ann("rm", *(f"files/{name}" for name in "abcdefghy"))
    of_computer, of_target = web(space.preview_emptying_bin), web.preview_target_bin()
    ann("bin", "restore", "files/y", code=Exit.FEWER_COPIES)
    ann("rm", "files/z")
    with pytest.raises(ChangedError):
        web(space.empty_local_bin, space.ConfirmedBin(of_computer.fingerprint))
    with pytest.raises(ChangedError):
        web.empty_target_bin(of_target)
    assert "files/z" in binned_paths(ann)


@pytest.mark.safety
def test_nothing_is_removed_or_forgotten_during_a_mass_change(ann, web):
    store_and_delete(ann, "large")
    ids = web.earlier_ids()
    of_files, of_snapshots = web.preview_files("deleted"), web.preview_forgetting(ids)
    of_target = web.preview_target_bin()
    for size in (20_000, 10):
        for number in range(30):
            ann.make(str(number), size)
        ann.backup()
    before = snapshot_ids(ann)
    with pytest.raises(RefusedError, match="mass change"):
        web.free_files("deleted", of_files)
    with pytest.raises(RefusedError, match="mass change"):
        web.forget(ids, of_snapshots)
    with pytest.raises(RefusedError, match="mass change"):
        web.empty_target_bin(of_target)
    assert snapshot_ids(ann) == before


@pytest.mark.safety
def test_a_retained_file_survives_every_way_to_free_space(ann, web):
    ann.make("large", 2 * MB)
    ann.backup("--to", ann.usb, *SCHEDULE, "--retain", "30d")
    expected = (ann.docs / "large").read_bytes()
    web.exclude("large")
    ann.backup()
    assert web.preview_files("excluded").versions == 0
    ids = web.earlier_ids()
    preview = web.preview_forgetting(ids)
    assert preview.versions == 0
    web.forget(ids, preview)
    web(space.empty_local_bin, space.ConfirmedBin(web(space.preview_emptying_bin).fingerprint))
    web.empty_target_bin(web.preview_target_bin())
    ann("get", "docs/large", "-o", ann.folder / "fetched")
    assert (ann.folder / "fetched").read_bytes() == expected


@pytest.mark.safety
def test_the_local_copy_is_deleted_only_if_another_place_has_the_backup(ann, web):
    ann.make("large", 6 * MB)
    ann.backup(code=Exit.FEWER_COPIES)
    with pytest.raises(RefusedError, match="only backup"):
        web(space.delete_local_copy, Folder("docs"))
    ann.backup("--to", ann.usb)
    assert web(space.delete_local_copy, Folder("docs")).staying == 0
    assert ann("du").last["here"] < MB
    assert ann.restored() == read(ann.docs)


# --- exclusions

SIMILAR_NAMES = {
    "[a].iso": "a.iso",
    "[open": "open",
    "*.iso": "b.iso",
    "what?": "whats",
    "!important": "important",
    "#notes": "notes",
    "back\\slash": "backslash",
    "ends with a space ": "ends with a space",
    "~$letter": "letter",
    "two\nlines": "lines",
    "Grüße": "Gruße",
    "film": "sub/film",
    "[1] folder/in*": "[1] folder/inner",
}


@pytest.mark.safety
def test_excluding_a_file_with_wildcards_in_its_name_excludes_no_other_file(ann, web):
    (ann.docs / "[1] folder").mkdir()
    for name in (*SIMILAR_NAMES, *SIMILAR_NAMES.values()):
        ann.make(name, 1000)
    ann.backup("--to", ann.usb, *SCHEDULE)
    listed = {plain(one.path): one.path for one in web.source().largest}
    for name in SIMILAR_NAMES:
        web.exclude(listed[name])
    ann.backup()
    assert {str(path) for path in ann.restored()} == {"note", *SIMILAR_NAMES.values()}
    assert all((ann.docs / name).exists() for name in SIMILAR_NAMES)


@pytest.mark.safety
def test_a_path_that_would_also_exclude_another_file_is_refused(ann, web):
    (nested := ann.docs / ann.docs.relative_to(ann.docs.anchor)).mkdir(parents=True)
    (nested / "note").write_text("A pattern for this file would also be the absolute path of docs/note.")
    ann.backup("--to", ann.usb, *SCHEDULE)
    with pytest.raises(UsageError, match="another path"):
        web.exclude((nested / "note").relative_to(ann.docs).as_posix())
    assert web.source().patterns == ()


@pytest.mark.parametrize("path", ["", "/", ".", "../docs", "sub//film", "/note", "*", "mistyped", "a\0b"])
def test_only_an_existing_path_within_the_folder_can_be_excluded(ann, web, path):
    ann.backup("--to", ann.usb, *SCHEDULE)
    with pytest.raises((UsageError, NotFoundError)):
        web.exclude(path)
    assert web.source().patterns == ()


def test_an_exclusion_keeps_the_other_patterns_and_can_be_ended(ann, web):
    ann.backup("--to", ann.usb, *SCHEDULE, "--exclude", "*.tmp")
    ann.make("sub/never stored", MB)
    ann.make("draft.tmp", 2 * MB)
    before = web.source()
    assert [one.path for one in before.largest] == ["sub", "sub/never stored", "sub/film", "note"]
    for _ in range(2):
        web.exclude("sub")
    after = web.source()
    assert ([one.path for one in after.largest], after.patterns) == (["note"], ("*.tmp", "/sub/"))
    web(space.remove_exclude_pattern, space.ObsoleteExclusion("docs", "/sub/"))
    assert web.source() == before


def test_a_backup_without_a_schedule_says_how_to_exclude_files(ann, web):
    ann.backup("--to", ann.usb)
    with pytest.raises(NotFoundError) as refusal:
        web.exclude("note")
    assert "Add the folder under Backups" in refusal.value.advice.web


def back_up_with_cache(ann):
    (ann.docs / "cache").mkdir()
    for number in range(60):
        ann.make(f"cache/{number}", 100)
    ann.backup("--to", ann.usb, *SCHEDULE)


@pytest.mark.safety
def test_confirming_exclusions_acknowledges_no_file_that_was_deleted_after_the_preview(ann, web):
    back_up_with_cache(ann)
    web.exclude("cache")
    preview = web(space.preview_confirming_exclusions, Folder("docs"))
    assert (preview.gone, preview.deleted) == (60, 0)
    before = snapshot_ids(ann)
    (ann.docs / "note").unlink()
    with pytest.raises(ChangedError):
        web(space.confirm_exclusions, space.ConfirmedShrinkage("docs", preview.fingerprint))
    assert snapshot_ids(ann) == before
    again = web(space.preview_confirming_exclusions, Folder("docs"))
    assert (again.gone, again.deleted) == (61, 1)


@pytest.mark.safety
def test_confirming_exclusions_and_freeing_their_files_acknowledges_no_earlier_change(ann, web):
    def spoil(numbers, size):
        for number in numbers:
            ann.make(f"letter {number}", size)

    spoil(range(24), 100)
    (ann.docs / "cache").mkdir()
    for number in range(520):
        ann.make(f"cache/{number}", 10)
    ann.backup("--to", ann.usb, *SCHEDULE)
    spoil(range(12), 10)
    ann.backup()
    web.exclude("cache")
    preview = web(space.preview_confirming_exclusions, Folder("docs"))
    web(space.confirm_exclusions, space.ConfirmedShrinkage("docs", preview.fingerprint))
    web.free_files("excluded", web.preview_files("excluded"))
    assert "removed or changed" not in str(ann("status").last["reasons"])
    spoil(range(12, 24), 10)
    ann.backup()
    assert "24 of 26 files were removed or changed" in str(ann("status").last["reasons"])


@pytest.mark.safety
def test_a_folder_that_has_lost_its_files_cannot_be_confirmed_as_excluded(ann, web):
    back_up_with_cache(ann)
    with pytest.raises(RefusedError, match="need no confirmation"):
        web(space.preview_confirming_exclusions, Folder("docs"))
    shutil.rmtree(ann.docs / "cache")
    with pytest.raises(RefusedError, match="has only 2"):
        web(space.preview_confirming_exclusions, Folder("docs"))
