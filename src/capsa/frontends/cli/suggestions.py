"""Prepare the commands that a message suggests, so that they run as printed. All these functions are pure.

Advice is worded in many layers and in the node, which do not know how the command line was typed. So a command is
recognised in the finished text, by the forms that `capsa.advice` gives it: in quotation marks, or at the end.
"""

from __future__ import annotations

import re
from typing import Final

from capsa.frontends.cli.commands import SUMMARIES
from capsa.shell import quote

_START: Final = rf"capsa (?:--home .+? )?(?:{'|'.join(SUMMARIES)})(?![\w-])"
_COMMAND: Final = (
    rf"(?<!\w)'(?P<quoted>{_START}[^'\n]*)'|`(?P<ticked>{_START}[^`\n]*)`|(?:(?<=: )|(?<=  ))(?P<last>{_START}.*)"
)
_WITHOUT_HOME: Final = ("cluster", "completion", "demo", "help", "man")
_ELSEWHERE_BEFORE: Final = (
    r"(?:(?:new|separate) data directory with|make a new one with|friend runs[^.]*|member to run|they run|give it to)$"
)
_ELSEWHERE_AFTER: Final = r"(?:there|on (?:a|another|each|it|its)|in a new|with a new)\b"
"""The words around a command that say that it is meant for another computer, or for another data directory."""
_KEPT_SPACE: Final = "\0"


def with_home(text: str, home: str) -> str:
    """Add the option `--home` to the commands in a text that are meant for this data directory."""

    def add(found: re.Match[str]) -> str:
        command = found["quoted"] or found["ticked"] or found["last"]
        words = command.split()
        # The text may have been wrapped.
        before, after = (" ".join(part.split()) for part in (text[: found.start()], text[found.end() :]))
        is_elsewhere = re.search(_ELSEWHERE_BEFORE, before) or (not found["last"] and re.match(_ELSEWHERE_AFTER, after))
        if is_elsewhere or "--home" in words or words[1] in _WITHOUT_HOME:
            return found[0]
        command = f"capsa --home {quote(home)}{command.removeprefix('capsa')}"
        if found["last"]:
            return command
        return f"`{command}`" if "'" in command else f"'{command}'"

    return re.sub(_COMMAND, add, text) if "capsa " in text else text


def wrap(text: str, width: int, *, initial_indent: str = "", subsequent_indent: str = "") -> list[str]:
    """Break a text into lines as `textwrap.wrap` does, but never within a command or a word. A line may be too long."""
    # Imported lazily, because most commands wrap nothing.
    import textwrap

    joined = re.sub(_COMMAND, lambda found: found[0].replace(" ", _KEPT_SPACE), text)
    lines = textwrap.wrap(
        joined,
        width,
        initial_indent=initial_indent,
        subsequent_indent=subsequent_indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [line.replace(_KEPT_SPACE, " ") for line in lines]


def fill(text: str, width: int, *, subsequent_indent: str = "") -> str:
    """Return a text as `wrap` breaks it, with line feeds."""
    return "\n".join(wrap(text, width, subsequent_indent=subsequent_indent))
