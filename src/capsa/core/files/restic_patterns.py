"""The patterns of restic's exclude files, with the meaning that restic's manual gives them ("Excluding Files").

Unlike those of gitignore(5), they are compared with absolute paths and character by character, `a/b` matches at any
depth, a final slash means nothing, and a pattern that matches a folder matches everything in it.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Sequence
from functools import cache
from itertools import groupby
from typing import Final

from capsa.core.files.gitignore import MalformedPatternError

_VARIABLE: Final = re.compile(r"\$(?:\{([^}]*)\}|([*#$@!?0-9-]|\w+))", re.ASCII)
_MEMBER: Final = r"(?:\\.|[^\\\]-])"
_RANGE: Final = re.compile(rf"({_MEMBER})(?:-({_MEMBER}))?", re.DOTALL)
_TOKEN: Final = re.compile(rf"\*+|\\.|\[\^?+(?:{_MEMBER}(?:-{_MEMBER})?)++\]|.", re.DOTALL)
_WILD: Final = re.compile(r"[*?\[\\]")


def expand_variables(line: str, value_of: Callable[[str], str]) -> str:
    """Replace `$NAME` and `${NAME}` by their values, and `$$` by a dollar sign."""
    return _VARIABLE.sub(lambda found: "$" if found[2] == "$" else value_of(found[2] or found[1]), line)


class ResticPatterns:
    """A compiled list of restic exclude patterns. The last match decides, and a leading `!` includes a path again."""

    def __init__(self, patterns: Sequence[str]) -> None:
        """Compile patterns; `MalformedPatternError` has the first invalid one as its argument."""
        self._groups: list[tuple[bool, set[str], re.Pattern[str]]] = []
        """The runs of patterns, last first: whether a run excludes, its literal paths, and a regex for the rest."""
        for includes, group in groupby(patterns, lambda pattern: pattern.startswith("!")):
            paths, expressions = set[str](), list[str]()
            for pattern in group:
                parts = _parts(unicodedata.normalize("NFC", pattern.removeprefix("!")))
                # Literal paths are looked up in a set, because generated lists contain thousands of them.
                if not any(map(_WILD.search, parts)):
                    paths.add("/".join(("", *parts)))
                    continue
                try:
                    expressions.append(_of_path(parts))
                except MalformedPatternError:
                    raise MalformedPatternError(pattern) from None
            self._groups.insert(0, (not includes, paths, re.compile("|".join(expressions) or "(?!)")))

    def exclude(self, path: str) -> bool:
        """Whether an absolute path is excluded."""
        path = unicodedata.normalize("NFC", path) + "/"
        prefixes = [path[: slash.start()] for slash in re.finditer("/", path)]
        for excludes, paths, expression in self._groups:
            if not paths.isdisjoint(prefixes) or expression.match(path):
                return excludes
        return False


def with_alias(patterns: Sequence[str], alias: str, folder: str) -> list[str]:
    """Return the patterns, extended so that those written for `alias`, another path of `folder`, match in `folder`.

    If `/home/ann` is an alias of `/var/home/ann`, then `/home/*/tmp` is followed by `/var/home/ann/tmp`. A pattern that
    excludes the whole alias, such as `/mnt/**`, is not translated: it may only serve to keep the folder from being
    stored twice. The patterns must be valid.
    """
    literal = re.sub(r"[*?\[]", r"[\g<0>]", folder.replace("\\", "\\\\")).rstrip("/")
    depth = alias.count("/")

    @cache
    def ends_at_alias(head: tuple[str, ...]) -> bool:
        expression = re.compile(_of_path(head))
        match = expression.match if head[-1] == "**" else expression.fullmatch
        return bool(match(unicodedata.normalize("NFC", alias) + "/")) and not match(f"{folder}/")

    extended = []
    for pattern in patterns:
        extended.append(pattern)
        if not pattern.removeprefix("!").startswith("/"):
            continue
        sign, parts = "!" * pattern.startswith("!"), _parts(unicodedata.normalize("NFC", pattern.removeprefix("!")))
        for end in range(1, min(len(parts), depth + parts.count("**") + 1)):
            if ends_at_alias(tuple(parts[:end])):
                rest = parts[end - 1 :] if parts[end - 1] == "**" else parts[end:]
                is_sweeping = {*rest} <= {"*", "**"} and any(map(_WILD.search, parts[:end]))
                if sign or not is_sweeping:
                    extended.append(sign + "/".join((literal, *rest)))
    return extended


def _parts(pattern: str) -> list[str]:
    """Return the parts of a pattern from the root on, without `.` and with `..` resolved."""
    parts: list[str] = []
    for part in pattern.split("/"):
        if part == ".." and parts and parts[-1] != "..":
            parts.pop()
        elif part not in ("", "."):
            parts.append(part)
    return parts if pattern.startswith("/") else ["**", *(parts or ["."])]


def _of_path(parts: Sequence[str]) -> str:
    """Translate a pattern's components to a regular expression for the start of a path. `**` never backtracks."""
    runs = [""]
    for part in parts:
        if part == "**":
            runs.append("")
        else:
            runs[-1] += f"(?=[^/]){_of_name(part)}/"
    return f"/{runs[0]}" + "".join(f"(?>(?:[^/]++/)*?{run})" for run in runs[1:])


def _of_name(pattern: str) -> str:
    """Return the expression of a pattern of Go's `filepath.Match`, without backtracking between its stars."""
    pieces = [""]
    for token in _TOKEN.findall(pattern):
        if token in ("[", "\\"):
            raise MalformedPatternError
        if token.startswith("*"):
            pieces.append("")
        else:
            pieces[-1] += _of_class(token) if token[0] == "[" else "[^/]" if token == "?" else re.escape(token[-1])
    first, *rest = pieces
    return first + "".join(f"(?>[^/]*?{piece})" for piece in rest[:-1]) + "".join(f"[^/]*{one}" for one in rest[-1:])


def _of_class(token: str) -> str:
    ends = [(low[-1], (high or low)[-1]) for low, high in _RANGE.findall(token[1:-1].removeprefix("^"))]
    members = "".join(f"{re.escape(low)}-{re.escape(high)}" for low, high in ends if low <= high)
    return f"[^/{members}]" if token[1] == "^" else f"(?!/)[/{members}]"
