"""Extended attributes on the disk, of an open file or of a path whose last link is not followed.

Python has them on Linux alone: elsewhere no file has any, and none can be set.
"""

from __future__ import annotations

import errno
import os
import sys
from typing import TypeAlias

Target: TypeAlias = int | str

_NONE_THERE = (errno.ENOTSUP, errno.ENOSYS)


def list_extended(target: Target) -> list[bytes]:
    """Return their names, in order; raises `OSError`, but not for a file system without any."""
    if sys.platform != "linux":
        return []
    try:
        return sorted(map(os.fsencode, os.listxattr(target, follow_symlinks=isinstance(target, int))))
    except OSError as error:
        if error.errno in _NONE_THERE:
            return []
        raise


def get_extended(target: Target, name: bytes) -> bytes | None:
    """Return the value of one; None if there is none, or it cannot be read."""
    if sys.platform != "linux":
        return None
    try:
        return os.getxattr(target, name, follow_symlinks=isinstance(target, int))
    except OSError:
        return None


def set_extended(target: Target, name: bytes, value: bytes | None) -> bool:
    """Set one, or remove it if there is no value; return whether that could be done."""
    if sys.platform != "linux":
        return False
    try:
        if value is None:
            os.removexattr(target, name, follow_symlinks=isinstance(target, int))
        else:
            os.setxattr(target, name, value, follow_symlinks=isinstance(target, int))
    except (OSError, ValueError):
        return False
    return True
