"""Identify the file systems in a folder that is being stored, and decide which of them are not entered.

File systems are identified by stable names, because device numbers may change at each boot, and one USB stick may get
the number of another.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import fields

from capsa.client.files.disk_paths import part_of, status_of
from capsa.platform.machine.mounts import OWN_KIND, devices_of, name_file_systems, real_path
from capsa.platform.status import Status, is_placeholder

FolderId: TypeAlias = tuple[int, int]
"""Device and inode number of a folder."""

_VIRTUAL_FILE_SYSTEMS: Final = frozenset(
    (
        *("binder", "binfmt_misc", "bpf", "cgroup", "cgroup2", "configfs", "cpuset", "debugfs", "devpts", "devtmpfs"),
        *("efivarfs", "fusectl", "mqueue", "nfsd", "nsfs", "proc", "pstore", "resctrl", "rpc_pipefs", "securityfs"),
        *("selinuxfs", "smackfs", "sysfs", "tracefs", "devfs"),
    )
)
"""File systems whose files the kernel generates as they are read: statfs(2), proc(5), sysfs(5)."""
_NOT_EXCLUDING: Final = ("homes", "made_up", "mounted", "device", "specials", "downloads")
"""The fields of `ScanLimits` that describe the computer or the kind of walk. All other fields are exclusions."""


class ScanLimits(Struct, frozen=True):
    """The settings, other than exclude patterns, that decide which folders and files a directory walk skips."""

    homes: Collection[FolderId] = frozenset()
    """The data directories of capsa, which are skipped because they grow while they are read."""
    made_up: Collection[int] = frozenset()
    """The device numbers of the kernel's virtual file systems, such as /proc, which are skipped."""
    mounted: Collection[int] = frozenset()
    """The device numbers of capsa's own mounts, which are skipped."""
    device: int | None = None
    """The device number of the only file system to enter; None enters all."""
    specials: bool = False
    """Whether FIFOs, sockets, devices, every `.capsaignore` and folders of any mode are stored, as in a backup."""
    tags: Sequence[str] = ()
    """The marker files that exclude the other contents of their folder, each as `PATH` or `PATH:FIRST BYTES`."""
    size_max: int | None = None
    """The size in bytes above which files are skipped; None for no limit."""
    downloads: bool = False
    """Whether cloud placeholders are read, which downloads them."""

    @property
    def exclusions(self) -> list[str]:
        """The names of the excluding fields that are set."""
        changed = (field.name for field in fields(self) if getattr(self, field.name) != field.default)
        return [name for name in changed if name not in _NOT_EXCLUDING]

    def without_exclusions(self) -> ScanLimits:
        """Return these limits with all excluding fields reset."""
        return ScanLimits(**{name: getattr(self, name) for name in _NOT_EXCLUDING})

    def reason_to_exclude(self, file: Status) -> str | None:
        """Return why an option excludes an entry that is not a folder, or None. The reason is `large` for its size."""
        if self.size_max is not None and stat.S_ISREG(file.st_mode) and file.st_size > self.size_max:
            return "large"
        return None

    def spares(self, status: Status) -> bool:
        """Whether a file or folder is a cloud placeholder that must not be opened, because that would download it."""
        return not self.downloads and is_placeholder(status)

    def reason(self, folder: Status) -> str | None:
        """Return why a folder is skipped, or None if it is entered.

        The reason is `home` for a data directory, `kernel` for a virtual file system, `stored` for a mount of capsa,
        and `mount` for another file system.
        """
        if (folder.st_dev, folder.st_ino) in self.homes:
            return "home"
        if folder.st_dev in self.made_up:
            return "kernel"
        if folder.st_dev in self.mounted:
            return "stored"
        return "mount" if self.device not in (None, folder.st_dev) else None

    def stores_as_empty(self, status: Status) -> bool:
        """Whether an entry is a mount point that a backup does not enter. A restored system needs it to start."""
        return self.specials and stat.S_ISDIR(status.st_mode) and self.reason(status) in ("mount", "kernel")


NO_SCAN_LIMITS: Final = ScanLimits()
CACHE_TAG: Final = "CACHEDIR.TAG:Signature: 8a477f597d28d172789f06886806bc55"
"""The name and first bytes of the file that marks a cache folder, by the Cache Directory Tagging Specification."""


def virtual_devices(folders: Sequence[str] = ()) -> frozenset[int]:
    """Return the device numbers of virtual file systems such as /proc, at least of those within the folders."""
    return devices_of(_VIRTUAL_FILE_SYSTEMS, folders)


def own_devices(folders: Sequence[str]) -> frozenset[int]:
    """Return the device numbers of capsa's mounts in the folders: a backup would read every snapshot in them."""
    return devices_of({OWN_KIND}, folders)


class FolderPlace(Struct, frozen=True, gc=False):
    """The location of a local folder: the name of its file system, and its real path, spelled like a stored path."""

    system: str
    path: str

    def text_of(self, part: str) -> str:
        """Return a string that identifies the location of a file below this folder, by file system and path."""
        return f"{self.system}\0{self.path}/{part}"


class Mounts:
    """The file system of a local folder, and the file systems that are mounted below it."""

    def __init__(self, folder: str) -> None:
        mounted = name_file_systems()
        self._folder = folder
        real = real_path(folder)
        self._start, self._real = len(folder.rstrip(os.sep)), real.rstrip(os.sep)
        self._tells = bool(mounted)
        above = [point for point in mounted if f"{self._real}/".startswith(f"{point.rstrip(os.sep)}/")]
        self._below = {point: name for point, name in mounted.items() if point.startswith(f"{self._real}/")}
        path = "".join(f"/{part_of(part)}" for part in Path(self._real).parts[1:])
        found = None if above else status_of(real)
        self.top = FolderPlace(mounted[max(above, key=len)] if above else _numbered(found.st_dev if found else 0), path)
        """The location of the folder itself: its file system and its real path."""

    @property
    def disks(self) -> dict[str, str]:
        """The names of the file systems that are mounted below the folder, by their relative paths."""
        start = len(self._real) + 1
        return {"/".join(map(part_of, Path(point[start:]).parts)): name for point, name in self._below.items()}

    def have_changed(self) -> bool:
        """Whether the folder's file system, or the mounts below it, have changed since this object was created."""
        now = Mounts(self._folder)
        return (now.top, now._below) != (self.top, self._below)

    def place(self, above: FolderPlace, part: str, path: str, device: int) -> FolderPlace:
        """Return a subfolder's location, from its parent's location and its stored name, path and device."""
        system = above.system
        if not self._tells:
            system = _numbered(device)
        elif self._below:
            system = self._below.get(f"{self._real}{path[self._start :]}", system)
        return FolderPlace(system, f"{above.path}/{part}")

    def place_below(self, names: Sequence[str]) -> FolderPlace:
        """Return the location (file system and path) of the subfolder with these relative path components."""
        place, path = self.top, self._folder.rstrip(os.sep)
        for name in names:
            path += os.sep + name
            found = None if self._tells else status_of(path)
            place = self.place(place, part_of(name), path, found.st_dev if found else 0)
        return place


class FileSystems:
    """Names the file systems of single files. The mount table is read once for each file system."""

    def __init__(self) -> None:
        self._names: dict[int, str] = {}

    def name_of(self, status: Status, path: Callable[[], str | Path]) -> str:
        """Return the name of the file system of a file with this status. `path` is called only if it is needed."""
        if status.st_dev not in self._names:
            # A link may lead to another file system.
            place = Path(path()).parent if stat.S_ISLNK(status.st_mode) else path()
            self._names[status.st_dev] = Mounts(str(place)).top.system
        return self._names[status.st_dev]


def kind_of(system: str) -> str:
    """Return the kind of a file system, such as `ext4`, from its name."""
    return system.partition(" ")[0]


def _numbered(device: int) -> str:
    return f"device {device}"
