"""The contract of drives and of exchanged paths, on every operating system."""

from __future__ import annotations

import os
import sys
from pathlib import Path, PurePosixPath, PureWindowsPath

import pytest

from capsa.platform.machine import drives, paths
from capsa.platform.machine.physical_disks import disk_of

IS_WINDOWS = sys.platform == "win32"


def test_a_path_is_below_its_mount_point_and_on_the_disk_of_its_folder(tmp_path):
    drives.suppress_drive_dialogs()
    (tmp_path / "inner").mkdir()
    mount = drives.mount_of(bytes(tmp_path.resolve()))
    assert mount in drives.mount_points()
    assert mount not in drives.other_mounts(mount)
    assert tmp_path.resolve().is_relative_to(os.fsdecode(mount))
    assert disk_of(tmp_path) == disk_of(tmp_path / "inner")
    assert not drives.is_on_fat(tmp_path) and not drives.is_on_fat(tmp_path / "missing")
    assert tmp_path.anchor in drives.drive_roots()
    assert set(drives.network_drives()) <= set(drives.external_disks())
    with pytest.raises(FileNotFoundError) as missing:
        disk_of(tmp_path / "missing")
    assert not drives.is_drive_missing(missing.value)


@pytest.mark.parametrize(
    ("path", "exchanged", "typed"),
    [
        (PurePosixPath("/srv/a\\b"), "/srv/a\\b", "/srv/a\\b"),
        (PureWindowsPath("D:\\Photos\\2024"), "/D:/Photos/2024", "D:\\Photos\\2024"),
        (PureWindowsPath("D:\\"), "/D:/", "D:\\"),
        (PureWindowsPath("\\\\nas\\share\\Photos"), "//nas/share/Photos", "//nas/share/Photos"),
    ],
)
def test_an_exchanged_path_begins_with_a_slash(path, exchanged, typed):
    assert (paths.exchanged_path(path), paths.typed_path(exchanged)) == (exchanged, typed)
    assert type(path)(typed) == path


def test_a_path_of_this_system_comes_back_and_one_of_another_is_recognised(tmp_path):
    assert paths.native_path(paths.exchanged_path(tmp_path)) == tmp_path
    assert paths.is_foreign(paths.native_path("/srv/photos")) == IS_WINDOWS
    assert paths.is_foreign(paths.native_path("/D:/Photos")) != IS_WINDOWS
    assert paths.is_share(paths.native_path("//nas/share/Photos")) == IS_WINDOWS
    assert not paths.is_share(tmp_path)


def test_only_a_path_that_does_not_depend_on_the_working_directory_is_full(tmp_path):
    assert all(map(paths.is_full_path, (str(tmp_path), "~", "~/Photos", str(Path("~", "Photos")))))
    assert not any(map(paths.is_full_path, ("", "Photos", "D:Photos", "\\Photos", "~ann")))
    assert paths.is_full_path("D:\\Photos") == paths.is_full_path("\\\\nas\\share") == IS_WINDOWS


def test_a_name_with_a_leading_dot_is_hidden(tmp_path):
    for name in (".git", "Photos"):
        (tmp_path / name).mkdir()
    with os.scandir(tmp_path) as entries:
        assert [entry.name for entry in entries if not paths.is_hidden(entry)] == ["Photos"]
