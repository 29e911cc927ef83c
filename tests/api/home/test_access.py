"""A home with files that this user may not use is refused before any of them counts as lost."""

from __future__ import annotations

import errno
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from capsa.api.home.folder import DataDirectory, check_working_folders
from capsa.api.snapshots.notes import StateFiles, named_lock
from capsa.errors import DiskError, HomeError
from capsa.platform.privacy import user_name
from capsa.stores.ownership import make_folder
from tests.api.home.samples import NEW

NOBODY = 65534


@pytest.fixture
def home() -> Iterator[DataDirectory]:
    """The home of a user who is not root, which may do everything: root becomes one for as long."""
    user = os.geteuid()
    with tempfile.TemporaryDirectory(prefix="capsa-tests-") as folder:  # the folders of pytest let nobody else in
        if user == 0:
            os.chown(folder, NOBODY, NOBODY)
            os.seteuid(NOBODY)
        try:
            made = DataDirectory.create(Path(folder, "home"), NEW)
            make_folder(made.root / "store" / "segments")
            yield made
        finally:
            os.seteuid(user)


@pytest.mark.parametrize("name", ["lock", "state.db", "keys", "store", "store/segments", "store/segments/1"])
def test_a_file_that_may_not_be_used(home: DataDirectory, name: str) -> None:
    with home.locked():
        pass
    (home.root / name).touch()
    (home.root / name).chmod(0)
    with pytest.raises(HomeError, match=f"{user_name()} has no permission to use {name}"), home.locked():
        pytest.fail("the home was used")
    (home.root / name).chmod(0o700)
    with home.locked():
        pass


@pytest.mark.parametrize("name", ["home.json", "papers", "keys/device", "keys/network", "keys/owner.json", "."])
def test_a_file_that_may_not_be_read_is_not_called_damaged(home: DataDirectory, name: str) -> None:
    (home.root / name).chmod(0)
    try:
        with pytest.raises(HomeError, match="has no permission") as caught:
            for read in (
                lambda: DataDirectory.open(home.root),
                home.credentials,
                home.device,
                home.secret,
                home.keystore,
            ):
                read()
        assert "chmod" in caught.value.hint
    finally:
        (home.root / name).chmod(0o700)


def test_keys_that_can_only_be_read_are_enough(home: DataDirectory) -> None:
    for path in (home.root / "home.json", home.root / "papers", *(home.root / "keys").iterdir()):
        path.chmod(0o400)
    (home.root / "keys").chmod(0o500)
    try:
        with home.locked():
            home.device()
    finally:
        (home.root / "keys").chmod(0o700)


def test_other_things_in_its_folder_are_no_matter(home: DataDirectory) -> None:
    (home.root / "letters").mkdir(mode=0)
    with home.locked():
        pass


def test_a_user_without_a_name_is_called_by_number() -> None:
    assert user_name(3_999_999_999) == "3999999999"


@pytest.mark.parametrize("name", ["snapshots", "snapshots/lock"])
async def test_a_lock_that_may_not_be_used_is_explained_and_does_not_stop_the_node(home, name):
    async with named_lock(home.root):
        check_working_folders(home.root)
    (home.root / name).chmod(0)
    with pytest.raises(DiskError, match="no permission to use snapshots"):
        async with named_lock(home.root):
            pass
    with home.locked(), pytest.raises(HomeError, match=f"no permission to use {name} "):
        check_working_folders(home.root)


def test_a_note_does_not_create_a_data_directory_that_is_gone(tmp_path):
    StateFiles(tmp_path / "gone").write("note", b"text")
    assert not list(tmp_path.iterdir())


def test_a_data_directory_that_macos_protects_is_reported_with_the_setting(tmp_path, monkeypatch):
    monkeypatch.setattr("capsa.errors.sys", SimpleNamespace(platform="darwin", executable="python"))
    monkeypatch.setattr("capsa.api.home.folder.open_file", Mock(side_effect=OSError(errno.EPERM, "Not permitted")))
    with pytest.raises(HomeError, match="Full Disk Access"):
        DataDirectory.open(tmp_path)
