"""Recognise programs that save a document by way of other names, so that its history stays with its own.

Most write a draft, put the document aside or delete it, and move the draft into its place. Some put it aside first.
"""

from __future__ import annotations

import re
from typing import Final

from capsa.core.files.names import SEPARATOR, folders_of

FRESH_SECONDS: Final = 60
"""Within which the steps of one saving follow each other."""
_DRAFTS_MAX: Final = 256
_DRAFT: Final = re.compile(
    r"""
      \.(tmp|temp)([.-][\w.-]+)?$ | \.(new|part)$  # Word, LibreOffice, KeePass, and most others
    | /(?=[0-9]*[A-F])(?-i:[0-9A-F]{8})$           # Excel
    | \.sb-[0-9a-f]{8}-\w+(/[^/]+)?$               # programs of macOS, which make a folder for it
    | /\.goutputstream-\w+$ | ___jb_tmp___$        # GNOME, JetBrains
    """,
    re.IGNORECASE | re.VERBOSE,
)
_ASIDE: Final = re.compile(r"(~|\.(bak|old|orig|wbk)|___jb_old___)$", re.IGNORECASE)


def is_fresh(stored: float, now: float) -> bool:
    """Whether something was stored within the last minute; a clock may have been put back a little."""
    return abs(now - stored) <= FRESH_SECONDS


class Savings:
    """The drafts that were written lately, and are still there."""

    def __init__(self) -> None:
        self._drafts: dict[str, float] = {}

    def note_written(self, key: str, now: float) -> None:
        """Note that a file was stored."""
        if _DRAFT.search(SEPARATOR + key):
            self.note_gone(key)
            self._drafts[key] = now
            if len(self._drafts) > _DRAFTS_MAX:
                del self._drafts[next(iter(self._drafts))]

    def note_gone(self, key: str) -> None:
        """Note that a file was moved or deleted."""
        self._drafts.pop(key, None)

    def makes_way(self, key: str, target: str | None, now: float) -> bool:
        """Whether a file that is moved to `target`, or else deleted, is about to get a new version under its name."""
        if _is_temporary(key):
            return False
        folder = key.rpartition(SEPARATOR)[0]
        drafts = (draft for draft, stored in self._drafts.items() if is_fresh(stored, now))
        return (target is not None and _is_temporary(target)) or any(
            folder in ["", *folders_of(draft)][-2 if ".sb-" in draft else -1 :] for draft in drafts
        )


def _is_temporary(key: str) -> bool:
    return bool(_DRAFT.search(SEPARATOR + key) or _ASIDE.search(key))
