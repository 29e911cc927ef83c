"""What each command takes, read off its parser, for the manual and for shells."""

from __future__ import annotations

import argparse
from enum import Enum
from typing import Final

from msgspec import Struct

from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.parser import command_parser, make_parser

_MANY: Final = ("*", "+")


class Argument(Struct, frozen=True):
    """One option or, without `flags`, one operand.

    `value` is the word that stands for its value, empty for a switch; `choices` are its only values, if it has such;
    `needed` and `many` say how often an operand, or an option's value, is given; `again` that an option may be
    repeated.
    """

    flags: tuple[str, ...]
    value: str
    choices: tuple[str, ...]
    explanation: str
    needed: bool
    many: bool
    again: bool


def arguments_of(name: str) -> list[Argument]:
    """Return a command's operands, then its own options and those that all have. Hidden ones are left out."""
    return sorted(_shown(command_parser(name)), key=lambda argument: bool(argument.flags))


def common_options() -> list[Argument]:
    """Return the options that every command has."""
    return _shown(make_parser())


def _shown(parser: argparse.ArgumentParser) -> list[Argument]:
    # What a parser holds has no public name; it has had this one since argparse came to be.
    shown = [action for action in parser._actions if action.help not in (None, argparse.SUPPRESS)]
    arguments = [_argument(action) for action in shown]
    for action in shown:
        if isinstance(action, argparse._SubParsersAction):
            arguments = _with_actions(arguments, [each for child in action.choices.values() for each in _shown(child)])
    return arguments


def _with_actions(arguments: list[Argument], taken: list[Argument]) -> list[Argument]:
    """Return each option of a command and its actions once, and one operand that stands for those of all actions."""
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
        explanation=(action.help or "").replace("%%", "%"),  # as argparse prints it
        needed=action.nargs not in ("?", "*"),
        many=action.nargs in _MANY,
        again=isinstance(action, argparse._AppendAction),
    )


class Takes(Enum):
    """What completes a value."""

    NOTHING = "nothing"
    WORDS = "words"
    FILES = "files"
    FOLDERS = "folders"
    STORED_PATHS = "keys"


_BY_VALUE: Final = {
    "PATH": Takes.FILES,
    "FILE": Takes.FILES,
    "FOLDER": Takes.FILES,  # `backup` also takes single files
    "DIR": Takes.FOLDERS,
    "STORED_PATH": Takes.STORED_PATHS,
    "STORED_PATH|CAP": Takes.STORED_PATHS,
    "PREFIX": Takes.STORED_PATHS,
    "PREFIX|STORED_PATH": Takes.STORED_PATHS,
    "COMMAND": Takes.WORDS,
}
"""By the word that stands for the value in the help; one that is not here is the user's own."""
_NOWHERE: Final = ("--listen", "--advertise")


def takes(argument: Argument) -> Takes:
    """Return what completes an argument's value."""
    return Takes.WORDS if words_of(argument) else _BY_VALUE.get(argument.value, Takes.NOTHING)


def words_of(argument: Argument) -> tuple[str, ...]:
    """Return the values that are known beforehand."""
    if argument.value == "COMMAND":
        return tuple(SUMMARIES)
    if any(flag in _NOWHERE for flag in argument.flags):
        return ("none",)
    return argument.choices
