"""Parse a search text: words of a name, or a shell pattern for the name or for the whole path.

Accents and Unicode normal forms never matter. Case matters only if the pattern has capitals.
"""

from __future__ import annotations

import re
import unicodedata
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.files.names import SEPARATOR
from capsa.errors import UsageError

PATTERN_SIZE_MAX: Final = 1024
"""The maximum length of a search text, in characters."""

_WILD: Final = re.compile(r"[*?\[]")
_TOKEN: Final = re.compile(r"\\(.)|\[([!^]?)(\]?[^\]]*)\]|(\*+)|(\?)|([^\\*?\[]+)|(.)", re.DOTALL)
_RANGE: Final = re.compile(r"(.)-(.)|(.)", re.DOTALL)
_ANY: Final = r"[^/\n]"


class Pattern(Struct, frozen=True):
    """A parsed search pattern. It matches paths that its method `fold` has normalized."""

    literal: str
    """A substring that every match contains, which is used to find candidates quickly."""
    capitals: bool
    """Whether the search is case-sensitive."""
    words: tuple[str, ...] = ()
    """Without a regular expression: the words that a path must all contain, one ending in its last component."""
    regex: re.Pattern[str] | None = None
    by_name: bool = True
    """Whether only the last component of a path is matched."""
    only_folders: bool = False

    def fold(self, text: str) -> str:
        """Normalize a text for matching, by removing accents and, unless the pattern has capitals, case."""
        return without_marks(text) if self.capitals else plain(text)

    def fits(self, path: str) -> bool:
        """Whether a file's or folder's path matches the pattern. The path must be normalized with `fold`."""
        name = path.rfind(SEPARATOR) + 1
        if self.regex is not None:
            return self.regex.fullmatch(path, name if self.by_name else 0) is not None
        return all(word in path for word in self.words) and any(
            path.rfind(word) + len(word) > name for word in self.words
        )


def plain(text: str) -> str:
    """Return a text without capitals and accents; lines stay lines."""
    return text.lower() if text.isascii() else without_marks(text.casefold())


def without_marks(text: str) -> str:
    """Return a text without accents, in one normal form."""
    if text.isascii():
        return text
    parts = unicodedata.normalize("NFKD", text)
    for mark in {character for character in set(parts) if unicodedata.combining(character)}:
        parts = parts.replace(mark, "")
    return parts


def parse_words(text: str) -> Pattern:
    """Return a pattern for all words of a text, whatever their capitals; `UsageError` if there are none."""
    return _of_words(text, capitals=False)


def parse_pattern(text: str) -> Pattern:
    """Parse a search text as a shell pattern if it has wildcards, or else as words. Raises `UsageError`.

    As in gitignore(5), a pattern with a slash before its end is matched against whole paths, and a trailing slash finds
    only folders. A pattern also matches its own literal text.
    """
    if not _WILD.search(text):
        return _of_words(text, capitals=text != text.lower())
    name = _of_name(text)
    parts = name.literal.split(SEPARATOR)
    regexes = [_of_part(part) for part in parts]
    literal = max((run for _, runs in regexes for run in runs if run in name.literal), key=len, default="")
    regex = _joined(parts, [regex for regex, _ in regexes])
    return replace(name, literal=literal, regex=re.compile(f"{regex}|{re.escape(name.literal)}"))


def parse_name(text: str) -> Pattern | None:
    """Return a pattern that takes a text with brackets or a question mark literally; None for other texts.

    Stars alone always make a pattern: a file called `*.jpg`, left by a script, must not hide all pictures.
    """
    return _of_name(text) if "[" in text or "?" in text else None


def _of_name(text: str) -> Pattern:
    _check(text)
    capitals = text != text.lower()
    folded = (without_marks(text) if capitals else plain(text)).removeprefix("./")
    bare = folded.rstrip(SEPARATOR)
    literal = SEPARATOR.join(part for part in bare.split(SEPARATOR) if part)
    regex = re.compile(re.escape(literal))
    return Pattern(literal, capitals, regex=regex, by_name=SEPARATOR not in bare, only_folders=bare != folded)


def _of_words(text: str, *, capitals: bool) -> Pattern:
    _check(text)
    folded = without_marks(text) if capitals else plain(text)
    words = tuple(word for word in folded.split() if word.strip(SEPARATOR))
    if not words:
        raise UsageError("There is nothing to search for.", "Give a word of a file's name, or a pattern such as *.jpg.")
    folders = not text.strip().startswith(SEPARATOR) and len(words) == 1 and words[0].endswith(SEPARATOR)
    if folders:
        words = (words[0].rstrip(SEPARATOR),)
    return Pattern(max(words, key=len), capitals, words, only_folders=folders)


def _check(text: str) -> None:
    if len(text) > PATTERN_SIZE_MAX:
        raise UsageError("This text is too long to be searched.", f"Give at most {PATTERN_SIZE_MAX:,} characters.")


def _joined(parts: list[str], regexes: list[str]) -> str:
    """Join the regular expressions of a pattern's components into one for a path. `**` never backtracks."""
    runs: list[list[str]] = [[]]
    for part, regex in zip(parts, regexes, strict=True):
        if part == "**":
            runs.append([])
        else:
            runs[-1].append(regex)
    *before, last = [("/".join(run), bool(place)) for place, run in enumerate(runs)]
    anywhere = rf"(?:{_ANY}+/)*?"
    result = "".join(f"(?>{anywhere if free else ''}{run}/)" for run, free in before if run)
    # A pattern that ends with `**` matches everything below the preceding folder.
    if not last[0]:
        return result + r"[^\n]+"
    return result + (anywhere if last[1] else "") + last[0]


def _of_part(part: str) -> tuple[str, list[str]]:
    """Translate one component of a shell pattern to a regular expression. Also return its literal substrings."""
    pieces, runs, run = [""], list[str](), ""
    for found in _TOKEN.finditer(part):
        escaped, inverted, characters, stars, one, plain_text, other = found.groups()
        text = escaped or plain_text or other
        if text is not None:
            pieces[-1] += re.escape(text)
            run += text
            continue
        runs, run = [*runs, run], ""
        if stars:
            pieces.append("")
        elif one:
            pieces[-1] += _ANY
        else:
            pieces[-1] += _class(characters, inverted=bool(inverted))
    first, *rest = pieces
    if not rest:
        return first, [*runs, run]
    # As in `fnmatch`, the text after a star matches at its first position, without backtracking. Only the text after
    # the last star must reach the end.
    middle = "".join(f"(?>{_ANY}*?{piece})" for piece in rest[:-1] if piece)
    return f"{first}{middle}{_ANY}*{rest[-1]}", [*runs, run]


def _class(characters: str, *, inverted: bool) -> str:
    ranges = ""
    for low, high, single in _RANGE.findall(characters):
        if low > high:
            raise UsageError(f"[{characters}] is not a range of characters.", "Write them like [a-z] or [0-9].")
        ranges += re.escape(single) if single else f"{re.escape(low)}-{re.escape(high)}"
    if not ranges:
        raise UsageError("A pattern has brackets with nothing in them.", "Write them like [a-z] or [0-9].")
    return rf"(?![/\n])[{'^' if inverted else ''}{ranges}]"
