"""What running `put --watch` commands tell `status`: each has a file in `watches/`, locked for as long as it runs."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, Protocol

import msgspec

from capsa.api.results import WatchedFolder
from capsa.stores.ownership import make_folder, open_or_create

WATCHES_FOLDER: Final = "watches"
_COMMANDS_MAX: Final = 256


class WatchNote(Protocol):
    """Notes of a folder why it is stored `slower`, or the `problem` that keeps it from being stored; empty: no more."""

    def __call__(self, folder: str, slower: str | None = None, *, problem: str | None = None) -> None: ...


@contextmanager
def announce_watch(root: Path, folders: Sequence[str]) -> Iterator[WatchNote]:
    """Show these folders in `status`, with what is noted of them. If the disk is full, it does not."""
    watched = {folder: WatchedFolder(_shown(Path(folder).absolute()), "") for folder in folders}
    descriptor: int | None = None

    def write() -> None:
        data = msgspec.json.encode(list(watched.values()))
        if descriptor is not None:
            with suppress(OSError):
                os.ftruncate(descriptor, os.pwrite(descriptor, data, 0))

    def note(folder: str, slower: str | None = None, *, problem: str | None = None) -> None:
        before = watched[folder]
        watched[folder] = WatchedFolder(
            before.folder,
            before.slower if slower is None else slower,
            before.problem if problem is None else _shown(problem).rstrip("."),
        )
        if watched[folder] != before:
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


def _shown(text: str | Path) -> str:
    return str(text).encode("utf-8", "surrogateescape").decode("utf-8", "backslashreplace")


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


def describe_unstored(watched: Sequence[WatchedFolder]) -> list[str]:
    """Return in words which of these folders are not being stored, and why."""
    return [f"{one.folder} is not being stored: {one.problem}" for one in watched if one.problem]
