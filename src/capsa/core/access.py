"""Keys for programs: what each may do, in which folder, and for how long."""

from __future__ import annotations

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
"""How capsa's own entries begin, and the paths of what members publish."""


class Right(StrEnum):
    """What a program may do."""

    READ = "read"
    ADD = "add"
    DELETE = "delete"
    LOCK = "lock"


class DeniedError(RefusedError):
    """A program's key does not allow this."""


@dataclass(frozen=True, slots=True)
class AccessKey:
    """A key for one program. An empty `folder` stands for all.

    It was `created` and `expires` at these Unix times (0: never). It retains files for `longest_lock` seconds at most.
    """

    name: str
    id: str
    secret: str = field(repr=False)
    folder: str
    rights: frozenset[Right]
    created: int = 0
    expires: int = 0
    longest_lock: int = 0

    def check_valid(self, now: float) -> None:
        """Raise `DeniedError` if it has expired."""
        if 0 < self.expires <= now:
            raise DeniedError(f"The key {self.name} expired at {rfc3339(self.expires)}.", "Make a new one.")

    def may_write(self, now: float) -> bool:
        """Whether it has a right other than to read, and has not expired."""
        return bool(self.rights - {Right.READ}) and not 0 < self.expires <= now

    def need(self, *rights: Right) -> None:
        """Raise `DeniedError` unless it has all these rights."""
        for right in rights:
            if right not in self.rights:
                wanted = ",".join(one for one in Right if one in self.rights or one is right)
                raise DeniedError(
                    f"The key {self.name} may not {right}.", at_terminal("Make one with --can {wanted}.", wanted=wanted)
                )

    def reaches(self, key: str) -> bool:
        """Whether a key, or the beginning of keys, lies in its folder."""
        return key.startswith(self.folder + SEPARATOR) if self.folder else not is_reserved(key)

    def leads_to_folder(self, prefix: str) -> bool:
        """Whether all keys in its folder begin so."""
        return (self.folder and self.folder + SEPARATOR).startswith(prefix)

    def check_reach(self, key: str, *, as_folder: bool = False) -> None:
        """Raise `DeniedError` unless a key lies in its folder or, `as_folder`, is that."""
        if not (key and self.reaches(key + SEPARATOR if as_folder else key)):
            where = f"the folder {self.folder}" if self.folder else "your own files"
            raise DeniedError(f"The key {self.name} reaches only {where}.")

    def check_lock(self, until: float, now: float) -> None:
        """Raise `DeniedError` unless it may retain a file until then."""
        self.need(Right.LOCK)
        if until > now + self.longest_lock + 1:  # the end of a retention is rounded up to a second
            raise DeniedError(f"The key {self.name} may lock files for {show_seconds(self.longest_lock)} at most.")


class KeyFacts(Struct, frozen=True):
    """A key without its secret, as programs see it; without a `folder` it reaches all."""

    name: str
    id: str
    folder: str | None
    can: tuple[str, ...]
    created: str
    expires: str | None
    longest_lock: int | None

    @staticmethod
    def of(key: AccessKey) -> KeyFacts:
        can, end = tuple(one.value for one in Right if one in key.rights), rfc3339(key.expires) if key.expires else None
        return KeyFacts(key.name, key.id, key.folder or None, can, rfc3339(key.created), end, key.longest_lock or None)


def is_reserved(key: str) -> bool:
    """Whether no program may reach a key, whatever its folder is."""
    return key.startswith(_RESERVED) or looks_like_cap(key)


def parse_rights(text: str) -> frozenset[Right]:
    """Return the rights in a list such as `read,add`; `UsageError`."""
    words = text.lower().replace(",", " ").replace(";", " ").split()
    if not words or not set(words) <= set(Right):
        raise UsageError(f"{text!r} is not a list of rights.", f"Give some of {','.join(Right)}.")
    return frozenset(map(Right, words))
