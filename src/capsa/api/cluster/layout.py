"""The files of a local cluster, and which of them may be deleted.

    capsa-cluster.json   the names of the nodes
    NAME/                a node's data directory, with the empty file `cluster-node` in it
    NAME.log             that node's log

Both `capsa-cluster.json` and `cluster-node` are created first and deleted last, so whatever an interrupted command
leaves behind can be told from the user's own files.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.api.cluster.processes import log_of
from capsa.api.home.folder import DataDirectory
from capsa.errors import HomeError, HomeInUseError, RefusedError, UsageError
from capsa.platform.files import open_file
from capsa.platform.locks import FOLDER_LOCK_FILE, file_locked
from capsa.platform.machine.app_data import usual_data_folder
from capsa.platform.status import is_directory, is_symbolic_link, path_exists
from capsa.stores.ownership import create_file, make_folder, open_or_create, write_file

NODES_DEFAULT: Final = 4
NODES_MAX: Final = 16
MANIFEST_FILE: Final = "capsa-cluster.json"
_MARK_FILE: Final = "cluster-node"
_LOCK_FILE: Final = "lock"
_FORMAT: Final = 1
_MANIFEST_SIZE_MAX: Final = 4096
_ANOTHER_FOLDER: Final = at_terminal("Choose another folder with --dir.")


class Manifest(Struct, frozen=True):
    """The description of a cluster of nodes on this computer, as stored in `capsa-cluster.json`."""

    format: int
    nodes: Annotated[
        tuple[Annotated[str, Meta(pattern=r"\A[a-z0-9]{1,16}\Z")], ...], Meta(min_length=1, max_length=NODES_MAX)
    ]
    """The names of the nodes, which are also those of their data directories."""
    owns_folder: bool
    """Whether the folder was created for the cluster, and is therefore deleted with it."""
    complete: bool = False
    """False while the data directories are being created or deleted."""


def default_folder() -> Path:
    """Return a folder in the system's place for data; `UsageError` for a user without a home directory."""
    with suppress(RuntimeError):
        if (folder := usual_data_folder("capsa-cluster")).is_absolute():
            return folder
    raise UsageError("This user has no home directory.", at_terminal("Choose a folder for the cluster with --dir."))


def numbered(nodes: int) -> tuple[str, ...]:
    """Return the names "1", "2", … of this many nodes; `UsageError` if the number is out of range."""
    if type(nodes) is not int or not 1 <= nodes <= NODES_MAX:
        raise UsageError(f"A local cluster cannot have {nodes!r} nodes.", f"Give a number from 1 to {NODES_MAX}.")
    return tuple(str(number) for number in range(1, nodes + 1))


def check_place(folder: Path) -> None:
    """Raise `RefusedError` if a folder is a file, a data directory, or inside a data directory."""
    if os.path.lexists(folder) and not is_directory(folder):
        raise RefusedError(f"{folder} is not a folder.", _ANOTHER_FOLDER)
    real = folder.resolve()
    for place in (real, *real.parents):
        if DataDirectory.exists(place) and is_directory(place / "keys"):
            raise RefusedError(f"A cluster cannot be inside the data directory {place}.", _ANOTHER_FOLDER)


def parse_manifest(data: bytes) -> Manifest | None:
    """Return the manifest in these bytes; None if it is damaged, or has another format."""
    try:
        manifest = msgspec.json.decode(data[:_MANIFEST_SIZE_MAX], type=Manifest)
    except ValueError, RecursionError:
        return None
    return manifest if manifest.format == _FORMAT and len(set(manifest.nodes)) == len(manifest.nodes) else None


def read_manifest(folder: Path) -> Manifest | None:
    """Return the manifest in a folder, or None without one; `HomeError` if it cannot be understood."""
    path = folder / MANIFEST_FILE
    try:
        with os.fdopen(open_file(path), "rb") as file:
            manifest = parse_manifest(file.read(_MANIFEST_SIZE_MAX))
    except FileNotFoundError, NotADirectoryError:
        return None
    if manifest is None:
        raise HomeError(
            f"{path} is damaged, or was written by a newer capsa.",
            at_terminal(
                "Update capsa, or stop each node with `capsa stop --home DIR` and delete the cluster's files by hand."
            ),
        )
    return manifest


def reserve(folder: Path, names: Sequence[str], *, owns_folder: bool) -> Manifest:
    """Create an incomplete cluster, with an empty folder for each node; `RefusedError` if a name is taken."""
    homes = [folder / name for name in names]
    for path in (*homes, *map(log_of, homes)):
        if os.path.lexists(path):
            raise RefusedError(f"{path} already exists, and does not belong to a cluster.", _ANOTHER_FOLDER)
    manifest = Manifest(_FORMAT, tuple(names), owns_folder)
    write_manifest(folder, manifest)
    for home in homes:
        make_folder(home)
        os.close(create_file(home / _MARK_FILE))
        os.close(create_file(log_of(home)))
    return manifest


def write_manifest(folder: Path, manifest: Manifest) -> None:
    """Replace the manifest atomically."""
    write_file(folder / MANIFEST_FILE, msgspec.json.encode(manifest))


def is_cluster_home(home: Path) -> bool:
    """Whether a folder is a data directory that was created for a local cluster, as its marker file shows.

    The user may have put something else in its place since.
    """
    return not is_symbolic_link(home) and path_exists(home / _MARK_FILE)


def open_home(home: Path) -> DataDirectory | None:
    """Return the data directory of a node; None if it was deleted, damaged or replaced."""
    try:
        return DataDirectory.open(home) if is_cluster_home(home) else None
    except HomeError:
        return None


def delete_nodes(folder: Path, manifest: Manifest) -> None:
    """Delete the data directories, the logs and the manifest; `HomeInUseError` if a program uses a data directory."""
    homes = [folder / name for name in manifest.nodes]
    own = [home for home in homes if is_cluster_home(home)]
    with ExitStack() as locks:
        # A node that is just starting waits for its lock, and then finds no keys.
        for home in own:
            _lock_home(home, locks)
        write_manifest(folder, replace(manifest, complete=False))
        for home in own:
            _empty(home, keep=(_MARK_FILE, _LOCK_FILE))  # Windows cannot delete an open file
    for home in own:
        _empty(home, keep=(_MARK_FILE,))
        (home / _MARK_FILE).unlink()
    for home in homes:
        # This fails if the folder is already gone, or if the user has put something else in its place.
        with suppress(OSError):
            home.rmdir()
        # If the user has replaced the folder, the log file may belong to the user too, so it is kept.
        if not os.path.lexists(home):
            log_of(home).unlink(missing_ok=True)
    (folder / MANIFEST_FILE).unlink()


def delete_if_empty(folder: Path) -> None:
    """Delete a cluster's folder, unless the user has put files into it."""
    with suppress(OSError):
        if [path.name for path in folder.iterdir()] == [FOLDER_LOCK_FILE]:
            (folder / FOLDER_LOCK_FILE).unlink()
        folder.rmdir()


def _lock_home(home: Path, locks: ExitStack) -> None:
    """Take the lock of a data directory, which may be too damaged to be opened."""
    descriptor = open_or_create(home / _LOCK_FILE)
    locks.callback(os.close, descriptor)
    try:
        locks.enter_context(file_locked(descriptor))
    except BlockingIOError:
        raise HomeInUseError(
            f"A program still uses {home}, so nothing was deleted.", "End that program, then try again."
        ) from None


def _empty(folder: Path, keep: Sequence[str]) -> None:
    for path in folder.iterdir():
        if path.name in keep:
            continue
        if is_directory(path) and not is_symbolic_link(path):
            shutil.rmtree(path)
        else:
            path.unlink()
