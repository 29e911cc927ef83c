"""Open the owner's keys of a home, and change their passphrase."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Final, TypeAlias

from capsa.api.home.folder import Home
from capsa.api.runtime import SystemEntropy, ThreadWorkers
from capsa.client.link import HomeLink
from capsa.core.control.commands import (
    AreKeysKept,
    Done,
    DropKeys,
    KeysKept,
    KeysTaken,
    TakeKeys,
)
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.key_file import SALT_SIZE, Keystore, OpenKeystore, SealedKeystore
from capsa.core.keystore.passphrases import passphrases_in
from capsa.errors import LockedError, UnknownKindError
from capsa.runtime import Lane, Workers

VARIABLE: Final = "CAPSA_PASSPHRASE"

Passphrase: TypeAlias = str | Callable[[], str] | None
"""A passphrase, or what asks for one; it is called only where it is needed, on a thread."""


def only_unlocked() -> str:
    """Be the passphrase of a program that may use keys only while the home's node keeps them open."""
    raise LockedError("The keys of this home are locked.", "Give the passphrase, or run 'capsa unlock'.")


class Unlocker:
    """Opens the owner's keys: with a passphrase that was given, else as the node keeps them open, else by asking.

    It is an `Unlock`. A face with other sources of passphrases overrides `given` and `ask`.
    """

    def __init__(self, passphrase: Passphrase = None) -> None:
        self._passphrase = passphrase

    async def __call__(self, home: Home, link: HomeLink) -> OwnerKeys:
        return OwnerKeys.from_entropy(await self.reveal(home, link))

    async def reveal(self, home: Home, link: HomeLink | None = None) -> bytes:
        """Return the owner's entropy, from which all keys come; without a link the node is not asked."""
        keystore = home.keystore()
        if isinstance(keystore, OpenKeystore):
            return keystore.reveal(home.owner)
        # Threads of our own: waiting for a person must not hold up what else runs on the caller's.
        with closing(ThreadWorkers()) as workers:
            if passphrases := await self.given(workers):
                return await _open_sealed(home, keystore, passphrases, workers)
            if link is not None and (kept := await _take_keys(link)) is not None:
                return OpenKeystore(kept).reveal(home.owner)
            return await self.ask(home, keystore, workers)

    async def given(self, workers: Workers) -> Sequence[str]:
        """Return what may be the passphrase, the likeliest first; nothing if it has to be asked for."""
        known = (os.environ.get(VARIABLE) or None) if self._passphrase is None else self._passphrase
        return passphrases_in(known) if isinstance(known, str) else ()

    async def ask(self, home: Home, keystore: SealedKeystore, workers: Workers) -> bytes:
        """Ask for the passphrase, and open the keystore with it; `LockedError` if that fails."""
        typed = await workers.run(Lane.READ, self._passphrase if callable(self._passphrase) else only_unlocked)
        return await _open_sealed(home, keystore, passphrases_in(typed), workers)


def unlock_with(passphrase: Passphrase) -> Unlocker:
    """Open keys with this passphrase, else with `CAPSA_PASSPHRASE`, else as the home's node keeps them open."""
    return Unlocker(passphrase)


def are_lent(home: Home, passphrase: Passphrase) -> bool:
    """Whether a program without a passphrase of its own has keys only as long as the home's node keeps them open."""
    has_none = passphrase is only_unlocked or (passphrase is None and not os.environ.get(VARIABLE))
    return has_none and isinstance(home.keystore(), SealedKeystore)


async def stop_keeping(link: HomeLink) -> None:
    """Have the home's node forget the keys."""
    with suppress(UnknownKindError):  # a node of an earlier version keeps none
        await link.ask(DropKeys(), Done)


async def ask_how_long(link: HomeLink) -> int:
    """Return for how many more seconds the home's node keeps the keys open."""
    try:
        return (await link.ask(AreKeysKept(), KeysKept)).seconds
    except UnknownKindError:
        return 0


async def change_passphrase(
    home: Home, before: Keystore, entropy: bytes, passphrase: str | None, workers: Workers
) -> None:
    """Seal the owner's keys under a new passphrase, or keep them open from now on.

    `before` is the keystore as it was read first: `RefusedError` if another process changed it meanwhile.
    """
    after: Keystore = OpenKeystore(entropy)
    if passphrase is not None:
        salt = SystemEntropy().take(SALT_SIZE)
        after = await workers.run(
            Lane.SEAL, partial(SealedKeystore.seal, entropy, passphrase, owner=home.owner, salt=salt)
        )
    if after != before:
        await workers.run(Lane.DISK, home.replace_keystore, before, after)


async def _take_keys(link: HomeLink) -> bytes | None:
    """Return the owner's entropy, if the home's node keeps it open."""
    try:
        return (await link.ask(TakeKeys(), KeysTaken)).entropy or None
    except UnknownKindError:  # a node of an earlier version, which keeps none
        return None


async def _open_sealed(home: Home, keystore: SealedKeystore, passphrases: Sequence[str], workers: Workers) -> bytes:
    """Open the keystore with the first of these that does; `LockedError` if none does."""
    for passphrase in passphrases[:-1]:
        with suppress(LockedError):
            return await workers.run(Lane.SEAL, keystore.reveal, home.owner, passphrase)
    return await workers.run(Lane.SEAL, keystore.reveal, home.owner, passphrases[-1])
