"""Homes: which folder one is, and what lies there."""

from __future__ import annotations

import os
from pathlib import Path

from capsa.api.home.folder import Home
from capsa.core.text.typed_paths import with_tilde
from capsa.errors import UsageError

__all__ = ["Home", "home_folder"]


def home_folder(home: str | os.PathLike[str] | None) -> Path:
    """Return the folder given, else the one in `CAPSA_HOME`, else the platform's place for data; absolute."""
    if home == "":  # a variable that is not set: the default home is not meant
        raise UsageError("The name of the home is empty.", "Name a folder, or give None for the usual one.")
    named = os.fspath(home) if home is not None else os.environ.get("CAPSA_HOME")
    if named:
        return Path(with_tilde(named)).expanduser().absolute()
    import platformdirs

    return platformdirs.user_data_path("capsa")
