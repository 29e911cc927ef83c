"""Resetting a forgotten passphrase when `capsa recover` is run in an existing data directory."""

from __future__ import annotations

from argparse import Namespace
from contextlib import closing
from pathlib import Path
from typing import Final

from capsa.api.home.folder import DataDirectory
from capsa.api.keystore.new_passphrase import does_unlock, set_passphrase
from capsa.api.runtime import ThreadWorkers
from capsa.core.keystore.key_file import FORGOTTEN, OpenKeystore
from capsa.frontends.cli.keys.passphrases import NEW_PASSPHRASE_HINT, NO_PASSPHRASE, CommandUnlocker, ask_new_passphrase
from capsa.frontends.cli.keys.prompts import ask_whether, is_interactive
from capsa.frontends.cli.output import Screen

_QUESTION: Final = "This computer is already set up, and its keys have a passphrase. Set a new passphrase? [y/N] "


async def recover_keystore(root: Path, entropy: bytes, options: Namespace, screen: Screen) -> None:
    """Make the keys usable again for an owner who has given the recovery words, or warn that they stay locked.

    A given passphrase that does not unlock the keys becomes the new one, and a damaged keystore is written again.
    An intact keystore never loses its passphrase here.
    """
    home, unlocker = DataDirectory.open(root), CommandUnlocker(options)
    before = home.intact_keystore()
    if isinstance(before, OpenKeystore):
        return
    new: str | None
    with closing(ThreadWorkers()) as workers:
        may_ask = not unlocker.has_none and is_interactive(screen)
        if given := await unlocker.given(workers):
            if any([await does_unlock(home, spelling) for spelling in given]):
                return
            new = given[0]
        elif before is None:
            new = None if unlocker.has_none else await ask_new_passphrase(screen, workers, NEW_PASSPHRASE_HINT)
        elif may_ask and await ask_whether(_QUESTION, workers, instead=NEW_PASSPHRASE_HINT):
            new = await ask_new_passphrase(screen, workers, NEW_PASSPHRASE_HINT)
        else:
            screen.warn(f"The keys on this computer still need their passphrase. {FORGOTTEN}")
            return
    warning = await set_passphrase(home, before, entropy, new)
    screen.warn(NO_PASSPHRASE if new is None else "The new passphrase is set, and replaces the old one.")
    if warning:
        screen.warn(warning.text)
