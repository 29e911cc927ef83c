"""How a program opens the owner's keys of a home."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Final, TypeAlias

from capsa.api.home.connection import Unlock
from capsa.api.home.folder import Home
from capsa.api.runtime import SystemEntropy, ThreadWorkers
from capsa.client.link import HomeLink
from capsa.core.control.commands import (
    KEYS_SECONDS_MAX,
    AreKeysKept,
    Done,
    DropKeys,
    KeepKeys,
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
OPEN_SECONDS_MAX: Final = KEYS_SECONDS_MAX
"""For how long a node keeps keys open at most."""

Passphrase: TypeAlias = str | Callable[[], str] | None
"""A passphrase, or what asks for one; it is called only where it is needed, on a thread."""


def only_unlocked() -> str:
    """Be the passphrase of a program that may use keys only while the home's node keeps them open."""
    raise LockedError("The keys of this home are locked.", "Give the passphrase, or run 'capsa unlock'.")


def unlock_with(passphrase: Passphrase) -> Unlock:
    """Open keys with this passphrase, else with `CAPSA_PASSPHRASE`, else as the home's node keeps them open."""

    async def unlock(home: Home, link: HomeLink) -> OwnerKeys:
        return OwnerKeys.from_entropy(await reveal_with(passphrase)(home, link))

    return unlock


def reveal_with(passphrase: Passphrase) -> Callable[[Home, HomeLink], Awaitable[bytes]]:
    """Do as `unlock_with` for the owner's entropy, from which all keys come."""

    async def reveal(home: Home, link: HomeLink) -> bytes:
        keystore = home.keystore()
        if isinstance(keystore, OpenKeystore):
            return keystore.reveal(home.owner)
        with closing(ThreadWorkers()) as workers:
            if isinstance(passphrase, str):
                return await open_sealed(home, keystore, passphrases_in(passphrase), workers)
            if passphrase is None and (known := os.environ.get(VARIABLE)):
                return await open_sealed(home, keystore, passphrases_in(known), workers)
            if (kept := await ask_node(link)) is not None:
                return OpenKeystore(kept).reveal(home.owner)
            typed = await workers.run(Lane.READ, passphrase or only_unlocked)
            return await open_sealed(home, keystore, passphrases_in(typed), workers)

    return reveal


def are_lent(home: Home, passphrase: Passphrase) -> bool:
    """Whether a program without a passphrase of its own has keys only as long as the home's node keeps them open."""
    has_none = passphrase is only_unlocked or (passphrase is None and not os.environ.get(VARIABLE))
    return has_none and isinstance(home.keystore(), SealedKeystore)


async def keep_open(link: HomeLink, entropy: bytes, seconds: int) -> int:
    """Have the home's node keep the keys open for its owner's programs; return for how many seconds it does."""
    return (await link.ask(KeepKeys(entropy, seconds), KeysKept)).seconds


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


async def ask_node(link: HomeLink) -> bytes | None:
    """Return the owner's entropy, if the home's node keeps it open."""
    try:
        return (await link.ask(TakeKeys(), KeysTaken)).entropy or None
    except UnknownKindError:  # a node of an earlier version, which keeps none
        return None


async def open_sealed(home: Home, keystore: SealedKeystore, passphrases: Sequence[str], workers: Workers) -> bytes:
    """Open the keystore with the first of these that does; `LockedError` if none does."""
    for passphrase in passphrases[:-1]:
        with suppress(LockedError):
            return await workers.run(Lane.SEAL, keystore.reveal, home.owner, passphrase)
    return await workers.run(Lane.SEAL, keystore.reveal, home.owner, passphrases[-1])
