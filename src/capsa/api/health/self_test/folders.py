"""Self-test checks for file operations relative to a directory descriptor."""

from __future__ import annotations

import errno
import os
from pathlib import Path

from capsa.api.health.self_test.assertions import closing, raises
from capsa.platform import folders
from capsa.platform.durable_files import flush_drives, start_writeback, sync_entries, sync_to_drive
from capsa.platform.files import open_file
from capsa.platform.status import is_same_file, read_status


def contents(path: Path) -> dict[str, bytes]:
    return {one.name: one.read_bytes() for one in path.iterdir()}


def check_a_folder_is_made_once_and_removed_only_when_empty(place: Path) -> None:
    with closing(folders.open_parent(place)) as folder:
        assert folders.is_empty(folder) and not folders.has_name("inner", folder=folder)
        folders.make_folder("inner", folder=folder)
        assert not folders.is_empty(folder) and folders.has_name("inner", folder=folder)
        with raises(FileExistsError):
            folders.make_folder("inner", folder=folder)
        with raises(IsADirectoryError, PermissionError):
            folders.remove("inner", folder=folder)
        (place / "inner" / "file").touch()
        with raises(OSError, number=errno.ENOTEMPTY):
            folders.remove("inner", folder=folder, is_folder=True)
        (place / "inner" / "file").unlink()
        folders.remove("inner", folder=folder, is_folder=True)
        assert folders.is_empty(folder)


def check_an_open_file_is_renamed_and_replaces_another_only_on_request(place: Path) -> None:
    with closing(folders.open_parent(place)) as folder:
        (place / "taken").write_bytes(b"old")
        folders.set_mode(str(place / "taken"), 0o400)
        with os.fdopen(open_file("part", os.O_RDWR | os.O_CREAT, folder=folder), "wb", buffering=0) as file:
            file.write(b"new")
            folders.set_mode(file.fileno(), 0o400)
            with raises(FileExistsError):
                folders.rename("part", "taken", folder=folder, replace=False)
            folders.rename("part", "日本", folder=folder, replace=False)
            assert sorted(folders.list_folder(folder)) == ["taken", "日本"]
            folders.rename("日本", "taken", folder=folder, replace=True)
        assert contents(place) == {"taken": b"new"}
        folders.remove("taken", folder=folder)
        with raises(FileNotFoundError):
            folders.remove("taken", folder=folder)


def check_a_hard_link_is_the_same_file_and_replaces_nothing(place: Path) -> None:
    with closing(folders.open_parent(place)) as folder:
        (place / "first").write_bytes(b"text")
        folders.make_hard_link("second", "first", folder=folder, first_folder=folder)
        assert is_same_file(read_status(place / "first"), read_status(place / "second"))
        (place / "third").touch()
        with raises(FileExistsError):
            folders.make_hard_link("third", "first", folder=folder, first_folder=folder)


def check_another_case_is_an_alias_where_it_leads_to_the_same_file(place: Path) -> None:
    with closing(folders.open_parent(place)) as folder:
        for name in ("Read me.txt", "123"):
            (place / name).touch()
            assert not folders.is_alias(name, folder=folder)
        assert not folders.has_name("READ ME.txt", folder=folder) or folders.is_alias("READ ME.txt", folder=folder)


def check_files_and_their_names_are_synced_together(place: Path) -> None:
    with closing(folders.open_parent(place)) as folder:
        assert folders.open_files_max() >= 64
        with (place / "file").open("wb", buffering=0) as file:
            file.write(b"text")
            start_writeback(file.fileno())
            sync_to_drive(file.fileno())
            sync_entries(folder)
            flush_drives([file.fileno(), folder])
        assert contents(place) == {"file": b"text"}
