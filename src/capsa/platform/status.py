"""The status of a file: its existence, type, size, identity and times."""

from __future__ import annotations

import errno
import os
import stat
import sys
from typing import Final, TypeAlias

if sys.platform == "win32":
    from capsa.platform.windows import attributes
    from capsa.platform.windows import status as windows

    Status: TypeAlias = windows.WindowsStatus
else:
    Status: TypeAlias = os.stat_result

HAS_PLACEHOLDERS: Final = sys.platform in ("win32", "darwin")
"""Whether `is_placeholder`, `name_behind_stub` or `system_kind` can find anything. A scan on Linux need not ask."""
_SF_DATALESS: Final = 0x40000000
_STUB_SUFFIX: Final = ".icloud"
_OF_A_MACOS_VOLUME: Final = frozenset(
    {".DocumentRevisions-V100", ".fseventsd", ".Spotlight-V100", ".TemporaryItems", ".Trashes"}
)
"""The folders that macOS keeps for itself at the top of each volume, and that users usually may not list."""
_ABSENT: Final = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ELOOP})
_ABSENT_ON_WINDOWS: Final = frozenset({21, 123, 1921})
"""Windows' error codes for a drive without a medium, an invalid name, and a loop of links."""


def read_status(target: int | str | os.PathLike[str], *, follow: bool = True, folder: int | None = None) -> Status:
    """Return the status of an open file, of a path, or of a name in the open `folder`.

    Without `follow`, the status of a link is that of the link itself. A junction of Windows counts as a link.
    `st_ctime_ns` is the time of the last change, which programs cannot set back by accident.
    """
    if sys.platform == "win32":
        target = target if isinstance(target, int) else os.fspath(target)
        return windows.read_status(target, follow=follow, folder=folder)
    elif isinstance(target, int):
        return os.fstat(target)
    else:
        return os.stat(target, dir_fd=folder, follow_symlinks=follow)


def path_exists(path: str | os.PathLike[str]) -> bool:
    """Whether a path exists. Raises `OSError` if that is unknown, as on a failing disk or without permission.

    The methods of `Path` and the functions of `os.path` answer False after any error, so that a store which cannot be
    read would look empty. Call `os.path` only where an unreadable path may count as a missing one.
    """
    return _file_type(path) is not None


def is_directory(path: str | os.PathLike[str]) -> bool:
    """Whether a path leads to a folder. Raises `OSError` as `path_exists` does."""
    return _file_type(path) == stat.S_IFDIR


def is_regular_file(path: str | os.PathLike[str]) -> bool:
    """Whether a path leads to a regular file. Raises `OSError` as `path_exists` does."""
    return _file_type(path) == stat.S_IFREG


def is_symbolic_link(path: str | os.PathLike[str]) -> bool:
    """Whether a path is itself a symbolic link, which a junction is not. Raises `OSError` as `path_exists` does."""
    return _file_type(path, follow=False) == stat.S_IFLNK


def _file_type(path: str | os.PathLike[str], *, follow: bool = True) -> int | None:
    """Return the bits of a file's mode that give its type; None if there is no such file."""
    # `read_status` is not used, because it would take a junction of Windows for a symbolic link.
    try:
        return stat.S_IFMT(os.stat(path, follow_symlinks=follow).st_mode)  # noqa: PTH116 - the path may be a string
    except OSError as error:
        if error.errno in _ABSENT or getattr(error, "winerror", None) in _ABSENT_ON_WINDOWS:
            return None
        raise
    except ValueError:  # No file's name has a zero character, or one that cannot be encoded.
        return None


def is_same_file(one: Status, other: Status) -> bool:
    """Whether two statuses are those of the same file."""
    return (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino)


def is_placeholder(status: Status) -> bool:
    """Whether the content of a file, or the listing of a folder, is in the cloud, so that reading would download it."""
    if sys.platform == "win32":
        return attributes.is_placeholder(status.st_file_attributes)
    elif sys.platform == "darwin":
        return bool(status.st_flags & _SF_DATALESS)
    else:
        return False


def name_behind_stub(name: str, system: str = sys.platform) -> str | None:
    """Return `NAME` for `.NAME.icloud`, which macOS 13 and earlier leave in place of a file in iCloud; else None."""
    is_stub = system == "darwin" and name.startswith(".") and name.endswith(_STUB_SUFFIX)
    return real if is_stub and (real := name[1 : -len(_STUB_SUFFIX)]) not in ("", ".", "..") else None


def stub_of(name: str, system: str = sys.platform) -> str | None:
    """Return the name of the stub that would stand for a file or a bundle in iCloud; None on systems without stubs."""
    return f".{name}{_STUB_SUFFIX}" if system == "darwin" else None


def system_kind(name: str, status: Status) -> str | None:
    """Return what an entry is if it has a meaning only for this installation of Windows or macOS; else None.

    It is a `junction`, which includes a volume that is mounted in a folder, or a `system` file such as the page file.
    """
    if sys.platform == "win32":
        return attributes.system_kind(name, status.st_file_attributes, status.st_reparse_tag)
    elif sys.platform == "darwin":
        return "system" if name in _OF_A_MACOS_VOLUME and stat.S_ISDIR(status.st_mode) else None
    else:
        return None


def split_device(number: int) -> tuple[int, int]:
    """Return the major and the minor part of a device's number. Windows has no device files."""
    if sys.platform == "win32":
        return 0, number
    else:
        return os.major(number), os.minor(number)
