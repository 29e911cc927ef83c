"""Choose the programs that capsa starts, so that no code of the current folder is run in their place."""

from __future__ import annotations

import os
import shutil
import sys
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Final

_USUAL_FOLDERS: Final = (
    *("~/.local/bin", "~/bin", "~/go/bin", "~/.nix-profile/bin"),
    *("/usr/local/bin", "/opt/homebrew/bin", "/home/linuxbrew/.linuxbrew/bin", "/snap/bin"),
)
"""Folders that a login shell often has in its `PATH`, while a service or a cron job does not."""


def python_command(module: str, *arguments: str, python: str | None = None) -> list[str]:
    """Return the command line that runs a module of capsa, by default with this process's Python.

    Without `-P`, Python would run a file such as `random.py` of the current folder in place of its own module.
    """
    return [python or sys.executable, "-P", "-m", module, *arguments]


def find_program(name: str) -> str | None:
    """Return the path of a program in the absolute folders of `PATH`, or else in `_USUAL_FOLDERS`; None if missing.

    Windows itself would also search the current folder, and run batch files, whose arguments cmd.exe interprets.
    """
    if sys.platform == "win32":
        name = f"{name.removesuffix('.exe')}.exe"
    usual_folders = filter(_is_trusted, map(os.path.expanduser, _USUAL_FOLDERS))
    paths = (Path(folder, name) for folder in chain(os.get_exec_path(), usual_folders))
    return next((str(path) for path in paths if path.is_absolute() and shutil.which(str(path))), None)


def _is_trusted(folder: str) -> bool:
    """Whether a folder belongs to this user or to root. Another user's programs must not be run."""
    if sys.platform != "win32":
        with suppress(OSError):
            return Path(folder).stat().st_uid in (0, os.geteuid())
    return False
