"""Prompts that let the user choose how the node unlocks the keys for scheduled backups."""

from __future__ import annotations

import asyncio
from argparse import Namespace
from collections.abc import Sequence
from typing import Final

from capsa.advice import advise
from capsa.api.desktop.passphrase import offered_place
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import SAVED_FILE, DataDirectory
from capsa.api.keystore.keychain import recall_keys, remember_keys
from capsa.api.keystore.unattended import save_passphrase
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.key_file import SealedKeystore
from capsa.errors import RefusedError
from capsa.frontends.cli.keys.passphrases import CommandUnlocker
from capsa.frontends.cli.keys.prompts import ask_whether
from capsa.frontends.cli.losses import paragraphs
from capsa.frontends.cli.output import Screen
from capsa.runtime import Workers

_WHY: Final = "Scheduled backups need your keys while you are not there to type the passphrase."
_KEYCHAIN: Final = advise(
    "capsa can store the keys in this computer's keychain, so that backups run whenever you are logged in. To undo "
    "that, run `capsa lock --keychain`."
)


class RememberingUnlocker(CommandUnlocker):
    """An unlocker that keeps the right passphrase, so that a dialogue need not ask for it a second time."""

    passphrase = ""
    """The passphrase that has unlocked the keys; empty if none was needed so far."""

    async def given(self, workers: Workers) -> Sequence[str]:
        return (self.passphrase,) if self.passphrase else await super().given(workers)

    async def open_with(
        self, home: DataDirectory, keystore: SealedKeystore, passphrase: str, workers: Workers
    ) -> bytes:
        entropy = await super().open_with(home, keystore, passphrase, workers)
        self.passphrase = passphrase
        return entropy


class RecoveredUnlocker(RememberingUnlocker):
    """An unlocker for a command that was given the recovery words, and so needs no passphrase to use the keys."""

    def __init__(self, options: Namespace, entropy: bytes) -> None:
        super().__init__(options)
        self._keys = OwnerKeys.from_entropy(entropy)

    async def __call__(self, home: DataDirectory, link: object) -> OwnerKeys:
        return self._keys


async def ask_consent(reasons: Sequence[str], question: str, workers: Workers) -> bool:
    """Show an explanation and a question at the terminal, and return whether the answer is yes."""
    return await ask_whether(f"\n{paragraphs(reasons)}\n{question} [y/N] ", workers, instead="Run the command again.")


async def offer_unattended(connection: CommandContext, unlocker: RememberingUnlocker, screen: Screen) -> bool:
    """Offer to set up unattended unlocking, and return whether the node can now unlock the keys by itself.

    The system's keychain is offered first, and then a private file with the passphrase. Both require the passphrase,
    even if the keys are currently unlocked in the node.
    """
    home, workers = connection.home, connection.workers
    has_keychain = await asyncio.to_thread(offered_place) == "keychain"
    if has_keychain and await ask_consent([_WHY, _KEYCHAIN.text], "Store the keys in the keychain?", workers):
        try:
            await asyncio.to_thread(_store_in_keychain, home, await unlocker.reveal(home))
        except RefusedError as error:
            screen.warn(error.message)
        else:
            return True
    meaning = advise(
        "capsa can save the passphrase in {file}, which only your user account can read, and which capsa never backs "
        "up. Unless this disk is encrypted, anyone who gets hold of it can then read and remove all your files. To "
        "delete the file again, run `capsa lock --unattended`.",
        file=home.root / SAVED_FILE,
    )
    reasons = [meaning.text] if has_keychain else [_WHY, meaning.text]
    if not await ask_consent(reasons, "Save the passphrase in that file?", workers):
        return False
    await unlocker.reveal(home)
    await save_passphrase(home, unlocker.passphrase)
    return True


def _store_in_keychain(home: DataDirectory, entropy: bytes) -> None:
    """Store the keys, and read them back as the node will; `RefusedError` if either fails."""
    remember_keys(home, entropy)
    if recall_keys(home) is None:
        raise RefusedError("The keychain does not return the keys without asking, so backups cannot use it.")
