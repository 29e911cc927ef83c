"""The reference of the command line, from each command's parser, help, examples and module docstring.

argparse's own formatting is not used, because it depends on the version of Python and on the terminal.
"""

from __future__ import annotations

import argparse
import textwrap
from collections.abc import Iterable
from functools import cache
from typing import Final

from capsa.frontends.cli.commands import PURPOSES
from capsa.frontends.cli.exits import MEANINGS
from capsa.frontends.cli.loader import load
from capsa.frontends.cli.manual.help_text import paragraphs
from capsa.frontends.cli.parser import command_parser, make_parser
from tools.manual.definitions import describe_module
from tools.manual.markup import after_summary, blocks, fence, from_help, paragraph, sentence, table

_USAGE_WIDTH: Final = 88
_PASSPHRASE_OPTIONS: Final = {"--passphrase-file", "--no-passphrase"}
"""Options of most commands, which the page explains once."""


def index() -> str:
    """Return a table with a link to each command."""
    rows = [
        (purpose.capitalize(), " · ".join(f"[{name}](#{name})" for name in names))
        for purpose, names in PURPOSES.items()
    ]
    return table(("Purpose", "Commands"), rows)


def common_options() -> str:
    """Return the table of the options that every command has."""
    return _argument_table(_common())


def exit_statuses() -> str:
    """Return the table of exit statuses."""
    return table(("Status", "Meaning"), [(str(status.value), sentence(text)) for status, text in MEANINGS.items()])


def all_commands() -> str:
    """Return a section for each command, grouped as in `capsa help`."""
    return blocks(*(blocks(f"## {purpose.capitalize()}", *map(_command, names)) for purpose, names in PURPOSES.items()))


def _command(name: str) -> str:
    summary, *explanation = (paragraph(from_help(text)) for text in paragraphs(name))
    forms = _forms(name)
    tables = [
        _argument_table(_own_arguments(parser), "Argument" if form == name else f"Argument of `{form}`")
        for form, parser in forms.items()
    ]
    return blocks(
        f"### {name}",
        summary,
        fence("text", "\n".join(_usage(form, parser) for form, parser in forms.items())),
        *explanation,
        *tables,
        fence("sh", "\n".join(f"# {effect}\n{typed}" for typed, effect in load(name).examples)),
        after_summary(describe_module(f"capsa.frontends.cli.commands.{name.replace('-', '_')}")),
    )


def _visible(parser: argparse.ArgumentParser) -> list[argparse.Action]:
    return [argument for argument in parser._actions if argument.help not in (None, argparse.SUPPRESS)]


@cache
def _common() -> list[argparse.Action]:
    return _visible(make_parser())


def _is_common(argument: argparse.Action) -> bool:
    # The help is compared instead of the name, because `--version` has a second meaning in some commands.
    has_common_help = any(argument.help == option.help for option in _common())
    return has_common_help or not _PASSPHRASE_OPTIONS.isdisjoint(argument.option_strings)


def _own_arguments(parser: argparse.ArgumentParser) -> list[argparse.Action]:
    """Return a parser's operands, and then the options that not all commands have."""
    own = (argument for argument in _visible(parser) if not _is_common(argument))
    return sorted(own, key=lambda argument: bool(argument.option_strings))


def _forms(name: str) -> dict[str, argparse.ArgumentParser]:
    """Return the parser of each action of a command, such as `bin list`, or else that of the command itself."""
    parser = command_parser(name)
    for argument in parser._actions:
        if isinstance(argument, argparse._SubParsersAction):
            return {f"{name} {action}": child for action, child in argument.choices.items()}
    return {name: parser}


def _placeholder(argument: argparse.Action) -> str:
    """Return the word that stands for an argument's value; empty for an option without a value."""
    if argument.nargs == 0:
        return ""
    word = str(argument.metavar or "|".join(map(str, argument.choices or ())) or argument.dest.upper())
    return f"{word}…" if argument.nargs in ("*", "+", argparse.REMAINDER) else word


def _usage(form: str, parser: argparse.ArgumentParser) -> str:
    """Return a usage line. Optional arguments are in brackets, and bars separate those that exclude each other."""
    # A null character stands for a space at which the line must not break.
    spellings = {
        argument: "\0".join(filter(None, [*argument.option_strings[:1], _placeholder(argument)]))
        for argument in _own_arguments(parser)
    }
    groups = {argument: group for group in parser._mutually_exclusive_groups for argument in group._group_actions}
    words = [form]
    for argument, word in spellings.items():
        if group := groups.get(argument):
            alternatives = [each for each in group._group_actions if each in spellings]
            if argument is alternatives[0]:
                choice = " | ".join(spellings[each] for each in alternatives)
                words.append(f"({choice})" if group.required else f"[{choice}]")
        else:
            words.append(word if argument.required else f"[{word}]")
    text = textwrap.fill(" ".join(words), _USAGE_WIDTH, subsequent_indent="    ", break_on_hyphens=False)
    return text.replace("\0", " ")


def _argument_table(arguments: Iterable[argparse.Action], title: str = "Option") -> str:
    rows = []
    for argument in arguments:
        spelling = f"{', '.join(sorted(argument.option_strings, key=len))} {_placeholder(argument)}".strip()
        # Help phrases are not capitalised, because some begin with a value that the user types.
        meaning = from_help((argument.help or "").replace("%%", "%"))
        rows.append(
            (f"`{spelling}`", meaning + (" (repeatable)" if isinstance(argument, argparse._AppendAction) else ""))
        )
    return table((title, "Meaning"), rows)
