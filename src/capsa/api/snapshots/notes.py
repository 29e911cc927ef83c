"""The lock files and small state files in the data directory's `snapshots` folder."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3

from capsa.api.home.folder import access_error
from capsa.api.home.running_node import RETRY_SECONDS
from capsa.core.copies.reconciliation import WEEK_SECONDS
from capsa.errors import DiskError, RefusedError, reason_of
from capsa.platform.durable_files import remove_file, replace_file
from capsa.platform.locks import file_locked, is_locked
from capsa.stores.checksums import fails_checksum, remove_checksum, write_checksum
from capsa.stores.ownership import make_folder, open_or_create, write_unsynced

_FOLDER: Final = "snapshots"
_RECONCILED: Final = "reconciled"
_LOCK_NOTE_SIZE_MAX: Final = 65536
_PACKS_LOCK: Final = "packs"
"""The lock that restores share while they read packs, and that a compaction holds alone while it rewrites them."""


class StateFiles:
    """Small named files in the data directory that cache state between commands.

    A missing or damaged file reads as empty. State whose loss the owner must learn of belongs in a `RecordKind`.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._folder = root / _FOLDER

    def read(self, name: str) -> bytes:
        path = self._folder / name
        try:
            with path.open("rb") as file:
                data = file.read()
                return b"" if fails_checksum(self._root, path, os.fstat(file.fileno()), data) else data
        except OSError:
            return b""

    def read_all[T](self, prefix: str, kind: type[T]) -> list[T]:
        """Decode all MessagePack state files whose names begin with a prefix, skipping damaged files."""
        found = []
        for path in sorted(self._folder.glob(f"{prefix}*")):
            with suppress(ValueError, msgspec.DecodeError):
                found += [] if path.suffix else [msgspec.msgpack.decode(self.read(path.name), type=kind)]
        return found

    def remove(self, name: str) -> None:
        remove_checksum(self._root, self._folder / name)
        with suppress(OSError):
            remove_file(self._folder / name)

    def write(self, name: str, data: bytes) -> None:
        """Write a state file without syncing it and ignoring disk errors."""
        new = self._folder / f"{name}.new"
        with suppress(OSError):
            make_folder(self._folder, parents=False)
            write_unsynced(new, data)
            remove_checksum(self._root, self._folder / name)
            replace_file(new, self._folder / name)
            write_checksum(self._root, self._folder / name, data)


def last_reconciled(root: Path) -> int | None:
    """Return the Unix time at which the claims (pins) were last reconciled with the files and snapshots, or None."""
    return int.from_bytes(StateFiles(root).read(_RECONCILED), "big") or None


def note_reconciled(root: Path, now: float) -> None:
    StateFiles(root).write(_RECONCILED, int(now).to_bytes(8, "big"))


def is_reconciliation_due(root: Path, now: float) -> bool:
    """Whether a week has passed since the claims (pins) were last reconciled, or the clock was set back by a week."""
    return abs(now - (last_reconciled(root) or 0)) >= WEEK_SECONDS


@asynccontextmanager
async def named_lock(root: Path, name: str = "lock", *, shared: bool = False, wait: bool = True) -> AsyncIterator[None]:
    """Hold a named inter-process lock in the data directory. The default lock guards changes to snapshots.

    Several commands can hold a shared lock at once. If `wait` is false, a busy lock raises `BlockingIOError`.
    """
    folder = root / _FOLDER
    try:
        make_folder(folder, parents=False)
        lock = open_or_create(folder / name)
    except PermissionError as error:
        refusal = access_error(root, [folder / name], error)
        raise DiskError(refusal.message, refusal.advice) from None
    except OSError as error:
        raise DiskError(
            f"{folder} cannot be written: {reason_of(error)}.", "Free some space, or look at the disk."
        ) from None
    with ExitStack() as held:
        held.callback(os.close, lock)
        while True:
            try:
                held.enter_context(file_locked(lock, shared=shared))
                break
            except BlockingIOError:
                if not wait:
                    raise
                await asyncio.sleep(RETRY_SECONDS)
        with suppress(OSError):
            # Clear the progress line that the lock's previous holder has left in the file.
            if os.fstat(lock).st_size:
                os.ftruncate(lock, 0)
        yield


@asynccontextmanager
async def postponing_compaction(root: Path) -> AsyncIterator[None]:
    """Wait for a running compaction, and let none begin: a restore reads files where they were when it was planned."""
    async with AsyncExitStack() as stack:
        with suppress(DiskError):  # a full or failing disk must not prevent a restore
            await stack.enter_async_context(named_lock(root, _PACKS_LOCK, shared=True))
        yield


@asynccontextmanager
async def compaction_lock(root: Path) -> AsyncIterator[None]:
    """Keep restores waiting while packs are rewritten. Raises `RefusedError` if a restore is already running."""
    async with AsyncExitStack() as stack:
        try:
            await stack.enter_async_context(named_lock(root, _PACKS_LOCK, wait=False))
        except BlockingIOError:
            raise RefusedError(
                "Nothing can be compacted while a restore is running.", "Try again afterwards."
            ) from None
        yield


def is_lock_held(root: Path, name: str) -> bool:
    """Whether a command has the lock of this name just now."""
    return is_locked(root / _FOLDER / name)


def note_in_lock(root: Path, name: str, note: bytes) -> None:
    """Write a line for other processes into a lock file that this command holds, ignoring disk errors.

    The line is valid only while the lock is held.
    """
    with suppress(OSError), (root / _FOLDER / name).open("r+b") as lock:
        lock.write(note + b"\n")


def read_lock_notes(root: Path) -> list[bytes]:
    """Return the progress reports that the running backups have written into their folders' lock files."""
    notes = []
    for path in (root / _FOLDER).glob("*.lock"):
        with suppress(OSError), path.open("rb") as lock:
            notes += [lock.readline(_LOCK_NOTE_SIZE_MAX)] if is_lock_held(root, path.name) else []
    return notes


def lock_of(stored_path: str) -> str:
    """Return the name of the lock that is held while a folder is backed up or restored."""
    return f"{blake3(stored_path.encode()).hexdigest()[:16]}.lock"
