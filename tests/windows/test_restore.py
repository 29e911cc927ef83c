"""What other systems store is restored on Windows inside the target, and whatever differs is reported."""

from __future__ import annotations

import errno
import os
import stat
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest

from capsa.api.home.places import local, portable
from capsa.client.files.disk_paths import is_unfinished
from capsa.client.gets import target_tree
from capsa.client.gets.attributes import AttributeRules, FileMetadata
from capsa.client.gets.spool import Spool, Spooled
from capsa.client.gets.target_tree import TargetTree
from capsa.core.files.attributes import ACCESS_ACL, NO_OWNER, Account, Attributes, Extras
from capsa.core.files.restore_paths import RestorePath
from capsa.core.files.windows_names import escape_name
from capsa.errors import RefusedError
from capsa.frontends.fsspec.filesystem import CapsaFileSystem
from capsa.platform.windows import durable_files, handles
from capsa.platform.windows.status import UNIX_EPOCH_TICKS
from tests.client.vault import Vault
from tests.frontends.cli.inprocess import run, run_well
from tests.windows.access_lists import open_to_everyone

NAMES = ("..\\..\\2024", "C:a", "10:30.txt", "dot.", "dot", "dir-b ", "nul", "aux.c", "COM¹", "CONIN$", "a?*")


def files_in(folder):
    return {one.relative_to(folder).as_posix(): one.read_bytes() for one in folder.rglob("*") if one.is_file()}


def escaped(name):
    return escape_name(name.encode())


@pytest.fixture
def home(tmp_path):
    run_well(home := tmp_path / "home", "init", "--name", "Ann", "--copies", "0")
    return home


def store(home, path):
    run_well(home, "put", "-", "--as", path, stdin=path.encode())


def test_every_way_to_the_disk_escapes_names_and_says_so(home, tmp_path, monkeypatch):
    stored_paths = [f"top:/{name}/{name}" for name in NAMES]
    for stored_path in stored_paths:
        store(home, stored_path)
    expected = {"/".join(map(escaped, stored_path.split("/"))): stored_path.encode() for stored_path in stored_paths}
    out = tmp_path / "out"
    fetched = run_well(home, "get", "-r", "top:", "-o", str(out / "1" / "get"))
    assert sum(line.get("renamed", False) for line in fetched.documents) == len(stored_paths)
    restored = run_well(home, "restore", "top:", "-o", str(out / "1" / "restore"))
    assert restored.last["restore"]["renamed"] == len(stored_paths)
    assert "substitutes" in fetched.stderr and "substitutes" in restored.stderr
    (out / "1" / "fsspec").mkdir()
    remote = CapsaFileSystem(home=home, skip_instance_cache=True)
    with pytest.warns(UserWarning, match="does not allow"):
        remote.get("top:", str(out / "1" / "fsspec"), recursive=True)
    remote.close()
    ways = ("get", "restore", "fsspec")
    assert files_in(out) == {f"1/{way}/{path}": data for way in ways for path, data in expected.items()}
    monkeypatch.chdir(out / "1")
    assert run_well(home, "get", stored_paths[0]).last["renamed"]
    assert (out / "1" / escaped(NAMES[0])).read_bytes() == stored_paths[0].encode()


def test_a_folder_that_is_restored_into_a_public_folder_is_made_private(home, tmp_path):
    """The result cannot be checked, because Wine adds the permissions of the parent even to a protected list."""
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs" / "diary").write_text("private")
    run_well(home, "backup", str(tmp_path / "docs"))
    (tmp_path / "public").mkdir()
    open_to_everyone(tmp_path / "public")

    with mock.patch.object(target_tree, "make_private", wraps=target_tree.make_private) as make_private:
        run_well(home, "restore", "docs", "-o", str(tmp_path / "public"))

    [(folder,)] = [call.args for call in make_private.call_args_list]
    assert folder.samefile(tmp_path / "public" / "docs")
    assert files_in(tmp_path / "public") == {"docs/diary": b"private"}


def test_an_escaped_name_is_stored_again_as_it_was(home, tmp_path):
    store(home, "docs/10:30?/nul")
    run_well(home, "restore", "docs", "-o", str(tmp_path))
    again = run_well(home, "put", "-r", str(tmp_path / "docs"), "--as", "again")
    assert "again/10:30?/nul" in {line.get("key") for line in again.documents}


def test_the_original_place_of_a_folder_from_linux_is_escaped_too(tmp_path, monkeypatch):
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path))
    place = local(b"~/C:/..\\caf\xe9")
    assert place == tmp_path / "C\uf03a" / "..\uf05ccaf\uefe9" == local(portable(str(place)))
    assert portable(str(tmp_path / "a" / "b")) == b"~/a/b"


async def test_a_name_that_is_too_long_is_shortened(tmp_path):
    vault = Vault()
    vault.file("a" * 300 + ".txt", b"text")
    await vault.restore(tmp_path)
    assert files_in(tmp_path) == {escaped("a" * 300 + ".txt"): b"text"}


@pytest.mark.parametrize("alias", ["DOCUMENTS OF ANN", "DOCUME~1"])
async def test_another_name_of_a_folder_does_not_lead_into_it(tmp_path, alias):
    (tmp_path / "Documents of Ann").mkdir()
    (tmp_path / "Documents of Ann" / "file").write_bytes(b"mine")
    vault = Vault()
    vault.file(path := f"{alias}/file", b"theirs")
    is_alias = (tmp_path / alias).exists()  # short names can be switched off, and Wine forms others
    outcomes = await vault.restore(tmp_path, overwrite=True)
    assert isinstance(outcomes[path].error, RefusedError) == is_alias
    assert (tmp_path / "Documents of Ann" / "file").read_bytes() == b"mine"


@pytest.mark.parametrize("target", ["C:/Windows", "C:\\Windows", "\\\\server\\share", "//server/share", "../x"])
async def test_a_link_out_of_the_folder_is_refused(tmp_path, target):
    vault = Vault()
    vault.link("link", target)
    assert "may lead out" in (await vault.restore(tmp_path))["link"].error.message


async def test_a_link_without_the_privilege_fails_and_replaces_nothing(tmp_path, monkeypatch):
    asked = []

    def refuse(target, *_):
        asked.append(target)
        raise OSError(errno.EINVAL, "A required privilege is not held by the client", None, 1314)

    monkeypatch.setattr(os, "symlink", refuse)
    (tmp_path / "link").write_bytes(b"mine")
    vault = Vault()
    vault.link("link", "a/..\\..\\b:c")
    assert "Developer Mode" in (await vault.restore(tmp_path, overwrite=True))["link"].error.message
    assert (asked, files_in(tmp_path)) == (["a\\..\uf05c..\uf05cb\uf03ac"], {"link": b"mine"})


async def test_a_read_only_file_is_replaced_and_a_held_one_is_named(tmp_path, monkeypatch):
    monkeypatch.setattr(durable_files, "PAUSES_SECONDS", ())
    vault = Vault()
    for name in ("held", "read-only"):
        (tmp_path / name).write_bytes(b"old")
        vault.file(name, b"newer")
    (tmp_path / "read-only").chmod(0o400)
    with (tmp_path / "held").open("rb"):
        outcomes = await vault.restore(tmp_path, overwrite=True)
    assert "Another program is using" in outcomes["held"].error.message
    assert [(tmp_path / name).read_bytes() for name in ("held", "read-only")] == [b"old", b"newer"]
    await vault.restore(tmp_path, overwrite=True)
    assert files_in(tmp_path) == {"held": b"newer", "read-only": b"newer"}


def test_owners_attributes_and_special_files_are_named_as_not_restored(tmp_path):
    (path := tmp_path / "file").touch()
    ann, extras = Account(0, "ann"), Extras(extended=((b"user.\xff", b""), (ACCESS_ACL, b"")))
    outfits = [
        FileMetadata(0, 0, attributes, AttributeRules())
        for attributes in (
            Attributes(0o600, NO_OWNER, NO_OWNER),
            Attributes(0o640, ann, ann, extras),
            Attributes(stat.S_IFIFO | 0o600, ann, ann),
        )
    ]
    outfits[0].apply_to(str(path))
    outfits[1].apply_to(str(path))
    tree = TargetTree(tmp_path)
    assert not tree.make_special(RestorePath((), "file", 0), outfits[2], overwrite=True) and path.is_file()
    tree.close()
    foreign = ["owner ann", "group ann", "permissions", "user.\udcff", "ACL"]
    assert [one.lacking for one in outfits] == [[], foreign, ["the fifo itself"]]


def test_a_folder_is_marked_until_it_is_finished(tmp_path):
    tree, place, path = TargetTree(tmp_path), RestorePath((), "new", 0), tmp_path / "new"
    tree.begin_folder(place)
    assert is_unfinished(path, 0o700)
    tree.finish_folder(place, FileMetadata(10**18, 0o700))
    tree.close()
    assert (is_unfinished(path, 0o700), [*path.iterdir()], path.stat().st_mtime_ns) == (False, [], 10**18)


def test_nested_folders_are_removed_although_the_tree_had_them_open(tmp_path):
    (tmp_path / "a" / "b").mkdir(parents=True)
    (tmp_path / "a" / "b" / "c").touch()
    tree = TargetTree(tmp_path)
    for *folders, name in ("abc", "ab", "a"):
        tree.remove(RestorePath(tuple(folders), name, 0))
    assert not any(tmp_path.iterdir())
    tree.close()


def test_a_mount_is_refused_in_favour_of_webdav(home, tmp_path):
    refused = run(home, "mount", str(tmp_path / "mount"))
    assert (refused.code, "WebDAV" in refused.stderr, (tmp_path / "mount").exists()) == (2, True, False)


@pytest.fixture
def links(monkeypatch):
    """Note the target of each link and whether it is to a folder. An empty file stands for it: Wine makes none."""
    made = {}

    def make(target, path, is_folder):
        made[target] = is_folder
        Path(path).touch()

    monkeypatch.setattr(os, "symlink", make)
    return made


async def test_a_link_to_a_folder_is_of_that_type_whatever_the_order_of_the_names(tmp_path, links):
    vault = Vault()
    vault.file("y/file", b"text")
    vault.folder("z")
    for name, target in zip("abcd", ("y", "y/file", "z", "missing/"), strict=True):
        vault.link(name, target)
    await vault.restore(tmp_path)
    assert links == {"y": True, "y\\file": False, "z": True, "missing\\": True}


def test_fsspec_escapes_the_backslashes_in_a_target(home, tmp_path, links, monkeypatch):
    remote = CapsaFileSystem(home=home, skip_instance_cache=True)
    monkeypatch.setattr(type(remote._home), "details", lambda *_, **__: SimpleNamespace(link_target="..\\..\\x"))
    remote._get_link("link", tmp_path / "link", str(tmp_path))
    remote.close()
    assert [*links] == ["..\uf05c..\uf05cx"]


def test_fsspec_stores_an_escaped_name_as_it_was(home, tmp_path):
    (folder := tmp_path / escaped("a:") / escaped("b?")).mkdir(parents=True)
    (folder / escaped("nul")).write_bytes(b"text")
    remote = CapsaFileSystem(home=home, skip_instance_cache=True)
    remote.put(str(folder.parent), "again/", recursive=True)
    found = remote.find("again")
    remote.close()
    assert found == ["again/a:/b?/nul"]


def test_the_progress_of_a_restore_is_kept_under_a_long_path(tmp_path):
    first, second = Spool(), Spool()
    first.add_folder(tmp_path / "progress")
    first.write(Spooled.BLOCK, b"block")
    second.add_folder(tmp_path / "progress")
    for spool in (first, second):  # Wine has no limit, so only the form of the path can be checked
        assert [str(one)[:4] for one in spool.stored[Spooled.BLOCK].values()] == ["\\\\?\\"]
    second.remove()
    assert not any(tmp_path.iterdir())


@pytest.fixture
def make_link(monkeypatch):
    """Give a folder a reparse tag. Its content stands for that of the folder that it leads to."""
    tags, real = {}, handles.read_basic_info

    def read_basic_info(handle):
        basic, _ = real(handle)
        return basic, tags.get(basic.LastWriteTime, 0)

    def make(path, tag):
        path.mkdir()
        (path / "file").write_bytes(b"outside")
        os.utime(path, (time := 10**9 + len(tags), time))
        tags[time * 10**7 + UNIX_EPOCH_TICKS] = tag

    monkeypatch.setattr(handles, "read_basic_info", read_basic_info)
    return make


@pytest.mark.parametrize("tag", [stat.IO_REPARSE_TAG_MOUNT_POINT, stat.IO_REPARSE_TAG_SYMLINK])
def test_no_restore_writes_or_deletes_behind_a_junction_or_a_link(home, tmp_path, make_link, tag):
    (tmp_path / "docs" / "link").mkdir(parents=True)
    for path in ("docs/plain", "docs/link/file", "docs/link/new"):
        (tmp_path / path).write_bytes(path.encode())
    run_well(home, "backup", str(tmp_path / "docs"))
    (docs := tmp_path / "out" / "docs").mkdir(parents=True)
    for name in ("link", "extra"):
        make_link(docs / name, tag)
    (docs / "unwanted").touch()
    assert run(home, "get", "-r", "docs", "-o", str(docs.parent), "--force").code == 1
    words = ("restore", "docs", "-o", str(docs.parent), "--overwrite", "--delete", "--no-backup", "--yes")
    assert run(home, *words).code == 1
    assert files_in(docs) == {"plain": b"docs/plain", "link/file": b"outside", "extra/file": b"outside"}
