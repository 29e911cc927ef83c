"""Read the attributes of files from the disk, for a put. Synchronous."""

from __future__ import annotations

import stat
from collections.abc import Sequence
from typing import Final

from capsa.client.files.accounts import Accounts
from capsa.client.files.disk_paths import as_text
from capsa.client.scan.mounts import FileSystems, kind_of
from capsa.client.scan.sources import BLOCK_SIZE, Fingerprint
from capsa.core.files.attributes import (
    ACCESS_ACL,
    ALL_EXTENDED,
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
from capsa.platform.machine.mounts import lacks_extended_attributes
from capsa.platform.status import Status, split_device

_HOLE_SIZE_MIN: Final = 4096
_SHOWN: Final = {MACOS_ACL: "its ACL", ALL_EXTENDED: "its extended attributes"}


class AttributeReader:
    """Reads and encodes the owners, permissions and extended attributes of files, and caches common combinations.

    The result names the attributes that are unreadable or too large; see `find_dropped`.
    """

    def __init__(self) -> None:
        self._systems = FileSystems()
        self._accounts = Accounts()
        self._plain: dict[tuple[int, int, int], bytes] = {}

    def read(self, path: str, found: Status) -> tuple[Fingerprint, bytes]:
        """Return a file's fingerprint and encoded attributes, given its `stat` result. Links are not followed."""
        extras = self._extras(path, found)
        if extras != NO_EXTRAS:
            return Fingerprint.of(found, dict(extras.extended).get(ACCESS_ACL)), self._encode(found, extras)
        alike = found.st_mode, found.st_uid, found.st_gid
        if alike not in self._plain:
            self._plain[alike] = self._encode(found, None)
        return Fingerprint.of(found), self._plain[alike]

    def _encode(self, found: Status, extras: Extras | None) -> bytes:
        mode = found.st_mode if stat.S_IFMT(found.st_mode) in SPECIAL_KINDS else stat.S_IMODE(found.st_mode)
        named = self._accounts.named
        return Attributes(mode, named(Tag.USER, found.st_uid), named(Tag.GROUP, found.st_gid), extras).encode()

    def _extras(self, path: str, found: Status) -> Extras:
        values = self._read_extended(path, found)
        mode = found.st_mode
        is_linked = found.st_nlink > 1 and not stat.S_ISDIR(mode)
        is_sparse = found.st_blocks * BLOCK_SIZE + _HOLE_SIZE_MIN <= found.st_size and stat.S_ISREG(mode)
        is_device = stat.S_ISBLK(mode) or stat.S_ISCHR(mode)
        if not (values or is_linked or is_sparse or is_device):
            return NO_EXTRAS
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

    def _read_extended(self, path: str, found: Status) -> dict[bytes, bytes | None]:
        """Return the values of a file's extended attributes by name, with None for each one that is unreadable."""
        try:
            values = {name: get_extended(path, name) for name in list_extended(path)}
            if None in values.values():
                # An attribute that was removed after it was listed is not lost.
                return {name: values[name] for name in list_extended(path) if name in values}
        except FileNotFoundError, NotADirectoryError:
            # The file was deleted after its folder was listed.
            return {}
        except OSError:
            kind = kind_of(self._systems.name_of(found, lambda: path))
            return {} if lacks_extended_attributes(kind) else {ALL_EXTENDED: None}
        return values

    def _named_in(self, acls: list[bytes], tag: Tag) -> tuple[Account, ...]:
        numbers = {number for acl in acls for of, _, number in acl_entries(acl) if of == tag}
        return tuple(self._accounts.named(tag, number) for number in sorted(numbers))


def find_dropped(encoded: bytes) -> tuple[str, ...]:
    """Return the printable names of the attributes that a file has, and that its encoded attributes lack."""
    unread = Attributes.parse(encoded).extras.unread if encoded else ()
    return tuple(_SHOWN.get(name) or as_text(name) for name in unread)


def describe_dropped(stored_path: str, names: Sequence[str]) -> str:
    """Say which attributes a stored file lacks, and why. The names are those from `find_dropped`."""
    reasons = ["capsa does not store the ACLs of macOS."] if _SHOWN[MACOS_ACL] in names else []
    if list(names) != [_SHOWN[MACOS_ACL]]:
        reasons.append(f"Extended attributes must be readable, and fit into {ATTRIBUTES_SIZE_MAX:,} bytes per file.")
    return f"{stored_path} is stored without {', '.join(names)}. {' '.join(reasons)}"
