"""The contract of listing an open folder, and of the accounts that own files, on every operating system."""

from __future__ import annotations

import os
import stat

import pytest

from capsa.platform.accounts import HAS_OWNERS, account_name, account_number, own_account
from capsa.platform.files import open_folder
from capsa.platform.folders import list_folder
from capsa.platform.status import is_placeholder, name_behind_stub, read_status, split_device, stub_of, system_kind


@pytest.fixture
def folder(tmp_path):
    descriptor = open_folder(tmp_path)
    yield descriptor
    os.close(descriptor)


def test_entries_have_the_status_of_their_files(tmp_path, folder):
    assert list_folder(folder) == {}
    (tmp_path / "inner").mkdir()
    (tmp_path / "Grüße 日本").write_bytes(b"text")
    entries = list_folder(folder)
    assert {name: entry.is_dir(follow_symlinks=False) for name, entry in entries.items()} == {
        "inner": True,
        "Grüße 日本": False,
    }
    for name, entry in entries.items():
        listed, direct = entry.stat(follow_symlinks=False), read_status(tmp_path / name)
        assert entry.name == name
        assert listed.st_ino
        for field in ("st_mode", "st_ino", "st_dev", "st_size", "st_mtime_ns", "st_ctime_ns"):
            assert getattr(listed, field) == getattr(direct, field)
        assert not is_placeholder(listed)
        assert system_kind(name, listed) is None


def test_a_long_listing_is_complete(tmp_path, folder):
    names = {f"{number:0100}" for number in range(500)}
    for name in names:
        (tmp_path / name).touch()
    assert list_folder(folder).keys() == names


def test_the_size_of_a_file_that_is_being_written_is_current(tmp_path, folder):
    with (tmp_path / "log").open("wb", buffering=0) as file:
        file.write(b"12345")
        status = list_folder(folder)["log"].stat(follow_symlinks=False)
    assert (stat.S_ISREG(status.st_mode), status.st_size) == (True, 5)


@pytest.mark.parametrize(
    ("name", "system", "expected"),
    [
        (".tax.pdf.icloud", "darwin", "tax.pdf"),
        (".tax.pdf.icloud", "linux", None),
        ("tax.pdf.icloud", "darwin", None),
        (".icloud", "darwin", None),
        ("....icloud", "darwin", None),
    ],
)
def test_only_macos_has_stubs(name, system, expected):
    assert name_behind_stub(name, system) == expected
    assert (stub_of("tax.pdf", system) == name) == bool(expected)


def test_a_new_file_belongs_to_this_account(tmp_path):
    (tmp_path / "file").touch()
    status = read_status(tmp_path / "file")
    assert status.st_uid == own_account()
    assert split_device(status.st_rdev) == (0, 0)


@pytest.mark.parametrize("is_group", [False, True])
def test_names_and_numbers_of_accounts_agree(is_group):
    name = account_name(0, is_group=is_group)
    assert (name is not None) == HAS_OWNERS
    assert name is None or account_number(name, is_group=is_group) == 0
    assert account_number("no such\0account", is_group=is_group) is None
