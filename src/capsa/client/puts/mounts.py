"""Tell where a file lies by names that last: of its file system, and of its path.

Device numbers may change with each start of a computer, and one stick may get the number of another.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.client.files.disk_paths import part_of

MOUNTS: Final = Path("/proc/self/mountinfo")
_VOLUMES: Final = Path("/dev/disk/by-uuid")
_OCTAL: Final = re.compile(r"\\([0-7]{3})")


class FolderPlace(Struct, frozen=True, gc=False):
    """A folder at home: the name of its file system, and its real path as keys spell it."""

    system: str
    path: str

    def text_of(self, part: str) -> str:
        """Return what stands for a file in the folder, or further below on the same file system."""
        return f"{self.system}\0{self.path}/{part}"


class Mounts:
    """The file systems in a folder: `top` is its own place, and others may be mounted below it."""

    def __init__(self, folder: str, mounted: Mapping[str, str] | None = None) -> None:
        """Look at what is `mounted`: the names of file systems by their mount points, by default as Linux tells it."""
        mounted = file_systems() if mounted is None else mounted
        self._folder = folder
        real = os.path.realpath(folder)
        self._start, self._real = len(folder.rstrip(os.sep)), real.rstrip(os.sep)
        self._tells = bool(mounted)
        above = [point for point in mounted if f"{self._real}/".startswith(f"{point.rstrip(os.sep)}/")]
        self._below = {point: name for point, name in mounted.items() if point.startswith(f"{self._real}/")}
        path = "".join(f"/{part_of(part)}" for part in Path(self._real).parts[1:])
        self.top = FolderPlace(mounted[max(above, key=len)] if above else _numbered(_device_of(real)), path)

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


def file_systems() -> dict[str, str]:
    """Return the names of all mounted file systems by their mount points; nothing where the system does not tell."""
    try:
        lines = MOUNTS.read_text("utf-8", "surrogateescape").splitlines()
    except OSError:  # no Linux, or one without /proc
        return {}
    return dict(_parsed(lines, _volumes()))


def _parsed(lines: Iterable[str], volumes: Mapping[int, str]) -> Iterator[tuple[str, str]]:
    """Parse proc_pid_mountinfo(5): `ID PARENT MAJOR:MINOR ROOT POINT OPTIONS … - TYPE SOURCE OPTIONS`."""
    for line in lines:
        head, _, tail = line.partition(" - ")
        root, point = head.split(" ")[3:5]
        kind, source = tail.split(" ")[:2]
        yield _unescaped(point), f"{kind} {volumes.get(_device(source), source)} {root}"


def _device(source: str) -> int:
    """Return the number of a disk that is mounted; 0 if it is none."""
    try:
        return Path(_unescaped(source)).stat().st_rdev if source.startswith("/dev/") else 0
    except OSError:
        return 0


def _device_of(folder: str) -> int:
    """Return the device number of a folder; 0 if it cannot be read, which the walk will tell."""
    try:
        return Path(folder).stat().st_dev
    except OSError:
        return 0


def _volumes() -> dict[int, str]:
    """Return the ids of the volumes on disks, by device number: another stick has another one."""
    try:
        return {link.stat().st_rdev: link.name for link in _VOLUMES.iterdir()}
    except OSError:  # as in a container
        return {}


def _numbered(device: int) -> str:
    return f"device {device}"


def _unescaped(text: str) -> str:
    """Return a path as it is: spaces and the like are written in octal."""
    return _OCTAL.sub(lambda found: chr(int(found[1], 8)), text) if "\\" in text else text
