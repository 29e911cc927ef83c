"""Unlock the owner's keys without user interaction: with a passphrase file, a credential or the keychain.

Each method is used only if the owner has set it up.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.advice import advise
from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import SAVED_FILE, DataDirectory
from capsa.api.home.places import absolute
from capsa.api.home.settings import HomeSettings, settings_or_defaults, write_settings
from capsa.api.keystore.keychain import recall_keys
from capsa.api.keystore.unlock import VARIABLE, Unlocker, only_unlocked, read_keys_state, unlock_with
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.key_file import PASSPHRASE_FILE_SIZE_MAX, SealedKeystore, passphrases_in_file
from capsa.errors import CapsaError, LockedError, RefusedError, UsageError, from_os_error
from capsa.platform.files import open_file
from capsa.platform.privacy import how_to_make_private, is_readable_by_others
from capsa.platform.status import is_regular_file
from capsa.runtime import Lane, Workers
from capsa.shell import platform_wording
from capsa.stores.ownership import write_file, write_unsynced
from capsa.suppression import suppress_and_log

CREDENTIAL: Final = "capsa-passphrase"
"""The name of the credential that systemd may give the node (systemd.exec(5), `LoadCredentialEncrypted=`)."""
FILE_WARNING: Final = "Anyone who can read that file and the data directory can read and remove all your files."
UNATTENDED_ADVICE: Final = platform_wording(
    advise(
        "Run `capsa unlock --unattended --passphrase-file FILE` or, on a desktop, `capsa unlock --keychain`; or give "
        "the node's service the systemd credential {credential}.",
        web="Under Settings, let capsa unlock your keys.",
        credential=CREDENTIAL,
    ),
    on_windows=advise(
        "Run `capsa unlock --keychain`, or else `capsa unlock --unattended --passphrase-file FILE`.",
        web="Under Settings, let capsa unlock your keys.",
    ),
)
_LONG_ENOUGH_S: Final = 7 * 86400
"""Keys that stay unlocked for longer than this suffice to schedule backups.

An owner who chooses such a long time is assumed to unlock the keys again regularly.
"""
_GIVEN_FILE: Final = "unattended"


class _FileUnlocker(Unlocker):
    """Takes the passphrase from a file."""

    def __init__(self, path: Path) -> None:
        super().__init__(only_unlocked)
        self._path = path

    async def given(self, workers: Workers) -> tuple[str, ...]:
        return await workers.run(Lane.READ, self._read)

    def _read(self) -> tuple[str, ...]:
        try:  # a plain `open` of a FIFO would wait for a writer
            with os.fdopen(open_file(self._path), "rb", buffering=0) as file:
                return passphrases_in_file(file.read(PASSPHRASE_FILE_SIZE_MAX + 1) or b"", "The passphrase file")
        except OSError as error:
            raise from_os_error(error, "The passphrase file cannot be read") from None


async def open_unattended(connection: CommandContext) -> OwnerKeys:
    """Unlock the owner's keys without prompting, and return them.

    This tries `CAPSA_PASSPHRASE` or the running node, then the systemd credential, the passphrase file and the
    keychain. Raises `LockedError` if none works; its message says why a file failed.
    """
    home = connection.home
    try:
        return await unlock_with(None)(home, connection.link)
    except LockedError as error:
        locked = error
    for path in filter(None, (_credential(), passphrase_file(home))):
        try:
            return await _FileUnlocker(path)(home, connection.link)
        except CapsaError as error:
            # A `UsageError` is about the file's content, and its hint says how to correct that.
            hint = error.advice if isinstance(error, UsageError) else ""
            locked = StaleFileError(f"{path} does not unlock the keys: {error.message}", hint)
    if (entropy := await asyncio.to_thread(recall_keys, home)) is None:
        raise locked
    return OwnerKeys.from_entropy(entropy)


class StaleFileError(LockedError):
    """The passphrase file or systemd credential is missing, or has the wrong passphrase."""


def passphrase_file(home: DataDirectory) -> Path | None:
    """Return the configured passphrase file, if any."""
    named = settings_or_defaults(home.root).passphrase_file
    return Path(named) if named else None


def _credential() -> Path | None:
    folder = os.environ.get("CREDENTIALS_DIRECTORY")
    return Path(folder, CREDENTIAL) if folder and os.path.exists(Path(folder, CREDENTIAL)) else None


def record_passphrase_source(root: Path) -> None:
    """Record in the data directory whether this node process got a passphrase from its environment or systemd."""
    with suppress(OSError):
        if os.environ.get(VARIABLE) or _credential():
            write_unsynced(root / _GIVEN_FILE, b"")
        else:
            (root / _GIVEN_FILE).unlink(missing_ok=True)


def was_node_given_passphrase(home: DataDirectory) -> bool:
    """Whether the node got the passphrase from its environment or from a credential when it was last started."""
    return os.path.exists(home.root / _GIVEN_FILE)


def has_passphrase_source(home: DataDirectory) -> bool:
    """Whether the node has a passphrase file, or was started with a passphrase. The passphrase is not verified."""
    file = passphrase_file(home)
    return was_node_given_passphrase(home) or (file is not None and os.path.exists(file))


async def does_file_unlock(home: DataDirectory) -> bool:
    """Whether the owner has chosen a passphrase file, and the passphrase in it is the right one."""
    if file := passphrase_file(home):
        with suppress_and_log(CapsaError, reason="The result says that the file does not unlock the keys."):
            return bool(await _FileUnlocker(file).reveal(home))
    return False


async def can_service_open(home: DataDirectory) -> bool:
    """Whether a new service could unlock the keys, without the memory and the environment of the present node."""
    has_passphrase = isinstance(home.keystore(), SealedKeystore)
    return not has_passphrase or await does_file_unlock(home) or bool(await asyncio.to_thread(recall_keys, home))


async def can_open_unattended(connection: CommandContext, *, verify: bool = False) -> bool:
    """Whether scheduled backups will find the keys unlocked, or can unlock them without prompting.

    With `verify`, a passphrase file counts only if it has the right passphrase. That check takes a tenth of a second.
    """
    keys, home = await read_keys_state(connection), connection.home
    is_open = keys.until is not None and keys.until.timestamp() > connection.clock.now() + _LONG_ENOUGH_S
    is_trusted = was_node_given_passphrase(home) if verify else has_passphrase_source(home)
    return is_open or is_trusted or await can_service_open(home)


async def check_unattended(connection: CommandContext) -> None:
    """Raise `LockedError`, with the ways to change that, if scheduled backups would soon find the keys locked."""
    if not await can_open_unattended(connection, verify=True):
        raise NoUnlockMethodError(
            "The backup was not scheduled, because the node would find the keys locked.", UNATTENDED_ADVICE
        )


class NoUnlockMethodError(LockedError):
    """The node has no permanent way to unlock the keys, as scheduled backups require."""


async def choose_passphrase_file(home: DataDirectory, file: str | os.PathLike[str] | None) -> None:
    """Set the file from which the node reads the passphrase, or unset it with None.

    Raises `LockedError` if the file has the wrong passphrase, and `RefusedError` if other users can read it.
    """
    if file is not None:
        path = absolute(file)
        if not isinstance(home.keystore(), SealedKeystore):
            raise UsageError("The keys have no passphrase, so the node needs no file to unlock them.")
        if not is_regular_file(path):
            raise UsageError(f"{path} is missing, or is not a regular file.", "Write the passphrase into a file first.")
        if is_readable_by_others(path):
            raise RefusedError(f"Other users can read {path}.", f"First {how_to_make_private(path)}.")
        await _FileUnlocker(path).reveal(home)
    if file is not None or passphrase_file(home):
        write_settings(home.root, replace(HomeSettings(), passphrase_file="" if file is None else str(absolute(file))))
    _delete_saved_if_unused(home)


def _uses_saved_file(home: DataDirectory) -> bool:
    """Whether the configured passphrase file is the one that capsa itself saves in the data directory."""
    file = passphrase_file(home)
    return file is not None and os.path.realpath(file) == os.path.realpath(home.root / SAVED_FILE)


def _delete_saved_if_unused(home: DataDirectory) -> None:
    if not _uses_saved_file(home):
        (home.root / SAVED_FILE).unlink(missing_ok=True)


async def save_passphrase(home: DataDirectory, passphrase: str) -> None:
    """Save the passphrase in a file in the data directory, so that the node can unlock the keys with it."""
    try:
        await asyncio.to_thread(write_file, home.root / SAVED_FILE, passphrase.encode())
    except OSError as error:
        raise from_os_error(error, "The passphrase cannot be saved for backups") from None
    try:
        await choose_passphrase_file(home, home.root / SAVED_FILE)
    except CapsaError as error:  # for example, the file system lets other users read every file
        _delete_saved_if_unused(home)
        raise RefusedError(f"The passphrase cannot be saved for backups. {error.message}", UNATTENDED_ADVICE) from None


async def renew_saved(home: DataDirectory, passphrase: str | None) -> None:
    """Update the saved passphrase, if there is one; delete it if the keys have no passphrase any more."""
    if _uses_saved_file(home):
        await (choose_passphrase_file(home, None) if passphrase is None else save_passphrase(home, passphrase))
