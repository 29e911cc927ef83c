"""A restore changes only what it restores, deletes only what its patterns clearly allow, and outlasts a compaction."""

from __future__ import annotations

import asyncio
import errno
import io
import os
import shutil
import stat
import subprocess
import sys
import tempfile
from pathlib import Path
from unittest import mock

import pytest

import capsa
from capsa.api.copies.compaction import compact, compact_if_due
from capsa.api.home.connection import connect_home
from capsa.api.keystore.unlock import unlock_with
from capsa.api.restore.run import restore_folder
from capsa.api.restore.tar import restore_as_tar
from capsa.api.snapshots.notes import StateFiles, postponing_compaction
from capsa.client.gets import target_file
from capsa.errors import RefusedError
from tests.core.files.sample_attributes import acl
from tests.frontends.cli.commands.backing import ann, read, write

__all__ = ["ann"]
pytestmark = pytest.mark.full
AS_IT_WAS = {"a": "a", "b": "b", "sub/c": "c"}
DELETE = ("docs", "--into", "site", "--delete", "--yes")


def modes(*paths):
    return [stat.S_IMODE(Path(path).stat().st_mode) for path in paths]


def interrupt(ann, *words):
    with mock.patch.object(target_file, "write_at", side_effect=OSError(errno.ENOSPC, "full")):
        ann("restore", "docs", *words, code=8)


@pytest.mark.parametrize(("existed", "mode"), [(True, 0o710), (False, 0o755)])
def test_only_a_destination_that_the_first_run_created_gets_the_stored_mode(ann, existed, mode):
    ann.docs.chmod(0o755)
    ann.backup()
    if existed:
        Path("out").mkdir()
        Path("out").chmod(0o710)
    interrupt(ann, "--into", "out")
    interrupt(ann, "--into", "out")
    ann.restore("docs", "--into", "out")
    assert (modes("out"), read("out")) == ([mode], AS_IT_WAS)


def test_existing_parents_of_an_included_file_keep_their_modes_and_missing_ones_get_theirs_back(ann):
    (ann.docs / "sub").chmod(0o750)
    ann.backup()
    shutil.rmtree("docs/sub")
    ann.docs.chmod(0o700)
    interrupt(ann, "--in-place", "--include", "c")
    ann.restore("docs", "--in-place", "--include", "c")
    assert modes("docs", "docs/sub") == [0o700, 0o750]


def test_a_destination_that_is_more_open_than_the_backup_is_named(ann):
    ann.docs.chmod(0o700)
    ann.backup()
    Path("out/docs").mkdir(parents=True)
    Path("out/docs").chmod(0o755)
    said = ann.text("restore", "docs", "-o", "out")
    assert "admit more users" in said and "exists already" in said and modes("out/docs") == [0o755]
    assert not ann.restore("docs", "-o", "out", "--overwrite")["more_open"] and modes("out/docs") == [0o700]


@pytest.mark.safety
def test_a_private_folder_is_not_restored_into_an_existing_folder_that_every_user_can_read(ann):
    ann.docs.chmod(0o700)
    ann.backup()
    # The folders of pytest let no other user in.
    with tempfile.TemporaryDirectory(prefix="capsa-tests-") as public:
        Path(public).chmod(0o755)

        assert "admits users" in ann("restore", "docs", "--into", public, code=7).stderr
        with capsa.Client(ann.home) as client, pytest.raises(RefusedError, match="admits users"):
            client.restore_folder("docs", into=public)
        assert read(public) == {}

        ann.restore("docs", "--into", f"{public}/new")
        assert (modes(f"{public}/new"), read(f"{public}/new")) == ([0o700], AS_IT_WAS)


@pytest.mark.safety
def test_get_writes_no_file_of_a_private_folder_into_an_existing_folder_that_every_user_can_read(ann):
    (ann.docs / "sub").chmod(0o700)
    ann.backup()
    with tempfile.TemporaryDirectory(prefix="capsa-tests-") as public:
        (sub := Path(public, "docs", "sub")).mkdir(parents=True)
        for folder in (sub, sub.parent, Path(public)):
            folder.chmod(0o755)

        assert "admits users" in ann("get", "-r", "docs", "-o", public, code=1).stderr
        assert not any(sub.iterdir()) and (sub.parent / "a").exists()

        sub.chmod(0o700)
        ann("get", "-r", "docs", "-o", public)
        assert read(sub.parent) == AS_IT_WAS


@pytest.mark.parametrize("pattern", ["site/uploads/", "link/uploads", "docs/uploads", "./site/uploads"])
def test_an_excluded_path_may_begin_with_the_destination(ann, pattern):
    ann.backup()
    write(ann.folder / "site", {"uploads/x": "x", "extra": ""})
    Path("link").symlink_to("site")
    ann.restore(*DELETE, "--exclude", pattern)
    assert read("site") == AS_IT_WAS | {"uploads/x": "x"}


def test_a_negated_include_limits_what_is_deleted(ann):
    ann.backup()
    write(ann.folder / "site", {"sub/x.log": "x", "sub/extra": ""})
    ann.restore(*DELETE, "--include", "sub/", "--include", "!*.log")
    assert read("site") == {"sub/c": "c", "sub/x.log": "x"}


def test_a_pattern_that_matches_nothing_stops_a_deletion_until_it_is_allowed(ann):
    ann.backup()
    write(ann.folder / "site", {"uploads/x": "x"})
    assert "--allow-unmatched" in ann("restore", *DELETE, "--exclude", "upload", code=7).stderr
    with capsa.Client(ann.home) as client, pytest.raises(RefusedError, match="matches nothing"):
        client.restore_folder("docs", into="site", delete=True, exclude="upload")
    assert read("site") == {"uploads/x": "x"}
    assert ann.restore(*DELETE, "--exclude", "upload", "--allow-unmatched")["deleted"] == 1
    assert ann.restore(*DELETE, "--exclude", "upload")["unmatched"] == ["upload"]


def test_a_pattern_counts_as_matched_by_a_file_that_is_spared_anyway(ann):
    write(ann.docs, {".capsaignore": "*.tmp", "x.tmp": ""})
    ann.backup()
    write(ann.docs, {"extra": ""})
    assert ann.restore("docs", "--in-place", "--delete", "--yes", "--exclude", "*.tmp")["deleted"] == 1


@pytest.mark.skipif(sys.platform != "linux", reason="It needs POSIX ACLs and GNU tar.")
def test_a_tar_stream_has_acls_and_opens_nothing_if_they_are_ignored(ann):
    access = acl(0, 6, 0, users=[(0, 4), (4321, 6)])
    os.setxattr("docs/a", "system.posix_acl_access", access)
    ann.backup()
    with capsa.Client(ann.home) as client, Path("docs.tar").open("wb") as out:
        client.restore_as_tar("docs", out)
    for folder in ("acls", "no-acls"):
        Path(folder).mkdir()
        subprocess.run(["tar", f"--{folder}", "-xpf", "docs.tar", "-C", folder], check=True)
    assert os.getxattr("acls/docs/a", "system.posix_acl_access") == access
    assert modes("acls/docs/a", "no-acls/docs/a") == [0o660, 0o600]


@pytest.mark.parametrize("as_tar", [True, False])
def test_nothing_is_compacted_while_a_restore_runs(ann, as_tar):
    ann.backup()

    async def main():
        async with connect_home(ann.home, unlock=unlock_with(None)) as connection:

            async def try_to_compact(plan):
                with pytest.raises(RefusedError, match="a restore is running"):
                    await compact(connection)
                assert (await restore_as_tar(connection, "docs", io.BytesIO(), {})).complete

            if as_tar:
                done = await restore_as_tar(connection, "docs", io.BytesIO(), {}, begin=try_to_compact)
            else:
                done = await restore_folder(connection, "docs", "out", {}, confirm=try_to_compact)
            assert done.complete and (await compact(connection)).packs

    asyncio.run(main())


@pytest.mark.parametrize("where", [("--into", "out/docs"), ("-o", "out", "--overwrite")])
def test_a_private_folder_with_unrelated_files_is_not_opened(ann, where):
    write(ann.folder, {"out/docs/sub/diary": ""})
    for name in ("docs", "docs/sub"):
        Path(name).chmod(0o755)
        Path("out", name).chmod(0o700)
    ann.backup()
    ann.restore("docs", *where)
    assert modes("out/docs", "out/docs/sub") == [0o700, 0o700]


def test_a_subfolder_with_the_name_of_the_backup_takes_precedence_in_patterns(ann):
    write(ann.docs, {"docs/a": "inner"})
    ann.backup()
    write(ann.docs, {"notes": "", "docs/extra": ""})
    done = ann.restore("docs", "--in-place", "--delete", "--yes", "--include", "docs/**")
    assert done["extra"] == [str(ann.docs / "docs/extra")]


def test_a_weekly_compaction_stays_due_while_a_restore_postpones_it(ann):
    notes, long_ago = StateFiles(ann.home), (1).to_bytes(8, "big")
    notes.write("compacted", long_ago)

    async def main():
        async with connect_home(ann.home, unlock=unlock_with(None)) as connection:
            async with postponing_compaction(ann.home):
                with pytest.raises(RefusedError):
                    await compact_if_due(connection)
            assert notes.read("compacted") == long_ago
            await compact_if_due(connection)
            assert notes.read("compacted") != long_ago

    asyncio.run(main())
