"""Decide where a stored file is restored on the disk, and whether a symbolic link may be created.

Paths and links may come from a malicious catalog. The checks here look only at names. `capsa.client.gets.target_tree`
makes sure that no parent folder is a link.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.core.files.names import SEPARATOR, Spellings, as_stored_path, spellings, usual
from capsa.errors import RefusedError, UsageError

UNFINISHED: Final = 0o1700
"""The mode of a folder that is being restored; the sticky bit distinguishes it from a private folder."""
PART_SUFFIX: Final = ".capsa-part"
"""The end of the name of a file that is being fetched; such names begin with a dot."""
UNFINISHED_MARK: Final = PART_SUFFIX
"""The name of the empty file that marks a folder as not fully restored on Windows. Elsewhere, a mode bit does."""

_HERE: Final = "."
_ABOVE: Final = ".."
_DRIVE: Final = re.compile(r"[A-Za-z]:[/\\]|//[^/]+/[^/]|\\\\[^\\]+\\")


class RestorePath(Struct, frozen=True):
    """The path at which a file is restored, relative to the destination: its parent folders and its name."""

    folders: tuple[str, ...]
    name: str
    inside: int
    """How many of the leading folders make up the restored folder itself, out of which no link may lead."""

    def __str__(self) -> str:
        return SEPARATOR.join((*self.folders, self.name))


class Selection(Struct, frozen=True):
    """The files that a user selects by one stored path: that path and everything below it.

    An empty path selects all.
    """

    path: str

    @classmethod
    def of(cls, text: str) -> Selection:
        """Parse a typed path with an optional trailing slash; `.` and `/` select everything. Raises `UsageError`."""
        return cls(usual(cls.spellings(text)))

    @staticmethod
    def spellings(text: str) -> Spellings:
        """Return the Unicode forms under which a typed file or folder path may be stored (see `names.spellings`)."""
        return spellings(text.removesuffix(SEPARATOR)) if as_stored_path(text) else ("",)

    @staticmethod
    def check_named(text: str) -> None:
        """Raise `UsageError` if a path is empty or only slashes, as from an unset variable.

        Only `.` means everything.
        """
        if text != _HERE and not as_stored_path(text).strip(SEPARATOR):
            raise UsageError("A path is empty.", at_terminal("Write . after -r for everything."))

    @property
    def prefix(self) -> str:
        """Return the prefix of all stored paths below the selected folder."""
        return self.path + SEPARATOR if self.path else ""

    def place(self, path: str) -> RestorePath:
        """Return where a selected file is restored: under the selected folder's name, at the same relative path.

        Raises `RefusedError` if a component cannot be a file name, or is reserved for partial downloads.
        """
        assert path == self.path or path.startswith(self.prefix)
        above = self.path.count(SEPARATOR)
        parts = tuple(path.split(SEPARATOR)[above:])
        for part in parts:
            check_part(part, path)
        return RestorePath(parts[:-1], parts[-1], int(bool(self.path) and path != self.path))


def check_part(part: str, path: str) -> None:
    """Raise `RefusedError` if a path component cannot be a file name, or is reserved for partial downloads."""
    if part in ("", _HERE, _ABOVE) or "\0" in part:
        raise RefusedError(f"{path} cannot be the path of a file.", at_terminal("Fetch it alone, with get and -o."))
    if part.startswith(".") and part.endswith(PART_SUFFIX):
        raise RefusedError(
            f"{path} has a name that capsa uses for unfinished files.", at_terminal("Fetch it alone, with get and -o.")
        )


def names_drive(target: str) -> bool:
    """Whether a symbolic link's target is an absolute path on Windows, on a drive or on a server."""
    return _DRIVE.match(target) is not None


def check_link(place: RestorePath, target: str, *, has_drives: bool = False) -> None:
    """Raise `RefusedError` unless a link at `place` leads to somewhere within the restored folder.

    Allows only relative targets that first go up, at most to the restored folder, and then only down: a `..` behind a
    name would depend on where that name leads. With `has_drives`, the link is for Windows, where backslashes and colons
    in any other target are escaped like those in names.
    """
    if target.startswith(SEPARATOR) or (has_drives and names_drive(target)):
        raise _leads_out(place, target)
    parts = [part for part in target.split(SEPARATOR) if part not in ("", _HERE)]
    up = next((index for index, part in enumerate(parts) if part != _ABOVE), len(parts))
    if up > len(place.folders) - place.inside or _ABOVE in parts[up:]:
        raise _leads_out(place, target)


def _leads_out(place: RestorePath, target: str) -> RefusedError:
    return RefusedError(
        f"{place} is a link to {target}, which may lead out of the restored folder.",
        at_terminal("If you trust it, restore it with 'get -r --all-links'."),
    )
