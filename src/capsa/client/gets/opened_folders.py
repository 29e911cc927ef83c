"""Temporarily make the user's read-only or inaccessible folders writable during a restore, as rsync does."""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from capsa.platform.status import read_status


class OpenedFolders:
    """Temporarily makes read-only folders writable during a restore, and remembers their modes to put them back."""

    def __init__(self) -> None:
        self._modes: dict[str, int] = {}

    def open(self, path: str, needed: int = os.R_OK | os.W_OK | os.X_OK) -> None:
        """Give the user full permissions on their own folder if it lacks the `needed` access; remember its mode."""
        with suppress(OSError):
            if not os.access(path, needed) and stat.S_ISDIR(mode := read_status(path, follow=False).st_mode):
                Path(path).chmod(stat.S_IMODE(mode) | stat.S_IRWXU)
                self._modes.setdefault(path, stat.S_IMODE(mode))

    def open_all(self, paths: Iterable[str]) -> None:
        """Temporarily give the user full permissions on several folders, the outermost first."""
        for path in sorted(paths):
            self.open(path)

    def close(self, keep_open: Callable[[str], bool] = lambda path: False) -> None:
        """Give the folders their modes back, the innermost first, and forget them all."""
        modes, self._modes = self._modes, {}
        for path in sorted(modes, reverse=True):
            # The folder may have been deleted meanwhile.
            with suppress(OSError):
                if not keep_open(path):
                    Path(path).chmod(modes[path])
