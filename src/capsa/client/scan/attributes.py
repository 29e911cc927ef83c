"""Read the attributes of files from the disk, for a put. Synchronous."""

from __future__ import annotations

import os
import stat
from collections.abc import Callable
from typing import Final

from capsa.client.files.accounts import Accounts
from capsa.client.files.disk_paths import as_text
from capsa.client.scan.sources import BLOCK_SIZE, Fingerprint
from capsa.core.files.attributes import (
    ACCESS_ACL,
    ATTRIBUTES_SIZE_MAX,
    DEFAULT_ACL,
    NO_EXTRAS,
    SPECIAL_KINDS,
    Account,
    Attributes,
    Extras,
    Tag,
    acl_entries,
)
from capsa.platform.extended import MACOS_ACL, get_extended, list_extended
from capsa.platform.status import Status, split_device

_HOLE_SIZE_MIN: Final = 4096


class AttributeReader:
    """Reads and encodes the owners, permissions and extended attributes of files, and caches common combinations.

    `warn` is called with a message for each file whose attributes cannot all be stored.
    """

    def __init__(self, warn: Callable[[str], None] = lambda sentence: None) -> None:
        self._warn = warn
        self._accounts = Accounts()
        self._plain: dict[tuple[int, int, int], bytes] = {}

    def read(self, path: str, found: Status) -> tuple[Fingerprint, bytes]:
        """Return a file's fingerprint and encoded attributes, given its `stat` result. Links are not followed."""
        extras = self._extras(path, found)
        if extras != NO_EXTRAS:
            encoded = self._encode(found, extras)
            if (extras.extended or extras.unread) and (unread := Attributes.parse(encoded).extras.unread):
                self._warn(_describe_loss(path, unread))
            return Fingerprint.of(found, dict(extras.extended).get(ACCESS_ACL)), encoded
        alike = found.st_mode, found.st_uid, found.st_gid
        if alike not in self._plain:
            self._plain[alike] = self._encode(found, None)
        return Fingerprint.of(found), self._plain[alike]

    def _encode(self, found: Status, extras: Extras | None) -> bytes:
        mode = found.st_mode if stat.S_IFMT(found.st_mode) in SPECIAL_KINDS else stat.S_IMODE(found.st_mode)
        named = self._accounts.named
        return Attributes(mode, named(Tag.USER, found.st_uid), named(Tag.GROUP, found.st_gid), extras).encode()

    def _extras(self, path: str, found: Status) -> Extras:
        try:
            names = list_extended(path)
        except OSError:
            # The file's content cannot be read either, and that error is reported instead.
            names = []
        mode = found.st_mode
        is_linked = found.st_nlink > 1 and not stat.S_ISDIR(mode)
        is_sparse = found.st_blocks * BLOCK_SIZE + _HOLE_SIZE_MIN <= found.st_size and stat.S_ISREG(mode)
        is_device = stat.S_ISBLK(mode) or stat.S_ISCHR(mode)
        if not (names or is_linked or is_sparse or is_device):
            return NO_EXTRAS
        values = {name: get_extended(path, name) for name in names}
        acls = [values.get(name) or b"" for name in (ACCESS_ACL, DEFAULT_ACL)]
        return Extras(
            inode=hash((found.st_dev, found.st_ino)) % (2**63 - 1) + 1 if is_linked else 0,
            sparse=is_sparse,
            device=split_device(found.st_rdev) if is_device else None,
            extended=tuple((name, value) for name, value in values.items() if value is not None),
            unread=tuple(name for name, value in values.items() if value is None),
            users=self._named_in(acls, Tag.USER),
            groups=self._named_in(acls, Tag.GROUP),
        )

    def _named_in(self, acls: list[bytes], tag: Tag) -> tuple[Account, ...]:
        numbers = {number for acl in acls for of, _, number in acl_entries(acl) if of == tag}
        return tuple(self._accounts.named(tag, number) for number in sorted(numbers))


def _describe_loss(path: str, unread: tuple[bytes, ...]) -> str:
    names = ", ".join("its ACL" if name == MACOS_ACL else as_text(name) for name in unread)
    reasons = ["capsa does not store the ACLs of macOS."] if MACOS_ACL in unread else []
    if unread != (MACOS_ACL,):
        reasons.append(f"Extended attributes must be readable, and fit into {ATTRIBUTES_SIZE_MAX:,} bytes per file.")
    return f"{os.fsencode(path).decode(errors='backslashreplace')} is stored without {names}. {' '.join(reasons)}"
