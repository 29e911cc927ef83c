"""Read the S3 and WebDAV access keys from a data directory's `access.json`.

`capsa.api.view.access_keys` caches and changes that file.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

import msgspec

from capsa.core.access import AccessKey
from capsa.errors import HomeError, from_os_error

FILE: Final = "access.json"
_FILE_SIZE_MAX: Final = 8 * 1024 * 1024


def read_access_keys(root: Path) -> list[AccessKey]:
    """Return the access keys, the oldest first; `HomeError` if the file is damaged."""
    path = root / FILE
    try:
        with path.open("rb") as file:
            return msgspec.json.decode(file.read(_FILE_SIZE_MAX), type=list[AccessKey])
    except FileNotFoundError:
        return []
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be read") from None
    except ValueError:
        raise HomeError(f"{path} is damaged.", "Remove the file, and create the access keys again.") from None
