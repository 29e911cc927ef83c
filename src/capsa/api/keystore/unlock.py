"""Unlock the owner's keys, have the node keep them unlocked for a while, and change their passphrase."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Final, TypeAlias

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import DataDirectory
from capsa.api.results import KeysState
from capsa.api.runtime import SystemEntropy, ThreadWorkers
from capsa.client.link import ControlClient
from capsa.core.control.commands import (
    KEYS_SECONDS_MAX,
    AreKeysKept,
    DropKeys,
    KeepKeys,
    TakeKeys,
)
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.key_file import SALT_SIZE, Keystore, OpenKeystore, SealedKeystore, passphrases_in
from capsa.core.text.quantities import parse_duration
from capsa.core.text.times import moment
from capsa.errors import LockedError, RefusedError, UsageError
from capsa.runtime import Lane, Workers

VARIABLE: Final = "CAPSA_PASSPHRASE"

Passphrase: TypeAlias = str | Callable[[], str] | None
"""A passphrase, or a function that prompts for it. The function is called in a thread, and only if needed."""
OPEN_SECONDS_MAX: Final = KEYS_SECONDS_MAX
"""The longest time for which a node keeps the keys unlocked."""


def only_unlocked() -> str:
    """Raise `LockedError` instead of prompting. Pass this as the passphrase to use only already unlocked keys."""
    raise LockedError(
        "The keys are locked.", advise("Give the passphrase, or run `capsa unlock`.", web="Give the passphrase.")
    )


class Unlocker:
    """Unlocks the owner's keys with a given passphrase, or else gets them from the node, or else prompts.

    It implements `Unlock`. A frontend with other sources of passphrases overrides `given` and `ask`.
    """

    def __init__(self, passphrase: Passphrase = None) -> None:
        self._passphrase = passphrase

    async def __call__(self, home: DataDirectory, link: ControlClient) -> OwnerKeys:
        return OwnerKeys.from_entropy(await self.reveal(home, link))

    async def reveal(self, home: DataDirectory, link: ControlClient | None = None) -> bytes:
        """Return the owner's master secret, from which all keys are derived.

        The node is asked only if `link` is given.
        """
        keystore = home.keystore()
        if isinstance(keystore, OpenKeystore):
            return keystore.reveal(home.owner)
        # Separate threads are used, so that waiting for the user's input does not block the caller's workers.
        with closing(ThreadWorkers()) as workers:
            if passphrases := await self.given(workers):
                return await self._open_with_any(home, keystore, passphrases, workers)
            if link is not None and (kept := await _take_keys(link)) is not None:
                return OpenKeystore(kept).reveal(home.owner)
            return await self.ask(home, keystore, workers)

    async def given(self, workers: Workers) -> Sequence[str]:
        """Return the candidate passphrases that are known without prompting, the likeliest first."""
        known = (os.environ.get(VARIABLE) or None) if self._passphrase is None else self._passphrase
        return passphrases_in(known) if isinstance(known, str) else ()

    async def ask(self, home: DataDirectory, keystore: SealedKeystore, workers: Workers) -> bytes:
        """Ask for the passphrase, and open the keystore with it; `LockedError` if that fails."""
        typed = await workers.run(Lane.READ, self._passphrase if callable(self._passphrase) else only_unlocked)
        return await self._open_with_any(home, keystore, passphrases_in(typed), workers)

    async def open_with(
        self, home: DataDirectory, keystore: SealedKeystore, passphrase: str, workers: Workers
    ) -> bytes:
        """Open the keystore with exactly this passphrase; `LockedError` if it is wrong."""
        return await workers.run(Lane.SEAL, keystore.reveal, home.owner, passphrase)

    async def _open_with_any(
        self, home: DataDirectory, keystore: SealedKeystore, passphrases: Sequence[str], workers: Workers
    ) -> bytes:
        """Try the passphrases in turn, and return the owner's entropy; `LockedError` if all of them are wrong."""
        for passphrase in passphrases[:-1]:
            with suppress(LockedError):
                return await self.open_with(home, keystore, passphrase, workers)
        return await self.open_with(home, keystore, passphrases[-1], workers)


def unlock_with(passphrase: Passphrase) -> Unlocker:
    """Return an `Unlocker` that uses this passphrase, or else `CAPSA_PASSPHRASE`, or else the node's unlocked keys."""
    return Unlocker(passphrase)


def must_borrow_keys(home: DataDirectory, passphrase: Passphrase) -> bool:
    """Whether a program must borrow the unlocked keys from the node, because it lacks the required passphrase."""
    has_none = passphrase is only_unlocked or (passphrase is None and not os.environ.get(VARIABLE))
    return has_none and isinstance(home.keystore(), SealedKeystore)


async def unlock_home(
    connection: CommandContext, unlocker: Unlocker, time: str, *, keychain: bool = False
) -> KeysState:
    """Have the running node keep the keys unlocked for a duration such as `8h`.

    If `keychain` is set, the keys are also stored in the system's keychain until they are removed; that needs no
    running node. Raises `LockedError` if the passphrase is wrong.
    """
    home, seconds = connection.home, parse_duration(time)
    if seconds > OPEN_SECONDS_MAX:
        raise UsageError(f"Keys cannot be unlocked for {time}.", f"Give at most {OPEN_SECONDS_MAX // 86400}d.")
    if isinstance(home.keystore(), OpenKeystore):
        return KeysState(passphrase=False, unlocked=True)
    if not connection.facts.serving and not keychain:
        raise RefusedError(
            "The node is not running, and only a running node can keep the keys unlocked.",
            advise("Start one with `capsa up`, then run `capsa unlock` again."),
        )
    # The keys are not taken from the node, because extending their unlocked time must require the passphrase.
    entropy = await unlocker.reveal(home)
    if keychain:
        # This import is deferred because every command loads this module.
        from capsa.api.keystore.keychain import remember_keys

        await asyncio.to_thread(remember_keys, home, entropy)
    if not connection.facts.serving:
        return KeysState(passphrase=True, unlocked=False)
    return _kept_for(connection, (await connection.link.ask(KeepKeys(entropy, seconds))).seconds)


async def read_keys_state(connection: CommandContext) -> KeysState:
    """Return whether the keys have a passphrase, and until when they are unlocked."""
    if isinstance(connection.home.keystore(), OpenKeystore):
        return KeysState(passphrase=False, unlocked=True)
    return _kept_for(connection, await ask_unlocked_seconds(connection.link))


def _kept_for(connection: CommandContext, seconds: int) -> KeysState:
    until = moment(connection.clock.now() + seconds) if seconds else None
    return KeysState(passphrase=True, unlocked=seconds > 0, until=until)


async def lock_node_keys(link: ControlClient) -> None:
    """Have the local node discard the unlocked keys."""
    await link.ask(DropKeys())


async def ask_unlocked_seconds(link: ControlClient) -> int:
    """Return for how many more seconds the local node keeps the keys unlocked; 0 if they are locked."""
    return (await link.ask(AreKeysKept())).seconds


async def change_passphrase(
    home: DataDirectory, before: Keystore | None, entropy: bytes, passphrase: str | None, workers: Workers
) -> None:
    """Encrypt the keystore with a new passphrase, or store it unencrypted if the passphrase is None.

    `before` is the keystore as `DataDirectory.intact_keystore` returned it earlier. Raises `RefusedError` if another
    process has changed it since.
    """
    after: Keystore = OpenKeystore(entropy)
    if passphrase is not None:
        salt = SystemEntropy().take(SALT_SIZE)
        after = await workers.run(
            Lane.SEAL, partial(SealedKeystore.seal, entropy, passphrase, owner=home.owner, salt=salt)
        )
    if after != before:
        await workers.run(Lane.DISK, home.replace_keystore, before, after)


async def _take_keys(link: ControlClient) -> bytes | None:
    """Return the owner's master secret from the local node; None if the node has no unlocked keys."""
    return (await link.ask(TakeKeys())).entropy or None
