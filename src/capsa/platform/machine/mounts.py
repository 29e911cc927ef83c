"""The table of mounted file systems, on Linux (proc_pid_mountinfo(5)) and on macOS (getfsstat(2))."""

from __future__ import annotations

import os
import re
import sys
import unicodedata
from collections.abc import Container, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.platform.folders import join_device
from capsa.platform.status import Status, read_status

MOUNTS: Final = Path("/proc/self/mountinfo")
OWN_KIND: Final = "fuse.capsa"
"""The file system type of a mount made by `capsa mount`."""
_OWN_SOURCES: Final = ("capsa", "fuse-t:/capsa")
"""The source names that identify capsa's mounts under macFUSE and FUSE-T, whose mounts all have the same type."""
_DATA_VOLUME: Final = "/System/Volumes/Data"
"""The folders of users have a second path below this one on macOS."""
_PATH_SIZE_MAX: Final = 1024
_VOLUMES: Final = Path("/dev/disk/by-uuid")
_WITHOUT_CHANGE_TIME: Final = ("vfat", "msdos", "exfat", "fuse.sshfs", "fuse.rclone", "fuse.gvfsd-fuse", "webdav")
"""The kinds of file systems that store no change time, and make up inode numbers whenever they are mounted."""
_PASSING_ON: Final = ("cifs", "smb3", "smbfs", "nfs", "nfs4", "9p", "virtiofs", "vboxsf")
"""The kinds of file systems, other than those of FUSE, that show the files of another, unknown file system."""
_COARSE_TICK_NS: Final = 10**7
"""The resolution of times on exFAT. Those of FAT, SFTP and WebDAV are multiples of it."""
_OCTAL: Final = re.compile(r"\\([0-7]{3})")


class Mount(Struct, frozen=True):
    """One entry of the system's mount table."""

    device: int | None
    """The device number; None on macOS, where only the file system itself reports it."""
    root: str
    """The folder of the file system that is mounted, escaped as in the mount table."""
    point: str
    kind: str
    source: str
    """The mounted device or share, escaped as in the mount table."""


def read_mounts() -> list[Mount]:
    """Return the mounts, the oldest first; none on Windows, or without /proc. None of them is asked: it may hang."""
    try:
        if sys.platform == "win32":
            return []
        elif sys.platform == "darwin":
            # Imported lazily, because few commands need it.
            import psutil

            return [
                Mount(None, "/", point, OWN_KIND if source in _OWN_SOURCES else kind, source)
                for source, point, kind, *_ in psutil.disk_partitions(all=True)
            ]
        else:
            return parse_mounts(MOUNTS.read_bytes())
    except OSError:
        return []


def devices_of(kinds: Container[str], folders: Sequence[str]) -> frozenset[int]:
    """Return the device numbers of the mounts whose file system type is in `kinds`.

    The mount table of macOS has no device numbers, so each mount needs a `stat` call there. Only the mounts inside
    `folders` are then included, which a walk through these folders would access anyway.
    """
    devices = set[int]()
    for mount in read_mounts():
        if mount.kind not in kinds:
            continue
        if mount.device is not None:
            devices.add(mount.device)
        elif _normalized(mount.point).startswith(tuple(_normalized(real_path(folder)) for folder in folders)):
            # This fails if the process behind the mount has ended. A scan then cannot enter the mount either.
            with suppress(OSError):
                devices.add(Path(mount.point).stat().st_dev)
    return frozenset(devices)


def lacks_extended_attributes(kind: str) -> bool:
    """Whether a kind of file system is known to have no extended attributes, however it answers a request for them.

    Some versions of rclone answer with `EIO` instead of `ENOTSUP`.
    """
    return kind in _WITHOUT_CHANGE_TIME


def lacks_change_time(kind: str, status: Status) -> bool:
    """Whether a file or folder has no change time, given the kind of its file system and its status.

    The kind tells nothing on Windows, on a network share or behind FUSE. There, such a file repeats its coarse
    modification time.
    """
    if kind in _WITHOUT_CHANGE_TIME:
        return True
    is_unknown = sys.platform == "win32" or kind in _PASSING_ON or ("fuse" in kind and kind != OWN_KIND)
    return is_unknown and status.st_ctime_ns == status.st_mtime_ns and not status.st_mtime_ns % _COARSE_TICK_NS


def may_lack_change_time(kind: str, status: Status) -> bool:
    """Whether a file or folder has no change time, provided that no other on its file system shows one.

    Many FUSE file systems repeat an exact modification time. On macOS, rclone and FUSE-T mount as NFS. Local disks are
    not included, because each file that was merely written has two equal times there too.
    """
    is_virtual = ("fuse" in kind and kind not in (OWN_KIND, "fuseblk")) or (sys.platform == "darwin" and kind == "nfs")
    return lacks_change_time(kind, status) or (is_virtual and status.st_ctime_ns == status.st_mtime_ns)


def _normalized(path: str) -> str:
    """Return the same text, with a final slash, for all spellings of a real path on macOS."""
    return unicodedata.normalize("NFC", f"{path.removeprefix(_DATA_VOLUME).rstrip('/')}/").casefold()


def real_path(folder: str) -> str:
    """Resolve the links in a folder's path. On macOS, also correct its case to match the mount table."""
    if sys.platform == "darwin":
        import fcntl

        with suppress(OSError):
            descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
            try:
                return os.fsdecode(fcntl.fcntl(descriptor, fcntl.F_GETPATH, bytes(_PATH_SIZE_MAX)).partition(b"\0")[0])
            finally:
                os.close(descriptor)
    return os.path.realpath(folder)


def name_file_systems() -> dict[str, str]:
    """Return a text that identifies each mounted file system (type, UUID or source, and root), by mount point.

    The result is empty on a system without a mount table.
    """
    volumes = _volumes()
    return {one.point: f"{one.kind} {volumes.get(_device(one.source), one.source)} {one.root}" for one in read_mounts()}


def _device(source: str) -> int:
    """Return the device number of a mount's source; 0 if the source is not a device."""
    try:
        return read_status(unescape(source)).st_rdev if source.startswith("/dev/") else 0
    except OSError, ValueError:
        return 0


def _volumes() -> dict[int, str]:
    """Return the UUID of each volume by its device number. The UUID tells apart disks that use the same device."""
    try:
        return {read_status(link).st_rdev: link.name for link in _VOLUMES.iterdir()}
    except OSError:
        # The folder does not exist in a container, or on systems other than Linux.
        return {}


def parse_mounts(table: bytes) -> list[Mount]:
    """Parse lines of the form `ID PARENT MAJOR:MINOR ROOT POINT OPTIONS … - TYPE SOURCE OPTIONS`."""
    mounts = []
    for line in filter(None, table.decode("utf-8", "surrogateescape").split("\n")):
        head, _, tail = line.partition(" - ")
        number, root, point = head.split(" ")[2:5]
        kind, source = tail.split(" ")[:2]
        mounts.append(Mount(join_device(*map(int, number.split(":"))), root, unescape(point), kind, source))
    return mounts


def unescape(text: str) -> str:
    """Decode the octal escapes with which the mount table writes spaces and similar characters in a path."""
    return _OCTAL.sub(lambda found: chr(int(found[1], 8)), text)
