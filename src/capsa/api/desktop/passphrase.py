"""Change the passphrase, and let the node open the keys by itself: from the keychain, or from a file made for it."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final, Literal, TypeAlias

from capsa.api.home.connection import HomeConnection
from capsa.api.home.folder import Home
from capsa.api.keystore.keychain import forget_keys, recall_keys, system_keychain
from capsa.api.keystore.unattended import choose_passphrase_file, passphrase_file, renew_saved, save_passphrase
from capsa.api.keystore.unlock import change_passphrase, unlock_home, unlock_with
from capsa.core.keystore.key_file import check_new_passphrase
from capsa.errors import LockedError, RefusedError, UsageError

Place: TypeAlias = Literal["keychain", "file"]
_OPEN_FOR: Final = "8h"


def offered_place() -> Place:
    """Return the best place from which the node could open the keys. This blocks."""
    with suppress(RefusedError):
        system_keychain()
        return "keychain"
    return "file"


def used_place(home: Home) -> Place | None:
    """Return the place from which the node opens the keys, if any. This blocks."""
    return "file" if passphrase_file(home) else "keychain" if recall_keys(home) else None


async def allow_unattended(connection: HomeConnection, passphrase: str, place: Place) -> None:
    """Let the node open the keys from now on; `UsageError` if the passphrase is wrong."""
    try:
        keys = await unlock_home(connection, unlock_with(passphrase), _OPEN_FOR, keychain=place == "keychain")
    except LockedError as error:
        raise UsageError(error.message) from None
    if place == "file" and keys.passphrase:
        await save_passphrase(connection.home, passphrase)


async def forbid_unattended(home: Home) -> None:
    """Take back `allow_unattended`."""
    await choose_passphrase_file(home, None)
    if await asyncio.to_thread(offered_place) == "keychain":
        await asyncio.to_thread(forget_keys, home)


async def replace_passphrase(connection: HomeConnection, old: str, new: str | None) -> None:
    """Set, change or remove the passphrase. Raises `UsageError` if the `old` one is wrong."""
    home, new = connection.home, None if new is None else check_new_passphrase(new)
    before = home.keystore()
    try:
        entropy = await unlock_with(old).reveal(home)
    except LockedError as error:
        raise UsageError(error.message) from None
    await change_passphrase(home, before, entropy, new, connection.workers)
    if not await renew_saved(home, new):
        await choose_passphrase_file(home, None)  # the owner's own file has the old one: the page asks again
    if new is not None:
        await unlock_home(connection, unlock_with(new), _OPEN_FOR)
