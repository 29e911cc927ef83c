"""List this computer's folders and disks for the web UI's folder picker."""

from __future__ import annotations

import os
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final
from urllib.parse import unquote

import platformdirs
from msgspec import Struct

from capsa.api.home.places import local, normalize_typed_path, users_home
from capsa.errors import UsageError, from_os_error
from capsa.platform.machine.drives import drive_roots, external_disks
from capsa.platform.machine.paths import is_full_path, is_hidden
from capsa.suppression import suppress_and_log

_SHOWN_MAX: Final = 2000
_SCANNED_MAX: Final = 200_000


class LocalFolder(Struct, frozen=True):
    """A local folder with its subfolders, for the web UI's folder picker."""

    path: str
    above: str | None
    """The path of the parent folder; None for a root."""
    folders: tuple[str, ...]
    """The names of the subfolders that are not hidden."""
    more: bool
    """Whether the list of subfolders is truncated."""
    separator: str = os.sep
    """The character between the names in a path."""
    drives: tuple[str, ...] = ()
    """The other drives, if this folder is the root of a drive on Windows."""


def typed_folder(text: str) -> Path:
    """Parse a folder path that the user typed or pasted. Quotes, `~` and `file://` URLs are accepted."""
    if not os.path.isdir(text):
        text = text.strip().strip("'\"“”")
    text = unquote(text.removeprefix("file://")) if text.startswith("file:///") else text
    if "\0" in text or not is_full_path(text):
        raise UsageError("This is not the full path of a folder.", f"Begin the path with {users_home().anchor} or ~/.")
    return normalize_typed_path(local(text))


def list_subfolders(text: str = "~") -> LocalFolder:
    """List the subfolders of a local folder. This blocks, and raises `CapsaError` if the folder cannot be read."""
    path, names = typed_folder(text), list[str]()
    try:
        with os.scandir(path) as entries:
            for entry in islice(entries, _SCANNED_MAX):
                # Names that are not valid UTF-8 are skipped, because they could not be written to `capsa.toml`.
                with suppress(OSError, UnicodeError):
                    if entry.name.encode() and not is_hidden(entry) and entry.is_dir(follow_symlinks=True):
                        names.append(entry.name)
            more = next(entries, None) is not None or len(names) > _SHOWN_MAX
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be opened") from None
    above = str(path.parent) if path.name else None
    drives = () if above else tuple(root for root in drive_roots() if Path(root) != path)
    return LocalFolder(str(path), above, tuple(sorted(names, key=str.casefold)[:_SHOWN_MAX]), more, drives=drives)


def mounted_disks() -> tuple[str, ...]:
    """Return the mount points in the folders where desktops put external disks. None is opened: a share may hang."""
    return tuple(filter(str.isprintable, external_disks()))


def usual_folders() -> list[Path]:
    """Return the user's folders for pictures and documents, by their names on this desktop, if they exist."""
    # The desktop's configuration of these folders (`user-dirs.dirs`) may be broken in any way.
    with suppress_and_log(Exception, reason="Without suggestions, the user can still choose any folder."):
        found = dict.fromkeys((platformdirs.user_pictures_path(), platformdirs.user_documents_path()))
        # If a standard folder was deleted, desktops report the user's home directory instead.
        return [path for path in found if path != users_home() and os.path.isdir(path)]
    return []
