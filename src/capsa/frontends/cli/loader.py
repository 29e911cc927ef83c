"""Importing a command when it is typed or explained, and no other: start-up stays fast."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Coroutine, Sequence
from importlib import import_module
from typing import TypeAlias

from msgspec import Struct

from capsa.frontends.cli.output import Screen

Ended: TypeAlias = int | None
"""An exit code; None where all went well."""


class Command(Struct, frozen=True):
    """What a command's module has; `main` may be a coroutine.

    Examples are pairs of what is typed and what it does. The explanation is whole sentences, in paragraphs.
    """

    main: Callable[[Namespace, Screen], Ended | Coroutine[None, None, Ended]]
    examples: Sequence[tuple[str, str]]
    explanation: str = ""
    add_options: Callable[[ArgumentParser], None] = lambda _: None


def load(name: str) -> Command:
    """Import a command."""
    module = vars(import_module(f"capsa.frontends.cli.commands.{name.replace('-', '_')}"))
    optional = {each.lower(): module[each] for each in ("EXPLANATION", "add_options") if each in module}
    return Command(module["main"], module["EXAMPLES"], **optional)
