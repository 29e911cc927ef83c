"""Write a small file without a name until it is complete and durable, so that a crash leaves nothing behind.

Synchronous; it runs on a lane. Linux has such files (open(2), O_TMPFILE).
"""

from __future__ import annotations

import os
from functools import cache
from pathlib import Path
from typing import Final

from capsa.client.gets.durability import OpenTarget

_UNNAMED: Final = os.O_RDWR | os.O_CLOEXEC | getattr(os, "O_TMPFILE", 0)
_PRIVATE_MODE: Final = 0o600
_SAFE: Final = {"ext4", "xfs", "tmpfs"}
"""File systems on which bytes synced before the file has a name last. Btrfs may lose them, and ZFS is slow."""


class UnnamedFile(OpenTarget):
    """A new file for `target`, which it never replaces. It takes half the system calls of a `PartFile`."""

    def __init__(self, target: Path, folder: int) -> None:
        """Open a file in `folder`, a descriptor of the target's folder for which `may_be_unnamed` is true."""
        self._target = target
        try:
            self._descriptor = os.open(".", _UNNAMED, _PRIVATE_MODE, dir_fd=folder)
            self._folder = os.dup(folder)
        except OSError as error:
            self.close()
            raise self._failed(error) from error

    def take_name(self) -> None:
        try:
            os.link(f"/proc/self/fd/{self._descriptor}", self._target.name, dst_dir_fd=self._folder)
        except OSError as error:
            raise self._failed(error) from error


def may_be_unnamed(folder: int) -> bool:
    """Whether files in that folder, an open descriptor, may begin without a name."""
    return _is_safe(os.fstat(folder).st_dev)


@cache
def _is_safe(device: int) -> bool:
    """Look up the device's file system as in proc_pid_mountinfo(5); an unlisted device is not safe."""
    try:
        mounts = Path("/proc/self/mountinfo").read_text(errors="replace")
    except OSError:
        return False
    number = f"{os.major(device)}:{os.minor(device)}"
    for mount in mounts.splitlines():
        before, _, after = mount.partition(" - ")
        if before.split()[2] == number:
            return after.split()[0] in _SAFE
    return False
