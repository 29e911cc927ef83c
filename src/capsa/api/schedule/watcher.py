"""The child process that watches folders, and reports their changes on stdout until stdin is closed.

It is a separate process because a hung disk blocks it. Each line is JSON with the folder's index, the event (`began`,
`changed` or `alive`), and the reason why changes may go unnoticed, if there is one. Empty lines are heartbeats.
"""

from __future__ import annotations

import json
import os
import sys
import threading
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, TypeAlias

import msgspec

from capsa.api.backup.sources import sources_of
from capsa.api.home.places import local
from capsa.client.files.disk_paths import status_of
from capsa.client.scan.exclude_files import ExcludeFiles
from capsa.client.scan.jobs import Stored
from capsa.client.scan.walk import walk
from capsa.core.backup.settings import BackupSettings
from capsa.core.files.gitignore import IGNORE_FILE
from capsa.platform.status import read_status
from capsa.platform.watches import HAS_FOLDER_WATCHES, LIMITS, FolderWatches, open_watches, watch_tree

Report: TypeAlias = tuple[str, str]
"""A watched folder's event (`began`, `changed` or `alive`), and any reason why changes may go unnoticed."""
Source: TypeAlias = Callable[[BackupSettings, Path, float], Generator[Report]]
"""A watching backend, which yields the events of a backup's folder.

It takes the backup job, the data directory to ignore, and the maximum number of seconds between reports.
"""

BEGAN: Final = "began"
CHANGED: Final = "changed"
ALIVE: Final = "alive"
ALIVE_S: Final = 60.0
"""The seconds between the heartbeats of the watcher process and of each folder's thread."""
RETRY_S_MAX: Final = 900.0
_TICK_S: Final = 10.0
_REST_FACTOR: Final = 10
"""The minimum pause after a walk of the folder tree, as a multiple of the walk's duration."""
_REASON_MAX: Final = 100
"""The maximum length of a report's error text, so that the line fits an atomic pipe write of 4,096 bytes."""


def watch_folder(source: Source, job: BackupSettings, root: Path, tick_s: float = _TICK_S) -> Generator[Report]:
    """Yield a folder's events forever. The watch restarts if it fails, or if the folder appears or is replaced."""
    folder, pause_s = job.folder, tick_s
    while True:
        began = time.monotonic()
        try:
            # An unreadable folder is not reported here, because the backup itself reports the reason.
            while (before := _identity(folder)) is None:
                yield ALIVE, ""
                time.sleep(tick_s)
            with closing(source(job, root, tick_s)) as reports:
                for report in reports:
                    yield report
                    if _identity(folder) != before:
                        break
            yield CHANGED, ""
        except Exception as error:  # noqa: BLE001 - after any failure, the watch is started again
            reason = LIMITS.get(getattr(error, "errno", 0)) or f"watching it failed ({error})"
            pause_s = tick_s if time.monotonic() - began > RETRY_S_MAX else pause_s
            until = time.monotonic() + pause_s
            yield ALIVE, reason
            while time.monotonic() < until:
                time.sleep(tick_s)
                yield ALIVE, reason
            pause_s = min(2 * pause_s, RETRY_S_MAX)


def _identity(folder: str) -> tuple[int, int] | None:
    """Return a folder's device and inode numbers, which reveal a replacement; None if it is missing or unreadable."""
    try:
        found = Path(folder).stat()
    except OSError:
        return None
    return (found.st_dev, found.st_ino) if os.access(f"{folder}/.", os.R_OK) else None


class _WatchedTree:
    """The inotify watches that detect changes in a backup's folder and its subfolders.

    No paths are kept: whenever folders are created, deleted or moved, the tree is walked again.
    """

    def __init__(self, system: FolderWatches) -> None:
        self._system = system
        self.decisive: set[bytes] = set()
        """The names of the files that decide which folders a backup enters."""
        self.watches: set[int] = set()
        self.devices: set[int] = set()

    def walk(self, job: BackupSettings, root: Path) -> Iterator[None]:
        """Watch the folders that a backup would enter now, and no others; yields as it goes.

        Raises `OSError` at a limit, and `CapsaError` if the backup could not begin.
        """
        before, self.watches, self.devices = self.watches, set(), set()
        sources, top = sources_of(root, job, ExcludeFiles()), os.path.realpath(job.folder)
        rules, scan_limits = sources.exclusions.of(job.folder), sources.scan_limits_of(Path(top))
        self.decisive = {
            os.fsencode(name) for tag in (IGNORE_FILE, *scan_limits.tags) for name in tag.partition(":")[0].split("/")
        }
        for found in walk(top, "", rules, scan_limits=scan_limits, on_enter=self._watch, only_folders=True):
            cause = found.error.__cause__ if isinstance(found, Stored) and found.error else None
            if isinstance(cause, OSError) and cause.errno in LIMITS:
                raise cause
            yield
        for watch in before - self.watches:
            self._system.remove(watch)

    def _watch(self, path: str) -> None:
        """Watch a folder before it is listed, so that no folder can appear in it unseen."""
        try:
            self.watches.add(self._system.add(path))
            self.devices.add(read_status(path, follow=False).st_dev)
        except OSError as error:
            # An unreadable subfolder needs no watch: the backup reports it, and cannot store its files anyway.
            if error.errno in LIMITS or not self.watches:
                raise


def inotify_reports(job: BackupSettings, root: Path, tick_s: float, mounts: Path | None = None) -> Generator[Report]:
    """Yield a folder's events using Linux's inotify.

    If an inotify limit is reached, all watches are released for other folders and programs, and `OSError` is raised.
    """
    with closing(open_watches(mounts)) as system:
        tree = _WatchedTree(system)
        is_stale, rest_until, slower, stamps = True, 0.0, "", _exclude_file_stamps(job)
        while True:
            if is_stale and (began := time.monotonic()) >= rest_until:
                before, told = tree.watches, began
                for _ in tree.walk(job, root):
                    if time.monotonic() - told > ALIVE_S:
                        told = time.monotonic()
                        yield ALIVE, slower
                is_stale, rest_until = False, began + (1 + _REST_FACTOR) * (time.monotonic() - began)
                remote = system.find_remote(tree.devices)
                slower = remote and f"{remote} does not report changes that other computers make"
                # A new folder counts as a change, because files may have been created in it before it was watched.
                if tree.watches != before:
                    yield CHANGED if before else BEGAN, slower
            wait_s = min(tick_s, max(0.0, rest_until - time.monotonic())) if is_stale else tick_s
            has_changed, have_folders_changed = system.wait(wait_s, tree.decisive)
            former, stamps = stamps, _exclude_file_stamps(job)
            is_stale |= have_folders_changed or stamps != former
            yield CHANGED if has_changed else ALIVE, slower
            if has_changed or have_folders_changed:
                # During this pause, the kernel merges the many events of a file that is being written.
                time.sleep(tick_s / 10)


def _exclude_file_stamps(job: BackupSettings) -> list[tuple[int, int] | None]:
    """Return values that change with a backup's exclude files, which may be outside the watched folder."""
    statuses = map(status_of, map(local, job.exclude_file))
    return [(found.st_ctime_ns, found.st_size) if found else None for found in statuses]


def library_reports(job: BackupSettings, root: Path, tick_s: float) -> Generator[Report]:
    """Yield a folder's events on macOS and Windows, which can watch a whole tree at once."""
    with closing(watch_tree(job.folder, str(root), tick_s)) as changes:
        next(changes)
        yield BEGAN, ""
        for has_changed in changes:
            yield CHANGED if has_changed else ALIVE, ""


def _write_reports(place: int, job: BackupSettings, root: Path) -> None:
    told, last = 0.0, None
    # A write fails once the parent has closed the pipe, which ends this thread.
    with suppress(OSError):
        for what, slower in watch_folder(inotify_reports if HAS_FOLDER_WATCHES else library_reports, job, root):
            if what != ALIVE or slower != last or time.monotonic() - told >= ALIVE_S:
                told, last = time.monotonic(), slower
                # Each line is written in a single call, so that the lines of several threads cannot interleave.
                os.write(1, f"{json.dumps([place, what, slower[:_REASON_MAX]])}\n".encode())


def _write_heartbeats() -> None:
    # A write fails once the parent has closed the pipe, which ends this thread.
    with suppress(OSError):
        while True:
            time.sleep(ALIVE_S)
            os.write(1, b"\n")


def main() -> None:
    """Read the folders from stdin, and watch each."""
    order = json.loads(sys.stdin.readline())
    for place, job in enumerate(msgspec.convert(order["rules"], list[BackupSettings])):
        threading.Thread(target=_write_reports, args=(place, job, Path(order["root"])), daemon=True).start()
    threading.Thread(target=_write_heartbeats, daemon=True).start()
    os.read(0, 1)


if __name__ == "__main__":
    main()
