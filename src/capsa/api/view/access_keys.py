"""Manage the access keys in the data directory's `access.json`. They are valid only at this computer's gateways.

`capsa.api.view.shared_keys` manages the keys that are valid on all hosts.
"""

from __future__ import annotations

import asyncio
import math
import os
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec

from capsa.advice import at_terminal
from capsa.api.backup.overlaps import check_new_access_key, find_shared_keys
from capsa.api.home.access_file import FILE, REMOVED_FILE, read_access_keys, read_removed_ids
from capsa.api.home.connection import CommandContext
from capsa.core.access import LOCAL_ID_PREFIX, SHARED_ID_PREFIX, AccessKey, Right, is_reserved
from capsa.core.files.names import typed_new_path
from capsa.core.ids import to_base32
from capsa.core.members.statements import check_name
from capsa.core.shared_keys import SharedKey
from capsa.core.snapshots.moments import parse_retention
from capsa.core.text.quantities import parse_duration
from capsa.errors import CapsaError, NotFoundError, RefusedError, UsageError, from_os_error
from capsa.platform.locks import folder_locked
from capsa.platform.status import read_status
from capsa.runtime import Entropy
from capsa.stores.ownership import write_file
from capsa.suppression import suppress_and_log

KEYS_MAX: Final = 1000
_ID_SIZE: Final = 9
_SECRET_SIZE: Final = 25
"""The random bytes in an access key's secret. In base32 they give 40 characters, as at AWS; an id likewise has 20."""


class _CachedFile[T]:
    """The parsed content of a file, which is read again whenever the file changes."""

    def __init__(self, path: Path, read: Callable[[], T], if_missing: T) -> None:
        self.path = path
        self._name = os.fspath(path)
        self._read = read
        self._if_missing = self._content = if_missing
        self._stamp: object = None

    def content(self) -> T:
        try:
            found = read_status(self._name)
            if (stamp := (found.st_ino, found.st_ctime_ns, found.st_size)) != self._stamp:
                self._content, self._stamp = self._read(), stamp
        except FileNotFoundError:
            return self._if_missing
        except OSError as error:
            raise from_os_error(error, f"{self.path} cannot be read") from None
        return self._content

    @contextmanager
    def changing(self) -> Iterator[Callable[[object], None]]:
        """Lock the file against other writers, and yield a function that replaces its content durably."""

        def write(value: object) -> None:
            write_file(self.path, msgspec.json.format(msgspec.json.encode(value, order="deterministic")) + b"\n")

        try:
            with folder_locked(self.path.parent):
                yield write
        except OSError as error:
            raise from_os_error(error, f"{self.path} cannot be written") from None


class AccessKeys:
    """This computer's own access keys, and what it knows of the shared ones without reading the catalog.

    The files are reloaded whenever they change, so that a removal takes effect at once.
    """

    def __init__(self, root: Path) -> None:
        self._own = _CachedFile(
            root / FILE, lambda: {key.id: key for key in read_access_keys(root)}, dict[str, AccessKey]()
        )
        self._removed = _CachedFile(root / REMOVED_FILE, lambda: frozenset(read_removed_ids(root)), frozenset[str]())
        self._shared: dict[str, AccessKey | None] = {}
        """The shared keys that were read from the catalog, by id; None for a removed key."""

    def all(self) -> list[AccessKey]:
        """Return this computer's own keys, the oldest first; `HomeError` if the file is damaged."""
        return list(self._own.content().values())

    def find(self, identifier: str) -> AccessKey | None:
        """Return the own or the already read shared key with this id, even if it has expired."""
        if identifier.startswith(SHARED_ID_PREFIX):
            return None if self.is_noted(identifier) else self._shared.get(identifier)
        return self._own.content().get(identifier)

    def add(self, key: AccessKey) -> None:
        """Keep a new key, durably; `RefusedError` if its name is taken."""
        with self._own.changing() as write:
            check_is_new(key, keys := self.all())
            write([*keys, key])

    def has_name(self, name: str) -> bool:
        """Whether an own key has this name, which unlike an id a shared key may have too."""
        return any(key.name.casefold() == name.casefold() for key in self.all())

    def remove(self, name: str, shared: Collection[AccessKey] = ()) -> AccessKey:
        """Remove the own key with this name or id, durably, and return it.

        Raises `NotFoundError`, and `UsageError` if the name also fits another own key, or one of the `shared` keys.
        """
        with self._own.changing() as write:
            keys = self.all()
            if not any(key.is_called(name) for key in keys):
                raise no_such_key()
            named = [key for key in (*keys, *shared) if key.is_called(name)]
            key = only_key([key for key in named if key.id.casefold() == name.casefold()] or named)
            write([one for one in keys if one != key])
            return key

    def learn(self, shared: SharedKey) -> None:
        """Let `find` return a shared key that was read from the catalog, unless any catalog has shown it as removed."""
        if shared.is_removed:
            self._shared[shared.key.id] = None
        else:
            self._shared.setdefault(shared.key.id, shared.key)

    def known_shared(self) -> list[AccessKey]:
        """Return the shared keys that were read from the catalog. Another host may have removed some since."""
        return [key for identifier in self._shared if (key := self.find(identifier)) is not None]

    def is_noted(self, identifier: str) -> bool:
        """Whether `note_removed` has recorded the removal of a shared key."""
        return identifier in self._removed.content()

    def note_removed(self, identifiers: Collection[str]) -> None:
        """Remember that shared keys were removed, in case the catalog that says so is lost with its host."""
        with suppress_and_log(CapsaError, reason="The catalog records the removal too."):
            if not self._removed.content().issuperset(identifiers):
                with self._removed.changing() as write:
                    write(self._removed.content().union(identifiers))


def check_is_new(key: AccessKey, others: Collection[AccessKey]) -> None:
    """Raise `RefusedError` if one of the other keys has the new key's name, or if there are too many."""
    if any(one.name.casefold() == key.name.casefold() for one in others):
        raise RefusedError(f"There is a key called {key.name} already.", "Remove it, or choose another name.")
    if len(others) >= KEYS_MAX:
        raise RefusedError(f"This computer already has {KEYS_MAX:,} access keys.", "Remove some.")


def only_key(named: Sequence[AccessKey]) -> AccessKey:
    """Return the one key that has a typed name. Raises `UsageError` if several have it."""
    if len(named) > 1:
        ids = ", ".join(f"{key.id} ({'shared' if key.is_shared else 'local'})" for key in named)
        raise UsageError(
            f"Several access keys are called {named[0].name}.", f"Give the id of the one that you mean: {ids}."
        )
    return named[0]


def no_such_key() -> NotFoundError:
    """Return the error for an unknown name of an access key."""
    return NotFoundError("No access key has this name.", at_terminal("`capsa access list` lists them."))


async def add_access_key(connection: CommandContext, key: AccessKey) -> list[str]:
    """Save a new key, and return warnings about it; `RefusedError` if it overlaps a backup, or its name is taken."""
    check_is_new(key, await find_shared_keys(connection))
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
    shared: bool = False,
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
        (SHARED_ID_PREFIX if shared else LOCAL_ID_PREFIX) + to_base32(entropy.take(_ID_SIZE)).upper(),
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
