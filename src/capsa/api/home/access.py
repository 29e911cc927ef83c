"""Check that this user can read and write a home: a command run as root, or a copied disk, leaves files of others."""

from __future__ import annotations

import os
import pwd
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from capsa.core.health.diagnosis.home import no_access
from capsa.errors import HomeError

_READ: Final = ("home.json", "papers", "keys")
"""What is only read once it is made: careful people take the permission to write it away."""
_WRITTEN: Final = ("lock", "control.sock", "state.db", "state.db-wal", "state.db-shm", "store")
"""Beside them in the home's folder, other things may lie."""
_BY_EFFECTIVE_USER: Final = os.access in os.supports_effective_ids


def user_name(number: int | None = None) -> str:
    """Return the name of a user, by default that of this process; the number if there is no name."""
    number = os.geteuid() if number is None else number
    try:
        return pwd.getpwuid(number).pw_name
    except KeyError:
        return str(number)


def check_access(root: Path) -> None:
    """Raise `HomeError` if this user may not use all files of the home in `root`, before any of them counts as lost."""
    read_only = os.statvfs(root).f_flag & os.ST_RDONLY
    to_write = os.R_OK if read_only else os.R_OK | os.W_OK
    if barred := [*_barred(root, _READ, os.R_OK), *_barred(root, _WRITTEN, to_write)]:
        raise access_error(root, barred)


def access_error(root: Path, barred: Sequence[Path]) -> HomeError:
    """Return the error that says why this user may not use some files of a home."""
    owner, user = _owner(barred[0]), os.geteuid()
    return no_access(
        str(root),
        [str(path.relative_to(root)) for path in barred],
        owner=user_name(owner),
        user=user_name(user),
        others_home=user not in (_owner(root), _owner(root.parent)),
    )


def _may(path: Path, wanted: int) -> bool:
    return os.access(path, wanted, effective_ids=_BY_EFFECTIVE_USER)


def _barred(root: Path, names: Sequence[str], wanted: int) -> list[Path]:
    """Return those of these files, and of the files in these folders, that this user may not use so."""
    return [path for name in names for path in _with_content(root / name) if not _may(path, wanted) and path.exists()]


def _with_content(path: Path) -> Iterator[Path]:
    yield path
    for folder, folders, files in os.walk(path):
        yield from (Path(folder, each) for each in (*folders, *files))


def _owner(path: Path) -> int:
    """Return the user who owns a file; if it cannot be seen, the owner of the folder that hides it."""
    while True:
        try:
            return path.stat().st_uid
        except OSError:
            path = path.parent
