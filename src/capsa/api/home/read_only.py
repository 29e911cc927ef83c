"""Open a data directory on a read-only disk, by copying its databases and reading its large files in place.

The node that reads it connects to no other nodes, because the directory's real node may be running on another machine
that can write to the disk.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.api.home.folder import DataDirectory
from capsa.errors import from_os_error
from capsa.platform.privacy import make_private
from capsa.platform.status import is_directory, is_symbolic_link, path_exists
from capsa.stores.bucket.base import FOLDER
from capsa.stores.disk import borrow
from capsa.stores.ownership import make_folder

_DATABASES: Final = ("state.db", "targets.db", "store/index.db", f"{FOLDER}/index.db", f"{FOLDER}/objects.db")
_DATABASE_SUFFIXES: Final = ("", "-wal")
"""The file name suffixes of an SQLite database and its write-ahead log."""
_LINKED_ENTRIES: Final = ("home.json", "papers", "capsa.toml", "names")


@contextmanager
def writable_copy(home: DataDirectory) -> Iterator[DataDirectory]:
    """Provide a temporary data directory with copies of the original's databases and links to its other files.

    Raises `CapsaError` if there is no disk space for the copies.
    """
    try:
        with tempfile.TemporaryDirectory(prefix="capsa-", ignore_cleanup_errors=True) as folder:
            root = Path(folder)
            make_private(root)
            borrow_files(home.root, root, FOLDER if path_exists(home.root / FOLDER) else "store", _DATABASES)
            for name in _LINKED_ENTRIES:
                _link_or_copy(home.root / name, root / name)
            yield replace(home, root=root, original=home.root)
    except OSError as error:
        raise from_os_error(
            error, f"The data directory {home.root} cannot be read without space for temporary files"
        ) from None


def _link_or_copy(source: Path, name: Path) -> None:
    """Link to a file or folder, or copy it where links cannot be made, as on Windows without a privilege."""
    if not path_exists(source):
        return
    with suppress(OSError):
        name.symlink_to(source)
    if is_symbolic_link(name):
        return
    if is_directory(source):
        shutil.copytree(source, name, copy_function=shutil.copyfile)
    else:
        shutil.copyfile(source, name)


def borrow_files(home: Path, copy: Path, store: str, databases: Sequence[str]) -> None:
    """Make a read-only data directory's block store usable from the empty, writable folder `copy`.

    The large segment files are linked, and the databases are copied. Raises `OSError`.
    """
    segments = f"{store}/segments"
    make_folder(copy / segments)
    for path in (home / segments).iterdir():
        borrow(path, copy / segments / path.name)
    for name in (f"{database}{added}" for database in databases for added in _DATABASE_SUFFIXES):
        if path_exists(home / name):
            shutil.copyfile(home / name, copy / name)
