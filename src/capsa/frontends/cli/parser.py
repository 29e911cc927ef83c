"""Parsing of the command line. To keep start-up fast, only the selected command's module is imported.

For the same reason, capsa uses the standard library's argparse and logging: cyclopts, rich and structlog take 200 ms to
import.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Container, Iterable, Iterator, Sequence
from typing import Any, Final, NoReturn

from capsa.errors import UsageError
from capsa.frontends.cli.argument_order import known_options, reorder_arguments, subcommands
from capsa.frontends.cli.commands import OPTION_POINTERS, POINTERS, SUMMARIES, USUAL_OPTIONS
from capsa.frontends.cli.loader import load
from capsa.frontends.cli.options import SingleValue, add_common

_UNKNOWN_COMMAND: Final = re.compile(r"argument COMMAND: invalid choice: ('[^']*'|\"[^\"]*\")")
_EXPLICIT: Final = re.compile(r"ignored explicit argument .*", re.DOTALL)
_MISSING_ARGUMENTS: Final = "The following arguments are required"
_HOME: Final = "--home"


class NoCommandError(UsageError):
    """The command line names no command."""


class Parser(argparse.ArgumentParser):
    """An argument parser that raises `UsageError` instead of ending the process."""

    def __init__(self, *arguments: Any, **keywords: Any) -> None:
        super().__init__(*arguments, **keywords)
        self.register("action", None, SingleValue)

    def error(self, message: str) -> NoReturn:
        # argparse's own message would list no choices, because only the selected command is ever registered.
        if unknown := _UNKNOWN_COMMAND.match(message):
            hint = f"{suggest_command(unknown[1][1:-1])}See '{self.prog} --help'."
            raise UsageError(f"There is no command {unknown[1]}.", hint)
        # argparse's message quotes the unexpected value, which may be a secret.
        message = _EXPLICIT.sub("takes no value", message)
        raise UsageError(f"{message[:1].upper()}{message[1:]}.", f"See '{self.prog} --help'.")


class _TopLevelParser(Parser):
    """The parser of the whole command line, whose help lists the commands by purpose."""

    def format_help(self, formatter: object = None) -> str:
        # Imported lazily, because most runs show no help.
        from capsa.frontends.cli.manual.help_text import overview

        return overview()

    def print_help(self, file: Any = None) -> None:
        """Answer `--help` with the short overview."""
        from capsa.frontends.cli.manual.help_text import short_overview

        self._print_message(short_overview(), file or sys.stdout)


class _CommandParser(Parser):
    """The parser of one subcommand. It builds its help text only when the help is requested."""

    def format_help(self, formatter: object = None) -> str:
        from capsa.frontends.cli.manual.help_text import (
            HelpFormatter,
            describe,
            describe_action,
            show_actions,
            show_examples,
        )

        self.formatter_class = HelpFormatter
        name, _, action = self.prog.removeprefix("capsa ").partition(" ")
        if action:
            self.description = describe_action(name, action, self.description or "")
            self.epilog = show_examples(name, action)
        else:
            self.description, self.epilog = describe(name), show_actions(self) + show_examples(name)
        return super().format_help()

    def print_help(self, file: Any = None) -> None:
        """Print the command's `--help`, which is abridged if the command has many options."""
        from capsa.frontends.cli.manual.help_text import short_help

        name = self.prog.removeprefix("capsa ")
        self._print_message(short_help(name, self) if name in USUAL_OPTIONS else self.format_help(), file or sys.stdout)


def parse(argv: Sequence[str]) -> argparse.Namespace:
    """Parse the command and its options; raise `UsageError`, `VersionAsked`, or `SystemExit` after `--help`."""
    parser, words = _parser_and_arguments(argv)
    try:
        options, rest = parser.parse_known_args(words)
    except UsageError as error:
        name = _command_word(argv)
        if name in SUMMARIES and error.message.startswith(_MISSING_ARGUMENTS) and (word := _unknown_option(name, argv)):
            # The unknown option was probably intended as the missing argument.
            raise _not_understood(word, name) from None
        raise
    if rest:
        if rest[0].startswith("-") and rest[0] in argv[argv.index("--") if "--" in argv else len(argv) :]:
            raise UsageError(f"{rest[0]!r} comes after '--', where every word is a name.", "Put options before '--'.")
        # Reordering puts the value of an unknown option before the option, but the error should name the option.
        unknown = options.command and not rest[0].startswith("-") and _unknown_option(options.command, argv)
        raise _not_understood(unknown if unknown in rest else rest[0], options.command)
    if options.command is None:
        raise NoCommandError("No command was given.", "See 'capsa --help'.")
    _check_repeats(parser)
    return options


def _check_repeats(parser: argparse.ArgumentParser) -> None:
    """Raise `UsageError` if an option that takes one value got different values. argparse would keep the last one."""
    first: dict[str, object] = {}
    for action in _single_value_options(parser):
        for value in action.given:
            if first.setdefault(action.dest, value) != value:
                # The values are not quoted, because they may be secrets.
                raise UsageError(
                    f"{max(action.option_strings, key=len)} takes one value, but was given different values.",
                    "Give it only once.",
                )


def _single_value_options(parser: argparse.ArgumentParser) -> Iterator[SingleValue]:
    """Yield these options of a parser and of all its subcommands. A common option has an action on each level."""
    yield from (action for action in parser._actions if isinstance(action, SingleValue) and action.option_strings)
    for child in subcommands(parser).values():
        yield from _single_value_options(child)


def _unknown_option(command: str, argv: Sequence[str]) -> str | None:
    """Return the first word that looks like an option, and that a command does not have."""
    known = known_options(command_parser(command))
    words = argv[: argv.index("--")] if "--" in argv else argv
    return next((word for word in words if word.startswith("-") and word != "-" and _is_unknown(word, known)), None)


def _is_unknown(word: str, known: Container[str]) -> bool:
    return word.partition("=")[0] not in known and (word.startswith("--") or word[:2] not in known)


def _parser_and_arguments(argv: Sequence[str]) -> tuple[Parser, Sequence[str]]:
    """Return a parser for the command that the arguments name, if any, and the arguments reordered for argparse."""
    for word in dict.fromkeys(word for word in argv if word in SUMMARIES):
        parser = make_parser(word)
        if (words := reorder_arguments(parser, argv)) is not None:
            return parser, words
    name = _command_word(argv)
    return make_parser(name if name in SUMMARIES else None), argv


def _not_understood(word: str, command: str | None) -> UsageError:
    """Return the error for an unrecognised argument. It quotes only options, because other arguments may be secrets."""
    if command is not None and not word.startswith("-"):
        hint = f"Put quotes around names with spaces, or see 'capsa {command} --help'."
        return UsageError(f"'capsa {command}' does not take so many arguments.", hint)
    word, hint = word.partition("=")[0], ""
    if command is not None and word.startswith("-"):
        shown = [action for action in command_parser(command)._actions if action.help != argparse.SUPPRESS]
        hint = nearest(word, (option for action in shown for option in action.option_strings))
        if ours := OPTION_POINTERS.get((command, word)):
            hint = f"Here, {ours}. "
        if not word.startswith("--"):
            hint = hint or "A name that begins with a dash goes after '--'. "
    return UsageError(
        f"{word!r} is not understood.", f"{hint}See '{' '.join(filter(None, ('capsa', command)))} --help'."
    )


def nearest(word: str, known: Iterable[str]) -> str:
    """Return a "Did you mean …?" hint with the most similar known word, or an empty string if none is similar."""
    # Imported lazily, because it is only needed after a typo.
    from difflib import get_close_matches

    near = get_close_matches(word, list(known), 1)
    return f"Did you mean '{near[0]}'? " if near else ""


def suggest_command(word: str) -> str:
    """Name the command that an unknown word probably stands for; return nothing if there is none."""
    return f"Here, {POINTERS[word]}. " if word in POINTERS else nearest(word, SUMMARIES)


def help_on(name: str | None, action: str | None = None) -> str:
    """Return the full help for all commands, for one, or for an action such as `add` of `access`.

    Raises `UsageError` if the command has no such action.
    """
    if name is None:
        return make_parser().format_help()
    parser = command_parser(name)
    return (parser if action is None else _action_parser(parser, action)).format_help()


def _action_parser(parser: Parser, action: str) -> argparse.ArgumentParser:
    """Return the parser of a subcommand such as `bin list`, or the command's own if its actions share their options."""
    choices = next((each.choices for each in parser._actions if each.dest == "action"), None) or ()
    if action not in choices:
        hint = f"{nearest(action, choices)}See '{parser.prog} --help'."
        raise UsageError(f"'{parser.prog}' has no action {action!r}.", hint)
    return choices[action] if isinstance(choices, dict) else parser


def command_parser(name: str) -> Parser:
    """Return the parser of one command by itself."""
    parser = _CommandParser(f"capsa {name}", allow_abbrev=False)
    load(name).add_options(parser)
    add_common(parser, home=None, json=False, quiet=False)
    return parser


def make_parser(name: str | None = None) -> Parser:
    """Return the top-level parser, with the common options and only the named subcommand, if any."""
    parser = _TopLevelParser("capsa", allow_abbrev=False)
    add_common(parser, home=None, json=False, quiet=False)
    children = parser.add_subparsers(dest="command", metavar="COMMAND", parser_class=_CommandParser)
    if name is not None:
        child = children.add_parser(name, prog=f"capsa {name}", allow_abbrev=False)
        load(name).add_options(child)
        # The subcommand gets no defaults, because they would overwrite options that were given before its name.
        add_common(child, home=argparse.SUPPRESS, json=argparse.SUPPRESS, quiet=argparse.SUPPRESS)
    return parser


def _command_word(argv: Sequence[str]) -> str | None:
    """Return the command's name: the first argument that is not an option or its value."""
    words = iter(argv)
    for word in words:
        if word == _HOME:
            next(words, None)
        elif not word.startswith("-"):
            return word
    return None
