"""Options that several commands have, and the actions behind them."""

from __future__ import annotations

import argparse
import os
from typing import Any, Final

from capsa.core.text.typed_paths import with_tilde
from capsa.errors import UsageError
from capsa.frontends.cli.argument_order import SHIELD

_VERSIONED: Final = ("capsa get", "capsa cp", "capsa rm", "capsa bin restore")
"""The commands whose `--version` may name one of a file's versions."""

PASSPHRASE: Final = (
    "capsa asks for the passphrase at the terminal. In a script, use --passphrase-file or the environment variable "
    "CAPSA_PASSPHRASE, where an empty value means no passphrase. The passphrase cannot be given as an argument, "
    "because other users can read the arguments of a process."
)
"""What the help of a command that asks for it says."""


class VersionAsked(Exception):  # noqa: N818 - a question, not an error
    """The user wants to know the version; whatever else was typed does not matter."""


class _Version(argparse.Action):
    """`--version`; with a value, as in `get --version 3`, one of a file's versions."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: object, option: Any = None
    ) -> None:
        if values is None or values == []:  # an empty text is a mistake, as of a script whose variable is not set
            typed = getattr(namespace, "what", None) or next(iter(getattr(namespace, "keys", None) or ()), None)
            if typed is not None:
                listing = "bin list" if getattr(namespace, "action", None) else "history"
                raise UsageError(
                    "--version needs the number or id of a version.", f"'capsa {listing} {typed}' lists them."
                )
            raise VersionAsked
        namespace.version = values


class TakesCommand(argparse.Action):
    """An option whose value is all that follows, a command and its arguments, in place of the operands."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: object, option: Any = None
    ) -> None:
        words = [str(word).removeprefix(SHIELD) for word in values] if isinstance(values, list) else []
        words = words[1:] if words[:1] == ["--"] else words
        operands = next(action for action in parser._actions if not action.option_strings)
        if not words or getattr(namespace, operands.dest, None):
            raise UsageError(f"{option} needs a command, and cannot be combined with files.", f"Write {option} last.")
        operands.required = False
        setattr(namespace, operands.dest, [])
        setattr(namespace, self.dest, words)


def expanded(text: str) -> str:
    """Return a path that was typed, with the `~` or `$HOME` that no shell expands in `--option=~/x`."""
    return os.path.expanduser(with_tilde(text))  # noqa: PTH111 - a Path would lose './' and a slash at the end


def add_common(parser: argparse.ArgumentParser, *, home: object, json: object, quiet: object) -> None:
    """Add what every command has; the values are the defaults."""
    versioned = parser.prog in _VERSIONED
    group = parser.add_argument_group("common options")
    group.add_argument(
        "--home",
        metavar="DIR",
        default=home,
        help="the data directory, with keys and stored data (default: CAPSA_HOME)",
    )
    group.add_argument("--json", action="store_true", default=json, help="print only JSON on stdout")
    group.add_argument("--quiet", "-q", action="store_true", default=quiet, help="print only results and errors")
    group.add_argument(
        "--version",
        action=_Version,
        nargs="?" if versioned else 0,
        metavar="V",
        default=None if versioned else argparse.SUPPRESS,
        help=f"a version listed by 'capsa {_lister(parser.prog)}'; without V, show capsa's version"
        if versioned
        else "show the version of capsa",
    )


def _lister(program: str) -> str:
    """Return the command that lists the versions which another takes."""
    return "bin list" if program == "capsa bin restore" else "history"


def add_stored_path(parser: argparse.ArgumentParser) -> None:
    """Add the key of one file, and what opens the owner's keys."""
    parser.add_argument("key", metavar="STORED_PATH", help="the path of a file, as 'capsa ls' shows it")
    add_keys(parser)


def add_keys(parser: argparse.ArgumentParser, *, making: bool = False) -> None:
    """Add how the passphrase of the owner's keys is given; `making`: to a command that makes keys."""
    what = "store the keys unencrypted" if making else "do not ask for a passphrase, because the keys have none"
    parser.add_argument(
        "--passphrase-file", type=expanded, metavar="FILE", help="read the passphrase from this file ('-' for stdin)"
    )
    parser.add_argument("--no-passphrase", action="store_true", help=what)
