"""Mount points and drive letters. Paths are absolute, and encoded by `os.fsencode`."""

from __future__ import annotations

import errno
import os
import re
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.platform.machine.mounts import Mount, read_mounts, real_path

if sys.platform == "win32":
    from capsa.platform.windows.machine import drives as windows

_EXTERNAL: Final = (b"/media/", b"/run/media/", b"/mnt/", b"/Volumes/")
_HIDDEN_VOLUMES: Final = (b"/Volumes/.", b"/Volumes/com.apple.")
"""The beginnings of the paths at which macOS mounts volumes for itself, such as Time Machine's snapshots."""
_DRIVE_MISSING: Final = frozenset({21, 53, 55, 64, 67, 433, 1167, 1231, 1232})
"""The error codes with which Windows reports a missing drive or share.

They are ERROR_NOT_READY, BAD_NETPATH, DEV_NOT_EXIST, NETNAME_DELETED, BAD_NET_NAME, NO_SUCH_DEVICE,
DEVICE_NOT_CONNECTED, NETWORK_UNREACHABLE and HOST_UNREACHABLE.
"""
_WINDOWS_MEDIA_ERRORS: Final = frozenset({23, 27, 30, 483, 1117, 1392})
"""The error codes with which Windows may report a bad sector.

They are ERROR_CRC, SECTOR_NOT_FOUND, READ_FAULT, DEVICE_HARDWARE_ERROR, IO_DEVICE and FILE_CORRUPT.
"""
_MEDIA_ERRORS: Final = frozenset({"EIO", "ENODATA", "EILSEQ", "EBADMSG", "EUCLEAN", "EBADE"})
"""Errors of the device, and those by which file systems report a wrong checksum. Not every system has all of them."""
_FAT_NAMES: Final = frozenset({"vfat", "msdos", "FAT", "FAT32"})
"""What Linux, macOS and Windows call FAT32 and its predecessors."""
_IGNORED_MOUNTS: Final = re.compile(
    rb"(/proc|/sys|/dev|/snap|/run/(?!media/)|/var/lib/(docker|containers|snapd))(/|$|(?<=/))"
)
"""Mount points that are not searched for a target."""


def suppress_drive_dialogs() -> None:
    """Make a drive without a medium, such as an empty card reader, fail at once instead of asking for a disk."""
    if sys.platform == "win32":
        windows.suppress_dialogs()


def is_drive_missing(error: OSError) -> bool:
    """Whether Windows reports that a drive has no medium, or that a disk or a share is gone."""
    return getattr(error, "winerror", None) in _DRIVE_MISSING


def may_be_media_error(error: OSError) -> bool:
    """Whether a bad sector can cause this error of a read. A disk that was just unplugged can cause the same ones."""
    if (number := getattr(error, "winerror", None)) is not None:
        return number in _WINDOWS_MEDIA_ERRORS
    return errno.errorcode.get(error.errno or 0) in _MEDIA_ERRORS


def mount_points() -> list[bytes]:
    """Return where file systems are mounted, without asking any of them: a share may hang."""
    if sys.platform == "win32":
        return [os.fsencode(root) for root in windows.drives(windows.LOCAL | windows.REMOTE)]
    elif sys.platform == "darwin":
        # Links are skipped, because the system volume appears in /Volumes as a link to the root.
        with os.scandir(b"/Volumes") as entries:
            return [b"/", *(entry.path for entry in entries if not entry.is_symlink())]
    else:
        with suppress(OSError):
            rows = [line.split() for line in Path("/proc/self/mounts").read_bytes().splitlines()]
            # Automount points are skipped, because accessing one would trigger its mount.
            escaped = dict.fromkeys(row[1] for row in rows if row[2] != b"autofs")
            return [re.sub(rb"\\([0-7]{3})", lambda match: bytes([int(match[1], 8)]), mount) for mount in escaped]
        return [b"/"]


def mount_of(path: bytes) -> bytes:
    """Return the mount point of a path without links; on Windows, the root of its drive or share."""
    if sys.platform == "win32":
        return os.fsencode(Path(os.fsdecode(path)).anchor)
    else:
        around = (mount for mount in mount_points() if (path + b"/").startswith(mount.rstrip(b"/") + b"/"))
        return max(around, key=len, default=b"/")


def is_on_fat(folder: Path) -> bool:
    """Whether a folder is known to be on FAT32 or an older FAT. exFAT does not count, and a share hides its format."""
    if sys.platform == "win32":
        return windows.file_system_of(real_path(os.fspath(folder))) in _FAT_NAMES
    else:
        mount = find_mount(folder)
        return mount is not None and mount.kind in _FAT_NAMES


def find_mount(path: Path) -> Mount | None:
    """Return the entry of the mount table that holds a path; None on a system without such a table."""
    real = Path(real_path(os.fspath(path)))
    # A later mount at the same point hides the earlier one.
    around = {one.point: one for one in read_mounts() if real.is_relative_to(one.point)}
    return around[max(around, key=len)] if around else None


def other_mounts(mount: bytes) -> list[bytes]:
    """Return the other mount points at which the disk that was at `mount` may be now; none for the system's disk."""
    if sys.platform == "win32":
        is_fixed = mount.startswith(b"\\\\") or os.fsdecode(mount).upper() == windows.system_drive()
        return [] if is_fixed else [root for root in map(os.fsencode, windows.other_disks()) if root != mount]
    elif mount == b"/":
        return []
    else:
        return [one for one in mount_points() if one not in (b"/", mount) and not _IGNORED_MOUNTS.match(one)]


def external_disks() -> list[str]:
    """Return the mount points that a desktop would show as further disks. No share is opened: it may hang."""
    if sys.platform == "win32":
        return sorted([*windows.other_disks(), *network_drives()])
    else:
        shown = (mount for mount in mount_points() if not mount.startswith(_HIDDEN_VOLUMES))
        return sorted(os.fsdecode(mount) for mount in shown if mount.startswith(_EXTERNAL))


def network_drives() -> list[str]:
    """Return the drive letters that stand for shares. Only Windows has any."""
    if sys.platform == "win32":
        return windows.drives(windows.REMOTE)
    else:
        return []


def drive_roots() -> list[str]:
    """Return the folders that have no parent, other than shares without a drive letter."""
    if sys.platform == "win32":
        return sorted([windows.system_drive(), *external_disks()])
    else:
        return ["/"]
