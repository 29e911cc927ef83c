"""Lazy import of command modules, which keeps start-up fast."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Coroutine, Sequence
from importlib import import_module
from typing import TypeAlias

from msgspec import Struct

from capsa.frontends.cli.output import Screen

CommandResult: TypeAlias = int | None
"""The return type of a command's `main`: an exit status, or None for success."""


class Command(Struct, frozen=True):
    """The entry point, options and help texts of one subcommand, as defined by its module."""

    main: Callable[[Namespace, Screen], CommandResult | Coroutine[None, None, CommandResult]]
    """Runs the command and returns its exit status, or returns a coroutine that does so."""
    examples: Sequence[tuple[str, str]]
    """The examples for the help, each as a command line and its description."""
    explanation: str = ""
    """The long description for the help, with blank lines between its paragraphs."""
    add_options: Callable[[ArgumentParser], None] = lambda _: None


def load(name: str) -> Command:
    """Import the module of the named subcommand, and return its definition."""
    module = vars(import_module(f"capsa.frontends.cli.commands.{name.replace('-', '_')}"))
    optional = {each.lower(): module[each] for each in ("EXPLANATION", "add_options") if each in module}
    return Command(module["main"], module["EXAMPLES"], **optional)
