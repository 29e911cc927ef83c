"""Recognise when an editor saves a document through temporary files, so that the document keeps its history.

Most programs write a temporary file (the draft), rename or delete the document, and move the draft into its place. Some
rename the document first.
"""

from __future__ import annotations

import re
from collections.abc import Hashable
from typing import Final

from capsa.core.files.names import SEPARATOR

FRESH_SECONDS: Final = 60
"""The maximum time between the steps with which an editor saves a document through a temporary file."""
_REMEMBERED_MAX: Final = 256
_DRAFT: Final = re.compile(
    r"""
      \.(tmp|temp)([.-][\w.-]+)?$ | \.(new|part)$  # Word, LibreOffice, KeePass, and most others
    | /(?=[0-9]*[A-F])(?-i:[0-9A-F]{8})$           # Excel
    | \.sb-[0-9a-f]{8}-\w+(/[^/]+)?$               # programs of macOS, which make a folder for it
    | /\.goutputstream-\w+$ | ___jb_tmp___$        # GNOME, JetBrains
    | \.(tacitpart|filepart|partial)$              # FolderSync, WinSCP, rclone
    """,
    re.IGNORECASE | re.VERBOSE,
)
_ASIDE: Final = re.compile(r"(~|\.(bak|old|orig|wbk)|___jb_old___)$", re.IGNORECASE)


def is_fresh(stored: float, now: float) -> bool:
    """Whether something was stored within the last minute; a clock may have been put back a little."""
    return abs(now - stored) <= FRESH_SECONDS


class SafeSaves:
    """Remembers recently written and deleted files, to recognise saves that go through a temporary file."""

    def __init__(self) -> None:
        self._written: dict[str, tuple[float, str]] = {}
        self._deleted: dict[str, tuple[float, frozenset[Hashable]]] = {}

    def note_written(self, path: str, program: str, now: float) -> None:
        """Note that a program stored a file."""
        _remember(self._written, path, (now, program))

    def note_gone(self, path: str) -> None:
        """Note that a file was moved or deleted."""
        self._written.pop(path, None)

    def note_deleted(self, path: str, versions: frozenset[Hashable], now: float) -> None:
        """Remember a deleted file's versions, so that it keeps its history if an editor replaces it right away."""
        _remember(self._deleted, path, (now, versions))

    def writer_of(self, path: str) -> str | None:
        """Return the program that stored a file, if that is remembered."""
        return self._written[path][1] if path in self._written else None

    def take_deleted(self, path: str, now: float) -> frozenset[Hashable]:
        """Return and forget the versions just deleted from a path, so that the replacing file can inherit them."""
        deleted, versions = self._deleted.pop(path, (now, frozenset()))
        return versions if is_fresh(deleted, now) else frozenset()

    def makes_way(self, path: str, target: str | None, now: float) -> bool:
        """Whether a file is being renamed or deleted only because an editor is about to save a new version of it.

        `target` is the new path, or None for a deletion.
        """
        if _is_temporary(path):
            return False
        if target is not None:
            return _is_temporary(target)
        return any(
            draft.startswith(path) and _DRAFT.match(draft, len(path)) and is_fresh(written, now)
            for draft, (written, _) in self._written.items()
        )


def _remember[T](last: dict[str, T], path: str, value: T) -> None:
    last.pop(path, None)
    last[path] = value
    if len(last) > _REMEMBERED_MAX:
        del last[next(iter(last))]


def is_draft(path: str) -> bool:
    """Whether a path looks like a temporary file that a program writes while it saves a document."""
    return bool(_DRAFT.search(SEPARATOR + path))


def _is_temporary(path: str) -> bool:
    return is_draft(path) or bool(_ASIDE.search(path))
