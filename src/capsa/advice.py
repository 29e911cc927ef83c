"""Advice for the user as data: its wording for each frontend, and the actions that it recommends.

A hint that names no command and no option is an ordinary string, which every frontend shows as it is. Any other hint
is made by `advise` or `at_terminal`, from a template in which each command stands between backticks:

    advise("Plug in {disk}, and run `capsa target sync {disk}`.", web="Plug in {disk}.", disk=name)

The values are bound to the template as parameters are to an SQL statement. So a name is always one argument of its
command, whatever characters it has, and can never add a command.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import takewhile
from typing import Final, LiteralString, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.shell import quote_all

_COMMAND_MARK: Final = "`"


class Remedy(Struct, frozen=True):
    """An action that the user can take. A terminal shows it as a command, and the web UI as a button or a link."""

    action: str
    """The name of the command, with its subcommand, such as `target sync`."""
    arguments: tuple[str, ...] = ()
    """The command's operands and options, unquoted."""
    placeholders: tuple[str, ...] = ()
    """The `arguments` that the user has to replace, such as `DIR`."""

    @property
    def words(self) -> tuple[str, ...]:
        """The words that follow the program's name on the command line."""
        return (*self.action.split(), *self.arguments)

    @property
    def command(self) -> str:
        """The command line, quoted for this system's shell."""
        return quote_all(("capsa", *self.words))


class Advice(Struct, frozen=True):
    """Sentences that tell the user what to do. `+` joins them with other advice or with a string, by a space."""

    text: str = ""
    """The wording for terminals, logs and programs, with the commands in it."""
    web: str = ""
    """The wording for the web UI and for desktop notifications; empty if the advice helps only at a terminal."""
    remedies: tuple[Remedy, ...] = ()
    """The actions that `text` recommends, in the same order."""

    @classmethod
    def of(cls, hint: Hint) -> Advice:
        """Convert a plain string to advice that reads alike in all frontends; return advice unchanged."""
        return cls(hint, hint) if isinstance(hint, str) else hint

    def edited(self, edit: Callable[[str], str]) -> Advice:
        """Return a copy in which `edit` was applied to both wordings, and to every argument of the remedies."""
        remedies = tuple(replace(one, arguments=tuple(map(edit, one.arguments))) for one in self.remedies)
        return Advice(edit(self.text), edit(self.web), remedies)

    def __str__(self) -> str:
        return self.text

    def __bool__(self) -> bool:
        return bool(self.text)

    def __add__(self, other: Hint) -> Advice:
        return join_advice(self, other)

    def __radd__(self, other: str) -> Advice:
        return join_advice(other, self)


Hint: TypeAlias = Advice | str
"""Advice, or a plain sentence that names no command and no option."""


def advise(template: LiteralString, /, web: LiteralString | None = None, **values: object) -> Advice:
    """Make advice from a template for `str.format`, in which each command stands between backticks.

    Within a command, a field is either an operand, `{path}`, or the value of an option, `--at={time}`. If its value
    is None, the operand or option is left out; a list or a tuple gives several. A command that ends the template is
    shown without quotation marks around it, so that it is easy to copy.

    `web` is the template for the web UI, which shows its buttons beside the text. Leave it out if the web UI cannot
    do what is advised: the user then reads the commands there, too.
    """
    parts = template.split(_COMMAND_MARK)
    remedies = tuple(_bind(command, values) for command in parts[1::2])
    text = parts[0].format_map(values)
    for remedy, following in zip(remedies, parts[2::2], strict=True):
        text += _in_quotes(remedy.command) + following.format_map(values) if following else remedy.command
    web_values = {name: value.web if isinstance(value, Advice) else value for name, value in values.items()}
    return Advice(text, text if web is None else web.format_map(web_values), remedies)


def at_terminal(template: LiteralString, /, **values: object) -> Advice:
    """Make advice that the web UI leaves out, such as which option to add. The template is as for `advise`."""
    return advise(template, web="", **values)


def join_advice(*hints: Hint) -> Advice:
    """Join the sentences of several hints with spaces, and keep all their remedies."""
    parts = [Advice.of(hint) for hint in hints]
    return Advice(
        " ".join(part.text for part in parts if part.text),
        " ".join(part.web for part in parts if part.web),
        tuple(dict.fromkeys(remedy for part in parts for remedy in part.remedies)),
    )


def _in_quotes(command: str) -> str:
    """Wrap a command in quotation marks that cannot be confused with the quotes around its arguments."""
    return f"`{command}`" if "'" in command else f"'{command}'"


def _bind(command: str, values: Mapping[str, object]) -> Remedy:
    """Return the remedy that results from putting the values into the fields of a command's template."""
    program, *words = command.split()
    assert program == "capsa", command
    action = list(takewhile(lambda word: word[0].islower(), words))
    arguments: list[tuple[str, bool]] = []  # each with whether it is an operand that came from a field
    for word in words[len(action) :]:
        option, _, field = word.rpartition("=")
        if not field.startswith("{"):
            arguments.append((word, False))
            continue
        for value in _words_of(values[field[1:-1]]):
            if not option:
                arguments.append((value, True))
            elif value.startswith("-"):
                arguments.append((f"{option}={value}", False))
            else:
                arguments += [(option, False), (value, False)]
    return Remedy(" ".join(action), _in_order(arguments), tuple(filter(str.isupper, words)))


def _in_order(arguments: Sequence[tuple[str, bool]]) -> tuple[str, ...]:
    """Return a command's arguments, with the operands moved behind `--` if one would be taken for an option.

    Each argument is given as (word, whether it is an operand).
    """
    operands = [word for word, is_operand in arguments if is_operand]
    if any(operand.startswith("-") for operand in operands):
        return (*(word for word, is_operand in arguments if not is_operand), "--", *operands)
    return tuple(word for word, _ in arguments)


def _words_of(value: object) -> list[str]:
    if isinstance(value, list | tuple):
        return [str(one) for one in value]
    return [] if value is None else [str(value)]
