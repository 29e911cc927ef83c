"""Command-line options that several commands share, and their argparse actions."""

from __future__ import annotations

import argparse
import os
from typing import Any, Final

from capsa.core.text.typed_paths import with_tilde
from capsa.errors import UsageError
from capsa.frontends.cli.argument_order import ESCAPE_PREFIX

_VERSIONED: Final = ("capsa get", "capsa cp", "capsa rm", "capsa bin restore")
"""The commands whose `--version` may name one of a file's versions."""

PASSPHRASE: Final = (
    "capsa asks for the passphrase at the terminal. In a script, use --passphrase-file or the environment variable "
    "CAPSA_PASSPHRASE, where an empty value means no passphrase. The passphrase cannot be given as an argument, "
    "because other users can read the arguments of a process."
)
"""The paragraph of the help that explains the ways to supply the passphrase."""


class VersionAsked(Exception):  # noqa: N818 - a question, not an error
    """Raised during parsing for `--version`, so that capsa's version is printed and the other arguments are ignored."""


class SingleValue(argparse.Action):
    """The argparse action of an argument that takes one value. It records each value, so that repeats can be found."""

    def __init__(self, *arguments: Any, **keywords: Any) -> None:
        super().__init__(*arguments, **keywords)
        self.given: list[object] = []

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: object, option: Any = None
    ) -> None:
        self.given.append(values)
        setattr(namespace, self.dest, values)


class _Version(SingleValue):
    """The argparse action of `--version`.

    Without a value it asks for capsa's version, and with a value it selects a file's version.
    """

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: object, option: Any = None
    ) -> None:
        # An empty string probably comes from an unset shell variable, so it does not count as a missing value.
        if values is None or values == []:
            typed = getattr(namespace, "what", None) or next(iter(getattr(namespace, "keys", None) or ()), None)
            if typed is not None:
                listing = "bin list" if getattr(namespace, "action", None) else "history"
                raise UsageError(
                    "--version needs the number or id of a version.", f"'capsa {listing} {typed}' lists them."
                )
            raise VersionAsked
        super().__call__(parser, namespace, values, option)


class TakesCommand(argparse.Action):
    """An argparse action that takes all remaining arguments as a command to run, in place of positional arguments."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: object, option: Any = None
    ) -> None:
        words = [str(word).removeprefix(ESCAPE_PREFIX) for word in values] if isinstance(values, list) else []
        words = words[1:] if words[:1] == ["--"] else words
        operands = next(action for action in parser._actions if not action.option_strings)
        if not words or getattr(namespace, operands.dest, None):
            raise UsageError(f"{option} needs a command, and cannot be combined with files.", f"Write {option} last.")
        operands.required = False
        setattr(namespace, operands.dest, [])
        setattr(namespace, self.dest, words)


def expanded(text: str) -> str:
    """Expand a leading `~` or `$HOME` in a path, which shells leave unexpanded in forms such as `--option=~/x`."""
    return os.path.expanduser(with_tilde(text))  # noqa: PTH111 - a Path would lose './' and a slash at the end


def add_common(parser: argparse.ArgumentParser, *, home: object, json: object, quiet: object) -> None:
    """Add `--home`, `--json`, `--quiet` and `--version` to a parser. The keyword arguments are their defaults."""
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
    """Return the name of the command that lists the file versions which the given command accepts."""
    return "bin list" if program == "capsa bin restore" else "history"


def add_stored_path(parser: argparse.ArgumentParser) -> None:
    """Add a positional argument for one stored path, and the passphrase options."""
    parser.add_argument("key", metavar="STORED_PATH", help="the path of a file, as 'capsa ls' shows it")
    add_passphrase_options(parser)


def add_passphrase_options(parser: argparse.ArgumentParser, *, making: bool = False) -> None:
    """Add `--passphrase-file` and `--no-passphrase`. `making` selects the help for a command that creates keys."""
    what = "store the keys unencrypted" if making else "do not ask for a passphrase, because the keys have none"
    parser.add_argument(
        "--passphrase-file", type=expanded, metavar="FILE", help="read the passphrase from this file ('-' for stdin)"
    )
    parser.add_argument("--no-passphrase", action="store_true", help=what)
