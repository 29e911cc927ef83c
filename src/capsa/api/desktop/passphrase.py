"""Change the passphrase, and let the node unlock the keys unattended, with the keychain or a passphrase file."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final, Literal, TypeAlias

from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.api.keystore.keychain import forget_keys, recall_keys, system_keychain
from capsa.api.keystore.kit import read_own_words
from capsa.api.keystore.new_passphrase import set_passphrase
from capsa.api.keystore.unattended import (
    choose_passphrase_file,
    does_file_unlock,
    passphrase_file,
    save_passphrase,
    was_node_given_passphrase,
)
from capsa.api.keystore.unlock import unlock_home, unlock_with
from capsa.core.keystore.key_file import Keystore, check_new_passphrase
from capsa.errors import LockedError, RefusedError, UsageError

Place: TypeAlias = Literal["keychain", "file"]
_OPEN_FOR: Final = "8h"


def offered_place() -> Place:
    """Return where to keep the secret for unattended unlocking: the keychain if available, or a file. This blocks."""
    with suppress(RefusedError):
        system_keychain()
        return "keychain"
    return "file"


def used_place(home: DataDirectory) -> Place | None:
    """Return whether the node unlocks the keys with a file or the keychain; None if neither. This blocks."""
    return "file" if passphrase_file(home) else "keychain" if recall_keys(home) else None


async def allow_unattended(connection: CommandContext, passphrase: str, place: Place) -> None:
    """Let the node unlock the keys by itself from now on. Raises `UsageError` if the passphrase is wrong."""
    try:
        keys = await unlock_home(connection, unlock_with(passphrase), _OPEN_FOR, keychain=place == "keychain")
    except LockedError as error:
        raise UsageError(error.message) from None
    if place == "file" and keys.passphrase:
        await save_passphrase(connection.home, passphrase)


async def forbid_unattended(home: DataDirectory) -> None:
    """Stop the node from unlocking the keys by itself, whether with a passphrase file or the keychain."""
    await choose_passphrase_file(home, None)
    if await asyncio.to_thread(offered_place) == "keychain":
        await asyncio.to_thread(forget_keys, home)


async def replace_passphrase(connection: CommandContext, old: str, new: str | None) -> str:
    """Set, change or remove the passphrase. Raises `UsageError` if the `old` one is wrong.

    Returns a warning if the node was started with the old passphrase, which the web UI cannot change; else nothing.
    """
    home, new = connection.home, None if new is None else check_new_passphrase(new)
    before = home.keystore()
    try:
        entropy = await unlock_with(old).reveal(home)
    except LockedError as error:
        raise UsageError(error.message) from None
    return await _set_and_unlock(connection, before, entropy, new)


async def reset_passphrase(connection: CommandContext, words: str, new: str) -> str:
    """Replace a forgotten passphrase by using the recovery words. Returns a warning like `replace_passphrase`.

    Raises `UsageError`, and changes nothing, unless the words are the owner's.
    """
    home = connection.home
    return await _set_and_unlock(connection, home.intact_keystore(), read_own_words(home, words), new)


async def _set_and_unlock(connection: CommandContext, before: Keystore | None, entropy: bytes, new: str | None) -> str:
    home = connection.home
    warning = await set_passphrase(home, before, entropy, new)
    if new is None or not await does_file_unlock(home):
        # A passphrase file that the owner maintains still has the old passphrase. Stop using it, so that the web UI
        # asks again how to unlock the keys.
        await choose_passphrase_file(home, None)
    if new is not None:
        await unlock_home(connection, unlock_with(new), _OPEN_FOR)
    return warning.web if was_node_given_passphrase(home) else ""
