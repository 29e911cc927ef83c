"""The owner's commands that run before and after a backup."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from subprocess import DEVNULL
from typing import Final

from capsa.api.keystore.unlock import VARIABLE
from capsa.errors import CapsaError, from_os_error

_STDERR: Final = 2
_LOOK_S: Final = 60.0


async def run_hook(command: str, name: str, facts: Mapping[str, str], on_wait: Callable[[float], None]) -> None:
    """Run a command, if there is one, by the shell; raise `CapsaError` unless it ends with 0.

    It has `facts` in its environment, and no passphrase; what it prints goes to stderr. `on_wait` is called each minute
    with the seconds so far. The error does not repeat the command, which may hold a password.
    """
    if not command:
        return
    environment = {key: value for key, value in os.environ.items() if key != VARIABLE} | dict(facts)
    try:
        process = await asyncio.create_subprocess_shell(command, stdin=DEVNULL, stdout=_STDERR, env=environment)
    except OSError as error:
        raise from_os_error(error, f"The command of --{name} cannot be started") from None
    waited = 0.0
    try:
        while process.returncode is None:
            try:
                await asyncio.wait_for(process.wait(), _LOOK_S)
            except TimeoutError:
                on_wait(waited := waited + _LOOK_S)
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                process.terminate()
    if code := process.returncode:
        how = f"ended with exit code {code}" if code > 0 else f"was ended by signal {-code}"
        raise CapsaError(f"The command of --{name} {how}.", "Run it by itself to see why.")
