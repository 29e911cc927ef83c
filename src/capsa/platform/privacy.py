"""Users, owners, and files that other users cannot read: by permission bits, or on Windows by access control lists.

Root, and on Windows the system and the administrators, can read private files too.
"""

from __future__ import annotations

import os
import stat
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final, TypeAlias

from capsa.platform.status import is_directory, is_regular_file
from capsa.shell import quote

if sys.platform == "win32":
    from capsa.platform.windows import privacy as windows

    User: TypeAlias = str
else:
    import pwd

    from capsa.platform.files import open_file, open_folder

    User: TypeAlias = int

USES_ACLS: Final = sys.platform == "win32"
"""Whether permissions are changed with icacls, rather than with chmod and chown."""
_BY_EFFECTIVE_USER: Final = os.access in os.supports_effective_ids


def current_user() -> User:
    """Return the user of this process: a number, or on Windows a security identifier such as `S-1-5-21-…`."""
    if sys.platform == "win32":
        return windows.current_user()
    else:
        return os.geteuid()


def is_root() -> bool:
    """Whether this process runs as root. Windows has no such user."""
    if sys.platform == "win32":
        return False
    else:
        return os.geteuid() == 0


def user_name(user: User | None = None) -> str:
    """Return the name of a user, by default that of this process; the number or identifier if there is no name."""
    user = current_user() if user is None else user
    if sys.platform == "win32":
        return windows.user_name(user)
    else:
        try:
            return pwd.getpwuid(user).pw_name
        except KeyError:
            return str(user)


def owner_of(path: Path) -> User:
    """Return the owner of a file or folder."""
    if sys.platform == "win32":
        return windows.owner_of(os.fspath(path))
    else:
        return path.stat().st_uid


def may_use(path: Path, *, write: bool = False) -> bool:
    """Whether a file or folder exists and this user may read it, and with `write` also change it."""
    if sys.platform == "win32":
        return windows.may_use(os.fspath(path), write=write)
    else:
        return os.access(path, os.R_OK | (os.W_OK if write else 0), effective_ids=_BY_EFFECTIVE_USER)


def is_private(path: Path) -> bool:
    """Whether users other than its owner have no permissions for a file or folder."""
    if sys.platform == "win32":
        return windows.is_private(os.fspath(path))
    else:
        return not path.stat().st_mode & 0o077


def is_readable_by_others(file: Path, *, trust_group: bool = False) -> bool:
    """Whether other users can read a regular file; false for anything else. Only POSIX files have a group to trust."""
    # On Windows, `st_mode` always claims that everybody can read the file.
    if sys.platform == "win32":
        return is_regular_file(file) and not is_private(file)
    else:
        mode = file.stat().st_mode
        return stat.S_ISREG(mode) and bool(mode & (stat.S_IROTH if trust_group else stat.S_IROTH | stat.S_IRGRP))


def is_reachable_by_others(path: Path) -> bool:
    """Whether all folders above a path let every user pass, so that only the path's own permissions protect it."""
    if sys.platform == "win32":
        # By default, Windows gives every user the right to bypass the permissions of the folders on the way.
        return True
    else:
        return all(folder.stat().st_mode & stat.S_IXOTH for folder in path.resolve().parents)


def how_to_make_private(file: Path) -> str:
    """Return the advice for a file that `is_readable_by_others`, in lower case and without a full stop."""
    if sys.platform == "win32":
        words = f"icacls {quote(str(file))} /inheritance:r /grant:r {quote(f'{user_name()}:F')}"
        return f"copy it into your user folder and delete the original, or run {words}"
    else:
        return "run chmod 600 on it"


def keeps_permissions(file: Path) -> bool:
    """Whether the file system of a file that `create_private_file` made stores permissions. FAT and exFAT do not."""
    if sys.platform == "win32":
        return windows.keeps_permissions(os.fspath(file))
    else:
        # The file was created as not executable, so if it is executable, the file system has ignored its mode.
        return not os.access(file, os.X_OK)


def make_private(path: Path) -> None:
    """Take all permissions for an existing file or folder from users other than its owner."""
    if sys.platform == "win32":
        windows.make_private(os.fspath(path))
    else:
        path.chmod(0o700 if is_directory(path) else 0o600)


def create_private_file(path: Path, flags: int = os.O_RDWR) -> int:
    """Create a file that is private from the start, and return its descriptor. Raises `FileExistsError`."""
    if sys.platform == "win32":
        return windows.create_private(os.fspath(path), flags, is_folder=False)
    else:
        return open_file(path, flags | os.O_CREAT | os.O_EXCL, 0o600)


def create_private_folder(path: Path) -> None:
    """Create a folder that is private from the start. Raises `FileExistsError`."""
    if sys.platform == "win32":
        os.close(windows.create_private(os.fspath(path), os.O_RDONLY, is_folder=True))
    else:
        path.mkdir(0o700)


def give_to_folder_owner(created: int | Path, folder: Path) -> None:
    """Let the owner of `folder` own an open file or a folder that root has just created in it, where that is possible.

    Does nothing for other users. On Windows, the owner of a private folder has access from the start instead.
    """
    if sys.platform != "win32" and is_root():
        if isinstance(created, Path):
            descriptor = open_folder(created, follow=False)
            try:
                give_to_folder_owner(descriptor, folder)
            finally:
                os.close(descriptor)
            return
        # Some file systems have no owners, and some containers are not allowed to change them.
        with suppress(OSError):
            owner = folder.stat()
            if owner.st_uid != 0:
                os.fchown(created, owner.st_uid, owner.st_gid)
