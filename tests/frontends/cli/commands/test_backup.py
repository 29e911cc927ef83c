"""`backup`: a snapshot is the folder, accidents cost nothing, and schedules need no editor."""

from __future__ import annotations

import asyncio
import os
import shutil
import tomllib
from operator import itemgetter

import pytest

import capsa
from capsa.api.home.settings import read_settings
from capsa.api.keystore.unattended import record_passphrase_source
from capsa.api.runtime import SystemClock
from capsa.client.scan import mounts
from capsa.errors import RefusedError, UsageError
from capsa.platform.machine.mounts import read_mounts
from tests.frontends.cli.commands.backing import ann, deny, on_opening, read, write
from tests.frontends.cli.commands.nights import MANY, night
from tests.frontends.cli.inprocess import run

__all__ = ["ann"]


@pytest.mark.gate
def test_each_backup_makes_one_snapshot_of_the_folder_as_it_is(ann):
    write(ann.docs, {"build/CACHEDIR.TAG": "Signature: 8a477f597d28d172789f06886806bc55\n", "not/CACHEDIR.TAG": "x"})
    first = ann("backup", "docs")
    assert first.documents[0] == {"key": "docs/build", "skipped": "cache"}
    assert {"id", "time", "files", "bytes", "complete"} < first.last["snapshot"].keys()
    (ann.docs / "a").rename(ann.docs / "renamed")
    write(ann.docs, {"b": "changed"})
    second = ann.backup("--exclude", "sub")
    assert (second["new"], second["changed"], second["gone"]) == (1, 1, 2)
    assert len(ann.snapshots()) == 2
    assert ann.keys("--at", second["snapshot"]["id"]) == {
        "docs/renamed",
        "docs/b",
        "docs/not/CACHEDIR.TAG",
        "docs/build/CACHEDIR.TAG",
    }
    assert "docs/a" in ann.keys("--at", first.last["snapshot"]["id"]) - ann.keys()


@pytest.mark.full
def test_a_dry_run_counts_and_changes_nothing(ann):
    ann.backup()
    (ann.docs / "a").unlink()
    write(ann.docs, {"b": "bb", "new": "new"})
    lines = ann("backup", "docs", "--dry-run", "--daily", "03:00", "--before", "touch ran").documents
    assert {line["key"]: line["what"] for line in lines[:-1]} == {"docs/b": "changed", "docs/new": "new"}
    assert [lines[-1]["backup"][name] for name in ("new", "changed", "gone")] == [1, 1, 1]
    assert (len(ann.snapshots()), read_settings(ann.home).keep, (ann.folder / "ran").exists()) == (1, None, False)


@pytest.mark.full
def test_a_dry_run_foresees_the_counts_where_files_and_folders_change_places(ann):
    ann.backup()
    (ann.docs / "a").unlink()
    shutil.rmtree(ann.docs / "sub")
    write(ann.docs, {"a/deeper/inside": "a", "sub": "sub"})
    preview = ann("backup", "docs", "--dry-run")
    counts = itemgetter("new", "changed", "gone", "failed")
    assert counts(preview.last["backup"]) == counts(ann.backup()) == (2, 0, 2, 0)


@pytest.mark.full
def test_what_only_a_put_stored_gets_a_snapshot_before_it_leaves_the_view(ann):
    ann.backup()
    write(ann.docs, {"brief": "precious"})
    ann("put", "-r", "docs")
    (ann.docs / "brief").unlink()
    last = ann.backup()["snapshot"]
    between = ann.snapshots()[1]
    assert "docs/brief" in ann.keys("--at", between["id"]) - ann.keys() - ann.keys("--at", last["id"])


@pytest.mark.gate
@pytest.mark.parametrize("name", ["b", "sub"])
def test_what_cannot_be_read_keeps_its_last_version_in_a_partial_snapshot(ann, monkeypatch, name):
    whole = ann.backup()["snapshot"]
    write(ann.docs, {"a": "later", "b": "later", "sub/c": "later"})
    with monkeypatch.context() as patch:
        on_opening(patch, name, deny)
        partial = ann.backup("--keep-last", "1", code=1)["snapshot"]
    assert (partial["complete"], partial["partial"], partial["unread"]) == (False, True, [f"docs/{name}"])
    assert [one["id"] for one in ann.snapshots()] == [whole["id"], partial["id"]]
    assert f"docs/{name} was not read" in ann("restore", "docs", "-o", "out", "--quiet", code=1).stderr
    assert ann.restore("docs/a", "-o", "one")["snapshot"]["id"] == partial["id"]
    assert read("out/docs") == {
        "a": "later",
        "b": "b" if name == "b" else "later",
        "sub/c": "later" if name == "b" else "c",
    }


@pytest.mark.full
def test_a_file_that_vanishes_meanwhile_is_gone_and_no_failure(ann, monkeypatch):
    ann.backup()
    on_opening(monkeypatch, "b", lambda: (ann.docs / "b").unlink(missing_ok=True))
    done = ann.backup()
    assert (done["gone"], done["failed"], done["snapshot"]["complete"]) == (1, 0, True)


@pytest.mark.full
def test_a_folder_that_vanishes_meanwhile_gets_no_snapshot_and_loses_nothing(ann, monkeypatch):
    ann.backup()
    on_opening(monkeypatch, "b", lambda: ann.docs.exists() and ann.docs.rename(ann.folder / "away"))
    assert "vanished" in run(ann.home, "backup", "docs").stderr
    assert (len(ann.snapshots()), len(ann.keys())) == (1, 3)


@pytest.mark.full
@pytest.mark.parametrize("left", [{}, {"stray": ""}])
def test_an_emptied_folder_is_refused_until_that_is_acknowledged(ann, left):
    write(ann.docs, MANY)
    ann.backup()
    shutil.rmtree(ann.docs)
    ann.docs.mkdir()
    write(ann.docs, left)
    assert "--acknowledge" in ann("backup", "docs", code=7).stderr
    assert (len(ann.snapshots()), len(ann.keys())) == (1, 43)
    assert ann.backup("--acknowledge")["pinned"] is None
    assert ann.backup()["gone"] == 0
    assert ann.keys() == ({"docs/stray"} if left else {"docs"})


@pytest.mark.gate
def test_a_program_acknowledges_an_emptied_folder(ann, monkeypatch):
    monkeypatch.setenv("HOME", str(ann.folder))
    ann.backup()
    shutil.rmtree(ann.docs)
    ann.docs.mkdir()
    with capsa.Client(ann.home) as client:
        with pytest.raises(RefusedError, match="is empty"):
            client.backup(ann.docs)
        client.backup(ann.docs, acknowledge=True)
        assert client.acknowledge() == 0
    assert ann.keys() == {"docs"}


def mount(monkeypatch, *points):
    systems = {mount.point: "root" for mount in read_mounts() if mount.point == "/"} | dict.fromkeys(
        map(str, points), "usb"
    )
    monkeypatch.setattr(mounts, "name_file_systems", lambda: systems)


@pytest.mark.full
def test_an_inner_disk_that_is_not_mounted_keeps_its_files_night_after_night(ann, monkeypatch):
    write(ann.docs, MANY)
    mount(monkeypatch, ann.docs / "many")
    ann.backup()
    mount(monkeypatch)
    shutil.rmtree(ann.docs / "many")
    for _ in range(2):
        done = ann.backup()
        assert (done["away"], done["gone"], done["snapshot"]["files"]) == (["docs/many"], 0, 43)
    assert ann.backup("--acknowledge")["snapshot"]["files"] == 3


@pytest.mark.full
def test_an_inner_disk_that_goes_meanwhile_makes_the_snapshot_partial(ann, monkeypatch):
    mount(monkeypatch, ann.docs / "sub")
    ann.backup()
    on_opening(monkeypatch, "sub", lambda: (mount(monkeypatch), (ann.docs / "sub" / "c").unlink(missing_ok=True)))
    snapshot = ann.backup(code=1)["snapshot"]
    assert "docs/sub/c" in ann.keys("--at", snapshot["id"]) & ann.keys()


@pytest.mark.gate
def test_the_snapshot_before_a_large_change_is_pinned_until_that_was_acknowledged(ann):
    write(ann.docs, MANY)
    good = ann.backup()["snapshot"]["id"]
    write(ann.docs, dict.fromkeys(MANY, "garbled"))
    assert ann.backup("--keep-last", "1")["pinned"]["id"] == good
    assert [one["id"] for one in ann.restore("docs", "-o", "out", "--dry-run")["pinned"]] == [good]
    ann("acknowledge", ann.docs)
    ann("forget", "--keep-last", "1")
    assert good not in [one["id"] for one in ann.snapshots()]


@pytest.mark.full
def test_a_file_and_a_folder_may_change_places(ann):
    before = ann.backup()["snapshot"]["id"]
    shutil.rmtree(ann.docs / "sub")
    (ann.docs / "a").unlink()
    write(ann.docs, {"sub": "a file", "a/inner": "in a folder"})
    assert ann.keys("--at", ann.backup()["snapshot"]["id"]) == {"docs/a/inner", "docs/b", "docs/sub"}
    ann.restore("docs", "--in-place", "--at", before, "--overwrite", "--delete", "--yes")
    assert read(ann.docs) == {"a": "a", "b": "b", "sub/c": "c"}


@pytest.mark.full
def test_a_name_belongs_to_one_folder_which_may_move(ann):
    ann.backup()
    write(ann.folder / "work" / "docs", {"other": "other"})
    assert "--as work-docs" in ann("backup", "work/docs", code=7).stderr
    assert "mixes the two" in ann("put", "-r", "--dry-run", "--new-version", "work/docs").stderr
    ann("backup", "work/docs", "--as", "work-docs")
    assert ann("backup", "work/docs").last["snapshot"]["prefix"] == "work-docs"
    assert ann.keys(ann.folder / "work" / "docs") == {"work-docs/other"}
    (ann.folder / "old").mkdir()
    ann.docs.rename(ann.folder / "old" / "docs")
    assert ann("backup", "old/docs").last["snapshot"]["folder"] == "~/old/docs"
    write(ann.docs, {"unrelated": ""})
    ann("backup", "docs", code=7)
    assert ann.backup("--adopt")["gone"] == 3


@pytest.mark.full
def test_a_clock_that_was_a_week_ahead_does_not_decide_which_backup_is_the_last(ann, monkeypatch):
    with monkeypatch.context() as patch:
        now = SystemClock.now
        patch.setattr(SystemClock, "now", lambda clock: now(clock) + 7 * 86400)
        ann.backup()
    write(ann.docs, {"a": "later"})
    last = ann.backup()["snapshot"]["id"]
    assert ann.restore("docs", "-o", "out")["snapshot"]["id"] == last
    assert ann.backup()["changed"] == 0


@pytest.mark.full
def test_a_schedule_is_written_changed_stopped_and_resumed(ann):
    write(ann.docs, {"sub/x.tmp": ""})
    ann.backup("--daily", "3:00", "--exclude", "./docs/sub/x.tmp", "--copies", "0")
    [table] = tomllib.loads((ann.home / "capsa.toml").read_text())["keep"]
    assert (table["folder"], table["at"], table["exclude"]) == ("~/docs", "03:00", ["/sub/x.tmp"])
    assert table["forget"] == {"keep_daily": 30, "keep_monthly": 12, "keep_yearly": "unlimited"}
    ann.backup("--every", "12h", "--keep-last", "1")
    (ann.docs / "a").unlink()
    assert night(ann).snapshot
    assert (ann.keys(), len(ann.snapshots())) == ({"docs/b", "docs/sub/c"}, 1)
    assert not night(ann).snapshot
    ann("backup", "--stop", "docs")
    assert (ann("backup", "--list").last["stopped"], read_settings(ann.home).scheduled) == (True, ())
    ann("backup", code=2)
    ann("backup", "--resume", "docs")
    assert ann("backup", "--list").last["schedule"] == "every 12 hours"
    assert ann("backup").last["snapshot"]["prefix"] == "docs"


@pytest.mark.full
@pytest.mark.parametrize(
    "words",
    [
        ["--daily", "25:00"],
        ["--every", "1s"],
        ["--daily", "03:00", "--every", "1d"],
        ["--watch", "--retain", "2999-01-01"],
    ],
)
def test_a_schedule_that_makes_no_sense_is_refused_before_anything_is_stored(ann, words):
    ann("backup", "docs", *words, code=2)
    assert (ann.keys(), read_settings(ann.home).keep) == (set(), None)


@pytest.mark.full
def test_the_first_command_may_make_the_folder_and_the_second_runs_even_if_it_fails(ann):
    after = ("--after", 'echo "$CAPSA_EXIT $CAPSA_KEY ${#CAPSA_SNAPSHOT}" >> told')
    ann("backup", "dump", "--before", "mkdir dump && echo rows > dump/db", *after)
    failed = ann("backup", "dump", "--before", "echo more > dump/new; exit 3 # password", *after, code=1)
    assert "exited with status 3" in failed.stderr
    assert "password" not in failed.stderr
    assert (ann.keys(), (ann.folder / "told").read_text()) == ({"dump/db"}, "0 dump 8\n1 dump 0\n")


@pytest.mark.full
def test_a_scheduled_run_takes_the_dump_that_was_just_written_and_tells_of_a_missing_folder(ann):
    ann.backup("--daily", "03:00", "--before", "echo x >> docs/dump || true", "--after", "echo $CAPSA_EXIT >> told")
    done = night(ann, quiet_s=3600.0)
    assert (done.failed, ann("ls", "docs/dump", "--at", "latest").last["size"]) == (0, 4)
    ann.backup("--daily", "03:00", "--before", "")
    ann.docs.rename("away")
    assert "cannot be read" in night(ann).problem
    assert (ann.folder / "told").read_text().split() == ["0", "0", "0", "1"]


@pytest.mark.full
def test_a_disk_that_was_left_out_may_go_meanwhile(ann, monkeypatch):
    mount(monkeypatch, ann.docs / "sub")
    on_opening(monkeypatch, "b", lambda: mount(monkeypatch))
    assert ann.backup("--exclude", "sub")["snapshot"]["complete"]


@pytest.mark.full
def test_keys_with_a_passphrase_need_a_lasting_way_before_anything_is_scheduled(ann, tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.api.keystore.unattended.recall_keys", lambda home: None)
    ann.home, file = tmp_path / "locked", tmp_path / "capsa-passphrase"
    file.write_bytes("correct horse battery\r\n".encode("utf-16"))
    given = ("--passphrase-file", file)
    ann("init", "--name", "Ann", "--copies", "0", *given)
    assert "unlock --unattended" in ann("backup", "docs", "--daily", "03:00", *given, code=9).stderr
    assert read_settings(ann.home).keep is None
    file.chmod(0o644)
    ann("unlock", "--unattended", *given, code=7)
    file.chmod(0o600)
    assert "can read and remove all your files" in ann("unlock", "--unattended", *given).stderr
    ann.backup("--daily", "03:00", *given)
    assert (night(ann).problem, ann("ls", code=9).code) == ("", 9)
    file.rename(tmp_path / "unplugged")
    assert "does not unlock the keys" in night(ann).problem
    file.write_bytes("correct horse battery".encode("utf-16-le"))
    refused = night(ann)
    assert "is not UTF-8 text" in refused.problem and "Save it" in refused.advice.text
    (tmp_path / "unplugged").replace(file)
    ann("lock", "--unattended")
    assert night(ann).locked
    assert night(ann, CREDENTIALS_DIRECTORY=str(tmp_path)).problem == ""
    monkeypatch.setenv("CREDENTIALS_DIRECTORY", str(tmp_path))
    record_passphrase_source(ann.home)
    ann.backup("--every", "1h", *given)


@pytest.mark.full
def test_two_runs_at_once_take_turns(ann):
    async def both():
        async with capsa.AsyncClient(ann.home) as client:
            return await asyncio.gather(client.backup(ann.docs), client.backup(ann.docs))

    assert sorted(done.new for done in asyncio.run(both())) == [0, 3]


@pytest.mark.full
def test_a_program_backs_up_and_restores(ann):
    with capsa.Client(ann.home) as client:
        assert client.backup(ann.docs, exclude="b").snapshot.files == 2
        (ann.docs / "a").unlink()
        assert client.restore_folder("docs", in_place=True, delete=True).restored == 1
        with pytest.raises(UsageError):
            client.restore_folder("docs")
        assert client.restore_folder("docs", "", into="", in_place=True, dry_run=True).path == str(ann.docs)
    assert read(ann.docs) == {"a": "a", "b": "b", "sub/c": "c"}


@pytest.mark.full
def test_diff_shows_metadata_and_leaves_out_what_no_snapshot_covers(ann):
    ann("put", "-r", "docs")
    sub = ann("snapshot", ann.docs / "sub").last["id"]
    os.utime(ann.docs / "sub" / "c", (1, 1))
    ann("put", "-r", "docs", "--new-version")
    changes = ann("diff", "today", "now", "docs/")
    assert [(one["key"], one["metadata_only"]) for one in changes.documents] == [("docs/sub/c", True)]
    assert "covers the rest of docs: only docs/sub" in changes.stderr
    assert ann("forget", sub).last["forgotten"]


@pytest.mark.parametrize(
    ("word", "ours"), [("check", "verify"), ("prune", "forget"), ("list", "snapshots"), ("extract", "restore")]
)
def test_the_words_of_other_tools_get_a_pointer(tmp_path, word, ours):
    assert f"'capsa {ours}'" in run(tmp_path, word).stderr


@pytest.mark.full
def test_a_pattern_that_matches_nothing_is_named_only_when_it_is_typed(ann):
    assert "matched nothing" in ann.text("backup", "docs", "--daily", "03:00", "--exclude", "*.tmp")
    assert "matched nothing" not in ann.text("backup")
