"""`restore --delete` and `free excluded` delete a file only if it is certain whether the backup excluded it."""

from __future__ import annotations

import random
import shutil

import pytest
from msgspec.structs import replace

from capsa.api.backup import sources
from capsa.client.scan.mounts import CACHE_TAG, ScanLimits
from tests.frontends.cli.commands.backing import ann, read, write
from tests.variants import few

__all__ = ["ann"]

MIRROR = ("restore", "docs", "--in-place", "--overwrite", "--delete", "--no-backup", "--yes")
CACHE_NAME, _, CACHE_TEXT = CACHE_TAG.partition(":")
LARGE = "x" * 2000
BY_SIZE = ("--exclude-larger-than", "1kB")
OPTIONS = (BY_SIZE, ("--caches",), ("--exclude", "*.tmp"), ("--exclude-if-present", ".nobackup"))
FOLDERS = ("", "work/", "work/build/", "photos/", "photos/2026/")
FILES = {"letter.txt": "letter", "keep.log": "kept", "run.log": "log", "draft.tmp": "draft", "film.bin": LARGE}
DECIDING_FILES = (
    (CACHE_NAME, CACHE_TEXT),
    (".nobackup", ""),
    (".capsaignore", "*.log\n"),
    (".capsaignore", "!keep.log\n"),
)


def videos(count, folder="videos"):
    return {f"{folder}/{number % 7}/a video of the summer holiday, number {number}": LARGE for number in range(count)}


def read_snapshot(ann, snapshot):
    shutil.rmtree(out := ann.folder / "out", ignore_errors=True)
    ann("restore", "docs", "--at", snapshot, "-o", out)
    return read(out / "docs")


def draw_tree(chance):
    tree = {f"{folder}{name}": text for folder in FOLDERS for name, text in FILES.items()}
    for folder in FOLDERS[1:]:
        for name, text in chance.sample(DECIDING_FILES, chance.randrange(3)):
            tree[folder + name] = text
    if chance.random() < 0.5:
        tree[".capsaignore"] = "*.log\n"
    return tree


def draw_options(chance):
    return [word for option in OPTIONS if chance.random() < 0.6 for word in option]


@pytest.mark.safety
@pytest.mark.parametrize("seed", few(range(1, 13)))
def test_restore_delete_spares_every_excluded_file_whatever_has_changed_since_the_backup(ann, seed):
    chance = random.Random(seed)
    options = draw_options(chance)
    tree = draw_tree(chance) | videos(chance.choice([5, 300, 1000]) if BY_SIZE[0] in options else 5)
    write(ann.docs, tree)
    stored = read_snapshot(ann, ann.backup(*options)["snapshot"]["id"])
    excluded = tree.keys() - stored.keys()
    for path in tree:
        if path.endswith(tuple(name for name, _ in DECIDING_FILES)) and path in stored and chance.random() < 0.7:
            (ann.docs / path).unlink()
        elif chance.random() < 0.5:
            (ann.docs / path).write_text("shortened")
    write(ann.docs, {"sub/later.txt": "later"})
    before = read(ann.docs)

    outcome = ann(*MIRROR, code=None)

    assert read(ann.docs) == stored | {path: before[path] for path in excluded}
    assert outcome.code == (1 if "does not tell" in str(outcome.documents) else 0)


@pytest.mark.safety
@pytest.mark.parametrize("seed", few(range(1, 13)))
def test_free_excluded_deletes_the_newly_excluded_files_and_none_that_were_only_deleted(ann, seed):
    chance = random.Random(seed)
    options, tree = draw_options(chance), draw_tree(chance)
    write(ann.docs, {path: text + f"\n# {path}" for path, text in tree.items()})
    first = ann.backup(*options, "--acknowledge")["snapshot"]["id"]
    stored = read_snapshot(ann, first)
    for path in stored:
        if path.endswith(tuple(FILES)) and chance.random() < 0.4:
            (ann.docs / path).unlink()
    shutil.rmtree(ann.docs / chance.choice(FOLDERS[1:]))
    ann.backup(*options, "--exclude", "letter.txt", "--acknowledge")

    ann("free", "excluded", "docs", "--yes")

    rewritten = ann.snapshots()[0]["id"]
    assert read_snapshot(ann, rewritten) == {path: stored[path] for path in stored if not path.endswith("letter.txt")}


@pytest.mark.safety
def test_restore_delete_spares_a_file_that_was_removed_from_its_snapshot_after_being_excluded(ann):
    write(ann.docs, {"film.iso": "film"})
    ann.backup()
    ann.backup("--exclude", "*.iso")
    ann("free", "excluded", "docs", "--yes")
    write(ann.docs, {"later": "later"})
    for snapshot in ann.snapshots():
        ann(*MIRROR, "--at", snapshot["id"])
        assert read(ann.docs) == {"a": "a", "b": "b", "sub/c": "c", "film.iso": "film"}


@pytest.mark.gate
def test_restore_delete_spares_a_file_that_was_too_large_for_an_otherwise_unchanged_backup(ann):
    ann.backup(*BY_SIZE)
    write(ann.docs, {"film": LARGE})
    ann.backup(*BY_SIZE)
    write(ann.docs, {"film": "shortened"})
    ann(*MIRROR)
    assert read(ann.docs)["film"] == "shortened"


@pytest.mark.full
@pytest.mark.parametrize("store", [("put", "-r", "docs", "--snapshot"), ("backup", "docs", *BY_SIZE)])
def test_restore_delete_spares_the_files_of_an_ignore_file_that_is_neither_stored_nor_on_the_disk(ann, store):
    write(ann.docs, {"sub/.capsaignore": f".*\nsecret\n# {LARGE}", "sub/secret": "secret"})
    ann(*store)
    (ann.docs / "sub" / ".capsaignore").unlink()
    write(ann.docs, {"later": "later"})
    outcome = ann(*MIRROR, code=1)
    assert "does not tell which of the extra files" in str(outcome.documents)
    assert read(ann.docs) == {"a": "a", "b": "b", "sub/c": "c", "sub/secret": "secret"}


@pytest.mark.safety
@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le", "utf-32"])
def test_restore_delete_spares_the_folder_of_a_stored_ignore_file_that_cannot_be_decoded(ann, monkeypatch, encoding):
    excluded = {"sub/Bücher": "never stored", "sub/inner/Bücher": "never stored"}
    write(ann.docs, excluded)
    (ann.docs / "sub" / ".capsaignore").write_bytes("Bücher\n".encode(encoding))
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("capsa.client.scan.exclusions.decode_text", lambda data, _: data.decode(encoding))
        ann.backup()
    assert ann.keys().isdisjoint(f"docs/{name}" for name in excluded)
    # The ignore file on the disk excludes nothing, so only the stored one can protect the files.
    write(ann.docs, {"later": "later", "sub/c": "changed", "sub/.capsaignore": ""})
    assert ".capsaignore is not UTF-8 text" in ann(*MIRROR, code=1).stderr
    (ann.docs / "sub" / ".capsaignore").unlink()
    assert read(ann.docs) == {"a": "a", "b": "b", "sub/c": "c", **excluded}


@pytest.mark.full
def test_restore_delete_recognises_more_cache_folders_than_the_snapshot_can_name(ann):
    folders = [f"projects/a project with a rather long name, number {number}/target" for number in range(300)]
    write(ann.docs, {f"{folder}/{CACHE_NAME}": CACHE_TEXT for folder in folders})
    write(ann.docs, {f"{folder}/program": "built" for folder in folders})
    before = read(ann.docs)
    ann.backup()
    for folder in folders:
        (ann.docs / folder / CACHE_NAME).unlink()
    write(ann.docs, {"projects/later": "later"})
    ann(*MIRROR)
    assert read(ann.docs) == before


class LimitsOfALaterRelease(ScanLimits, frozen=True):
    skips_empty_files: bool = False

    def reason_to_exclude(self, file):
        return "large" if self.skips_empty_files and not file.st_size else None


@pytest.mark.gate
def test_a_new_excluding_option_makes_restore_delete_refuse_without_further_code(ann, monkeypatch):
    make_sources = sources.make_sources

    def make_sources_with_the_option(*arguments, **options):
        made = make_sources(*arguments, **options)
        return replace(made, scan_limits=LimitsOfALaterRelease(skips_empty_files=True))

    with monkeypatch.context() as patch:
        patch.setattr(sources, "make_sources", make_sources_with_the_option)
        ann.backup()
    write(ann.docs, {"empty": ""})
    assert "not known which files were excluded" in str(ann(*MIRROR, code=7))
    assert "empty" in read(ann.docs)
