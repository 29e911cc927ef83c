"""Read a data directory's `access.json`, with its own access keys, and `access.removed`, with ids of shared ones.

`capsa.api.view.access_keys` caches and changes these files.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

import msgspec

from capsa.core.access import AccessKey
from capsa.errors import HomeError, from_os_error

FILE: Final = "access.json"
REMOVED_FILE: Final = "access.removed"
_FILE_SIZE_MAX: Final = 8 * 1024 * 1024


def read_access_keys(root: Path) -> list[AccessKey]:
    """Return the access keys, the oldest first; `HomeError` if the file is damaged."""
    return _read(root / FILE, list[AccessKey], "Remove the file, and create the access keys again.")


def read_removed_ids(root: Path) -> list[str]:
    """Return the ids of the shared access keys whose removal this computer has seen; `HomeError` if damaged."""
    return _read(root / REMOVED_FILE, list[str], "Remove the file. The catalog records the removals too.")


def _read[T](path: Path, kind: type[list[T]], remedy: str) -> list[T]:
    try:
        with path.open("rb") as file:
            return msgspec.json.decode(file.read(_FILE_SIZE_MAX), type=kind)
    except FileNotFoundError:
        return []
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be read") from None
    except ValueError:
        raise HomeError(f"{path} is damaged.", remedy) from None
