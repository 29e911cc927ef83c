"""Reading the passphrase for existing or new keys, from a file, an environment variable or the terminal."""

from __future__ import annotations

import os
from argparse import Namespace
from collections.abc import Sequence
from contextlib import closing
from typing import Final

from capsa.api.home.folder import DataDirectory
from capsa.api.keystore.unlock import VARIABLE, Unlocker, only_unlocked
from capsa.api.runtime import ThreadWorkers
from capsa.core.keystore.key_file import FORGOTTEN, SealedKeystore, check_new_passphrase
from capsa.errors import LockedError, UsageError
from capsa.frontends.cli.output import Screen
from capsa.runtime import Workers

NO_PASSPHRASE: Final = "The keys have no passphrase: anyone who can read the data directory can use them."
_PASSPHRASE_HINT: Final = f"Give --passphrase-file or {VARIABLE}"
NEW_PASSPHRASE_HINT: Final = f"{_PASSPHRASE_HINT}, or --no-passphrase to store the keys unencrypted."
_PURPOSE: Final = (
    "A passphrase protects the keys on this computer. It is optional: press Enter for none.",
    "It is not your 24 recovery words, which bring your files back on any computer.",
)
_ENTER: Final = "\n"
"""A sentinel that distinguishes an empty line from the end of the input. No typed passphrase contains a line break."""
_CHOICE: Final = "Type a passphrase. To do without one, press Enter, and then answer y."
_TRIES: Final = 3


class CommandUnlocker(Unlocker):
    """Unlocks the owner's keys with the passphrase from `--passphrase-file`, the environment or a terminal prompt."""

    def __init__(self, options: Namespace) -> None:
        """Read the options and the environment; `UsageError` if they contradict each other."""
        if options.passphrase_file is not None and options.no_passphrase:
            raise UsageError("--passphrase-file and --no-passphrase exclude each other.", "Leave out one of them.")
        variable = "" if options.no_passphrase else os.environ.get(VARIABLE)
        super().__init__(variable or only_unlocked)
        self._file: str | None = options.passphrase_file
        self._options = options
        self.has_none = self._file is None and variable == ""
        """Whether the user said that there is no passphrase."""

    async def given(self, workers: Workers) -> Sequence[str]:
        if self._file is None:
            return await super().given(workers)
        from capsa.frontends.cli.keys.secretfiles import read_passphrases

        return await read_passphrases(self._file, Screen(quiet=self._options.quiet), workers)

    async def ask(self, home: DataDirectory, keystore: SealedKeystore, workers: Workers) -> bytes:
        from capsa.frontends.cli.keys.prompts import ask_hidden, can_prompt

        if self.has_none or not can_prompt():
            raise LockedError("The keys are locked.", f"{_PASSPHRASE_HINT}, or run 'capsa unlock' while a node runs.")
        for left in reversed(range(_TRIES)):
            passphrase = await ask_hidden(f"Passphrase of {home.root}: ", workers)
            if not passphrase:
                break
            try:
                return await self.open_with(home, keystore, passphrase, workers)
            except LockedError as error:
                if not left:
                    raise
                Screen(quiet=self._options.quiet).note(error.message)
        raise LockedError("No passphrase was typed: the keys stay locked.", FORGOTTEN)


def new_passphrase(options: Namespace, screen: Screen) -> str | None:
    """Return the passphrase for newly created keys, or None if the keys are to be stored unencrypted.

    The command must have the options of `add_passphrase_options`. The passphrase comes from those options or the
    environment, or else is asked for twice at the terminal. Call this function before the event loop starts, and before
    anything is written. Raises `UsageError` if the passphrase is missing or invalid, and any error from reading its
    file.
    """
    from capsa.frontends.cli.runner import run

    unlocker = CommandUnlocker(options)
    if unlocker.has_none:
        return None

    async def find() -> str | None:
        with closing(ThreadWorkers()) as workers:
            if passphrases := await unlocker.given(workers):
                return check_new_passphrase(passphrases[0])
            return await ask_new_passphrase(screen, workers, NEW_PASSPHRASE_HINT, is_optional=True) or None

    return run(find())


async def ask_new_passphrase(screen: Screen, workers: Workers, ways: str, *, is_optional: bool = False) -> str:
    """Prompt twice for a new passphrase, and return it.

    With `is_optional`, the passphrase's purpose is explained first, and an empty result means that the user wants none.
    Without a terminal, this raises `UsageError`, whose hint is `ways`.
    """
    from capsa.frontends.cli.keys.prompts import ask_hidden, ask_whether, can_prompt

    if not can_prompt():
        raise UsageError("No passphrase was given, and there is no terminal to ask for it.", ways)
    if is_optional:
        for line in _PURPOSE:
            screen.note(line)
    for _ in range(_TRIES):
        typed = await ask_hidden("New passphrase: ", workers, default=_ENTER if is_optional else "")
        # An empty answer needs confirmation, so that a stray Enter cannot leave the keys unencrypted.
        if typed == _ENTER:
            if await ask_whether("Store the keys on this computer unencrypted? [y/N] ", workers, instead=ways):
                return ""
            screen.note(_CHOICE)
            continue
        passphrase = check_new_passphrase(typed)
        if await ask_hidden("New passphrase again: ", workers) == passphrase:
            return passphrase
        screen.note("The two passphrases differ.")
    if typed == _ENTER:
        raise UsageError("No passphrase was chosen.", f"Run the command again. {_CHOICE}")
    raise UsageError("The two passphrases differed each time.", "Run the command again.")
