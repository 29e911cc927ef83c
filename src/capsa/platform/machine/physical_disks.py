"""Find the physical disk behind a path, to notice a target that is on the same disk as the files."""

from __future__ import annotations

import os
import plistlib
import re
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.platform.machine.drives import find_mount
from capsa.platform.status import path_exists

if sys.platform == "win32":
    from capsa.platform.windows.machine import drives as windows

_SYSFS: Final = Path("/sys")
_MACOS_DISK: Final = re.compile(r"(?:/dev/)?(disk\d+)")
"""Matches the whole disk at the beginning of a volume's name, such as `disk3` in `/dev/disk3s1`."""
_DISKUTIL_SECONDS: Final = 5.0


def disk_of(path: Path) -> str:
    """Return a name that is the same for all paths on one disk, also in two of its volumes. Raises `OSError`.

    A volume that spans several disks, such as a RAID, counts as a disk of its own.
    """
    device = path.stat().st_dev
    if sys.platform == "win32":
        number = windows.disk_number(path.resolve().drive)
        disk = "" if number is None else f"disk {number}"
    elif sys.platform == "darwin":
        disk = _disk_on_macos(path)
    else:
        disk = _disk_on_linux(path, f"{os.major(device)}:{os.minor(device)}")
    return disk or f"file system {device}"


def _disk_on_linux(path: Path, device: str) -> str:
    """Follow a path's device, `MAJOR:MINOR`, through encryption, LVM and partitions; empty if it has no disk."""
    folder = _SYSFS / "dev" / "block" / device
    # The subvolumes of Btrfs, and file systems behind FUSE, have device numbers that belong to no block device.
    if not path_exists(folder) and (mount := find_mount(path)) and mount.source.startswith("/dev/"):
        folder = _SYSFS / "class" / "block" / Path(mount.source).resolve().name
    return " ".join(sorted(_disks_below(folder.resolve()))) if path_exists(folder) else ""


def _disks_below(device: Path) -> set[str]:
    """Return the names of the disks that a block device is built from, given its folder in sysfs."""
    if path_exists(device / "partition"):
        return _disks_below(device.parent)
    return {disk for lower in device.glob("slaves/*") for disk in _disks_below(lower.resolve())} or {device.name}


def _disk_on_macos(path: Path) -> str:
    """Follow a volume to its whole disk, and an APFS container to the disk that stores it; empty if it has no disk."""
    mount = find_mount(path)
    if mount is None or not (whole := _MACOS_DISK.match(mount.source)):
        return ""
    # Without an answer from diskutil, the volumes of one container are still known to share a disk.
    with suppress(OSError, subprocess.SubprocessError, ValueError, LookupError):
        words = ["/usr/sbin/diskutil", "list", "-plist", whole[1]]
        listing = subprocess.run(words, capture_output=True, timeout=_DISKUTIL_SECONDS, check=True).stdout
        [container] = plistlib.loads(listing)["AllDisksAndPartitions"]
        [store] = container["APFSPhysicalStores"]
        whole = _MACOS_DISK.match(store["DeviceIdentifier"]) or whole
    return whole[1]
