"""Absolute paths in the form in which computers of different systems exchange them.

That form begins with a slash on all systems, because capsa 0.3.0 rejects a whole stored schedule otherwise.
`D:\\Photos` is `/D:/Photos`, and `\\nas\\share\\Photos` is `//nas/share/Photos`.
"""

from __future__ import annotations

import os
import re
import stat
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path, PurePath, PureWindowsPath
from typing import Final

if sys.platform == "win32":
    from capsa.platform.windows.folders import listed_last_name

_ON_DRIVE: Final = re.compile(r"/[A-Za-z]:(/|\Z)")


def exchanged_path(path: PurePath) -> str:
    """Return an absolute path in the portable form that computers exchange, such as `/D:/Photos`."""
    text = path.as_posix()
    return f"/{text}" if path.drive.endswith(":") else text


def typed_path(text: str) -> str:
    """Convert a portable path with a drive letter back to Windows notation. Any other text is returned as it is."""
    return str(PureWindowsPath(text[1:3], "/", text[4:])) if _ON_DRIVE.match(text) else text


def native_path(text: str) -> Path:
    """Convert a portable or user-typed path to a `Path` on this computer; see also `is_foreign`."""
    return Path(typed_path(text) if sys.platform == "win32" else text)


def is_foreign(path: Path) -> bool:
    """Whether a `native_path` is from another system: it has a drive letter or lacks one, and this system differs."""
    return not path.is_absolute() or bool(_ON_DRIVE.match(path.as_posix()))


def is_share(path: Path) -> bool:
    """Whether a path names another computer. Windows sends the user's credentials there when the path is looked up."""
    return path.drive.startswith("\\\\")


def is_full_path(text: str) -> bool:
    """Whether a typed text is an absolute path on this system, or begins with `~` for the user's home directory."""
    return native_path(text).is_absolute() or f"{text}/".replace(os.sep, "/").startswith("~/")


def in_disk_case(path: str) -> str:
    """Return a path that the user typed with its names in the case that they have on the disk.

    Windows finds `Documents` under `documents`, too. A link keeps its own name, and a relative path stays relative. On
    other systems, the path is returned as it is. Never pass a path from the network: see `is_share`.
    """
    if sys.platform == "win32":
        return in_listed_case(path, listed_last_name)
    else:
        return path


def in_listed_case(path: str, listed_name: Callable[[str], str]) -> str:
    """Return a path of Windows with a capital drive letter, and each name in the case that `listed_name` gives for it.

    That function gets the path up to the name. If it raises `OSError`, or returns another name, the typed one stays.
    """
    typed = PureWindowsPath(path)
    found = PureWindowsPath(typed.anchor.upper() if typed.drive[1:] == ":" else typed.anchor)
    for name in typed.parts[bool(typed.anchor) :]:
        listed = name
        with suppress(OSError):
            listed = listed_name(str(found / name))
        found /= listed if listed.casefold() == name.casefold() else name
    return path if str(found) == str(typed) else str(found)


def is_hidden(entry: os.DirEntry[str]) -> bool:
    """Whether a file manager hides an entry of a folder."""
    if sys.platform == "win32" and entry.stat(follow_symlinks=False).st_file_attributes & stat.FILE_ATTRIBUTE_HIDDEN:
        return True
    return entry.name.startswith(".")
