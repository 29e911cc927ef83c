"""The extended attributes of macOS, under the names that Linux can hold: `NAME` is stored as `user.NAME`, as by rsync.

They include Finder's tags and comments, the Finder info and the resource fork. An ACL is listed, but cannot be read.
"""

from __future__ import annotations

import ctypes
import errno
import os
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, Final

import xattr

_PREFIX: Final = b"user."
_FORK: Final = b"com.apple.ResourceFork"
_FORK_SIZE_MAX: Final = 64 * 1024
"""The largest resource fork that is read, which is Linux's limit for an attribute. A fork can have gigabytes."""
_QUARANTINE: Final = b"com.apple.quarantine"
_MANAGED: Final = (
    *(b"com.apple.provenance", b"com.apple.macl", b"com.apple.rootless", b"com.apple.decmpfs", b"com.apple.system."),
    *(b"com.apple.lastuseddate#", b"com.apple.fileprovider.dir#", b"com.apple.fileprovider.fpfs#"),
)
"""The prefixes of attributes that macOS manages itself.

They describe this copy of a file, and most cannot be set or removed.
"""
_ACL_TYPE_EXTENDED: Final = 0x100
_STANDARD_ENTRY: Final = b"group:ABCDEFAB-CDEF-ABCD-EFAB-CDEF0000000C:everyone:12:deny:delete"
"""The ACL entry that macOS gives to every home directory, and to folders such as Documents and Pictures."""


def list_names(target: int | str) -> list[bytes]:
    """Return the stored names of the attributes that macOS does not manage itself."""
    names = map(os.fsencode, _attributes(target).list())
    return [_PREFIX + name for name in names if not name.startswith(_MANAGED)]


def native_name(name: bytes) -> bytes | None:
    """Return the name on macOS; None for an attribute of the Linux kernel, such as a POSIX ACL."""
    return name.removeprefix(_PREFIX) if name.startswith(_PREFIX) else None


def read(target: int | str, name: bytes) -> bytes | None:
    """Return an extended attribute's value; None for a Linux-only name or a large resource fork. Raises `OSError`."""
    if (native := native_name(name)) is None:
        return None
    if native == _FORK and isinstance(target, str):
        with suppress(OSError):
            if Path(target, "..namedfork", "rsrc").stat().st_size > _FORK_SIZE_MAX:
                return None
    return bytes(_attributes(target).get(native))


def write(target: int | str, name: bytes, value: bytes | None) -> None:
    """Set or remove an attribute. Raises `OSError`."""
    native, attributes = native_name(name), _attributes(target)
    if native is None or native.startswith(_MANAGED):
        raise OSError(errno.ENOTSUP, os.strerror(errno.ENOTSUP))
    # Gatekeeper's quarantine mark is restored, but a mark that macOS has set is never replaced or removed.
    if native == _QUARANTINE:
        if value is not None and os.fsdecode(native) not in attributes.list():
            attributes.set(native, value)
        return
    if value is None or (native == _FORK and os.fsdecode(native) in attributes.list()):
        # A resource fork is overwritten in place, so the end of a longer one would remain unless it is removed first.
        attributes.remove(native)
    if value is not None:
        attributes.set(native, value)


def has_acl(target: int | str) -> bool:
    """Whether a file has an ACL other than that of the standard folders."""
    libc = _libc()
    if isinstance(target, int):
        acl = libc.acl_get_fd_np(target, _ACL_TYPE_EXTENDED)
    else:
        acl = libc.acl_get_link_np(os.fsencode(target), _ACL_TYPE_EXTENDED)
    if not acl:
        return False
    text = libc.acl_to_text(acl, None)
    try:
        return not text or any(line != _STANDARD_ENTRY for line in ctypes.string_at(text).splitlines()[1:])
    finally:
        for allocated in filter(None, (text, acl)):
            libc.acl_free(allocated)


def _attributes(target: int | str) -> Any:
    # XATTR_NOFOLLOW is only valid for a path. With a descriptor, it causes EINVAL.
    return xattr.xattr(target, 0 if isinstance(target, int) else xattr.XATTR_NOFOLLOW)


@cache
def _libc() -> ctypes.CDLL:
    libc = ctypes.CDLL(None)
    for function in (libc.acl_get_fd_np, libc.acl_get_link_np, libc.acl_to_text):
        function.restype = ctypes.c_void_p
    libc.acl_to_text.argtypes, libc.acl_free.argtypes = (ctypes.c_void_p, ctypes.c_void_p), (ctypes.c_void_p,)
    return libc
