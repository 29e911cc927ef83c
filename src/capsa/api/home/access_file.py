"""Read a data directory's files about access keys: its own keys, the ids of removed keys, and the times of last use.

`capsa.api.view.access_keys` caches and changes these files.
"""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Final, TypeAlias

import msgspec
from msgspec import Meta, Struct

from capsa.core.access import AccessKey, Right, join_folders, split_folders
from capsa.errors import CapsaError, HomeError, from_os_error
from capsa.suppression import suppress_and_log

FILE: Final = "access.json"
REMOVED_FILE: Final = "access.removed"
USED_FILE: Final = "access.used"
_FILE_SIZE_MAX: Final = 16 * 1024 * 1024
_UnixTime: TypeAlias = Annotated[int, Meta(ge=0, le=2**37)]


class StoredKey(Struct, frozen=True):
    """An `AccessKey` as `access.json` has it."""

    name: str
    id: str
    secret: str
    folder: str
    """The first of the key's folders; empty for all folders."""
    rights: frozenset[Right]
    created: int = 0
    expires: int = 0
    longest_lock: int = 0
    further_folders: tuple[str, ...] = ()

    def __repr__(self) -> str:
        return f"StoredKey(name={self.name!r})"

    @classmethod
    def of(cls, key: AccessKey) -> StoredKey:
        first, further = split_folders(key.folders)
        return cls(key.name, key.id, key.secret, first, key.rights, key.created, key.expires, key.longest_lock, further)

    def as_key(self) -> AccessKey:
        folders = join_folders(self.folder, self.further_folders)
        return AccessKey(
            self.name, self.id, self.secret, folders, self.rights, self.created, self.expires, self.longest_lock
        )


def read_access_keys(root: Path) -> list[AccessKey]:
    """Return the access keys, the oldest first; `HomeError` if the file is damaged."""
    stored = _read(root / FILE, list[StoredKey], "Remove the file, and create the access keys again.")
    return [one.as_key() for one in stored]


def read_removed_ids(root: Path) -> list[str]:
    """Return the ids of the access keys whose removal this computer has seen; `HomeError` if the file is damaged."""
    return _read(
        root / REMOVED_FILE, list[str], "Remove the file. The catalog records the removals of shared keys too."
    )


def read_last_uses(root: Path) -> dict[str, int]:
    """Return the Unix time at which each access key was last used on this computer, by id; nothing if unreadable."""
    with suppress_and_log(CapsaError, reason="The next use of a key replaces the damaged file."):
        return _read(root / USED_FILE, dict[str, _UnixTime], "Remove the file.")
    return {}


def _read[T](path: Path, kind: type[T], remedy: str) -> T:
    """Return the value in a JSON file, or an empty value if the file is missing."""
    try:
        with path.open("rb") as file:
            return msgspec.json.decode(file.read(_FILE_SIZE_MAX), type=kind)
    except FileNotFoundError:
        return kind()
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be read") from None
    except ValueError:
        raise HomeError(f"{path} is damaged.", remedy) from None
