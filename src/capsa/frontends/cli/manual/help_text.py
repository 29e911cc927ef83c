"""The texts of `--help` and `capsa help`: the overview of all commands, and the help of each command.

The texts are at most 80 columns wide.
"""

from __future__ import annotations

import argparse
import shutil
import textwrap
from typing import Any, Final

from capsa.frontends.cli.commands import FIRST_STEPS, PURPOSES, SUMMARIES, USUAL_COMMANDS, USUAL_OPTIONS
from capsa.frontends.cli.exits import MEANINGS
from capsa.frontends.cli.loader import load

WIDTH: Final = 79
_WIDTH_MIN: Final = 32
_USAGE: Final = "[-h] [--home DIR] [--json] [--quiet] [--version] COMMAND ..."
_DESCRIPTION: Final = (
    "capsa is a peer-to-peer file store. It keeps end-to-end encrypted, deduplicated backups on the computers of "
    "people you trust, on disks and in buckets."
)
_AFTER_FIRST_STEPS: Final = (
    "If a friend has invited you, begin with 'capsa join' instead of 'capsa init'.",
    "To do all this in a browser, run 'capsa web'.",
    "'capsa help' lists all commands, and 'capsa help COMMAND' explains one.",
)
_MORE: Final = (
    "'capsa help COMMAND' explains a command, with examples. Every command takes --home DIR (or CAPSA_HOME), --json "
    "and --quiet."
)


class HelpFormatter(argparse.RawDescriptionHelpFormatter):
    """An argparse help formatter that uses at most 80 columns, and leaves preformatted descriptions unchanged."""

    def __init__(self, prog: str, **more: Any) -> None:
        super().__init__(prog, **{**more, "max_help_position": 28, "width": _width()})

    def _format_usage(self, *args: Any, **more: Any) -> str:
        """Indent less where an option would otherwise not fit into a narrow terminal."""
        lines = super()._format_usage(*args, **more).split("\n")
        return "\n".join(line.lstrip().rjust(_width()) if len(line) > _width() else line for line in lines)

    def _format_args(self, action: argparse.Action, default_metavar: str) -> str:
        """Format a repeatable argument as `PATH ...`, because argparse does not wrap `PATH [PATH ...]`."""
        if action.nargs == argparse.ONE_OR_MORE:
            return f"{action.metavar or default_metavar} ..."
        return super()._format_args(action, default_metavar)

    def _set_color(self, color: bool, **more: Any) -> None:
        """Switch colours off: argparse would write them into the files of `capsa man`, too."""
        super()._set_color(False, **more)  # type: ignore[misc]


def introduction() -> str:
    """List the few commands that a newcomer needs, in the order of use."""
    column = max(len(typed) for typed, _ in FIRST_STEPS) + 2
    steps = [_hanging(f"  capsa {typed:{column}}", does) for typed, does in FIRST_STEPS]
    return "\n".join([_filled(_DESCRIPTION), "", "To get started:", *steps, "", *map(_filled, _AFTER_FIRST_STEPS)])


def overview() -> str:
    """List all commands by purpose."""
    column = max(map(len, SUMMARIES)) + 2
    lines = [_hanging("usage: capsa ", _USAGE), "", _filled(_DESCRIPTION)]
    for purpose, commands in PURPOSES.items():
        lines += ["", f"{purpose}:", *(_hanging(f"  {name:{column}}", summary) for name, summary in commands.items())]
    codes = [_hanging(f"{code.value:5}  ", meaning) for code, meaning in MEANINGS.items()]
    lines += ["", "exit status:", *codes, "", _filled(_MORE)]
    return "\n".join(lines) + "\n"


def short_overview() -> str:
    """Return the text of `capsa --help`, which describes the common commands and only names the others."""
    column = max(map(len, USUAL_COMMANDS)) + 2
    usual = [_hanging(f"  {name:{column}}", SUMMARIES[name]) for name in USUAL_COMMANDS]
    others = _hanging("  ", ", ".join(sorted(SUMMARIES.keys() - USUAL_COMMANDS)))
    sections = (
        _hanging("usage: capsa ", _USAGE),
        _filled(_DESCRIPTION),
        "\n".join(["usual commands:", *usual]),
        f"other commands:\n{others}",
        _filled(f"'capsa help' lists all commands by purpose, and the exit statuses. {_MORE}"),
    )
    return "\n\n".join(sections) + "\n"


def short_help(name: str, parser: argparse.ArgumentParser) -> str:
    """Return a command's abridged help: its common options with their examples, and the names of the other options."""
    usual = USUAL_OPTIONS[name]
    operands = [each for each in parser._actions if not each.option_strings]
    shown = (each for each in parser._actions if each.option_strings and each.help != argparse.SUPPRESS)
    options = {max(each.option_strings, key=len): each for each in shown}
    others = options.keys() - usual
    formatter = HelpFormatter(f"{parser.prog} [OPTIONS]")
    formatter.add_usage(None, operands, [])
    formatter.add_text(_filled(paragraphs(name)[0]))
    formatter.start_section("usual arguments")
    formatter.add_arguments([*operands, *(options[flag] for flag in usual)])
    formatter.end_section()
    sections = (
        formatter.format_help().rstrip(),
        _list_examples([(typed, does) for typed, does in load(name).examples if others.isdisjoint(typed.split())]),
        f"other options:\n{_hanging('  ', ', '.join(sorted(others)))}",
        _filled(f"'capsa help {name}' explains the command in full, with all options."),
    )
    return "\n\n".join(sections) + "\n"


def describe(name: str) -> str:
    """Return the word-wrapped description with which a command's help begins."""
    return "\n\n".join(map(_filled, paragraphs(name)))


def paragraphs(name: str) -> list[str]:
    """Return the paragraphs of a command's description: the one-sentence summary, and then the long explanation."""
    summary, more = SUMMARIES[name], load(name).explanation
    return [f"{summary[0].upper()}{summary[1:]}.", *(more.split("\n\n") if more else ())]


def describe_action(name: str, action: str, summary: str) -> str:
    """Return the description of a subcommand such as `bin list`: its summary, and the parent's paragraphs about it."""
    own = [text for text in paragraphs(name) if text.startswith(f"'{name} {action}")]
    return "\n\n".join(map(_filled, [summary, *own, f"See also 'capsa help {name}'."]))


def show_actions(parser: argparse.ArgumentParser) -> str:
    """List the options of each action of a command, without those that every command has."""
    shown, common = "", {each.help for each in parser._actions}
    for actions in parser._actions:
        if isinstance(actions, argparse._SubParsersAction):
            for child in actions.choices.values():
                own = [each for each in child._actions if each.help not in common]
                formatter = HelpFormatter(child.prog)
                formatter.add_usage(None, own, [], prefix="")
                formatter.start_section(None)
                formatter.add_arguments(own)
                formatter.end_section()
                shown += f"{formatter.format_help()}\n"
    return shown


def show_examples(name: str, action: str = "") -> str:
    """Return the end of a command's help: its examples, or only those of one of its actions."""
    examples = [(typed, does) for typed, does in load(name).examples if f" {name} {action}" in f"{typed} "]
    return _list_examples(examples)


def _list_examples(examples: list[tuple[str, str]]) -> str:
    shown = [f"  {typed}\n{_hanging('      ', does)}" for typed, does in examples]
    return "examples:\n" + "\n".join(shown) if shown else ""


def _width() -> int:
    return max(_WIDTH_MIN, min(WIDTH, shutil.get_terminal_size().columns - 1))


def _filled(text: str) -> str:
    return textwrap.fill(text, _width(), break_on_hyphens=False)


def _hanging(head: str, text: str) -> str:
    """Word-wrap a text after a label, with a hanging indent of the label's width."""
    return textwrap.fill(text, _width(), initial_indent=head, subsequent_indent=" " * len(head), break_on_hyphens=False)
