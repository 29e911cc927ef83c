"""Extraction of each command's arguments from its argparse parser, for man pages and shell completion."""

from __future__ import annotations

import argparse
from enum import Enum
from typing import Final

from msgspec import Struct

from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.parser import command_parser, make_parser

_MANY: Final = ("*", "+")


class Argument(Struct, frozen=True):
    """The description of one option or positional argument of a command."""

    flags: tuple[str, ...]
    """The option's spellings, such as `-o` and `--output`; empty for a positional argument."""
    value: str
    """The placeholder for the value in the help, such as PATH; empty for an option without a value."""
    choices: tuple[str, ...]
    """The allowed values; empty if any value is allowed."""
    explanation: str
    needed: bool
    """Whether the positional argument, or the option's value, is required."""
    many: bool
    """Whether the argument takes several values."""
    again: bool
    """Whether the option may be repeated."""


def arguments_of(name: str) -> list[Argument]:
    """Return a command's positional arguments, followed by its own and the common options, except hidden ones."""
    return sorted(_shown(command_parser(name)), key=lambda argument: bool(argument.flags))


def common_options() -> list[Argument]:
    """Return the options that every command has."""
    return _shown(make_parser())


def _shown(parser: argparse.ArgumentParser) -> list[Argument]:
    # argparse has no public list of a parser's arguments, but this attribute has never changed.
    shown = [action for action in parser._actions if action.help not in (None, argparse.SUPPRESS)]
    arguments = [_argument(action) for action in shown]
    for action in shown:
        if isinstance(action, argparse._SubParsersAction):
            arguments = _with_actions(arguments, [each for child in action.choices.values() for each in _shown(child)])
    return arguments


def _with_actions(arguments: list[Argument], taken: list[Argument]) -> list[Argument]:
    """Merge the arguments of a command's subcommands (`taken`) into the command's own arguments.

    Each option appears once, and one positional argument stands for those of all subcommands.
    """
    options = {argument.flags: argument for argument in (*arguments, *taken) if argument.flags}
    operands = [argument for argument in taken if not argument.flags]
    value = "|".join(dict.fromkeys(argument.value for argument in operands))
    explanation = "; ".join(dict.fromkeys(argument.explanation for argument in operands))
    operand = Argument((), value, (), explanation, needed=False, many=True, again=False)
    return [argument for argument in arguments if not argument.flags] + [operand, *options.values()]


def _argument(action: argparse.Action) -> Argument:
    value = "" if action.nargs == 0 else action.metavar or "|".join(map(str, action.choices or ())) or action.dest
    assert isinstance(value, str)
    return Argument(
        flags=tuple(sorted(action.option_strings, key=len)),
        value=value,
        choices=tuple(map(str, action.choices or ())),
        # Help texts are format strings, in which a percent sign is doubled.
        explanation=(action.help or "").replace("%%", "%"),
        needed=action.nargs not in ("?", "*"),
        many=action.nargs in _MANY,
        again=isinstance(action, argparse._AppendAction),
    )


class CompletionKind(Enum):
    """The kind of shell completion for an argument's value."""

    NOTHING = "nothing"
    WORDS = "words"
    FILES = "files"
    FOLDERS = "folders"
    STORED_PATHS = "keys"


_BY_VALUE: Final = {
    "PATH": CompletionKind.FILES,
    "FILE": CompletionKind.FILES,
    "FOLDER": CompletionKind.FILES,  # `backup` also takes single files
    "DIR": CompletionKind.FOLDERS,
    "STORED_PATH": CompletionKind.STORED_PATHS,
    "STORED_PATH|CAP": CompletionKind.STORED_PATHS,
    "PREFIX": CompletionKind.STORED_PATHS,
    "PREFIX|STORED_PATH": CompletionKind.STORED_PATHS,
    "COMMAND": CompletionKind.WORDS,
}
"""The kind of shell completion for each placeholder in the help. Other values are not completed."""
_NOWHERE: Final = ("--listen", "--advertise")


def completion_kind(argument: Argument) -> CompletionKind:
    """Return the kind of shell completion for an argument's value."""
    return CompletionKind.WORDS if words_of(argument) else _BY_VALUE.get(argument.value, CompletionKind.NOTHING)


def words_of(argument: Argument) -> tuple[str, ...]:
    """Return the fixed words that shell completion offers for an argument's value."""
    if argument.value == "COMMAND":
        return tuple(SUMMARIES)
    if any(flag in _NOWHERE for flag in argument.flags):
        return ("none",)
    return argument.choices
