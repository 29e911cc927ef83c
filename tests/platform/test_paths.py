"""The case of a typed path, against a fake of the listings of Windows and on the real disk."""

from __future__ import annotations

import sys

import pytest

from capsa.platform.machine.paths import in_disk_case, in_listed_case

LISTED = {
    r"c:\users": "Users",
    r"c:\users\märz": "März",
    r"c:\users\docume~1": "Documents",
    r"c:\hidden\inner": "Inner",
    r"..\docs": "Docs",
    r"\\nas\share\photos": "Photos",
}


def listed_name(path):
    if path.lower() not in LISTED:
        raise PermissionError(path)
    return LISTED[path.lower()]


@pytest.mark.parametrize(
    ("typed", "found"),
    [
        ("c:/USERS/MÄRZ/", r"C:\Users\März"),
        ("d:\\", "D:\\"),
        (r"C:\users\missing", r"C:\Users\missing"),
        (r"C:\hidden\inner", r"C:\hidden\Inner"),
        (r"C:\Users\DOCUME~1", r"C:\Users\DOCUME~1"),
        ("../docs", r"..\Docs"),
        (r"\\nas\share\photos", r"\\nas\share\Photos"),
        ("C:/Users/", "C:/Users/"),
        (".", "."),
    ],
)
def test_only_the_case_of_a_path_changes(typed, found):
    assert in_listed_case(typed, listed_name) == found


def test_only_windows_takes_the_case_from_the_disk(tmp_path):
    (tmp_path / "Documents" / "Taxes").mkdir(parents=True)
    typed, listed = str(tmp_path / "documents" / "TAXES" / "new"), str(tmp_path / "Documents" / "Taxes" / "new")
    assert in_disk_case(typed) == (listed if sys.platform == "win32" else typed)
    assert in_disk_case(pattern := str(tmp_path / "doc*")) == pattern
