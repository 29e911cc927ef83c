"""File systems other than NTFS, against fakes of how they refuse what they lack."""

from __future__ import annotations

import ctypes
import os
import struct

import pytest

from capsa.platform.durable_files import sync_with_metadata
from capsa.platform.files import open_file, open_folder
from capsa.platform.folders import list_folder
from capsa.platform.windows import durable_files, folders, handles, listing
from capsa.platform.windows.bindings import error_of
from tests.client.vault import Vault

INVALID_FUNCTION, INVALID_PARAMETER, INVALID_LEVEL, IO_DEVICE = 1, 87, 124, 1117
ATTRIBUTE_TAG_INFO, ID_BOTH_DIRECTORY_INFO = 9, 10


def fail_with(code):
    ctypes.set_last_error(code)
    return False


def refuse(monkeypatch, module, information_class, code):
    real = handles.GetFileInformationByHandleEx

    def ask(handle, asked, *more):
        return fail_with(code) if asked == information_class else real(handle, asked, *more)

    monkeypatch.setattr(module, "GetFileInformationByHandleEx", ask)


def fail_to_flush_folders(monkeypatch, code):
    real = durable_files._FlushFileBuffers
    monkeypatch.setattr(
        durable_files,
        "_FlushFileBuffers",
        lambda handle: fail_with(code) if handles.read_attributes(handle)[0] & 0x10 else real(handle),
    )


async def restore_one_file(folder, *, overwrite=False):
    vault = Vault()
    vault.file("sub/a", b"new")
    return (await vault.restore(folder, overwrite=overwrite))["sub/a"].error


async def test_fat_which_knows_no_reparse_tags_takes_a_restore(tmp_path, monkeypatch):
    refuse(monkeypatch, handles, ATTRIBUTE_TAG_INFO, INVALID_PARAMETER)
    (tmp_path / "sub").mkdir()
    (tmp_path / "sub" / "a").write_bytes(b"old")
    assert await restore_one_file(tmp_path, overwrite=True) is None
    assert (tmp_path / "sub" / "a").read_bytes() == b"new"


def test_a_drive_without_file_ids_is_listed(tmp_path, monkeypatch):
    refuse(monkeypatch, listing, ID_BOTH_DIRECTORY_INFO, INVALID_LEVEL)
    (tmp_path / "folder").mkdir()
    (tmp_path / "file").touch()
    folder = open_folder(tmp_path)
    found = {name: entry.is_dir(follow_symlinks=False) for name, entry in list_folder(folder).items()}
    os.close(folder)
    assert found == {"file": False, "folder": True}


async def test_a_network_drive_that_flushes_no_folders_takes_a_restore(tmp_path, monkeypatch):
    fail_to_flush_folders(monkeypatch, INVALID_FUNCTION)
    assert await restore_one_file(tmp_path) is None


async def test_a_disk_that_fails_to_flush_a_folder_fails_the_restore(tmp_path, monkeypatch):
    (tmp_path / "sub").mkdir()
    fail_to_flush_folders(monkeypatch, IO_DEVICE)
    assert await restore_one_file(tmp_path) is not None


def test_a_file_that_cannot_be_flushed_is_an_error(tmp_path, monkeypatch):
    monkeypatch.setattr(durable_files, "_FlushFileBuffers", lambda handle: fail_with(INVALID_FUNCTION))
    (tmp_path / "file").touch()
    descriptor = open_file(tmp_path / "file")
    with pytest.raises(OSError, check=lambda error: error.winerror == INVALID_FUNCTION):
        sync_with_metadata(descriptor)
    os.close(descriptor)


def test_a_share_that_refuses_names_relative_to_a_folder_renames_and_links(tmp_path, monkeypatch):
    real, refused = durable_files._NtSetInformationFile, []

    def like_smb(handle, information_class, data, path=None):
        if information_class in (10, 11, 65) and struct.unpack_from("@IP", data)[1]:
            refused.append(information_class)
            raise error_of(INVALID_PARAMETER, path)
        return real(handle, information_class, data, path)

    monkeypatch.setattr(durable_files, "_NtSetInformationFile", like_smb)
    (tmp_path / "a").write_bytes(b"new")
    (tmp_path / "c").write_bytes(b"old")
    folder = open_folder(tmp_path)
    folders.rename("a", "b", folder, replace=False)
    with pytest.raises(FileExistsError):
        folders.rename("b", "c", folder, replace=False)
    folders.rename("b", "c", folder, replace=True)
    folders.make_hard_link("d", "c", folder, folder)
    os.close(folder)
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"c": b"new", "d": b"new"}
    assert refused == [10, 10, 65, 10, 11]


@pytest.mark.parametrize(("attributes", "expected"), [(0x400020, [True, False]), (0x20, [True])])
def test_a_cloud_file_without_a_visible_tag_is_read_through_its_filter(tmp_path, monkeypatch, attributes, expected):
    real, bypasses = handles.open_handle, []

    def open_handle(*arguments, options, **more):
        bypasses.append(bool(options & handles.FILE_OPEN_REPARSE_POINT))
        return real(*arguments, options=options, **more)

    (tmp_path / "file").touch()
    monkeypatch.setattr(handles, "open_handle", open_handle)
    monkeypatch.setattr(handles, "read_attributes", lambda handle: (attributes, 0))
    os.close(open_file(tmp_path / "file", follow=False))
    assert bypasses == expected
