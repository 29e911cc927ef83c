"""Read and write the extended attributes of a file, given by descriptor or path. Symbolic links are not followed.

Names are those of Linux on every system, so that a backup of one system is restored on another. On Windows, no file
has extended attributes, and none can be set.
"""

from __future__ import annotations

import errno
import os
import sys
from typing import Final, TypeAlias

Target: TypeAlias = int | str

HAS_EXTENDED: Final = sys.platform in ("linux", "darwin")
MACOS_ACL: Final = b"system.macos_acl"
"""The name of a pseudo-attribute that marks a file with a macOS ACL. It can be neither read nor set."""
_UNSUPPORTED: Final = (errno.ENOTSUP, errno.ENOSYS)


def list_extended(target: Target) -> list[bytes]:
    """Return the sorted names of a file's extended attributes; none if unsupported. Raises `OSError`."""
    try:
        if sys.platform == "linux":
            return sorted(map(os.fsencode, os.listxattr(target, follow_symlinks=isinstance(target, int))))
        elif sys.platform == "darwin":
            from capsa.platform.macos import extended as macos

            return sorted(macos.list_names(target) + [MACOS_ACL] * macos.has_acl(target))
        else:
            return []
    except OSError as error:
        if error.errno in _UNSUPPORTED:
            return []
        raise


def get_extended(target: Target, name: bytes) -> bytes | None:
    """Return the value of an extended attribute; None if it is missing or cannot be read."""
    try:
        if sys.platform == "linux":
            return os.getxattr(target, name, follow_symlinks=isinstance(target, int))
        elif sys.platform == "darwin":
            from capsa.platform.macos import extended as macos

            return macos.read(target, name)
        else:
            return None
    except OSError:
        return None


def set_extended(target: Target, name: bytes, value: bytes | None) -> bool:
    """Set an extended attribute, or remove it if `value` is None. Return whether that succeeded."""
    try:
        if sys.platform == "linux":
            if value is None:
                os.removexattr(target, name, follow_symlinks=isinstance(target, int))
            else:
                os.setxattr(target, name, value, follow_symlinks=isinstance(target, int))
        elif sys.platform == "darwin":
            from capsa.platform.macos import extended as macos

            macos.write(target, name, value)
    except OSError, ValueError:
        return False
    return HAS_EXTENDED


def as_native(attributes: dict[bytes, bytes]) -> dict[bytes, bytes]:
    """Convert the names of stored extended attributes to this system's names, omitting those that it cannot have."""
    if sys.platform == "darwin":
        from capsa.platform.macos.extended import native_name

        return {native: value for name, value in attributes.items() if (native := native_name(name))}
    else:
        return attributes
