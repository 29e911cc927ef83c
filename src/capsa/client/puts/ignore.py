"""Exclusion rules in the syntax of gitignore(5), from `--exclude` and from the `.capsaignore` files of a tree.

The rules decide about single paths; `capsa.client.puts.walk` does not enter excluded folders.
"""

from __future__ import annotations

import codecs
import re
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.files.gitignore import IgnorePattern, MalformedPatternError, parse_line
from capsa.core.text.charsets import decode_text
from capsa.errors import UsageError

IGNORE_FILE: Final = ".capsaignore"
IGNORE_SIZE_MAX: Final = 1024 * 1024
"""Bytes of one `.capsaignore`."""

_LONE_CR: Final = re.compile(rb"\r(?!\])")
"""The end of a line in a file without line feeds; `Icon[\\r]` is one pattern there, too."""


class _Level(Struct, frozen=True):
    """The patterns of one folder; paths below it begin at `start` of a full path.

    Generated lists name thousands of files, so patterns without wildcards are looked up: `plain` has the place of the
    last one for each text, `by_name` and `only_folders`. `wild` has the other places, the last first.
    """

    start: int
    patterns: tuple[IgnorePattern, ...]
    plain: Mapping[tuple[bytes, bool, bool], int]
    wild: tuple[tuple[int, re.Pattern[bytes], bool, bool], ...]

    @classmethod
    def of(cls, start: int, parsed: Iterable[IgnorePattern | None]) -> _Level:
        patterns = tuple(pattern for pattern in parsed if pattern is not None)
        plain, wild = {}, []
        for place, one in enumerate(patterns):
            if isinstance(one.target, bytes):
                plain[one.target, one.by_name, one.only_folders] = place
            else:
                wild.append((place, one.target, one.by_name, one.only_folders))
        return cls(start, patterns, plain, tuple(reversed(wild)))

    def verdict(self, path: bytes, *, is_folder: bool) -> bool | None:
        """Return whether it excludes this path; None if no pattern fits."""
        below, name, plain = path[self.start :], path.rpartition(b"/")[2], self.plain
        last = max(plain.get((name, True, False), -1), plain.get((below, False, False), -1))
        if is_folder:
            last = max(last, plain.get((name, True, True), -1), plain.get((below, False, True), -1))
        for place, regex, by_name, only_folders in self.wild:
            if place < last:
                break
            if (is_folder or not only_folders) and regex.fullmatch(name if by_name else below):
                return self.patterns[place].excludes
        return None if last < 0 else self.patterns[last].excludes


class Rules(Struct, frozen=True):
    """The rules that exclude files of a tree.

    Paths are relative to its top, separated by `/`, with bytes that are not UTF-8 as in PEP 383; they and the patterns
    are compared in Unicode's normal form C. The last pattern that fits decides. Patterns of inner folders come after
    those of outer ones, and those of the command line last.
    """

    levels: tuple[_Level, ...] = ()
    """In the order of precedence."""
    given: int = 0
    """How many levels come from the command line."""
    notice: Callable[[str, bool], None] | None = None
    """Called with each path that is examined, and whether it is a folder."""

    @classmethod
    def of(cls, patterns: Sequence[str]) -> Rules:
        """Parse patterns of the command line; `UsageError` names an invalid one."""
        return cls((_Level.of(0, map(_parse_given, patterns)),), 1) if patterns else NO_RULES

    def within(self, folder: str, content: bytes, where: str) -> Rules:
        """Return these rules and those of a folder's `.capsaignore`; the tree's own top is the folder ``""``.

        Malformed patterns match nothing, as in git. `UsageError` names the file by `where` if it is too long or binary.
        """
        if len(content) > IGNORE_SIZE_MAX:
            raise UsageError(f"{where} has more than {IGNORE_SIZE_MAX} bytes.", "Write fewer, broader patterns.")
        level = _Level.of(len(_encoded(folder)) + 1 if folder else 0, _parse_file(content, where))
        return replace(self, levels=(*self.levels[: self.given], level, *self.levels[self.given :]))

    def fits(self, path: str, *, is_folder: bool) -> bool:
        """Whether any pattern fits this path."""
        encoded = _encoded(path)
        return any(level.verdict(encoded, is_folder=is_folder) is not None for level in self.levels)

    def exclude(self, path: str, *, is_folder: bool) -> bool:
        """Whether this path is excluded. It lies in the innermost folder of these rules, and no folder above it is."""
        if self.notice is not None:
            self.notice(path, is_folder)
        encoded = _encoded(path)
        for level in self.levels:
            verdict = level.verdict(encoded, is_folder=is_folder)
            if verdict is not None:
                return verdict
        return False


NO_RULES: Final = Rules()


def _encoded(text: str) -> bytes:
    return unicodedata.normalize("NFC", text).encode("utf-8", "surrogateescape")


def _parse_given(pattern: str) -> IgnorePattern | None:
    try:
        return parse_line(_encoded(re.sub("/+$", "/", pattern)))  # as from `"$folder/"`
    except (MalformedPatternError, UnicodeError):
        hint = "Write it as gitignore(5) describes, or remove it."
        raise UsageError(f"--exclude {pattern!r} is not a valid pattern.", hint) from None


def _decoded(content: bytes, where: str) -> str:
    """Return the text of a file. Git ends a line at a zero byte: `*.log` in UTF-16 would be `*`, and exclude all."""
    is_marked = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE, codecs.BOM_UTF32_BE))
    if not is_marked and b"\0" not in content:
        return content.removeprefix(codecs.BOM_UTF8).decode("utf-8", "surrogateescape")
    text = decode_text(content, where)
    if not is_marked and text.count("\n") != content.count(b"\n"):  # as after PowerShell's `>>`
        raise UsageError(f"{where} is partly in UTF-16.", "Write it anew, as plain text in UTF-8.")
    return text


def _parse_file(content: bytes, where: str) -> Iterator[IgnorePattern | None]:
    encoded = _encoded(_decoded(content, where))
    for line in encoded.split(b"\n") if b"\n" in encoded else _LONE_CR.split(encoded):
        with suppress(MalformedPatternError):
            yield parse_line(line.removesuffix(b"\r"))
