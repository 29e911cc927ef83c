"""Functions that write Markdown which is readable both as text and when it is rendered."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable, Iterable, Sequence
from typing import Final

_WIDTH: Final = 140
_CODE_SPAN: Final = re.compile(r"(`[^`]+`)")
_LITERAL: Final = re.compile(r"(?<!\w)'([^']+)'(?!\w)|(?<![\w-])(--?[a-z][a-z0-9-]*|[a-z0-9]+://\S*[\w/])")
"""What a user types, within a help text: a quotation, an option or a URL."""
_COMMAND: Final = re.compile(r"(?<!\[)`(capsa\s([a-z][a-z-]*)[^`]*)`")
"""The mention of a command, unless it is a link already."""
_SPACE_BEFORE_MARKER: Final = re.compile(r" (?=(?:[-+>]|#+|\d+[.)]) )")
"""A space at which a line must not break, because the next line would begin a list, a quotation or a heading."""


def blocks(*parts: str) -> str:
    """Join paragraphs and other blocks with blank lines, leaving out the empty ones."""
    return "\n\n".join(filter(None, parts))


def fence(language: str, code: str) -> str:
    """Return a code block, with a fence that is longer than any run of backticks in the code."""
    ticks = max(["``", *re.findall(r"`+", code)], key=len) + "`"
    return f"{ticks}{language}\n{code}\n{ticks}"


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table without the columns that are empty in all rows, or an empty string if there are no rows."""
    body = list(rows)
    if not body:
        return ""
    used = [column for column in range(len(header)) if any(row[column] for row in body)]
    lines = ["| " + " | ".join(_cell(row[column]) for column in used) + " |" for row in (header, *body)]
    return "\n".join([lines[0], "|---" * len(used) + "|", *lines[1:]])


def _cell(text: str) -> str:
    # A pipe ends a cell even within a code span.
    return " ".join(text.split()).replace("|", r"\|")


def paragraph(text: str) -> str:
    """Wrap a paragraph to the width of the manual."""
    glued = _SPACE_BEFORE_MARKER.sub("\0", text)
    glued = _CODE_SPAN.sub(lambda span: span[0].replace(" ", "\0"), glued)
    return textwrap.fill(glued, _WIDTH, break_long_words=False, break_on_hyphens=False).replace("\0", " ")


def sentence(phrase: str) -> str:
    """Give a phrase a capital letter and a full stop."""
    return f"{phrase[:1].upper()}{phrase[1:]}."


def from_help(text: str) -> str:
    """Convert plain help text to Markdown: link commands, mark literals as code, and escape accidental markup."""
    marked = _LITERAL.sub(lambda literal: f"`{literal[1] or literal[2]}`", text)
    escaped = _outside_code(marked, lambda prose: re.sub(r"[\\*<\[]", r"\\\g<0>", prose))
    return _COMMAND.sub(r"[\1](#\2)", escaped)


def from_docstring(text: str) -> str:
    """Link the commands that a docstring mentions, and escape its angle brackets, which a browser would hide."""
    text = _COMMAND.sub(r"[\1](command-line.md#\2)", text)
    return "\n\n".join(
        block if block.startswith("    ") else _outside_code(block, lambda prose: prose.replace("<", r"\<"))
        for block in text.split("\n\n")
    )


def after_summary(docstring: str) -> str:
    """Return a docstring without its first paragraph."""
    return docstring.partition("\n\n")[2]


def _outside_code(text: str, change: Callable[[str], str]) -> str:
    return "".join(part if index % 2 else change(part) for index, part in enumerate(_CODE_SPAN.split(text)))
