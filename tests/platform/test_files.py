"""The contract of opening files and reading their status, on every operating system."""

from __future__ import annotations

import errno
import os
from contextlib import contextmanager

import pytest

from capsa.platform.durable_files import replace_file_in, sync_open_folder
from capsa.platform.files import open_file, open_folder, open_regular_file
from capsa.platform.machine.drives import may_be_media_error


@contextmanager
def closing(descriptor):
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@pytest.mark.parametrize("follow", [True, False])
def test_the_flags_create_truncate_and_append(tmp_path, follow):
    path = tmp_path / "file"
    with pytest.raises(FileNotFoundError):
        open_file(path, os.O_RDWR, follow=follow)
    for flags, expected in ((os.O_EXCL, b"ab"), (os.O_APPEND, b"abab"), (0, b"abab"), (os.O_TRUNC, b"ab")):
        with closing(open_file(path, os.O_WRONLY | os.O_CREAT | flags, follow=follow)) as descriptor:
            os.write(descriptor, b"ab")
            assert not os.get_inheritable(descriptor)
        assert path.read_bytes() == expected
    with pytest.raises(FileExistsError):
        open_file(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, follow=follow)


def test_only_a_regular_file_is_opened_as_one(tmp_path):
    (tmp_path / "file").write_bytes(b"ab")
    (tmp_path / "folder").mkdir()
    with closing(open_folder(tmp_path)) as folder:
        with closing(open_regular_file("file", folder=folder)) as descriptor:
            assert os.read(descriptor, 9) == b"ab"
        assert open_regular_file("folder", folder=folder) is None
        with pytest.raises(FileNotFoundError):
            open_regular_file("missing", folder=folder)


def test_a_file_replaces_another_in_an_open_folder(tmp_path):
    for name in ("old", "new"):
        (tmp_path / name).write_text(name)
    with closing(open_folder(tmp_path)) as folder:
        replace_file_in("old", "new", folder=folder, folder_path=tmp_path)
        sync_open_folder(folder)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {"new": "old"}


def test_only_errors_of_the_medium_may_be_media_errors():
    numbers = (errno.EIO, errno.EACCES, errno.ENOENT, errno.ETIMEDOUT, None)
    assert [number for number in numbers if may_be_media_error(OSError(number, ""))] == [errno.EIO]
