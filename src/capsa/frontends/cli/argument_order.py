"""Reordering of command-line arguments, so that users can write options in any position.

argparse requires options to follow their subcommand, and positional arguments to be contiguous.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from typing import Final, TypeAlias

_END: Final = "--"
"""The marker that ends the options: all later arguments are positional."""
ESCAPE_PREFIX: Final = "\0"
"""A prefix that stops argparse from parsing the arguments of an embedded command (`--stdin-from CMD …`) as options.

No real argument can contain a NUL character.
"""

_OptionTable: TypeAlias = Mapping[str, argparse.Action]
"""A mapping from option strings, such as `--json`, to their argparse actions."""


def reorder_arguments(parser: argparse.ArgumentParser, words: Sequence[str]) -> list[str] | None:
    """Reorder command-line arguments into the order that argparse accepts.

    Each option is moved after the subcommand that defines it, and the positional arguments are made contiguous. Returns
    None if the parser has subcommands and the arguments do not clearly select one.
    """
    commands, known = subcommands(parser), parser._option_string_actions
    if not commands:
        options, operands, _ = _split_arguments(parser, known, words)
        spread = [word for option in options for word in option]
        dashed = any(word.startswith("-") for word in operands)
        return [*spread, _END, *operands] if dashed else [*operands, *spread]
    for place, word in enumerate(words):
        if (child := commands.get(word)) is None:
            continue
        theirs = known_options(child)
        options, operands, lacks_value = _split_arguments(child, theirs, words[:place])
        if operands or lacks_value or not all(_is_valid_option(theirs, option) for option in options):
            continue  # The word is an option's value, or something else is the command.
        own = [word for option in options if _is_valid_option(known, option) for word in option]
        lent = [word for option in options if not _is_valid_option(known, option) for word in option]
        rest = reorder_arguments(child, [*lent, *words[place + 1 :]])
        return None if rest is None else [*own, word, *rest]
    return None


def subcommands(parser: argparse.ArgumentParser) -> Mapping[str, argparse.ArgumentParser]:
    """Return the parsers of a parser's direct subcommands, by name."""
    return next((each.choices for each in parser._actions if isinstance(each, argparse._SubParsersAction)), {})


def known_options(parser: argparse.ArgumentParser) -> _OptionTable:
    """Return the options of a parser and of its direct subcommands, by option string."""
    known: dict[str, argparse.Action] = {}
    for child in subcommands(parser).values():
        known |= child._option_string_actions
    return known | parser._option_string_actions


def _split_arguments(
    parser: argparse.ArgumentParser, known: _OptionTable, words: Sequence[str]
) -> tuple[list[Sequence[str]], list[str], bool]:
    """Split command-line arguments into options and positional arguments.

    Returns the options, each with its values; the positional arguments; and whether the last option lacks its value.
    """
    options: list[Sequence[str]] = []
    operands: list[str] = []
    place = 0
    while place < len(words):
        word = words[place]
        if word == _END:
            operands += words[place + 1 :]
            break
        if not parser._parse_optional(word):  # This is a positional argument, or a negative number.
            operands.append(word)
            place += 1
            continue
        end = place + 1 + _count_values(known, word, words[place + 1 :])
        value = words[place + 1 : end]
        if (action := known.get(word)) is not None and action.nargs == argparse.REMAINDER:
            value = [f"{ESCAPE_PREFIX}{each}" for each in value]
        options.append([word, *value])
        place = end
    return options, operands, place > len(words)


def _count_values(known: _OptionTable, word: str, rest: Sequence[str]) -> int:
    """Return how many of the arguments that follow the option `word` are its values."""
    action = known.get(word)
    # In combined short options such as -ro, only the last letter can take the next argument as its value.
    if action is None and not word.startswith("--"):
        letters = [known.get(f"-{letter}") for letter in word[1:]]
        taking = next((place for place, each in enumerate(letters) if each is None or each.nargs != 0), None)
        action = letters[-1] if taking == len(letters) - 1 else None
    if action is None or action.nargs == 0:
        return 0
    if action.nargs == argparse.REMAINDER:
        return len(rest)
    if action.nargs == argparse.OPTIONAL:
        return int(bool(rest) and not rest[0].startswith("-"))
    return 1


def _is_valid_option(known: _OptionTable, option: Sequence[str]) -> bool:
    """Whether an option is known, and is given with the number of values that it expects."""
    word, *value = option
    if word.startswith("--"):
        return word.partition("=")[0] in known and _count_values(known, word, value) == len(value)
    action, rest = known.get(word[:2]), word[2:]
    return action is not None and (not rest or action.nargs != 0 or _is_valid_option(known, [f"-{rest}", *value]))
