"""`capsa help`: list all commands, or explain one command.

The general `--help` and that of `backup` are shorter: they explain the usual commands or options, and only name the
others.

If you run `capsa` without a command, it prints the six commands that a new user needs, and exits with status 2.

JSON: `help`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.errors import UsageError
from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.parser import help_on, suggest_command

EXAMPLES: Final = (
    ("capsa help", "list all commands by purpose"),
    ("capsa help put", "explain one command, with its options and examples"),
    ("capsa help access add", "explain one action of a command"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument("topic", nargs="?", metavar="COMMAND", help="the command to explain")
    parser.add_argument("subtopic", nargs="?", metavar="ACTION", help="one of the command's actions, such as add")


def main(options: Namespace, screen: Screen) -> None:
    """Print the full help of a command, or the list of all commands."""
    text = help_on(known_command(options.topic), options.subtopic)
    screen.document({"command": options.topic, "help": text})
    screen.result(text.rstrip("\n"))


def known_command(name: str | None) -> str | None:
    """Return a command's name unchanged, or raise `UsageError` if there is no such command."""
    if name is not None and name not in SUMMARIES:
        raise UsageError(f"There is no command {name!r}.", f"{suggest_command(name)}See 'capsa help'.")
    return name
