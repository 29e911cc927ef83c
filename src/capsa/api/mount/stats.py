"""Translate a stored file into the answers of stat(2) and getxattr(2) on this computer."""

from __future__ import annotations

import stat
from functools import lru_cache
from hashlib import blake2b
from typing import Final

from msgspec import Struct

from capsa.api.view.tree import Item
from capsa.client.encode.intake import FILE_MODE, FOLDER_MODE
from capsa.client.files.accounts import Accounts
from capsa.core.catalog.notes import attributes_of, read_attributes
from capsa.core.files.attributes import ACCESS_ACL, DEFAULT_ACL, Account, Attributes, Tag, renumbered
from capsa.core.files.filenames import unescape_path
from capsa.core.files.pages import Kind, Root
from capsa.errors import FormatError
from capsa.platform.accounts import own_account
from capsa.platform.extended import as_native
from capsa.platform.folders import join_device

_TYPES: Final = {Kind.FILE: stat.S_IFREG, Kind.LINK: stat.S_IFLNK, Kind.FOLDER: stat.S_IFDIR}
_UNKNOWN_MODES: Final = {Kind.FILE: 0o600, Kind.LINK: 0o777, Kind.FOLDER: 0o700}
"""The permissions to show while a file's real mode cannot be fetched.

They are restrictive, so that a copy from the mount is not more widely readable than the original.
"""
_KINDS_OF_ACCESS_MAX: Final = 1024


class Access(Struct, frozen=True, gc=False):
    """The mode, ownership and flags of a file in a mount. Many files share one instance."""

    mode: int
    """The file type and the permission bits, as in `st_mode`."""
    user: int
    group: int
    is_linked: bool = False
    """Whether the file has several hard links."""
    device: int = 0
    is_extended: bool = False
    """Whether the file has extended attributes."""


class Stat(Struct, frozen=True, gc=False):
    """The result of stat(2) for a path in a mount."""

    inode: int
    access: Access
    size: int
    mtime_ns: int


class Scope(Struct, frozen=True):
    """A subtree of a mount with its own inode numbers: the current files, or a snapshot."""

    name: bytes
    """The prefix that is hashed with each path to get its inode number."""
    mtime_ns: int
    """The modification time for folders that have no stored time."""


class Stats:
    """Converts stored file metadata to stat results and extended attributes for a mount.

    Stored user and group names are mapped to local accounts, as in a restore. The fallback is this process's user and
    group.
    """

    def __init__(self) -> None:
        self._accounts = Accounts()
        self._own = {Tag.USER: own_account(), Tag.GROUP: own_account(is_group=True)}
        self._stored = lru_cache(_KINDS_OF_ACCESS_MAX)(self._parse)
        self.plain = lru_cache(_KINDS_OF_ACCESS_MAX)(self._plain)
        """A cached function that returns an `Access` with the given mode, owned by the current user."""

    def of(self, scope: Scope, item: Item, root: Root | None = None) -> Stat:
        """Return the stat result of a stored file or folder.

        Some files have their mode or link target only in their first block (see `needs_root`). Without `root`, these
        values are guessed.
        """
        version, name = item.version, item.path.encode()
        if version is None:
            return Stat(inode_of(scope.name, name), self.plain(stat.S_IFDIR | FOLDER_MODE), 0, scope.mtime_ns)
        kind, encoded = version.kind, attributes_of(version)
        access = self._stored(kind, encoded) if encoded else None
        if access is None:
            by_program = FOLDER_MODE if kind is Kind.FOLDER else FILE_MODE
            mode = root.mode if root else by_program if encoded else _UNKNOWN_MODES[kind]
            access = self.plain(_TYPES[kind] | mode)
        elif access.is_linked:
            # Hard links share an inode number. As in a restore, they are recognised by content, time and attributes.
            name = b"\0%b%d%b" % (version.digest, version.mtime_ns, encoded)
        size = len(unescape_path(root.link_target)) if root and kind is Kind.LINK else version.size
        return Stat(inode_of(scope.name, name), access, size, version.mtime_ns)

    def extended(self, item: Item) -> dict[bytes, bytes]:
        """Return the extended attributes of an item."""
        if item.version is None or (attributes := read_attributes(item.version)) is None:
            return {}
        extras = attributes.extras
        named = {Tag.USER: extras.users, Tag.GROUP: extras.groups}

        def number_of(tag: Tag, number: int) -> int | None:
            stored = next((one for one in named[tag] if one.number == number), Account(number, ""))
            return self._accounts.number_of(tag, stored)

        found = {
            name: renumbered(value, number_of) if name in (ACCESS_ACL, DEFAULT_ACL) else value
            for name, value in extras.extended
        }
        return as_native({name: value for name, value in found.items() if value is not None})

    def _plain(self, mode: int) -> Access:
        return Access(mode, self._own[Tag.USER], self._own[Tag.GROUP])

    def _parse(self, kind: Kind, encoded: bytes) -> Access | None:
        try:
            attributes = Attributes.parse(encoded)
        except FormatError:
            # A file that a program has stored, for example through S3, has labels instead of POSIX attributes.
            return None
        extras, is_special = attributes.extras, attributes.special and kind is Kind.FILE
        return Access(
            attributes.mode if is_special else _TYPES[kind] | stat.S_IMODE(attributes.mode),
            self._number(Tag.USER, attributes.user),
            self._number(Tag.GROUP, attributes.group),
            bool(extras.inode) and kind is not Kind.FOLDER,
            join_device(*(number % 2**31 for number in extras.device)) if extras.device else 0,
            bool(extras.extended),
        )

    def _number(self, tag: Tag, account: Account) -> int:
        return self._own[tag] if (number := self._accounts.number_of(tag, account)) is None else number


def needs_root(item: Item) -> bool:
    """Whether a stat needs the file's first block, for a link's target or for a mode that the catalog lacks."""
    version = item.version
    return version is not None and (version.kind is Kind.LINK or not attributes_of(version))


def inode_of(scope: bytes, name: bytes) -> int:
    """Return a stable inode number by hashing a path.

    Among a million files, a collision has odds of 1 in 10 million.
    """
    return int.from_bytes(blake2b(b"%b/%b" % (scope, name), digest_size=8).digest()) >> 1 or 1
