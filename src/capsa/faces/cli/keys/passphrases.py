"""How a command comes by its owner's keys, and by the passphrase that opens or will open them."""

from __future__ import annotations

import os
from argparse import Namespace
from collections.abc import Awaitable, Callable
from contextlib import closing
from enum import Enum
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.api.home import connection
from capsa.api.home.folder import Home
from capsa.api.keystore.unlock import VARIABLE, ask_node, open_sealed
from capsa.api.runtime import ThreadWorkers
from capsa.client.link import HomeLink
from capsa.core.keys import OwnerKeys
from capsa.core.keystore.key_file import OpenKeystore, SealedKeystore
from capsa.core.keystore.passphrases import check_new_passphrase, passphrases_in
from capsa.errors import LockedError, UsageError
from capsa.faces.cli.output import Screen
from capsa.runtime import Lane, Workers

Unlock: TypeAlias = connection.Unlock
Reveal: TypeAlias = Callable[[Home, HomeLink | None], Awaitable[bytes]]
"""The owner's entropy, opened as by `Unlock`; without a link the node is not asked."""

NO_PASSPHRASE: Final = "The keys of this home have no passphrase: anyone who can read its files can use them."
_WAYS: Final = f"Give --passphrase-file or {VARIABLE}"
_TRIES: Final = 3


class _Source(Enum):
    """Whence a passphrase comes, other than a file."""

    NOWHERE = "nowhere"
    VARIABLE = "variable"
    TERMINAL = "terminal"


class _Given(Struct, frozen=True):
    """What was said of the passphrase: the path of its file, or where else it is to be found."""

    source: str | _Source

    @classmethod
    def by(cls, options: Namespace) -> _Given:
        """Read the options and the environment; `UsageError` if they contradict each other."""
        if options.passphrase_file is not None:
            if options.no_passphrase:
                raise UsageError("--passphrase-file and --no-passphrase exclude each other.", "Leave out one of them.")
            return cls(str(options.passphrase_file))
        if options.no_passphrase:
            return cls(_Source.NOWHERE)
        passphrase = os.environ.get(VARIABLE)
        if passphrase is None:
            return cls(_Source.TERMINAL)
        return cls(_Source.VARIABLE if passphrase else _Source.NOWHERE)

    async def read(self, screen: Screen, workers: Workers) -> tuple[str, ...]:
        """Return what may be the passphrase, the likeliest first; nothing if it has to be asked for.

        Raises what reading the file does.
        """
        if self.source is _Source.VARIABLE:
            return passphrases_in(os.environ[VARIABLE])
        if isinstance(self.source, _Source):
            return ()
        from capsa.faces.cli.keys.secretfiles import read_passphrases

        return await read_passphrases(self.source, screen, workers)


def unlock_of(options: Namespace) -> Unlock:
    """Return what opens the keys as the options say; `UsageError` if they contradict each other."""
    reveal = reveal_of(options)

    async def unlock(home: Home, link: HomeLink) -> OwnerKeys:
        return OwnerKeys.from_entropy(await reveal(home, link))

    return unlock


def reveal_of(options: Namespace) -> Reveal:
    """Do as `unlock_of`, for a command that needs the entropy itself, from which all keys come."""
    given = _Given.by(options)

    async def reveal(home: Home, link: HomeLink | None) -> bytes:
        keystore = home.keystore()
        if isinstance(keystore, OpenKeystore):
            return keystore.reveal(home.owner)
        # Threads of our own: waiting for a person must not hold up what else runs on the command's.
        with closing(ThreadWorkers()) as workers:
            screen = Screen(quiet=options.quiet)
            if passphrases := await given.read(screen, workers):
                return await open_sealed(home, keystore, passphrases, workers)
            if link is not None and (entropy := await ask_node(link)) is not None:
                return OpenKeystore(entropy).reveal(home.owner)
            return await _asked(given, home, keystore, screen, workers)

    return reveal


def new_passphrase(options: Namespace, screen: Screen) -> str | None:
    """Return the passphrase for new keys (`init`, `join`, `recover`); None if they get none.

    For a command with the options of `add_keys(parser, making=True)`. It is read from where the options or the
    environment say, else asked for twice at the terminal. Call it before the event loop runs, and before anything is
    written. Raises `UsageError` if there is none, or it is unfit, and what reading its file raises.
    """
    from capsa.faces.cli.runner import run

    given = _Given.by(options)
    if given.source is _Source.NOWHERE:
        return None

    async def find() -> str:
        with closing(ThreadWorkers()) as workers:
            passphrases = await given.read(screen, workers)
            return fit(passphrases[0]) if passphrases else await ask_new(screen, workers, _WAYS_OF_MAKING)

    return run(find())


_WAYS_OF_MAKING: Final = f"{_WAYS}, or --no-passphrase to store the keys unencrypted."


async def ask_new(screen: Screen, workers: Workers, ways: str) -> str:
    """Have a new passphrase typed twice; without a terminal raise `UsageError`, with the other `ways` to give one."""
    from capsa.faces.cli.keys.prompts import ask_hidden, somebody_is_there

    if not somebody_is_there():
        raise UsageError("No passphrase was given, and there is no terminal to ask for it.", ways)
    for _ in range(_TRIES):
        passphrase = fit(await ask_hidden("New passphrase: ", workers))
        if await ask_hidden("New passphrase again: ", workers) == passphrase:
            return passphrase
        screen.note("The two passphrases differ.")
    raise UsageError("The two passphrases differed each time.", "Run the command again.")


def fit(passphrase: str) -> str:
    """Return the passphrase; `UsageError` if it is unfit for a new keystore."""
    return check_new_passphrase(passphrase)


async def _asked(given: _Given, home: Home, keystore: SealedKeystore, screen: Screen, workers: Workers) -> bytes:
    """Open the keystore with what a person types; `LockedError` if there is no terminal, or it is wrong each time."""
    from capsa.faces.cli.keys.prompts import ask_hidden, somebody_is_there

    if given.source is not _Source.TERMINAL or not somebody_is_there():
        raise LockedError("The keys of this home are locked.", f"{_WAYS}, or run 'capsa unlock' while a node runs.")
    for left in reversed(range(_TRIES)):
        passphrase = await ask_hidden(f"Passphrase of {home.root}: ", workers)
        if not passphrase:
            break
        try:
            return await workers.run(Lane.SEAL, keystore.reveal, home.owner, passphrase)
        except LockedError as error:
            if not left:
                raise
            screen.note(error.message)
    raise LockedError("No passphrase was typed: the keys stay locked.", "Run the command again.")
