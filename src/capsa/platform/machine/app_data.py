"""The default folders for capsa's data, and the folders that Windows deletes together with an app.

For Python from the Microsoft Store, Windows redirects each new folder in `AppData` into that app's package folder.
Other programs do not find it there, and resetting or uninstalling Python deletes it.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from pathlib import Path, PureWindowsPath


def usual_data_folder(name: str) -> Path:
    """Return the system's standard folder for a program's data. May raise `RuntimeError` if `~` is undefined."""
    import platformdirs

    # Without `appauthor=False`, the path on Windows would contain the name twice.
    return platformdirs.user_data_path(name, appauthor=False)


def lasting_data_folder(name: str, mark: str) -> Path:
    """Return a data folder that survives uninstalling Python: the usual one, or `~/.NAME` if Windows redirects it.

    An existing folder takes precedence, so that every installation of Python finds the same data. A folder counts as
    existing if it has an entry called `mark`. If both do, the usual folder is returned.
    """
    usual = usual_data_folder(name)
    if sys.platform == "win32" and not os.path.lexists(usual / mark):
        with suppress(RuntimeError):
            outside = Path.home() / f".{name}"
            if os.path.lexists(outside / mark) or "windowsapps" in PureWindowsPath(sys.base_prefix.lower()).parts:
                return outside
    return usual


def place_in_package(folder: Path) -> Path | None:
    """Return the real path of an existing folder if that is inside the package folder of a Windows app; else None."""
    if sys.platform == "win32":
        with suppress(OSError):
            if "/appdata/local/packages/" in (real := folder.resolve()).as_posix().lower():
                return real
    return None
