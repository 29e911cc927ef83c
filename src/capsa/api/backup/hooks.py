"""The owner's commands that run before and after a backup, or whose output is backed up."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from subprocess import DEVNULL
from typing import Final

from capsa.api.keystore.unlock import VARIABLE
from capsa.api.pipes import CommandOutput
from capsa.core.backup.settings import BackupSettings
from capsa.errors import CapsaError, NotFoundError, from_os_error
from capsa.platform.processes import may_hide_failure, start_shell, terminate
from capsa.platform.status import is_directory

_STDERR: Final = 2
_LOOK_S: Final = 60.0
_PIPELINE_HINT: Final = " Every command of a pipeline must succeed; one that head or grep -q cuts short has failed."


async def run_hook(command: str, name: str, facts: Mapping[str, str], on_wait: Callable[[float], None]) -> None:
    """Run a backup's before or after command in the shell; raise `CapsaError` unless it exits with status 0.

    An empty command does nothing. `facts` contains extra environment variables, and the passphrase is removed from the
    environment. The output goes to stderr. `on_wait` is called every minute with the elapsed seconds. The error does
    not quote the command, which may contain a password.
    """
    if not command:
        return
    try:
        process = await start_shell(command, stdin=DEVNULL, stdout=_STDERR, env=_environment() | dict(facts))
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
            terminate(process)
    if code := process.returncode:
        how = f"exited with status {code}" if code > 0 else f"was killed by signal {-code}"
        hint = "Run the command by itself to see why." + _PIPELINE_HINT * ("|" in command)
        raise CapsaError(f"The --{name} command {how}.", hint)


def open_output(command: str, folder: Path, *, may_be_empty: bool) -> CommandOutput:
    """Start the shell command of `--stdin-from` in a folder, and return a stream of its output."""
    if not is_directory(folder):
        raise NotFoundError(f"The --stdin-from command runs in {folder}, which no longer exists.", "Schedule it again.")
    name = "The command of --stdin-from"
    return CommandOutput(command, name, may_be_empty=may_be_empty, stdin=DEVNULL, cwd=folder, env=_environment())


def warn_of_hidden_pipelines(settings: BackupSettings) -> list[str]:
    """Return a warning for each command of a backup that passes a pipeline to a shell which capsa cannot control."""
    commands = {"--before": settings.before, "--stdin-from": settings.stdin_from}
    return [
        f"The {option} command passes a pipeline to another shell, where only a failure of its last stage is noticed. "
        "Begin that pipeline with 'set -o pipefail;', or run its later stages here."
        for option, command in commands.items()
        if may_hide_failure(command)
    ]


def _environment() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if name != VARIABLE}
