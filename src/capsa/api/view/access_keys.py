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
from capsa.api.home.access_file import (
    FILE,
    REMOVED_FILE,
    USED_FILE,
    StoredKey,
    read_access_keys,
    read_last_uses,
    read_removed_ids,
)
from capsa.api.home.connection import CommandContext
from capsa.client.shared_keys import read_shared_keys
from capsa.core.access import ID_PATTERN, LOCAL_ID_PREFIX, SHARED_ID_PREFIX, AccessKey, Right, is_reserved
from capsa.core.control.lifecycle import CheckExpiry
from capsa.core.files.names import is_under, typed_new_path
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
_IMPORTED_SECRET_LENGTHS: Final = range(8, 257)
_FOLDERS_MAX: Final = 100
_FOLDERS_SIZE_MAX: Final = 6000
"""The maximum size in bytes of all of a key's folder names. With them, a shared key still fits into one note."""
_USE_PRECISION_SECONDS: Final = 300
"""How often the use of an access key is recorded at most."""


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
        self._used = _CachedFile(root / USED_FILE, lambda: read_last_uses(root), dict[str, int]())
        self._shared: dict[str, AccessKey | None] = {}
        """The shared keys that were read from the catalog, by id; None for a removed key."""
        self._noted_uses: dict[str, float] = {}
        """The Unix time at which this object last tried to record the use of each key, by id."""

    def all(self) -> list[AccessKey]:
        """Return this computer's own keys, the oldest first; `HomeError` if the file is damaged."""
        return list(self._own.content().values())

    def find(self, identifier: str) -> AccessKey | None:
        """Return the own or the already read shared key with this id, even if it has expired."""
        # A damaged file of own keys does not affect the keys that can only be shared.
        if not identifier.startswith(SHARED_ID_PREFIX) and (own := self._own.content().get(identifier)) is not None:
            return own
        shared = self._shared.get(identifier)
        return None if shared is None or self.is_noted(identifier) else shared

    def add(self, key: AccessKey) -> None:
        """Keep a new key, durably; `RefusedError` if its name or its id is taken."""
        with self._own.changing() as write:
            check_is_new(key, keys := self.all())
            write([StoredKey.of(one) for one in (*keys, key)])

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
            # If another host has imported the same id as a shared key, the own key is removed first.
            key = only_key([key for key in named if key.id.casefold() == name.casefold()][:1] or named)
            write([StoredKey.of(one) for one in keys if one != key])
        self.note_removed([key.id])
        return key

    def learn(self, shared: SharedKey) -> None:
        """Let `find` return a shared key that was read from the catalog, unless any catalog has shown it as removed."""
        if shared.is_removed:
            self._shared[shared.key.id] = None
        elif self._shared.get(shared.key.id, shared.key) is not None:
            self._shared[shared.key.id] = shared.key

    def known_shared(self) -> list[AccessKey]:
        """Return the shared keys that were read from the catalog. Another host may have removed some since."""
        return [key for key in self._shared.values() if key is not None and not self.is_noted(key.id)]

    def is_noted(self, identifier: str) -> bool:
        """Whether `note_removed` has recorded the removal of a key."""
        return identifier in self._removed.content()

    def note_removed(self, identifiers: Collection[str]) -> None:
        """Remember that keys were removed, so that their ids are not imported again.

        For a shared key, this also keeps the removal in force if the catalog that records it is lost with its host.
        """
        with suppress_and_log(CapsaError, reason="The keys are removed nevertheless."):
            if not self._removed.content().issuperset(identifiers):
                with self._removed.changing() as write:
                    write(self._removed.content().union(identifiers))

    def last_use(self, key: AccessKey) -> int:
        """Return about when a key was last used on this computer, as a Unix time; 0 if no use is recorded."""
        return self._used.content().get(key.id, 0)

    async def note_use(self, key: AccessKey, now: float) -> None:
        """Record that a request has used a key, unless that was recorded in the last few minutes."""
        if abs(now - self._noted_uses.get(key.id, -math.inf)) >= _USE_PRECISION_SECONDS:
            self._noted_uses[key.id] = now
            await asyncio.to_thread(self._write_use, key, math.floor(now))

    def _write_use(self, key: AccessKey, time: int) -> None:
        with suppress_and_log(CapsaError, reason="The request is served nevertheless."), self._used.changing() as write:
            others = {
                identifier: one for identifier, one in self._used.content().items() if not self.is_noted(identifier)
            }
            write({**others, key.id: time})


def check_is_new(key: AccessKey, others: Collection[AccessKey]) -> None:
    """Raise `RefusedError` if one of the other keys has the new key's name or id, or if there are too many."""
    if any(one.is_called(key.name) for one in others):
        raise RefusedError(f"There is a key called {key.name} already.", "Remove it, or choose another name.")
    if taken := next((one for one in others if one.is_called(key.id)), None):
        raise RefusedError(
            f"The key {taken.name} already has {key.id} as its id or name.", "Use that key, or another id."
        )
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
    await check_was_not_removed(connection, key)
    if is_unknown_to_previous_release(key):
        # Only this computer's node reads the key. If it still runs release 0.6.0, it refuses this request.
        await connection.link.ask(CheckExpiry())
    warnings = await check_new_access_key(connection, key)
    await asyncio.to_thread(AccessKeys(connection.home.root).add, key)
    return warnings


async def check_was_not_removed(connection: CommandContext, key: AccessKey) -> None:
    """Raise `RefusedError` if a new key has the id of a key that was removed. Importing needs the unlocked keys."""
    shared = await read_shared_keys(await connection.contents(), key.id) if key.is_shared or key.is_imported else []
    if any(one.is_removed for one in shared) or AccessKeys(connection.home.root).is_noted(key.id):
        raise RefusedError(
            f"The key with the id {key.id} was removed, and can never be used again.",
            "Create a new key, and give its id and secret to the program.",
        )


def is_unknown_to_previous_release(key: AccessKey) -> bool:
    """Whether release 0.6.0 would ignore a key, or give it other permissions."""
    return len(key.folders) > 1 or Right.PUBLIC in key.rights or (key.is_shared and key.is_imported)


def new_access_key(
    name: str,
    folders: Collection[str] | None,
    rights: frozenset[Right],
    *,
    expires: str | None = None,
    longest_lock: str | None = None,
    shared: bool = False,
    imported: str | None = None,
    now: float,
    entropy: Entropy,
) -> AccessKey:
    """Make an access key for some folders, or for all folders if `folders` is None. Raises `UsageError`.

    `imported` is a text with an existing id and secret, each on a line. Without it, both are generated.
    """
    if not check_name(name).strip():
        raise UsageError("The name of the key is empty.", "Call it after its program, such as restic.")
    paths = () if folders is None else _folder_paths(folders)
    if (Right.LOCK in rights) != (longest_lock is not None):
        raise UsageError(
            "The lock permission and --longest-lock must be given together, because locked files take space on other "
            "members' disks until the lock expires.",
            at_terminal("Give both, as in --can read,add,lock --longest-lock 90d."),
        )
    if Right.PUBLIC in rights and Right.READ not in rights:
        raise UsageError(
            "The permission public needs the permission read, because everybody can read what is public.",
            at_terminal("Give both, as in --can read,add,public."),
        )
    if imported is None:
        identifier = (SHARED_ID_PREFIX if shared else LOCAL_ID_PREFIX) + to_base32(entropy.take(_ID_SIZE)).upper()
        secret = to_base32(entropy.take(_SECRET_SIZE))
    else:
        identifier, secret = _parse_credentials(imported, shared=shared)
    return AccessKey(
        name,
        identifier,
        secret,
        paths,
        rights,
        created=math.floor(now),
        expires=0 if expires is None else parse_retention(expires, now)[0],
        longest_lock=0 if longest_lock is None else parse_duration(longest_lock),
        is_shared=shared,
    )


def _parse_credentials(text: str, *, shared: bool) -> tuple[str, str]:
    """Return the id and the secret on the two lines of a text. Errors quote neither, because they may be swapped."""
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    layout = "Write only the id on the first line, and only the secret on the second line."
    if len(lines) != 2:
        raise UsageError(f"The key to import needs two lines, but it has {len(lines):,}.", layout)
    identifier, secret = lines
    if not ID_PATTERN.fullmatch(identifier):
        rule = "3 to 128 letters, digits and the characters _ . @ + -, and begin with a letter, a digit or _"
        raise UsageError(f"The id of an imported key must have {rule}.", layout)
    if len(secret) not in _IMPORTED_SECRET_LENGTHS or not secret.isprintable():
        lengths = f"{min(_IMPORTED_SECRET_LENGTHS)} to {max(_IMPORTED_SECRET_LENGTHS)}"
        raise UsageError(f"The secret of an imported key must have {lengths} printable characters.", layout)
    if secret[0] == secret[-1] and secret[0] in "'\"":
        raise UsageError("The secret of the key to import is in quotation marks.", "Write it without them.")
    if identifier.startswith(reserved := LOCAL_ID_PREFIX if shared else SHARED_ID_PREFIX):
        raise UsageError(
            f"An id that begins with {reserved} belongs to a {'local' if shared else 'shared'} key.",
            at_terminal("Import it without --shared.") if shared else at_terminal("Import it with --shared."),
        )
    return identifier, secret


def _folder_paths(typed: Collection[str]) -> tuple[str, ...]:
    """Return the stored paths of a key's folders, without those that are inside another."""
    paths = list(dict.fromkeys(_folder_path(one.removeprefix("s3://")) for one in typed or [""]))
    if len(paths) > _FOLDERS_MAX or sum(len(path.encode()) for path in paths) > _FOLDERS_SIZE_MAX:
        raise UsageError(
            f"A key can have {_FOLDERS_MAX} folders, whose names have {_FOLDERS_SIZE_MAX:,} bytes together.",
            "Name a folder that contains several of them, or create several keys.",
        )
    return tuple(path for path in paths if not any(other != path and is_under(path, other) for other in paths))


def _folder_path(typed: str) -> str:
    # An empty name may come from an unset variable in a script, and must not grant access to all folders.
    if not typed.strip("./"):
        raise UsageError("No folder is named.", at_terminal("Name one with --folder, or give --all-folders."))
    if is_reserved(path := typed_new_path(typed, folder=True)):
        raise UsageError(f"No program may reach {path}.", "Choose a name that begins with neither '.capsa-' nor '@'.")
    return path
