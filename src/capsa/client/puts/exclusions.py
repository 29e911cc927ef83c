"""Parse the arguments of `--exclude`: patterns of gitignore(5), and paths as a shell completes them."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from capsa.client.puts.ignore import Rules

_NOT: Final = "!"
_HERE: Final = "./"
_SPECIAL: Final = re.compile(r"[\\*?\[\]]| \Z")
"""Characters with a meaning in patterns, to be escaped in the name of an existing file."""


class Exclusions:
    """The patterns given for some folders, and which of them have matched nothing so far."""

    def __init__(self, patterns: Sequence[str], folders: Sequence[str]) -> None:
        """Parse patterns for `folders`, as they were typed; `UsageError` if one is invalid."""
        self._left = dict.fromkeys(patterns)
        self._patterns = tuple(patterns)
        self._tops = {folder: _tops(folder) for folder in folders} if patterns else {}
        for folder in self._tops:  # an invalid one is refused before anything is stored
            self.of(folder)

    @property
    def idle(self) -> list[str]:
        """Return the patterns that matched nothing."""
        return list(self._left)

    def of(self, folder: str) -> Rules:
        """Return the rules for what lies in one of the folders."""
        meant = [(given, pattern) for given in self._patterns for pattern in self._within(given, folder)]
        watched = [(given, Rules.of([pattern])) for given, pattern in meant]
        rules = Rules.of([pattern for _, pattern in meant])
        return replace(rules, notice=partial(self._notice, watched)) if meant else rules

    def _notice(self, watched: Sequence[tuple[str, Rules]], path: str, is_folder: bool) -> None:
        if self._left:
            for given, rules in watched:
                if given in self._left and rules.fits(path, is_folder=is_folder):
                    del self._left[given]

    def _within(self, given: str, folder: str) -> Iterator[str]:
        """Yield the patterns that one stands for in a folder: a path becomes relative to the folder it leads into."""
        sign, path = (_NOT, given[1:]) if given.startswith(_NOT) else ("", given)
        path = os.path.expanduser(path) if path.startswith("~/") else path  # noqa: PTH111 - the rest is a pattern
        if not path.startswith((_HERE, "../", os.sep)) and not _goes_on(folder, path):
            yield from (sign + one for one in _readings(folder, path))
            return
        places = _places(path)
        below = {top: _below(tops, places) for top, tops in self._tops.items()}
        if rest := below[folder]:
            yield f"{sign}/{_escape_existing(folder, rest)}{os.sep if path.endswith(os.sep) else ''}"
        elif path.startswith(_HERE) and not any(rest is not None for rest in below.values()):
            yield f"{sign}/{_escape_existing(folder, path.removeprefix(_HERE))}"  # so `./` means the stored folder
        if path.startswith(os.sep):  # in gitignore(5) it begins at that folder
            yield from (sign + one for one in _readings(folder, path))


def _readings(folder: str, pattern: str) -> list[str]:
    """Return what a pattern with brackets or a question mark stands for: a name that is in the folder wins.

    Else it also stands for that name further down. Stars alone always make a pattern: a file called `*.key` must not
    let all keys be stored.
    """
    if "[" not in pattern and "?" not in pattern:
        return [pattern]
    if (named := _escape_existing(folder, pattern)) != pattern:
        return [named]
    return [pattern, _escape(pattern)]


def _escape_existing(folder: str, pattern: str) -> str:
    """Return a pattern in which the first parts, as far as they exist in a folder, mean only themselves."""
    parts = pattern.split(os.sep)  # noqa: PTH206 - slashes at either end have a meaning
    there = 0
    while there < len(parts) and os.path.lexists(Path(folder, *parts[: there + 1])):
        there += 1
    return os.sep.join([*map(_escape, parts[:there]), *parts[there:]])  # noqa: PTH118


def _escape(name: str) -> str:
    return _SPECIAL.sub(r"\\\g<0>", name)


def _goes_on(folder: str, path: str) -> bool:
    """Whether a path begins with the folder as it was typed, and cannot mean anything inside it."""
    first = path.partition(os.sep)[0]
    return path.startswith(os.path.normpath(folder) + os.sep) and not (Path(folder) / first).exists()


def _below(tops: Collection[str], places: Collection[str]) -> str | None:
    """Return where a path leads in a folder, empty for the folder itself; None if it leads elsewhere."""
    return next((place[len(top) :] for place in places for top in tops if f"{place}/".startswith(top)), None)


def _tops(folder: str) -> frozenset[str]:
    """Return a folder's absolute path with a final slash, as typed and with all links followed."""
    paths = (Path(os.path.abspath(folder)), Path(folder).resolve())  # noqa: PTH100 - '..' is to go
    return frozenset(f"{str(path).rstrip(os.sep)}/" for path in paths)


def _places(path: str) -> frozenset[str]:
    """Return an absolute path, as typed and with the links on its way followed."""
    typed = Path(os.path.abspath(path))  # noqa: PTH100 - '..' is to go
    return frozenset((str(typed), str(typed.parent.resolve() / typed.name)))
