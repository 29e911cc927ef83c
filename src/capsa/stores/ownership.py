"""Give files that root creates in another user's folder to that user, who could not use them otherwise.

Synchronous. Only what was just made here is given away, never what lay there before.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.stores.durable_files import sync_file, sync_folder

_PRIVATE: Final = 0o600


def create_file(path: Path, flags: int = os.O_RDWR) -> int:
    """Make a file that only the owner of its folder may use; its descriptor. `FileExistsError`."""
    descriptor = os.open(path, flags | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, _PRIVATE)
    _give(descriptor, path.parent)
    return descriptor


def open_or_create(path: Path, flags: int = os.O_RDWR) -> int:
    """As `create_file`; a file that is there already is opened as it is."""
    try:
        return create_file(path, flags)
    except FileExistsError:
        return os.open(path, flags | os.O_CREAT | os.O_CLOEXEC, _PRIVATE)


def write_file(path: Path, data: bytes) -> None:
    """Write a file that only the owner of its folder may use, so that it survives power loss.

    Whatever happens meanwhile, the old content or the new lies there, whole. A killed process may leave `PATH.new`.
    """
    draft = path.with_name(f"{path.name}.new")
    try:
        with os.fdopen(open_or_create(draft, os.O_WRONLY | os.O_TRUNC), "wb") as file:
            file.write(data)
            file.flush()
            sync_file(file.fileno())
        draft.replace(path)
    except OSError:
        with suppress(OSError):
            draft.unlink()
        raise
    sync_folder(path.parent)


def make_folder(path: Path, mode: int = 0o700) -> None:
    """Make a folder, and those above it with the usual permissions; a repeat does nothing."""
    if not path.parent.exists():
        make_folder(path.parent, 0o777)
    try:
        path.mkdir(mode)
    except FileExistsError:
        if not path.is_dir():
            raise
        return
    if os.geteuid() == 0:
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
        try:
            _give(descriptor, path.parent)
        finally:
            os.close(descriptor)


def _give(descriptor: int, folder: Path) -> None:
    if os.geteuid() != 0:
        return
    with suppress(OSError):  # some file systems know no owners, and some containers may not change them
        owner = folder.stat()
        if owner.st_uid != 0:
            os.fchown(descriptor, owner.st_uid, owner.st_gid)
