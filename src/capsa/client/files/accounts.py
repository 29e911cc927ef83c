"""The users and groups of this computer, by number and by name."""

from __future__ import annotations

import grp
import os
import pwd
from functools import cache

from capsa.core.files.attributes import Account, Tag


class Accounts:
    """Looks up users and groups, each once: a name service may be slow. `tag` tells which of the two is meant."""

    def __init__(self) -> None:
        self.named = cache(_named)
        self.number_of = cache(_number_of)


def _named(tag: Tag, number: int) -> Account:
    try:
        name = pwd.getpwuid(number).pw_name if tag is Tag.USER else grp.getgrgid(number).gr_name
    except KeyError:
        name = ""
    return Account(number, name if name.isprintable() else "")


def _number_of(tag: Tag, account: Account) -> int | None:
    """Return the number that a stored account has here; None if it has none.

    Where the name is unknown the stored number counts, unless it is that of another account than this one.
    """
    if not account.name:
        return account.number
    try:
        return pwd.getpwnam(account.name).pw_uid if tag is Tag.USER else grp.getgrnam(account.name).gr_gid
    except (KeyError, ValueError):
        own = os.geteuid() if tag is Tag.USER else os.getegid()
        return account.number if account.number == own or not _named(tag, account.number).name else None
