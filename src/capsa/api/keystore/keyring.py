"""A home's keys, opened with the passphrase for a while, for all programs of the owner."""

from __future__ import annotations

from capsa.api.home.connection import HomeConnection
from capsa.api.keystore.unlock import OPEN_SECONDS_MAX, ask_how_long, keep_open, open_sealed
from capsa.api.results import KeysState, moment
from capsa.core.keystore.key_file import OpenKeystore
from capsa.core.keystore.passphrases import passphrases_in
from capsa.core.text.quantities import parse_duration
from capsa.errors import RefusedError, UsageError


async def unlock_home(connection: HomeConnection, passphrase: str, time: str) -> KeysState:
    """Have the home's running node keep the keys open for so long; `LockedError` if the passphrase is wrong."""
    seconds = parse_duration(time)
    if not 0 < seconds <= OPEN_SECONDS_MAX:
        raise UsageError(f"Keys cannot be unlocked for {time}.", f"Give at most {OPEN_SECONDS_MAX // 86400}d.")
    keystore = connection.home.keystore()
    if isinstance(keystore, OpenKeystore):
        return KeysState(passphrase=False, unlocked=True)
    if not connection.facts.serving:
        raise RefusedError("Only a running node can keep the keys unlocked.", "Start one with 'capsa up'.")
    entropy = await open_sealed(connection.home, keystore, passphrases_in(passphrase), connection.workers)
    kept = await keep_open(connection.link, entropy, seconds)
    return KeysState(passphrase=True, unlocked=True, until=moment(connection.clock.now() + kept))


async def look_at_keys(connection: HomeConnection) -> KeysState:
    """Return whether the keys have a passphrase, and until when they are open."""
    if isinstance(connection.home.keystore(), OpenKeystore):
        return KeysState(passphrase=False, unlocked=True)
    kept = await ask_how_long(connection.link)
    until = moment(connection.clock.now() + kept) if kept else None
    return KeysState(passphrase=True, unlocked=kept > 0, until=until)
