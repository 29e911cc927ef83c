"""`capsa completion`: print a shell completion script, and complete stored paths when that script asks.

The script for bash needs version 4.3 or later. macOS comes with bash 3.2, so use zsh there.

JSON: `shell, script`
"""

from __future__ import annotations

import asyncio
from argparse import SUPPRESS, ArgumentParser, Namespace
from typing import Final

from capsa.api.catalog.listing import complete_path
from capsa.core.files.names import check_prefix
from capsa.errors import CapsaError
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.keys.passphrases import CommandUnlocker
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.runner import run

_PATHS_MAX: Final = 1000
_TIMEOUT_SECONDS: Final = 2.0
"""The timeout for completing a stored path. It is short, because the user has pressed Tab and is waiting."""

EXPLANATION: Final = (
    "The script completes commands, options and option values. While a node is running and your keys are unlocked, it "
    "also completes the paths of stored files. It never asks for a passphrase."
)
EXAMPLES: Final = (
    (
        "capsa completion bash > ~/.local/share/bash-completion/completions/capsa",
        "install completion for bash 4.3 or newer",
    ),
    ("capsa completion zsh > ~/.zfunc/_capsa", "install completion for zsh, if fpath contains ~/.zfunc"),
    ("capsa completion fish > ~/.config/fish/completions/capsa.fish", "install completion for fish"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("shell", choices=("bash", "zsh", "fish"), help="the shell to print the script for")
    parser.add_argument("--keys", metavar="PREFIX", help=SUPPRESS)


def main(options: Namespace, screen: Screen) -> None:
    """Print the completion script for a shell, or with `--keys` the completions of a partly typed stored path."""
    if options.keys is not None:
        try:
            run(_stored_paths(options, screen))
        except (CapsaError, OSError, TimeoutError) as error:
            # Imported lazily, because completing a path must be fast.
            from capsa.suppression import log_suppressed

            log_suppressed(error, reason="An error message would garble the command line that is being typed.")
        return
    # Imported lazily, because completing a path must be fast, and does not need the scripts.
    from capsa.frontends.cli.manual.shells import bash, fish, zsh

    script = {"bash": bash, "fish": fish, "zsh": zsh}[options.shell].script()
    screen.document({"shell": options.shell, "script": script})
    screen.result(script.rstrip("\n"))


async def _stored_paths(options: Namespace, screen: Screen) -> None:
    """Print the stored files and folders that begin with the typed prefix, one per line. The node must be running."""
    prefix = check_prefix(options.keys)
    # Completion must never prompt for a passphrase, because the user is in the middle of typing a command.
    unlock = CommandUnlocker(Namespace(**{**vars(options), "passphrase_file": None, "no_passphrase": True}))
    async with asyncio.timeout(_TIMEOUT_SECONDS):
        async for name in complete_path(home_root(options), prefix, unlock, _PATHS_MAX):
            # A name that begins with a dash would be parsed as an option.
            if not name.startswith("-"):
                screen.document({"key": name})
                screen.result(name)
