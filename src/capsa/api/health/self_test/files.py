"""Self-test checks for opening files and reading their status."""

from __future__ import annotations

import os
import stat
from pathlib import Path

from capsa.api.health.self_test.assertions import closing, raises
from capsa.platform.files import long_path, open_file, open_folder
from capsa.platform.status import is_same_file, read_status


def check_bytes_are_not_translated(place: Path) -> None:
    data = b"a\r\nb\n\x1ac"
    with closing(open_file(place / "file", os.O_WRONLY | os.O_CREAT)) as descriptor:
        os.write(descriptor, data)
    with closing(open_file(place / "file")) as descriptor:
        assert os.read(descriptor, 100) == data == (place / "file").read_bytes()


def check_files_and_folders_are_not_confused(place: Path) -> None:
    (place / "file").touch()
    with raises(NotADirectoryError):
        open_folder(place / "file")
    with raises(IsADirectoryError):
        open_file(place, os.O_RDWR)


def check_a_name_is_looked_up_in_the_open_folder(place: Path) -> None:
    (place / "inner").mkdir()
    (place / "inner" / "Grüße 日本").write_bytes(b"text")
    with closing(open_folder(place)) as outer, closing(open_folder("inner", folder=outer, follow=False)) as inner:
        assert read_status("Grüße 日本", folder=inner).st_size == 4
        assert is_same_file(read_status(".", folder=inner), read_status(place / "inner"))
        with closing(open_file("Grüße 日本", folder=inner)) as descriptor:
            assert os.read(descriptor, 100) == b"text"
        with raises(FileNotFoundError):
            read_status("Grüße 日本", folder=outer)


def check_an_open_file_can_be_renamed_and_keeps_its_identity(place: Path) -> None:
    (place / "other").touch()
    with closing(open_file(place / "old", os.O_RDWR | os.O_CREAT)) as descriptor:
        before = read_status(descriptor)
        (place / "old").rename(place / "new")
        assert is_same_file(before, read_status(place / "new"))
        assert not is_same_file(before, read_status(place / "other"))


def check_the_change_time_is_not_set_back_with_the_modification_time(place: Path) -> None:
    path = place / "file"
    path.touch()
    created_ns = read_status(path).st_ctime_ns
    os.utime(path, ns=(10**18, 10**18))
    found = read_status(path)
    assert found.st_mtime_ns == 10**18 < created_ns <= found.st_ctime_ns


def check_a_private_file_has_no_permissions_for_others(place: Path) -> None:
    os.close(open_file(place / "file", os.O_WRONLY | os.O_CREAT))
    assert read_status(place / "file").st_mode == stat.S_IFREG | 0o600


def check_python_reaches_any_depth_below_a_long_path(place: Path) -> None:
    deep = long_path(place).joinpath(*["x" * 100] * 4)
    deep.mkdir(parents=True)
    (deep / "file").write_bytes(b"text")
    assert read_status(deep / "file").st_size == 4
    assert is_same_file(read_status(long_path(place)), read_status(place))
