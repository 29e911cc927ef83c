"""A private file stays private through every frontend, even if its previous version is unreadable or hidden."""

from __future__ import annotations

from contextlib import closing
from unittest import mock

import pytest

import capsa
from capsa.client.encode.roots import RootReader
from capsa.errors import NotFoundError
from capsa.frontends.fsspec.filesystem import CapsaFileSystem
from tests.frontends.cli.inprocess import run_well
from tests.frontends.s3.conftest import MIB, Program, far_from_aws, up
from tests.node.network import noise

pytestmark = pytest.mark.safety


@pytest.fixture
def home(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    return home


def unreadable_roots():
    """Let writers find no root page, as if its holders were offline."""
    return mock.patch.object(RootReader, "search", mock.AsyncMock(return_value={}))


def is_stored_privately(home, path):
    with closing(CapsaFileSystem(home=home, skip_instance_cache=True)) as files:
        return files._home.details(path).private


def by_command(home, path, data):
    (file := home.parent / "file").write_bytes(data)
    run_well(home, "put", str(file), "--as", path, "--new-version")


def by_python(home, path, data):
    with capsa.Client(home) as client:
        client.write(path, data, new_version=True)


def by_fsspec(home, path, data):
    with closing(CapsaFileSystem(home=home, skip_instance_cache=True)) as files, files.open(path, "wb") as file:
        file.write(data)


@pytest.mark.parametrize("write", [by_command, by_python, by_fsspec])
def test_a_private_file_stays_private_if_its_previous_version_is_unreadable(home, write):
    run_well(home, "put", "-", "--as", "diary", "--private", stdin=b"first")
    with unreadable_roots():
        write(home, "diary", b"second")
        write(home, "new", b"second")
    assert (is_stored_privately(home, "diary"), is_stored_privately(home, "new")) == (True, False)


@pytest.mark.parametrize("size", [5, 2 * MIB + 1])
@pytest.mark.parametrize("options", [(), ("--private",)])
def test_an_unreadable_file_that_is_stored_again_is_as_private_as_before(home, tmp_path, size, options):
    (home / "capsa.toml").write_text("packs = false\n")
    (file := tmp_path / "file").write_bytes(noise(size))
    first = run_well(home, "put", str(file), "--as", "k", *options).last["cap"]
    with unreadable_roots():
        second = run_well(home, "put", str(file), "--as", "k", "--retain", "1d").last["cap"]
    assert (is_stored_privately(home, "k"), first == second) == (bool(options), not options)


@pytest.mark.parametrize("write", [by_command, by_python])
def test_a_large_ordinary_file_stays_deduplicated_if_its_previous_version_is_unreadable(home, write):
    (home / "capsa.toml").write_text("packs = false\n")
    write(home, "image", content := noise(9 * MIB))
    with unreadable_roots():
        write(home, "image", content + b"more")
    assert not is_stored_privately(home, "image")


def test_a_file_that_becomes_private_because_its_previous_version_is_unreadable_is_named(home, caplog):
    by_python(home, "note", b"first")
    by_python(home, "other", b"first")
    with unreadable_roots():
        by_python(home, "note", b"second")
        said = run_well(home, "put", "-", "--as", "other", "--new-version", stdin=b"second").stderr
    assert "note: Stored as private" in caplog.text and "other: Stored as private" in said


@pytest.mark.full
def test_many_unreadable_files_do_not_make_the_readable_files_after_them_private(home, tmp_path):
    (home / "capsa.toml").write_text("packs = false\n")
    (folder := tmp_path / "f").mkdir()
    fetch = RootReader.fetch

    async def fetch_only_last(self, version, **options):
        if version.key != "f/last":
            raise NotFoundError("The block is lost.")
        return await fetch(self, version, **options)

    def put_all(content):
        for name in (*map(str, range(40)), "last"):
            (folder / name).write_text(name + content)
        run_well(home, "put", "-r", str(folder), "--new-version")

    put_all("first")
    with mock.patch.multiple(RootReader, read=mock.AsyncMock(side_effect=lambda _: {}), fetch=fetch_only_last):
        put_all("the second")
    assert (is_stored_privately(home, "f/0"), is_stored_privately(home, "f/last")) == (True, False)


@pytest.mark.parametrize("command", ["cp", "mv"])
@pytest.mark.parametrize("options", [(), ("--private",)])
def test_replacing_a_private_file_by_an_ordinary_one_gives_a_warning(home, command, options):
    run_well(home, "put", "-", "--as", "diary", "--private", stdin=b"first")
    run_well(home, "put", "-", "--as", "draft", *options, stdin=b"second")
    said = run_well(home, command, "draft", "diary", "--new-version").stderr
    assert ("diary: No longer private" in said) == (not options)


@pytest.mark.steady
def test_a_private_file_stays_private_behind_a_delete_marker(home):
    with far_from_aws(), up(home) as node:
        program = Program(home, node.s3, "--folder", "notes")
        for name in ("s3", "command", "python"):
            run_well(home, "put", "-", "--as", f"notes/{name}", "--private", stdin=b"first")
            program.s3.delete_object(Bucket="notes", Key=name)
        program.s3.put_object(Bucket="notes", Key="s3", Body=b"second")
        by_command(home, "notes/command", b"second")
        by_python(home, "notes/python", b"second")
        assert [is_stored_privately(home, f"notes/{name}") for name in ("s3", "command", "python")] == [True] * 3
