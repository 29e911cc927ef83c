"""The users and groups that own files. Windows has security descriptors instead, which capsa does not store."""

from __future__ import annotations

import os
import sys
from typing import Final

if sys.platform != "win32":
    import grp
    import pwd

HAS_OWNERS: Final = sys.platform != "win32"
"""Whether the status of a file tells its user and group."""


def account_name(number: int, *, is_group: bool = False) -> str | None:
    """Return the name of a user or group; None if no account has this number."""
    if sys.platform == "win32":
        return None
    else:
        try:
            return grp.getgrgid(number).gr_name if is_group else pwd.getpwuid(number).pw_name
        except KeyError:
            return None


def account_number(name: str, *, is_group: bool = False) -> int | None:
    """Return the number of a user or group; None if no account has this name."""
    if sys.platform == "win32":
        return None
    else:
        try:
            return grp.getgrnam(name).gr_gid if is_group else pwd.getpwnam(name).pw_uid
        except KeyError, ValueError:
            return None


def own_account(*, is_group: bool = False) -> int:
    """Return the number of this process's effective user or group. On Windows it is 0, as in every status."""
    if sys.platform == "win32":
        return 0
    else:
        return os.getegid() if is_group else os.geteuid()
