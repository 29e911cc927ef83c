"""The keys of files: check path-like names, and normalise them (docs/specifications/format.md).

Keys are normalised when they are written, but read as they are: another Python's Unicode tables may normalise
differently.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterator
from itertools import islice, product
from typing import Final, TypeAlias

from capsa.advice import at_terminal
from capsa.core.files.filenames import has_spelling, is_spelling, read_shown, spell_exactly, spell_typed, unspell
from capsa.errors import NotFoundError, UsageError

PATH_SIZE_MAX: Final = 1024
"""Bytes of a key in UTF-8."""
SEPARATOR: Final = "/"

Spellings: TypeAlias = tuple[str, ...]
"""Forms of one text, at least one, in the order in which they are looked up."""
CONTROLS: Final = re.compile("[\x00-\x1f\x7f-\x9f]")
"""Control characters: Unicode's category Cc, which never changes."""

_FROM_HERE: Final = re.compile(r"\A(?:\.?/|\.\Z)")
"""The beginning of a path whose rest is a key."""
_CHARACTERS_MAX: Final = 4 * PATH_SIZE_MAX
"""Longer texts are refused at once: a normal form is at most four times shorter than its source."""

_TWINS_MAX: Final = 15
"""Keys that are looked up to find a name to the byte: enough for four names with two forms each."""


def check_path(text: str) -> str:
    """Return the key in Unicode's normal form C, or raise `UsageError`.

    A key is UTF-8, its parts are separated by `/`, none is empty, `.` or `..`, none has a control character (category
    Cc), and the whole has at most `PATH_SIZE_MAX` bytes.
    """
    if len(text) > _CHARACTERS_MAX:
        raise _too_long()
    plain = text.isascii() and text.isprintable()  # as nearly all are: no need to look at each character
    path = text if plain else _normal(text)
    if len(path) > PATH_SIZE_MAX:
        raise _too_long()
    if _leads_elsewhere(path):
        raise UsageError(
            f"The path {path!r} has an empty part, or one that is `.` or `..`.",
            "Write paths like photos/2024/sea.jpg, without a slash at either end.",
        )
    return path


def check_new_path(text: str) -> str:
    """Return `check_path` of a path to be written; `UsageError`, too, where reserved characters spell no name."""
    path = check_path(text)
    if has_spelling(path) and not all(is_spelling(part) for part in path.split(SEPARATOR) if has_spelling(part)):
        raise UsageError(
            f"The path {path!a} has characters from U+10FE00 to U+10FEFF, reserved for names that are not text.",
            "Use another name.",
        )
    return path


def typed_new_path(path: str, *, folder: bool) -> str:
    """Return `check_new_path` of what a user typed, maybe as a path; a `folder` may have a slash behind it."""
    stored_path = as_stored_path(path)
    if stored_path.endswith(SEPARATOR) and not folder:
        raise UsageError(f"{path} names a folder, but a file is to be stored.", f"Write {path}NAME.")
    return check_new_path((stored_path.removesuffix(SEPARATOR) if folder else stored_path) or path)


def is_sound(path: str) -> bool:
    """Whether a stored key can be shown and looked up: `check_path` without a judgement on its normal form."""
    if path.isascii() and path.isprintable():
        return len(path) <= PATH_SIZE_MAX and not _leads_elsewhere(path)
    return len(path.encode()) <= PATH_SIZE_MAX and not CONTROLS.search(path) and not _leads_elsewhere(path)


def _leads_elsewhere(path: str) -> bool:
    framed = f"/{path}/"
    return "//" in framed or "/./" in framed or "/../" in framed


def _normal(text: str) -> str:
    """Return the key in normal form; `UsageError` if it is not Unicode, too long, or has control characters."""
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
    """Return the key that a path stands for: `./photos/x` and `/photos/x` are `photos/x`, `.` and `/` are empty.

    The rest is left for `check_path` to refuse: in `photos//x`, a script's variable may have been empty.
    """
    return _FROM_HERE.sub("", path, count=1)


def check_prefix(text: str) -> str:
    """Return the beginning of keys in normal form: empty, a key, or a key and a `/`; else `UsageError`."""
    stem = text.removesuffix(SEPARATOR)
    return check_path(stem) + text[len(stem) :] if text else ""


def spellings(text: str) -> Spellings:
    """Return the forms under which a key that a user typed, maybe as a path, may be stored; `UsageError`.

    First come those of names that are not in normal form and lie beside one that is: what a shell filled in is meant
    to the byte. The normal one, which is what is written otherwise, is next. What an older Python stored may have
    another. Last comes what the text says if it is a key as it was shown, with bytes as in `\\xff`.
    """
    path = as_stored_path(text)
    if path.endswith(SEPARATOR):
        raise UsageError(f"{text} names a folder, not a file.", "Leave out the slash at the end.")
    return _forms(path or text, check_path)


def prefix_spellings(text: str) -> Spellings:
    """Return the same for the beginning of keys; `UsageError` as `check_prefix`."""
    return _forms(as_stored_path(text), check_prefix)


def usual(forms: Spellings) -> str:
    """Return the form to be shown, and written: the normal one."""
    return min(forms, key=has_spelling)


def _forms(text: str, check: Callable[[str], str]) -> Spellings:
    typed = spell_typed(text)
    normal = check(typed)
    forms = [*_twins(typed), normal]
    if is_sound(typed.removesuffix(SEPARATOR)):
        forms.append(typed)
    if (shown := read_shown(typed)) != typed and is_sound(shown.removesuffix(SEPARATOR)):
        forms.append(check(shown))
    return tuple(dict.fromkeys(forms))


def _twins(text: str) -> list[str]:
    """Return the keys under which names of another form than the normal one are kept apart from those that have it."""
    if text.isascii():
        return []
    ways = []
    for part in text.split(SEPARATOR):
        normal = unicodedata.normalize("NFC", part)
        ways.append((part,) if part == normal else (normal, spell_exactly(unspell(part))))
    paths = [SEPARATOR.join(way) for way in islice(product(*ways), 1, 1 + _TWINS_MAX)]
    return [path for path in reversed(paths) if is_sound(path.removesuffix(SEPARATOR))]


def last_part(path: str) -> str:
    """Return the name of the file itself: what follows the last `/`."""
    return path.rpartition(SEPARATOR)[2]


def folders_of(path: str) -> Iterator[str]:
    """Yield the folders that a key lies in, outermost first: `a` and `a/b` for `a/b/c`."""
    end = path.find(SEPARATOR)
    while end >= 0:
        yield path[:end]
        end = path.find(SEPARATOR, end + 1)


def is_under(path: str, folder: str) -> bool:
    """Whether a key is that of a folder, or of anything below it."""
    return f"{path}{SEPARATOR}".startswith(f"{folder}{SEPARATOR}")


def overlap(one: str, other: str) -> bool:
    """Whether either of two keys `is_under` the other."""
    return is_under(one, other) or is_under(other, one)


def _too_long() -> UsageError:
    return UsageError(f"This path is longer than {PATH_SIZE_MAX} bytes.", "Use shorter folder or file names.")


class NotStoredError(NotFoundError):
    """The owner's catalog has nothing under a path."""


def nothing_under(path: str) -> NotFoundError:
    """Return the error for a key or folder that has no files; the key may be the path of what a member publishes."""
    if path.startswith("@"):
        return NotFoundError(
            f"Nothing is stored under {path}.", at_terminal("`capsa ls @` lists what members publish.")
        )
    return NotStoredError(
        f"Nothing is stored under {path}." if path else "Nothing is stored.", at_terminal("`capsa ls` lists all files.")
    )
