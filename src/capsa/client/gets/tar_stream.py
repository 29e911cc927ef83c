"""Write stored files as a tar stream in the pax format, with the headers for attributes and ACLs of tar(5)."""

from __future__ import annotations

import re
import stat
import tarfile
import unicodedata
from decimal import Decimal
from typing import Final

from capsa.advice import at_terminal
from capsa.client.files.disk_paths import as_text
from capsa.client.gets.attributes import PRIVILEGED
from capsa.client.gets.order import hard_link_identity
from capsa.client.gets.reader import FileReader, check_root
from capsa.client.gets.sinks import Writable
from capsa.client.scan.jobs import Progress
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.notes import read_attributes
from capsa.core.files.attributes import (
    ACCESS_ACL,
    DEFAULT_ACL,
    Attributes,
    Extras,
    Tag,
    acl_entries,
    is_acl,
    is_privileged,
    without_acl,
)
from capsa.core.files.filenames import unescape_path
from capsa.core.files.pages import Kind, Root
from capsa.errors import RefusedError
from capsa.runtime import Lane, Workers

_TYPES: Final = {Kind.FILE: tarfile.REGTYPE, Kind.LINK: tarfile.SYMTYPE, Kind.FOLDER: tarfile.DIRTYPE}
_SPECIAL_TYPES: Final = {stat.S_IFIFO: tarfile.FIFOTYPE, stat.S_IFCHR: tarfile.CHRTYPE, stat.S_IFBLK: tarfile.BLKTYPE}
_SET_ID: Final = stat.S_ISUID | stat.S_ISGID
_ACL_HEADERS: Final = {ACCESS_ACL: "SCHILY.acl.access", DEFAULT_ACL: "SCHILY.acl.default"}
_TAG_WORDS: Final = {0x01: "user", 0x02: "user", 0x04: "group", 0x08: "group", 0x10: "mask", 0x20: "other"}
"""The word with which an entry of an ACL begins in the text form of acl(5), by the entry's tag."""
_PLAIN_ACCOUNT: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_.@$-]*")
"""The names of users and groups that need no quoting in an ACL. Other accounts are given by their numbers."""


class TarStream:
    """Writes stored files as a tar archive. Call `open` and `add` for each version, and then `finish`.

    Devices, setuid bits and privileged extended attributes are included only with `privileged`.
    """

    def __init__(self, reader: FileReader, out: Writable, workers: Workers, *, privileged: bool) -> None:
        self._reader = reader
        self._out = out
        self._workers = workers
        self._privileged = privileged
        self._first_names: dict[object, str] = {}

    async def open(self, version: VersionEntry) -> Root:
        """Check that a stored file can be archived, and fetch the root of its block tree, which `add` needs.

        Nothing is written yet, so after a `CapsaError` the archive can continue without this file.
        """
        special = (attributes := read_attributes(version)) and attributes.special
        if special == "socket":
            raise RefusedError("A tar stream cannot hold a socket.", at_terminal("Leave it out with --exclude."))
        if special == "device" and not self._privileged:
            raise RefusedError(f"It is a device{PRIVILEGED}.")
        check_root(root := await self._reader.open(version.cap), version)
        return await self._reader.inlined(root)

    async def add(self, name: str, version: VersionEntry, root: Root, progress: Progress) -> list[str]:
        """Write one archive member, and return the attributes that were omitted. An error truncates the archive."""
        member = tarfile.TarInfo(name)
        member.type, member.mode, member.linkname = (
            _TYPES[version.kind],
            root.mode,
            as_text(unescape_path(root.link_target)),
        )
        member.mtime, headers = version.mtime_ns // 10**9, {"mtime": f"{Decimal(version.mtime_ns).scaleb(-9):f}"}
        attributes = read_attributes(version)
        lacking = self._describe(member, headers, attributes) if attributes else []
        if (identity := hard_link_identity(version)) and self._first_names.setdefault(identity, name) != name:
            member.type, member.linkname = tarfile.LNKTYPE, self._first_names[identity]
        if not all(unicodedata.is_normalized("NFC", path) for path in (name, member.linkname)):
            # Without this header, bsdtar would normalise the name, and could overwrite a file with the composed name.
            headers["hdrcharset"] = "BINARY"
        member.size, member.pax_headers = version.size if member.isreg() else 0, headers
        await self._write(member.tobuf(tarfile.PAX_FORMAT))
        if member.size:
            await self._reader.read(root, self._out, progress=progress)
            await self._write(bytes(-member.size % tarfile.BLOCKSIZE))
        return lacking

    async def finish(self) -> None:
        """Write the end of the archive."""
        await self._write(bytes(2 * tarfile.BLOCKSIZE))

    def _describe(self, member: tarfile.TarInfo, headers: dict[str, str], stored: Attributes) -> list[str]:
        lacking = [*map(as_text, stored.extras.unread)]
        member.type, member.mode = _SPECIAL_TYPES.get(stat.S_IFMT(stored.mode), member.type), stat.S_IMODE(stored.mode)
        member.uid, member.uname = stored.user.number, stored.user.name
        member.gid, member.gname = stored.group.number, stored.group.name
        member.devmajor, member.devminor = stored.extras.device or (0, 0)
        if member.isreg() and member.mode & _SET_ID and not self._privileged:
            member.mode &= ~_SET_ID
            lacking.append(f"setuid or setgid{PRIVILEGED}")
        member.mode = _mode_without_acls(member.mode, stored.extras)
        for name, value in stored.extras.extended:
            if name in _ACL_HEADERS:
                headers[_ACL_HEADERS[name]] = _acl_as_text(value, stored.extras)
            if is_privileged(name) and not self._privileged:
                lacking.append(f"{as_text(name)}{PRIVILEGED}")
            elif name.decode(errors="replace").encode() != name:
                # This name cannot be stored, because the keyword of a pax header must be valid UTF-8.
                lacking.append(as_text(name))
            else:
                headers[f"SCHILY.xattr.{name.decode().replace('%', '%25').replace('=', '%3D')}"] = as_text(value)
        return lacking

    async def _write(self, data: bytes) -> None:
        await self._workers.run(Lane.DISK, self._out.write, memoryview(data))


def _mode_without_acls(mode: int, extras: Extras) -> int:
    """Return a mode that gives no user additional access if the archive is extracted without ACLs.

    With an ACL, the group's bits of a mode are only a mask. A tar that applies the ACL restores that mask from it.
    """
    if any(is_acl(name) and name != DEFAULT_ACL for name in extras.unread):
        return mode & ~0o077
    acl = dict(extras.extended).get(ACCESS_ACL)
    return without_acl(mode, acl) if acl else mode


def _acl_as_text(acl: bytes, extras: Extras) -> str:
    """Return an ACL as in `user::rw-,user:ann:r--:1000`: the number serves a system that lacks the name."""
    accounts: dict[int, dict[int, str]] = {
        Tag.USER: {one.number: one.name for one in extras.users},
        Tag.GROUP: {one.number: one.name for one in extras.groups},
    }
    entries = []
    for tag, bits, number in acl_entries(acl):
        word, permissions = _TAG_WORDS.get(tag, ""), stat.filemode(bits)[-3:]
        if tag not in accounts:
            entries.append(f"{word}::{permissions}")
        elif _PLAIN_ACCOUNT.fullmatch(name := accounts[tag].get(number, "")):
            entries.append(f"{word}:{name}:{permissions}:{number}")
        else:
            entries.append(f"{word}:{number}:{permissions}")
    return ",".join(entries)
