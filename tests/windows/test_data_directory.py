"""The place and the access control lists of a data directory on Windows."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from capsa.api.health.doctor.home_checks import look_at_disk, look_at_files
from capsa.api.home.folder import Credentials, DataDirectory, HomeContents, home_folder
from capsa.core.health.diagnosis.home import check_permissions
from capsa.core.keys import ENTROPY_SIZE
from capsa.errors import HomeError, HomeInUseError
from capsa.platform.privacy import make_private
from capsa.platform.windows import privacy
from capsa.stores.ownership import create_file
from tests.windows.access_lists import open_to_everyone

CONTENTS = HomeContents(
    bytes(32), bytes(32), bytes(ENTROPY_SIZE), bytes(range(ENTROPY_SIZE)), "pc", Credentials((), ())
)


def test_the_default_is_one_folder_in_the_local_application_data(monkeypatch):
    monkeypatch.delenv("CAPSA_HOME", raising=False)
    assert home_folder(None).parts[-2:] == ("Local", "capsa")


def test_an_existing_empty_folder_becomes_private(tmp_path):
    open_to_everyone(tmp_path)
    home = DataDirectory.create(tmp_path, CONTENTS)
    files = look_at_files(tmp_path)
    assert not (files.missing or files.unreadable or files.foreign or files.open_to_others)
    assert not look_at_disk(tmp_path).read_only
    with home.locked():
        assert home.is_held() and home.holder
        with pytest.raises(HomeInUseError, match=f"process {home.holder}"), home.locked():
            pass
    assert not home.is_held()


def test_the_keys_are_private_in_a_folder_that_has_to_stay_open(tmp_path):
    (tmp_path / "photo.jpg").touch()
    open_to_everyone(tmp_path)
    DataDirectory.create(tmp_path, CONTENTS)
    assert look_at_files(tmp_path).open_to_others == [str(tmp_path)]


def test_the_doctor_finds_a_key_that_everyone_can_read(tmp_path):
    DataDirectory.create(tmp_path, CONTENTS)
    open_to_everyone(tmp_path / "keys" / "device")
    finding = check_permissions(look_at_files(tmp_path))
    assert look_at_files(tmp_path).open_to_others == ["keys/device"] and "icacls" in finding.remedy
    make_private(tmp_path / "keys" / "device")
    assert not look_at_files(tmp_path).open_to_others


def test_a_path_that_leaves_no_room_for_the_names_inside_is_refused():
    with pytest.raises(HomeError, match="too long"):
        DataDirectory.create(Path("C:/", "x" * 170), CONTENTS)


@pytest.mark.parametrize("is_admitted", [True, False])
def test_a_file_in_a_folder_that_another_administrator_made_admits_the_user(tmp_path, monkeypatch, is_admitted):
    ann, other, administrators = "S-1-5-21-1-2-3-4711", "S-1-5-21-1-2-3-4712", "S-1-5-32-544"
    (folder := tmp_path / "snapshots").mkdir()
    security = {str(tmp_path): (ann, {ann}), str(folder): (administrators, {ann if is_admitted else other})}
    real, lists = privacy.parsed_security, []
    monkeypatch.setattr(privacy, "read_security", security.__getitem__)
    monkeypatch.setattr(privacy, "parsed_security", lambda text: lists.append(text) or real(text))
    os.close(create_file(folder / "lock"))
    assert (ann in lists[0]) == is_admitted and other not in lists[0]
