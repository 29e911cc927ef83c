"""A program: report on stdout which folders change, until stdin ends.

It is a process of its own because a disk that hangs blocks it. Each line is JSON: the place of a folder, what happened
(`began`, `changed` or `alive`), and why changes may go unnoticed there, if they may. Empty lines show that it runs.
"""

from __future__ import annotations

import ctypes
import errno
import json
import os
import select
import struct
import sys
import threading
import time
from collections.abc import Callable, Collection, Generator, Iterator
from contextlib import closing, suppress
from importlib import import_module
from pathlib import Path
from typing import Final, TypeAlias

import msgspec

from capsa.api.backup.sources import sources_of
from capsa.api.home.places import local
from capsa.client.files.disk_paths import status_of
from capsa.client.files.mount_table import MOUNTS
from capsa.client.scan.exclusions import IGNORE_FILE
from capsa.client.scan.jobs import Stored
from capsa.client.scan.walk import walk
from capsa.core.schedule import FolderRule

Report: TypeAlias = tuple[str, str]
"""What happened, and why changes may go unnoticed."""
Source: TypeAlias = Callable[[FolderRule, Path, float], Generator[Report, None, None]]
"""Reports on the folder of a backup, without the data directory, at least every so many seconds."""

BEGAN: Final = "began"
CHANGED: Final = "changed"
ALIVE: Final = "alive"
ALIVE_S: Final = 60.0
"""How often the process, and the thread of each folder, show that they do not hang."""
RETRY_S_MAX: Final = 900.0
_TICK_S: Final = 10.0
_REST_FACTOR: Final = 10
"""After a walk, there is none for so many times as long as it took."""
_REASON_MAX: Final = 100
"""Characters: escaped, they fit into the 4,096 bytes that a pipe takes in one piece."""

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
_LIMITS: Final = {
    errno.ENOSPC: "too many folders to watch; raise fs.inotify.max_user_watches",
    errno.EMFILE: "too many watchers or open files; raise fs.inotify.max_user_instances",
    errno.ENFILE: "the system has too many open files",
    errno.ENOMEM: "too little memory to watch it",
}


def watch_folder(
    source: Source, rule: FolderRule, root: Path, tick_s: float = _TICK_S
) -> Generator[Report, None, None]:
    """Report on the folder of a backup, for ever: also on one that comes later, or takes its place."""
    folder, pause_s = rule.folder, tick_s
    while True:
        began = time.monotonic()
        try:
            while (before := _identity(folder)) is None:  # a run says why it cannot be read
                yield ALIVE, ""
                time.sleep(tick_s)
            with closing(source(rule, root, tick_s)) as reports:
                for report in reports:
                    yield report
                    if _identity(folder) != before:
                        break
            yield CHANGED, ""
        except Exception as error:  # noqa: BLE001 - whatever it is, the folder is watched anew
            reason = _LIMITS.get(getattr(error, "errno", 0)) or f"watching it failed ({error})"
            pause_s = tick_s if time.monotonic() - began > RETRY_S_MAX else pause_s
            until = time.monotonic() + pause_s
            yield ALIVE, reason
            while time.monotonic() < until:
                time.sleep(tick_s)
                yield ALIVE, reason
            pause_s = min(2 * pause_s, RETRY_S_MAX)


def _identity(folder: str) -> tuple[int, int] | None:
    """Return what tells a folder from another one in its place; None if there is none that can be read."""
    try:
        found = Path(folder).stat()
    except OSError:
        return None
    return (found.st_dev, found.st_ino) if os.access(f"{folder}/.", os.R_OK) else None


class _Inotify:
    """The watches on one tree. It knows no paths: whenever folders come, go or move, the tree is walked again.

    Libraries give up at the first folder that cannot be read, follow links, and drop the news of a full queue.
    """

    def __init__(self) -> None:
        self._decisive: set[bytes] = set()
        """The names of the files that decide which folders a backup enters."""
        self._libc = ctypes.CDLL(None, use_errno=True)
        self.descriptor = _checked(self._libc.inotify_init1(os.O_CLOEXEC | os.O_NONBLOCK))
        self.watches: set[int] = set()
        self.devices: set[int] = set()

    def close(self) -> None:
        os.close(self.descriptor)

    def walk(self, rule: FolderRule, root: Path) -> Iterator[None]:
        """Watch the folders that a backup would enter now, and no others; yields as it goes.

        Raises `OSError` at a limit, and `CapsaError` if the backup could not begin.
        """
        before, self.watches, self.devices = self.watches, set(), set()
        sources, top = sources_of(root, rule), os.path.realpath(rule.folder)
        rules, borders = sources.exclusions.of(rule.folder), sources.borders_of(Path(top))
        self._decisive = {os.fsencode(tag.partition(":")[0]) for tag in (IGNORE_FILE, *borders.tags)}
        for found in walk(top, "", rules, borders=borders, on_enter=self._watch, only_folders=True):
            cause = found.error.__cause__ if isinstance(found, Stored) and found.error else None
            if isinstance(cause, OSError) and cause.errno in _LIMITS:
                raise cause
            yield
        for watch in before - self.watches:
            self._libc.inotify_rm_watch(self.descriptor, watch)

    def _watch(self, path: str) -> None:
        """Watch a folder before it is listed, so that no folder can appear in it unseen."""
        mask = _EVENTS | _ONLYDIR | _DONT_FOLLOW | _EXCL_UNLINK
        try:
            self.watches.add(_checked(self._libc.inotify_add_watch(self.descriptor, os.fsencode(path), mask)))
            self.devices.add(os.lstat(path).st_dev)
        except OSError as error:  # a run names what it cannot read, and nothing of that is to be stored
            if error.errno in _LIMITS or not self.watches:
                raise

    def read(self) -> int:
        """Return the kinds of the events that wait, as one mask. That of a decisive file counts as a folder's."""
        try:
            events = os.read(self.descriptor, 1 << 20)
        except BlockingIOError:
            return 0
        kinds = at = 0
        while at < len(events):
            _, mask, _, size = _EVENT.unpack_from(events, at)
            at += _EVENT.size + size
            kinds |= mask | _ISDIR * (events[at - size : at].rstrip(b"\0") in self._decisive)
        return kinds & ~_IGNORED


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def inotify_reports(
    rule: FolderRule, root: Path, tick_s: float, mounts: Path = MOUNTS
) -> Generator[Report, None, None]:
    """Report on a folder on Linux. At a limit, it frees its watches for other folders and programs, and raises."""
    with closing(_Inotify()) as inotify, (mounts if mounts.exists() else Path(os.devnull)).open("rb", 0) as table:
        waiter = select.poll()
        waiter.register(inotify.descriptor, select.POLLIN)
        waiter.register(table, select.POLLPRI)
        is_stale, rest_until, slower, stamps = True, 0.0, "", _exclude_file_stamps(rule)
        while True:
            if is_stale and (began := time.monotonic()) >= rest_until:
                before, told = inotify.watches, began
                for _ in inotify.walk(rule, root):
                    if time.monotonic() - told > ALIVE_S:
                        told = time.monotonic()
                        yield ALIVE, slower
                is_stale, rest_until = False, began + (1 + _REST_FACTOR) * (time.monotonic() - began)
                table.seek(0)
                slower = _tell_remote(table.read().decode(errors="replace"), inotify.devices)
                if inotify.watches != before:  # files may have come into a new folder before its watch
                    yield CHANGED if before else BEGAN, slower
            wait_s = min(tick_s, max(0.0, rest_until - time.monotonic())) if is_stale else tick_s
            ready = dict(waiter.poll(1000 * wait_s))
            kinds = inotify.read()
            former, stamps = stamps, _exclude_file_stamps(rule)
            is_stale |= table.fileno() in ready or stamps != former
            is_stale |= bool(kinds & (_ISDIR | _SELF | _UNMOUNT | _Q_OVERFLOW))
            yield CHANGED if kinds else ALIVE, slower
            if ready:
                time.sleep(tick_s / 10)  # the kernel merges the events of a file that is being written


def _exclude_file_stamps(rule: FolderRule) -> list[tuple[int, int] | None]:
    """Return values that change with a backup's exclude files, which may be outside the watched folder."""
    return [found and (found.st_ctime_ns, found.st_size) for found in map(status_of, map(local, rule.exclude_file))]


def _tell_remote(mounts: str, devices: Collection[int]) -> str:
    """Say if other computers can change one of these devices, by the lines of proc_pid_mountinfo(5)."""
    numbers = {f"{os.major(device)}:{os.minor(device)}" for device in devices}
    for line in mounts.split("\n"):
        mount, _, system = line.partition(" - ")
        if (kind := system.partition(" ")[0]) in _REMOTE and mount.split(" ")[2] in numbers:
            return f"{kind} does not report changes that other computers make"
    return ""


def library_reports(rule: FolderRule, root: Path, tick_s: float) -> Generator[Report, None, None]:
    """Report on a folder on other systems, such as macOS, which watches a tree as a whole."""
    folder, below, tick_ms = os.path.realpath(rule.folder), os.path.realpath(root) + os.sep, int(1000 * tick_s)
    make_events = import_module("watchfiles._rust_notify").RustNotify  # `watchfiles.watch` does not say when it begins
    with make_events([folder], False, False, 0, True, False) as events:
        yield BEGAN, ""
        while True:
            changes = events.watch(tick_ms // 5, tick_ms // 10, tick_ms, None)
            has_changed = isinstance(changes, set) and any(not path.startswith(below) for _, path in changes)
            yield CHANGED if has_changed else ALIVE, ""


def _write_reports(place: int, rule: FolderRule, root: Path) -> None:
    told, last = 0.0, None
    with suppress(BrokenPipeError):
        for what, slower in watch_folder(inotify_reports if sys.platform == "linux" else library_reports, rule, root):
            if what != ALIVE or slower != last or time.monotonic() - told >= ALIVE_S:
                told, last = time.monotonic(), slower
                os.write(1, f"{json.dumps([place, what, slower[:_REASON_MAX]])}\n".encode())  # several threads write


def main() -> None:
    """Read the folders from stdin, and watch each."""
    order = json.loads(sys.stdin.readline())
    for place, rule in enumerate(msgspec.convert(order["rules"], list[FolderRule])):
        threading.Thread(target=_write_reports, args=(place, rule, Path(order["root"])), daemon=True).start()
    while not select.select([0], [], [], ALIVE_S)[0]:
        os.write(1, b"\n")


if __name__ == "__main__":
    main()
