"""The users and groups of this computer, by number and by name."""

from __future__ import annotations

from functools import cache

from capsa.core.files.attributes import NO_OWNER, Account, Tag
from capsa.platform.accounts import HAS_OWNERS, account_name, account_number, own_account


class Accounts:
    """Caches look-ups of users and groups by name and by number, because a name service may be slow."""

    def __init__(self) -> None:
        self.named = cache(_named)
        self.number_of = cache(_number_of)


def _named(tag: Tag, number: int) -> Account:
    if not HAS_OWNERS:
        return NO_OWNER
    name = account_name(number, is_group=tag is not Tag.USER) or ""
    return Account(number, name if name.isprintable() else "")


def _number_of(tag: Tag, account: Account) -> int | None:
    """Map a stored user or group to its numeric id on this computer; None if there is no match.

    If the name is unknown here, the stored id is used, unless it belongs to a local account other than the current one.
    A file without an owner gets the current account.
    """
    own = own_account(is_group=tag is not Tag.USER)
    if account == NO_OWNER:
        return own
    if not account.name:
        return account.number
    if (number := account_number(account.name, is_group=tag is not Tag.USER)) is not None:
        return number
    return account.number if account.number == own or not _named(tag, account.number).name else None
