"""What a put leaves out: the patterns of `--exclude` and of `.capsaignore` files, in the syntax of gitignore(5).

`--exclude` also takes paths as a shell completes them. The rules decide about single paths; `capsa.client.scan.walk`
does not enter excluded folders. On Windows, case is ignored, and outside of `.capsaignore` a backslash is a separator.
"""

from __future__ import annotations

import os
import re
import unicodedata
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.files.gitignore import IgnorePattern, MalformedPatternError, parse_line
from capsa.core.files.names import folders_of
from capsa.core.files.restic_patterns import ResticPatterns
from capsa.core.text.charsets import decode_text
from capsa.errors import UsageError
from capsa.platform.folders import HAS_WINDOWS_NAMES
from capsa.platform.status import path_exists

_WARNINGS_MAX: Final = 20
_NOT: Final = "!"
_HERE: Final = "./"
_SPECIAL: Final = re.compile(r"[\\*?\[\]]| \Z")
"""Characters with a meaning in patterns, to be escaped in the name of an existing file."""
IGNORE_SIZE_MAX: Final = 1024 * 1024
"""The maximum size of a `.capsaignore` or other exclude file, in bytes."""

_LONE_CR: Final = re.compile(rb"\r(?!\])")
r"""Matches a carriage return that ends a line in a file without line feeds, except in a pattern like `Icon[\r]`."""


class _Level(Struct, frozen=True):
    """The exclude patterns of one `.capsaignore` file or of the command line, indexed for fast matching.

    Generated lists name thousands of files, so patterns without wildcards are looked up in a dictionary.
    """

    start: int
    """The offset in a full path at which the part relative to this folder begins."""
    patterns: tuple[IgnorePattern, ...]
    plain: Mapping[tuple[bytes, bool, bool], int]
    """A lookup table of the exclude patterns without wildcards, which gives the index of the last such pattern.

    A key is the pattern's text, whether it matches names rather than paths, and whether it matches only folders.
    """
    wild: tuple[tuple[int, re.Pattern[bytes], bool, bool], ...]
    """The exclude patterns with wildcards, last pattern first.

    Each has its index, its regular expression, whether it matches names rather than paths, and whether it matches only
    folders.
    """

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

    def decide(self, path: bytes, *, is_folder: bool) -> bool | None:
        """Return whether these patterns exclude a path; None if no pattern matches it."""
        last = self.last_match(path, is_folder=is_folder)
        return None if last < 0 else self.patterns[last].excludes

    def last_match(self, path: bytes, *, is_folder: bool) -> int:
        """Return the index of the last pattern that matches this path; -1 if none does."""
        below, name, plain = path[self.start :], path.rpartition(b"/")[2], self.plain
        last = max(plain.get((name, True, False), -1), plain.get((below, False, False), -1))
        if is_folder:
            last = max(last, plain.get((name, True, True), -1), plain.get((below, False, True), -1))
        for place, regex, by_name, only_folders in self.wild:
            if place < last:
                break
            if (is_folder or not only_folders) and regex.fullmatch(name if by_name else below):
                return place
        return last


class Rules(Struct, frozen=True):
    """The rules that exclude files of a tree.

    Paths are relative to its top, separated by `/`, with bytes that are not UTF-8 as in PEP 383; they and the patterns
    are compared in Unicode's normal form C. The last pattern that fits decides. Patterns of inner folders come after
    those of outer ones, and those of the command line last.
    """

    levels: tuple[_Level, ...] = ()
    """The sets of patterns in order of precedence: the command line, then `.capsaignore` files, innermost first."""
    given: int = 0
    """How many of the leading sets of patterns in `levels` come from the command line."""
    notice: Callable[[str, bool], None] | None = None
    """Called with each path that is examined, and whether it is a folder."""
    listed: Callable[[str], bool] | None = None
    """A function that tests a path against the `--exclude-file` patterns.

    It applies only if no other pattern matches.
    """
    warn: Callable[[str], None] = lambda text: None
    """Called with a sentence for each line of a `.capsaignore` that cannot match what it seems to mean."""

    reads_ignore_files: bool = True

    @property
    def has_patterns(self) -> bool:
        return bool(self.levels or self.listed or self.notice)

    def with_listed(self, patterns: Sequence[str], top: str) -> Rules:
        """Return these rules with the patterns of exclude files, for a tree at the absolute path `top`."""
        if not patterns:
            return self
        compiled, top = ResticPatterns([*map(folded, patterns)]), rooted(top).rstrip("/")
        return replace(self, listed=lambda path: compiled.exclude(folded(f"{top}/{path}")))

    @classmethod
    def of(cls, patterns: Sequence[str]) -> Rules:
        """Parse patterns of the command line; `UsageError` names an invalid one."""
        return cls((_Level.of(0, map(_parse_given, patterns)),), 1) if patterns else NO_RULES

    def within(self, folder: str, content: bytes, where: str) -> Rules:
        """Return these rules and those of a folder's `.capsaignore`; the tree's own top is the folder ``""``.

        Malformed patterns match nothing, as in git. Raises `UsageError`, which names the file by `where`, if it is too
        long or cannot be decoded.
        """
        level = _Level.of(len(_encoded(folder)) + 1 if folder else 0, _parse_file(content, where, self.warn))
        return replace(self, levels=(*self.levels[: self.given], level, *self.levels[self.given :]))

    def only_given(self) -> Rules:
        """Return these rules with only the patterns of the command line, which take precedence over all others."""
        return replace(self, levels=self.levels[: self.given], listed=None)

    def fits(self, path: str, *, is_folder: bool) -> bool:
        """Whether any pattern matches this path, including negated patterns."""
        encoded = _encoded(path)
        return any(level.decide(encoded, is_folder=is_folder) is not None for level in self.levels)

    def exclude(self, path: str, *, is_folder: bool) -> bool:
        """Whether a path is excluded. It must be in the rules' innermost folder, with no excluded folder above it."""
        if self.notice is not None:
            self.notice(path, is_folder)
        encoded = _encoded(path)
        for level in self.levels:
            decision = level.decide(encoded, is_folder=is_folder)
            if decision is not None:
                return decision
        return self.listed is not None and self.listed(path)

    def select(self, path: str, *, is_folder: bool) -> bool:
        """Whether the patterns include a path: the last one that matches it, or a folder above it, is no negation."""
        entries = [*((folder, True) for folder in folders_of(path)), (path, is_folder)]
        if self.notice is not None:
            for entry in entries:
                self.notice(*entry)
        for level in self.levels:
            last = max(level.last_match(_encoded(name), is_folder=is_dir) for name, is_dir in entries)
            if last >= 0:
                return level.patterns[last].excludes
        return False


NO_RULES: Final = Rules()


class Exclusions:
    """The exclude patterns that a command got for its folders. It also tracks which patterns have matched nothing."""

    def __init__(self, patterns: Sequence[str], folders: Sequence[str]) -> None:
        """Parse patterns for `folders`, as they were typed; `UsageError` if one is invalid."""
        self._left = dict.fromkeys(patterns)
        self._patterns = tuple(patterns)
        self.listed: tuple[str, ...] = ()
        """The patterns of exclude files."""
        self.reads_ignore_files = True
        self.warnings: list[str] = []
        """The first few warnings about patterns that are probably mistakes."""
        self._tops = {folder: _folder_spellings(folder) for folder in folders} if patterns else {}
        # Parse all patterns now, so that an invalid pattern is refused before anything is stored.
        for folder in self._tops:
            self.of(folder)

    @property
    def idle(self) -> list[str]:
        """Return the patterns that matched nothing."""
        return list(self._left)

    def of(self, folder: str) -> Rules:
        """Return the exclusion rules for the contents of one of the command's folders."""
        resolved = [(given, pattern) for given in self._patterns for pattern in self._within(given, folder)]
        watched = [(given, Rules.of([pattern])) for given, pattern in resolved]
        rules = Rules.of([pattern for _, pattern in resolved]).with_listed(self.listed, str(Path(folder).absolute()))
        notice = partial(self._notice, watched) if resolved else None
        return replace(rules, notice=notice, warn=self.warn, reads_ignore_files=self.reads_ignore_files)

    def warn(self, sentence: str) -> None:
        """Add a sentence to the `warnings`, once."""
        if len(self.warnings) < _WARNINGS_MAX and sentence not in self.warnings:
            self.warnings.append(sentence)

    def patterns_of(self, folder: str) -> list[str]:
        """Return the patterns for one of the folders as gitignore(5) has them, with paths made relative to it."""
        return [pattern for given in self._patterns for pattern in self._within(given, folder)]

    def resolved_patterns(self, folder: str) -> list[str]:
        """Return the patterns with relative paths anchored at `folder`, so that they work from any directory."""
        return [
            pattern
            for given in self._patterns
            for pattern in (self._within(given, folder) if _is_relative(given, folder) else (given,))
        ]

    def _notice(self, watched: Sequence[tuple[str, Rules]], path: str, is_folder: bool) -> None:
        if self._left:
            for given, rules in watched:
                if given in self._left and rules.fits(path, is_folder=is_folder):
                    del self._left[given]

    def _within(self, given: str, folder: str) -> Iterator[str]:
        """Translate an `--exclude` argument into gitignore patterns that are relative to a folder."""
        sign, path = (_NOT, given[1:]) if given.startswith(_NOT) else ("", given)
        if (path := with_slashes(path)).startswith("~/"):
            path = with_slashes(os.path.expanduser(path))  # noqa: PTH111 - the rest is a pattern
        if not rooted(path).startswith((_HERE, "../", "/")) and not _starts_with_folder(folder, path):
            yield from (sign + one for one in _interpretations(folder, path))
            return
        places = _path_spellings(path)
        below = {top: _below(tops, places) for top, tops in self._tops.items()}
        if rest := below[folder]:
            yield f"{sign}/{_escape_existing(folder, rest)}{'/' * path.endswith('/')}"
        elif path.startswith(_HERE) and not any(rest is not None for rest in below.values()):
            # From the working directory, the path leads into none of the folders, so `./` must mean this folder.
            yield f"{sign}/{_escape_existing(folder, path.removeprefix(_HERE))}"
        # An absolute path may also be a gitignore pattern, in which a leading slash stands for this folder.
        if path.startswith("/"):
            yield from (sign + one for one in _interpretations(folder, path))


def matches_source(patterns: Sequence[str], source: Path) -> bool:
    """Whether patterns would exclude a file or folder if its parent folder were stored."""
    parent, is_folder = str(source.parent), os.path.isdir(source)
    return Exclusions(patterns, [parent]).of(parent).exclude(source.name, is_folder=is_folder)


def pattern_for(folder: str, path: str, *, is_folder: bool) -> str:
    """Return the `--exclude` pattern that matches one file or subfolder of `folder`, and nothing else.

    `path` is relative to the folder, and its wildcard characters are escaped. Raises `UsageError` if the pattern would
    also be read as an absolute path into the folder, and would therefore match a second file.
    """
    pattern = "".join(f"/{_escape(name)}" for name in path.split("/")) + ("/" if is_folder else "")
    if Exclusions([pattern], [folder]).patterns_of(folder)[0] != pattern:
        raise UsageError(
            f"A pattern for {path} would also exclude another path in {folder}.",
            "List it in the folder's .capsaignore instead.",
        )
    return pattern


def with_slashes(pattern: str) -> str:
    """On Windows, replace the backslashes in a path or pattern by slashes. Elsewhere, return it unchanged."""
    return pattern.replace("\\", "/") if HAS_WINDOWS_NAMES else pattern


def rooted(path: str) -> str:
    r"""Convert a Windows path such as `C:\x` to `/C:/x`, so that patterns see it as absolute. Elsewhere, do nothing."""
    has_drive = HAS_WINDOWS_NAMES and path[1:2] == ":"
    return "/" * has_drive + with_slashes(path)


def folded(text: str) -> str:
    """Case-fold a path or pattern for matching on Windows. Elsewhere, return it unchanged."""
    return text.casefold() if HAS_WINDOWS_NAMES else text


def _is_relative(given: str, folder: str) -> bool:
    path = with_slashes(given.removeprefix(_NOT))
    return path.startswith((_HERE, "../")) or _starts_with_folder(folder, path)


def _interpretations(folder: str, pattern: str) -> list[str]:
    """Return the interpretations of a pattern whose brackets or question marks may be part of a literal file name.

    If the folder has a file of that name, the pattern means only that name. Otherwise it means both the wildcard and
    the literal name. Stars alone are always wildcards: a file called `*.key` must not cause all key files to be stored.
    """
    if "[" not in pattern and "?" not in pattern:
        return [pattern]
    if (named := _escape_existing(folder, pattern)) != pattern:
        return [named]
    return [pattern, _escape(pattern)]


def _escape_existing(folder: str, pattern: str) -> str:
    """Escape the wildcards in the leading components of a pattern, as far as they name existing files in `folder`."""
    parts = pattern.split("/")
    there = 0
    while there < len(parts) and os.path.lexists(Path(folder, *parts[: there + 1])):
        there += 1
    return "/".join([*map(_escape, parts[:there]), *parts[there:]])


def _escape(name: str) -> str:
    # A backslash cannot escape on Windows: a schedule parses the pattern again, and would read it as a separator.
    if HAS_WINDOWS_NAMES:
        return name.replace("[", "[[]")
    return _SPECIAL.sub(r"\\\g<0>", name)


def _starts_with_folder(folder: str, path: str) -> bool:
    """Whether a path starts with the folder as the user typed it, and cannot be read as relative to that folder."""
    first, typed = path.partition("/")[0], with_slashes(os.path.normpath(folder))
    return folded(path).startswith(f"{folded(typed)}/") and not path_exists(Path(folder) / first)


def _below(tops: Collection[str], places: Collection[str]) -> str | None:
    """Return a path relative to a folder: empty for the folder itself, and None if the path is outside it.

    `tops` has the absolute spellings of the folder, and `places` has those of the path.
    """
    inside = (place[len(top) :] for place in places for top in tops if folded(f"{place}/"[: len(top)]) == folded(top))
    return next(inside, None)


def _folder_spellings(folder: str) -> frozenset[str]:
    """Return a folder's absolute path with a final slash, as typed and with all links followed."""
    paths = (Path(os.path.abspath(folder)), Path(folder).resolve())  # noqa: PTH100 - this also removes '..'
    return frozenset(f"{path.as_posix().rstrip('/')}/" for path in paths)


def _path_spellings(path: str) -> frozenset[str]:
    """Return a path's absolute spellings: as typed, and with the symbolic links among its parents resolved."""
    typed = Path(os.path.abspath(path))  # noqa: PTH100 - this also removes '..'
    return frozenset((typed.as_posix(), (typed.parent.resolve() / typed.name).as_posix()))


def _encoded(text: str) -> bytes:
    return unicodedata.normalize("NFC", folded(text)).encode("utf-8", "surrogateescape")


def _parse_given(pattern: str) -> IgnorePattern | None:
    try:
        # Repeated final slashes count as one. A shell produces them from `"$folder/"`.
        return parse_line(_encoded(re.sub("/+$", "/", pattern)))
    except MalformedPatternError, UnicodeError:
        hint = "Write it as gitignore(5) describes, or remove it."
        raise UsageError(f"--exclude {pattern!r} is not a valid pattern.", hint) from None


def decode_patterns(content: bytes, where: str) -> str:
    """Decode an exclude file. Raises `UsageError`, which names the file by `where`, if it is too long or not text."""
    if len(content) > IGNORE_SIZE_MAX:
        raise UsageError(f"{where} has more than {IGNORE_SIZE_MAX} bytes.", "Write fewer, broader patterns.")
    return decode_text(content, where)


def _parse_file(content: bytes, where: str, warn: Callable[[str], None]) -> Iterator[IgnorePattern | None]:
    encoded, folder = _encoded(decode_patterns(content, where)), Path(where).parent.absolute()
    for ended in encoded.split(b"\n") if b"\n" in encoded else _LONE_CR.split(encoded):
        line = ended.removesuffix(b"\r")
        text = line.decode()
        try:
            pattern = parse_line(line)
        except MalformedPatternError:
            warn(f"{where}: {text!r} is not a valid pattern, and matches nothing.")
            continue
        if pattern is not None and (reason := _why_futile(text.removeprefix(_NOT), folder)):
            warn(f"{where}: {text!r} matches nothing: {reason}.")
        yield pattern


def _why_futile(line: str, folder: Path) -> str:
    """Return why a line of a `.capsaignore` file cannot match what its author probably intended; empty if it can."""
    # A line is probably an absolute path if it begins like this folder's own path, for example with `/home/ann/`.
    top = "/".join(folder.parts[1:3])
    is_absolute = bool(top) and line.startswith(f"/{top}/") and not os.path.lexists(folder / top)
    if is_absolute or line.startswith(("~/", "$HOME", "${")):
        return "paths begin at this folder, and nothing is expanded. 'backup --exclude-file' reads restic's patterns"
    if not {"", ".", ".."}.isdisjoint(line.removeprefix("/").removesuffix("/").split("/")):
        return "a pattern cannot have ., .. or // in it"
    if re.search(r"\s# ", line):
        return "a comment needs a line of its own"
    return "folders are separated by /, not by a backslash" if re.search(r"\w\\\w", line) else ""
