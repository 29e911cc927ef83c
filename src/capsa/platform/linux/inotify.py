"""Watch folders with inotify(7).

The available libraries are not used, because they give up at the first unreadable folder, follow links, and do not
report an overflow of the event queue.
"""

from __future__ import annotations

import sys

from capsa.platform.status import path_exists

assert sys.platform == "linux"

import ctypes
import os
import select
import struct
from collections.abc import Container
from pathlib import Path
from typing import Final

_MOUNTS: Final = Path("/proc/self/mountinfo")

# From inotify(7): DELETE_SELF, MOVE_SELF; MODIFY, ATTRIB, CLOSE_WRITE, MOVED_FROM, MOVED_TO, CREATE, DELETE.
_SELF: Final = 0x400 | 0x800
_EVENTS: Final = 0x2 | 0x4 | 0x8 | 0x40 | 0x80 | 0x100 | 0x200 | _SELF
_UNMOUNT: Final = 0x2000
_Q_OVERFLOW: Final = 0x4000
_IGNORED: Final = 0x8000
_ONLYDIR: Final = 0x1000000
_DONT_FOLLOW: Final = 0x2000000
_EXCL_UNLINK: Final = 0x4000000
_ISDIR: Final = 0x40000000
_EVENT: Final = struct.Struct("iIII")

_REMOTE: Final = frozenset(
    {"9p", "afs", "ceph", "cifs", "nfs", "nfs4", "smb3", "vboxsf", "virtiofs"}
    | {"fuse.glusterfs", "fuse.gvfsd-fuse", "fuse.rclone", "fuse.s3fs", "fuse.sshfs"}
)


class Inotify:
    """The Linux implementation of `capsa.platform.watches.FolderWatches`, which reports changes in folders."""

    def __init__(self, mounts: Path | None) -> None:
        self._libc, mounts = ctypes.CDLL(None, use_errno=True), mounts or _MOUNTS
        self._table = (mounts if path_exists(mounts) else Path(os.devnull)).open("rb", 0)
        try:
            self._descriptor = _checked(self._libc.inotify_init1(os.O_CLOEXEC | os.O_NONBLOCK))
        except OSError:
            self._table.close()
            raise
        self._waiter = select.poll()
        self._waiter.register(self._descriptor, select.POLLIN)
        self._waiter.register(self._table, select.POLLPRI)

    def close(self) -> None:
        os.close(self._descriptor)
        self._table.close()

    def add(self, path: str) -> int:
        mask = _EVENTS | _ONLYDIR | _DONT_FOLLOW | _EXCL_UNLINK
        return _checked(self._libc.inotify_add_watch(self._descriptor, os.fsencode(path), mask))

    def remove(self, watch: int) -> None:
        self._libc.inotify_rm_watch(self._descriptor, watch)

    def wait(self, seconds: float, decisive: Container[bytes]) -> tuple[bool, bool]:
        have_mounts_changed = self._table.fileno() in dict(self._waiter.poll(1000 * seconds))
        try:
            events = os.read(self._descriptor, 1 << 20)
        except BlockingIOError:
            return False, have_mounts_changed
        kinds = at = 0
        while at < len(events):
            _, mask, _, size = _EVENT.unpack_from(events, at)
            at += _EVENT.size + size
            kinds |= mask | _ISDIR * (events[at - size : at].rstrip(b"\0") in decisive)
        return bool(kinds & ~_IGNORED), have_mounts_changed or bool(kinds & (_ISDIR | _SELF | _UNMOUNT | _Q_OVERFLOW))

    def find_remote(self, devices: Container[int]) -> str:
        self._table.seek(0)
        for line in self._table.read().decode(errors="replace").split("\n"):  # See proc_pid_mountinfo(5).
            mount, _, system = line.partition(" - ")
            kind = system.partition(" ")[0]
            if kind in _REMOTE and os.makedev(*map(int, mount.split(" ")[2].split(":"))) in devices:
                return kind
        return ""


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result
