"""Escaping and markup for man pages, in the subset of man(7) that both groff and mandoc read."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

_SPECIAL: Final = {
    "\\": r"\(rs",
    "'": r"\(aq",
    "`": r"\(ga",
    "^": r"\(ha",
    "~": r"\(ti",
    '"': r"\(dq",
}
"""The roff escapes for characters that would otherwise be read as markup or typeset differently (groff_char(7))."""
_OPTION: Final = re.compile(r"(?<![\w-])-[\w-]*")
_UNDERLINED: Final = re.compile(r"\b[A-Z][A-Z_|]*\b")


def escape(text: str) -> str:
    """Escape prose for roff. The hyphens of options become minus signs, so that the options can be copied."""
    return _OPTION.sub(lambda found: found[0].replace("-", r"\-"), _characters(text))


def literal(text: str) -> str:
    """Escape a command or a file name for roff. Every hyphen becomes a minus sign, so that the text can be copied."""
    return _characters(text).replace("-", r"\-")


def bold(text: str) -> str:
    """Set literal text in bold."""
    return rf"\fB{literal(text)}\fR"


def placeholder(text: str) -> str:
    """Escape a text for roff, and set its upper-case placeholders, such as PATH, in italics."""
    return _UNDERLINED.sub(lambda found: rf"\fI{found[0]}\fR", literal(text))


def line(text: str) -> str:
    """Escape a leading `.` or `'`, which roff would read as the start of a request."""
    return rf"\&{text}" if text.startswith((".", "'")) else text


def heading(title: str) -> str:
    """Return the roff macro for a section heading."""
    return f".SH {escape(title)}"


def paragraph(text: str) -> list[str]:
    """Format a paragraph of running text."""
    return [".PP", line(escape(text))]


def tagged(tag: str, text: str) -> list[str]:
    """Return the roff lines for a term and its description (`.TP`). The term must already be formatted."""
    return [".TP", line(tag), line(escape(text))]


def document(title: str, source: str, lines: Iterable[str]) -> str:
    """Return a complete man page of section 1. The page has no date, so that it is reproducible."""
    head = rf'.TH {literal(title.upper())} 1 "" "{literal(source)}" "capsa manual"'
    # Hyphenation and justification are off, because readers copy commands from man pages.
    return "\n".join((head, ".nh", ".ad l", *lines)) + "\n"


def _characters(text: str) -> str:
    return "".join(_SPECIAL.get(c) or (c if c.isascii() else rf"\[u{ord(c):04X}]") for c in text)
