"""Write private output files outside the data directory, atomically and without overwriting anything."""

from __future__ import annotations

import os
from pathlib import Path

from capsa.advice import at_terminal
from capsa.errors import RefusedError, from_os_error
from capsa.platform.durable_files import remove_file, replace_file, sync_file, sync_folder
from capsa.platform.privacy import create_private_file
from capsa.platform.status import is_symbolic_link, path_exists


def check_new(path: Path) -> None:
    """Raise `RefusedError` if a path exists already, even as a broken symbolic link."""
    if path_exists(path) or is_symbolic_link(path):
        raise RefusedError(f"{path} already exists.", "Choose another name, or delete the file first.")


def write_new_file(path: Path, data: bytes) -> None:
    """Write a new file that only its owner may read, so that it survives power loss.

    It is there whole or not at all, and never replaces another, which is a `RefusedError`.
    """
    try:
        draft = path.parent / f".{path.name}.{os.urandom(4).hex()}"
        descriptor = create_private_file(draft)
        try:
            with os.fdopen(descriptor, "wb") as file:
                file.write(data)
                file.flush()
                sync_file(file.fileno())
            _link_without_replacing(draft, path)
        finally:
            remove_file(draft, missing_ok=True)
        sync_folder(path.parent)
    except FileExistsError:
        raise RefusedError(f"{path} already exists.", "Choose another name, or delete the file first.") from None
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be written", at_terminal("Choose another place with -o.")) from None


def _link_without_replacing(draft: Path, path: Path) -> None:
    try:
        # Unlike a rename, a hard link fails if another file has been created at the path meanwhile.
        os.link(draft, path)
    except FileExistsError:
        raise
    except OSError:
        # Some file systems, such as those of USB sticks, have no hard links.
        check_new(path)
        replace_file(draft, path)
