"""Manage the access keys in the data directory's `access.json`. They are valid only at this computer's gateways."""

from __future__ import annotations

import asyncio
import math
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec

from capsa.advice import at_terminal
from capsa.api.backup.overlaps import check_new_access_key
from capsa.api.home.access_file import FILE, read_access_keys
from capsa.api.home.connection import CommandContext
from capsa.core.access import AccessKey, Right, is_reserved
from capsa.core.files.names import typed_new_path
from capsa.core.ids import to_base32
from capsa.core.members.statements import check_name
from capsa.core.snapshots.moments import parse_retention
from capsa.core.text.quantities import parse_duration
from capsa.errors import NotFoundError, RefusedError, UsageError, from_os_error
from capsa.platform.locks import folder_locked
from capsa.platform.status import read_status
from capsa.runtime import Entropy
from capsa.stores.ownership import write_file

KEYS_MAX: Final = 1000
_ID_SIZE: Final = 9
_SECRET_SIZE: Final = 25
"""The random bytes in an access key's secret. In base32 they give 40 characters, as at AWS; an id likewise has 20."""


class AccessKeys:
    """This computer's access keys.

    Their file is reloaded whenever it changes, so that a removal takes effect at once.
    """

    def __init__(self, root: Path) -> None:
        self._path = root / FILE
        self._name = os.fspath(self._path)
        self._stamp: object = None
        self._keys: dict[str, AccessKey] = {}

    def all(self) -> list[AccessKey]:
        """Return the keys, the oldest first; `HomeError` if the file is damaged."""
        return list(self._by_id().values())

    def find(self, identifier: str) -> AccessKey | None:
        """Return the key with this id, even if it has expired."""
        return self._by_id().get(identifier)

    def add(self, key: AccessKey) -> None:
        """Keep a new key, durably; `RefusedError` if its name is taken."""
        with self._changing() as keys:
            if any(one.name.casefold() == key.name.casefold() for one in keys):
                raise RefusedError(f"There is a key called {key.name} already.", "Remove it, or choose another name.")
            if len(keys) >= KEYS_MAX:
                raise RefusedError(f"This computer already has {KEYS_MAX:,} access keys.", "Remove some.")
            keys.append(key)

    def remove(self, name: str) -> AccessKey:
        """Remove the key with this name or id, durably, and return it; `NotFoundError`."""
        with self._changing() as keys:
            for key in keys:
                if name.casefold() in (key.name.casefold(), key.id.casefold()):
                    keys.remove(key)
                    return key
            raise NotFoundError("No access key has this name.", at_terminal("`capsa access list` lists them."))

    @contextmanager
    def _changing(self) -> Iterator[list[AccessKey]]:
        """Yield the list of access keys for modification under a lock, and save it afterwards."""
        try:
            with folder_locked(self._path.parent):
                yield (keys := self.all())
                write_file(self._path, msgspec.json.format(msgspec.json.encode(keys, order="deterministic")) + b"\n")
        except OSError as error:
            raise from_os_error(error, f"{self._path} cannot be written") from None

    def _by_id(self) -> dict[str, AccessKey]:
        try:
            found = read_status(self._name)
            if (stamp := (found.st_ino, found.st_ctime_ns, found.st_size)) != self._stamp:
                self._keys, self._stamp = {key.id: key for key in read_access_keys(self._path.parent)}, stamp
        except FileNotFoundError:
            return {}
        except OSError as error:
            raise from_os_error(error, f"{self._path} cannot be read") from None
        return self._keys


async def add_access_key(connection: CommandContext, key: AccessKey) -> list[str]:
    """Save a new key, and return warnings about it; `RefusedError` if it overlaps a backup, or its name is taken."""
    warnings = await check_new_access_key(connection, key)
    await asyncio.to_thread(AccessKeys(connection.home.root).add, key)
    return warnings


def new_access_key(
    name: str,
    folder: str | None,
    rights: frozenset[Right],
    *,
    expires: str | None = None,
    longest_lock: str | None = None,
    now: float,
    entropy: Entropy,
) -> AccessKey:
    """Generate an access key for a folder, or for all folders if `folder` is None. Raises `UsageError`."""
    if not check_name(name).strip():
        raise UsageError("The name of the key is empty.", "Call it after its program, such as restic.")
    path = "" if folder is None else _folder_path(folder.removeprefix("s3://"))
    if (Right.LOCK in rights) != (longest_lock is not None):
        raise UsageError(
            "The lock permission and --longest-lock must be given together, because locked files take space on other "
            "members' disks until the lock expires.",
            at_terminal("Give both, as in --can read,add,lock --longest-lock 90d."),
        )
    return AccessKey(
        name,
        f"CAPSA{to_base32(entropy.take(_ID_SIZE)).upper()}",
        to_base32(entropy.take(_SECRET_SIZE)),
        path,
        rights,
        math.floor(now),
        0 if expires is None else parse_retention(expires, now)[0],
        0 if longest_lock is None else parse_duration(longest_lock),
    )


def _folder_path(typed: str) -> str:
    # An empty name may come from an unset variable in a script, and must not grant access to all folders.
    if not typed.strip("./"):
        raise UsageError("No folder is named.", at_terminal("Name one with --folder, or give --all-folders."))
    if is_reserved(path := typed_new_path(typed, folder=True)):
        raise UsageError(f"No program may reach {path}.", "Choose a name that begins with neither '.capsa-' nor '@'.")
    return path
