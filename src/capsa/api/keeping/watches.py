"""What running `put --watch` commands tell `status`: each has a file in `watches/`, locked for as long as it runs."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec

from capsa.api.results import WatchedFolder
from capsa.stores.ownership import make_folder, open_or_create

WATCHES_FOLDER: Final = "watches"
_COMMANDS_MAX: Final = 256


@contextmanager
def announce_watch(root: Path, folders: Sequence[str]) -> Iterator[Callable[[str, str], None]]:
    """Show these folders in `status`; the function notes why one is stored slower. If the disk is full, it does not."""
    slower = dict.fromkeys(folders, "")
    descriptor: int | None = None

    def write() -> None:
        data = msgspec.json.encode([WatchedFolder(_shown(folder), reason) for folder, reason in slower.items()])
        if descriptor is not None:
            with suppress(OSError):
                os.ftruncate(descriptor, os.pwrite(descriptor, data, 0))

    def note(folder: str, reason: str) -> None:
        slower[folder] = reason
        write()

    with ExitStack() as held:
        with suppress(OSError):
            descriptor = _take_file(root / WATCHES_FOLDER, held)
        write()
        yield note


def _take_file(folder: Path, held: ExitStack) -> int | None:
    """Lock the first file that no command has, so that those of commands that ended are used again."""
    make_folder(folder)
    for number in range(_COMMANDS_MAX):
        descriptor = open_or_create(folder / f"{number}.json")
        held.callback(os.close, descriptor)
        with suppress(BlockingIOError):
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return descriptor
    return None


def _shown(folder: str) -> str:
    return os.fsencode(Path(folder).absolute()).decode("utf-8", "backslashreplace")


def watched_folders(root: Path) -> list[WatchedFolder]:
    """Return the folders that running commands watch."""
    folders: list[WatchedFolder] = []
    for path in sorted((root / WATCHES_FOLDER).glob("*.json")):
        with suppress(OSError, msgspec.MsgspecError, UnicodeDecodeError), path.open("rb") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                folders += msgspec.json.decode(file.read(), type=list[WatchedFolder])
    return folders
