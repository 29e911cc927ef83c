"""Have a home's node keep the owner's keys open for a while, for all programs of the owner."""

from __future__ import annotations

import asyncio
from typing import Final

from capsa.api.home.connection import HomeConnection
from capsa.api.keystore.keychain import remember_keys
from capsa.api.keystore.unlock import Unlocker, ask_how_long
from capsa.api.results import KeysState, moment
from capsa.core.control.commands import (
    KEYS_SECONDS_MAX,
    KeepKeys,
    KeysKept,
)
from capsa.core.keystore.key_file import OpenKeystore
from capsa.core.text.quantities import parse_duration
from capsa.errors import RefusedError, UsageError

OPEN_SECONDS_MAX: Final = KEYS_SECONDS_MAX
"""For how long a node keeps keys open at most."""


async def unlock_home(
    connection: HomeConnection, unlocker: Unlocker, time: str, *, keychain: bool = False
) -> KeysState:
    """Have the home's running node keep the keys open for so long, and the system's `keychain` until they are removed.

    Raises `LockedError` if the passphrase is wrong.
    """
    home, seconds = connection.home, parse_duration(time)
    if seconds > OPEN_SECONDS_MAX:
        raise UsageError(f"Keys cannot be unlocked for {time}.", f"Give at most {OPEN_SECONDS_MAX // 86400}d.")
    if isinstance(home.keystore(), OpenKeystore):
        return KeysState(passphrase=False, unlocked=True)
    if not connection.facts.serving:
        raise RefusedError(
            "No node runs in this home, and only a node can keep the keys unlocked.",
            "Start one with 'capsa up', then run 'capsa unlock' again.",
        )
    entropy = await unlocker.reveal(home)  # not from the node: only the passphrase can make the keys stay longer
    if keychain:
        await asyncio.to_thread(remember_keys, home, entropy)
    return _kept_for(connection, (await connection.link.ask(KeepKeys(entropy, seconds), KeysKept)).seconds)


async def look_at_keys(connection: HomeConnection) -> KeysState:
    """Return whether the keys have a passphrase, and until when they are open."""
    if isinstance(connection.home.keystore(), OpenKeystore):
        return KeysState(passphrase=False, unlocked=True)
    return _kept_for(connection, await ask_how_long(connection.link))


def _kept_for(connection: HomeConnection, seconds: int) -> KeysState:
    until = moment(connection.clock.now() + seconds) if seconds else None
    return KeysState(passphrase=True, unlocked=seconds > 0, until=until)
