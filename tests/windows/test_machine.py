"""Connection, power requests and drives on Windows. The fakes write the structures that Microsoft documents."""

from __future__ import annotations

import asyncio
import ctypes
import msvcrt
import struct
from pathlib import Path

import platformdirs
import pytest

from capsa.api.desktop.local_folders import list_subfolders, typed_folder, usual_folders
from capsa.api.home.backup_settings import parse_folders
from capsa.api.home.places import abbreviated, explain_unsafe_path, local, portable
from capsa.api.home.target_places import SystemPlaces
from capsa.core.control.targets import TargetAddress
from capsa.errors import UsageError
from capsa.platform.machine.drives import is_drive_missing
from capsa.platform.machine.power import system_sensors
from capsa.platform.windows.machine import drives, power


def writing(data, result):
    return lambda buffer: (ctypes.memmove(buffer, data, len(data)), result)[1]


@pytest.mark.parametrize(
    ("cost", "is_roaming", "is_metered"), [(0, 0, False), (1, 0, False), (2, 0, True), (3, 0, True), (0, 1, True)]
)
def test_a_connection_with_a_limit_or_a_price_is_metered(monkeypatch, cost, is_roaming, is_metered):
    monkeypatch.setattr(
        power, "_GetNetworkConnectivityHint", writing(struct.pack("ii3B", 3, cost, 0, 0, is_roaming), 0)
    )
    assert asyncio.run(system_sensors().is_metered()) is is_metered


def test_a_power_request_lasts_as_long_as_its_context(monkeypatch):
    active = set()
    monkeypatch.setattr(power, "_PowerCreateRequest", lambda _: 0)  # Wine has no power requests
    monkeypatch.setattr(power, "_PowerSetRequest", lambda _, kind: active.add(kind) is None)
    monkeypatch.setattr(power, "_PowerClearRequest", lambda _, kind: active.remove(kind))
    with power.power_request("A test."):
        assert active == {1, 3}, "PowerRequestSystemRequired and PowerRequestExecutionRequired"
    assert not active


def test_a_target_is_searched_on_other_disks_but_not_on_shares_or_in_an_empty_reader(monkeypatch):
    types = {"C:\\": 3, "D:\\": 5, "E:\\": 2, "F:\\": 3, "G:\\": 2, "H:\\": 4}
    monkeypatch.setenv("SYSTEMDRIVE", "C:")
    monkeypatch.setattr(drives, "_GetLogicalDrives", lambda: 0b11111100)
    monkeypatch.setattr(drives, "_GetDriveTypeW", types.get)
    msvcrt.SetErrorMode(0)
    places = SystemPlaces()
    assert msvcrt.GetErrorMode() & msvcrt.SEM_FAILCRITICALERRORS

    def elsewhere(mount):
        with monkeypatch.context() as patch:
            patch.setattr("os.path.isdir", lambda root: root != "G:\\")
            return asyncio.run(places.elsewhere(TargetAddress(mount + b"backup", mount)))

    assert elsewhere(b"E:\\") == [TargetAddress(b"F:\\backup", b"F:\\")]
    assert elsewhere(b"C:\\") == elsewhere(b"\\\\nas\\share\\") == []
    assert is_drive_missing(ctypes.WinError(21))


@pytest.mark.parametrize("folder", ["D:\\Photos", "\\\\nas\\share\\Photos", str(Path.home() / "OneDrive" / "Photos")])
def test_a_scheduled_folder_is_stored_as_earlier_releases_demand(tmp_path, folder):
    [rule] = parse_folders([{"folder": abbreviated(folder), "exclude_file": ["D:\\excludes.txt"]}], tmp_path)
    assert (rule.folder, rule.key) == (folder, "Photos")
    assert portable(folder).startswith((b"/", b"~/"))
    assert local(portable(folder)) == Path(folder)


@pytest.mark.parametrize(
    ("recorded", "doubt"),
    [
        ("/srv/photos", "another operating system"),
        ("//localhost/share/Photos", "another computer"),
        ("~/AppData/Roaming/Microsoft", "programs or secrets"),
        ("~/Photos\\..\\AppData", "programs or secrets"),
        ("/C:/Windows/Tasks", "programs or secrets"),
    ],
)
def test_a_record_alone_chooses_no_doubtful_place(tmp_path, recorded, doubt):
    assert doubt in explain_unsafe_path(local(recorded), tmp_path)
    assert not explain_unsafe_path(local("~/Photos"), tmp_path)


def test_the_chooser_takes_drive_letters_and_leaves_out_hidden_folders(tmp_path):
    for typed in ('"D:\\My Photos"', "d:/My Photos/", "file:///D:/My%20Photos"):
        assert typed_folder(typed) == Path("D:\\My Photos")
    with pytest.raises(UsageError):
        typed_folder("/Photos")
    for name in ("AppData", "Photos"):
        (tmp_path / name).mkdir()
    ctypes.windll.kernel32.SetFileAttributesW(str(tmp_path / "AppData"), 2)
    assert list_subfolders(str(tmp_path)).folders == ("Photos",)
    root = list_subfolders(tmp_path.anchor)
    assert (root.above, root.separator, tmp_path.anchor in root.drives) == (None, "\\", False)


def test_the_suggested_folders_are_where_windows_has_redirected_them(tmp_path, monkeypatch):
    redirected = tmp_path / "OneDrive" / "Dokumente"
    redirected.mkdir(parents=True)
    assert platformdirs.user_documents_path().is_absolute()
    monkeypatch.setattr("platformdirs.windows.get_win_folder", lambda _: str(redirected))
    assert usual_folders() == [redirected]
