"""Validate and normalize stored paths (docs/specifications/format.md).

Paths are normalized when they are written, but are read as they are, because the Unicode tables of another Python may
normalize differently.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterator
from itertools import islice, product
from typing import Final, TypeAlias

from capsa.advice import at_terminal
from capsa.core.files.filenames import (
    escape_non_ascii,
    escape_typed_path,
    has_escaped_bytes,
    is_canonical_escape,
    parse_display_escapes,
    unescape_path,
)
from capsa.errors import NotFoundError, UsageError

PATH_SIZE_MAX: Final = 1024
"""The maximum length of a stored path, in bytes of UTF-8."""
SEPARATOR: Final = "/"

Spellings: TypeAlias = tuple[str, ...]
"""The forms under which a typed path may be stored, in the order in which to look them up. Never empty."""
CONTROLS: Final = re.compile("[\x00-\x1f\x7f-\x9f]")
"""Control characters: Unicode's category Cc, which never changes."""

_FROM_HERE: Final = re.compile(r"\A(?:\.?/|\.\Z)")
"""Matches a leading `./` or `/`, or a lone `.`, which are stripped from a typed path."""
_CHARACTERS_MAX: Final = 4 * PATH_SIZE_MAX
"""The length above which a path is rejected before normalization, which shrinks a text at most fourfold."""

_TWINS_MAX: Final = 15
"""The maximum number of escaped variants of a path to look up; enough for four components with two forms each."""


def check_path(text: str) -> str:
    """Validate a stored path, and return it in Unicode's normal form C. Raises `UsageError`.

    A path has at most `PATH_SIZE_MAX` bytes of UTF-8. Its components are separated by `/`. None is empty, `.` or `..`,
    and none has a control character (category Cc).
    """
    if len(text) > _CHARACTERS_MAX:
        raise _too_long()
    # Nearly all paths are printable ASCII, and need neither normalization nor a search for control characters.
    plain = text.isascii() and text.isprintable()
    path = text if plain else _normal(text)
    if len(path) > PATH_SIZE_MAX:
        raise _too_long()
    if _has_invalid_component(path):
        raise UsageError(
            f"The path {path!r} has an empty part, or one that is `.` or `..`.",
            "Write paths like photos/2024/sea.jpg, without a slash at either end.",
        )
    return path


def check_new_path(text: str) -> str:
    """Validate and normalize a path to be written. Unlike `check_path`, also reject misused escape characters."""
    path = check_path(text)
    if has_escaped_bytes(path) and not all(
        is_canonical_escape(part) for part in path.split(SEPARATOR) if has_escaped_bytes(part)
    ):
        raise UsageError(
            f"The path {path!a} has characters from U+10FE00 to U+10FEFF, reserved for names that are not text.",
            "Use another name.",
        )
    return path


def typed_new_path(path: str, *, folder: bool) -> str:
    """Validate and normalize a destination path that a user typed. Only a folder's path may end with a slash."""
    stored_path = as_stored_path(path)
    if stored_path.endswith(SEPARATOR) and not folder:
        raise UsageError(f"{path} names a folder, but a file is to be stored.", f"Write {path}NAME.")
    return check_new_path((stored_path.removesuffix(SEPARATOR) if folder else stored_path) or path)


def is_valid_path(path: str) -> bool:
    """Whether a stored path is valid by the rules of `check_path`, regardless of its Unicode normal form."""
    if path.isascii() and path.isprintable():
        return len(path) <= PATH_SIZE_MAX and not _has_invalid_component(path)
    return len(path.encode()) <= PATH_SIZE_MAX and not CONTROLS.search(path) and not _has_invalid_component(path)


def _has_invalid_component(path: str) -> bool:
    framed = f"/{path}/"
    return "//" in framed or "/./" in framed or "/../" in framed


def _normal(text: str) -> str:
    """Normalize a path to form C. Raises `UsageError` if it is invalid Unicode, too long, or has control characters."""
    path = unicodedata.normalize("NFC", text)
    try:
        size_bytes = len(path.encode())
    except UnicodeEncodeError:
        raise UsageError("This path is not valid Unicode.", "Rename it to a name that is UTF-8.") from None
    if size_bytes > PATH_SIZE_MAX:
        raise _too_long()
    if CONTROLS.search(path):
        raise UsageError("This path has a control character in it.", "Leave out line breaks, tabs and the like.")
    return path


def as_stored_path(path: str) -> str:
    """Strip a leading `./` or `/` from a typed path. The paths `.` and `/` become empty.

    The rest is left for `check_path` to refuse: in `photos//x`, a script's variable may have been empty.
    """
    return _FROM_HERE.sub("", path, count=1)


def check_prefix(text: str) -> str:
    """Validate and normalize a path prefix, which may be empty or end with a slash. Raises `UsageError`."""
    stem = text.removesuffix(SEPARATOR)
    return check_path(stem) + text[len(stem) :] if text else ""


def spellings(text: str) -> Spellings:
    r"""Return the forms under which a typed file path may be stored, in the order of lookup. Raises `UsageError`.

    1. The escaped forms of unnormalized names. They come first because a name that a shell completed is exact to the
       byte.
    2. The normal form, which is what capsa usually writes.
    3. The text as typed, because an older Python may have normalized differently.
    4. The text with display escapes such as `\xff` decoded.
    """
    path = as_stored_path(text)
    if path.endswith(SEPARATOR):
        raise UsageError(f"{text} names a folder, not a file.", "Leave out the slash at the end.")
    return _forms(path or text, check_path)


def prefix_spellings(text: str) -> Spellings:
    """Return the Unicode and escaped forms under which a typed path prefix may be stored, in the order of lookup.

    Raises `UsageError` for an invalid prefix.
    """
    return _forms(as_stored_path(text), check_prefix)


def usual(forms: Spellings) -> str:
    """Return the normal form among the possible stored forms of a path. It is the form to show and to write."""
    return min(forms, key=has_escaped_bytes)


def _forms(text: str, check: Callable[[str], str]) -> Spellings:
    typed = escape_typed_path(text)
    normal = check(typed)
    forms = [*_escaped_variants(typed), normal]
    if is_valid_path(typed.removesuffix(SEPARATOR)):
        forms.append(typed)
    if (shown := parse_display_escapes(typed)) != typed and is_valid_path(shown.removesuffix(SEPARATOR)):
        forms.append(check(shown))
    return tuple(dict.fromkeys(forms))


def _escaped_variants(text: str) -> list[str]:
    """Return the escaped paths under which an unnormalized path is stored if it collides with its normal form."""
    if text.isascii():
        return []
    ways = []
    for part in text.split(SEPARATOR):
        normal = unicodedata.normalize("NFC", part)
        ways.append((part,) if part == normal else (normal, escape_non_ascii(unescape_path(part))))
    paths = [SEPARATOR.join(way) for way in islice(product(*ways), 1, 1 + _TWINS_MAX)]
    return [path for path in reversed(paths) if is_valid_path(path.removesuffix(SEPARATOR))]


def last_part(path: str) -> str:
    """Return the name of the file itself: what follows the last `/`."""
    return path.rpartition(SEPARATOR)[2]


def folders_of(path: str) -> Iterator[str]:
    """Yield the parent folders of a path, outermost first: `a` and `a/b` for `a/b/c`."""
    end = path.find(SEPARATOR)
    while end >= 0:
        yield path[:end]
        end = path.find(SEPARATOR, end + 1)


def is_under(path: str, folder: str) -> bool:
    """Whether a path is the given folder itself, or is below that folder."""
    return f"{path}{SEPARATOR}".startswith(f"{folder}{SEPARATOR}")


def overlap(one: str, other: str) -> bool:
    """Whether two paths are equal, or one is below the other."""
    return is_under(one, other) or is_under(other, one)


def _too_long() -> UsageError:
    return UsageError(f"This path is longer than {PATH_SIZE_MAX} bytes.", "Use shorter folder or file names.")


class NotStoredError(NotFoundError):
    """The owner's catalog has nothing under a path."""


def nothing_under(path: str) -> NotFoundError:
    """Return the error for a path under which nothing is stored. It may be a member's published path (`@...`)."""
    if path.startswith("@"):
        return NotFoundError(
            f"Nothing is stored under {path}.", at_terminal("`capsa ls @` lists what members publish.")
        )
    return NotStoredError(
        f"Nothing is stored under {path}." if path else "Nothing is stored.", at_terminal("`capsa ls` lists all files.")
    )
