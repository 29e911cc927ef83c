"""Write commands for this system's shell, and read its arguments. All these functions are pure."""

from __future__ import annotations

import re
import shlex
import sys
from collections.abc import Callable, Iterable, Mapping
from typing import Final

_PLAIN: Final = re.compile(r"[\w+=:./\\-]+")
_ACTIVE_IN_DOUBLE_QUOTES: Final = re.compile('[$`"\u201c-\u201e]')
_SINGLE_QUOTES: Final = re.compile("['\u2018-\u201b]")
"""Matches the characters that PowerShell treats as single quotes, which include typographic quotation marks."""
_IN_HOME: Final = re.compile(r"~([/\\].*)?")
_ESCAPED_QUOTE: Final = re.compile(r'[^"]*[^"\s]"(\s.*)?')
"""What Windows makes of `"FOLDER\\"`: the quotation mark and the following arguments become part of the path."""


def quote(word: str) -> str:
    """Quote a string as a single argument for this system's shell."""
    return quote_for_windows(word) if sys.platform == "win32" else shlex.quote(word)


def quote_all(words: Iterable[str]) -> str:
    """Quote the arguments for this system's shell, and join them into a command line."""
    return " ".join(map(quote, words))


def quote_for_windows(word: str) -> str:
    """Quote a word for both cmd.exe and PowerShell; only for PowerShell if that would expand it in double quotes."""
    if _PLAIN.fullmatch(word):
        return word
    if _ACTIVE_IN_DOUBLE_QUOTES.search(word):
        return _literal(word)
    return '"' + re.sub(r"\\+\Z", r"\g<0>\g<0>", word) + '"'  # a final backslash would escape the quotation mark


def _literal(word: str) -> str:
    """Return a string of PowerShell in which nothing is expanded."""
    return "'" + _SINGLE_QUOTES.sub(r"\g<0>\g<0>", word) + "'"


def set_variables(values: Mapping[str, str], system: str = sys.platform) -> str:
    """Return the line that sets environment variables for later commands; on Windows, for PowerShell."""
    if system == "win32":
        return "; ".join(f"$env:{name} = {_literal(value)}" for name, value in values.items())
    return "export " + " ".join(f"{name}={shlex.quote(value)}" for name, value in values.items())


def platform_wording[T](usual: T, *, on_windows: T, system: str = sys.platform) -> T:
    """Choose between the usual wording of a message and its wording for Windows."""
    return on_windows if system == "win32" else usual


def expand_tildes(words: Iterable[str], expand: Callable[[str], str], system: str = sys.platform) -> list[str]:
    """Return arguments with a leading `~` expanded, which cmd.exe and Windows PowerShell leave to the program."""
    return [expand(word) if system == "win32" and _IN_HOME.fullmatch(word) else word for word in words]


def quoting_hint(words: Iterable[str], system: str = sys.platform) -> str:
    """Return advice if a backslash seems to have escaped the quotation mark that was to end one of the arguments."""
    if system == "win32" and any(map(_ESCAPED_QUOTE.fullmatch, words)):
        return "If a path in quotation marks ends with a backslash, leave that backslash out, or type it twice."
    return ""
