"""`restore --dry-run` predicts the counts, the failures and the exit status of the real run."""

from __future__ import annotations

import shutil

import pytest

from tests.frontends.cli.commands.backing import ann, write

__all__ = ["ann"]
pytestmark = pytest.mark.full
OPTIONS = [(), ("--overwrite",), ("--delete",), ("--overwrite", "--delete")]
STORED_KINDS = ("file", "link", "folder", "empty")
LOCAL_KINDS = (*STORED_KINDS, "link to folder", "folder with excluded")


def make(path, kind, text):
    if kind == "file":
        path.write_text(text)
    elif kind.startswith("link"):
        path.symlink_to(text if kind == "link" else "sub")
    else:
        path.mkdir()
        write(path, {"folder": {"deep/c": text}, "folder with excluded": {"deep/x.log": ""}, "empty": {}}[kind])


def change_times(folder):
    return {path: path.lstat().st_ctime_ns for path in folder.rglob("*") if "capsa-target" not in path.parts}


def failures(outcome):
    return {line["key"]: line["error"]["hint"] for line in outcome.documents if "error" in line}


def predict_and_restore(ann, *words):
    """Compare a dry run with the real run after it, and return the latter."""
    command, before = ("restore", *words, "--in-place", "--yes"), change_times(ann.folder)
    dry = ann(*command, "--dry-run", code=None)
    assert change_times(ann.folder) == before
    real = ann(*command, code=dry.code)
    assert failures(dry) == failures(real)
    plan, done = dry.last["restore"], real.last["restore"]
    assert (plan["would_restore"], plan["failed"]) == (done["restored"], done["failed"])
    assert done["deleted"] == (len(plan["extra"]) if "--delete" in words else 0)
    return real


@pytest.mark.parametrize("options", OPTIONS, ids=" ".join)
def test_every_kind_of_entry_in_the_place_of_every_other(ann, options):
    pairs = [(stored, local) for stored in STORED_KINDS for local in LOCAL_KINDS]
    for stored, local in pairs:
        make(ann.docs / f"{stored} to {local}", stored, "old")
    ann.backup("--exclude", "*.log")
    shutil.rmtree(ann.docs)
    write(ann.docs, {"sub/c": "c"})
    for stored, local in pairs:
        make(ann.docs / f"{stored} to {local}", local, "new")
    hints = failures(predict_and_restore(ann, "docs", *options))
    assert "--delete" not in hints["docs/file to folder with excluded"]
    assert any("--delete" in hint for hint in hints.values()) == ("--delete" not in options)


@pytest.mark.parametrize("options", OPTIONS[:3], ids=" ".join)
def test_the_restored_path_itself_has_another_kind(ann, options):
    ann.backup()
    shutil.rmtree(ann.docs)
    write(ann.docs, {"a/inner": "", "sub": ""})
    for path in ("docs/a", "docs/sub"):
        assert predict_and_restore(ann, path, *options).code == ("--delete" not in options)


@pytest.mark.parametrize("kind", ["file", "link"])
def test_a_dry_run_is_refused_as_the_real_run_is(ann, kind):
    ann.backup()
    shutil.rmtree(ann.docs / "sub")
    make(ann.docs / "sub", kind, "nowhere")
    for dry in (["--dry-run"], []):
        assert "sub is not a folder" in ann.text("restore", "docs/sub/c", "-o", "docs/sub/out", *dry, code=1)
        ann("restore", "docs", "--in-place", "--delete", "--yes", "--exclude", "mistyped", *dry, code=7)


def test_the_folder_of_a_target_is_not_listed_for_deletion(ann):
    ann.backup()
    (ann.docs / "disks" / "usb").mkdir(parents=True)
    ann("target", "add", ann.docs / "disks" / "usb")
    assert predict_and_restore(ann, "docs", "--delete").last["restore"]["extra"] == []
