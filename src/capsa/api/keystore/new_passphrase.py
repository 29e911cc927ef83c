"""Give the owner's keys a new passphrase, also by the recovery words, and keep the node able to unlock them."""

from __future__ import annotations

from contextlib import closing

from capsa.advice import Advice, advise
from capsa.api.home.folder import DataDirectory
from capsa.api.home.settings import settings_or_defaults
from capsa.api.keystore.unattended import (
    CREDENTIAL,
    UNATTENDED_ADVICE,
    can_service_open,
    passphrase_file,
    renew_saved,
    was_node_given_passphrase,
)
from capsa.api.keystore.unlock import VARIABLE, change_passphrase, unlock_with
from capsa.api.runtime import ThreadWorkers
from capsa.core.keystore.key_file import Keystore, check_new_passphrase
from capsa.errors import CapsaError, HomeError, LockedError


async def set_passphrase(
    home: DataDirectory, before: Keystore | None, entropy: bytes, passphrase: str | None
) -> Advice:
    """Change or remove the key file's passphrase, and update the copy that is saved for unattended unlocking.

    `entropy` is the owner's master secret. `before` is the keystore as it was read earlier, to detect a concurrent
    change.

    Returns a warning if the node can no longer unlock the keys by itself; otherwise the advice is empty.
    """
    if passphrase is not None:
        check_new_passphrase(passphrase)
    with closing(ThreadWorkers()) as workers:
        await change_passphrase(home, before, entropy, passphrase, workers)
    failure = ""
    try:
        await renew_saved(home, passphrase)
    except CapsaError as error:
        # The error becomes a warning, because raising it would suggest that the old passphrase still applies.
        failure = error.message
    return failure + (Advice() if passphrase is None else await _warn_if_node_is_locked_out(home))


async def _warn_if_node_is_locked_out(home: DataDirectory) -> Advice:
    file, was_given = passphrase_file(home), was_node_given_passphrase(home)
    if not (file or was_given or settings_or_defaults(home.root).scheduled):
        return Advice()
    # The keychain has the keys themselves, so a new passphrase does not affect it.
    if await can_service_open(home):
        return Advice()
    if was_given:
        return advise(
            "Scheduled backups will fail until the node has the new passphrase. Change it in {variable} or in the "
            "credential {credential}, and then start the node again.",
            variable=VARIABLE,
            credential=CREDENTIAL,
        )
    if file:
        return advise("Scheduled backups will fail until you write the new passphrase into {file}.", file=file)
    return Advice.of("Scheduled backups will not run while the keys are locked.") + UNATTENDED_ADVICE


async def does_unlock(home: DataDirectory, passphrase: str) -> bool:
    """Whether the keys can be used with this passphrase. That is true of any passphrase if they have none."""
    try:
        await unlock_with(passphrase).reveal(home)
    except LockedError, HomeError:
        return False
    return True
