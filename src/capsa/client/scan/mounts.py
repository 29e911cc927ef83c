"""The file systems in a folder that is put: which are not entered, and what each is called.

The names last: device numbers may change with each start of a computer, and one stick may get the number of another.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.client.files.disk_paths import part_of, status_of
from capsa.platform.machine.mounts import OWN_KIND, devices_of, name_file_systems, real_path
from capsa.platform.status import Status, is_placeholder

FolderId: TypeAlias = tuple[int, int]
"""Device and inode number of a folder."""

_MADE_UP: Final = frozenset(
    (
        *("binder", "binfmt_misc", "bpf", "cgroup", "cgroup2", "configfs", "cpuset", "debugfs", "devpts", "devtmpfs"),
        *("efivarfs", "fusectl", "mqueue", "nfsd", "nsfs", "proc", "pstore", "resctrl", "rpc_pipefs", "securityfs"),
        *("selinuxfs", "smackfs", "sysfs", "tracefs", "devfs"),
    )
)
"""File systems whose files the kernel generates as they are read: statfs(2), proc(5), sysfs(5)."""


class ScanLimits(Struct, frozen=True):
    """The folders of a tree that are not entered.

    `homes` grow while they are read. `made_up` are device numbers of the kernel's file systems, `mounted` those of
    capsa's own mounts; `device` is the only one that is entered, unless it is None. With `specials`, as in a backup,
    fifos, sockets, devices, each `.capsaignore` and folders of any mode are stored.
    """

    homes: Collection[FolderId] = frozenset()
    made_up: Collection[int] = frozenset()
    mounted: Collection[int] = frozenset()
    device: int | None = None
    specials: bool = False
    tags: Sequence[str] = ()
    """The marker files that exclude the other contents of their folder, each as `PATH` or `PATH:FIRST BYTES`."""
    size_max: int | None = None
    """Files with more bytes are skipped."""
    downloads: bool = False
    """Whether cloud placeholders are read, which downloads them."""

    def spares(self, status: Status) -> bool:
        """Whether a file or folder must not be opened, since that would download it."""
        return not self.downloads and is_placeholder(status)

    def reason(self, folder: Status) -> str | None:
        """Return why a folder is not entered: a `home`, the `kernel`'s, `stored` already, or a `mount`; else None."""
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


NO_BORDERS: Final = ScanLimits()
CACHE_TAG: Final = "CACHEDIR.TAG:Signature: 8a477f597d28d172789f06886806bc55"
"""By the Cache Directory Tagging Specification."""


def made_up_devices(folders: Sequence[str] = ()) -> frozenset[int]:
    """Return the device numbers of the file systems that the kernel makes up, at least of those in the folders."""
    return devices_of(_MADE_UP, folders)


def own_devices(folders: Sequence[str]) -> frozenset[int]:
    """Return the device numbers of capsa's mounts in the folders: a backup would read every snapshot in them."""
    return devices_of({OWN_KIND}, folders)


class FolderPlace(Struct, frozen=True, gc=False):
    """A folder at home: the name of its file system, and its real path as keys spell it."""

    system: str
    path: str

    def text_of(self, part: str) -> str:
        """Return what stands for a file in the folder, or further below on the same file system."""
        return f"{self.system}\0{self.path}/{part}"


class Mounts:
    """The file systems in a folder: `top` is its own place, and others may be mounted below it."""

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

    @property
    def disks(self) -> dict[str, str]:
        """Return the names of the file systems that are mounted below the folder, by their keys within it."""
        start = len(self._real) + 1
        return {"/".join(map(part_of, Path(point[start:]).parts)): name for point, name in self._below.items()}

    def have_changed(self) -> bool:
        """Whether the folder lies on another file system by now, or others are mounted in it."""
        now = Mounts(self._folder)
        return (now.top, now._below) != (self.top, self._below)

    def place(self, above: FolderPlace, part: str, path: str, device: int) -> FolderPlace:
        """Return the place of a folder in another one, given its part of the key, its path and its device number."""
        system = above.system
        if not self._tells:
            system = _numbered(device)
        elif self._below:
            system = self._below.get(f"{self._real}{path[self._start :]}", system)
        return FolderPlace(system, f"{above.path}/{part}")

    def place_below(self, names: Sequence[str]) -> FolderPlace:
        """Return the place of the folder that these names lead to from the top."""
        place, path = self.top, self._folder.rstrip(os.sep)
        for name in names:
            path += os.sep + name
            found = None if self._tells else status_of(path)
            place = self.place(place, part_of(name), path, found.st_dev if found else 0)
        return place


def _numbered(device: int) -> str:
    return f"device {device}"
