"""Volumes that share a physical disk are recognised, against fakes of sysfs, the mount table and diskutil."""

from __future__ import annotations

import plistlib
import subprocess
from types import SimpleNamespace

import pytest

from capsa.platform.machine import drives, physical_disks
from capsa.platform.machine.mounts import Mount

LOWER_DEVICES = {
    "sda": [],
    "sda/sda1": [],
    "sda/sda2": [],
    "sdb": [],
    "sdb/sdb1": [],
    "crypt": ["sda/sda2"],
    "lvm": ["crypt", "sda/sda1"],
    "raid": ["sda/sda1", "sdb/sdb1"],
}
"""The block devices, by their folders in sysfs, and the devices that each one is built from."""
APFS_STORES = {"disk3": "disk0s2", "disk5": "disk4s2"}


@pytest.fixture
def share_a_disk(tmp_path, monkeypatch):
    """Return a function that mounts two sources on a system, and says whether capsa sees one disk behind them."""

    def compare(system, first, second):
        monkeypatch.setattr(physical_disks, "sys", SimpleNamespace(platform=system))
        table = []
        for name, source in (("first", first), ("second", second)):
            (tmp_path / name).mkdir()
            table.append(Mount(None, "/", str(tmp_path.resolve() / name), "any", source))
        monkeypatch.setattr(drives, "read_mounts", lambda: table)
        return physical_disks.disk_of(tmp_path / "first") == physical_disks.disk_of(tmp_path / "second")

    return compare


@pytest.mark.safety
@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [
        ("sda1", "sda1", True),
        ("sda1", "sda2", True),
        ("crypt", "sda1", True),
        ("lvm", "sda", True),
        ("sda1", "sdb1", False),
        ("lvm", "sdb", False),
        ("raid", "sda2", False),
    ],
)
def test_subvolumes_and_encrypted_or_logical_volumes_of_one_disk_count_as_one_disk_on_linux(
    share_a_disk, tmp_path, monkeypatch, first, second, is_same
):
    by_name = tmp_path / "class" / "block"
    by_name.mkdir(parents=True)
    for name, lower_devices in LOWER_DEVICES.items():
        folder = tmp_path / "devices" / name
        (folder / "slaves").mkdir(parents=True)
        if "/" in name:
            (folder / "partition").touch()
        for index, lower in enumerate(lower_devices):
            (folder / "slaves" / str(index)).symlink_to(tmp_path / "devices" / lower)
        (by_name / folder.name).symlink_to(folder)
    monkeypatch.setattr(physical_disks, "_SYSFS", tmp_path)

    assert share_a_disk("linux", f"/dev/{first}", f"/dev/{second}") == is_same


def fake_diskutil(words, **options):
    disk = words[-1]
    stores = {"APFSPhysicalStores": [{"DeviceIdentifier": APFS_STORES[disk]}]} if disk in APFS_STORES else {}
    return SimpleNamespace(stdout=plistlib.dumps({"AllDisksAndPartitions": [{"DeviceIdentifier": disk, **stores}]}))


@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [
        ("/dev/disk3s1s1", "/dev/disk3s7", True),
        ("/dev/disk3s1s1", "/dev/disk0s3", True),
        ("/dev/disk4s1", "/dev/disk5s1", True),
        ("/dev/disk3s1s1", "/dev/disk5s1", False),
        ("/dev/disk1s1", "/dev/disk11s1", False),
    ],
)
def test_volumes_and_containers_of_one_disk_count_as_one_disk_on_macos(
    share_a_disk, monkeypatch, first, second, is_same
):
    monkeypatch.setattr(subprocess, "run", fake_diskutil)
    assert share_a_disk("darwin", first, second) == is_same


def test_volumes_of_one_container_count_as_one_disk_if_diskutil_hangs(share_a_disk, tmp_path, monkeypatch):
    def hang(words, timeout, **options):
        raise subprocess.TimeoutExpired(words, timeout)

    monkeypatch.setattr(subprocess, "run", hang)
    assert share_a_disk("darwin", "/dev/disk3s1s1", "/dev/disk3s7")
    assert physical_disks.disk_of(tmp_path / "first") == "disk3"
