"""Access keys for S3 and WebDAV clients: their permissions, their folders and their expiry."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from msgspec import Struct

from capsa.advice import at_terminal
from capsa.core.files.caps import looks_like_cap
from capsa.core.files.names import SEPARATOR
from capsa.core.text.quantities import show_seconds
from capsa.core.text.times import rfc3339
from capsa.errors import RefusedError, UsageError

_RESERVED: Final = (".capsa-", "@")
"""The path prefixes that no access key may use: capsa's internal entries, and members' published folders."""
LOCAL_ID_PREFIX: Final = "CAPSA"
"""The beginning of the id that capsa gives to an access key of one computer. No shared key has such an id."""
SHARED_ID_PREFIX: Final = "CAPSX"
"""The beginning of the id that capsa gives to a shared access key. No local key has such an id."""
ID_PATTERN: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.@+-]{2,127}")
"""The ids that an access key can have. They need no escaping in a signature, a login or a stored path."""


class Right(StrEnum):
    """A permission that an access key can grant."""

    READ = "read"
    ADD = "add"
    DELETE = "delete"
    LOCK = "lock"
    PUBLIC = "public"

    @property
    def verb(self) -> str:
        """Return what the permission allows, as words that can follow "can" or "may not"."""
        return "make objects public" if self is Right.PUBLIC else self.value


class DeniedError(RefusedError):
    """The access key does not permit the requested operation."""


@dataclass(frozen=True, slots=True)
class AccessKey:
    """The credentials and permissions with which one program accesses the stored files."""

    name: str
    id: str
    secret: str = field(repr=False)
    folders: tuple[str, ...]
    """The folders to which access is limited, none of them inside another; empty for all of the owner's files."""
    rights: frozenset[Right]
    created: int = 0
    """The Unix time at which the key was created."""
    expires: int = 0
    """The Unix time at which the key expires; 0 for never."""
    longest_lock: int = 0
    """The longest retention (object lock) that the key may set on a file, in seconds."""
    is_shared: bool = False
    """Whether the key is stored in the catalog, and so is valid on all of the owner's hosts."""

    @property
    def is_imported(self) -> bool:
        """Whether the key's id comes from another system."""
        return not self.id.startswith((LOCAL_ID_PREFIX, SHARED_ID_PREFIX))

    @property
    def scope(self) -> str:
        """Return the key's folders as a part of a sentence, such as "the folders films, logs"."""
        if not self.folders:
            return "all folders"
        return f"the folder{'s' if len(self.folders) > 1 else ''} {', '.join(self.folders)}"

    def is_called(self, name: str) -> bool:
        """Whether a text is the key's name or id, in upper or lower case."""
        return name.casefold() in (self.name.casefold(), self.id.casefold())

    def has_expired(self, now: float) -> bool:
        """Whether the access key has expired at the given Unix time."""
        return 0 < self.expires <= now

    def check_valid(self, now: float) -> None:
        """Raise `DeniedError` if the access key has expired."""
        if self.has_expired(now):
            raise DeniedError(f"The key {self.name} expired at {rfc3339(self.expires)}.", "Make a new one.")

    def may_write(self, now: float) -> bool:
        """Whether the access key is unexpired and permits more than reading."""
        return bool(self.rights - {Right.READ}) and not self.has_expired(now)

    def need(self, *rights: Right) -> None:
        """Raise `DeniedError` unless the access key has all the given rights."""
        for right in rights:
            if right not in self.rights:
                wanted = ",".join(one for one in Right if one in self.rights or one is right)
                raise DeniedError(
                    f"The key {self.name} may not {right.verb}.",
                    at_terminal("Make one with --can {wanted}.", wanted=wanted),
                )

    def reaches(self, path: str) -> bool:
        """Whether a stored path or path prefix is inside one of the folders that this access key may use."""
        if not self.folders:
            return not is_reserved(path)
        return any(path.startswith(folder + SEPARATOR) for folder in self.folders)

    def folders_below(self, prefix: str) -> list[str]:
        """Return those of the key's folders whose paths all begin with a prefix, as sorted prefixes with a slash."""
        return sorted(inside for folder in self.folders if (inside := folder + SEPARATOR).startswith(prefix))

    def leads_to_folder(self, prefix: str) -> bool:
        """Whether every path in one of the access key's folders begins with the prefix, as with a parent folder."""
        return not prefix or bool(self.folders_below(prefix))

    def check_reach(self, path: str, *, as_folder: bool = False) -> None:
        """Raise `DeniedError` unless a stored path is inside one of the access key's folders.

        If `as_folder` is true, the path of such a folder itself is allowed too.
        """
        if not (path and self.reaches(path + SEPARATOR if as_folder else path)):
            raise DeniedError(f"The key {self.name} reaches only {self.scope if self.folders else 'your own files'}.")

    def check_lock(self, until: float, now: float) -> None:
        """Raise `DeniedError` unless the access key may protect a file from removal until the given Unix time."""
        self.need(Right.LOCK)
        # One more second is allowed, because the end of a retention is rounded up to a whole second.
        if until > now + self.longest_lock + 1:
            raise DeniedError(f"The key {self.name} may lock files for {show_seconds(self.longest_lock)} at most.")


class KeyFacts(Struct, frozen=True):
    """An access key without its secret, for JSON output."""

    name: str
    id: str
    folder: str | None
    """The first of the key's folders, or null if the key may use all folders."""
    folders: tuple[str, ...] | None
    """The folders to which the key is limited, or null if it may use all folders."""
    can: tuple[str, ...]
    created: str
    expires: str | None
    longest_lock: int | None
    shared: bool
    """Whether the key is valid on all of the owner's hosts."""
    last_used: str | None
    """About when the key was last used on this computer, or null if no use is recorded."""

    @staticmethod
    def of(key: AccessKey, last_used: int = 0) -> KeyFacts:
        can, end = tuple(one.value for one in Right if one in key.rights), rfc3339(key.expires) if key.expires else None
        return KeyFacts(
            name=key.name,
            id=key.id,
            folder=next(iter(key.folders), None),
            folders=key.folders or None,
            can=can,
            created=rfc3339(key.created),
            expires=end,
            longest_lock=key.longest_lock or None,
            shared=key.is_shared,
            last_used=rfc3339(last_used) if last_used else None,
        )


def split_folders(folders: tuple[str, ...]) -> tuple[str, tuple[str, ...]]:
    """Return a key's folders as they are stored: the first one, which is empty for all folders, and the others.

    A release that knows only the first field then grants less than the key allows, and never more.
    """
    return (folders[0], folders[1:]) if folders else ("", ())


def join_folders(first: str, further: tuple[str, ...]) -> tuple[str, ...]:
    """Return a key's folders from the two fields of `split_folders`."""
    return (first, *further) if first else ()


def may_be_shared_id(identifier: str) -> bool:
    """Whether a shared access key could have this id, so that the catalog must be asked for it."""
    return ID_PATTERN.fullmatch(identifier) is not None and not identifier.startswith(LOCAL_ID_PREFIX)


def is_reserved(path: str) -> bool:
    """Whether a path is forbidden to all access keys: an internal entry, a published folder or a cap."""
    return path.startswith(_RESERVED) or looks_like_cap(path)


def parse_rights(text: str) -> frozenset[Right]:
    """Parse a list of rights such as `read,add`. Raises `UsageError` if it is empty or has an unknown word."""
    words = text.lower().replace(",", " ").replace(";", " ").split()
    if not words or not set(words) <= set(Right):
        raise UsageError(f"{text!r} is not a list of rights.", f"Give some of {','.join(Right)}.")
    return frozenset(map(Right, words))
