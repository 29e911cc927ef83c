"""Change the passphrase, and let the node open the keys by itself: from the keychain, or from a file made for it."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final, Literal, TypeAlias

from capsa.api.home.connection import HomeConnection
from capsa.api.home.folder import Home
from capsa.api.keystore.keychain import forget_keys, recall_keys, system_keychain
from capsa.api.keystore.unattended import SAVED_FILE, choose_passphrase_file, passphrase_file
from capsa.api.keystore.unlock import change_passphrase, unlock_home, unlock_with
from capsa.core.keystore.key_file import check_new_passphrase
from capsa.errors import LockedError, RefusedError, UsageError, from_os_error
from capsa.stores.ownership import write_file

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
        try:
            await asyncio.to_thread(write_file, connection.home.root / SAVED_FILE, passphrase.encode())
        except OSError as error:
            raise from_os_error(error, "The passphrase cannot be saved for backups") from None
        await choose_passphrase_file(connection.home, connection.home.root / SAVED_FILE)


async def forbid_unattended(home: Home) -> None:
    """Take back `allow_unattended`."""
    await choose_passphrase_file(home, None)
    if await asyncio.to_thread(offered_place) == "keychain":
        await asyncio.to_thread(forget_keys, home)


async def replace_passphrase(connection: HomeConnection, old: str, new: str | None) -> None:
    """Set, change or remove the passphrase; backups go on. Raises `UsageError` if the `old` one is wrong."""
    home, new = connection.home, None if new is None else check_new_passphrase(new)
    before, had_file = home.keystore(), passphrase_file(home) == home.root / SAVED_FILE
    try:
        entropy = await unlock_with(old).reveal(home)
    except LockedError as error:
        raise UsageError(error.message) from None
    await change_passphrase(home, before, entropy, new, connection.workers)
    if new is None:
        await choose_passphrase_file(home, None)
    elif had_file:
        await allow_unattended(connection, new, "file")
    else:
        await unlock_home(connection, unlock_with(new), _OPEN_FOR)
