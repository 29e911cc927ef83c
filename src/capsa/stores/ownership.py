"""Create files and folders so that they belong to the owner of their parent folder, even when root creates them.

That user could not use them otherwise. Every folder and file of a data directory is created here, which
`tests/test_architecture.py` checks. The ownership of existing files is never changed. All functions are synchronous.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from capsa.platform.durable_files import remove_file, replace_file, retry_while_held, sync_file, sync_folder
from capsa.platform.files import open_file
from capsa.platform.privacy import create_private_file, create_private_folder, give_to_folder_owner
from capsa.platform.status import is_directory, path_exists


def create_file(path: Path, flags: int = os.O_RDWR) -> int:
    """Create a file that only the owner of its folder may use, and return its descriptor.

    May raise `FileExistsError`.
    """
    descriptor = retry_while_held(lambda: create_private_file(path, flags))
    give_to_folder_owner(descriptor, path.parent)
    return descriptor


def open_or_create(path: Path, flags: int = os.O_RDWR) -> int:
    """Open a file and return its descriptor. A missing file is created, private to the owner of its folder."""
    try:
        return create_file(path, flags)
    except FileExistsError:
        return retry_while_held(lambda: open_file(path, flags | os.O_CREAT))


def write_file(path: Path, data: bytes) -> None:
    """Atomically and durably write a file that only the owner of its folder may use.

    After a crash, the file has either its old or its new content. A killed process may leave `PATH.new` behind.
    """
    draft = path.with_name(f"{path.name}.new")
    try:
        with os.fdopen(open_or_create(draft, os.O_WRONLY | os.O_TRUNC), "wb") as file:
            file.write(data)
            file.flush()
            sync_file(file.fileno())
        replace_file(draft, path)
    except OSError:
        with suppress(OSError):
            remove_file(draft)
        raise
    sync_folder(path.parent)


def write_unsynced(path: Path, data: bytes) -> None:
    """Write a file that only the owner of its folder may use. A crash may leave the file incomplete."""
    with os.fdopen(open_or_create(path, os.O_WRONLY | os.O_TRUNC), "wb") as file:
        file.write(data)


def make_folder(path: Path, *, private: bool = True, parents: bool = True) -> None:
    """Make a folder unless it exists. With `parents`, missing folders above it are made with the usual permissions."""
    if parents and path.parent != path and not path_exists(path.parent):
        make_folder(path.parent, private=False)
    if is_directory(path):
        return
    try:
        (create_private_folder if private else Path.mkdir)(path)
    except FileExistsError:
        if not is_directory(path):
            raise
        return
    give_to_folder_owner(path, path.parent)
