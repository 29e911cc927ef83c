"""What a backup finds in a folder on Windows."""

from __future__ import annotations

import ctypes
import os
import stat
from pathlib import Path, PureWindowsPath

import pytest

from capsa.client.files.disk_paths import decode_name, own_part
from capsa.client.scan.exclude_files import ExcludeFiles
from capsa.client.scan.exclusions import Exclusions
from capsa.client.scan.scanner import Scan
from capsa.client.scan.sources import FileLockedError, FileSource
from capsa.client.scan.walk import ListedFolders, walk
from capsa.core.files.attributes import NO_OWNER, Attributes
from capsa.core.files.filenames import escape_filename

FILES = {"a.TMP", "Old [2019]/x", "Sub/Ärger.txt", "Sub/b"}


@pytest.fixture
def top(tmp_path, monkeypatch):
    for name in FILES:
        (tmp_path / "docs" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "docs" / name).write_bytes(b"a\r\n\x1ab")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("USERPROFILE", str(tmp_path))
    return str(tmp_path / "docs")


def files(top, *rules):
    return {job.path: job for job in walk(top, "", *rules) if not job.is_folder}


def test_files_are_read_as_they_are_with_private_modes_and_no_owner(top):
    for job in walk(top, "docs"):
        found, source, buffer = Attributes.parse(job.attributes), job.open(), memoryview(bytearray(9))
        mode = 0o700 if job.is_folder else 0o600
        assert (found.mode, source.mode, found.user, found.group) == (mode, mode, NO_OWNER, NO_OWNER)
        assert buffer[: source.read_into(buffer)] == (b"" if job.is_folder else b"a\r\n\x1ab")
        assert source.fingerprint == job.fingerprint
        source.close()


def test_a_change_that_keeps_size_and_time_is_seen(top):
    def scan(rows):
        done = Scan(2**62, rows)
        done.run(lambda select: walk(top, "docs", select=select))
        return done

    first, path = scan(None), Path(top, "Sub/b")
    assert not scan(first.rows).changed_paths
    before = path.stat()
    path.write_bytes(b"other")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert scan(first.rows).changed_paths == {"docs/Sub/b"}


def test_a_further_walk_reaches_a_folder_that_changed_deep_down(top):
    Path(top, "Sub/deep").mkdir()
    list(walk(top, "docs", listed=(listed := ListedFolders())))
    Path(top, "Sub/deep/new").touch()
    assert listed.find_changes()
    assert "docs/Sub/deep/new" in {job.path for job in walk(top, "docs", listed=listed)}


@pytest.mark.parametrize("name", [b"10:30.txt", b"nul", b"dot.", b"a\\b", b"caf\xe9"])
def test_an_escaped_name_is_stored_as_the_original(tmp_path, name):
    (tmp_path / decode_name(name)).touch()
    assert files(str(tmp_path)).keys() == {escape_filename(name)}


def test_a_path_may_be_longer_than_260_characters(tmp_path):
    names = ["x" * 100] * 4
    (deep := Path(f"\\\\?\\{tmp_path}", *names)).mkdir(parents=True)
    (deep / "file").touch()
    [job] = files(str(tmp_path)).values()
    job.open().close()
    assert job.local_path.endswith("\\".join([*names, "file"]))


@pytest.mark.parametrize(
    ("path", "name"), [("D:\\", "D"), ("\\\\nas\\photos", "photos"), ("\\\\?\\D:\\", "D"), ("D:\\a", "a")]
)
def test_a_root_is_named_after_its_drive_or_share(path, name):
    assert own_part(PureWindowsPath(path)) == name


@pytest.mark.parametrize(
    ("pattern", "excluded"),
    [
        ("*.tmp", {"a.TMP"}),
        ("äRGER.*", {"Sub/Ärger.txt"}),
        ("sub\\b", {"Sub/b"}),
        ("sub\\", {"Sub/b", "Sub/Ärger.txt"}),
        (".\\docs\\sub\\b", {"Sub/b"}),
        ("~\\DOCS\\*.tmp", {"a.TMP"}),
        ("{top}\\sub\\b", {"Sub/b"}),
        ("{top}\\Old [2019]", {"Old [2019]/x"}),
        ("docs\\Old [2019]", {"Old [2019]/x"}),
        ("DOCS\\sub\\b", {"Sub/b"}),
        ("Q:\\sub", set()),
    ],
)
def test_patterns_are_understood_as_they_are_typed_and_in_a_schedule(top, pattern, excluded):
    typed = Exclusions([pattern.format(top=top.upper())], ["docs"])
    assert FILES - files(top, typed.of("docs")).keys() == excluded
    assert FILES - files(top, Exclusions(typed.resolved_patterns("docs"), [top]).of(top)).keys() == excluded


def test_exclude_files_take_drive_letters_and_backslashes(top):
    Path("excludes").write_text(f"{top.upper()}\\sub\\*\n!$USERPROFILE\\docs\\sub\\b\n*.tmp\n", "utf-8")
    exclusions = Exclusions([], [top])
    exclusions.listed = ExcludeFiles().patterns_for(["excludes"], top, pytest.fail, for_node=True)
    assert files(top, exclusions.of(top)).keys() == {"Old [2019]/x", "Sub/b"}


def test_a_locked_file_is_listed_and_named_as_locked(top):
    kernel32, generic_read, open_existing = ctypes.WinDLL("kernel32"), ctypes.c_uint32(0x80000000), 3
    handle = kernel32.CreateFileW(
        path := f"{top}\\a.TMP", generic_read, 0, None, open_existing, stat.FILE_ATTRIBUTE_NORMAL, None
    )
    try:
        assert files(top).keys() == FILES
        with pytest.raises(FileLockedError, match="another program has locked it"):
            FileSource(path)
    finally:
        kernel32.CloseHandle(handle)
