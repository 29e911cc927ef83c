"""The stored metadata of a file: its owner, mode bits, extended attributes, hard links and sparseness.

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
"""The maximum size of a file's encoded attributes in bytes, which is about twice what ext4 can store."""
ACCESS_ACL: Final = b"system.posix_acl_access"
DEFAULT_ACL: Final = b"system.posix_acl_default"
ALL_EXTENDED: Final = b"*"
"""The name in `Extras.unread` that says that a file's extended attributes could not even be listed."""
SPECIAL_KINDS: Final = {0o010000: "fifo", 0o140000: "socket", 0o060000: "device", 0o020000: "device"}
"""The names of the special file types, keyed by the file type bits of stat(2)."""

_TYPE: Final = 0o170000
_SETGID: Final = 0o2000
_ACL_HEADER_SIZE: Final = 4
_ACL_ENTRY: Final = Layout("<HHI")
_NAMED_MAX: Final = 8
_FOUR_FIELDS: Final = b"\x94"
"""The first byte of encoded file attributes that lack the exact file name: MessagePack's header for four items."""
_Id = Annotated[int, Meta(ge=0, le=2**32 - 1)]
_Number = Annotated[int, Meta(ge=0, le=2**63 - 1)]


class Tag(IntEnum):
    """The type of a POSIX ACL entry: for a named user, the owning group, or a named group."""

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
    """The uncommon attributes of a file: hard links, sparseness, device numbers and extended attributes."""

    inode: _Number = 0
    """A number that is equal for files that are hard links of each other; 0 if the file has no other link."""
    sparse: bool = False
    device: tuple[_Id, _Id] | None = None
    """The major and minor number, if the file is a device."""
    extended: tuple[tuple[bytes, bytes], ...] = ()
    """The names and values of the extended attributes."""
    unread: tuple[bytes, ...] = ()
    """The names of the extended attributes that could not be stored."""
    users: tuple[Account, ...] = ()
    """The users that the file's ACLs mention."""
    groups: tuple[Account, ...] = ()
    """The groups that the file's ACLs mention."""


NO_EXTRAS: Final = Extras()


class Attributes(Struct, frozen=True, array_like=True, gc=False):
    """The POSIX attributes of a file, link or folder. Later releases may append fields."""

    mode: Annotated[int, Meta(ge=0, le=0o177777)]
    """All twelve mode bits, plus the file type for `SPECIAL_KINDS`, which are stored as empty files."""
    user: Account
    group: Account
    rare: Extras | None = None

    @classmethod
    def parse(cls, encoded: Buffer) -> Attributes:
        """Decode attributes. Raises `FormatError` if they are malformed."""
        if encoded[:1] != _FOUR_FIELDS:
            try:
                return decode(NamedAttributes, encoded, size_max=ATTRIBUTES_SIZE_MAX, grows=True)
            # A fifth field that is not a valid name is ignored, so that the first four can still be used.
            except FormatError:
                pass
        return decode(cls, encoded, size_max=ATTRIBUTES_SIZE_MAX, grows=True)

    def encode(self) -> bytes:
        """Encode the attributes in at most `ATTRIBUTES_SIZE_MAX` bytes.

        If necessary, the longest extended attributes are dropped, and their names are listed as unread.
        """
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
        """Return "fifo", "socket" or "device" for a special file, and None for any other."""
        return SPECIAL_KINDS.get(self.mode & _TYPE)

    @property
    def visible(self) -> Attributes:
        """Return the attributes without the inode and the sparse flag, which differ between copies of a file."""
        return Attributes(self.mode, self.user, self.group, replace(self.extras, inode=0, sparse=False))


class NamedAttributes(Attributes, frozen=True, array_like=True, gc=False, kw_only=True):
    """Attributes that also record the exact file name, because the stored path was normalized or shortened."""

    name: Annotated[bytes, Meta(max_length=4096)]
    """The file's exact name on the disk, for restoring it.

    If an overlong path was shortened, this is the whole replaced section (`capsa.core.files.long_paths`).
    """


def with_name(encoded: bytes, name: bytes) -> bytes:
    """Add a file's exact on-disk name to its encoded attributes."""
    found = Attributes.parse(encoded)
    return NamedAttributes(found.mode, found.user, found.group, found.rare, name=name).encode()


def name_in(encoded: bytes) -> bytes:
    """Return the exact on-disk file name from encoded attributes; empty if they record none."""
    if encoded[:1] in (b"", _FOUR_FIELDS):
        return b""
    try:
        return decode(NamedAttributes, encoded, size_max=ATTRIBUTES_SIZE_MAX, grows=True).name
    # The bytes are the S3 or WebDAV metadata (`Labels`) that some versions have in place of attributes.
    except FormatError:
        return b""


def look_alike(one: bytes, other: bytes) -> bool:
    """Whether two encoded sets of attributes are equal apart from inode and sparseness. True if either is unknown."""
    try:
        return one == other or not (one and other) or Attributes.parse(one).visible == Attributes.parse(other).visible
    # One of the versions has S3 or WebDAV metadata in place of attributes, so there is nothing to compare.
    except FormatError:
        return True


def is_acl(name: bytes) -> bool:
    """Whether the name of an extended attribute denotes an access ACL or a default ACL."""
    return name.startswith(b"system.") and b"acl" in name


def is_privileged(name: bytes) -> bool:
    """Whether an extended attribute can give a program rights, or is for root alone."""
    return name.startswith((b"security.", b"trusted."))


def acl_entries(acl: bytes) -> list[tuple[int, int, int]]:
    """Return tag, permissions and id of each entry of an ACL; nothing if it is malformed."""
    entries = acl[_ACL_HEADER_SIZE:]
    return [] if len(entries) % _ACL_ENTRY.size else list(_ACL_ENTRY.iter_unpack(entries))


def renumbered(acl: bytes, number_of: Callable[[Tag, int], int | None]) -> bytes | None:
    """Translate the user and group ids in an ACL to those of this computer; None if any has no translation."""
    entries = []
    for tag, permissions, number in acl_entries(acl):
        if (here := number_of(Tag(tag), number) if tag in (Tag.USER, Tag.GROUP) else number) is None:
            return None
        entries.append((tag, here, permissions))
    return acl[:_ACL_HEADER_SIZE] + b"".join(_ACL_ENTRY.pack(tag, bits, here) for tag, here, bits in sorted(entries))


def without_acl(mode: int, acl: bytes) -> int:
    """Return a safe mode for a file whose ACL cannot be restored, which gives nobody more access than before.

    With an ACL, the group bits are only a mask. Without it, the users and groups that it names would count as the
    owning group, or as others.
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
    """Return a safe mode for a file whose group cannot be restored, which gives nobody more access than before."""
    both = mode >> 3 & mode & 0o7
    return mode & ~(_SETGID | 0o077) | both << 3 | both
