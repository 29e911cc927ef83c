"""Convert local folder paths to portable paths, and to the stored paths under which they are backed up.

The data directory records each stored folder under a hash of its local path, so that commands accept the local path
wherever they accept the stored path.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from blake3 import blake3

from capsa.client.files.disk_paths import decode_folder, part_of
from capsa.platform.machine.paths import (
    exchanged_path,
    in_disk_case,
    is_foreign,
    is_full_path,
    is_share,
    native_path,
    typed_path,
)

_NOTES: Final = "folders"


def users_home() -> Path:
    """Return the user's home directory; the root for a user who has none, as in many containers."""
    try:
        return Path.home()
    except RuntimeError:
        return Path("/")


def absolute(path: str | os.PathLike[str]) -> Path:
    """Return the absolute, normalised path, without resolving symbolic links."""
    return Path(os.path.abspath(path))  # noqa: PTH100


def normalize_typed_path(path: str | os.PathLike[str]) -> Path:
    """Make a path from the user absolute, and correct its letter case to match the disk."""
    return Path(in_disk_case(str(absolute(path))))


def without_links(path: Path) -> Path:
    """Resolve symbolic links. Unlike `Path.resolve`, this does not raise an error for a loop."""
    return Path(os.path.realpath(path))


def portable(path: str) -> bytes:
    """Encode a local path for use on other computers, with `~` for the user's home directory."""
    whole, home = absolute(path), users_home()
    return os.fsencode(exchanged_path("~" / whole.relative_to(home) if whole.is_relative_to(home) else whole))


def abbreviated(path: str) -> str:
    """Return an absolute path as it is written in `capsa.toml`, with `~` for the user's home directory."""
    return os.fsdecode(portable(path)) if absolute(path).is_relative_to(users_home()) else str(absolute(path))


def local(path: str | bytes) -> Path:
    """Convert a portable path to a path on this computer, expanding `~`."""
    text = path if isinstance(path, str) else decode_folder(path)
    return users_home() / text[1:].lstrip(f"/{os.sep}") if text.startswith("~") else native_path(text)


def is_typed_path(text: str) -> bool:
    """Whether an argument is written as an absolute path or as one that begins with `./`, `../` or `~/`."""
    return text.replace(os.sep, "/").startswith(("/", "./", "../")) or (text != "~" and is_full_path(text))


def explain_unsafe_path(target: Path, root: Path) -> str:
    """Explain why a folder path recorded by another computer is unsafe to use unless the user confirms it.

    Returns an empty string if the path is safe. `root` is the data directory.
    """
    # This import is deferred because every put of a folder loads this module.
    from capsa.core.backup.records import is_sensitive_path

    if is_foreign(target):
        return f"{typed_path(target.as_posix())} is a path of another operating system"
    if is_share(target):
        return f"{target} is on another computer, so capsa does not choose it automatically"
    path, home = without_links(target), without_links(users_home())
    if is_sensitive_path(*map(exchanged_path, (path, home, without_links(root)))):
        return f"{target} may contain programs or secrets, so capsa does not choose it automatically"
    if not path.is_relative_to(home) and not os.path.isdir(path.parent):
        return f"There is no folder {target.parent} here; its disk may not be mounted"
    return ""


def record_source_folder(root: Path, folder: str, stored_path: str) -> None:
    """Record in the data directory the stored path under which a local folder is stored.

    The record does not reveal the local path, and contains the stored path only if that differs from the folder's name.
    """
    # This import is deferred because most commands only read these records.
    from capsa.stores.ownership import make_folder, write_unsynced

    path = normalize_typed_path(folder)
    with suppress(OSError):
        make_folder(root / _NOTES, parents=False)
        write_unsynced(_note_of(root, path), b"" if stored_path == part_of(path.name) else stored_path.encode())


def find_source_folder(root: Path, path: str | os.PathLike[str]) -> tuple[Path, str] | None:
    """Return the innermost backed-up folder that contains a local path, and its stored path; None if there is none."""
    whole = absolute(path)
    for folder in (whole, *whole.parents):
        with suppress(OSError, UnicodeError):
            return folder, _note_of(root, folder).read_text(encoding="utf-8") or part_of(folder.name)
    return None


def stored_path_at(root: Path, text: str) -> str:
    """Translate a local path inside a backed-up folder to its stored path. Any other text is returned unchanged."""
    if not is_typed_path(text) or text.startswith("./") or not text.strip("/"):
        return text
    path = normalize_typed_path(local(text))
    if (found := find_source_folder(root, path)) is None:
        return text
    return "/".join([found[1], *map(part_of, path.relative_to(found[0]).parts)]) + "/" * text.endswith("/")


def _note_of(root: Path, folder: Path) -> Path:
    return root / _NOTES / blake3(os.fsencode(folder)).hexdigest()[:32]
