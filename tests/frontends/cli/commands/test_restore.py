"""`restore`: all of a file comes back, nothing is lost by restoring, and nothing ends up more open."""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import stat
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from capsa.api.home.connection import connect_home
from capsa.api.keystore.unlock import unlock_with
from capsa.api.restore import run as restore
from capsa.api.snapshots.create import snapshot_service
from capsa.api.snapshots.listing import find_snapshots
from capsa.api.snapshots.notes import is_lock_held, lock_of
from capsa.client.gets import target_file
from capsa.core.files.attributes import ACCESS_ACL, DEFAULT_ACL
from tests.core.files.sample_attributes import acl
from tests.frontends.cli.commands.backing import ann, deny, on_opening, read, write

__all__ = ["ann"]
FORCED = ("docs", "--in-place", "--overwrite", "--delete", "--yes")
AS_IT_WAS = {"a": "a", "b": "b", "sub/c": "c"}


def mode(path):
    return stat.S_IMODE(os.lstat(path).st_mode)


def refuse(monkeypatch, name, code=errno.ENOTSUP):
    def refused(*_, **__):
        raise OSError(code, os.strerror(code))

    monkeypatch.setattr(os, name, refused)


@pytest.mark.safety
def test_restore_overwrites_and_deletes_local_files_only_after_confirmation_and_a_backup_of_them(ann):
    (ann.docs / "b").chmod(0o600)
    ann.backup()
    stamp, inode = (ann.docs / "a").stat().st_mtime_ns, (ann.docs / "b").stat().st_ino
    write(ann.folder, {"docs/a": "x", "docs/later/extra": "extra", "neighbour": "stays"})
    os.utime(ann.docs / "a", ns=(stamp, stamp))  # neither its size nor its time tells
    (ann.docs / "b").chmod(0o777)
    (ann.docs / "sub" / "c").unlink()
    changed = read(ann.folder)
    plan = ann.restore(*FORCED, "--dry-run")
    assert (plan["different"], plan["extra"]) == (["docs/a"], [str(ann.docs / "later" / "extra")])
    ann("restore", *FORCED[:-1], code=7)
    assert read(ann.folder) == changed
    gentle = ann.restore("docs", "--in-place", code=1)
    assert (gentle["restored"], gentle["failed"], read(ann.docs)["a"], mode(ann.docs / "b")) == (1, 1, "x", 0o600)
    done = ann.restore(*FORCED)
    assert (read(ann.docs), (ann.docs / "b").stat().st_ino) == (AS_IT_WAS, inode)
    assert ((ann.folder / "neighbour").exists(), (ann.docs / "later").exists()) == (True, False)
    ann.restore(done["saved"], "-o", "undo")
    assert read("undo/docs") == {"a": "x", "later/extra": "extra"}


@pytest.mark.safety
def test_restore_delete_spares_files_that_the_backup_excluded_or_could_not_read(ann, monkeypatch):
    write(
        ann.docs,
        {
            ".capsaignore": "*.log\n",
            "sub/.capsaignore": "/own\n",
            "closed/in": "",
            "cache/CACHEDIR.TAG": "Signature: 8a477f597d28d172789f06886806bc55",
        },
    )
    with monkeypatch.context() as patch:
        on_opening(patch, "closed", deny)
        ann.backup("--exclude", "/sub/tmp/", code=1)
    for name in (".capsaignore", "sub/.capsaignore", "cache/CACHEDIR.TAG"):
        (ann.docs / name).unlink()
    spared = {"sub/new.log": "", "sub/own": "", "sub/tmp/deep/x": "", "cache/x": "", "fresh/kept.log": ""}
    write(ann.docs, {**spared, "own": "", "sub/extra": "", "fresh/extra": ""})
    assert ann.restore("docs/sub", *FORCED[1:])["extra"] == [str(ann.docs / "sub" / "extra")]
    assert ann.restore(*FORCED, code=1)["deleted"] == 2
    assert read(ann.docs).keys() == {
        *AS_IT_WAS,
        *spared,
        ".capsaignore",
        "sub/.capsaignore",
        "closed/in",
        "cache/CACHEDIR.TAG",
    }


@pytest.mark.safety
def test_restore_delete_refuses_a_snapshot_that_does_not_record_its_exclusions(ann):
    ann("put", "-r", "docs", "--exclude", "b")
    ann("snapshot", "docs")
    ann("restore", "docs", "-o", ".", "--delete", "--yes", code=7)
    assert read(ann.docs) == AS_IT_WAS


@pytest.mark.safety
def test_restore_neither_overwrites_nor_deletes_a_file_that_it_cannot_back_up_first(ann, monkeypatch):
    ann.backup()
    write(ann.docs, {"a": "mine", "extra": "mine"})
    with monkeypatch.context() as patch:
        on_opening(patch, "a", deny)
        on_opening(patch, "extra", deny)
        assert ann.restore(*FORCED, code=1)["failed"] == 2
    assert read(ann.docs) == AS_IT_WAS | {"a": "mine", "extra": "mine"}


@pytest.mark.full
def test_a_file_that_changes_after_the_question_stays_and_no_backup_runs_meanwhile(ann, monkeypatch):
    ann.backup()
    write(ann.docs, {"a": "old"})
    real, locked = restore.get_folder, []

    def late(*args, **named):
        write(ann.docs, {"b": "B"})
        locked.append(is_lock_held(ann.home, lock_of("docs")))
        return real(*args, **named)

    monkeypatch.setattr(restore, "get_folder", late)
    ann.restore(*FORCED, code=1)
    assert (read(ann.docs), locked) == (AS_IT_WAS | {"b": "B"}, [True])


@pytest.mark.safety
def test_restore_neither_writes_nor_deletes_through_a_symbolic_link(ann):
    (ann.docs / "absolute").symlink_to("/nowhere")
    ann.backup()
    write(ann.folder, {"secret/c": "secret", "secret/d": "secret"})
    shutil.rmtree(ann.docs / "sub")
    (ann.docs / "absolute").unlink()
    (ann.docs / "sub").symlink_to(ann.folder / "secret")
    (ann.docs / "a").unlink()
    (ann.docs / "a").symlink_to(ann.folder / "secret" / "d")
    ann("restore", "docs/sub/c", "--in-place", "--overwrite", "--yes", code=7)
    ann.restore("docs", "--in-place", "--overwrite", "--yes", code=1)
    ann.restore(*FORCED)
    assert (read(ann.docs), str((ann.docs / "absolute").readlink())) == (AS_IT_WAS, "/nowhere")
    assert read(ann.folder / "secret") == {"c": "secret", "d": "secret"}


@pytest.mark.full
@pytest.mark.parametrize("size", [1, 2_000_000])
def test_a_file_on_a_bad_sector_is_not_taken_for_unchanged(ann, monkeypatch, size):
    write(ann.docs, {"a": "a" * size})
    ann.backup()
    refuse(monkeypatch, "preadv", errno.EIO)
    assert "docs/a" in ann.restore(*FORCED, "--dry-run")["different"]


@pytest.mark.full
def test_a_part_of_a_lost_folder_comes_back_with_the_same_permissions(ann):
    ann.docs.chmod(0o700)
    (ann.docs / "sub").chmod(0o750)
    ann.backup()
    shutil.rmtree(ann.docs)
    ann.restore("docs/sub/c", "--in-place")
    assert (read(ann.docs), mode(ann.docs), mode(ann.docs / "sub")) == ({"sub/c": "c"}, 0o700, 0o750)


@pytest.mark.full
def test_a_name_in_another_normal_form_does_not_stay_beside_the_restored_one(ann):
    write(ann.docs, {"cafe\u0301/menu": "good", "th\u00e9": "tea"})
    ann.backup()
    write(ann.docs, {"cafe\u0301/menu": "garbled", "caf\u00e9/menu": "extra"})
    assert ann.restore(*FORCED)["deleted"] == 1
    assert read(ann.docs) == AS_IT_WAS | {"cafe\u0301/menu": "good", "th\u00e9": "tea"}


@pytest.mark.full
def test_a_list_of_exclusions_that_excludes_itself_still_protects(ann):
    write(ann.docs, {".capsaignore": ".*\n", ".secret": "never stored"})
    ann.backup()
    (ann.docs / ".capsaignore").unlink()
    assert ann.restore(*FORCED)["extra"] == []


@pytest.mark.full
def test_in_place_does_not_lead_into_a_folder_that_has_another_backup(ann):
    ann.backup()
    ann.backup("--as", "mine")
    ann("restore", "docs", "--in-place", "--dry-run", code=7)
    assert ann.restore(ann.docs, "--in-place")["key"] == "mine"


@pytest.mark.full
def test_a_snapshot_that_comes_back_from_the_bin_keeps_its_place(ann):
    old = ann.backup()["snapshot"]["id"]
    write(ann.docs, {"a": "later"})
    last = ann.backup()["snapshot"]["id"]

    async def write_anew():
        async with (
            connect_home(ann.home, unlock=unlock_with(None)) as connection,
            snapshot_service(connection) as service,
        ):
            [found] = [one for one in await find_snapshots(connection) if one.id.startswith(old)]
            await service.revive(found, None)

    asyncio.run(write_anew())
    assert ann.restore("docs", "-o", "out")["snapshot"]["id"] == last


@pytest.mark.full
def test_a_deleted_file_comes_from_the_last_snapshot_that_has_it(ann):
    ann.backup()
    (ann.docs / "a").unlink()
    ann.backup()
    ann.restore(ann.docs / "a", "--in-place")
    assert read(ann.docs) == AS_IT_WAS
    ann("restore", "docs/never", "-o", "out", code=3)


@pytest.mark.full
def test_a_snapshot_alone_does_not_choose_a_hidden_folder(ann):
    write(ann.folder, {".ssh/authorized_keys": "key"})
    ann("backup", ".ssh")
    for gone in (ann.home / "folders", ann.folder / ".ssh"):  # as on a new computer
        shutil.rmtree(gone)
    ann("restore", ".ssh", "--in-place", code=7)
    ann.restore("~/.ssh", "--in-place")
    assert read(ann.folder / ".ssh") == {"authorized_keys": "key"}


@pytest.mark.full
def test_a_full_disk_ends_the_restore_and_a_repeat_finishes_it(ann, monkeypatch):
    ann.backup()
    with monkeypatch.context() as patch:
        patch.setattr(target_file, "write_at", lambda *_: (_ for _ in ()).throw(OSError(errno.ENOSPC, "full")))
        ann("restore", "docs", "-o", "out", code=8)
    ann.restore("docs", "-o", "out")
    assert (read("out/docs"), mode("out/docs/sub")) == (AS_IT_WAS, mode(ann.docs / "sub"))


@pytest.mark.gate
def test_hard_links_holes_pipes_and_sticky_folders_come_back(ann):
    os.link(ann.docs / "a", ann.docs / "sub" / "twin")
    write(ann.docs, {"same": "a"})
    os.mkfifo(ann.docs / "pipe")
    (ann.docs / "sub").chmod(0o1777)
    with (ann.docs / "image").open("wb") as file:
        os.pwrite(file.fileno(), b"boot", 1_500_000)
        file.truncate(3_000_000)
    ann.backup()
    assert ann.restore("docs", "-o", "out")["lacking"] == {}
    out = Path("out/docs")
    assert [(out / name).stat().st_nlink for name in ("a", "sub/twin", "same")] == [2, 2, 1]
    assert ((out / "pipe").is_fifo(), mode(out / "sub")) == (True, 0o1777)
    assert (out / "image").read_bytes() == (ann.docs / "image").read_bytes()
    assert (out / "image").stat().st_blocks <= 2 * (ann.docs / "image").stat().st_blocks


@pytest.mark.full
def test_setuid_needs_privileged_unless_the_file_has_it_already(ann):
    (ann.docs / "a").chmod(0o4755)
    ann.backup()
    assert ann.restore("docs", "-o", "out")["lacking"] == {"setuid or setgid (needs --privileged)": 1}
    ann.restore("docs", "-o", "trusted", "--privileged")
    ann.restore("docs", "--in-place")
    assert [mode(f"{folder}/a") for folder in ("out/docs", "trusted/docs", "docs")] == [0o755, 0o4755, 0o4755]


@pytest.fixture
def shut_out(ann):
    """Give a file an ACL that lets one user write, and shuts its group out."""
    os.setxattr(ann.docs / "a", ACCESS_ACL, acl(0, 6, 0, users=[(4321, 6)]))
    os.setxattr(ann.docs / "a", "user.tags", b"tax")
    os.link(ann.docs / "b", ann.docs / "twin")
    ann.backup()


@pytest.mark.full
def test_acls_come_back_and_none_is_inherited_from_the_target(ann, shut_out):
    (ann.folder / "out").mkdir()
    os.setxattr("out", DEFAULT_ACL, acl(7, 7, 0, users=[(99, 7)]))
    ann("get", "-r", "docs", "-o", "out")
    assert os.getxattr("out/docs/a", ACCESS_ACL) == os.getxattr("docs/a", ACCESS_ACL)
    assert (os.getxattr("out/docs/a", "user.tags"), os.listxattr("out/docs/b"), os.listxattr("out/docs")) == (
        b"tax",
        [],
        [],
    )


@pytest.mark.full
def test_a_disk_without_attributes_or_hard_links_gets_closed_copies_and_that_is_said(ann, shut_out, monkeypatch):
    monkeypatch.setattr(target_file, "_is_safe", lambda device: False)
    refuse(monkeypatch, "setxattr")
    refuse(monkeypatch, "link", errno.EPERM)
    outcome = ann("restore", "docs", "-o", "out")
    assert outcome.last["restore"]["lacking"] == {"ACL": 1, "user.tags": 1, "hard link": 1}
    assert "The content of docs/a is restored, but not these attributes: user.tags, ACL." in outcome.stderr
    assert (mode("docs/a"), mode("out/docs/a"), read("out/docs")) == (0o660, 0o600, read("docs"))


@pytest.mark.full
def test_a_single_get_and_another_member_get_no_attributes_and_no_wider_mode(ann, shut_out):
    ann("get", "docs/a", "-o", "single")
    (ann.folder / "cap").write_text(ann("share", "docs").last["cap"])
    ann("get", "-r", "--cap-file", "cap", "-o", "shared", "--privileged")
    assert [(mode(path), os.listxattr(path)) for path in ("single", "shared/docs/a")] == [(0o600, [])] * 2


@pytest.mark.full
def test_a_changed_attribute_alone_is_a_change_and_follows_a_move(ann, shut_out):
    first = ann.snapshots()[0]["id"]
    os.setxattr(ann.docs / "a", "user.tags", b"paid")
    done = ann.backup()
    assert (done["sent"], [one["key"] for one in ann("diff", first, "now", "docs/").documents]) == (0, ["docs/a"])
    ann("mv", "docs/a", "moved/renamed")
    ann("get", "-r", "moved")
    ann.restore("docs", "-o", "then", "--at", first)
    ann.restore("docs", "-o", "last")
    tags = [os.getxattr(path, "user.tags") for path in ("moved/renamed", "then/docs/a", "last/docs/a")]
    assert tags == [b"paid", b"tax", b"paid"]


# --- with real programs, and other users

EVERY_KIND = """
mkdir -p tree/empty tree/shared/sub tree/closed; cd tree
echo one > file; head -c 3000000 /dev/urandom > large; : > nothing; echo x > closed/in
echo odd > "$(printf 'caf\\351\\n')"
ln file shared/twin; ln large large2; ln -s /etc/passwd absolute; ln -s ../.. shared/up; ln -P absolute absolute2
truncate -s 50M holes; echo end >> holes; mkfifo pipe; python3 -c 'import socket; socket.socket(1).bind("socket")'
setfattr -n user.tags -v tax file; setfattr -n user.empty shared; setfacl -m u:4321:rw,g::- large
setfacl -d -m g:4321:rx shared
chmod 4755 nothing; chmod 2775 shared; chmod 1777 empty; chmod 400 file; chmod 500 closed
touch -h -d 1999-01-01 absolute empty
"""
AS_ROOT = """
mknod null c 1 3; chown -h 4321:4322 large absolute pipe shared/sub; chown nobody nothing; chmod 6755 nothing
setfattr -n trusted.note -v 1 holes; setfattr -h -n trusted.note -v 2 shared/up
setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 nothing
"""
BACK = """
capsa init --name Ann --copies 0 > /dev/null; capsa backup tree; capsa restore tree -o out --privileged
"""
USER = 54321


def shell(script, folder, user=0):
    capsa = f'capsa() {{ {sys.executable} -m capsa --home "{folder}/home-{user}" "$@"; }}'
    environment = {**os.environ, "HOME": str(folder), "PYTHONDONTWRITEBYTECODE": "1"}
    done = subprocess.run(
        ["bash", "-ec", f"{capsa}\n{script}"],
        cwd=folder,
        env=environment,
        user=user,
        group=user,
        extra_groups=[],
        capture_output=True,
        check=False,
    )
    assert done.returncode == 0, done
    return (done.stdout + done.stderr).decode(errors="replace")


@pytest.fixture
def open_folder():
    """A folder that another user can reach."""
    with tempfile.TemporaryDirectory() as folder:
        os.chown(folder, USER, USER)
        yield Path(folder)


@pytest.mark.big
@pytest.mark.parametrize("user", [0, USER])
def test_rsync_finds_no_difference_in_a_tree_with_every_kind_of_entry(open_folder, user):
    shell(EVERY_KIND + AS_ROOT * (not user), open_folder, user)
    said = shell(BACK, open_folder, user)
    assert "Not restored" not in said and "is restored, but not" not in said
    compare = "rsync -aHAXS --checksum --dry-run --itemize-changes --delete tree/ out/tree/"
    assert shell(compare, open_folder) == ""
    spoil = (
        "cd out/tree; chmod -R a+rwX .; setfattr -n user.more -v 1 file; rm large2; cp large large2; echo > closed/new"
    )
    shell(spoil, open_folder, user)
    shell("capsa restore tree -o out --privileged --overwrite --delete --yes", open_folder, user)
    assert shell(compare, open_folder) == ""


@pytest.mark.big
def test_another_user_cannot_set_owners_and_gets_nothing_more_open(open_folder):
    shell("mkdir tree; echo x > tree/f; chown 4321:4322 tree/f; chmod 2660 tree/f" + BACK, open_folder)
    shell(f"mv home-0 home-{USER}; chown -R {USER} home-{USER}", open_folder)
    said = shell("capsa restore tree -o mine --privileged", open_folder, USER)
    assert "The content of tree/f is restored, but not these attributes: owner 4321, group 4322" in said
    assert mode(open_folder / "mine" / "tree" / "f") == 0o600


@pytest.mark.full
def test_a_dry_run_counts_as_the_restore_will(ann):
    ann.backup()
    write(ann.docs, {"a": "changed", "extra": "extra"})
    said = ann.text("restore", "docs", "--in-place", "--dry-run", code=1)
    assert "0 would be restored, 2 unchanged, 1 would fail\n" in said
    assert "1 would be restored, 2 unchanged, 1 deleted" in ann.text("restore", *FORCED, "--dry-run")
    assert "1 restored, 2 unchanged, 1 deleted" in ann.text("restore", *FORCED)


@pytest.mark.full
def test_a_deleted_file_casts_no_doubt_on_the_newer_snapshot(ann):
    ann.backup()
    (ann.docs / "a").unlink()
    ann.backup()
    assert "does not have it." in ann.text("restore", "docs/a", "--in-place")


@pytest.mark.full
def test_a_snapshot_in_place_of_the_folder_gets_the_right_command(ann):
    for word in ("latest", ann.backup()["snapshot"]["id"][:8]):
        assert f"capsa restore FOLDER --at {word}" in ann("restore", word, "-o", "out", code=3).stderr


@pytest.mark.full
def test_the_target_is_neither_a_stream_of_json_nor_a_file(ann):
    ann.backup()
    assert "--json" in ann("restore", "docs/a", "-o", "-", code=2).stderr
    assert not (ann.folder / "-").exists()
    assert "docs/b is a file" in ann("restore", "docs/a", "-o", "docs/b", code=1).stderr
