"""What a file has besides its content and its time: owner, all mode bits, extended attributes, hard links and holes.

POSIX ACLs are extended attributes in the layout of Linux (`posix_acl_xattr.h`); acl(5) says what they allow.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import IntEnum
from struct import Struct as Layout
from typing import Annotated, Final

from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.core.encoding import decode, encode
from capsa.core.ids import Buffer
from capsa.errors import FormatError

ATTRIBUTES_SIZE_MAX: Final = 7900
"""Encoded bytes; ext4 has room for about half as many."""
ACCESS_ACL: Final = b"system.posix_acl_access"
DEFAULT_ACL: Final = b"system.posix_acl_default"
SPECIAL_KINDS: Final = {0o010000: "fifo", 0o140000: "socket", 0o060000: "device", 0o020000: "device"}
"""By the type bits of stat(2)."""

_TYPE: Final = 0o170000
_SETGID: Final = 0o2000
_ACL_HEADER_SIZE: Final = 4
_ACL_ENTRY: Final = Layout("<HHI")
_NAMED_MAX: Final = 8
_FOUR_FIELDS: Final = b"\x94"
"""How MessagePack begins attributes without a name."""
_Id = Annotated[int, Meta(ge=0, le=2**32 - 1)]
_Number = Annotated[int, Meta(ge=0, le=2**63 - 1)]


class Tag(IntEnum):
    """For whom an entry of an ACL holds."""

    USER = 0x02
    OWNING_GROUP = 0x04
    GROUP = 0x08


class Account(Struct, frozen=True, array_like=True, gc=False):
    """A user or a group: its number, and its name if it had one."""

    number: _Id
    name: str


NO_OWNER: Final = Account(2**32 - 1, "")
"""The user and the group of a file from Windows. For chown(2), this number means that the owner stays as it is."""


class Extras(Struct, frozen=True, array_like=True, gc=False):
    """What few files have.

    Files with one `inode` other than 0 are hard links of each other. `device` has the major and the minor number of a
    device. `extended` are names and values, `unread` the names of those that could not be stored. `users` and `groups`
    are those that its ACLs name.
    """

    inode: _Number = 0
    sparse: bool = False
    device: tuple[_Id, _Id] | None = None
    extended: tuple[tuple[bytes, bytes], ...] = ()
    unread: tuple[bytes, ...] = ()
    users: tuple[Account, ...] = ()
    groups: tuple[Account, ...] = ()


NO_EXTRAS: Final = Extras()


class Attributes(Struct, frozen=True, array_like=True, gc=False):
    """The attributes of a file, link or folder. Grows.

    `mode` has all twelve bits, and also the type if that is one of `SPECIAL_KINDS`: those are stored as empty files.
    """

    mode: Annotated[int, Meta(ge=0, le=0o177777)]
    user: Account
    group: Account
    rare: Extras | None = None

    @classmethod
    def parse(cls, encoded: Buffer) -> Attributes:
        """Read what `encode` returned; raises `FormatError`."""
        if encoded[:1] != _FOUR_FIELDS:
            try:
                return decode(NamedAttributes, encoded, size_max=ATTRIBUTES_SIZE_MAX, grows=True)
            except FormatError:  # the other fields still count
                pass
        return decode(cls, encoded, size_max=ATTRIBUTES_SIZE_MAX, grows=True)

    def encode(self) -> bytes:
        """Return at most `ATTRIBUTES_SIZE_MAX` bytes: the longest extended attributes count as unread if necessary."""
        fitted = self
        while len(encoded := encode(fitted)) > ATTRIBUTES_SIZE_MAX:
            extras = fitted.extras
            longest = max(extras.extended, key=lambda pair: len(pair[0]) + len(pair[1]), default=(ACCESS_ACL, b""))
            rest = tuple(pair for pair in extras.extended if pair != longest)
            unread = sorted({*extras.unread, longest[0]}, key=lambda name: (not is_acl(name), name))[:_NAMED_MAX]
            extras = replace(extras, extended=rest, unread=tuple(unread))
            fitted = replace(fitted, rare=replace(extras, users=(), groups=()) if is_acl(longest[0]) else extras)
        return encoded

    @property
    def extras(self) -> Extras:
        return self.rare or NO_EXTRAS

    @property
    def special(self) -> str | None:
        """Return what it is, if it is a fifo, a socket or a device."""
        return SPECIAL_KINDS.get(self.mode & _TYPE)

    @property
    def visible(self) -> Attributes:
        """Return those that a person sets; the others differ between copies of a file."""
        return Attributes(self.mode, self.user, self.group, replace(self.extras, inode=0, sparse=False))


class NamedAttributes(Attributes, frozen=True, array_like=True, gc=False, kw_only=True):
    """The attributes of an entry whose key does not have its exact name."""

    name: Annotated[bytes, Meta(max_length=4096)]
    """The name on the disk; for a shortened key, the path within its anchor (`capsa.core.files.long_paths`)."""


def with_name(encoded: bytes, name: bytes) -> bytes:
    """Return encoded attributes with an exact name."""
    found = Attributes.parse(encoded)
    return NamedAttributes(found.mode, found.user, found.group, found.rare, name=name).encode()


def name_in(encoded: bytes) -> bytes:
    """Return the exact name in encoded attributes; nothing if they have none."""
    if encoded[:1] in (b"", _FOUR_FIELDS):
        return b""
    try:
        return decode(NamedAttributes, encoded, size_max=ATTRIBUTES_SIZE_MAX, grows=True).name
    except FormatError:  # they are labels
        return b""


def look_alike(one: bytes, other: bytes) -> bool:
    """Whether encoded attributes show the same to a person; also if either is not known."""
    try:
        return one == other or not (one and other) or Attributes.parse(one).visible == Attributes.parse(other).visible
    except FormatError:  # one has labels in their place
        return True


def is_acl(name: bytes) -> bool:
    """Whether an extended attribute says who may use a file, or the files that are made in a folder."""
    return name.startswith(b"system.") and b"acl" in name


def is_privileged(name: bytes) -> bool:
    """Whether an extended attribute can give a program rights, or is for root alone."""
    return name.startswith((b"security.", b"trusted."))


def acl_entries(acl: bytes) -> list[tuple[int, int, int]]:
    """Return tag, permissions and id of each entry of an ACL; nothing if it is malformed."""
    entries = acl[_ACL_HEADER_SIZE:]
    return [] if len(entries) % _ACL_ENTRY.size else list(_ACL_ENTRY.iter_unpack(entries))


def renumbered(acl: bytes, number_of: Callable[[Tag, int], int | None]) -> bytes | None:
    """Return an ACL with the numbers that its users and groups have here; None if one has none."""
    entries = []
    for tag, permissions, number in acl_entries(acl):
        if (here := number_of(Tag(tag), number) if tag in (Tag.USER, Tag.GROUP) else number) is None:
            return None
        entries.append((tag, here, permissions))
    return acl[:_ACL_HEADER_SIZE] + b"".join(_ACL_ENTRY.pack(tag, bits, here) for tag, here, bits in sorted(entries))


def without_acl(mode: int, acl: bytes) -> int:
    """Return a mode that gives no user more than this one did together with its ACL.

    With an ACL, the group's bits are only a limit; and those whom it names would count as the group, or as others.
    """
    limit = group = mode >> 3 & 0o7
    others = mode & 0o7
    for tag, permissions, _ in acl_entries(acl):
        if tag in (Tag.USER, Tag.OWNING_GROUP):
            group &= permissions
        if tag in (Tag.USER, Tag.GROUP):
            others &= permissions & limit
    return mode & ~0o077 | group << 3 | others


def without_group(mode: int) -> int:
    """Return a mode that gives no user more if the file belongs to another group."""
    both = mode >> 3 & mode & 0o7
    return mode & ~(_SETGID | 0o077) | both << 3 | both
